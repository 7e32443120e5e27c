//! Forms a cluster again after `cluster init` was killed and a coordinator lost its data.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::mpsc::{Receiver, Sender, channel};

use probity_rpc::v1::IdentifyRequest;
use probity_rpc::v1::peer_client::PeerClient;

use crate::harness::{Client, Cluster, PATIENCE, wait_for};

/// The length of the preface that an HTTP/2 client sends first.
const PREFACE_BYTES: usize = 24;
/// The type code of an HTTP/2 DATA frame. These frames carry the gRPC messages.
const DATA: u8 = 0;
/// The size limit by which the test's proxy tells two gRPC requests apart without decoding them. A
/// request up to this size asks a coordinator for its identity. A larger request asks the
/// coordinator to form a cluster.
const QUESTION_BYTES_MAX: usize = 100;

/// Starts a proxy in front of a coordinator. The proxy forwards everything except requests to form
/// a cluster. It reports each of those requests on the returned channel.
fn forward_all_but_formations(to: String) -> (SocketAddr, Receiver<()>) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = listener.local_addr().expect("its address");
    let (held, requests) = channel();
    std::thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let (to, held) = (to.clone(), held.clone());
            // The error of a connection that ends early is ignored.
            std::thread::spawn(move || drop(forward(client, &to, &held)));
        }
    });
    (address, requests)
}

fn forward(mut client: TcpStream, to: &str, held: &Sender<()>) -> std::io::Result<()> {
    let mut server = TcpStream::connect(to)?;
    let (mut answers, mut back) = (server.try_clone()?, client.try_clone()?);
    std::thread::spawn(move || std::io::copy(&mut answers, &mut back));
    let mut preface = [0; PREFACE_BYTES];
    client.read_exact(&mut preface)?;
    server.write_all(&preface)?;
    loop {
        let mut head = [0; 9];
        client.read_exact(&mut head)?;
        let length = u32::from_be_bytes([0, head[0], head[1], head[2]]) as usize;
        let mut payload = vec![0; length];
        client.read_exact(&mut payload)?;
        if head[3] == DATA && length > QUESTION_BYTES_MAX {
            let _ = held.send(());
            // The client waits until it is killed.
            return std::io::copy(&mut client, &mut std::io::sink()).map(drop);
        }
        server.write_all(&head)?;
        server.write_all(&payload)?;
    }
}

fn has_begun_to_form(address: &str) -> bool {
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let identity = runtime.block_on(async {
        let channel = probity_rpc::client::channel(address, None).expect("a valid address");
        PeerClient::new(channel).identify(IdentifyRequest::default()).await
    });
    identity.expect("an answer").into_inner().formation.is_some()
}

#[test]
fn init_succeeds_after_its_coordinator_was_killed_and_lost_its_data() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut cluster = Cluster::builder(dir.path()).members(3).prepare();
    let (c3, held) = forward_all_but_formations(cluster.address(2));
    let config = std::fs::read_to_string(cluster.config(0)).expect("a file");
    let config =
        config.replace(&format!("c3: \"{}\"", cluster.address(2)), &format!("c3: \"{c3}\""));
    std::fs::write(cluster.config(0), config).expect("written");
    for i in 0..3 {
        cluster.run(i);
        let address = cluster.address(i);
        wait_for("the coordinator to listen", || TcpStream::connect(&address).ok());
    }

    // c1 adds c2 to the new cluster, and is killed while it waits for c3.
    let c1 = Client { server: cluster.address(0), tls_dir: None };
    let mut init = c1.command(&["cluster", "init"]).spawn().expect("probity starts");
    held.recv_timeout(PATIENCE).expect("c1 asks c3 to form the cluster");
    cluster.server(0).kill9();
    init.kill().expect("killed");
    init.wait().expect("ended");
    assert!(has_begun_to_form(&cluster.address(1)), "c2 has the id of c1 that is lost now");
    std::fs::remove_dir_all(cluster.data(0)).expect("the data directory is deleted");
    cluster.configure(0, 3);
    cluster.run(0);

    cluster.init();
    cluster.wait_for_members(&["c1", "c2", "c3"]);
    cluster.write("the cluster works");
    cluster.assert_equal(&[0, 1, 2]);
}
