//! Collects, reads and formats the answers of the hops on the path to a target.

use std::net::IpAddr;
use std::time::Duration;

use super::packet::IcmpError;
use crate::run::Hop;

/// A trace ends after this many silent hops. A cloud's backbone can hide about ten.
pub(super) const SILENT_HOPS_MAX: u32 = 15;
/// Pause between two packets to the same hop, because routers limit the rate of their errors.
pub(super) const QUERY_INTERVAL: Duration = Duration::from_millis(50);

impl Hop {
    /// Whether no packet gets beyond this hop.
    pub(super) fn ends_path(&self) -> bool {
        self.target || !self.error.is_empty()
    }

    pub(super) fn heard(&mut self, heard: &HopReply) {
        if !self.hosts.contains(&heard.from) {
            self.hosts.push(heard.from);
        }
        let ns = heard.rtt.as_nanos() as u64;
        self.rtt_min_ns = if self.received == 0 { ns } else { self.rtt_min_ns.min(ns) };
        self.rtt_max_ns = self.rtt_max_ns.max(ns);
        let sum = self.rtt_mean_ns * u64::from(self.received) + ns;
        self.received += 1;
        self.rtt_mean_ns = sum / u64::from(self.received);
        self.target |= heard.target;
        if self.error.is_empty() {
            self.error.clone_from(&heard.said);
        }
    }

    /// Formats the hop, for example as `3 10.0.0.1 0.412ms`, or as `4 *` without an answer.
    fn text(&self) -> String {
        if self.received == 0 {
            return format!("{} *", self.ttl);
        }
        let hosts: Vec<String> = self.hosts.iter().map(ToString::to_string).collect();
        let lost = if self.received < self.sent {
            format!(" {}/{} lost", self.sent - self.received, self.sent)
        } else {
            String::new()
        };
        let said = if self.error.is_empty() { String::new() } else { format!(" {}", self.error) };
        format!(
            "{} {} {}ms{lost}{said}",
            self.ttl,
            hosts.join(","),
            probity_proto::units::decimal(self.rtt_mean_ns / 1_000, 1_000)
        )
    }
}

pub(super) fn silent_at_end(path: &[Hop]) -> u32 {
    path.iter().rev().take_while(|hop| hop.received == 0).count() as u32
}

/// Drops the hops that say nothing new: those after the end or after a loop, and all but the first
/// of the silent ones at the end.
pub(super) fn trim(path: &mut Vec<Hop>) {
    let last = match path.iter().position(Hop::ends_path) {
        Some(end) => end,
        None => returns(path).nth(1).unwrap_or(path.len() - silent_at_end(path) as usize),
    };
    path.truncate(last + 1);
}

/// The indexes of the hops at which the path comes back to a router that it has left.
fn returns(path: &[Hop]) -> impl Iterator<Item = usize> {
    (2..path.len()).filter(|index| {
        let has_router = |hop: &Hop| hop.hosts.first() == path[*index].hosts.first();
        path[*index].received > 0
            && !has_router(&path[index - 1])
            && path[..index - 1].iter().any(has_router)
    })
}

/// Routers between which packets circle.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct RoutingLoop {
    pub(crate) first_hop: u32,
    pub(crate) routers: Vec<IpAddr>,
}

impl RoutingLoop {
    /// Address translation can show one router twice, so a loop needs two returns, and no end.
    pub(crate) fn of(path: &[Hop]) -> Option<RoutingLoop> {
        let &[back, _, ..] = Vec::from_iter(returns(path)).as_slice() else { return None };
        if path.iter().any(Hop::ends_path) {
            return None;
        }
        let first = path.iter().position(|hop| hop.hosts.first() == path[back].hosts.first())?;
        let circle = path[first..back].iter().filter_map(|hop| hop.hosts.first().copied());
        let mut routers = Vec::from_iter(circle);
        routers.dedup();
        Some(RoutingLoop { first_hop: path[first].ttl, routers })
    }
}

/// Formats a path in one line.
pub(super) fn text(path: &[Hop]) -> String {
    path.iter().map(Hop::text).collect::<Vec<_>>().join(", ")
}

/// The answer to one packet.
#[derive(Debug)]
pub(super) struct HopReply {
    pub(super) from: IpAddr,
    pub(super) rtt: Duration,
    pub(super) target: bool,
    pub(super) said: String,
}

