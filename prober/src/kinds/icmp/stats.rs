//! Aggregates the answers of a ping run: loss, round trips, jitter (RFC 3550), duplicates and
//! reordering (RFC 4737). Times are integers in nanoseconds.

use std::net::IpAddr;
use std::time::Duration;

use probity_proto::v1::{IcmpCheck, Reason};

use super::interface::{Event, EventKind, Stamps};
use super::packet::IcmpError;
use crate::run::Failure;

/// The results of all packets of one run.
#[derive(Debug, Default)]
pub(super) struct Stats {
    packets: Vec<Packet>,
    pub(super) duplicates: u32,
    pub(super) reordered: u32,
    highest: Option<u32>,
    first_stamps: Option<Stamps>,
    icmp_error: Option<(IcmpError, IpAddr)>,
    /// Interarrival jitter times 16, the form in which RFC 3550 (section A.8) computes it.
    jitter_x16_ns: u64,
    last_rtt_ns: Option<u64>,
}

#[derive(Debug, Clone, Copy, Default)]
struct Packet {
    rtt_ns: Option<u64>,
    failed: bool,
}

impl Stats {
    pub(super) fn on_sent(&mut self) {
        self.packets.push(Packet::default());
    }

    pub(super) fn on_event(&mut self, event: &Event) {
        let Some(packet) = self.packets.get_mut(event.index as usize) else { return };
        match event.what {
            EventKind::Reply { .. } if packet.rtt_ns.is_some() => self.duplicates += 1,
            EventKind::Reply { rtt, stamps } => {
                let rtt_ns = rtt.as_nanos() as u64;
                packet.rtt_ns = Some(rtt_ns);
                self.first_stamps.get_or_insert(stamps);
                // A reply is reordered if it arrives after the reply to a later packet (RFC 4737,
                // section 3).
                if self.highest.is_some_and(|h| h > event.index) {
                    self.reordered += 1;
                }
                self.highest = self.highest.max(Some(event.index));
                // RFC 3550 compares one-way transit times. Here the difference of the round trips
                // takes their place.
                if let Some(last) = self.last_rtt_ns.replace(rtt_ns) {
                    self.jitter_x16_ns = (self.jitter_x16_ns + last.abs_diff(rtt_ns))
                        .saturating_sub((self.jitter_x16_ns + 8) / 16);
                }
            }
            EventKind::IcmpError { icmp_error, .. } => {
                packet.failed = true;
                self.icmp_error.get_or_insert((icmp_error, event.from));
            }
        }
    }

    /// Whether every packet has been answered or has failed.
    pub(super) fn all_answered(&self) -> bool {
        self.packets.iter().all(|p| p.rtt_ns.is_some() || p.failed)
    }

    /// Returns a failure as soon as ICMP errors alone have caused more packet loss than the probe
    /// allows. The run can then end early.
    pub(super) fn early_failure(&self, check: &IcmpCheck) -> Option<Failure> {
        let failed = self.packets.iter().filter(|p| p.failed && p.rtt_ns.is_none()).count() as u64;
        let (icmp_error, from) = self.icmp_error?;
        let limit = u64::from(check.max_loss_ppm) * u64::from(check.count.max(1));
        if failed == 0 || failed * 1_000_000 <= limit {
            None
        } else {
            Some(reported_failure(icmp_error, from))
        }
    }

    pub(super) fn received(&self) -> u64 {
        self.packets.iter().filter(|p| p.rtt_ns.is_some()).count() as u64
    }

    /// The number of packets that got neither a reply nor an ICMP error.
    pub(super) fn missing(&self) -> u64 {
        self.packets.iter().filter(|p| p.rtt_ns.is_none() && !p.failed).count() as u64
    }

    fn rtts_ns(&self) -> Vec<u64> {
        let mut rtts: Vec<u64> = self.packets.iter().filter_map(|p| p.rtt_ns).collect();
        rtts.sort_unstable();
        rtts
    }

    /// The mean round trip, or `None` without a reply.
    pub(super) fn mean(&self) -> Option<Duration> {
        let rtts = self.rtts_ns();
        (!rtts.is_empty())
            .then(|| Duration::from_nanos(rtts.iter().sum::<u64>() / rtts.len() as u64))
    }

    fn jitter_ns(&self) -> u64 {
        self.jitter_x16_ns / 16
    }

