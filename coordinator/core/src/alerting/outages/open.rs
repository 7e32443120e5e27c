//! Reads which alerts about the runs of a check are still open, and when their pages can close.
//!
//! An alert is open until its outage is over. That includes the recovery period after a `downFor`
//! alert has resolved, and excludes the time in which only the budget of a burn alert recovers.
//! No decision reads this module.

use probity_proto::key;
use probity_proto::v1::*;

use super::{ending, subjects};
use crate::alerting::alerts::failure::HasFailure;
use crate::history::recorded::{self, Failing};
use crate::state::State;

/// An open alert about the bad or slow runs of a check.
#[derive(Debug, Clone, Copy)]
pub struct OpenAlert<'a> {
    /// Its episode.
    pub episode: &'a EpisodeRecord,
    /// Only if the alert covers several targets, and this one has recovered: its last bad run.
    pub recovered_after_us: Option<i64>,
}

/// The open alerts of a check. A burn alert can occur twice: for bad runs, and for slow ones.
pub fn of_check<'a>(state: &'a State, check: &CheckRecord) -> Vec<OpenAlert<'a>> {
    let mut alerts = Vec::new();
    if state.outages.is_empty() {
        return alerts;
    }
    let prefix = key::prefix(&[&check.namespace, &check.probe, &check.target_key]);
    let outages = state.outages.prefix(&prefix);
    for outage in outages.filter(|outage| subjects::of(outage).kind() == SubjectKind::Check) {
        let episodes = outage.episodes.iter().filter_map(|id| state.episodes.get(id));
        for episode in episodes.filter(|episode| !episode.is_over()) {
            let is_shared = !check.target_key.is_empty() && subjects::burn(episode).is_some();
            let recovered_after_us =
                if is_shared { recovered_after_us(state, check, outage) } else { None };
            alerts.push(OpenAlert { episode, recovered_after_us });
        }
    }
    alerts
}

/// The last bad run of a check whose latest period is over. The counts of its outage stand in if no
/// period is recorded.
fn recovered_after_us(state: &State, check: &CheckRecord, outage: &OutageRecord) -> Option<i64> {
    let failing = match subjects::of(outage).limit_us {
        0 => Failing::Bad,
        limit_us => Failing::Slow(limit_us),
    };
    let run_history =
        recorded::read(state, &check.check, &(0..i64::MAX), failing, check.interval_us).run_history;
    let Some(period) = run_history.periods().pop() else {
        let last_bad_us = outage.runs.map_or(0, |runs| runs.last_us);
        return ending::has_recovered(state, outage).then_some(last_bad_us);
    };
    let goes_on = period.good_us.is_none()
        || run_history.keeps_failing(&period)
        || ending::looks_fail(state, outage);
    (!goes_on).then_some(period.last_bad_us)
}

/// The earliest time at which the page of an episode closes. `None` if its runs still fail, if it
/// has closed, or if only its rule keeps it open.
pub fn closes_at_us(state: &State, episode: &EpisodeRecord) -> Option<i64> {
    if episode.is_over() {
        return None;
    }
    let ends = subjects::outages_of(state, episode).map(|o| ending::earliest_end_us(state, o));
    let ends: Vec<i64> = ends.collect::<Option<_>>()?;
    ends.into_iter().max().filter(|at_us| *at_us > state.now())
}
