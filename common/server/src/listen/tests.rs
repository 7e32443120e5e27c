//! Tests how a server accepts connections.

use std::sync::{Mutex, mpsc as blocking};

use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use rustls::{ClientConnection, RootCertStore, ServerConfig};
use tokio::io::AsyncWriteExt;

use super::*;
use crate::descriptors::ConnectionLimits;

/// How long a blocked handshake waits for the test to let it continue.
const PATIENCE: Duration = Duration::from_secs(20);

/// A fake certificate resolver that stalls the server's TLS handshakes. It blocks the calling
/// thread until the test releases it.
#[derive(Debug)]
struct Blocking {
    begun: mpsc::UnboundedSender<()>,
    /// Sends true when the test releases the stalled handshake. Sends false if the test has not
    /// done so within `PATIENCE`.
    continued: mpsc::UnboundedSender<bool>,
    allowed: Mutex<blocking::Receiver<()>>,
}

impl ResolvesServerCert for Blocking {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let _ = self.begun.send(());
        let allowed = self.allowed.lock().expect("not poisoned").recv_timeout(PATIENCE);
        let _ = self.continued.send(allowed.is_ok());
        None
    }
}

impl TlsSource for Arc<ServerConfig> {
    fn current(&self) -> Arc<ServerConfig> {
        self.clone()
    }
}

fn client_hello() -> Vec<u8> {
    let config = probity_rpc::crypto::client_config()
        .with_root_certificates(RootCertStore::empty())
        .with_no_client_auth();
    let name = "127.0.0.1".try_into().expect("a name");
    let mut client = ClientConnection::new(Arc::new(config), name).expect("a client");
    let mut hello = Vec::new();
    client.write_tls(&mut hello).expect("it is written");
    hello
}

/// Checks that TLS handshakes do not run on the async runtime's thread. The test stalls a
/// handshake on purpose, and then releases it. The runtime has only one thread, so the test can
/// release the handshake only if the handshake runs elsewhere.
#[tokio::test]
async fn other_tasks_do_not_wait_for_handshakes() {
    probity_rpc::crypto::install();
    let (begun_tx, mut begun) = mpsc::unbounded_channel();
    let (continued_tx, mut continued) = mpsc::unbounded_channel();
    let (allow, allowed) = blocking::channel();
    let resolver =
        Blocking { begun: begun_tx, continued: continued_tx, allowed: Mutex::new(allowed) };
    let config = probity_rpc::crypto::server_config()
        .with_no_client_auth()
        .with_cert_resolver(Arc::new(resolver));
    let tls = ServerTls::from_source(Arc::new(Arc::new(config)));
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("its address");
    let stop = CancellationToken::new();
    let _guard = stop.clone().drop_guard();
    let connections = Connections::new(ConnectionLimits::of_coordinator(1_024));
    let _conns = incoming(listener, Some(tls), connections, stop);

    let mut client = TcpStream::connect(address).await.expect("a connection");
    client.write_all(&client_hello()).await.expect("it is sent");
    begun.recv().await.expect("a handshake");
    // This task still runs during the handshake.
    let _ = allow.send(());

    assert_eq!(continued.recv().await, Some(true), "the handshake blocked all other tasks");
}

#[tokio::test]
async fn own_user_is_trusted_only_if_the_server_looks_it_up() {
    for expected in [LocalUser::Trusted, LocalUser::Other] {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("its address");
        let stop = CancellationToken::new();
        let _guard = stop.clone().drop_guard();
        let connections = Connections::new(ConnectionLimits::of_coordinator(1_024));
        let mut conns = match expected {
            LocalUser::Trusted => incoming_with_users(listener, None, connections, stop),
            LocalUser::Other => incoming(listener, None, connections, stop),
        };

        let _client = TcpStream::connect(address).await.expect("a connection");

        assert_eq!(conns.recv().await.expect("a client").link.local_user, expected);
    }
}
