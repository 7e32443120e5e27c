//! Handles one TCP connection through a fault proxy, from the moment it is accepted until it
//! closes.
//!
//! No function here waits. The proxy's task calls [`Connection::advance`] when a socket is ready or
//! a timer expires.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use mio::event::Event;
use mio::{Registry, Token};
use socket2::Socket;

use super::chain::{Cut, NEVER};
use super::direction::Direction;
use super::endpoint::Endpoint;
use super::link::Link;
use super::sockets;
use super::toxic::{Stream, Toxic};

/// The time-out for resolving the upstream's name and, separately, for connecting to the upstream.
pub(super) const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// One of the two sockets of a connection.
#[derive(Debug, Clone, Copy)]
pub(super) enum Side {
    Client,
    Upstream,
}

impl Side {
    fn token(self, connection: u64) -> Token {
        Token(connection as usize * 2 + self as usize)
    }

    /// Decodes an epoll token into the number of the connection and the side of the socket.
    pub(super) fn of_token(Token(token): Token) -> (u64, Side) {
        let side = if token % 2 == Side::Client as usize { Side::Client } else { Side::Upstream };
        (token as u64 / 2, side)
    }
}

/// Whether a connection has more to do.
#[derive(Debug)]
pub(super) enum Progress {
    Open,
    /// Both sides have closed their directions, and all data has left.
    Finished,
}

/// The state of the connection to the upstream.
enum Upstream {
    /// The connection waits for the addresses of the upstream.
    Resolving,
    /// The handshake is in progress. If it fails, the other addresses are tried.
    Connecting {
        socket: Endpoint,
        others: std::vec::IntoIter<SocketAddr>,
        deadline_us: u64,
    },
    Connected(Endpoint),
    /// Toxics discard all data, so the proxy does not talk to the upstream. An existing socket
    /// stays open, but the proxy deliberately never reads it. The client must see only silence,
    /// even if the upstream closes the connection.
    Unused(Option<Endpoint>),
}

impl Upstream {
    fn socket(&mut self) -> Option<&mut Endpoint> {
        match self {
            Upstream::Resolving => None,
            Upstream::Connecting { socket, .. } | Upstream::Connected(socket) => Some(socket),
            Upstream::Unused(socket) => socket.as_mut(),
        }
    }

    /// Takes the socket out of this value, and leaves `Unused(None)` behind. The caller can then
    /// build a different `Upstream` variant with that socket.
    fn take_socket(&mut self) -> Option<Endpoint> {
        match std::mem::replace(self, Upstream::Unused(None)) {
            Upstream::Resolving => None,
            Upstream::Connecting { socket, .. } | Upstream::Connected(socket) => Some(socket),
            Upstream::Unused(socket) => socket,
        }
    }
}

/// A client, and its connection to the upstream.
pub(super) struct Connection {
    link: Arc<Link>,
    /// The sequence number of this connection in its proxy.
    number: u64,
    client: Endpoint,
    upstream: Upstream,
    up: Direction,
    down: Direction,
    /// Whether this connection has been counted as disturbed since the toxics last changed.
    is_counted: Arc<AtomicBool>,
    wake_us: u64,
}

impl Connection {
    pub(super) fn new(client: Socket, link: &Arc<Link>, number: u64) -> Connection {
        let is_counted = Arc::new(AtomicBool::new(false));
        Connection {
            link: link.clone(),
            number,
            client: Endpoint::accepted(client),
            upstream: Upstream::Resolving,
            up: Direction::new(Stream::Upstream, link.clone(), number, is_counted.clone()),
            down: Direction::new(Stream::Downstream, link.clone(), number, is_counted.clone()),
            is_counted,
            wake_us: NEVER,
        }
    }

    /// Applies the initial toxics, and reads any data that the client has already sent.
    pub(super) fn start(&mut self, toxics: &[Toxic]) -> Result<(), Cut> {
        if !toxics.is_empty() {
            self.change_toxics(toxics)?;
            self.cut_if_due()?;
        }
        self.up.read_first(&mut self.client).map_err(|_| Cut::Reset)
    }

    /// Whether the connection still needs the upstream's IP addresses. The caller supplies them by
    /// calling [`Connection::connect`].
    pub(super) fn needs_address(&self) -> bool {
        matches!(self.upstream, Upstream::Resolving)
    }

    /// Begins to connect to the upstream, and tries `addresses` one after another. Does nothing if
    /// toxics discard all data, because the proxy then has nothing to forward.
    pub(super) fn connect(&mut self, addresses: Vec<SocketAddr>) -> Result<(), Cut> {
        if !self.needs_address() {
            return Ok(());
        }
        self.connect_to_next(addresses.into_iter(), None)
    }

