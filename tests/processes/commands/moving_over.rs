//! Tests of the commands that import from Gatus, Sloth and Prometheus, and that export rules.

use std::path::Path;
use std::process::Command as Process;

use probity_core::State;
use probity_core::slo::feed;
use probity_proto::v1::command::Op;
use probity_proto::v1::*;
use probity_resources::SourceFile;
use probity_test_support::skip_without;
use serde_json::{Value, json};

use crate::harness::{CommandOutput, run};

const SLOTH: &str = "common/resources/tests/imports/sloth.yaml";
const PYRRA: &str = "common/resources/tests/imports/pyrra.yaml";
const STEP_S: i64 = 30;
const STEP_US: i64 = STEP_S * 1_000_000;
/// The time of step 0, at the start of an hour.
const START_US: i64 = 1_800_000_000_000_000;
/// The step in which the errors begin. The hour before it fills the long window of the first rule.
const FIRST_BAD: i64 = 130;
const STEPS: i64 = 260;

fn write(dir: &Path, name: &str, text: &str) -> String {
    std::fs::write(dir.join(name), text).expect("a file");
    dir.join(name).display().to_string()
}

#[track_caller]
fn output(args: &[&str]) -> String {
    let done = run(args);
    assert_eq!(done.code, 0, "{done:?}");
    done.out
}

fn import(tool: &str, file: &str) -> String {
    output(&["import", tool, file, "--prometheus", "http://127.0.0.1:9"])
}

#[track_caller]
fn promtool(args: &[&str]) {
    let done: CommandOutput = Process::new("promtool").args(args).output().expect("runs").into();
    assert_eq!(done.code, 0, "{}\n{}", done.out, done.err);
}

#[test]
fn imported_jobs_get_the_options_of_their_module_but_no_secret() {
    let dir = tempfile::tempdir().expect("a directory");
    let modules = "modules: {http_2xx: {prober: http, timeout: 2s, http: {method: HEAD, headers: \
        {X-Auth-Token: hush}, basic_auth: {username: u, password: hush}}}}";
    let modules = write(dir.path(), "blackbox.yml", modules);
    let jobs = "common/resources/tests/imports/prometheus.yaml";

    let done = run(&["import", "prometheus", jobs, "--blackbox", &modules]);

    assert_eq!(done.code, 0, "{done:?}");
    for text in ["method: HEAD", "timeout: 2s", "secretRef: http-2xx-password", "downFor: 5m"] {
        assert!(done.out.contains(text), "{text}: {}", done.out);
    }
    assert!(!format!("{done:?}").contains("hush"), "{done:?}");
    output(&["validate", "-f", &write(dir.path(), "probes.yaml", &done.out)]);
}

#[test]
fn directory_of_gatus_is_imported_and_a_loss_fails_the_command() {
    let dir = tempfile::tempdir().expect("a directory");
    let endpoint = |name: &str, condition: &str| {
        format!("endpoints: [{{name: {name}, url: 'tcp://a.test:1', conditions: ['{condition}']}}]")
    };
    write(dir.path(), ".hidden.yml", &endpoint("a", "[CONNECTED] == true"));
    write(dir.path(), "unread.json", "[");
    let path = dir.path().display().to_string();

    let complete = output(&["import", "gatus", &path]);
    write(dir.path(), "b.yaml", &endpoint("b", "[IP] == 192.0.2.1"));
    let done = run(&["import", "gatus", &path]);

    assert_eq!(done.code, 1, "{done:?}");
    assert!(done.err.contains("2 endpoints, but the notes name 1 as incomplete"), "{done:?}");
    output(&["validate", "-f", &write(dir.path(), "probes.yaml", &complete)]);
}

#[test]
fn file_of_gatus_is_not_taken_for_a_list_of_targets() {
    let dir = tempfile::tempdir().expect("a directory");
    let file = write(dir.path(), "g.yaml", "endpoints: [{conditions: [a]}]");

    let done = run(&["add", &file]);

    assert!(done.err.contains(&format!("`probity import gatus {file}`")), "{done:?}");
}

/// The core of a coordinator, to which the test commits counts.
struct Core {
    state: State,
    index: u64,
}

