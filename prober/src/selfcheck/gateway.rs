//! Reads the default routes of this host, and pings the gateway.
//!
//! The pings use the crate surge-ping. Its time stamps are less exact than those of the ICMP probes
//! (see `kinds/icmp`), but the self-check only needs to know whether an answer arrives. Pings need
//! no root rights if `net.ipv4.ping_group_range` includes this process. If this process may not
//! ping, the log says so once, and the gateway is not checked.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::path::Path;
use std::time::Duration;

use nix::net::if_::if_nametoindex;
use surge_ping::{Client, Config, ICMP, IcmpPacket, PingIdentifier, PingSequence};
use tokio::task::JoinHandle;

use crate::kinds::icmp::permission_hint;

/// If a gateway has never answered after this many pings, the prober stops pinging it. Many
/// gateways never answer pings.
const SILENT_PINGS_MAX: u32 = 3;

/// A default route.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct DefaultRoute {
    pub(super) interface: String,
    pub(super) is_ipv6: bool,
    /// `None` if the route has no gateway, as for a tunnel.
    pub(super) gateway: Option<IpAddr>,
}

/// Reads a file below `root`. Returns an empty string if the file is missing.
pub(super) fn read(root: &Path, path: &str) -> String {
    std::fs::read_to_string(root.join(path)).unwrap_or_default()
}

/// Reads the default routes from Linux's routing tables in `/proc`. IPv4 routes come first. `root`
/// is the directory that contains `proc`, normally `/`.
pub(super) fn default_routes(root: &Path) -> Vec<DefaultRoute> {
    let v4 = read(root, "proc/thread-self/net/route");
    let v6 = read(root, "proc/thread-self/net/ipv6_route");
    let v4 = v4.lines().skip(1).filter_map(|line| {
        let fields: Vec<&str> = line.split_ascii_whitespace().collect();
        if fields.get(1) != Some(&"00000000") || fields.get(7) != Some(&"00000000") {
            return None;
        }
        // The kernel prints the address as a number in the byte order of this host.
        let gateway = u32::from_str_radix(fields[2], 16).ok()?.to_ne_bytes();
        let gateway = Some(Ipv4Addr::from(gateway)).filter(|address| !address.is_unspecified());
        Some(DefaultRoute {
            interface: fields[0].to_owned(),
            is_ipv6: false,
            gateway: gateway.map(IpAddr::V4),
        })
    });
    let v6 = v6.lines().filter_map(|line| {
        let fields: Vec<&str> = line.split_ascii_whitespace().collect();
        let is_default = fields.len() == 10
            && fields[0].bytes().all(|b| b == b'0')
            && fields[1] == "00"
            && fields[9] != "lo";
        if !is_default {
            return None;
        }
        let gateway = Ipv6Addr::from(u128::from_str_radix(fields[4], 16).ok()?);
        let gateway = Some(gateway).filter(|address| !address.is_unspecified());
        Some(DefaultRoute {
            interface: fields[9].to_owned(),
            is_ipv6: true,
            gateway: gateway.map(IpAddr::V6),
        })
    });
    v4.chain(v6).collect()
}

/// A ping that was sent to the gateway.
#[derive(Debug)]
pub(super) struct Ping {
    gateway: IpAddr,
    answered: JoinHandle<io::Result<bool>>,
}

/// What is known about the gateway of this host.
#[derive(Debug, Default)]
pub(super) struct Gateway {
    address: Option<IpAddr>,
    has_answered: bool,
    /// How many pings the gateway has ignored without ever answering one. Many gateways never
    /// answer pings, so the prober stops pinging when this count reaches a limit.
    silent_pings: u32,
    /// Whether this process lacks the permission to send pings.
    is_forbidden: bool,
}

impl Gateway {
    /// Pings the gateway. Returns `None` if the host has no gateway, if this process may not ping,
    /// or if the gateway answered none of its first `SILENT_PINGS_MAX` pings.
    pub(super) fn ping(&mut self, root: &Path, timeout: Duration) -> Option<Ping> {
        let with_gateway = |route: DefaultRoute| route.gateway.map(|g| (g, route.interface));
        let (gateway, interface) = default_routes(root).into_iter().find_map(with_gateway)?;
        if self.address != Some(gateway) {
            let is_forbidden = self.is_forbidden;
            *self = Gateway { address: Some(gateway), is_forbidden, ..Gateway::default() };
        }
        if self.is_forbidden || !self.has_answered && self.silent_pings >= SILENT_PINGS_MAX {
            return None;
        }
        // Link-local addresses need the interface.
        let scope = if_nametoindex(interface.as_str()).unwrap_or(0);
        Some(Ping { gateway, answered: tokio::spawn(answers(gateway, scope, timeout)) })
    }

