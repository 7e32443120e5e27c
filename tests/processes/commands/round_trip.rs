//! Applying the output of `probity get` changes nothing, however the resources were spelled.
//!
//! The resources come from a seeded generator, which puts awkward values into the places that take
//! text, numbers, booleans, lists and JSON. No prober runs, so no probe sends anything.

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use serde_json::Value;

use crate::harness::Cluster;

const SEEDS: u64 = 200;
/// Values that are valid YAML without quotes, and that some YAML reader does not take as text.
const AWKWARD: &str = "0 -0 +7 007 0001 1.10 1.0 1. .5 -.5 0.1 1e3 1E3 1e21 1e-7 1.0e+21 1e999 \
    0x1F 0o17 1_000 12:30 2026-01-02 .inf .nan NaN 9007199254740993 18446744073709551615 \
    0.30000000000000004 true False TRUE yes No on y null Null NULL << = ü";
/// Texts that need quotes.
const SPECIAL: &[&str] =
    &["", "~", " a", "a ", "a: b", "a #b", "- a", "[a]", "{a}", "*a", "&a", "!a", "|", "'", "---"];

struct Generator(StdRng);

impl Generator {
    fn one_of(&mut self, all: &[&str]) -> String {
        (*all.choose(&mut self.0).expect("a choice")).to_owned()
    }

    /// Returns a value as it is written, and as text.
    fn scalar(&mut self) -> (String, String) {
        let text = match self.0.random_range(0..10) {
            0 => return (self.one_of(&["", "~"]), String::new()),
            1 => {
                let text = self.one_of(SPECIAL);
                return (format!("{text:?}"), text);
            }
            2 => format!("{:05}", self.0.random_range(0..20_000)),
            3 => format!("{:.*}", self.0.random_range(1..20), self.0.random::<f64>() * 100.0),
            _ => self.one_of(&AWKWARD.split(' ').collect::<Vec<_>>()),
        };
        (if self.0.random_bool(0.25) { format!("{text:?}") } else { text.clone() }, text)
    }

    fn value(&mut self) -> String {
        self.scalar().0
    }

    fn json(&mut self, depth: u32) -> String {
        let key = self.one_of(&["a", "1", "'<<'", "'null'", "''", "'a: b'", "true"]);
        match self.0.random_range(0..if depth == 0 { 2 } else { 5 }) {
            0 => self.one_of(&["[]", "{}", "null", r#""a\nb\n""#, r#""\t\u0007""#, r#"" a\n\n""#]),
            1 => Some(self.value()).filter(|v| !v.is_empty()).unwrap_or("~".to_owned()),
            2 => format!("[{}, {}]", self.json(depth - 1), self.json(depth - 1)),
            _ => format!("{{{key}: {}, z: {}}}", self.json(depth - 1), self.json(depth - 1)),
        }
    }

    fn metadata(&mut self, name: &str) -> String {
        let labels = format!("{{a: {} , b: {} }}", self.value(), self.value());
        let annotations = format!("{{a: {} }}", self.value());
        let labels = self.one_of(&[&labels, &labels, "", "{}"]);
        let annotations = self.one_of(&[&annotations, "", "{}"]);
        format!("metadata:\n  name: {name}\n  labels: {labels}\n  annotations: {annotations}\n")
    }

    fn probe(&mut self, name: &str, header: &str) -> String {
        let body = match self.0.random_range(0..3) {
            0 => format!("json: [{}]", self.json(3)),
            1 => format!("form: {{<<: {{a: {} }}, b: {} }}", self.value(), self.value()),
            _ => format!("body: {}", self.value()),
        };
        format!(
            "apiVersion: probity/v1\nkind: Probe\n{}spec:\n  retries: {}\n  timeout: {}\n  \
             targets: {{static: {{address: '127.0.0.1:9', labels: {{store: {} }}}}}}\n  http:\n    \
             url: http://$(target.address)/\n    headers: {{X-A: {header} }}\n    reuse: {}\n    \
             {body}\n    expect: {{status: {}, body: {{jsonPath: $.a, equals: {}}}}}\n",
            self.metadata(name),
            self.one_of(&["1", "01", "+1", "0x1", "'1'", ""]),
            self.one_of(&["5s", "1.50s", "", "null"]),
            self.value(),
            self.one_of(&["true", "No", "ON", "'yes'", ""]),
            self.one_of(&["200", "[0200, 3xx]", "'204'"]),
            Some(self.json(2)).filter(|json| json != "~").unwrap_or("null".to_owned()),
        )
    }

    fn slo(&mut self, name: &str) -> String {
        let source = format!("{{metricSource: {{type: probity, spec: {{probe: {name}}}}}}}");
        format!(
            "apiVersion: openslo/v1\nkind: SLO\n{}  displayName: {}\nspec:\n  service: shop\n  \
             description: {}\n  indicator: {{spec: {{ratioMetric: {{good: &s {source}, total: \
             *s}}}}}}\n  timeWindow: {{duration: 7d, isRolling: Yes}}\n  objectives: [{}]\n  \
             alertPolicies: []\n",
            self.metadata(name),
            self.value(),
            self.value(),
            self.one_of(&["target: 0.990", "target: 0.999999", "targetPercent: 99.50"]),
        )
    }
}

#[test]
fn applying_the_output_of_get_changes_nothing() {
    let dir = tempfile::tempdir().expect("a directory");
    let cluster = Cluster::builder(dir.path()).config("allowLoopback: false").start();
    let client = cluster.client.clone();
    let (mut documents, mut headers) = (Vec::new(), Vec::new());
    for seed in 0..SEEDS {
        let mut generator = Generator(StdRng::seed_from_u64(seed));
        // The name is the seed. It looks like a number, too.
        let (name, (written, text)) = (format!("{seed:03}"), generator.scalar());
        documents.extend([generator.probe(&name, &written), generator.slo(&name)]);
        headers.push(text);
    }
    client.apply(dir.path(), &documents.join("---\n"));

    for (kind, format) in [("probes", "yaml"), ("probes", "json"), ("slos", "yaml")] {
        let file = dir.path().join("output");
        std::fs::write(&file, client.run(&["get", kind, "-o", format]).out).expect("a file");
        let file = file.to_str().expect("a path");

        let (diff, apply) = (client.run(&["diff", "-f", file]), client.run(&["apply", "-f", file]));

        assert_eq!(diff.code, 0, "{kind} as {format}: {}{}", diff.out, diff.err);
        let unchanged = apply.out.lines().filter(|line| line.ends_with(" unchanged")).count();
        assert_eq!(unchanged as u64, SEEDS, "{kind} as {format}: {}", apply.out);
    }
    let probes = client.json(&["get", "probes"]).expect("the probes");
    for (seed, text) in headers.iter().enumerate() {
        let shown = match &probes["items"][seed]["spec"]["http"]["headers"]["X-A"] {
            Value::Null => String::new(),
            Value::String(shown) => shown.clone(),
            shown => shown.to_string(),
        };
        assert_eq!(&shown, text, "seed {seed}");
    }
}
