//! The proxy of an HTTP or TLS fault. The packet filter intercepts connections to the fault's
//! peers, and redirects them to this proxy. The proxy and the filter's rules both end with this
//! process.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, TcpListener};
use std::path::Path;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use probity_scenario::host::Proxied;
use tokio::net::TcpStream;
use tokio::sync::{Semaphore, watch};

use super::counts::Counts;
use super::{http_proxy, tls_proxy};
use crate::netfilter::marked::original_destination;

/// How many ports the proxy tries. It needs the same port for IPv4 and IPv6. It binds a free IPv4
/// port first, but another program may already use that port for IPv6.
const ATTEMPTS: usize = 20;
/// Limit for the connections that one listener serves at a time. Others wait in the kernel's
/// backlog.
const CONNECTIONS_MAX: usize = 4_096;
/// The pause after a failure to accept a client. The usual cause is a lack of file descriptors.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(20);

/// A running proxy. It ends when this is dropped.
#[derive(Debug)]
pub(crate) struct Redirect {
    pub(crate) port: u16,
    pub(crate) counts: Arc<Counts>,
    ends_when_dropped: watch::Sender<()>,
    thread: JoinHandle<()>,
}

/// The state that all connections of the proxy share.
struct Shared {
    proxied: Proxied,
    authority: Option<tls_proxy::Authority>,
    counts: Arc<Counts>,
}

/// Listens on the same port of the IPv4 and IPv6 loopback addresses. On a host without IPv6,
/// listens only on IPv4.
pub(crate) fn listen() -> io::Result<Vec<TcpListener>> {
    for _ in 0..ATTEMPTS {
        let v4 = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        match TcpListener::bind((Ipv6Addr::LOCALHOST, v4.local_addr()?.port())) {
            Ok(v6) => return Ok(vec![v4, v6]),
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => {}
            Err(_) => return Ok(vec![v4]),
        }
    }
    Err(io::Error::new(io::ErrorKind::AddrInUse, "no port is free on both loopback addresses"))
}

impl Redirect {
    /// Starts the proxy in a thread.
    pub(crate) fn start(proxied: &Proxied, authority: &Path) -> io::Result<Redirect> {
        let authority = match proxied {
            Proxied::Tls(fault) => tls_proxy::read_authority(*fault, authority)?,
            Proxied::Http(_) => None,
        };
        let listeners = listen()?;
        let port = listeners[0].local_addr()?.port();
        let counts = Arc::new(Counts::default());
        let (sender, ended) = watch::channel(());
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let shared =
            Arc::new(Shared { proxied: proxied.clone(), authority, counts: Arc::clone(&counts) });
        let thread = std::thread::Builder::new().spawn(move || {
            runtime.block_on(async {
                for listener in listeners {
                    tokio::spawn(accept(listener, Arc::clone(&shared)));
                }
                let mut ended = ended;
                let _ = ended.changed().await;
            });
        })?;
        Ok(Redirect { port, counts, ends_when_dropped: sender, thread })
    }

    /// Stops the proxy, and closes all its connections. Call this method before removing the
    /// fault's nftables rules. The packets that close a connection reach the client only while the
    /// redirect is in place.
    pub(crate) fn end(self) {
        drop(self.ends_when_dropped);
        let _ = self.thread.join();
    }
}

async fn accept(listener: TcpListener, shared: Arc<Shared>) -> io::Result<()> {
    listener.set_nonblocking(true)?;
    let listener = tokio::net::TcpListener::from_std(listener)?;
    let limit = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    loop {
        let permit = Arc::clone(&limit).acquire_owned().await;
        let Ok((client, _)) = listener.accept().await else {
            tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
            continue;
        };
        let served = serve(client, Arc::clone(&shared));
        tokio::spawn(async move {
            // An error concerns only this client, whose connection is already gone.
            let _ = served.await;
            drop(permit);
        });
    }
}

async fn serve(client: TcpStream, shared: Arc<Shared>) -> io::Result<()> {
    let server = original_destination(&client)?;
    // The client was not redirected: it connected directly to the proxy's port.
    if server == client.local_addr()? {
        return Ok(());
    }
    let counts = Arc::clone(&shared.counts);
    match shared.proxied.clone() {
        Proxied::Http(fault) => http_proxy::serve(client, server, Arc::new(fault), counts).await,
        Proxied::Tls(fault) => {
            tls_proxy::serve(
                client,
                &server.ip().to_string(),
                fault,
                shared.authority.as_ref(),
                &counts,
            )
            .await
        }
    }
}
