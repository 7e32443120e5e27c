//! Finds out whether a server could use its files and addresses, for `--check`. Nothing is created
//! or changed, and a running server is not disturbed.

use std::fs::{File, OpenOptions};
use std::io;
use std::net::{SocketAddr, TcpListener, UdpSocket};
use std::path::Path;

use nix::errno::Errno;

/// What a check found if the server can start.
#[derive(Debug, Default)]
pub struct Report {
    /// Whether a server uses the data directory now. The check then skips the store's content, and
    /// accepts addresses that are in use.
    pub is_running: bool,
    /// Problems that do not prevent the start.
    pub warnings: Vec<String>,
}

/// Checks that this process can create files in `dir`, or can create `dir` if it is missing.
pub fn check_directory(dir: &Path) -> io::Result<()> {
    match dir.metadata() {
        Ok(found) if found.is_dir() => probity_os::check_writable(dir),
        Ok(_) => Err(Errno::ENOTDIR.into()),
        // A link that points to nothing cannot be created as a directory.
        Err(error) if error.kind() != io::ErrorKind::NotFound || dir.is_symlink() => Err(error),
        Err(error) => match dir.parent() {
            Some(parent) if parent.as_os_str().is_empty() => check_directory(Path::new(".")),
            Some(parent) => check_directory(parent),
            None => Err(error),
        },
    }
}

/// Opens a file with the rights that the server needs. Returns `None` if the file does not exist.
pub fn open_existing(path: &Path) -> io::Result<Option<File>> {
    match OpenOptions::new().read(true).write(true).open(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        opened => opened.map(Some),
    }
}

/// Checks the addresses of one server, each by binding it for a moment.
#[derive(Debug)]
pub struct Addresses {
    /// Whether the server runs, and so may hold the addresses itself.
    is_running: bool,
    tcp: Vec<SocketAddr>,
    udp: Vec<SocketAddr>,
}

impl Addresses {
    /// Begins the check of a server's addresses.
    pub fn new(is_running: bool) -> Addresses {
        Addresses { is_running, tcp: Vec::new(), udp: Vec::new() }
    }

    /// Checks that the server can listen on `address`, in addition to its earlier addresses.
    pub fn check_tcp(&mut self, address: SocketAddr) -> io::Result<()> {
        reserve(&mut self.tcp, address)?;
        self.judge(TcpListener::bind(address).map(drop))
    }

    /// Like [`Addresses::check_tcp`], for UDP.
    pub fn check_udp(&mut self, address: SocketAddr) -> io::Result<()> {
        reserve(&mut self.udp, address)?;
        self.judge(UdpSocket::bind(address).map(drop))
    }

    fn judge(&self, bound: io::Result<()>) -> io::Result<()> {
        match bound {
            Err(error) if self.is_running && error.kind() == io::ErrorKind::AddrInUse => Ok(()),
            bound => bound,
        }
    }
}

/// Fails if one of the `earlier` addresses covers `address`, or the reverse.
fn reserve(earlier: &mut Vec<SocketAddr>, address: SocketAddr) -> io::Result<()> {
    // `[::]` covers IPv4 too, but `0.0.0.0` does not cover IPv6.
    let covers = |a: &SocketAddr, b: &SocketAddr| {
        a.ip() == b.ip() || a.ip().is_unspecified() && (a.is_ipv6() || b.is_ipv4())
    };
    let collides = |other: &SocketAddr| {
        other.port() == address.port() && (covers(other, &address) || covers(&address, other))
    };
    if address.port() != 0 && earlier.iter().any(collides) {
        return Err(Errno::EADDRINUSE.into());
    }
    earlier.push(address);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_of_one_server_must_not_overlap() {
        for (first, second, collide) in [
            ("127.0.0.1:1", "127.0.0.1:1", true),
            ("127.0.0.1:1", "0.0.0.0:1", true),
            ("[::]:1", "127.0.0.1:1", true),
            ("0.0.0.0:1", "[::1]:1", false),
            ("127.0.0.1:1", "127.0.0.2:1", false),
            ("127.0.0.1:1", "127.0.0.1:2", false),
            ("127.0.0.1:0", "127.0.0.1:0", false),
        ] {
            let mut earlier = vec![first.parse().expect("an address")];
            let reserved = reserve(&mut earlier, second.parse().expect("an address"));
            assert_eq!(reserved.is_err(), collide, "{first} and {second}");
        }
    }
}
