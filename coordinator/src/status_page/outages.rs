//! Turns the outages of a service's targets into those that its users see.
//!
//! A service is *down* only for the time in which all targets of one of its probes fail in all
//! zones, and *degraded* for the rest. Users do not know the targets, so outages that begin and end
//! together become one entry. Others stay apart even if they overlap: a dead target must not hide a
//! later outage.
//!
//! The history cannot store these entries: the page's configuration says which probes and targets
//! form a service, and a change of it also applies to the past.

use std::cmp::Reverse;
use std::ops::Range;

use jiff::Timestamp;
use probity_api::{DownPeriod, History};
use probity_core::history::{overlap, union};
use probity_pages::Downtime;
use probity_pages::public::ServiceOutage;

/// A service has as many outages as the page can list.
const OUTAGES_MAX: usize = 20;
/// Targets run at different moments, so the starts and ends of one failure differ by up to this.
const TOGETHER_S: u64 = 300;
/// Releases up to 0.6.0 stored only the downtime of an outage. With this share, it counts as full.
const DOWN_SHARE: f64 = 0.9;
/// The weight of all targets of a probe together, and what rounding can take from it.
const WHOLE: i64 = 1_000_000;
const ROUNDING: i64 = 1_000;
/// The end of a time that still lasts.
const ONGOING: i64 = i64::MAX;

/// The outages that ended last or still last, newest first. The probers see a change at different
/// moments within `interval_us`.
pub(super) fn of_service(probes: &[History], interval_us: i64) -> Vec<ServiceOutage> {
    let mut all = Vec::from_iter(probes.iter().flat_map(|probe| &probe.outages));
    all.sort_by_key(|outage| Reverse((outage.is_ongoing, outage.end)));
    let mut groups: Vec<Vec<&DownPeriod>> = Vec::new();
    for outage in &all {
        if let Some(group) = groups.iter_mut().find(|group| are_together(group[0], outage)) {
            group.push(outage);
        } else if groups.len() < OUTAGES_MAX {
            groups.push(vec![outage]);
        }
    }
    let gaps = union(all.iter().flat_map(|o| &o.gaps).map(|gap| in_us(gap.start..gap.end)));
    let partial = all.iter().flat_map(|o| &o.partial_parts).map(|time| (in_us(time.clone()), -1));
    let gaps = overlap(gaps.into_iter().map(|time| (time, 1)).chain(partial), 1);
    let is_gap = |a: &Range<i64>, b: &Range<i64>| {
        gaps.iter().any(|gap| gap.start <= a.end && b.start <= gap.end)
    };
    let full_parts = union(probes.iter().flat_map(full_times));
    let full = Vec::from_iter(full_parts.chunk_by(is_gap).rev().take(OUTAGES_MAX));
    let mut is_listed = vec![false; full.len()];
    let mut entries = Vec::new();
    for group in &groups {
        let mut entry = of_group(group);
        let Range { start, end } = in_us(entry.start..entry.end);
        let end = if entry.is_ongoing { ONGOING } else { end };
        let is_all_of_it = |parts: &&[Range<i64>]| {
            (parts[0].start - start).abs() <= interval_us
                && (end - parts[parts.len() - 1].end).abs() <= interval_us
        };
        if let Some(position) = full.iter().position(is_all_of_it) {
            entry.is_partial = false;
            entry.error_percent = None;
            is_listed[position] = true;
        }
        entries.push(entry);
    }
    for (parts, _) in full.iter().zip(is_listed).filter(|(_, is_listed)| !is_listed) {
        let is_ongoing = parts.iter().any(|part| part.end == ONGOING);
        let known_us = all.first().map_or(0, |latest| latest.end.as_microsecond());
        let until_known =
            |part: &Range<i64>| part.start..if part.end == ONGOING { known_us } else { part.end };
        let entry = of_parts(&Vec::from_iter(parts.iter().map(until_known)));
        if entry.end.duration_since(entry.start).as_micros() > interval_us.into() {
            entries.push(ServiceOutage { is_ongoing, is_partial: false, ..entry });
        }
    }
    for entry in &mut entries {
        entry.began_earlier = probes.iter().any(|probe| entry.start <= probe.from);
        entry.end_unseen =
            !entry.is_ongoing && all.iter().any(|one| one.end_unseen && one.end == entry.end);
    }
    entries.sort_by_key(|entry| Reverse((entry.is_ongoing, entry.end, entry.start)));
    entries.truncate(OUTAGES_MAX);
    entries
}

