//! Tests that a real coordinator limits how many watches one user may have open. A watch is a read
//! that sends its result again whenever the result changes.
//!
//! A user cannot exceed the limit by opening more connections. Closing a watch makes room for a new
//! one.

use probity_rpc::client::channel;
use probity_rpc::tls::TlsFiles;
use probity_rpc::v1::operator_client::OperatorClient;
use probity_rpc::v1::{ReadReply, ReadRequest};
use tonic::{Code, Status, Streaming};

use crate::harness::{Cluster, wait_for};

/// How many watches one identity may have (coordinator/src/grpc/service/watches.rs).
const WATCHES_MAX: usize = 32;

struct Console {
    runtime: tokio::runtime::Runtime,
    address: String,
    tls: TlsFiles,
}

impl Console {
    fn new(cluster: &Cluster, user: &str) -> Console {
        probity_rpc::crypto::install();
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .expect("a runtime");
        Console {
            runtime,
            address: cluster.address(0),
            tls: TlsFiles::new(cluster.tls.as_ref().expect("TLS").join(user)),
        }
    }

    /// Opens a watch on a new connection.
    fn watch(&self) -> Result<Streaming<ReadReply>, Status> {
        self.runtime.block_on(async {
            let mut client =
                OperatorClient::new(channel(&self.address, Some(&self.tls)).expect("an address"));
            let request = ReadRequest { path: "/api/v1/status".to_owned(), stale: true };
            Ok(client.watch(request).await?.into_inner())
        })
    }
}

#[test]
fn number_of_watches_is_limited_per_identity() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut cluster = Cluster::builder(dir.path())
        .tls(&["--client", "anna=operator", "--client", "otto=viewer"])
        .start();
    cluster.leader();
    let (anna, otto) = (Console::new(&cluster, "anna"), Console::new(&cluster, "otto"));
    let mut open: Vec<_> = (0..WATCHES_MAX)
        .map(|n| anna.watch().unwrap_or_else(|e| panic!("watch {n}: {e}")))
        .collect();
    let refused = anna.watch().expect_err("more than her limit");
    assert_eq!(refused.code(), Code::ResourceExhausted, "{refused:?}");
    assert!(
        refused.message().contains("anna has 32 watches open at this coordinator"),
        "{refused:?}"
    );
    // Other users can still watch.
    let mut others = otto.watch().expect("a watch of another user");
    let first = otto.runtime.block_on(others.message()).expect("no error").expect("a reading");
    assert!(first.json.contains("\"leader\""), "{}", first.json);
    // All open watches receive a change.
    cluster.write("seen");
    for stream in &mut open {
        let seen = anna.runtime.block_on(async {
            while let Some(reading) = stream.message().await? {
                if reading.json.contains("\"seen\"") {
                    return Ok(true);
                }
            }
            Ok::<_, Status>(false)
        });
        assert!(seen.expect("no error"));
    }
    // Closing a watch allows a new one.
    open.truncate(WATCHES_MAX - 1);
    let _again = wait_for("a free watch", || anna.watch().ok());
    assert!(!cluster.server(0).log().contains("panicked"), "{}", cluster.server(0).log());
}
