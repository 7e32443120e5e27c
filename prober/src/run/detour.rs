//! Leads the traffic of a drill's copy away from the real target. Names, SNI and `Host` stay as
//! they are, because only the addresses of sockets change. The address policy does not apply: each
//! address is a socket that the same attempt has opened.

use std::net::{Ipv4Addr, SocketAddr};

use probity_proto::v1::{NetOptions, ResolverServer};

/// Loopback, with the port 0.
pub(crate) const LOOPBACK: SocketAddr =
    SocketAddr::new(std::net::IpAddr::V4(Ipv4Addr::LOCALHOST), 0);

/// Where the traffic of an attempt goes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Detour {
    /// Each connection, datagram and ping goes to loopback, at this port.
    Server(u16),
    /// Each lookup asks the DNS server at this port of loopback.
    Resolver(u16),
    /// Each ping is lost.
    Lost,
}

impl Detour {
    /// The port that replaces the target's.
    pub(crate) fn port(self) -> u16 {
        match self {
            Detour::Server(port) => port,
            Detour::Resolver(_) | Detour::Lost => 0,
        }
    }

    /// The options for a lookup, if there is to be one.
    pub(crate) fn resolver(self) -> Option<NetOptions> {
        let Detour::Resolver(port) = self else { return None };
        let address = SocketAddr::new(LOOPBACK.ip(), port).to_string();
        let resolver_servers = vec![ResolverServer { address, ..ResolverServer::default() }];
        Some(NetOptions { resolver_servers, ..NetOptions::default() })
    }
}
