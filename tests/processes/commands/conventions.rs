//! Tests that commands behave as users of shells and kubectl expect: `up | head`, `get -o yaml |
//! apply` and `delete -f`.

use std::io::{BufRead, BufReader, Write};
use std::process::{Command, Stdio};

use crate::harness::{Cluster, free_ports, probity, wait_for};

/// Starts a command, and closes its output after the first line. Returns its exit code and errors.
fn read_one_line(mut command: Command) -> (i32, String) {
    let mut child =
        command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("it starts");
    let mut line = String::new();
    let mut output = BufReader::new(child.stdout.take().expect("its output"));
    output.read_line(&mut line).expect("a line");
    drop(output);
    assert!(!line.is_empty());
    wait_for("the command to end", || child.try_wait().expect("its state"));
    let ended = child.wait_with_output().expect("its errors");
    (ended.status.code().unwrap_or(-1), String::from_utf8_lossy(&ended.stderr).into_owned())
}

#[test]
fn up_stops_when_its_output_is_closed() {
    let dir = tempfile::tempdir().expect("a directory");
    let ports = free_ports(2).iter().map(u16::to_string).collect::<Vec<_>>();
    let mut up = probity(&["up", "--http-port", &ports[0], "--grpc-port", &ports[1]]);
    up.arg("--data-dir").arg(dir.path());

    assert_eq!(read_one_line(up), (0, String::new()));
}

#[test]
fn completion_script_can_be_cut() {
    assert_eq!(read_one_line(probity(&["completions", "bash"])), (0, String::new()));
}

const RESOURCES: &str = r#"
apiVersion: probity/v1
kind: Probe
metadata: {name: web}
spec: {interval: 1h, target: "http://127.0.0.1:9/", http: {headers: {X-Build: "007"}}}
---
apiVersion: probity/v1
kind: Receiver
metadata: {name: team}
spec: {webhook: {url: "http://127.0.0.1:9/"}}
---
apiVersion: probity/v1
kind: Route
metadata: {name: all}
spec: {receivers: [team]}
"#;

#[test]
fn standard_input_that_is_too_large_is_rejected_instead_of_cut() {
    let mut file = tempfile::NamedTempFile::new().expect("a file");
    // The first 4 MiB are valid, but lack the last resources.
    write!(file, "{RESOURCES}#{}\n---{RESOURCES}", "x".repeat(4 << 20)).expect("writes");
    let mut command = probity(&["validate", "-f", "-"]);

    let ended = command.stdin(file.reopen().expect("the file")).output().expect("it runs");

    let error = String::from_utf8_lossy(&ended.stderr);
    assert!(error.contains("standard input: expected at most 4194304 bytes"), "{error}");
    assert_eq!(ended.status.code(), Some(2));
}

#[test]
fn validate_refuses_a_target_that_can_never_work() {
    let mut file = tempfile::NamedTempFile::new().expect("a file");
    write!(file, "{}", RESOURCES.replacen("127.0.0.1", "${HOST}", 1)).expect("writes");

    let ended = probity(&["validate", "-f"]).arg(file.path()).output().expect("it runs");

    let said = String::from_utf8_lossy(&[ended.stdout, ended.stderr].concat()).into_owned();
    assert!(said.contains(r#"spec.target: "http://${HOST}:9/" can never be reached"#), "{said}");
    assert!(!ended.status.success());
}

#[test]
fn printed_resource_can_be_applied_and_files_can_be_deleted() {
    let dir = tempfile::tempdir().expect("a directory");
    let cluster = Cluster::start(dir.path(), 1);
    let client = &cluster.client;
    let file = dir.path().join("resources.yaml");
    let file = file.to_str().expect("a path");
    std::fs::write(file, RESOURCES).expect("a file");
    let diff =
        || ["table", "json"].map(|format| client.run(&["diff", "-f", file, "-o", format]).code);
    assert_eq!(diff(), [1, 1], "the resources differ");
    assert_eq!(client.run(&["apply", "-f", file]).code, 0);
    assert_eq!(diff(), [0, 0]);

    let printed = client.run(&["get", "probe", "web", "-o", "yaml"]);
    let copy = dir.path().join("copy.yaml");
    std::fs::write(&copy, &printed.out).expect("a file");
    let applied = client.run(&["apply", "-f", copy.to_str().expect("a path")]);

    assert!(applied.out.starts_with("probe/web unchanged\n"), "{applied:?}\n{printed:?}");

    let all = client.run(&["get", "receivers", "-o", "yaml"]).out;
    std::fs::write(&copy, all + "---\n" + &printed.out).expect("a file");
    let applied = client.run(&["apply", "-f", copy.to_str().expect("a path")]);
    assert_eq!(applied.out.matches(" unchanged").count(), 2, "a list can be applied: {applied:?}");
    std::fs::write(&copy, "").expect("a file");
    assert_eq!(client.run(&["apply", "-f", copy.to_str().expect("a path")]).code, 0);

    let missing = client.run(&["delete", "probe", "web", "nosuch", "neither"]);
    for name in ["nosuch", "neither"] {
        assert!(missing.err.contains(&format!("no Probe {name:?}")), "{missing:?}");
    }
    assert_eq!(missing.code, 1);
    assert_eq!(client.run(&["get", "probe", "web"]).code, 0, "nothing was deleted");

    // The route refers to the receiver, so they can only be deleted together.
    assert_eq!(client.run(&["delete", "receiver", "team"]).code, 1);
    let deleted = client.run(&["delete", "-f", file]);
    let lines = ["probe/web deleted", "receiver/team deleted", "route/all deleted"];
    assert_eq!(deleted.out.lines().collect::<Vec<_>>(), lines, "{deleted:?}");
}