    /// Returns the gateway's address if the gateway has gone silent: it answered earlier pings, but
    /// not the current one.
    ///
    /// If a remote host has just answered, the caller sets `works_beyond`, and the result is
    /// `None`. The network works in that case, and the gateway may just be rate-limiting pings.
    pub(super) async fn silent(
        &mut self,
        ping: Option<Ping>,
        works_beyond: bool,
    ) -> Option<IpAddr> {
        let ping = ping?;
        if works_beyond && self.has_answered {
            return None;
        }
        match ping.answered.await {
            Ok(Ok(true)) => self.has_answered = true,
            Ok(Ok(false)) if self.has_answered => return Some(ping.gateway),
            Ok(Ok(false)) => self.silent_pings += 1,
            Ok(Err(error)) => {
                self.is_forbidden = true;
                tracing::warn!(
                    gateway = %ping.gateway,
                    error = %error.kind(),
                    "the self-check cannot ping the gateway and continues without it; {}",
                    permission_hint()
                );
            }
            Err(_) => {}
        }
        None
    }
}

/// Whether the gateway answers a ping. An error means that this process may not ping.
pub(super) async fn answers(gateway: IpAddr, scope: u32, timeout: Duration) -> io::Result<bool> {
    let kind = if gateway.is_ipv4() { ICMP::V4 } else { ICMP::V6 };
    let client = Client::new(&Config::builder().kind(kind).build())?;
    let mut pinger = client.pinger(gateway, PingIdentifier(rand::random())).await;
    pinger.timeout(timeout).scope_id(scope);
    Ok(pinger.ping(PingSequence(0), &[]).await.is_ok_and(|(packet, _)| is_echo_reply(&packet)))
}

/// Whether the result of a ping is a reply. On a raw socket, surge-ping also returns errors such as
/// "host unreachable" as results.
pub fn is_echo_reply(packet: &IcmpPacket) -> bool {
    match packet {
        IcmpPacket::V4(packet) => packet.get_icmp_type().0 == 0,
        IcmpPacket::V6(packet) => packet.get_icmpv6_type().0 == 129,
    }
}

#[cfg(test)]
#[allow(dead_code, reason = "the tests of ICMP probes use the rest")]
#[path = "../../tests/common/netns.rs"]
mod netns;

#[cfg(test)]
mod tests {
    use super::netns::{ROUTER, Way, in_namespace, sh};
    use super::*;

    #[test]
    fn silent_gateway_counts_after_it_has_answered() {
        in_namespace(|| async {
            let (root, timeout) = (Path::new("/"), Duration::from_millis(500));
            let _way = Way::new();
            sh(&format!("ip route add default via {ROUTER}"));
            // The kernel's own ping socket, which needs no root rights.
            sh("echo '0 2147483647' > /proc/sys/net/ipv4/ping_group_range");
            let mut gateway = Gateway::default();

            let ping = gateway.ping(root, timeout);
            assert!(ping.is_some(), "{:?}", default_routes(root));
            assert_eq!(gateway.silent(ping, false).await, None);
            assert!(gateway.has_answered);

            // Packets to the gateway get lost from now on.
            sh(&format!(
                "ip neigh replace {ROUTER} lladdr 02:00:00:00:00:99 dev near0 nud permanent"
            ));
            let ping = gateway.ping(root, timeout);
            assert_eq!(gateway.silent(ping, false).await, ROUTER.parse().ok());
            let ping = gateway.ping(root, timeout);
            assert_eq!(gateway.silent(ping, true).await, None, "the network beyond it works");

            let mut never_answered = Gateway::default();
            for _ in 0..SILENT_PINGS_MAX {
                let ping = never_answered.ping(root, timeout);
                assert!(ping.is_some());
                assert_eq!(never_answered.silent(ping, false).await, None);
            }
            assert!(never_answered.ping(root, timeout).is_none(), "it never answers pings");
        });
    }
}
