//! Aggregates the answers of a ping run: loss, round trips, jitter, duplicates and reordering
//! (RFC 4737). Times are integers in nanoseconds.
//!
//! Jitter is the mean difference between consecutive round trips. The smoothing of RFC 3550 starts
//! at zero, so it would understate the jitter of a short run.

use std::net::IpAddr;
use std::time::Duration;

use probity_proto::v1::{IcmpCheck, Reason, RunPackets};

use super::interface::{Event, EventKind, Stamps};
use super::packet::IcmpError;
use crate::run::Failure;

/// A packet without a reply after this time is lost, unless most round trips are that slow.
const FULL_WAIT: Duration = Duration::from_secs(1);

/// The results of all packets of one run.
#[derive(Debug, Default)]
pub(super) struct Stats {
    packets: Vec<Packet>,
    pub(super) duplicates: u32,
    pub(super) reordered: u32,
    highest: Option<u32>,
    first_stamps: Option<Stamps>,
    /// The first error that a router, the target or this host has reported.
    reported: Option<Failure>,
}

#[derive(Debug, Clone, Copy, Default)]
struct Packet {
    /// When the packet was sent, measured from the start of the run.
    offset: Duration,
    rtt_ns: Option<u64>,
    failed: bool,
}

impl Packet {
    fn is_missing(&self) -> bool {
        self.rtt_ns.is_none() && !self.failed
    }
}

impl Stats {
    pub(super) fn on_sent(&mut self, offset: Duration) {
        self.packets.push(Packet { offset, ..Packet::default() });
    }

    /// Counts the latest packet as lost, because this host has no route for it.
    pub(super) fn on_unroutable(&mut self, failure: Failure) {
        if let Some(packet) = self.packets.last_mut() {
            packet.failed = true;
        }
        self.reported.get_or_insert(failure);
    }

