//! Opens the TCP sockets of a proxy, with options that add no delay and take little processor time.

use std::io;
use std::net::SocketAddr;
use std::os::fd::{AsFd, AsRawFd};
use std::sync::Once;

use mio::unix::SourceFd;
use mio::{Interest, Registry, Token};
use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use probity_os::open_tcp;
use socket2::Socket;

/// How many connections the kernel keeps until the proxy accepts them.
const BACKLOG: i32 = 1_024;

/// The socket on which a proxy accepts its clients.
#[derive(Debug)]
pub(super) struct Listener(Socket);

impl Listener {
    /// Listens on an address. Accepted connections inherit the listener's socket options.
    pub(super) fn bind(address: SocketAddr) -> io::Result<Listener> {
        let socket = open_tcp(address)?;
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
        match probity_os::accept(&self.0) {
            Ok(client) => Ok(Some(client)),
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
    let socket = open_tcp(address).inspect_err(warn_if_out_of_files)?;
    let sent = probity_os::connect_and_send(&socket, address, first)?;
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
