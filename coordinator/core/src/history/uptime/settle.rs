//! Turns the latest streaks of a check into times for each bucket, and stores the outages that the
//! evaluator finds in them.

use std::collections::BTreeMap;
use std::ops::Range;

use probity_evaluator::periods::{self, GAP_US_MAX, RunHistory};
use probity_proto::times::{HOUR_US, MINUTE_US};
use probity_proto::v1::OpenHistoryRecord;

use super::outages::Outages;
use super::times::{DownSpan, TimeCell, Times};
use crate::history::coding::{put_field, take_field};
use crate::history::open::ZONES_MAX;
use crate::history::past;
use crate::history::streaks::{self, Latest, Outcome, Streak};
use crate::history::tier::Tier;
use crate::state::State;

/// For this long and two intervals, another prober can add its results, or turn out to be sick.
const OPEN_US: i64 = 15 * MINUTE_US;
/// The outages of one check between two sweeps of a tier. Further ones are joined with the last.
const OUTAGES_MAX: usize = 100;
const WHOLE_PPM: i64 = 1_000_000;

/// The streaks that count for the uptime, and what follows from them.
struct Counted<'a> {
    streaks: Vec<Streak<'a>>,
    /// The time for which each streak stands.
    standing: Vec<Range<i64>>,
    outages: Outages,
}

