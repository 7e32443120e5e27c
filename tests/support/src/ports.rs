//! Finds free ports for servers that start later.

use std::net::{SocketAddr, UdpSocket};

use socket2::{Domain, Socket, Type};

/// Tries a port without listening on it. A process that another test starts at this moment holds a
/// copy of the socket for a while, and the copy of a listener would block the port.
fn try_port(port: u16) -> std::io::Result<()> {
    let address = SocketAddr::from(([127, 0, 0, 1], port));
    let tcp = Socket::new(Domain::IPV4, Type::STREAM, None)?;
    tcp.set_reuse_address(true)?;
    tcp.bind(&address.into())?;
    UdpSocket::bind(address).map(drop)
}

/// Free ports on loopback. A process never gets the same port twice.
///
/// The ports are below the kernel's ephemeral range (`ip_local_port_range`, from 32768 on).
/// Otherwise an outgoing connection could take a port before its server does.
pub fn free_ports(count: usize) -> Vec<u16> {
    static NEXT: std::sync::Mutex<u16> = std::sync::Mutex::new(0);
    let mut next = NEXT.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
    if *next == 0 {
        // Test binaries run one after another, but tests of another checkout may run at the same
        // time. Programs that start together have neighbouring ids, so a factor sets them apart.
        *next = 20_000 + (std::process::id() % 10_000 * 617 % 10_000) as u16;
    }
    let mut found = Vec::new();
    while found.len() < count {
        *next = if *next >= 32_000 { 20_000 } else { *next + 1 };
        if try_port(*next).is_ok() {
            found.push(*next);
        }
    }
    found
}
