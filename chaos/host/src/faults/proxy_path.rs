//! Tests whether the host's firewall lets redirected connections reach the proxy of an HTTP or TLS
//! fault. If it does not, the fault would cut off its peers completely.
//!
//! The trial redirects one connection per peer to a listener of its own. Its rules match only its
//! own marked sockets, and keep their packets from leaving the host. Like the rules of a fault,
//! they have a lease and end with the process.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use probity_scenario::host::{Peer, Way};
use socket2::{Domain, SockRef, Socket, Type};

use super::redirect::listen;
use crate::netfilter::firewall::Firewall;
use crate::netfilter::hooks::{BEFORE_TRACKING, POSTROUTING, hook, redirect_hook};
use crate::netfilter::marked::{TRIAL_MARK, connection_mark};
use crate::netfilter::matching::{End, TCP, interface_is, lease_is_valid, mark_is, port_is};
use crate::netfilter::netlink::Netfilter;
use crate::netfilter::nft::{Chain, Expression, Family, PREFIX, Table, forget_connections};
use crate::netfilter::rules::redirect_to;

/// The kernel completes a local handshake at once, so a longer wait means a dropped packet.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(900);
const LEASE_MS: u64 = 5_000;

/// What the owner of a host must change, so that connections reach the proxy.
pub(crate) const REMEDY: &str = "in its output and input chains, accept `ip daddr 127.0.0.1` and \
    `ip6 daddr ::1` (`oif lo` does not match a redirected packet), or use a network.* fault";

/// An address that stands for a peer. No packet is sent to it.
fn example_of(peer: &Peer) -> SocketAddr {
    // A connection to the unspecified address would go to loopback.
    let address = match peer.address {
        IpAddr::V4(Ipv4Addr::UNSPECIFIED) => Ipv4Addr::new(192, 0, 2, 1).into(),
        IpAddr::V6(Ipv6Addr::UNSPECIFIED) => Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1).into(),
        address => address,
    };
    SocketAddr::new(address, peer.port.unwrap_or_default())
}

fn has_route(address: SocketAddr) -> bool {
    let socket = Socket::new(Domain::for_address(address), Type::DGRAM, None);
    socket.and_then(|socket| socket.connect(&address.into())).is_ok()
}

fn trial_table(id: &str, client_port: u16, proxy_port: u16) -> Table {
    let own = [lease_is_valid(), mark_is(TRIAL_MARK), port_is(TCP, End::Source, client_port)];
    let redirect = vec![[own.concat(), redirect_to(proxy_port, connection_mark(id))].concat()];
    let confine = vec![
        [interface_is(Way::Out, "lo"), vec![Expression::Return]].concat(),
        [own.concat(), vec![Expression::Drop]].concat(),
    ];
    let chains = vec![
        Chain { name: "trial", hook: Some(redirect_hook()), rules: redirect },
        Chain { name: "confine", hook: Some(hook(POSTROUTING, BEFORE_TRACKING)), rules: confine },
    ];
    Table { family: Family::Inet, name: format!("{PREFIX}{id}"), chains }
}

fn reaches_proxy(netfilter: &mut Netfilter, id: &str, server: SocketAddr) -> io::Result<bool> {
    let listeners = listen()?;
    listeners.iter().try_for_each(|listener| SockRef::from(listener).set_mark(TRIAL_MARK))?;
    let client = Socket::new(Domain::for_address(server), Type::STREAM, None)?;
    client.set_mark(TRIAL_MARK)?;
    // The socket closes with one reset, so it sends nothing after the rules are gone.
    client.set_linger(Some(Duration::ZERO))?;
    let any: IpAddr = if server.is_ipv4() { [0; 4].into() } else { [0; 16].into() };
    client.bind(&SocketAddr::new(any, 0).into())?;
    let client_port = client.local_addr()?.as_socket().map_or(0, |address| address.port());
    let table = trial_table(id, client_port, listeners[0].local_addr()?.port());
    netfilter.change(&table.create(LEASE_MS))?;
    let is_connected = client.connect_timeout(&server.into(), CONNECT_TIMEOUT).is_ok();
    drop((client, listeners));
    netfilter.change(&[table.delete()])?;
    forget_connections(netfilter, connection_mark(id))?;
    Ok(is_connected)
}

/// Returns the first peer whose connections would not reach the proxy of the fault `id`.
pub(crate) fn find_blocked_peer(id: &str, peers: &[Peer]) -> io::Result<Option<Peer>> {
    if Firewall::look() == Firewall::Absent {
        return Ok(None);
    }
    let mut netfilter = Netfilter::open()?;
    for peer in peers {
        // A name often has an IPv6 address that this host cannot use anyway.
        let server = example_of(peer);
        if has_route(server) && !reaches_proxy(&mut netfilter, id, server)? {
            return Ok(Some(*peer));
        }
    }
    Ok(None)
}
