//! Tests `gameday run -f`, which needs no server, and the mistakes that it finds in a scenario.

use std::path::Path;

use crate::harness::{CommandOutput, Recorder, probity};

fn run_file(dir: &Path, target: &str, spec: &str) -> CommandOutput {
    let head = |kind| format!("apiVersion: probity/v1\nkind: {kind}\nmetadata: {{name: shop}}");
    let probe = format!("{}\nspec: {{target: 'http://{target}', interval: 1s}}", head("Probe"));
    let text =
        format!("{probe}\n---\n{}\nspec: {{targets: {{p: {{}}}}, {spec}}}", head("Scenario"));
    std::fs::write(dir.join("chaos.yaml"), text).expect("a file");
    let mut command = probity(&["gameday", "run", "-f", "chaos.yaml", "--yes", "-o", "junit"]);
    command.args(["--allow-command", "true", "--allow-command", "false"]);
    command.current_dir(dir).env("TMPDIR", dir).output().expect("it runs").into()
}

#[test]
fn file_ends_with_junit_and_its_exit_code_and_leaves_no_data() {
    let dir = tempfile::tempdir().expect("a directory");
    let shop = Recorder::start();
    for (check, code) in [("true", 0), ("false", 1)] {
        let spec = format!(
            "steps: [{{name: a, target: p, run: ['true'], undo: permanent, for: 100ms}}, \
             {{name: b, target: p, check: ['{check}']}}]"
        );

        let said = run_file(dir.path(), &shop.address.to_string(), &spec);

        assert_eq!(said.code, code, "{said:?}");
        roxmltree::Document::parse(&said.out).expect("only XML");
        assert_eq!(std::fs::read_dir(dir.path()).expect("a directory").count(), 1);
    }
}

#[test]
fn peer_or_role_that_can_mean_nothing_is_refused() {
    let dir = tempfile::tempdir().expect("a directory");
    for (to, expect, error) in [
        ("app=tikv", "", "invalid peer"),
        ("10.0.0.300", "", "invalid peer"),
        ("$(targets.q)", "", "unknown target group"),
        ("$(targets.p):x", "", "invalid port"),
        ("$(targets.p):80", "{target: p, movesWithin: 5s}", "has no role that could move"),
    ] {
        let step = format!("name: a, target: p, fault: network.partition, with: {{to: '{to}'}}");
        let spec = format!("steps: [{{{step}, for: 1s}}], expect: [{expect}]");

        let said = run_file(dir.path(), "127.0.0.1:1", &spec);

        assert!(said.err.contains(error), "{said:?}");
        assert!(said.out.contains("<error "), "{said:?}");
    }
}
