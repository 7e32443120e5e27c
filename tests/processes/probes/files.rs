//! Tests `probity probe -f` as a CI job uses it. The Python library junitparser reads the reports.

use std::io::{Read, Write};
use std::net::TcpListener;
use std::process::Command;

use probity_test_support::skip_without;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::harness::{CommandOutput, Recorder, Response, free_ports, probity};

/// Answers each request with its own text, as soon as `together` requests wait.
fn serve_echo(together: usize) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = listener.local_addr().expect("its address").to_string();
    std::thread::spawn(move || {
        loop {
            for mut stream in listener.incoming().flatten().take(together).collect::<Vec<_>>() {
                let mut request = [0; 4_096];
                let length = stream.read(&mut request).unwrap_or(0);
                let head = format!("HTTP/1.0 200 OK\r\ncontent-length: {length}\r\n\r\n");
                let _ = stream.write_all(&[head.as_bytes(), &request[..length]].concat());
            }
        }
    });
    address
}

fn probe(name: &str, spec: &str) -> String {
    let metadata = format!("{{name: {name}, labels: {{id: {name}}}}}");
    format!("---\napiVersion: probity/v1\nkind: Probe\nmetadata: {metadata}\nspec: {{{spec}}}\n")
}

/// A checkout whose folder `probes` is laid out like a mounted ConfigMap.
struct Job(TempDir);

impl Job {
    fn with(probes: &[(&str, &str)]) -> Job {
        let job = Job(tempfile::tempdir().expect("a directory"));
        let folder = job.0.path().join("probes");
        std::fs::create_dir_all(folder.join("..2026")).expect("a directory");
        let text: String = probes.iter().map(|(name, spec)| probe(name, spec)).collect();
        job.write("probes/..2026/a.yaml", &text);
        for (link, target) in [("..data", "..2026"), ("a.yaml", "..data/a.yaml")] {
            std::os::unix::fs::symlink(target, folder.join(link)).expect("a link");
        }
        job
    }

    fn write(&self, name: &str, text: &str) {
        std::fs::write(self.0.path().join(name), text).expect("a file");
    }

    fn run(&self, flags: &[&str]) -> CommandOutput {
        let mut command = probity(&["probe", "-f", "probes"]);
        command.args(flags).current_dir(self.0.path()).output().expect("probity runs").into()
    }

    /// The result of each test case. The totals must be those that junitparser counts.
    fn cases(&self, report: &str) -> Value {
        const SCRIPT: &str = "
import json, junitparser
[suite] = junitparser.JUnitXml.fromfile('report.xml')
totals = lambda: (suite.tests, suite.failures, suite.errors, suite.skipped)
written = totals()
suite.update_statistics()
assert written == totals(), written
print(json.dumps({c.name: type(c.result[0]).__name__ if c.result else 'Passed' for c in suite}))";
        self.write("report.xml", report);
        let mut python = Command::new("/usr/bin/python3");
        let output = python.args(["-c", SCRIPT]).current_dir(self.0.path()).output();
        let said = CommandOutput::from(output.expect("python runs"));
        serde_json::from_str(&said.out).unwrap_or_else(|_| panic!("{said:?}: {report}"))
    }
}

const WEB: &str = "parameters: {host: {default: '127.0.0.1:1'}}, target: 'http://$(params.host)/'";
const PUSH: &str = "push: {every: 1h, token: {secretRef: job}}";