fn in_us(time: Range<Timestamp>) -> Range<i64> {
    time.start.as_microsecond()..time.end.as_microsecond()
}

fn are_together(a: &DownPeriod, b: &DownPeriod) -> bool {
    let is_near = |x: Timestamp, y: Timestamp| x.as_second().abs_diff(y.as_second()) <= TOGETHER_S;
    a.start < b.end
        && b.start < a.end
        && is_near(a.start, b.start)
        && is_near(a.end, b.end)
        && a.is_ongoing == b.is_ongoing
        && a.is_estimate == b.is_estimate
}

/// The times in which all targets of a probe failed in all zones.
fn full_times(probe: &History) -> Vec<Range<i64>> {
    let mut parts = Vec::new();
    for outage in probe.outages.iter().filter(|outage| !outage.is_estimate) {
        let weight = (WHOLE as f64 * outage.down_seconds / outage.own_down_seconds()) as i64;
        let is_unmarked = outage.partial_parts.is_empty();
        if is_unmarked && outage.own_down_seconds() < DOWN_SHARE * outage.watched_seconds() {
            continue;
        }
        let partial = outage.partial_parts.iter().map(|time| (in_us(time.clone()), -1));
        for Range { start, end } in
            overlap(outage.parts().map(|time| (in_us(time), 1)).chain(partial), 1)
        {
            let lasts = outage.is_ongoing && end == outage.end.as_microsecond();
            parts.push((start..if lasts { ONGOING } else { end }, weight));
        }
    }
    overlap(parts, WHOLE - ROUNDING)
}

/// The first member of `group` has the latest end.
fn of_group(group: &[&DownPeriod]) -> ServiceOutage {
    let DownPeriod { end, is_ongoing, is_estimate, .. } = *group[0];
    if is_estimate {
        let start = group.iter().map(|outage| outage.start).fold(end, Ord::min);
        let seconds = group.iter().map(|outage| outage.down_seconds).fold(0.0, f64::max);
        let seconds = Downtime { seconds, ..Downtime::default() }.whole_seconds();
        return ServiceOutage { start, end, seconds, is_estimate, ..ServiceOutage::default() };
    }
    let parts = union(group.iter().flat_map(|outage| outage.parts().map(in_us)));
    let rates: Option<Vec<u64>> = group.iter().map(|outage| outage.error_percent).collect();
    let error_percent = rates.and_then(|rates| rates.into_iter().max());
    ServiceOutage { is_ongoing, is_partial: true, error_percent, ..of_parts(&parts) }
}

/// An outage of these times, between which no results exist.
fn of_parts(parts: &[Range<i64>]) -> ServiceOutage {
    let [start, end] = [parts.first().map(|part| part.start), parts.last().map(|part| part.end)]
        .map(|at_us| Timestamp::from_microsecond(at_us.unwrap_or(0)).unwrap_or_default());
    let seconds = parts.iter().map(|part| part.end - part.start).sum::<i64>() as f64 / 1e6;
    let has_gap = end.duration_since(start).as_secs_f64() - seconds >= 1.0;
    let seconds = Downtime { seconds, ..Downtime::default() }.whole_seconds();
    // Both numbers add up to the difference of the times as the page prints them.
    let rest = end.as_second().abs_diff(start.as_second()).saturating_sub(seconds);
    let no_data_seconds = if has_gap { rest } else { 0 };
    ServiceOutage { start, end, seconds, no_data_seconds, ..ServiceOutage::default() }
}

