//! Finds the address at which the other zones of a mesh ping this prober, if none is configured.
//!
//! A host can have a LAN, a VPN and bridges of containers. The network that leads to the
//! coordinators is the one that the fleet shares, so the prober takes its own address there.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};

use futures_util::future::join_all;
use probity_rpc::tunnel::first_hops;

use super::known_members::resolve;

/// Addresses for documentation, which only a default route matches.
const ANYWHERE: [IpAddr; 2] = [
    IpAddr::V4(Ipv4Addr::new(203, 0, 113, 1)),
    IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1)),
];

/// The addresses of the configured coordinators.
#[derive(Debug, Default)]
pub(crate) struct Coordinators(Vec<SocketAddr>);

impl Coordinators {
    /// Leaves out the names that do not resolve in time.
    pub(crate) async fn resolve(configured: &[String]) -> Coordinators {
        let servers = configured.iter().flat_map(|address| first_hops(address, &|_| None));
        let found = join_all(servers.map(resolve)).await.concat();
        Coordinators(found.iter().filter_map(|address| address.parse().ok()).collect())
    }

    /// The source address of the route to a coordinator on another host, or else of the default
    /// route, or else the host's first address.
    pub(crate) fn find_own_address(&self) -> Option<IpAddr> {
        let peers = self.0.iter().copied().chain(ANYWHERE.map(|ip| SocketAddr::new(ip, 9)));
        let routed = peers.filter_map(find_source).find(|source| !source.is_loopback());
        routed.or_else(|| probity_os::own_addresses::list().split(',').next()?.parse().ok())
    }
}

/// Connecting a UDP socket only looks up the route, and sends nothing.
fn find_source(peer: SocketAddr) -> Option<IpAddr> {
    let any: IpAddr =
        if peer.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0)).ok()?;
    socket.connect(peer).ok()?;
    Some(socket.local_addr().ok()?.ip())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn coordinator_on_this_host_gives_no_loopback_address() {
        let coordinators = Coordinators::resolve(&["127.0.0.1:7601".to_owned()]).await;

        assert_eq!(coordinators.0.len(), 1);
        assert_eq!(find_source(coordinators.0[0]), Some(Ipv4Addr::LOCALHOST.into()));
        assert!(coordinators.find_own_address().is_none_or(|own| !own.is_loopback()));
    }
}
