//! Opens the TCP sockets of a proxy, with options that add no delay and take little processor time.

use std::io;
use std::net::SocketAddr;
use std::os::fd::{AsFd, AsRawFd};
use std::sync::Once;

use mio::unix::SourceFd;
use mio::{Interest, Registry, Token};
use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::socket::{MsgFlags, SockFlag};
use socket2::{Domain, Socket, Type};

/// How many connections the kernel keeps until the proxy accepts them.
const BACKLOG: i32 = 1_024;

/// The socket on which a proxy accepts its clients.
#[derive(Debug)]
pub(super) struct Listener(Socket);

impl Listener {
    /// Listens on an address. Accepted connections inherit the listener's socket options.
    pub(super) fn bind(address: SocketAddr) -> io::Result<Listener> {
        let socket = open(address)?;
        socket.set_reuse_address(true)?;
        socket.bind(&address.into())?;
        socket.listen(BACKLOG)?;
        Ok(Listener(socket))
    }

    pub(super) fn local_addr(&self) -> io::Result<SocketAddr> {
        self.0.local_addr()?.as_socket().ok_or(io::ErrorKind::AddrNotAvailable.into())
    }

    /// Asks epoll to report new clients.
    pub(super) fn watch(&self, registry: &Registry, token: Token) -> io::Result<()> {
        registry.register(&mut SourceFd(&self.0.as_raw_fd()), token, Interest::READABLE)
    }

    /// Accepts the next client. Returns `None` if no client is waiting.
    pub(super) fn accept(&self) -> io::Result<Option<Socket>> {
        // `accept` allocates a socket before it looks at its queue, so `poll` is the cheaper way to
        // find the queue empty.
        let mut waiting = [PollFd::new(self.0.as_fd(), PollFlags::POLLIN)];
        if poll(&mut waiting, PollTimeout::ZERO) == Ok(0) {
            return Ok(None);
        }
        match self.0.accept4((SockFlag::SOCK_NONBLOCK | SockFlag::SOCK_CLOEXEC).bits()) {
            Ok((client, _)) => Ok(Some(client)),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(None),
            Err(error) => Err(error).inspect_err(warn_if_out_of_files),
        }
    }
}

/// Starts a TCP connection to the upstream server, and tries to send the client's first data
/// without waiting. Returns the socket and the number of bytes written.
///
/// A successful write proves that the connection is established. If no bytes were written, the
/// connection attempt may still fail.
pub(super) fn connect(address: SocketAddr, first: &[u8]) -> io::Result<(Socket, usize)> {
    let socket = open(address).inspect_err(warn_if_out_of_files)?;
    if !first.is_empty() {
        // Delay the last ACK of the handshake, so that it travels with the data. If there were no
        // data, this would delay a server that speaks first by 200 ms.
        socket.set_tcp_quickack(false)?;
    }
    match socket.connect(&address.into()) {
        Err(error) if error.raw_os_error() != Some(Errno::EINPROGRESS as i32) => return Err(error),
        _ => {}
    }
    // If the upstream is on this host, the handshake has usually ended by now.
    let sent = match first {
        [] => 0,
        _ => match socket.send_with_flags(first, MsgFlags::MSG_NOSIGNAL.bits()) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => 0,
            sent => sent?,
        },
    };
    Ok((socket, sent))
}

/// Warns once that the limit of open files is reached. Clients then wait or are reset, which a user
/// could mistake for the effect of a toxic.
fn warn_if_out_of_files(error: &io::Error) {
    static WARNING: Once = Once::new();
    if matches!(error.raw_os_error().map(Errno::from_raw), Some(Errno::EMFILE | Errno::ENFILE)) {
        WARNING.call_once(|| {
            tracing::warn!(
                %error,
                "a fault proxy cannot open a socket, so new clients wait or are reset: raise the \
                 limit of open files (LimitNOFILE= in systemd, ulimit -Hn in a shell)"
            );
        });
    }
}

fn open(address: SocketAddr) -> io::Result<Socket> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM.nonblocking(), None)?;
    socket.set_tcp_nodelay(true)?;
    if address.ip().to_canonical().is_loopback() {
        // Many hosts use BBR congestion control, which paces packets with timers. Loopback needs no
        // pacing. Switch to Reno before the handshake, in which BBR turns the pacing on.
        let _ = socket.set_tcp_congestion(b"reno");
    }
    Ok(socket)
}