impl<'a> Counted<'a> {
    fn of(latest: &Latest<'a>) -> Counted<'a> {
        let mut streaks = latest.streaks.clone();
        streaks.retain(|streak| streak.outcome != Outcome::Excused);
        let (converted, _) =
            streaks::for_builder(&streaks, |outcome| outcome == Outcome::Bad, Streak::is_outage);
        let standing = periods::standing(&converted);
        // The record does not store the interval, but the latest result stands for one.
        let latest = streaks.iter().max_by_key(|streak| streak.last_us);
        let interval_us = latest.map_or(0, |streak| streak.until_us.abs_diff(streak.last_us));
        Counted { streaks, standing, outages: Outages::of(&RunHistory::of(converted, interval_us)) }
    }

    /// Whether a zone has no result at `at_us`, and the result before or after that is a good one
    /// within the outage (rule R15).
    fn has_silent_good_zone(&self, at_us: i64, outage_us: &Range<i64>) -> bool {
        let all = || self.streaks.iter().zip(&self.standing);
        let mut good = all().filter(|(streak, _)| streak.outcome != Outcome::Bad);
        good.any(|(good, own)| {
            let silence = own.end.min(at_us)..own.start.max(at_us + 1);
            good.last_us > outage_us.start
                && own.start < outage_us.end
                && !all().any(|(other, time)| {
                    other.zone == good.zone && time.start < silence.end && silence.start < time.end
                })
        })
    }
}

/// Settles what is old enough, and takes the times of one tier out of the record.
pub(crate) fn take_settled(state: &mut State, check: &str, tier: Tier) -> Times {
    let now = state.now();
    let Some(record) = state.open_history.get(check) else { return Times::default() };
    let mut until_us = now;
    let mut dropped_until_us = i64::MAX;
    if let Some(check) = state.checks.get(check) {
        // The clock does not count: after a time without coordinators, all reports are late.
        let streaks = Latest::read(&record.timeline).streaks;
        let newest_us = streaks.iter().map(|s| s.last_us).max().unwrap_or(0).min(now);
        let open_us = OPEN_US.saturating_add_unsigned(check.interval_us.saturating_mul(2));
        until_us = newest_us.saturating_sub(open_us) / HOUR_US * HOUR_US;
        dropped_until_us = until_us;
    }
    settle_and_drop(state, check, until_us, dropped_until_us);
    let Some(record) = state.open_history.get_mut(check) else { return Times::default() };
    let mut tiers = read_tiers(&record.times);
    let taken = std::mem::take(&mut tiers[tier.id as usize]);
    record.times = write_tiers(&tiers);
    taken
}

/// The times of a record until `now`, with those that are not settled yet.
pub(crate) fn read_open(record: &OpenHistoryRecord, tier: Tier, now: i64) -> Times {
    let mut times = std::mem::take(&mut read_tiers(&record.times)[tier.id as usize]);
    let latest = Latest::read(&record.timeline);
    let counted = Counted::of(&latest);
    count(&mut times, tier, &counted, latest.settled_us..now);
    let is_recent = |last: &DownSpan| now - last.until_ms * 1_000 <= GAP_US_MAX;
    times.is_ongoing = counted.outages.is_ongoing && times.outages.last().is_some_and(is_recent);
    // An outage does not last as a full one while other zones report good runs.
    if let Some(&DownSpan { until_ms, .. }) = times.outages.last().filter(|_| times.is_ongoing)
        && counted.streaks.iter().any(|s| s.outcome != Outcome::Bad && s.last_us / 1_000 > until_ms)
    {
        DownSpan { from_ms: until_ms - 1, until_ms, down_ms: 0 }
            .add_to(&mut times.partial, OUTAGES_MAX);
    }
    times
}

/// Moves the time before `until_us` from the latest streaks into the times.
pub(super) fn settle(state: &mut State, check: &str, until_us: i64) {
    settle_and_drop(state, check, until_us, until_us);
}

/// A deleted check drops all its streaks, which `i64::MAX` stands for.
fn settle_and_drop(state: &mut State, check: &str, until_us: i64, dropped_until_us: i64) {
    let Some(record) = state.open_history.get_mut(check) else { return };
    let mut latest = Latest::read(&record.timeline);
    let dropped = streaks::write(latest.streaks.iter().filter(|s| s.until_us <= dropped_until_us));
    if !latest.streaks.is_empty() && until_us > latest.settled_us {
        let counted = Counted::of(&latest);
        let mut tiers = read_tiers(&record.times);
        for (tier, times) in Tier::ALL.into_iter().zip(&mut tiers) {
            count(times, tier, &counted, latest.settled_us..until_us);
        }
        latest.settled_us = until_us;
        record.times = write_tiers(&tiers);
        record.timeline = latest.write();
    }
    if dropped_until_us == i64::MAX {
        record.timeline = Vec::new();
    }
    past::keep(state, check, &dropped);
}

fn read_tiers(mut bytes: &[u8]) -> [Times; 2] {
    Tier::ALL.map(|_| Times::read(take_field(&mut bytes).unwrap_or_default()))
}

fn write_tiers(tiers: &[Times; 2]) -> Vec<u8> {
    let mut out = Vec::new();
    if tiers.iter().any(|times| !times.total.is_empty()) {
        tiers.iter().for_each(|times| put_field(&mut out, &times.write()));
    }
    out.shrink_to_fit();
    out
}

/// Counts each period in which no result changes.
fn count(times: &mut Times, tier: Tier, counted: &Counted<'_>, time_us: Range<i64>) {
    let Counted { streaks, standing, outages } = counted;
    let edges = standing.iter().flat_map(|time| [time.start, time.end]);
    let mut edges = Vec::from_iter(edges.map(|at_us| at_us.max(time_us.start).min(time_us.end)));
    edges.sort_unstable();
    edges.dedup();
    for pair in edges.windows(2) {
        let own = streaks.iter().zip(standing).filter(|(_, time)| time.contains(&pair[0]));
        // This limits the work after a long pause.
        let period_ms = pair[0].max(pair[1] - tier.span_us_max) / 1_000..pair[1] / 1_000;
        let down_ms = count_period(times, tier, own.map(|(streak, _)| streak), &period_ms);
        let Some(down_ms) = down_ms else { continue };
        let span = DownSpan { from_ms: period_ms.start, until_ms: period_ms.end, down_ms };
        let has_good_run = down_ms < span.until_ms - span.from_ms;
        let Some(outage_us) = outages.find(pair[0]) else {
            // The failing zone has no results, but another one works.
            let is_gap = outages.gaps_us.iter().any(|gap| gap.contains(&pair[0]));
            if outages.marks_partial && is_gap && has_good_run {
                span.add_to(&mut times.partial, OUTAGES_MAX);
            }
            continue;
        };
        span.add_to(&mut times.outages, OUTAGES_MAX);
        if outages.marks_partial
            && (has_good_run || counted.has_silent_good_zone(pair[0], outage_us))
        {
            span.add_to(&mut times.partial, OUTAGES_MAX);
        }
    }
    let ends = outages.unseen_ends_us.iter().filter(|us| time_us.contains(&(**us - 1)));
    for until_ms in
        ends.map(|us| us / 1_000).take(OUTAGES_MAX.saturating_sub(times.unseen_ends.len()))
    {
        times.unseen_ends.push(DownSpan { from_ms: until_ms - 1, until_ms, down_ms: 0 });
    }
    // Each gap that has begun is added in full, because the bad run before it is then dropped.
    for Range { start, end } in &outages.gaps_us {
        if *start <= time_us.end && times.gaps.len() < OUTAGES_MAX {
            times.gaps.push(DownSpan { from_ms: start / 1_000, until_ms: end / 1_000, down_ms: 0 });
        }
    }
}

/// The probers of one zone that have a result.
#[derive(Default)]
struct Probers {
    all: i64,
    bad: i64,
}

impl Probers {
    fn add(&mut self, streak: &Streak<'_>) {
        self.all += 1;
        self.bad += i64::from(streak.outcome == Outcome::Bad);
    }