    /// Forgets the last packets if their replies may still be on their way at the run's `end`.
    /// That is so within twice the median round trip. Slower replies extend this wait only up to
    /// [`FULL_WAIT`], so that one of them cannot hide a loss that begins after it.
    pub(super) fn forget_pending(&mut self, end: Duration) {
        let rtts_ns = self.rtts_ns();
        let Some(&longest_ns) = rtts_ns.last() else { return };
        let twice = |ns: u64| 2 * Duration::from_nanos(ns);
        let median_ns = rtts_ns[(rtts_ns.len() - 1) / 2];
        let wait = twice(longest_ns).min(FULL_WAIT).max(twice(median_ns));
        while self.packets.pop_if(|p| p.is_missing() && p.offset + wait > end).is_some() {}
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
            }
            EventKind::IcmpError { icmp_error, .. } => {
                packet.failed = true;
                self.reported.get_or_insert_with(|| reported_failure(icmp_error, event.from));
            }
        }
    }

    /// Whether every packet has been answered or has failed.
    pub(super) fn all_answered(&self) -> bool {
        !self.packets.iter().any(Packet::is_missing)
    }

    pub(super) fn received(&self) -> u64 {
        self.packets.iter().filter(|p| p.rtt_ns.is_some()).count() as u64
    }

    /// The number of packets that got neither a reply nor an ICMP error.
    pub(super) fn missing(&self) -> u64 {
        self.packets.iter().filter(|p| p.is_missing()).count() as u64
    }

    pub(super) fn reply_ttl(&self) -> Option<u8> {
        self.first_stamps?.ttl
    }

    /// The figures for the history and the metrics.
    pub(super) fn measurement(&self) -> RunPackets {
        RunPackets::measure(self.packets.len(), &self.rtts_as_sent_ns())
    }

    fn rtts_as_sent_ns(&self) -> Vec<u64> {
        self.packets.iter().filter_map(|p| p.rtt_ns).collect()
    }

    fn rtts_ns(&self) -> Vec<u64> {
        let mut rtts = self.rtts_as_sent_ns();
        rtts.sort_unstable();
        rtts
    }

    /// The mean round trip, or `None` without a reply.
    pub(super) fn mean(&self) -> Option<Duration> {
        let rtts = self.rtts_ns();
        (!rtts.is_empty())
            .then(|| Duration::from_nanos(rtts.iter().sum::<u64>() / rtts.len() as u64))
    }

    /// `None` with fewer than two replies.
    fn jitter_ns(&self) -> Option<u64> {
        let rtts = self.rtts_as_sent_ns();
        let sum: u64 = rtts.array_windows().map(|[before, after]| before.abs_diff(*after)).sum();
        sum.checked_div(rtts.len().saturating_sub(1) as u64)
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
            facts.extend(self.jitter_ns().map(|ns| ("icmp.jitter_ns", ns.to_string())));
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
        let has_lost_too_many =
            self.received() == 0 || lost * 1_000_000 > u64::from(check.max_loss_ppm) * sent;
        if let Some(reported) = self.reported.as_ref().filter(|_| has_lost_too_many) {
            return Err(reported.clone());
        }
        if self.received() == 0 {
            let s = if sent == 1 { "" } else { "s" };
            let message = format!("{to}: no reply to {sent} echo request{s}");
            return Err(Failure::new(Reason::IcmpNoReply, message));
        }
        if has_lost_too_many {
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
        let jitter_ns = self.jitter_ns().unwrap_or(0);
        check_limit(Reason::IcmpJitter, to, "jitter", jitter_ns, check.max_jitter_us)?;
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
        (0..4).for_each(|second| stats.on_sent(Duration::from_secs(second)));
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

    fn unreachable(index: u32) -> Event {
        let icmp_error = IcmpError::Unreachable("host unreachable");
        let what = EventKind::IcmpError { icmp_error, rtt: Duration::ZERO };
        Event { index, from: [10, 0, 0, 9].into(), what }
    }

    #[test]
    fn jitter_is_the_mean_difference_of_consecutive_round_trips() {
        for (rtts_us, expected_ns) in [
            (&[(0, 100), (1, 200), (2, 100), (3, 200)][..], Some(100_000)),
            (&[(0, 100), (2, 300), (1, 200)], Some(100_000)),
            (&[(0, 100), (3, 140)], Some(40_000)),
            (&[(1, 100)], None),
        ] {
            assert_eq!(stats_of(rtts_us).jitter_ns(), expected_ns, "{rtts_us:?}");
        }
    }

    #[test]
    fn reply_that_may_be_on_its_way_is_not_lost() {
        // The last packet leaves after 3 s, and a round trip takes 600 ms.
        for (end_ms, expected) in [(3_500, Reason::Good), (4_300, Reason::IcmpLoss)] {
            let mut stats = stats_of(&[(0, 600_000), (1, 600_000), (2, 600_000)]);

            stats.forget_pending(Duration::from_millis(end_ms));

            assert_eq!(reason(&stats, IcmpCheck::default()), expected, "{end_ms} ms");
        }
    }

    #[test]
    fn one_slow_reply_does_not_hide_a_later_loss() {
        // The two unanswered packets leave after 2 s and 3 s.
        for (end_ms, expected) in [(3_500, (3, 1)), (4_000, (4, 2))] {
            let mut stats = stats_of(&[(0, 10_000), (1, 2_400_000)]);

            stats.forget_pending(Duration::from_millis(end_ms));

            let counts = stats.measurement().counts.expect("counts");
            assert_eq!((counts.sent, counts.lost()), expected, "{end_ms} ms");
        }
    }

    #[test]
    fn all_packets_to_a_silent_target_are_lost() {
        let mut stats = stats_of(&[]);

        stats.forget_pending(Duration::from_millis(3_001));

        assert_eq!(stats.missing(), 4);
    }

    #[test]
    fn reported_error_is_the_reason_once_too_many_packets_are_lost() {
        let check = || IcmpCheck { max_loss_ppm: 250_000, ..IcmpCheck::default() };
        let mut one = stats_of(&[(0, 100), (2, 100), (3, 100)]);
        let mut two = stats_of(&[(0, 100), (3, 100)]);

        one.on_event(&unreachable(1));
        two.on_event(&unreachable(1));

        assert_eq!(reason(&one, check()), Reason::Good);
        assert_eq!(reason(&two, check()), Reason::IcmpUnreachable);
    }

    #[test]
    fn error_for_a_packet_that_was_never_sent_is_ignored() {
        let mut stats = stats_of(&[]);

        stats.on_event(&unreachable(9));

        assert_eq!(reason(&stats, IcmpCheck::default()), Reason::IcmpNoReply);
    }
}
