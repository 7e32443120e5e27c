//! Keeps the settled streaks of a check for as long as a text or a chart needs them: those around
//! its stored episodes, and those of its latest runs.

use std::ops::Range;

use probity_evaluator::series::RUNS_MAX;
use probity_proto::check::CheckName;
use probity_proto::key;
use probity_proto::times::MINUTE_US;
use probity_proto::v1::{EpisodeRecord, PastRunsRecord};

use super::streaks::{self, Latest, Outcome, Streak};
use crate::state::alert_source::AlertSource;
use crate::state::{Rule, State, slos};

/// How many settled streaks a check keeps. The oldest ones go first.
const STREAKS_MAX: usize = 256;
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

/// The times whose streaks a check needs.
fn needed_us(state: &State, check: &str) -> Vec<Range<i64>> {
    let Some(CheckName { namespace, probe, target }) = CheckName::parse(check) else {
        return Vec::new();
    };
    let mut sources = vec![AlertSource::Probe { probe, target }.to_string()];
    sources.extend(slos::of_probe(state, namespace, probe).map(|(slo, _)| slo.name.clone()));
    let mut times = Vec::new();
    for source in &sources {
        let episodes = state.episodes.prefix(&key::prefix(&[namespace, source]));
        times.extend(episodes.filter_map(time_of).map(|time| time.start - REACH_US..time.end));
    }
    if let Some(check) = state.checks.get(check) {
        let series_us = check.interval_us.saturating_mul(RUNS_MAX as u64);
        times.push(state.now().saturating_sub_unsigned(series_us)..i64::MAX);
    }
    times
}

/// Adds the streaks that a check has just settled, and drops those that are no longer needed.
pub(super) fn keep(state: &mut State, check: &str, settled: &[u8]) {
    let stored = state.past_runs.get(check);
    if !state.follows(Rule::Periods) || stored.is_none() && settled.is_empty() {
        return;
    }
    let needed = needed_us(state, check);
    let is_needed = |streak: &Streak<'_>| {
        needed.iter().any(|time| streak.from_us <= time.end && time.start < streak.until_us)
    };
    let old = streaks::read(stored.map_or(&[], |record| &record.streaks));
    let mut kept = Vec::from_iter(old.chain(streaks::read(settled)).filter(is_needed));
    kept.sort_by_key(|streak| streak.until_us);
    let lost = kept.drain(..kept.len().saturating_sub(STREAKS_MAX)).map(|streak| streak.until_us);
    let lost_until_us = lost.fold(stored.map_or(0, |record| record.lost_until_us), i64::max);
    let open = state.open_history.get(check).map(|record| Latest::read(&record.timeline).streaks);
    if kept.iter().chain(open.iter().flatten()).all(|streak| streak.outcome == Outcome::Good) {
        kept.clear();
    }
    let record =
        PastRunsRecord { check: check.to_owned(), streaks: streaks::write(&kept), lost_until_us };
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
