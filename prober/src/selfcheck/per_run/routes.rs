//! Asks the kernel how this host would send to an address. This sends no packet, and needs no
//! permission.

use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;

use nix::net::if_::{InterfaceFlags, if_nametoindex};
use nix::sys::socket::SockaddrStorage;
use probity_proto::v1::NetOptions;

use crate::net::source_for;
use crate::selfcheck::gateway::read;

/// How this host would send to an address. A text is the name of an interface.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Way {
    /// The address belongs to this host.
    Own,
    /// Directly, because the address is in the network of the interface.
    Neighbour(String),
    /// Through a gateway.
    Routed(String),
    /// Through a tunnel, which needs another interface.
    Tunnel,
    NoRoute,
    /// The kernel did not tell, for example because no file descriptor is free.
    Unknown,
}

/// One address of an interface.
#[derive(Debug)]
struct Assigned {
    interface: String,
    flags: InterfaceFlags,
    /// The address and its netmask. `None` for a hardware address.
    network: Option<(IpAddr, IpAddr)>,
}

/// The interfaces of this host at one moment.
#[derive(Debug)]
pub(crate) struct Interfaces(Vec<Assigned>);

impl Interfaces {
    pub(crate) fn read() -> Interfaces {
        let all = nix::ifaddrs::getifaddrs().into_iter().flatten().map(|found| Assigned {
            network: found.address.and_then(ip_of).zip(found.netmask.and_then(ip_of)),
            flags: found.flags,
            interface: found.interface_name,
        });
        Interfaces(all.collect())
    }

    /// Whether an interface is up and has a carrier. An unknown one counts as working.
    pub(crate) fn has_link(&self, interface: &str) -> bool {
        let found = self.0.iter().find(|one| one.interface == interface);
        found.is_none_or(|one| one.flags.contains(InterfaceFlags::IFF_RUNNING))
    }

    pub(super) fn way_to(&self, net: &NetOptions, address: SocketAddr) -> Way {
        let source = match source_for(net, address) {
            Ok(source) if source == address.ip() || source.is_loopback() => return Way::Own,
            Ok(source) => source,
            Err(error) if error.kind() == ErrorKind::NetworkUnreachable => return Way::NoRoute,
            Err(_) => return Way::Unknown,
        };
        let has = |one: &Assigned, ip| one.network.is_some_and(|(own, _)| own == ip);
        if self.0.iter().any(|one| has(one, address.ip())) {
            return Way::Own;
        }
        let Some(out) = self.0.iter().find(|one| has(one, source)) else { return Way::Unknown };
        if out.flags.contains(InterfaceFlags::IFF_POINTOPOINT) {
            return Way::Tunnel;
        }
        let of_interface = self.0.iter().filter(|one| one.interface == out.interface);
        if of_interface.filter_map(|one| one.network).any(|own| contains(own, address.ip())) {
            return Way::Neighbour(out.interface.clone());
        }
        Way::Routed(out.interface.clone())
    }
}

/// The index of an interface, or 0.
pub(super) fn index_of(interface: &str) -> u32 {
    if_nametoindex(interface).unwrap_or(0)
}

fn ip_of(address: SockaddrStorage) -> Option<IpAddr> {
    let v4 = address.as_sockaddr_in().map(|v4| IpAddr::V4(v4.ip()));
    v4.or_else(|| address.as_sockaddr_in6().map(|v6| IpAddr::V6(v6.ip())))
}

fn contains((own, mask): (IpAddr, IpAddr), other: IpAddr) -> bool {
    let bits = |ip| match ip {
        IpAddr::V4(v4) => u128::from(v4.to_bits()),
        IpAddr::V6(v6) => v6.to_bits(),
    };
    own.is_ipv4() == other.is_ipv4() && (bits(own) ^ bits(other)) & bits(mask) == 0
}

/// Whether the kernel has asked in vain for the hardware address of an IPv4 neighbour. A gateway
/// that ignores all other packets still answers that question.
pub(super) fn is_unresolved(neighbour: IpAddr) -> bool {
    let wanted = neighbour.to_string();
    let table = read(Path::new("/"), "proc/thread-self/net/arp");
    let rows = table.lines().map(|line| line.split_ascii_whitespace().collect::<Vec<_>>());
    let of_neighbour: Vec<_> = rows.filter(|row| row.first() == Some(&wanted.as_str())).collect();
    !of_neighbour.is_empty() && of_neighbour.iter().all(|row| row.get(2) == Some(&"0x0"))
}