    fn connect_to_next(
        &mut self,
        mut addresses: std::vec::IntoIter<SocketAddr>,
        deadline_us: Option<u64>,
    ) -> Result<(), Cut> {
        let connected = addresses.find_map(|to| sockets::connect(to, self.up.unsent()).ok());
        // The upstream is unreachable, but the client is already accepted. A reset is the closest
        // equivalent of a failed connection attempt.
        let (socket, sent) = connected.ok_or(Cut::Reset)?;
        self.up.mark_sent(sent);
        if sent > 0 {
            self.upstream = Upstream::Connected(Endpoint::connected(socket));
        } else {
            let timeout_us = CONNECT_TIMEOUT.as_micros() as u64;
            let deadline_us = deadline_us.unwrap_or_else(|| self.link.now_us() + timeout_us);
            let socket = Endpoint::connecting(socket);
            self.upstream = Upstream::Connecting { socket, others: addresses, deadline_us };
        }
        Ok(())
    }

    /// Replaces the connection's toxics. Returns `Err` if the connection cannot continue, for
    /// example because an old toxic has already discarded part of the stream. The error says
    /// whether to close or reset the connection.
    pub(super) fn change_toxics(&mut self, toxics: &[Toxic]) -> Result<(), Cut> {
        self.is_counted.store(false, Ordering::Relaxed);
        self.up.change_toxics(toxics)?;
        self.down.change_toxics(toxics)?;
        if self.up.discards_all() && self.down.discards_all() {
            self.upstream = Upstream::Unused(self.upstream.take_socket());
        } else if matches!(self.upstream, Upstream::Unused(_)) {
            return Err(Cut::Close);
        }
        Ok(())
    }

    /// Updates the readiness of one socket from an epoll event.
    pub(super) fn take_event(&mut self, side: Side, event: &Event) {
        match (side, self.upstream.socket()) {
            (Side::Client, _) => self.client.take_event(event),
            (Side::Upstream, Some(upstream)) => upstream.take_event(event),
            (Side::Upstream, None) => {}
        }
    }

    /// The time at which to advance the connection, even if no socket event arrives. 0 means at
    /// once.
    pub(super) fn wake_us(&self) -> u64 {
        self.wake_us
    }

    /// Does the work that is possible without waiting, up to a limit per call. An error says how
    /// the connection must end.
    pub(super) fn advance(&mut self, registry: &Registry) -> Result<Progress, Cut> {
        self.check_handshake()?;
        let wake_us = match self.upstream {
            Upstream::Resolving => Some(NEVER),
            Upstream::Connecting { deadline_us, .. } => Some(deadline_us),
            Upstream::Connected(_) => self.forward()?,
            Upstream::Unused(_) => self.discard()?,
        };
        let Some(wake_us) = wake_us else { return Ok(Progress::Finished) };
        self.wake_us = wake_us;
        let number = self.number;
        self.client.watch(registry, Side::Client.token(number)).map_err(|_| Cut::Reset)?;
        if let Some(upstream) = self.upstream.socket() {
            upstream.watch(registry, Side::Upstream.token(number)).map_err(|_| Cut::Reset)?;
        }
        Ok(Progress::Open)
    }

    /// Checks the handshake in the state [`Upstream::Connecting`]. If it succeeded, marks the
    /// upstream as connected. If it failed, tries the next address.
    fn check_handshake(&mut self) -> Result<(), Cut> {
        let Upstream::Connecting { socket, others, deadline_us } = &mut self.upstream else {
            return Ok(());
        };
        if !socket.can_write() {
            return if self.link.has_reached(*deadline_us) { Err(Cut::Reset) } else { Ok(()) };
        }
        if socket.has_failed() {
            let (others, deadline_us) = (std::mem::take(others), *deadline_us);
            return self.connect_to_next(others, Some(deadline_us));
        }
        self.upstream = Upstream::Connected(self.upstream.take_socket().ok_or(Cut::Reset)?);
        Ok(())
    }

    /// Forwards data in both directions. Returns the time at which to call this function again, or
    /// `None` when both directions have finished.
    fn forward(&mut self) -> Result<Option<u64>, Cut> {
        let (client, upstream) = (&mut self.client, self.upstream.socket().ok_or(Cut::Reset)?);
        self.up.advance(client, upstream)?;
        self.down.advance(upstream, client)?;
        // Each direction ends on its own, so that half-closed connections keep working.
        let closed = match (self.up.is_finished(), self.down.is_finished()) {
            (true, true) => return Ok(None),
            (true, false) => upstream.close_writing(),
            (false, true) => client.close_writing(),
            (false, false) => Ok(()),
        };
        closed.map_err(|_| Cut::Reset)?;
        Ok(Some(self.up.wake_us(client, upstream).min(self.down.wake_us(upstream, client))))
    }

