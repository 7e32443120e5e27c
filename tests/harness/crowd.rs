//! Simulates clients that have no credential. They connect from several addresses of this host and
//! complete the TLS handshake. Then they keep the connections open and send nothing more.

use std::io::Read;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpStream};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection, StreamOwned};
use socket2::{Domain, Socket, Type};

/// A client's TLS connection after the handshake.
pub type IdleConnection = StreamOwned<ClientConnection, TcpStream>;

/// How long a client pauses before it opens another connection to the same port. The pause keeps
/// the load low, because the test is about idle connections, not about processor time.
const PAUSE: Duration = Duration::from_millis(100);

/// Returns a TLS client configuration that trusts this certificate authority and has no client
/// certificate.
pub fn outsider(authority: &Path, protocols: &[&str]) -> Arc<ClientConfig> {
    probity_rpc::crypto::install();
    let files = probity_rpc::tls::TlsFiles::new(authority);
    let mut config = files.client().expect("the authority's certificate");
    config.alpn_protocols = protocols.iter().map(|p| p.as_bytes().to_vec()).collect();
    Arc::new(config)
}

/// Connects from the address `from`.
pub fn connect(from: IpAddr, to: SocketAddr) -> std::io::Result<TcpStream> {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
    socket.bind(&SocketAddr::new(from, 0).into())?;
    socket.connect_timeout(&to.into(), Duration::from_secs(5))?;
    Ok(socket.into())
}

/// Connects from the address `from`, and completes the TLS handshake.
pub fn hold(
    from: IpAddr,
    to: SocketAddr,
    name: &str,
    config: &Arc<ClientConfig>,
) -> std::io::Result<IdleConnection> {
    let mut stream = connect(from, to)?;
    stream.set_read_timeout(Some(Duration::from_secs(5)))?;
    let name = ServerName::try_from(name.to_owned()).expect("a name");
    let mut tls = ClientConnection::new(config.clone(), name).expect("a client");
    while tls.is_handshaking() {
        tls.complete_io(&mut stream)?;
    }
    Ok(StreamOwned::new(tls, stream))
}

/// A port to attack.
#[derive(Debug, Clone)]
pub struct Target {
    pub address: SocketAddr,
    pub name: &'static str,
    pub protocol: &'static str,
}

/// A group of clients without a credential that hold idle connections open. The clients run until
/// this value is dropped.
#[derive(Debug)]
pub struct Crowd {
    stop: Arc<AtomicBool>,
    /// The number of connections that the clients have tried.
    tried: Arc<AtomicUsize>,
    threads: Vec<JoinHandle<()>>,
}

impl Crowd {
    /// Starts one client per source address. The argument `addresses` is the number of source
    /// addresses, and the argument `each` is the number of connections from one client to one
    /// target. When a server closes a connection, the client opens a new one.
    pub fn start(authority: &Path, targets: &[Target], addresses: u8, each: usize) -> Crowd {
        let (stop, tried) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicUsize::new(0)));
        let mut threads = Vec::new();
        for target in targets {
            let config = outsider(authority, &[target.protocol]);
            for last in 0..addresses {
                let from = Ipv4Addr::new(127, 0, 0, 10 + last).into();
                let (stop, tried) = (stop.clone(), tried.clone());
                let (target, config) = (target.clone(), config.clone());
                threads.push(std::thread::spawn(move || {
                    let mut held: Vec<IdleConnection> = Vec::new();
                    while !stop.load(Ordering::Relaxed) {
                        held.retain_mut(is_open);
                        if held.len() < each {
                            tried.fetch_add(1, Ordering::Relaxed);
                            if let Ok(one) = hold(from, target.address, target.name, &config) {
                                let _ = one.sock.set_nonblocking(true);
                                held.push(one);
                            }
                        }
                        std::thread::sleep(PAUSE);
                    }
                }));
            }
        }
        Crowd { stop, tried, threads }
    }

    pub fn tried(&self) -> usize {
        self.tried.load(Ordering::Relaxed)
    }
}

fn is_open(held: &mut IdleConnection) -> bool {
    let would_block = |e: std::io::Error| e.kind() == std::io::ErrorKind::WouldBlock;
    // Read and ignore what the server sends in the meantime, such as its HTTP/2 settings.
    held.read(&mut [0; 1_024]).map_or_else(would_block, |n| n > 0)
}

impl Drop for Crowd {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        self.threads.drain(..).for_each(|thread| drop(thread.join()));
    }
}