impl Core {
    fn with(resources: &str) -> Core {
        let mut core = Core { state: State::new(), index: 0 };
        let version = probity_core::COMMAND_VERSION;
        let (cluster_id, cluster_name) = ("c".to_owned(), "c".to_owned());
        core.apply(
            0,
            Op::InitCluster(InitCluster { cluster_id, cluster_name, version, members: vec![] }),
        );
        core.apply(0, Op::LeaderStarted(LeaderStarted { member: 1, term: 1, command_version: 0 }));
        let file = SourceFile { name: String::new(), text: resources.to_owned() };
        let parsed = probity_resources::parse(&[file], "default").resources.into_iter();
        let put = parsed.map(|parsed| parsed.resource).collect();
        let base_revision = core.state.meta().resource_revision;
        core.apply(
            0,
            Op::ApplyResources(ApplyResources { base_revision, put, ..Default::default() }),
        );
        core
    }

    fn apply(&mut self, step: i64, op: Op) {
        self.index += 1;
        let (time_us, actor) = (START_US + step * STEP_US, "ops".to_owned());
        let command = Command { version: 1, time_us, actor, op: Some(op), ..Command::default() };
        let result = probity_core::apply(&mut self.state, self.index, &command).result;
        assert!(!matches!(result, Some(command_result::Result::Refused(_))), "{result:?}");
    }

    /// Commits the traffic until `rule` fires. Returns the step at whose end it did, and the alert.
    fn run_until(&mut self, slo: &str, rule: &str, traffic: Traffic) -> (i64, EpisodeRecord) {
        for step in 0..STEPS {
            let wanted = feed::wanted(&self.state).find(|w| w.name == slo).expect("the SLO");
            let (all, bad) = traffic(step);
            let point = CountPoint {
                good: (all - bad) * 1_000,
                bad: bad * 1_000,
                covered_us: STEP_US as u64,
                ..CountPoint::default()
            };
            let counts = ObjectiveCounts {
                namespace: wanted.namespace.to_string(),
                slo: slo.to_owned(),
                revision: wanted.feed.revision,
                from_us: START_US + step * STEP_US,
                step_us: STEP_US as u64,
                points: vec![point],
                ..ObjectiveCounts::default()
            };
            self.apply(step + 1, Op::PutCounts(PutCounts { objectives: vec![counts] }));
            self.apply(step + 1, Op::Tick(Tick {}));
            if let Some(episode) = self.state.episodes.iter().find(|episode| episode.rule == rule) {
                return (step + 1, episode.clone());
            }
        }
        panic!("{rule} never fires");
    }
}

/// All requests and the bad requests of a step.
type Traffic = fn(i64) -> (u64, u64);

/// The counters as promtool's input. That of errors begins shortly before the first error.
fn series(traffic: Traffic) -> Value {
    let values = |count: fn((u64, u64)) -> u64, first: i64| {
        let sums = (0..=STEPS).map(|end| match end < first {
            true => "_".to_owned(),
            false => (0..end).map(traffic).map(count).sum::<u64>().to_string(),
        });
        sums.collect::<Vec<_>>().join(" ")
    };
    json!([
        {"series": r#"orders_total{job="checkout",code="200"}"#,
            "values": values(|n| n.0 - n.1, 0)},
        {"series": r#"orders_total{job="checkout",code="500"}"#,
            "values": values(|n| n.1, FIRST_BAD)},
    ])
}

