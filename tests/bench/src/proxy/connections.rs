//! Generates many short connections for the proxy benchmark. Each client connects, exchanges 100
//! bytes with an echo server, and closes the connection.
//!
//! One thread runs all clients and servers. If every client and server had its own thread, waking
//! those threads would cost more processor time than the proxy uses. The benchmark would then
//! measure its own overhead.

use std::io::{self, ErrorKind, Read, Write};
use std::net::SocketAddr;
use std::os::fd::AsRawFd;
use std::time::{Duration, Instant};

use mio::net::{TcpListener, TcpStream};
use mio::{Events, Interest, Poll, Token};

const MESSAGE: [u8; 100] = [7; 100];
/// The longest wait for an event on any socket. If this time passes without an event, the benchmark
/// fails.
const SILENCE_MAX: Duration = Duration::from_secs(10);

enum Socket {
    Listener(TcpListener),
    Server(TcpStream),
    /// A client that has not sent its message yet.
    Connecting(TcpStream),
    /// A client that waits for this many bytes of the answer.
    Waiting(TcpStream, usize),
}

/// A traffic generator that makes many short connections. It runs both the clients and the echo
/// servers that answer them.
pub(super) struct Exchanges {
    poll: Poll,
    /// The sockets, indexed by file descriptor. The descriptor is also the socket's poll token.
    sockets: Vec<Option<Socket>>,
    pub(super) servers: Vec<SocketAddr>,
    /// The configured number of concurrent clients.
    pub(super) clients: usize,
    /// How many connections the clients have opened so far, including closed ones.
    opened: usize,
    answered: usize,
}

impl Exchanges {
    /// Starts some echo servers. They only answer during [`Exchanges::run`].
    pub(super) fn new(servers: usize, clients: usize) -> io::Result<Exchanges> {
        let poll = Poll::new()?;
        let mut exchanges = Exchanges {
            poll,
            sockets: Vec::new(),
            servers: Vec::new(),
            clients,
            opened: 0,
            answered: 0,
        };
        for _ in 0..servers {
            let listener = TcpListener::bind(([127, 0, 0, 1], 0).into())?;
            exchanges.servers.push(listener.local_addr()?);
            exchanges.add(listener, Interest::READABLE, Socket::Listener)?;
        }
        Ok(exchanges)
    }

    /// Keeps opening short connections for the given duration, cycling through `addresses`. Each
    /// connection sends one message and waits for its echo. Returns the number of completed
    /// connections.
    pub(super) fn run(&mut self, addresses: &[SocketAddr], time: Duration) -> io::Result<u64> {
        let (end, answered_before) = (Instant::now() + time, self.answered);
        let mut events = Events::with_capacity(4 * self.clients);
        loop {
            if Instant::now() < end {
                while self.opened - self.answered < self.clients {
                    self.connect(addresses[self.opened % addresses.len()])?;
                }
            } else if self.opened == self.answered {
                return Ok((self.answered - answered_before) as u64);
            }
            self.poll.poll(&mut events, Some(SILENCE_MAX))?;
            if events.is_empty() {
                let waiting = self.opened - self.answered;
                return Err(io::Error::other(format!("{waiting} connections got no answer")));
            }
            for event in &events {
                let Token(index) = event.token();
                if let Some(socket) = self.sockets[index].take() {
                    self.sockets[index] = self.serve(socket, event.is_read_closed())?;
                }
            }
        }
    }

    fn connect(&mut self, address: SocketAddr) -> io::Result<()> {
        self.opened += 1;
        let interest = Interest::READABLE | Interest::WRITABLE;
        self.add(TcpStream::connect(address)?, interest, Socket::Connecting)
    }

    fn add<S: mio::event::Source + AsRawFd>(
        &mut self,
        mut socket: S,
        interest: Interest,
        wrap: fn(S) -> Socket,
    ) -> io::Result<()> {
        let index = socket.as_raw_fd() as usize;
        self.poll.registry().register(&mut socket, Token(index), interest)?;
        if self.sockets.len() <= index {
            self.sockets.resize_with(index + 1, || None);
        }
        self.sockets[index] = Some(wrap(socket));
        Ok(())
    }

    /// Handles an event on a socket. A listener accepts connections, and a server echoes what it
    /// reads. A client sends its message or reads the echo. Returns the socket if it is still
    /// needed.
    fn serve(&mut self, socket: Socket, is_closed: bool) -> io::Result<Option<Socket>> {
        let mut buffer = [0; MESSAGE.len()];
        Ok(match socket {
            Socket::Listener(listener) => {
                while let Some((stream, _)) = unless_blocked(listener.accept())? {
                    self.add(stream, Interest::READABLE, Socket::Server)?;
                }
                Some(Socket::Listener(listener))
            }
            Socket::Server(_) if is_closed => None,
            Socket::Server(mut stream) => {
                if let Some(bytes) = unless_blocked(stream.read(&mut buffer))? {
                    stream.write_all(&buffer[..bytes])?;
                }
                Some(Socket::Server(stream))
            }
            Socket::Connecting(mut stream) => {
                stream.write_all(&MESSAGE)?;
                Some(Socket::Waiting(stream, MESSAGE.len()))
            }
            Socket::Waiting(mut stream, rest) => match unless_blocked(stream.read(&mut buffer))? {
                Some(0) => return Err(ErrorKind::UnexpectedEof.into()),
                Some(bytes) if bytes == rest => {
                    self.answered += 1;
                    None
                }
                bytes => Some(Socket::Waiting(stream, rest - bytes.unwrap_or(0))),
            },
        })
    }
}

fn unless_blocked<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::WouldBlock => Ok(None),
        other => other.map(Some),
    }
}