#[cfg(test)]
mod tests {
    use super::*;

    const INTERVAL_US: i64 = 10_000_000;

    /// A probe with two targets, and the seconds of their outages.
    fn probe(outages: &[[i64; 2]]) -> History {
        let outage = |times: &[i64; 2]| {
            let [start, end] = times.map(|second| Timestamp::from_second(second).expect("a time"));
            let down_seconds = (times[1] - times[0]) as f64 / 2.0;
            DownPeriod {
                target: "db.internal".to_owned(),
                start,
                end,
                down_seconds,
                target_down_seconds: Some(2.0 * down_seconds),
                ..DownPeriod::default()
            }
        };
        History { outages: outages.iter().map(outage).collect(), ..History::default() }
    }

    #[test]
    fn only_outages_that_begin_and_end_together_become_one() {
        for (case, outages, expected) in [
            ("both targets", [[100, 200], [110, 210]], &[(110, false)][..]),
            ("a dead target", [[100, 9_100], [125, 150]], &[(9_000, true), (25, false)]),
            ("a short overlap", [[100, 150], [130, 190]], &[(90, true), (20, false)]),
            ("one recovers late", [[100, 170], [100, 300]], &[(200, true), (70, false)]),
            ("one after another", [[100, 120], [130, 160]], &[(30, true), (20, true)]),
        ] {
            let found = of_service(&[probe(&outages)], INTERVAL_US);

            let found = found.iter().map(|outage| (outage.seconds, outage.is_partial));
            assert_eq!(Vec::from_iter(found), expected, "{case}");
        }
    }

    #[test]
    fn ongoing_outage_is_full_only_while_all_targets_still_fail() {
        for (lasting, expected) in [(2, &[(true, false)][..]), (1, &[(true, true), (false, false)])]
        {
            let mut history = probe(&[[100, 205], [100, 200]]);
            history.outages[..lasting].iter_mut().for_each(|outage| outage.is_ongoing = true);

            let found = of_service(&[history], INTERVAL_US);

            let found = found.iter().map(|outage| (outage.is_ongoing, outage.is_partial));
            assert_eq!(Vec::from_iter(found), expected);
        }
    }

    #[test]
    fn entry_has_the_unseen_end_of_the_outage_that_ends_it() {
        for (unseen, expected) in [(0, [false, true]), (1, [true, false])] {
            let mut history = probe(&[[100, 170], [100, 300]]);
            history.outages[unseen].end_unseen = true;

            let found = of_service(&[history], INTERVAL_US);

            assert_eq!(Vec::from_iter(found.iter().map(|outage| outage.end_unseen)), expected);
        }
    }

    #[test]
    fn latest_outages_are_published_without_their_targets() {
        let many = Vec::from_iter((1..=30).map(|n| [100 * n, 100 * n + 10]));

        let found = of_service(&[probe(&many)], INTERVAL_US);

        assert_eq!(found.len(), OUTAGES_MAX);
        assert_eq!(found[0].start.as_second(), 3_000);
        let json = serde_json::to_string(&found).expect("JSON");
        assert!(!json.contains("internal"), "{json}");
    }

    #[test]
    fn length_and_time_without_data_add_up_to_the_times() {
        let [start, end] =
            [126_300, 140_100].map(|ms| Timestamp::from_millisecond(ms).expect("a time"));
        for (outages, expected) in [(&[[100, 161]][..], (47, 14)), (&[[100, 161]; 2][..], (61, 0))]
        {
            let mut history = probe(outages);
            history.outages[0].gaps.push(probity_api::OutageGap { start, end });

            let found = of_service(&[history], INTERVAL_US);

            assert_eq!((found[0].seconds, found[0].no_data_seconds), expected);
        }
    }
}
