//! Keeps the settled streaks of a check for as long as a text or a chart needs them: those around
//! its stored episodes, and those of its latest runs.

use std::ops::Range;

use probity_evaluator::periods::union;
use probity_evaluator::series::RUNS_MAX;
use probity_proto::check::CheckName;
use probity_proto::key;
use probity_proto::times::MINUTE_US;
use probity_proto::v1::{EpisodeRecord, PastRunsRecord, TimeRange};

use super::recorded;
use super::streaks::{self, Latest, Outcome, Streak};
use crate::state::alert_source::AlertSource;
use crate::state::{State, slos};

/// How many settled streaks a check keeps beside those of the failures that are over. So a later
/// failure does not change what was said about an earlier one.
const OPEN_MAX: usize = 256;
/// How many it keeps in all. The oldest ones go first.
const STREAKS_MAX: usize = 4_096;
/// A failure that began longer than this before that of an alert is a problem of its own.
pub(crate) const REACH_US: i64 = 15 * MINUTE_US;

/// From the first bad run that an episode has counted until its failure was over. `None` if it is
/// not about runs.
pub(crate) fn time_of(episode: &EpisodeRecord) -> Option<Range<i64>> {
    let first = episode.earlier_outages.first().or(episode.outage.as_ref())?;
    let mut ends = [episode.over_at_us, episode.resolved_at_us].into_iter();
    let end_us = ends.find(|at_us| *at_us != 0 && !episode.calming);
    Some(first.first_us..end_us.map_or(i64::MAX, |at_us| at_us + 1))
}

/// The times whose streaks the episodes of a source need.
fn times_of(state: &State, namespace: &str, source: &str) -> Vec<Range<i64>> {
    let episodes = state.episodes.prefix(&key::prefix(&[namespace, source]));
    episodes.filter_map(time_of).map(|time| time.start - REACH_US..time.end).collect()
}

/// The times whose streaks the alerts of a check need, and those of its probe's SLOs.
fn alerted_us(state: &State, name: &CheckName<'_>) -> [Vec<Range<i64>>; 2] {
    let CheckName { namespace, probe, target } = *name;
    let slos = slos::of_probe(state, namespace, probe);
    [
        times_of(state, namespace, &AlertSource::Probe { probe, target }.to_string()),
        slos.flat_map(|(slo, _)| times_of(state, namespace, &slo.name)).collect(),
    ]
}

/// The times whose streaks a check needs.
fn needed_us(state: &State, check: &str) -> Vec<Range<i64>> {
    let Some(name) = CheckName::parse(check) else { return Vec::new() };
    let mut times = alerted_us(state, &name).concat();
    if let Some(check) = state.checks.get(check) {
        let series_us = check.interval_us.saturating_mul(RUNS_MAX as u64);
        times.push(state.now().saturating_sub_unsigned(series_us)..i64::MAX);
    }
    times
}

/// The times of the failures that are over, and whose texts read the streaks of a check.
fn over_us(state: &State, check: &str) -> Vec<Range<i64>> {
    let Some(name) = CheckName::parse(check) else { return Vec::new() };
    let [mut times, of_slos] = alerted_us(state, &name);
    if recorded::checks_of_budget(state, name.namespace, name.probe).is_some() {
        times.extend(of_slos);
    }
    times.retain(|time| time.end != i64::MAX);
    union(times)
}

/// Whether one of `times` reaches into the time from `from_us` to `until_us`.
fn touches(times: &[Range<i64>], from_us: i64, until_us: i64) -> bool {
    times.iter().any(|time| from_us <= time.end && time.start < until_us)
}

