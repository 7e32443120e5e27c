//! Reads the kernel's tables of TCP sockets in `/proc`.
//!
//! Only code that is itself limited to Linux uses this module, so it has no portable version.

use std::fs::File;
use std::io::{BufRead, BufReader};
use std::net::{IpAddr, SocketAddr};

/// One socket in the tables. A mapped IPv6 address appears as IPv4.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TcpEntry {
    /// The socket's own address.
    pub local: SocketAddr,
    /// The address of the other end.
    pub remote: SocketAddr,
    /// The state, as in `net/tcp_states.h`.
    pub state: u8,
    /// The user who owns the socket.
    pub uid: u32,
    /// 0 if the process has closed the socket.
    pub inode: u64,
}

/// The TCP sockets in the network namespace of this thread.
pub fn tcp_table() -> impl Iterator<Item = TcpEntry> {
    let tables = ["/proc/thread-self/net/tcp", "/proc/thread-self/net/tcp6"];
    let files = tables.into_iter().filter_map(|path| File::open(path).ok());
    let lines = files.flat_map(|file| BufReader::new(file).lines().map_while(Result::ok));
    lines.filter_map(|line| parse_line(&line))
}

fn parse_line(line: &str) -> Option<TcpEntry> {
    let fields: Vec<&str> = line.split_whitespace().collect();
    let [_, local, remote, state, _, _, _, uid, _, inode, ..] = fields[..] else { return None };
    Some(TcpEntry {
        local: parse_address(local)?,
        remote: parse_address(remote)?,
        state: u8::from_str_radix(state, 16).ok()?,
        uid: uid.parse().ok()?,
        inode: inode.parse().ok()?,
    })
}

/// Parses an address such as `0100007F:0050`, whose words have the byte order of the processor.
fn parse_address(text: &str) -> Option<SocketAddr> {
    let (words, port) = text.split_once(':')?;
    let mut bytes = Vec::new();
    for at in (0..words.len()).step_by(8) {
        bytes.extend(u32::from_str_radix(words.get(at..at + 8)?, 16).ok()?.to_ne_bytes());
    }
    let ip = match bytes.first_chunk::<16>() {
        Some(v6) => IpAddr::from(*v6).to_canonical(),
        None => IpAddr::from(*bytes.first_chunk::<4>()?),
    };
    Some(SocketAddr::new(ip, u16::from_str_radix(port, 16).ok()?))
}
