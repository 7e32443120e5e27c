//! Tests that heavy reading does not block the coordinators of a real cluster. Clients fetch large
//! answers and keep many watches open.
//!
//! The coordinators are debug builds, which panic if one read of the state uses too much processor
//! time (coordinator/node/src/query_times.rs). The test looks for that panic. It does not time the
//! reads by the wall clock, so it is reliable on a busy host.

use std::fmt::Write;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use probity_rpc::client::Operator;
use probity_rpc::tls::TlsFiles;
use probity_rpc::v1::{ApplyRequest, ReadRequest, SourceFile};

use crate::harness::Cluster;

/// The number of identities that read (`READERS`), and the number of watches per identity
/// (`WATCHES`).
const READERS: usize = 8;
const WATCHES: usize = 12;
const RECEIVERS: usize = 1_500;
/// How many times the test updates one large probe while its clients keep reading from the cluster.
const CHANGES: usize = 40;
/// How long a call waits for the cluster to have a leader.
const PATIENCE: Duration = Duration::from_secs(30);
/// How long a watch waits to see the test's final update.
const WAIT: Duration = Duration::from_secs(120);
/// The size limit that the test expects every API answer to keep. A coordinator splits long lists
/// into pages of about 1 MiB. The last item can push a page over that size, so the test allows 2
/// MiB.
const ANSWER_BYTES: usize = 2 << 20;

/// Returns a client that finds the current leader by itself, as the `probity` command does. The
/// test cannot use one fixed address, because on a busy host the leader can change at any time.
fn client(cluster: &Cluster, who: &str) -> Operator {
    let addresses = (0..3).map(|i| cluster.address(i)).collect();
    let tls = TlsFiles::new(cluster.tls.as_ref().expect("TLS").join(who));
    Operator::new(addresses, Some(tls), PATIENCE)
}

fn receivers(count: usize) -> String {
    (0..count).fold(String::new(), |mut text, n| {
        let _ = write!(
            text,
            "apiVersion: probity/v1\nkind: Receiver\nmetadata: {{name: \
            r{n:04}}}\nspec: {{webhook: {{url: \"http://127.0.0.1:9/{n}\"}}}}\n---\n"
        );
        text
    })
}

async fn apply(client: &mut Operator, name: &str, text: String) {
    let request = ApplyRequest {
        files: vec![SourceFile { name: name.to_owned(), text }],
        default_namespace: "default".to_owned(),
        request_id: format!("test-{name}"),
        ..ApplyRequest::default()
    };
    let reply = client.call(async |mut c| c.apply(request.clone()).await).await;
    let reply = reply.expect("an answer");
    assert!(reply.problems.is_empty(), "{:?}", reply.problems);
}

/// Reads all pages of a list. Returns the number of items, and the size of the largest page.
async fn read(client: &mut Operator, path: &str) -> (usize, usize) {
    let (mut next, mut items, mut largest) = (format!("{path}?limit=1000"), 0, 0);
    loop {
        let request = ReadRequest { path: next, stale: false };
        let page = client.read(async |mut c| c.read(request.clone()).await).await;
        let json = page.expect("a page").json;
        largest = largest.max(json.len());
        let page: serde_json::Value = serde_json::from_str(&json).expect("JSON");
        items += page["items"].as_array().map_or(0, Vec::len);
        let Some(from) = page["continue"].as_str() else { return (items, largest) };
        next = format!("{path}?limit=1000&continue={from}");
    }
}

/// Watches an API path until a result contains `text`. If the stream ends early, for example
/// because the leader changes, this function opens a new stream. Panics if the text does not arrive
/// in time.
async fn watch(mut client: Operator, path: &str, text: &str) {
    let seen = async {
        loop {
            let request = ReadRequest { path: path.to_owned(), stale: true };
            let watch = client.read(async |mut c| c.watch(request.clone()).await).await;
            let mut watch = watch.expect("a watch");
            while let Ok(Some(reading)) = watch.message().await {
                assert!(reading.json.len() < ANSWER_BYTES, "{} bytes", reading.json.len());
                if reading.json.contains(text) {
                    return;
                }
            }
        }
    };
    tokio::time::timeout(WAIT, seen).await.expect("a reading with the last change");
}

#[test]
fn no_reader_keeps_a_coordinator_from_its_work() {
    let _processors = crate::harness::take_processors();
    let dir = tempfile::tempdir().expect("a directory");
    let viewers: Vec<String> = (0..READERS).map(|n| format!("v{n}=viewer")).collect();
    let who: Vec<&str> = viewers.iter().flat_map(|v| ["--client", v.as_str()]).collect();
    let mut cluster = Cluster::builder(dir.path()).members(3).tls(&who).start();
    cluster.leader();
    probity_rpc::crypto::install();
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
        .expect("a runtime");
    runtime.block_on(async {
        let mut me = client(&cluster, "me");
        // The leader also reviews a change with over a thousand resources in short pieces.
        apply(&mut me, "receivers", receivers(RECEIVERS)).await;
        let watches = (0..READERS * WATCHES).map(|n| {
            let client = client(&cluster, &format!("v{}", n % READERS));
            watch(client, "/api/v1/receivers?limit=1000", "by-all")
        });
        let done = AtomicBool::new(false);
        let write = async {
            for n in 0..CHANGES {
                apply(&mut me, &format!("probe-{n}"), large_probe(n)).await;
            }
            apply(&mut me, "last", SEEN_BY_ALL.to_owned()).await;
            done.store(true, Ordering::Relaxed);
        };
        let readers = (0..READERS).map(|n| {
            let (mut client, done) = (client(&cluster, &format!("v{n}")), &done);
            async move {
                while !done.load(Ordering::Relaxed) {
                    for path in ["/api/v1/audit", "/api/v1/receivers", "/api/v1/events"] {
                        let (items, largest) = read(&mut client, path).await;
                        assert!(items >= RECEIVERS, "{path}: {items} items");
                        assert!(largest < ANSWER_BYTES, "{path}: {largest} bytes");
                    }
                }
            }
        });
        tokio::join!(write, join_all(readers), join_all(watches));
    });
    assert_quiet(&mut cluster);
}

fn large_probe(n: usize) -> String {
    let (interval, body) = (60 + n, "x".repeat(20_000));
    format!(
        "apiVersion: probity/v1\nkind: Probe\nmetadata: {{name: large}}\nspec: {{interval: \
         {interval}s, tcp: {{address: \"127.0.0.1:9\", send: \"{body}\"}}}}\n"
    )
}

const SEEN_BY_ALL: &str = "apiVersion: probity/v1\nkind: Receiver\nmetadata: {name: r0000, labels: \
    {seen: by-all}}\nspec: {webhook: {url: \"http://127.0.0.1:9/0\"}}\n";

/// Checks that every coordinator is still running, and that none has logged a panic or a slow read
/// of the state.
fn assert_quiet(cluster: &mut Cluster) {
    for i in 0..3 {
        let log = cluster.server(i).log();
        assert!(!log.contains("panicked") && !log.contains("blocked the replica's"), "{log}");
        assert_eq!(cluster.server(i).ended(), None, "c{} runs", i + 1);
    }
}
