//! Collects and formats the answers of a hop on the path to a target.

use std::net::IpAddr;
use std::time::Duration;

use super::packet::IcmpError;
use crate::run::Hop;

impl Hop {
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
