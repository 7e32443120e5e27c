//! Tests that files and scripts for release 4742b6e work. `access/first_release.rs` tests its
//! certificates.

use std::path::Path;

use probity_rpc::client::Operator;
use probity_rpc::v1::{ApplyRequest, SourceFile};
use serde_json::Value;

use crate::harness::{
    Client, Cluster, CommandOutput, PATIENCE, Recorder, answers_text, probity, run,
};

fn fixture(name: &str) -> String {
    format!("{}/tests/fixtures/4742b6e/{name}", env!("CARGO_MANIFEST_DIR"))
}

fn start(dir: &Path) -> Cluster {
    let cluster = Cluster::start(dir, 1);
    cluster.leader();
    cluster
}

fn run_with_file(client: &Client, dir: &Path, args: &[&str], text: &str) -> CommandOutput {
    let file = dir.join("file.yaml");
    std::fs::write(&file, text).expect("a file");
    client.run(&[args, &["-f", file.to_str().expect("a path")]].concat())
}

fn count(list: Option<Value>) -> Option<usize> {
    list?["items"].as_array().map(Vec::len)
}

#[test]
fn scenarios_validate_and_apply_and_their_export_applies() {
    let dir = tempfile::tempdir().expect("a directory");
    let cluster = start(dir.path());
    let scenarios = fixture("scenarios");
    // The coordinator connects to receivers, so the demo gets the test's own.
    let demo = std::fs::read_to_string(fixture("scenarios/demo.yaml")).expect("the demo");
    let demo = demo.replace("127.0.0.1:18090", &Recorder::start().address.to_string());

    for said in [
        run(&["validate", "-f", &scenarios]),
        // The other files name hosts outside of this machine, so they are only tried.
        cluster.client.run(&["apply", "--dry-run", "-f", &scenarios]),
        run_with_file(&cluster.client, dir.path(), &["apply"], &demo),
        run_with_file(&cluster.client, dir.path(), &["diff"], &demo),
    ] {
        assert_eq!(said.code, 0, "{said:?}");
    }
    let exported = cluster.client.run(&["get", "scenario", "shop-outage", "-o", "yaml"]).out;
    assert!(exported.contains("undo: automatic"), "{exported}");
    let again = run_with_file(&cluster.client, dir.path(), &["apply"], &exported);
    assert!(again.out.contains("shop-outage unchanged"), "{again:?}");
}

#[test]
fn contexts_are_read() {
    let mut command = probity(&["context", "list", "-o", "json"]);
    command.env("XDG_CONFIG_HOME", fixture("config"));

    let said: CommandOutput = command.output().expect("probity runs").into();

    assert_eq!(said.code, 0, "{said:?}");
    for part in ["prod", "c1.example.com:7601", "/etc/probity/tls", "shop"] {
        assert!(said.out.contains(part), "{part} is not in {}", said.out);
    }
}

#[test]
fn file_with_only_comments_is_a_warning_but_never_prunes() {
    let dir = tempfile::tempdir().expect("a directory");
    let cluster = start(dir.path());
    let (client, comments) = (&cluster.client, "# nothing yet\n---\n# more later\n");
    client.apply(dir.path(), &receivers(1));

    let applied = run_with_file(client, dir.path(), &["apply"], comments);
    let pruned = run_with_file(client, dir.path(), &["apply", "--prune", "-l", "app=a"], comments);
    let request = ApplyRequest {
        request_id: "prune".to_owned(),
        files: vec![SourceFile { name: "a.yaml".to_owned(), text: comments.to_owned() }],
        default_namespace: "default".to_owned(),
        prune: true,
        prune_selector: [("app".to_owned(), "a".to_owned())].into(),
        ..ApplyRequest::default()
    };
    let by_grpc = tokio::runtime::Runtime::new().expect("a runtime").block_on(async {
        let mut operator = Operator::new(vec![cluster.address(0)], None, PATIENCE);
        operator.call(async |mut c| c.apply(request.clone()).await).await
    });

    assert_eq!((applied.code, &*applied.err), (0, "warning: the files contain no resources\n"));
    assert!(pruned.code == 2 && pruned.err.contains("--prune would delete all"), "{pruned:?}");
    assert_eq!(by_grpc.map_err(|status| status.code()).err(), Some(tonic::Code::InvalidArgument));
    assert_eq!(count(client.json(&["get", "receivers"])), Some(1));
}

fn receivers(count: usize) -> String {
    let pager = Recorder::start().address;
    let receiver = |n| {
        format!(
            "apiVersion: probity/v1\nkind: Receiver\nmetadata: {{name: r{n}, labels: {{app: a}}}}\n\
             spec: {{webhook: {{url: 'http://{pager}/{n}'}}}}\n"
        )
    };
    (0..count).map(receiver).collect::<Vec<_>>().join("---\n")
}

#[test]
fn lists_without_a_limit_are_whole() {
    let dir = tempfile::tempdir().expect("a directory");
    let cluster = start(dir.path());
    cluster.client.apply(dir.path(), &receivers(1_100));
    let get = |path: &str| {
        let answer = answers_text(cluster.ports[1], path)?;
        serde_json::from_str(answer.split_once("\r\n\r\n")?.1).ok()
    };

    assert_eq!(count(get("/api/v1/receivers")), Some(1_100));
    assert_eq!(count(get("/api/v1/receivers?limit=1000")), Some(1_000));
    assert_eq!(count(get("/api/v1/probes?paged=true")), Some(0));
    assert_eq!(count(cluster.client.json(&["get", "receivers"])), Some(1_100));
}