    fn down_ppm(&self) -> i64 {
        WHOLE_PPM * self.bad / self.all
    }
}

/// Counts a period with the streaks that stand in it. Returns its downtime, if it has results.
fn count_period<'a>(
    times: &mut Times,
    tier: Tier,
    standing: impl Iterator<Item = &'a Streak<'a>>,
    period_ms: &Range<i64>,
) -> Option<i64> {
    let mut zones: BTreeMap<&[u8], Probers> = BTreeMap::new();
    let mut labels: BTreeMap<&[u8], Probers> = BTreeMap::new();
    for streak in standing {
        zones.entry(streak.zone).or_default().add(streak);
        labels.entry(streak.label).or_default().add(streak);
    }
    if zones.is_empty() || period_ms.is_empty() {
        return None;
    }
    for (label, probers) in labels {
        let label = String::from_utf8_lossy(label).into_owned();
        if times.zones.len() < ZONES_MAX || times.zones.contains_key(&label) {
            spread(times.zones.entry(label).or_default(), tier, period_ms, probers.down_ppm());
        }
    }
    let down_ppm = zones.values().map(Probers::down_ppm).sum::<i64>() / zones.len() as i64;
    Some(spread(&mut times.total, tier, period_ms, down_ppm))
}

/// Adds a period to its buckets, and returns its downtime.
fn spread(cells: &mut Vec<TimeCell>, tier: Tier, period_ms: &Range<i64>, down_ppm: i64) -> i64 {
    let width_ms = tier.width_us / 1_000;
    let mut sum_ms = 0;
    for index in period_ms.start / width_ms..=(period_ms.end - 1) / width_ms {
        let start_ms = index * width_ms;
        let watched_ms = period_ms.end.min(start_ms + width_ms) - period_ms.start.max(start_ms);
        let down_ms = (watched_ms * down_ppm + WHOLE_PPM / 2) / WHOLE_PPM;
        sum_ms += down_ms;
        match cells.last_mut().filter(|cell| cell.index == index) {
            Some(cell) => {
                cell.watched_ms += watched_ms;
                cell.down_ms += down_ms;
            }
            None => cells.push(TimeCell { index, watched_ms, down_ms }),
        }
    }
    sum_ms
}

#[cfg(test)]
mod tests {
    use probity_proto::times::SECOND_US;

    use super::Outcome::{Bad, Good};
    use super::*;