    pub(super) fn facts(&self) -> Vec<(&'static str, String)> {
        let sent = self.packets.len() as u64;
        let mut facts =
            vec![("icmp.sent", sent.to_string()), ("icmp.received", self.received().to_string())];
        if let (Some((min, mean, p95, max)), Some(stamps)) =
            (summarize(&self.rtts_ns()), self.first_stamps)
        {
            facts.push(("icmp.rtt_min_ns", min.to_string()));
            facts.push(("icmp.rtt_mean_ns", mean.to_string()));
            facts.push(("icmp.rtt_p95_ns", p95.to_string()));
            facts.push(("icmp.rtt_max_ns", max.to_string()));
            if sent > 1 {
                facts.push(("icmp.jitter_ns", self.jitter_ns().to_string()));
            }
            facts.extend(stamps.ttl.map(|ttl| ("icmp.reply_ttl", ttl.to_string())));
            let stamps = match (stamps.transmit_by_kernel, stamps.receive_by_kernel) {
                (true, true) => "kernel",
                (false, true) => "kernel_receive",
                _ => "user",
            };
            facts.push(("icmp.stamps", stamps.to_owned()));
        }
        for (name, count) in
            [("icmp.duplicates", self.duplicates), ("icmp.reordered", self.reordered)]
        {
            if count > 0 {
                facts.push((name, count.to_string()));
            }
        }
        facts
    }

    /// Checks the results against the limits of the probe.
    pub(super) fn check_limits(&self, check: &IcmpCheck, to: IpAddr) -> Result<(), Failure> {
        let sent = self.packets.len() as u64;
        let lost = sent - self.received();
        if self.received() == 0 {
            return Err(self.icmp_error.map_or_else(
                || {
                    Failure::new(
                        Reason::IcmpNoReply,
                        format!(
                            "{to}: no reply to {sent} echo request{}",
                            if sent == 1 { "" } else { "s" }
                        ),
                    )
                },
                |(icmp_error, from)| reported_failure(icmp_error, from),
            ));
        }
        if lost * 1_000_000 > u64::from(check.max_loss_ppm) * sent {
            let percent = probity_proto::units::decimal(u64::from(check.max_loss_ppm), 10_000);
            return Err(Failure::new(
                Reason::IcmpLoss,
                format!("{to}: {lost} of {sent} echo requests lost, expected at most {percent}%"),
            ));
        }
        let Some((min, mean, p95, max)) = summarize(&self.rtts_ns()) else { return Ok(()) };
        for (name, ns, limit_us) in [
            ("min", min, check.max_rtt_min_us),
            ("mean", mean, check.max_rtt_mean_us),
            ("p95", p95, check.max_rtt_p95_us),
            ("max", max, check.max_rtt_max_us),
        ] {
            check_limit(Reason::IcmpRtt, to, &format!("{name} round trip"), ns, limit_us)?;
        }
        check_limit(Reason::IcmpJitter, to, "jitter", self.jitter_ns(), check.max_jitter_us)?;
        if check.no_duplicates && self.duplicates > 0 {
            return Err(Failure::new(
                Reason::IcmpDuplicate,
                format!("{to}: {} duplicate replies", self.duplicates),
            ));
        }
        if check.no_reordering && self.reordered > 0 {
            return Err(Failure::new(
                Reason::IcmpReordered,
                format!("{to}: {} replies arrived after later ones", self.reordered),
            ));
        }
        Ok(())
    }
}

/// Minimum, mean, 95th percentile (nearest rank) and maximum of sorted values.
fn summarize(sorted: &[u64]) -> Option<(u64, u64, u64, u64)> {
    let (min, max) = (*sorted.first()?, *sorted.last()?);
    let rank = (sorted.len() * 95).div_ceil(100).max(1);
    Some((min, sorted.iter().sum::<u64>() / sorted.len() as u64, sorted[rank - 1], max))
}

/// Fails if a value exceeds its limit. A limit of 0 means that there is none.
fn check_limit(
    reason: Reason,
    to: IpAddr,
    what: &str,
    ns: u64,
    limit_us: u64,
) -> Result<(), Failure> {
    if limit_us == 0 || ns <= limit_us * 1_000 {
        return Ok(());
    }
    let limit = probity_proto::units::format_duration(limit_us);
    Err(Failure::new(
        reason,
        format!(
            "{to}: {what} of {}ms, expected at most {limit}",
            probity_proto::units::decimal(ns / 1_000, 1_000)
        ),
    ))
}

