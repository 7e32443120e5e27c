//! One connection through a fault proxy, from the accepted client to the end.

use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use socket2::Socket;
use tokio::net::TcpStream;
use tokio::sync::watch;

use super::chain::{Cut, NEVER};
use super::direction::Direction;
use super::link::{Link, Toxics};
use super::relay::poll_read;
use super::sockets;
use super::toxic::Stream;

/// How long connecting to the upstream may take.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

struct Connection {
    link: Arc<Link>,
    toxics: watch::Receiver<Toxics>,
    up: Direction,
    down: Direction,
    /// The current toxics have counted this connection as disturbed.
    is_counted: Arc<AtomicBool>,
}

/// Serves a client until a side or a toxic ends the connection. `number` counts the connections of
/// the proxy.
pub(super) async fn serve(client: Socket, link: Arc<Link>, number: u64) {
    let Ok(mut client) = TcpStream::from_std(client.into()) else { return };
    let is_counted = Arc::new(AtomicBool::new(false));
    let mut connection = Connection {
        toxics: link.toxics.clone(),
        up: Direction::new(Stream::Upstream, link.clone(), number, is_counted.clone()),
        down: Direction::new(Stream::Downstream, link.clone(), number, is_counted.clone()),
        link,
        is_counted,
    };
    let mut upstream = None;
    let ended = connection.run(&mut client, &mut upstream).await;
    if ended == Err(Cut::Reset) {
        // With a linger time of zero, the kernel closes with RST instead of FIN.
        for stream in std::iter::once(&client).chain(&upstream) {
            let _ = stream.set_zero_linger();
        }
    }
}

impl Connection {
    async fn run(
        &mut self,
        client: &mut TcpStream,
        upstream: &mut Option<TcpStream>,
    ) -> Result<(), Cut> {
        self.change_toxics()?;
        self.cut_now()?;
        if self.discards_all() {
            return self.hold(client).await;
        }
        let upstream = upstream.insert(self.connect(client).await?);

        loop {
            {
                let (mut client_read, mut client_write) = client.split();
                let (mut upstream_read, mut upstream_write) = upstream.split();
                // Each direction ends on its own, so that half-closed connections keep working.
                let both = async {
                    tokio::try_join!(
                        self.up.run(&mut client_read, &mut upstream_write),
                        self.down.run(&mut upstream_read, &mut client_write)
                    )
                };
                tokio::select! {
                    ended = both => return ended.map(|_| ()),
                    changed = self.toxics.changed() => changed.map_err(|_| Cut::Close)?,
                }
            }
            self.change_toxics()?;
            if self.discards_all() {
                return self.hold(client).await;
            }
        }
    }

    async fn connect(&mut self, client: &TcpStream) -> Result<TcpStream, Cut> {
        let first = self.up.read_first(client).map_err(|_| Cut::Reset)?;
        // `wait_for` marks a change as seen, so the connection's own receiver would miss it.
        let stopped = async { self.toxics.clone().wait_for(Option::is_none).await.is_ok() };
        // Most connections within a host never start this timer.
        let timed_out = async { tokio::time::sleep(CONNECT_TIMEOUT).await };
        let connected = tokio::select! {
            biased;
            // Without the proxy the client would see a failed connection. A reset comes closest.
            connected = sockets::connect(&self.link.upstream, first) => {
                connected.map_err(|_| Cut::Reset)?
            }
            () = timed_out => return Err(Cut::Reset),
            _ = stopped => return Err(Cut::Close),
        };
        self.up.mark_sent(connected.sent);
        Ok(connected.stream)
    }

    /// Applies the current toxics. Fails if the proxy has stopped.
    fn change_toxics(&mut self) -> Result<(), Cut> {
        let toxics = self.toxics.borrow_and_update().clone().ok_or(Cut::Close)?;
        self.is_counted.store(false, Ordering::Relaxed);
        self.up.change_toxics(&toxics)?;
        self.down.change_toxics(&toxics)
    }

    /// When a toxic ends the connection, and how.
    fn cut(&self) -> (u64, Cut) {
        let cuts = self.up.cut().into_iter().chain(self.down.cut());
        cuts.min_by_key(|(at_us, _)| *at_us).unwrap_or((NEVER, Cut::Close))
    }

    fn cut_now(&self) -> Result<(), Cut> {
        let (at_us, cut) = self.cut();
        if at_us > self.link.now_us() {
            return Ok(());
        }
        self.link.count_connection(&self.is_counted);
        Err(cut)
    }

    /// Whether no data passes in either direction.
    fn discards_all(&self) -> bool {
        self.up.discards_all() && self.down.discards_all()
    }

    /// Keeps a client without an upstream, because no data would pass. So the client does not
    /// notice either if the upstream closes the connection.
    async fn hold(&mut self, client: &mut TcpStream) -> Result<(), Cut> {
        let (mut read, _write) = client.split();
        loop {
            self.cut_now()?;
            let (cut_at_us, _) = self.cut();
            let discard = poll_fn(|cx| poll_read(cx, &mut read, |_, data| data.len()));
            tokio::select! {
                received = discard => if received.map_err(|_| Cut::Reset)? == 0 {
                    return Ok(());
                },
                changed = self.toxics.changed() => {
                    changed.map_err(|_| Cut::Close)?;
                    self.change_toxics()?;
                    if !self.discards_all() {
                        return Err(Cut::Close);
                    }
                }
                () = self.link.sleep_until(cut_at_us) => {}
            }
        }
    }
}