    /// Reads and discards the client's data. Returns the time at which to call this function again,
    /// or `None` when the client has closed its direction.
    fn discard(&mut self) -> Result<Option<u64>, Cut> {
        self.cut_if_due()?;
        if self.client.read(<[u8]>::len).map_err(|_| Cut::Reset)? == Some(0) {
            return Ok(None);
        }
        Ok(Some(if self.client.can_read() { 0 } else { self.cut().0 }))
    }

    /// Returns the earliest time at which a toxic is due to end the connection. Also returns
    /// whether that toxic closes or resets the connection. Only `Timeout` and `Reset` toxics count.
    /// If none is due to end the connection, the time is `NEVER`.
    fn cut(&self) -> (u64, Cut) {
        let cuts = self.up.cut().into_iter().chain(self.down.cut());
        cuts.min_by_key(|(at_us, _)| *at_us).unwrap_or((NEVER, Cut::Close))
    }

    fn cut_if_due(&self) -> Result<(), Cut> {
        let (at_us, cut) = self.cut();
        if !self.link.has_reached(at_us) {
            return Ok(());
        }
        self.link.count_connection(&self.is_counted);
        Err(cut)
    }

    /// Makes both sockets close with RST instead of FIN.
    pub(super) fn reset_on_close(&mut self) {
        self.client.reset_on_close();
        if let Some(upstream) = self.upstream.socket() {
            upstream.reset_on_close();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::net::{TcpListener, TcpStream};

    use mio::{Events, Poll};
    use socket2::{Domain, Type};

    use super::*;

    /// Creates a connection whose client has already sent `sent`. Also returns the client's socket.
    fn accept(sent: &[u8]) -> (Connection, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let address = listener.local_addr().expect("bound");
        let mut client = TcpStream::connect(address).expect("connects");
        client.write_all(sent).expect("writes");
        let (accepted, _) = listener.accept().expect("the client");
        accepted.set_nonblocking(true).expect("a socket");
        let link = Link::new(String::new(), 1, tokio::sync::watch::channel(None).1);
        let mut connection = Connection::new(accepted.into(), &Arc::new(link), 0);
        connection.start(&[]).expect("starts");
        (connection, client)
    }

    /// Binds a socket to a free port. The socket refuses connections until the test makes it
    /// listen.
    fn bind() -> (Socket, SocketAddr) {
        let socket = Socket::new(Domain::IPV4, Type::STREAM, None).expect("a socket");
        socket.bind(&SocketAddr::from(([127, 0, 0, 1], 0)).into()).expect("a port");
        let address = socket.local_addr().ok().and_then(|address| address.as_socket());
        (socket, address.expect("bound"))
    }

    /// Advances a connection as the proxy's task does, until its handshake has ended.
    fn finish_handshake(connection: &mut Connection) -> Result<(), Cut> {
        let (mut epoll, mut events) = (Poll::new().expect("epoll"), Events::with_capacity(4));
        connection.advance(epoll.registry())?;
        while let Upstream::Connecting { .. } = connection.upstream {
            epoll.poll(&mut events, Some(Duration::from_millis(10))).expect("polls");
            for event in &events {
                connection.take_event(Side::of_token(event.token()).1, event);
            }
            connection.advance(epoll.registry())?;
        }
        Ok(())
    }

    #[test]
    fn next_address_is_tried_when_one_refuses() {
        for sent in ["", "hello"] {
            let ((_closed, refusing), (server, listening)) = (bind(), bind());
            server.listen(1).expect("listens");
            let (mut connection, _client) = accept(sent.as_bytes());

            connection.connect(vec![refusing, listening]).expect("begins to connect");
            finish_handshake(&mut connection).expect("connects");

            drop(connection);
            let mut received = String::new();
            server.accept().expect("the proxy").0.read_to_string(&mut received).expect("reads");
            assert_eq!(received, sent);
        }
    }

    #[test]
    fn client_is_reset_when_the_handshake_takes_too_long() {
        // The kernel drops the proxy's SYN while another connection fills the backlog.
        let (server, address) = bind();
        server.listen(0).expect("listens");
        let _other = TcpStream::connect(address).expect("connects");
        let (mut connection, _client) = accept(b"");
        let deadline_us = connection.link.now_us() + 50_000;

        connection.connect_to_next(vec![address].into_iter(), Some(deadline_us)).expect("begins");

        assert_eq!(finish_handshake(&mut connection), Err(Cut::Reset));
    }
}
