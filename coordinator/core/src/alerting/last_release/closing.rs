//! Decides when the failure behind an episode is over. An incident closes with its last failure.
//!
//! A failure is over after a calm time of good results. So a `downFor` alert keeps its incident
//! open after it has resolved, and a flapping service stays one incident. A burn alert lets its
//! incident close while it still fires (`slo_alerts/renewal.rs`).

use probity_proto::times::MINUTE_US;
use probity_proto::v1::*;

use super::rows;
use crate::alerting::incidents::topics;
use crate::alerting::{HasSource, outage};
use crate::state::State;
use crate::table::pair_prefix;

const CALM_INTERVALS: i64 = 30;
const CALM_MAX_US: i64 = 3 * MINUTE_US;
/// A resolved alert waits at most this long. Failures that fire no alert must not keep a page open.
const WAIT_MAX_US: i64 = 30 * MINUTE_US;
/// After a storm, the episodes are examined at most this often.
const PAUSE_US: i64 = 1_000_000;

/// How long the results must be good to end the failure of an episode.
pub(crate) fn calm_us(episode: &EpisodeRecord) -> i64 {
    match episode.outage.map_or(0, |runs| runs.interval_us as i64) {
        0 => CALM_MAX_US,
        interval_us => interval_us.saturating_mul(CALM_INTERVALS).min(CALM_MAX_US),
    }
}

/// Keeps the incident of a probe's alert open, if the alert has resolved with the first good runs.
pub(crate) fn await_calm(state: &mut State, id: &str) {
    let Some(episode) = state.episodes.get_mut(id) else { return };
    if episode.ending() == Ending::Recovered && topics::ends_with_its_outage(episode) {
        episode.calming = true;
        let due_us = episode.resolved_at_us + calm_us(episode);
        state.meta_mut().calm_due_at_us = next_deadline(state).map_or(due_us, |at| at.min(due_us));
    }
}

fn next_deadline(state: &State) -> Option<i64> {
    Some(state.meta().calm_due_at_us).filter(|at| *at != 0)
}

/// Ends the failures of the resolved alerts whose calm time has passed.
pub(crate) fn update(state: &mut State) {
    let now = state.now();
    if next_deadline(state).is_none_or(|at| at > now) {
        return;
    }
    let calming = state.episodes.iter().filter(|episode| episode.calming);
    let (due, later): (Vec<_>, Vec<_>) =
        calming.map(|e| (earliest_end_us(state, e), e.id.clone())).partition(|(at, _)| *at <= now);
    let next_us = later.iter().map(|(at_us, _)| *at_us).min();
    state.meta_mut().calm_due_at_us = next_us.map_or(0, |at_us| at_us.max(now + PAUSE_US));
    for (_, id) in due {
        mark_over(state, &id);
    }
}

fn earliest_end_us(state: &State, episode: &EpisodeRecord) -> i64 {
    let end_us = match outage::checks_of(state, &episode.namespace, episode.source()).first() {
        None => state.now(),
        Some(check) if check.verdict() == Verdict::Up => {
            // An edit of the probe renews the verdict without any bad run.
            let voters = state.voters.prefix(&pair_prefix(&check.check));
            let bad_us = voters.map(|v| v.last_bad_at_us).fold(episode.resolved_at_us, i64::max);
            check.verdict_since_us.min(bad_us) + calm_us(episode)
        }
        Some(_) => state.now() + calm_us(episode) / 10,
    };
    end_us.min(episode.resolved_at_us + WAIT_MAX_US)
}

/// Records that the failure of an episode is over, and tells the people who know of it.
pub(crate) fn mark_over(state: &mut State, id: &str) {
    let now = state.now();
    let Some(episode) = state.episodes.get_mut(id) else { return };
    episode.calming = false;
    episode.over_at_us = now;
    rows::resolve(state, id);
}
