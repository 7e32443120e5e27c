//! Follows which episodes stand for the present failure of an outage.
//!
//! An acknowledged outage can recover and return, and a partial one can become full. Its episodes
//! so far are then outdated, and `conditions/renewals.rs` replaces them.

use probity_proto::v1::*;

use super::{ending, results, subjects};
use crate::alerting::alerts::failure::HasFailure;
use crate::checks::verdict;
use crate::slo::bad_runs;
use crate::state::State;
use crate::table::{Key, Record};

/// A partial outage has become full after this many bad runs in a row from a quorum of probers.
const FULL_RUNS: u32 = 10;

/// Whether `episode` stands for the present failure of `outage`.
pub(crate) fn stands_for(episode: &EpisodeRecord, outage: &OutageRecord) -> bool {
    episode.number >= outage.first_episode && outage.episodes.contains(&episode.id)
}

/// Makes the episodes so far outdated. `runs` are the results of the new failure.
fn begin_again(state: &mut State, key: &str, runs: Option<BadRuns>) {
    let first_episode = state.meta().next_episode + 1;
    let Some(outage) = state.outages.get_mut(key) else { return };
    let failed_us = outage.runs.map_or(0, |old| old.last_us);
    outage.notified_until_us = runs.map_or(failed_us, |new| new.first_us);
    outage.first_episode = first_episode;
    outage.runs = runs;
    outage.is_partial = false;
}

/// An acknowledgement ends when its outage recovers.
fn end_acknowledgement(state: &mut State, key: &str) {
    let Some(outage) = state.outages.get(key) else { return };
    let is_acknowledged =
        subjects::present_episodes(state, outage).any(|e| e.acknowledgement.is_some());
    if is_acknowledged && outage.runs.is_some() && ending::has_recovered(state, outage) {
        begin_again(state, key, None);
    }
}

/// Begins a new failure in an outage that was acknowledged and has recovered, or has become full.
pub(crate) fn follow_results(state: &mut State, key: &Key) {
    end_acknowledgement(state, key);
    if let Some(runs) = state.outages.get(key).and_then(|outage| full_failure(state, outage)) {
        begin_again(state, key, Some(runs));
    }
}

/// The bad runs of a partial outage since all runs began to fail.
pub(super) fn full_failure(state: &State, outage: &OutageRecord) -> Option<BadRuns> {
    let subject = subjects::of(outage);
    if !outage.is_partial || subject.kind() != SubjectKind::Check || subject.limit_us != 0 {
        return None;
    }
    let check = subjects::check(state, subject).filter(|c| c.verdict() == Verdict::Down)?;
    let down = verdict::probers_down(state, &check.check).map(|(_, voter)| voter);
    let newest = down.max_by_key(|voter| voter.failing_since_us)?;
    if newest.bad_streak < FULL_RUNS {
        return None;
    }
    results::recent(state, subject, newest.failing_since_us).filter(|r| !bad_runs::is_partial(r))
}

/// Copies the newest period of an episode on points into its outage.
pub(crate) fn follow_points(state: &mut State, episode: &EpisodeRecord) {
    let own = subjects::outages_of(state, episode).next();
    let Some(outage) = own.filter(|o| subjects::of(o).kind() == SubjectKind::Objective) else {
        return;
    };
    // The fastest rule knows best when the failures stop.
    let episodes = outage.episodes.iter().filter_map(|id| state.episodes.get(id));
    let open = episodes.filter(|e| e.is_ongoing()).filter_map(|e| e.outage);
    let Some(runs) = open.max_by_key(|runs| (runs.last_us, runs.good_after == 0)) else { return };
    let watched_us =
        if runs.good_after == 0 { 0 } else { runs.newest_good_us - runs.first_good_us };
    let key = outage.key();
    if let Some(outage) = state.outages.get_mut(&key) {
        let is_relapse = outage.calm.is_some_and(|calm| calm.watched_us > 0) && watched_us == 0;
        outage.relapses += u32::from(is_relapse);
        outage.runs = Some(runs);
        outage.calm = Some(Calm { watched_us, ..results::calm_after(&runs) });
    }
    end_acknowledgement(state, &key);
}

/// The probers reach the targets of one failure over a whole interval, so a burn alert also stands
/// for the targets that begin to fail just after it has fired.
pub(crate) fn join_first_round(state: &mut State, episode: &EpisodeRecord) {
    let is_early = |outage: &&OutageRecord| {
        let round_end_us = |runs: BadRuns| episode.onset() + 2 * runs.interval_us as i64;
        episode.is_ongoing()
            && episode.number >= outage.first_episode
            && !outage.episodes.contains(&episode.id)
            && outage.runs.is_some_and(|runs| runs.first_us <= round_end_us(runs))
    };
    let early = subjects::under_burn(state, episode).filter(is_early);
    for key in early.map(Record::key).collect::<Vec<_>>() {
        state.outages.get_mut(&key).into_iter().for_each(|o| o.episodes.push(episode.id.clone()));
    }
}
