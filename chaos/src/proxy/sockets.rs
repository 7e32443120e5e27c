//! Opens the TCP sockets of a proxy, with options that add no delay and take little processor time.

use std::io;
use std::net::SocketAddr;
use std::os::fd::AsFd;

use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::socket::{MsgFlags, SockFlag};
use socket2::{Domain, Socket, Type};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::net::{TcpStream, lookup_host};

/// How many connections the kernel keeps until the proxy accepts them.
const BACKLOG: i32 = 1_024;

/// The socket on which a proxy accepts its clients.
#[derive(Debug)]
pub(super) struct Listener(AsyncFd<Socket>);

impl Listener {
    /// Listens on an address. Accepted connections inherit the options.
    #[expect(
        deprecated,
        reason = "the safe constructor is unsound for types that change or close their descriptor, \
            which Socket cannot"
    )]
    pub(super) fn bind(address: SocketAddr) -> io::Result<Listener> {
        let socket = open(address)?;
        socket.set_reuse_address(true)?;
        socket.bind(&address.into())?;
        socket.listen(BACKLOG)?;
        AsyncFd::with_interest(socket, Interest::READABLE).map(Listener)
    }

    pub(super) fn local_addr(&self) -> io::Result<SocketAddr> {
        let address = self.0.get_ref().local_addr()?;
        address.as_socket().ok_or(io::ErrorKind::AddrNotAvailable.into())
    }

    /// Waits for the next client.
    pub(super) async fn accept(&self) -> io::Result<Socket> {
        let accept = |listener: &Socket| {
            // `accept` allocates a socket before it looks at its queue, so `poll` is the cheaper
            // way to find the queue empty.
            let mut waiting = [PollFd::new(listener.as_fd(), PollFlags::POLLIN)];
            if poll(&mut waiting, PollTimeout::ZERO) == Ok(0) {
                return Err(io::ErrorKind::WouldBlock.into());
            }
            listener.accept4((SockFlag::SOCK_NONBLOCK | SockFlag::SOCK_CLOEXEC).bits())
        };
        let (client, _) = self.0.async_io(Interest::READABLE, accept).await?;
        Ok(client)
    }
}

/// A connection to the upstream, and how much of the client's first data it has sent.
pub(super) struct Connected {
    pub(super) stream: TcpStream,
    pub(super) sent: usize,
}

/// Connects to the first address of HOST:PORT that accepts. `first` is data that the client has
/// sent already.
pub(super) async fn connect(upstream: &str, first: &[u8]) -> io::Result<Connected> {
    let mut error = io::ErrorKind::AddrNotAvailable.into();
    for address in lookup_host(upstream).await? {
        match connect_to(address, first).await {
            Ok(connected) => return Ok(connected),
            Err(newest) => error = newest,
        }
    }
    Err(error)
}

async fn connect_to(address: SocketAddr, first: &[u8]) -> io::Result<Connected> {
    let socket = open(address)?;
    if !first.is_empty() {
        // The last packet of the handshake then waits for the data, and carries it. Without data,
        // this would delay a server that speaks first by 200 ms.
        socket.set_tcp_quickack(false)?;
    }
    match socket.connect(&address.into()) {
        Err(error) if error.raw_os_error() != Some(Errno::EINPROGRESS as i32) => return Err(error),
        _ => {}
    }
    // Within a host, the handshake has ended by now.
    let sent = match first {
        [] => 0,
        _ => match socket.send_with_flags(first, MsgFlags::MSG_NOSIGNAL.bits()) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => 0,
            sent => sent?,
        },
    };
    let stream = TcpStream::from_std(socket.into())?;
    if sent == 0 {
        stream.writable().await?;
        stream.take_error()?.map_or(Ok(()), Err)?;
    }
    Ok(Connected { stream, sent })
}

fn open(address: SocketAddr) -> io::Result<Socket> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM.nonblocking(), None)?;
    socket.set_tcp_nodelay(true)?;
    if address.ip().to_canonical().is_loopback() {
        // BBR, the default of many hosts, paces packets with timers, which packets within a host
        // do not need. This must come before the handshake, in which BBR turns the pacing on.
        let _ = socket.set_tcp_congestion(b"reno");
    }
    Ok(socket)
}
