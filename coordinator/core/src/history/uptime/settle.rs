//! Turns the latest streaks of a check into times for each bucket, and stores the outages that the
//! evaluator finds in them.

use std::collections::BTreeMap;
use std::ops::Range;

use probity_evaluator::periods::{self, Errors, GAP_US_MAX, RunHistory};
use probity_proto::times::{HOUR_US, MINUTE_US};
use probity_proto::v1::OpenHistoryRecord;

use super::outages::Outages;
use super::times::{DownSpan, TimeCell, Times};
use crate::checks::assign::JOB;
use crate::history::coding::{put_field, take_field};
use crate::history::open::ZONES_MAX;
use crate::history::past;
use crate::history::streaks::{self, Latest, Outcome, Streak};
use crate::history::tier::Tier;
use crate::state::{Rule, State};

/// For this long and two intervals, another prober can add its results, or turn out to be sick.
const OPEN_US: i64 = 15 * MINUTE_US;
/// The outages of one check between two sweeps of a tier. Further ones are joined with the last.
const OUTAGES_MAX: usize = 100;
const WHOLE_PPM: i64 = 1_000_000;

type FindErrors = fn(&RunHistory) -> Vec<Errors>;

/// The streaks that count for the uptime, and what follows from them.
struct Counted<'a> {
    streaks: Vec<Streak<'a>>,
    /// The time for which each streak stands.
    standing: Vec<Range<i64>>,
    outages: Outages,
    /// The times of the failures that began in a maintenance window.
    planned_us: Vec<Range<i64>>,
}

impl<'a> Counted<'a> {
    fn of(latest: &Latest<'a>, find_errors: FindErrors) -> Counted<'a> {
        let mut streaks = Vec::with_capacity(latest.streaks.len());
        let mut planned_us = Vec::new();
        for streak in &latest.streaks {
            if let Some(Range { start, end }) = streak.planned_us() {
                planned_us.push(start..end);
                if end < streak.until_us {
                    let rest = Streak { from_us: end, last_us: end, runs: 1, ..*streak };
                    streaks.push(Streak { outcome: Outcome::Bad, ..rest });
                }
            } else if streak.outcome != Outcome::Excused {
                streaks.push(*streak);
            }
        }
        let (converted, _) =
            streaks::for_builder(&streaks, |outcome| outcome == Outcome::Bad, Streak::is_outage);
        let standing = periods::standing(&converted);
        // The record does not store the interval, but the latest result stands for one.
        let latest = streaks.iter().max_by_key(|streak| streak.last_us);
        let interval_us = latest.map_or(0, |streak| streak.until_us.abs_diff(streak.last_us));
        let run_history = RunHistory::of(converted, interval_us);
        // A job stays failed until it runs again, so each of its failures is an outage.
        let is_job = streaks.iter().any(|streak| streak.prober == JOB.as_bytes());
        let errors = if is_job { Vec::new() } else { find_errors(&run_history) };
        let outages = Outages::of(&run_history, &errors, &periods::union(standing.clone()));
        Counted { streaks, standing, outages, planned_us: periods::union(planned_us) }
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
    let counted = Counted::of(&latest, RunHistory::errors);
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
    let find_errors: FindErrors =
        if state.follows(Rule::ErrorRates) { RunHistory::errors } else { |_| Vec::new() };
    let Some(record) = state.open_history.get_mut(check) else { return };
    let mut latest = Latest::read(&record.timeline);
    let dropped = streaks::write(latest.streaks.iter().filter(|s| s.until_us <= dropped_until_us));
    if !latest.streaks.is_empty() && until_us > latest.settled_us {
        let counted = Counted::of(&latest, find_errors);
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
    if tiers.iter().any(|times| times.first_index().is_some()) {
        tiers.iter().for_each(|times| put_field(&mut out, &times.write()));
    }
    out.shrink_to_fit();
    out
}

/// Counts each period in which no result changes.
fn count(times: &mut Times, tier: Tier, counted: &Counted<'_>, time_us: Range<i64>) {
    let Counted { streaks, standing, outages, planned_us } = counted;
    for Range { start, end } in planned_us {
        let end_us = time_us.end.min(*end);
        let start_us = time_us.start.max(*start).max(end_us - tier.span_us_max);
        if start_us / 1_000 < end_us / 1_000 {
            spread(&mut times.maintenance, tier, &(start_us / 1_000..end_us / 1_000), 0);
        }
    }
    for errors in &outages.errors {
        if errors.time_us.start < time_us.end && time_us.start < errors.time_us.end {
            add_errors(times, errors);
        }
    }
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
            if is_gap && has_good_run {
                span.add_to(&mut times.partial, OUTAGES_MAX);
            }
            continue;
        };
        span.add_to(&mut times.outages, OUTAGES_MAX);
        if has_good_run || counted.has_silent_good_zone(pair[0], outage_us) {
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

/// Adds errors that have begun in full, because the bad runs before a pause are then dropped.
fn add_errors(times: &mut Times, errors: &Errors) {
    let span = |time_us: &Range<i64>| DownSpan {
        from_ms: time_us.start / 1_000,
        until_ms: time_us.end / 1_000,
        down_ms: 0,
    };
    let whole = span(&errors.time_us);
    whole.add_to(&mut times.outages, OUTAGES_MAX);
    // All zones can fail at once by chance, which is not a full outage.
    for time_us in periods::difference(std::slice::from_ref(&errors.time_us), &errors.lasting_us) {
        span(&time_us).add_to(&mut times.partial, OUTAGES_MAX);
    }
    let down_ms = (whole.until_ms - whole.from_ms) * errors.percent as i64 / 100;
    DownSpan { down_ms, ..whole }.append_to(&mut times.errors, OUTAGES_MAX);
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
mod tests;
