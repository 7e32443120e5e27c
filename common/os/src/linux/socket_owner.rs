//! Finds the user who owns the other end of a TCP connection within this host.
//!
//! The kernel's `sock_diag` looks one socket up in a hash table. The tables in `/proc` are only
//! read if the kernel lacks it, because their cost grows with the sockets of the host. A socket
//! that its process has closed shows user 0, so only a socket with an inode has an owner.

use std::fs;
use std::net::{IpAddr, SocketAddr};
use std::os::fd::AsRawFd;
use std::path::Path;
use std::sync::LazyLock;

use nix::libc;
use nix::sys::socket::{self, AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType};

use super::tcp_table::tcp_table;

/// The type of a request and of its response (`linux/sock_diag.h`).
const SOCK_DIAG_BY_FAMILY: u16 = 20;
/// The sizes of `nlmsghdr` and of `inet_diag_req_v2`.
const HEADER_BYTES: usize = 16;
const REQUEST_BYTES: usize = 56;
/// `ESTABLISHED`, and the two states of a client that has ended only its own direction. Without a
/// connected socket, `sock_diag` returns a listener on the same port.
const CONNECTED_STATES: [u8; 3] = [1, 4, 5];

/// The id that all users from outside this user namespace share. `None` if it maps every user.
static UNMAPPED_UID: LazyLock<Option<u32>> = LazyLock::new(|| {
    let map = fs::read_to_string("/proc/self/uid_map").unwrap_or_default();
    if map.split_whitespace().eq(["0", "0", "4294967295"]) {
        return None;
    }
    let overflow = fs::read_to_string("/proc/sys/kernel/overflowuid").unwrap_or_default();
    Some(overflow.trim().parse().unwrap_or(65_534))
});

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Entry {
    state: u8,
    uid: u32,
    inode: u64,
}

/// The user id of the socket at `client` that is connected to `server`. This call can block.
pub fn socket_owner(client: SocketAddr, server: SocketAddr) -> Option<u32> {
    let (client, server) = (canonical(client), canonical(server));
    let entry = ask_kernel(client, server).or_else(|| search_tables(client, server))?;
    if entry.inode == 0 || !CONNECTED_STATES.contains(&entry.state) {
        return None;
    }
    if Some(entry.uid) == *UNMAPPED_UID && !is_own_socket(entry.inode) {
        return None;
    }
    Some(entry.uid)
}

fn canonical(address: SocketAddr) -> SocketAddr {
    SocketAddr::new(address.ip().to_canonical(), address.port())
}

/// A request for IPv4 also finds an IPv6 socket with a mapped address.
fn encode_request(client: SocketAddr, server: SocketAddr) -> Vec<u8> {
    let family = if client.is_ipv4() { libc::AF_INET } else { libc::AF_INET6 };
    let mut request = Vec::new();
    request.extend(((HEADER_BYTES + REQUEST_BYTES) as u32).to_ne_bytes());
    request.extend(SOCK_DIAG_BY_FAMILY.to_ne_bytes());
    request.extend((libc::NLM_F_REQUEST as u16).to_ne_bytes());
    request.resize(HEADER_BYTES, 0);
    request.extend([family as u8, libc::IPPROTO_TCP as u8, 0, 0]);
    // All states.
    request.extend(u32::MAX.to_ne_bytes());
    request.extend(client.port().to_be_bytes());
    request.extend(server.port().to_be_bytes());
    for address in [client, server] {
        match address.ip() {
            IpAddr::V4(ip) => request.extend(ip.octets().into_iter().chain([0; 12])),
            IpAddr::V6(ip) => request.extend(ip.octets()),
        }
    }
    // Any interface, and any cookie.
    request.extend(0_u32.to_ne_bytes());
    request.extend(u64::MAX.to_ne_bytes());
    request
}

/// Returns `None` also if the socket is gone, because a kernel without `tcp_diag` reports the same
/// error.
fn ask_kernel(client: SocketAddr, server: SocketAddr) -> Option<Entry> {
    let flags = SockFlag::SOCK_CLOEXEC | SockFlag::SOCK_NONBLOCK;
    let protocol = SockProtocol::NetlinkSockDiag;
    let kernel = socket::socket(AddressFamily::Netlink, SockType::Raw, flags, protocol).ok()?;
    socket::send(kernel.as_raw_fd(), &encode_request(client, server), MsgFlags::empty()).ok()?;
    // The kernel has responded when `send` returns.
    let mut response = [0; 512];
    let length = socket::recv(kernel.as_raw_fd(), &mut response, MsgFlags::empty()).ok()?;
    let (header, message) = response.get(..length)?.split_at_checked(HEADER_BYTES)?;
    if header[4..6] != SOCK_DIAG_BY_FAMILY.to_ne_bytes() {
        return None;
    }
    // The offsets are those of `inet_diag_msg`.
    let number = |at: usize| Some(u32::from_ne_bytes(*message.get(at..)?.first_chunk()?));
    Some(Entry { state: *message.get(1)?, uid: number(64)?, inode: number(68)?.into() })
}

fn search_tables(client: SocketAddr, server: SocketAddr) -> Option<Entry> {
    let found = tcp_table().find(|entry| entry.local == client && entry.remote == server)?;
    Some(Entry { state: found.state, uid: found.uid, inode: found.inode })
}

fn is_own_socket(inode: u64) -> bool {
    let name = format!("socket:[{inode}]");
    let mut files = fs::read_dir("/proc/self/fd").into_iter().flatten().flatten();
    files.any(|file| fs::read_link(file.path()).is_ok_and(|target| target == Path::new(&name)))
}

#[cfg(test)]
mod tests {
    use std::net::{Shutdown, TcpListener, TcpStream};

    use super::*;

    /// Returns both sockets, and the addresses of the client and the server as the server has them.
    fn connect(host: &str) -> Option<([TcpStream; 2], SocketAddr, SocketAddr)> {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let server = listener.local_addr().expect("an address");
        let stream = TcpStream::connect((host, server.port())).ok()?;
        let (accepted, client) = listener.accept().expect("a client");
        Some(([stream, accepted], client, server))
    }

    #[test]
    fn connected_client_has_its_owner() {
        let own = nix::unistd::geteuid().as_raw();
        // A host without IPv6 has no mapped addresses.
        let mapped = connect("::ffff:127.0.0.1");
        let plain = connect("127.0.0.1").expect("a connection");
        for (streams, client, server) in [plain].into_iter().chain(mapped) {
            assert_eq!(socket_owner(client, server), Some(own));
            assert_eq!(search_tables(client, server).map(|entry| entry.uid), Some(own));

            streams[0].shutdown(Shutdown::Write).expect("half closed");

            assert_eq!(socket_owner(client, server), Some(own), "it still reads the response");
        }
    }

    #[test]
    fn closed_client_has_no_owner() {
        let ([stream, _accepted], client, server) = connect("127.0.0.1").expect("a connection");

        stream.shutdown(Shutdown::Both).expect("closed");
        drop(stream);

        assert_eq!(socket_owner(client, server), None);
    }

    #[test]
    fn listener_is_not_a_client() {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let address = listener.local_addr().expect("an address");

        assert_eq!(socket_owner(address, SocketAddr::new(address.ip(), 1)), None);
    }
}