#[test]
fn only_checks_that_ran_well_are_reported_as_passed() {
    if skip_without("junitparser") {
        return;
    }
    let (host, closed) = (serve_echo(1), free_ports(1)[0]);
    let from_file = |name| format!("targets: {{fileSD: {{files: [{name}.json]}}}}, tcp: {{}}");
    let job = Job::with(&[
        ("web", WEB),
        ("odd", &format!(r#"{WEB}, http: {{expect: {{body: [{{contains: "]]><&\"\e"}}]}}}}"#)),
        ("down", &format!("target: '127.0.0.1:{closed}', tcp: {{}}")),
        ("secret", &format!("{WEB}, invert: true, http: {{auth: {{bearer: {{secretRef: t}}}}}}")),
        ("found", &from_file("some")),
        ("empty", &from_file("none")),
        ("lost", &from_file("absent")),
        ("backup", PUSH),
    ]);
    job.write("some.json", &json!([{"targets": [host, "no-port"]}]).to_string());
    job.write("none.json", "[]");
    let set = format!("--set=host={host}");

    let said = job.run(&[&set, "-o", "junit", "-n", "ci"]);

    let expected = json!({
        "ci/web": "Passed", "ci/odd": "Failure", "ci/down": "Failure", "ci/secret": "Error",
        format!("ci/found/{host}"): "Passed", "ci/found": "Error", "ci/empty": "Error",
        "ci/lost": "Error", "ci/backup": "Skipped",
    });
    assert_eq!(job.cases(&said.out), expected, "{said:?}");
    assert!(said.err.contains("FAILED: 2 good, 2 bad, 4 missed, 1 skipped"), "{said:?}");
    for (name, code) in [("web", 0), ("down", 1), ("secret", 1), ("empty", 1), ("backup", 2)] {
        assert_eq!(job.run(&[&set, "-l", &format!("id={name}")]).code, code, "{name}");
    }
    let refused = job.run(&["--set=hots=x", "-o", "junit"]);
    assert_eq!(job.cases(&refused.out), json!({"read the files": "Error"}));
}

#[test]
fn checks_run_side_by_side() {
    let job = Job::with(&[("a", WEB), ("b", WEB), ("c", WEB), ("backup", PUSH)]);

    let said = job.run(&["--set", &format!("host={}", serve_echo(3)), "-o", "json"]);

    let report: Value = serde_json::from_str(&said.out).expect(&said.err);
    assert_eq!(report["summary"], json!({"good": 3, "bad": 0, "missed": 0, "skipped": 1}));
    assert_eq!(said.code, 0);
}

#[test]
fn value_stays_text_and_a_default_applies() {
    let spec = format!(
        r#"parameters: {{wait: {{default: 20s}}}}, timeout: $(params.wait), target: "http://{}/",
  http: {{headers: {{x-note: $(params.note)}}, expect: {{body: [{{contains: "a': b}}, #=c"}}]}}}}"#,
        serve_echo(1)
    );

    let said = Job::with(&[("web", &spec)]).run(&["--set", "note=a': b}, #=c"]);

    assert!(said.out.contains("PASSED: 1 good"), "{said:?}");
}

#[test]
fn mistakes_run_nothing() {
    let unset = format!("{WEB}, http: {{expect: {{body: [{{notContains: $(params.v)}}]}}}}");
    let secret = |name| format!("{WEB}, http: {{auth: {{bearer: {{secretRef: {name}}}}}}}");
    for (spec, flag, expected) in [
        (WEB, "--set=hots=x", "no resource refers to $(params.hots) (known: host)"),
        (WEB, "--set=host=", "--set host= has no value"),
        (WEB, "--set=host=a..b", "can never be reached"),
        (WEB, "--selector=id=other", "no Probe with the labels id=other"),
        (WEB, "--insecure", "cannot be used with"),
        (WEB, "--timeout=1s", "cannot be used with"),
        (
            "target: $(params.url)",
            "-owide",
            "probes/a.yaml:5:16: spec.target: $(params.url) has no",
        ),
        (&unset, "-owide", "or pass --set v=VALUE"),
        (&secret("t.allow"), "-owide", "is not a valid name of a secret"),
        (&secret("..data"), "-owide", "is not a valid name of a secret"),
    ] {
        let said = Job::with(&[("web", spec)]).run(&[flag]);

        assert!(said.err.contains(expected), "{flag}: {said:?}");
        assert_eq!((said.code, said.out.as_str()), (2, ""), "{flag}");
    }
}

#[test]
fn secret_with_the_name_of_a_kubernetes_key_needs_an_allow_file() {
    let http = "auth: {bearer: {secretRef: API_TOKEN.txt}}, expect: {body: [{contains: K9vTq2}]}";
    let job = Job::with(&[("web", &format!("{WEB}, http: {{{http}}}"))]);
    job.write("API_TOKEN.txt", "K9vTq2LmXw81\n");
    let flags = ["--secrets-dir=.", &format!("--set=host={}", serve_echo(1))];

    let without = job.run(&flags);
    job.write("API_TOKEN.txt.allow", "namespaces: [default]");
    let with = job.run(&flags);

    assert!(without.out.contains("needs an allow file"), "{without:?}");
    assert_eq!(with.code, 0, "{with:?}");
}

#[test]
fn named_expectations_take_the_values_of_their_target() {
    let page = "<title>ACME+ shop</title>\n";
    for (body, expect, code) in [
        (page, "title: $(target.labels.x), errorPage: false", 0),
        (page, "title: [Other, Acmee]", 1),
        ("<title>Acme+ is under maintenance</title>", "title: Acme+, errorPage: false", 1),
        ("<title>Tom &amp;\n Co</title>", "title: 'tom & co', errorPage: false", 0),
        ("<title>Tom &amp; Co</title>", "title: 'Tom &amp; Co'", 0),
        ("<title>K&ouml;ln&nbsp;&#8211; Shop</title>", "title: Köln – Shop", 0),
        ("<title lang=en>Server&nbsp;Error</title>", "errorPage: false", 1),
        ("<title>Blog</title>&lt;title&gt;Server Error&lt;/title&gt;", "errorPage: false", 0),
        ("Acme+", "body: [{notContains: $(target.labels.x)}]", 1),
        ("1.10\n", "body: [{equals: 1.10}], headers: [{name: content-length, contains: 5}]", 0),
        ("not OK", "body: [{equals: OK}]", 1),
        ("[1, 2]", "body: [{jsonPath: $, minItems: 2}]", 0),
        ("[]", "body: [{jsonPath: $, minItems: 1}]", 1),
    ] {
        let site = Recorder::answering(move |_| Response::new(200, body)).address;
        let targets = format!("targets: [{{address: 'http://{site}/', labels: {{x: Acme+}}}}]");

        let ran =
            Job::with(&[("a", &format!("{targets}, http: {{expect: {{{expect}}}}}"))]).run(&[]);

        assert_eq!(ran.code, code, "{expect}: {ran:?}");
    }
}