    /// Runs every 5 s, from the first second to the last.
    fn streak<'a>(names: [&'a [u8]; 2], outcome: Outcome, runs_s: [i64; 2]) -> Streak<'a> {
        let [prober, zone] = names;
        let [from_us, last_us] = runs_s.map(|s| s * SECOND_US);
        let runs = 1 + runs_s[1].abs_diff(runs_s[0]) / 5;
        let until_us = last_us + 5 * SECOND_US;
        Streak {
            prober,
            label: zone,
            zone,
            outcome,
            runs,
            is_dense: false,
            from_us,
            last_us,
            until_us,
        }
    }

    /// One prober. Each streak has its outcome and its seconds.
    fn record_of(streaks: &[(Outcome, i64, i64)]) -> OpenHistoryRecord {
        let mut latest = Latest::default();
        for &(outcome, from_s, until_s) in streaks {
            latest.add(streak([b"a", b"eu"], outcome, [from_s, until_s - 5]));
        }
        OpenHistoryRecord { timeline: latest.write(), ..OpenHistoryRecord::default() }
    }

    fn with(mut record: OpenHistoryRecord, streak: Streak<'_>) -> OpenHistoryRecord {
        let mut latest = Latest::read(&record.timeline);
        latest.add(streak);
        record.timeline = latest.write();
        record
    }

    fn settled(record: OpenHistoryRecord, until_us: i64) -> OpenHistoryRecord {
        let mut state = State::new();
        state.open_history.put(record);
        settle(&mut state, "", until_us);
        state.open_history.get("").expect("the record").clone()
    }

    #[test]
    fn gap_is_read_once_wherever_the_streaks_are_settled() {
        for settled_s in [0, 50, 100, 120, 150, 300] {
            let record = record_of(&[(Bad, 10, 100), (Bad, 150, 200)]);

            let record = settled(record, settled_s * SECOND_US);

            let gap = DownSpan { from_ms: 100_000, until_ms: 150_000, down_ms: 0 };
            assert_eq!(read_open(&record, Tier::HOURS, HOUR_US).gaps, [gap], "{settled_s}");
        }
    }

    #[test]
    fn end_is_unseen_if_no_good_run_follows_within_two_intervals() {
        for (case, next, expected) in [
            ("next run", (Good, 100, 200), &[][..]),
            ("one missing run", (Good, 105, 200), &[]),
            ("restart", (Good, 150, 200), &[100_000]),
            ("long stop", (Good, 5_000, 5_100), &[100_000]),
        ] {
            for settled_s in [0, 50, 100, 120, 6_000] {
                let record = settled(record_of(&[(Bad, 10, 100), next]), settled_s * SECOND_US);

                let times = read_open(&record, Tier::HOURS, 2 * HOUR_US);

                let ends = Vec::from_iter(times.unseen_ends.iter().map(|span| span.until_ms));
                assert_eq!(ends, expected, "{case}, settled until {settled_s} s");
            }
        }
    }

    #[test]
    fn long_gap_is_not_stored() {
        let record = settled(record_of(&[(Bad, 10, 100), (Bad, 4_000, 5_000)]), 2 * HOUR_US);

        assert_eq!(read_open(&record, Tier::HOURS, 2 * HOUR_US).gaps, []);
    }

    #[test]
    fn outage_begins_with_one_bad_run_before_a_restart() {
        let record = record_of(&[(Good, 0, 100), (Bad, 100, 105), (Bad, 160, 200)]);

        let times = read_open(&record, Tier::HOURS, HOUR_US);

        assert_eq!(times.outages[0].from_ms, 100_000);
        assert_eq!(times.gaps, [DownSpan { from_ms: 105_000, until_ms: 160_000, down_ms: 0 }]);
    }

    #[test]
    fn one_bad_run_in_each_zone_is_not_an_outage() {
        let mut record = record_of(&[(Good, 0, 100), (Bad, 100, 105), (Good, 105, 200)]);
        for (outcome, runs_s) in [(Good, [2, 97]), (Bad, [102, 102]), (Good, [107, 197])] {
            record = with(record, streak([b"b", b"us"], outcome, runs_s));
        }

        assert_eq!(read_open(&record, Tier::HOURS, HOUR_US).outages, []);
    }

    #[test]
    fn outage_is_full_only_while_all_zones_fail() {
        let mut record = record_of(&[(Bad, 0, 100), (Good, 100, 300)]);
        for (outcome, runs_s) in [(Good, [0, 75]), (Bad, [80, 195]), (Good, [200, 295])] {
            record = with(record, streak([b"b", b"us"], outcome, runs_s));
        }

        let times = read_open(&record, Tier::HOURS, HOUR_US);

        assert_eq!(times.outages, [DownSpan { from_ms: 0, until_ms: 200_000, down_ms: 110_000 }]);
        let partial = times.partial.iter().map(|span| [span.from_ms, span.until_ms]);
        assert_eq!(Vec::from_iter(partial), [[0, 80_000], [100_000, 200_000]]);
    }

    #[test]
    fn zone_that_returns_with_a_good_run_keeps_an_outage_partial() {
        for (outcome, expected) in [(Good, &[[10_000, 100_000]][..]), (Bad, &[])] {
            let record = record_of(&[(Bad, 10, 100)]);
            let record = with(record, streak([b"b", b"us"], outcome, [50, 95]));

            let times = read_open(&record, Tier::HOURS, HOUR_US);

            let partial = times.partial.iter().map(|span| [span.from_ms, span.until_ms]);
            assert_eq!(Vec::from_iter(partial), expected);
        }
    }

    #[test]
    fn only_a_good_run_of_another_zone_makes_a_gap_partial() {
        for (outcome, expected) in [(Good, true), (Bad, false)] {
            let record = record_of(&[(Bad, 10, 100), (Bad, 150, 200)]);
            let record = with(record, streak([b"b", b"us"], outcome, [140, 140]));

            let times = read_open(&record, Tier::HOURS, HOUR_US);

            assert_eq!(!times.partial.is_empty(), expected, "{outcome:?}");
        }
    }

    #[test]
    fn silent_zone_keeps_an_outage_partial_only_if_it_has_worked_in_it() {
        for (last_good_s, expected) in [(50, [10_000, 100_000]), (8, [10_000, 13_000])] {
            let record = record_of(&[(Bad, 10, 100)]);
            let record = with(record, streak([b"b", b"us"], Good, [0, last_good_s]));

            let times = read_open(&record, Tier::HOURS, HOUR_US);

            let partial = times.partial.iter().map(|span| [span.from_ms, span.until_ms]);
            assert_eq!(Vec::from_iter(partial), [expected]);
        }
    }

    #[test]
    fn outage_is_ongoing_until_a_good_run_or_a_long_silence() {
        let failing = record_of(&[(Bad, 10, 100)]);
        let recovered = record_of(&[(Bad, 10, 100), (Good, 100, 105)]);
        for (record, now_s, expected) in [
            (&failing, 98, true),
            (&failing, 110, true),
            (&failing, 300, true),
            (&failing, 4_000, false),
            (&recovered, 102, false),
        ] {
            let times = read_open(record, Tier::HOURS, now_s * SECOND_US);

            assert_eq!(times.is_ongoing, expected, "at {now_s} s");
        }
    }

    #[test]
    fn first_run_after_a_restart_or_an_edit_decides_whether_the_outage_lasts() {
        for (case, prober, zone, outcome, runs_s, expected) in [
            ("restart", b"a", b"eu", Bad, [115, 115], (true, 117)),
            ("long restart", b"a", b"eu", Bad, [900, 900], (true, 902)),
            ("recovery in a restart", b"a", b"eu", Good, [115, 115], (false, 100)),
            ("new prober fails", b"b", b"eu", Bad, [100, 100], (true, 102)),
            ("new prober succeeds", b"b", b"eu", Good, [100, 100], (false, 100)),
            ("good zone reports first", b"b", b"us", Good, [900, 900], (true, 100)),
            ("only a good zone is left", b"b", b"us", Good, [0, 300], (false, 100)),
        ] {
            let record =
                with(record_of(&[(Bad, 10, 100)]), streak([prober, zone], outcome, runs_s));

            let times = read_open(&record, Tier::HOURS, (runs_s[1] + 2) * SECOND_US);

            let end_s = times.outages.last().expect("an outage").until_ms / 1_000;
            assert_eq!((times.is_ongoing, end_s), expected, "{case}");
        }
    }

    #[test]
    fn single_bad_run_after_a_recovery_does_not_resume_the_outage() {
        let record = record_of(&[(Bad, 10, 100), (Good, 100, 105), (Bad, 120, 125)]);

        let times = read_open(&record, Tier::HOURS, 122 * SECOND_US);

        assert_eq!((times.is_ongoing, times.outages.len()), (false, 1));
    }
}
