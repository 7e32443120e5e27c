//! Opens the TCP sockets of a proxy, with options that add no delay and take little processor time.

use std::ffi::OsString;
use std::io;
use std::net::SocketAddr;

use nix::sys::socket::setsockopt;
use nix::sys::socket::sockopt::TcpCongestion;
use tokio::net::{TcpListener, TcpSocket, TcpStream, lookup_host};

/// How many connections the kernel keeps until the proxy accepts them.
const BACKLOG: u32 = 1_024;

/// Listens on an address. Accepted connections inherit the options.
pub(super) fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = open(address)?;
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

/// Connects to the first address of HOST:PORT that accepts.
pub(super) async fn connect(upstream: &str) -> io::Result<TcpStream> {
    let mut error = io::ErrorKind::AddrNotAvailable.into();
    for address in lookup_host(upstream).await? {
        match async { open(address)?.connect(address).await }.await {
            Ok(stream) => return Ok(stream),
            Err(newest) => error = newest,
        }
    }
    Err(error)
}

fn open(address: SocketAddr) -> io::Result<TcpSocket> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    socket.set_nodelay(true)?;
    if address.ip().to_canonical().is_loopback() {
        // BBR, the default of many hosts, paces packets with timers, which packets within a host
        // do not need. This must come before the handshake, in which BBR turns the pacing on.
        let _ = setsockopt(&socket, TcpCongestion, &OsString::from("reno"));
    }
    Ok(socket)
}