impl HopReply {
    /// Builds a reply from an ICMP error that a router or the target sent.
    pub(super) fn error(
        icmp_error: IcmpError,
        from: IpAddr,
        target: IpAddr,
        rtt: Duration,
    ) -> HopReply {
        let said = match icmp_error {
            IcmpError::TtlExceeded => String::new(),
            // With this error a target reports that the datagram arrived, but no service uses the
            // port.
            IcmpError::Unreachable("port unreachable") if from == target => String::new(),
            IcmpError::Unreachable(what) => what.to_owned(),
            IcmpError::TooBig(mtu) => format!("too big (MTU {mtu})"),
            IcmpError::BadHeader => "parameter problem".to_owned(),
        };
        HopReply { from, rtt, target: from == target && icmp_error != IcmpError::TtlExceeded, said }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each number is the last byte of a router's address. 0 is a silent hop, and 9 the target.
    fn path_of(routers: &[u8]) -> Vec<Hop> {
        let hop = |(router, ttl): (&u8, u32)| match *router {
            0 => Hop { ttl, ..Hop::default() },
            _ => {
                let hosts = vec![[10, 0, 0, *router].into()];
                Hop { ttl, hosts, received: 1, target: *router == 9, ..Hop::default() }
            }
        };
        routers.iter().zip(1..).map(hop).collect()
    }

    #[test]
    fn loop_needs_two_returns_and_no_target() {
        for (routers, expected) in [
            (&[1, 2, 3, 2, 3, 2, 3][..], Some((2, &[2, 3][..]))),
            (&[1, 2, 3, 1, 2, 3], Some((1, &[1, 2, 3]))),
            (&[1, 2, 0, 2, 0, 2], Some((2, &[2]))),
            (&[1, 2, 2, 2, 2, 0], None),
            (&[1, 2, 3, 2, 0, 0], None),
            (&[1, 2, 3, 2, 3, 9], None),
        ] {
            let mut path = path_of(routers);
            let expected = expected.map(|(first_hop, routers)| RoutingLoop {
                first_hop,
                routers: routers.iter().map(|last| [10, 0, 0, *last].into()).collect(),
            });

            trim(&mut path);

            assert_eq!(RoutingLoop::of(&path), expected, "{routers:?}");
        }
    }

    #[test]
    fn trimmed_path_keeps_its_silent_middle() {
        for (routers, expected) in [
            (&[1, 0, 0, 9, 9][..], &[1, 0, 0, 9][..]),
            (&[1, 0, 2, 0, 0, 0], &[1, 0, 2, 0]),
            (&[1, 2, 1, 2, 1, 2], &[1, 2, 1, 2]),
            (&[], &[]),
        ] {
            let mut path = path_of(routers);

            trim(&mut path);

            assert_eq!(path, path_of(expected), "{routers:?}");
        }
    }

    #[test]
    fn answers_of_a_hop_are_aggregated() {
        let from: IpAddr = [10, 0, 0, 1].into();
        let target: IpAddr = [10, 0, 0, 9].into();
        let mut hop = Hop { ttl: 2, sent: 3, ..Hop::default() };
        assert_eq!(hop.text(), "2 *");
        for us in [100, 300] {
            hop.heard(&HopReply::error(
                IcmpError::TtlExceeded,
                from,
                target,
                Duration::from_micros(us),
            ));
        }
        assert_eq!(
            (hop.rtt_min_ns, hop.rtt_mean_ns, hop.rtt_max_ns, hop.target),
            (100_000, 200_000, 300_000, false)
        );
        assert_eq!(hop.text(), "2 10.0.0.1 0.2ms 1/3 lost");
        hop.heard(&HopReply::error(
            IcmpError::Unreachable("port unreachable"),
            target,
            target,
            Duration::from_micros(200),
        ));
        assert!(hop.target && hop.error.is_empty());
        assert_eq!(
            text(&[hop, Hop { ttl: 3, ..Hop::default() }]),
            "2 10.0.0.1,10.0.0.9 0.2ms, 3 *"
        );
        assert_eq!(
            HopReply::error(
                IcmpError::Unreachable("host unreachable"),
                from,
                target,
                Duration::ZERO
            )
            .said,
            "host unreachable"
        );
    }
}