/// Converts an error that a router or host reported into the failure of the run.
fn reported_failure(icmp_error: IcmpError, from: IpAddr) -> Failure {
    match icmp_error {
        IcmpError::Unreachable(what) => {
            Failure::new(Reason::IcmpUnreachable, format!("{from} reports: {what}"))
        }
        IcmpError::TooBig(0) => {
            Failure::new(Reason::IcmpTooBig, format!("{from} reports: too big for the next link"))
        }
        IcmpError::TooBig(mtu) => Failure::new(
            Reason::IcmpTooBig,
            format!("{from} reports: too big for the next link, whose MTU is {mtu}"),
        ),
        IcmpError::TtlExceeded => {
            Failure::new(Reason::IcmpTtlExceeded, format!("{from} reports: time to live exceeded"))
        }
        IcmpError::BadHeader => {
            Failure::new(Reason::IcmpUnreachable, format!("{from} reports: parameter problem"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stats_of(rtts_us: &[(u32, u64)]) -> Stats {
        let mut stats = Stats::default();
        (0..4).for_each(|_| stats.on_sent());
        for (index, us) in rtts_us {
            let stamps =
                Stamps { transmit_by_kernel: true, receive_by_kernel: true, ttl: Some(64) };
            stats.on_event(&Event {
                index: *index,
                from: [10, 0, 0, 1].into(),
                what: EventKind::Reply { rtt: Duration::from_micros(*us), stamps },
            });
        }
        stats
    }

    fn reason(stats: &Stats, check: IcmpCheck) -> Reason {
        stats
            .check_limits(&IcmpCheck { count: 4, ..check }, [10, 0, 0, 1].into())
            .map_or_else(|f| f.reason, |()| Reason::Good)
    }

    #[test]
    fn limits_decide_the_outcome() {
        let check = IcmpCheck::default;
        let all = stats_of(&[(0, 100), (1, 200), (2, 300), (3, 400)]);
        let cases = [
            (check(), Reason::Good),
            (IcmpCheck { max_rtt_min_us: 99, ..check() }, Reason::IcmpRtt),
            (
                IcmpCheck {
                    max_rtt_min_us: 100,
                    max_rtt_mean_us: 250,
                    max_rtt_p95_us: 400,
                    max_rtt_max_us: 400,
                    ..check()
                },
                Reason::Good,
            ),
            (IcmpCheck { max_rtt_mean_us: 249, ..check() }, Reason::IcmpRtt),
            (IcmpCheck { max_rtt_p95_us: 399, ..check() }, Reason::IcmpRtt),
            (IcmpCheck { max_rtt_max_us: 399, ..check() }, Reason::IcmpRtt),
            (IcmpCheck { max_jitter_us: 1, ..check() }, Reason::IcmpJitter),
            (
                IcmpCheck {
                    max_jitter_us: 100,
                    no_duplicates: true,
                    no_reordering: true,
                    ..check()
                },
                Reason::Good,
            ),
        ];
        for (check, want) in cases {
            assert_eq!(reason(&all, check.clone()), want, "{check:?}");
        }
        let three = stats_of(&[(0, 100), (2, 100), (1, 100), (1, 130)]);
        assert_eq!((three.duplicates, three.reordered, three.all_answered()), (1, 1, false));
        assert_eq!(reason(&three, check()), Reason::IcmpLoss);
        assert_eq!(reason(&three, IcmpCheck { max_loss_ppm: 250_000, ..check() }), Reason::Good);
        assert_eq!(
            reason(&three, IcmpCheck { max_loss_ppm: 250_000, no_duplicates: true, ..check() }),
            Reason::IcmpDuplicate
        );
        assert_eq!(
            reason(&three, IcmpCheck { max_loss_ppm: 250_000, no_reordering: true, ..check() }),
            Reason::IcmpReordered
        );
        assert_eq!(reason(&stats_of(&[]), check()), Reason::IcmpNoReply);
    }

    #[test]
    fn jitter_follows_rfc_3550() {
        // J += (|D| - J) / 16, in microseconds: 100 / 16 = 6.25, then plus (100 - 6.25) / 16, and
        // so on.
        let mut stats = stats_of(&[(0, 100), (1, 200), (2, 100), (3, 200)]);
        let expected = [6_250.0, 12_109.0, 17_602.0];
        assert!((stats.jitter_ns() as f64 - expected[2]).abs() < 3.0, "{}", stats.jitter_ns());
        stats.on_event(&Event {
            index: 9,
            from: [10, 0, 0, 1].into(),
            what: EventKind::IcmpError { icmp_error: IcmpError::TtlExceeded, rtt: Duration::ZERO },
        });
        assert!(
            stats.icmp_error.is_none(),
            "an error for a packet that was never sent must be ignored"
        );
    }

    #[test]
    fn reported_errors_end_the_run_when_they_exceed_the_allowed_loss() {
        let mut stats = stats_of(&[(0, 100)]);
        let check = IcmpCheck { count: 4, max_loss_ppm: 250_000, ..IcmpCheck::default() };
        let icmp_error = |index| Event {
            index,
            from: [10, 0, 0, 9].into(),
            what: EventKind::IcmpError {
                icmp_error: IcmpError::Unreachable("host unreachable"),
                rtt: Duration::ZERO,
            },
        };
        stats.on_event(&icmp_error(1));
        assert!(stats.early_failure(&check).is_none(), "a quarter of the packets may be lost");
        stats.on_event(&icmp_error(2));
        let failure = stats.early_failure(&check).expect("half of the packets failed");
        assert_eq!(
            (failure.reason, failure.message.as_str()),
            (Reason::IcmpUnreachable, "10.0.0.9 reports: host unreachable")
        );
    }
}
