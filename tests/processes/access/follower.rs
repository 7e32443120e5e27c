//! A follower as the way to the leader, for a prober.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use probity_rpc::client::channel;
use probity_rpc::prober_link::{open_tunnel, test_link};
use probity_rpc::tls::TlsFiles;

use crate::harness::{Cluster, wait_for};

/// A link to `server` that passes nothing once `is_cut` is set. Its connections stay open.
fn start_link(server: String, is_cut: Arc<AtomicBool>) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = listener.local_addr().expect("an address");
    std::thread::spawn(move || {
        for client in listener.incoming().flatten().take(100) {
            let Ok(server) = TcpStream::connect(&server) else { return };
            for ends in [[&client, &server], [&server, &client]] {
                let [from, to] = ends.map(|end| end.try_clone().expect("a copy"));
                let is_cut = is_cut.clone();
                std::thread::spawn(move || pass(from, to, &is_cut));
            }
        }
    });
    address
}

fn pass(mut from: TcpStream, mut to: TcpStream, is_cut: &AtomicBool) {
    let mut bytes = [0; 4_096];
    while let Ok(length @ 1..) = from.read(&mut bytes) {
        if !is_cut.load(Ordering::Relaxed) && to.write_all(&bytes[..length]).is_err() {
            return;
        }
    }
}

#[test]
fn follower_opens_tunnels_only_for_probers_and_only_to_its_leader() {
    probity_rpc::crypto::install();
    let dir = tempfile::tempdir().expect("a directory");
    let cluster = Cluster::builder(dir.path()).members(3).tls(&["--prober", "e1"]).start();
    cluster.wait_for_members(&["c1", "c2", "c3"]);
    let first = cluster.leader();
    let [leader, follower, other] = [0, 1, 2].map(|i| cluster.address((first + i) % 3));
    let files = |name: &str| TlsFiles::new(dir.path().join("tls").join(name));
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let open = |name: &str, to: &str| {
        runtime.block_on(open_tunnel(vec![follower.clone()], to.to_owned(), files(name)))
    };

    let tunnel = wait_for("a tunnel", || open("e1", &leader).ok());
    assert!(runtime.block_on(test_link(tunnel.channel)), "the tunnel does not end at the leader");
    let direct = async { test_link(channel(&follower, Some(&files("e1"))).expect("valid")).await };
    assert!(!runtime.block_on(direct), "a follower passes for the leader");
    let elsewhere = open("e1", &other).expect_err("not the leader").to_string();
    assert!(elsewhere.contains("does not follow that leader"), "{elsewhere}");
    let by_admin = open("me", &leader).expect_err("not a prober").to_string();
    assert!(by_admin.contains("prober"), "{by_admin}");

    // The prober takes that tunnel when its own link is cut.
    let is_cut = Arc::new(AtomicBool::new(false));
    let link = start_link(leader, is_cut.clone());
    let prober = cluster.prober("e1", &format!("coordinators: [\"{link}\", \"{follower}\"]"));
    cluster.client.wait_json("e1", &["status"], |status| status["probers"]["alive"] == 1);
    prober.wait_for_line("connected");
    is_cut.store(true, Ordering::Relaxed);
    wait_for("a welcome in the tunnel", || {
        let log = prober.log();
        log.split_once("reporting through another member")?.1.contains("connected").then_some(())
    });
}