/// Drops the oldest streaks above the limits, and returns the times that are now incomplete. Such a
/// time reaches back to the previous failure that is over, so that their number is limited too.
fn limit(streaks: &mut Vec<Streak<'_>>, over_us: &[Range<i64>]) -> Vec<Range<i64>> {
    let is_open = |streak: &Streak<'_>| !touches(over_us, streak.from_us, streak.until_us);
    let mut excess = streaks.iter().filter(|s| is_open(s)).count().saturating_sub(OPEN_MAX);
    let mut dropped = Vec::from_iter(streaks.extract_if(.., |streak| {
        let goes = excess > 0 && is_open(streak);
        excess -= usize::from(goes);
        goes
    }));
    dropped.extend(streaks.drain(..streaks.len().saturating_sub(STREAKS_MAX)));
    let lost_us = |streak: &Streak<'_>| {
        let before = over_us.iter().rfind(|time| time.end <= streak.from_us);
        before.map_or(0, |time| time.end)..streak.until_us
    };
    dropped.iter().map(lost_us).collect()
}

/// Adds the streaks that a check has just settled, and drops those that are no longer needed.
pub(super) fn keep(state: &mut State, check: &str, settled: &[u8]) {
    let stored = state.past_runs.get(check);
    if stored.is_none() && settled.is_empty() {
        return;
    }
    let needed = needed_us(state, check);
    let old = streaks::read(stored.map_or(&[], |record| &record.streaks));
    let mut kept = Vec::from_iter(old.chain(streaks::read(settled)));
    kept.retain(|streak| touches(&needed, streak.from_us, streak.until_us));
    kept.sort_by_key(|streak| streak.until_us);
    let lost_before = stored.iter().flat_map(|record| &record.lost);
    let mut lost = Vec::from_iter(lost_before.map(|time| time.from_us..time.until_us));
    if kept.len() > OPEN_MAX {
        lost.extend(limit(&mut kept, &over_us(state, check)));
    }
    lost.retain(|time| touches(&needed, time.start, time.end));
    let open = state.open_history.get(check).map(|record| Latest::read(&record.timeline).streaks);
    if kept.iter().chain(open.iter().flatten()).all(|streak| streak.outcome == Outcome::Good) {
        kept.clear();
    }
    let to_record = |time: Range<i64>| TimeRange { from_us: time.start, until_us: time.end };
    let record = PastRunsRecord {
        check: check.to_owned(),
        streaks: streaks::write(&kept),
        lost: union(lost).into_iter().map(to_record).collect(),
    };
    if record.streaks.is_empty() {
        state.past_runs.remove(check);
    } else if stored != Some(&record) {
        state.past_runs.put(record);
    }
}

/// Drops the streaks of deleted checks that no episode needs. The sweep visits the other checks.
pub(super) fn prune_deleted(state: &mut State) {
    let deleted = state.past_runs.iter().filter(|record| !state.open_history.holds(&record.check));
    for check in Vec::from_iter(deleted.map(|record| record.check.clone())) {
        keep(state, &check, &[]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One streak for each microsecond, from 1 on.
    fn streaks(count: usize) -> Vec<Streak<'static>> {
        let streak = |at_us| Streak {
            prober: b"a",
            label: b"",
            zone: b"",
            outcome: Outcome::Bad,
            runs: 1,
            is_dense: false,
            from_us: at_us,
            last_us: at_us,
            until_us: at_us + 1,
        };
        (1..=count as i64).map(streak).collect()
    }

    #[test]
    fn streaks_of_a_failure_that_is_over_stay_while_later_ones_go() {
        let mut kept = streaks(100 + OPEN_MAX + 2);

        let lost = union(limit(&mut kept, &[1..50, 50..100]));

        assert_eq!(kept.len(), 100 + OPEN_MAX);
        assert_eq!([kept[99].from_us, kept[100].from_us], [100, 103]);
        assert_eq!(lost, Vec::from_iter(Some(100..103)));
    }

    #[test]
    fn oldest_failure_loses_its_streaks_at_the_limit_of_the_check() {
        let mut kept = streaks(STREAKS_MAX + 3);

        let lost = union(limit(&mut kept, &[1..50, 50..1 << 20]));

        assert_eq!((kept.len(), kept[0].from_us), (STREAKS_MAX, 4));
        assert_eq!(lost, Vec::from_iter(Some(0..4)));
    }
}