#[test]
fn exported_rules_fire_within_two_steps_of_probity() {
    if skip_without("promtool") {
        return;
    }
    let steady: Traffic = |step| (3_000, if step < FIRST_BAD { 0 } else { 450 });
    // A mean of ratios would fire after 15 minutes, and the ratio of sums fires after 37.
    let falling: Traffic = |step| if step < FIRST_BAD { (3_000, 0) } else { (600, 35) };
    let (sloth, pyrra) = (import("sloth", SLOTH), import("pyrra", PYRRA));
    let with_good = pyrra.replace(" bad:", " good:").replace("code=~", "code!~");
    for (resources, slo, rule, traffic) in [
        (&sloth, "shop-checkout-requests", "page-1h", steady),
        (&sloth, "shop-checkout-requests", "page-1h", falling),
        (&pyrra, "checkout-errors", "fast-burn", steady),
        (&with_good, "checkout-errors", "fast-burn", steady),
    ] {
        let dir = tempfile::tempdir().expect("a directory");
        let file = write(dir.path(), "slos.yaml", resources);
        write(
            dir.path(),
            "rules.yaml",
            &output(&["slo", "export", "prometheus", slo, "-f", &file]),
        );

        let (fired, episode) = Core::with(resources).run_until(slo, rule, traffic);

        assert!(fired > FIRST_BAD + 2, "{rule} fired in step {fired}");
        let firing = format!(r#"ALERTS{{alertstate="firing",rule="{rule}"}}"#);
        let labels = episode.labels.iter().map(|(name, value)| format!("{name}={value:?}"));
        let labels = labels.collect::<Vec<_>>().join(",");
        let alert =
            json!({"labels": format!(r#"ALERTS{{alertstate="firing",{labels}}}"#), "value": 1});
        let at = |step: i64, samples: Value| {
            let time = format!("{}s", step * STEP_S);
            json!({"expr": firing, "eval_time": time, "exp_samples": samples})
        };
        let test = json!({"rule_files": ["rules.yaml"], "evaluation_interval": "30s", "tests": [{
            "interval": "30s",
            "input_series": series(traffic),
            "promql_expr_test": [at(fired - 3, json!([])), at(fired + 2, json!([alert]))],
        }]});
        promtool(&["test", "rules", &write(dir.path(), "test.yaml", &test.to_string())]);
    }
}

fn slo_on_probe(name: &str, good: &str) -> String {
    let source =
        |more| format!("{{metricSource: {{type: probity, spec: {{probe: web, {more}}}}}}}");
    format!(
        "---\napiVersion: openslo/v1\nkind: SLO\nmetadata: {{name: {name}}}\nspec:\n  \
         service: s\n  indicator: {{spec: {{ratioMetric: {{good: {}, total: {}}}}}}}\n  \
         timeWindow: [{{duration: 28d, isRolling: true}}]\n  objectives: [{{target: 0.99}}]\n",
        source(good),
        source("")
    )
}

#[test]
fn exported_rules_of_a_probe_need_two_probers() {
    if skip_without("promtool") {
        return;
    }
    let dir = tempfile::tempdir().expect("a directory");
    let probe = "apiVersion: probity/v1\nkind: Probe\n\
        metadata: {name: web, labels: {a.b/c: '{{ d }}'}}\nspec: {target: 'http://127.0.0.1:9/'}\n";
    let slos = slo_on_probe("up", "") + &slo_on_probe("fast", "maxDuration: 1s");
    let file = write(dir.path(), "slos.yaml", &format!("{probe}{slos}"));

    let done = run(&["slo", "export", "prometheus", "-f", &file]);

    assert_eq!(done.code, 1, "{done:?}");
    assert!(done.err.contains("no rules for default/fast"), "{done:?}");
    write(dir.path(), "rules.yaml", &done.out);
    let runs = |prober: &str, outcome: &str, values: &str| {
        let labels = format!(r#"namespace="default",probe="web",prober="{prober}""#);
        let series = format!(r#"probity_probe_runs_total{{{labels},outcome="{outcome}"}}"#);
        json!({"series": series, "values": values})
    };
    let expr = r#"count(ALERTS{alertstate="firing",rule="page-1h",a_b_c="{{ d }}"})"#;
    let test = json!({"rule_files": ["rules.yaml"], "evaluation_interval": "30s", "tests": [{
        "interval": "30s",
        "input_series": [runs("a", "bad", "0+1x40"), runs("b", "good", "0+1x20 20x20"),
            runs("b", "bad", "0x20 1+1x20")],
        "promql_expr_test": [
            {"expr": expr, "eval_time": "10m", "exp_samples": []},
            {"expr": expr, "eval_time": "11m", "exp_samples": [{"labels": "{}", "value": 1}]},
        ],
    }]});
    promtool(&["test", "rules", &write(dir.path(), "test.yaml", &test.to_string())]);
}

#[test]
fn slo_whose_policy_is_missing_is_not_exported_with_the_default_rules() {
    let dir = tempfile::tempdir().expect("a directory");
    let resources = import("pyrra", PYRRA);
    let slo = resources.rsplit("---").next().expect("a document");

    let done = run(&["slo", "export", "prometheus", "-f", &write(dir.path(), "slo.yaml", slo)]);

    assert_eq!((done.code, done.out.as_str()), (1, ""));
    assert!(done.err.contains("the policy checkout-errors is missing"), "{done:?}");
}
