//! Counts the packets of each prober in the window of a rule.
//!
//! If the probe has a `downFor` rule, an outage is left to that rule. Runs without any reply then
//! wait outside the buckets. A few of them are chance, and count with the next reply. More are an
//! outage, and count nowhere. Neither do the two runs in which that outage began and ended.

use std::ops::RangeInclusive;

use probity_proto::v1::probe_alert::Condition;
use probity_proto::v1::*;

/// The number of buckets in a window.
pub(super) const BUCKETS: i64 = 12;
/// This many runs, or this many packets, in a row without a reply are an outage.
const OUTAGE_RUNS: u32 = 5;
const OUTAGE_PACKETS: i64 = 10;

/// How runs in a row without any reply count.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Outages {
    LeftOut,
    CountAsLoss,
}

impl Outages {
    pub(super) fn of(rules: &[ProbeAlert]) -> Outages {
        if rules.iter().any(|rule| matches!(rule.condition, Some(Condition::DownForUs(_)))) {
            Outages::LeftOut
        } else {
            Outages::CountAsLoss
        }
    }
}

pub(super) fn width_us(rule: &PacketRule) -> u64 {
    (rule.window_us / BUCKETS.cast_unsigned()).max(1)
}

/// The number of the bucket that holds this time.
pub(super) fn index_of(width_us: u64, at_us: i64) -> i64 {
    at_us / width_us.cast_signed().max(1)
}

/// The number of the oldest bucket in the window.
pub(super) fn first_index(width_us: u64, now: i64) -> i64 {
    index_of(width_us, now) - BUCKETS + 1
}

pub(super) fn has_outage(prober: &ProberPackets) -> bool {
    prober.silent_runs >= OUTAGE_RUNS || prober.silent_packets >= OUTAGE_PACKETS
}

/// Adds a run. Returns the packets that have entered a bucket.
pub(super) fn add(
    prober: &mut ProberPackets,
    width_us: u64,
    at_us: i64,
    mut counts: PacketCounts,
    outages: Outages,
) -> PacketCounts {
    if outages == Outages::LeftOut && counts.received == 0 {
        prober.silent_runs = prober.silent_runs.saturating_add(1);
        prober.silent_packets = prober.silent_packets.saturating_add(counts.sent);
        if has_outage(prober)
            && let Some(latest) = prober.latest.take()
            && let Some(bucket) = prober.buckets.get_mut(&index_of(width_us, prober.latest_us))
        {
            bucket.add(latest, -1);
        }
        return PacketCounts::default();
    }
    let ends_outage = has_outage(prober);
    prober.silent_runs = 0;
    counts.sent += std::mem::take(&mut prober.silent_packets);
    if ends_outage {
        return PacketCounts::default();
    }
    prober.buckets.entry(index_of(width_us, at_us)).or_default().add(counts, 1);
    prober.latest = Some(counts);
    prober.latest_us = at_us;
    counts
}

/// Removes each bucket that overlaps with this time, and the runs that wait.
pub(super) fn remove(prober: &mut ProberPackets, width_us: u64, time_us: RangeInclusive<i64>) {
    let indexes = index_of(width_us, *time_us.start())..=index_of(width_us, *time_us.end());
    prober.buckets.retain(|index, _| !indexes.contains(index));
    prober.latest = None;
    prober.silent_runs = 0;
    prober.silent_packets = 0;
}

/// Drops the buckets that have left the window, and the former probers that have no other.
pub(super) fn trim(window: &mut PacketWindow, now: i64, present: &[String]) {
    let first = first_index(window.width_us, now);
    window.probers.retain(|name, prober| {
        prober.buckets.retain(|index, counts| *index >= first && counts.sent > 0);
        !prober.buckets.is_empty() || present.contains(name)
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The sent and the lost packets that count, of runs with these numbers of replies.
    fn counted(sent: i64, replies: &[i64], outages: Outages) -> (i64, u64) {
        let mut prober = ProberPackets::default();
        for (at_us, received) in (0..).zip(replies) {
            let counts = PacketCounts { sent, received: *received, ..PacketCounts::default() };
            add(&mut prober, 2, at_us, counts, outages);
        }
        let mut sum = PacketCounts::default();
        prober.buckets.values().for_each(|counts| sum.add(*counts, 1));
        (sum.sent, sum.lost())
    }

    #[test]
    fn outage_and_its_edges_count_only_without_a_down_rule() {
        let reboot = [20, 7, 0, 0, 12, 19];

        assert_eq!(counted(20, &reboot, Outages::LeftOut), (40, 1));
        assert_eq!(counted(20, &reboot, Outages::CountAsLoss), (120, 62));
    }

    #[test]
    fn short_runs_without_a_reply_are_loss_until_they_are_an_outage() {
        assert_eq!(counted(1, &[1, 0, 0, 1, 0, 1], Outages::LeftOut), (6, 3));
        assert_eq!(counted(3, &[3, 0, 2], Outages::LeftOut), (9, 4));
        assert_eq!(counted(1, &[1, 1, 0, 0, 0, 0, 0, 1, 1], Outages::LeftOut), (2, 0));
    }
}
