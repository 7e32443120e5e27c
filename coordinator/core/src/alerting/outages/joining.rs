//! Gives each new episode its outages. An outage opens with the first alert about its subject, and
//! later alerts about that subject join it.
//!
//! An outage is partial if at least a quarter of its runs are good.

use probity_proto::v1::*;

use super::{results, subjects, worsening};
use crate::alerting::alerts::failure::{HasFailure, TOGETHER_US};
use crate::checks;
use crate::slo::bad_runs;
use crate::state::{State, outage_key};
use crate::table::Key;

/// An outage keeps this many of its episodes. A service can flap for days.
const EPISODES_MAX: usize = 32;
/// An outage whose runs fail only in part begins as if it had recurred this often.
const PARTIAL_RECURRENCES: u32 = 2;

/// Lets a new episode join its outages. Returns the episodes that had to leave them.
pub(super) fn join(state: &mut State, id: &str) -> Vec<String> {
    let Some(episode) = state.episodes.get(id).cloned() else { return Vec::new() };
    let found = failing_subjects(state, &episode).into_iter();
    found.flat_map(|(subject, runs)| add(state, &episode, subject, runs)).collect()
}

/// The subjects of an episode, each with its results since the failure began.
fn failing_subjects(
    state: &State,
    episode: &EpisodeRecord,
) -> Vec<(OutageSubject, Option<BadRuns>)> {
    let since_us = episode.outage.map_or(episode.onset(), |runs| runs.first_us);
    let Some(burn) = subjects::burn_of_runs(episode) else {
        let subject = subjects::of_episode(episode);
        let is_check = subject.kind() == SubjectKind::Check;
        let runs = if is_check { results::recent(state, &subject, since_us) } else { None };
        return vec![(subject, runs.or(episode.outage))];
    };
    let mut limits = vec![0, burn.max_duration_us];
    limits.dedup();
    let all: Vec<OutageSubject> = checks::records_of_probe(state, &episode.namespace, &burn.probe)
        .flat_map(|check| limits.iter().map(|limit_us| subjects::of_check(check, *limit_us)))
        .collect();
    let with_runs = |subject: &OutageSubject| {
        let known = || state.outages.get(&outage_key(subject))?.runs;
        Some((subject.clone(), Some(results::recent(state, subject, since_us).or_else(known)?)))
    };
    let mut failing: Vec<_> = all.iter().filter_map(with_runs).collect();
    drop_past_targets(state, episode, &mut failing);
    keep_own_targets(state, episode, &mut failing);
    if failing.is_empty() {
        // The probers that saw the failures have handed their checks over.
        failing.extend(all.into_iter().next().map(|subject| (subject, episode.outage)));
    }
    failing
}

/// Drops the targets whose outage is over, although the windows still hold it. While a burn alert
/// is open, each failure has a record, so a further alert must not open one again.
fn drop_past_targets(
    state: &State,
    episode: &EpisodeRecord,
    failing: &mut Vec<(OutageSubject, Option<BadRuns>)>,
) {
    let is_past = |subject: &OutageSubject| {
        let was_watched = episode.onset_us != 0
            || subjects::burn_episodes(state, subject)
                .any(|other| other.slo == episode.slo && other.incident != 0);
        was_watched && !state.outages.holds(&outage_key(subject))
    };
    if !failing.iter().all(|(subject, _)| is_past(subject)) {
        failing.retain(|(subject, _)| !is_past(subject));
    }
}

/// Drops the targets that a burn alert must not stand for. Its message names no target, and goes to
/// the page of those that are known, so a target that has failed later would never ring.
fn keep_own_targets(
    state: &State,
    episode: &EpisodeRecord,
    failing: &mut Vec<(OutageSubject, Option<BadRuns>)>,
) {
    let outage = |subject: &OutageSubject| state.outages.get(&outage_key(subject));
    let is_known = |subject: &OutageSubject| {
        let mut notified =
            outage(subject).into_iter().flat_map(|o| subjects::present_episodes(state, o));
        notified.any(|earlier| earlier.is_urgent() || !episode.is_urgent())
    };
    let start_us = |subject: &OutageSubject, runs: &Option<BadRuns>| {
        outage(subject).map_or(*runs, |known| known.runs).map(|runs| runs.first_us)
    };
    // Without a start, a person has dealt with the target, and it has not failed since.
    if failing.iter().any(|(subject, runs)| start_us(subject, runs).is_some()) {
        failing.retain(|(subject, runs)| start_us(subject, runs).is_some());
    }
    let is_early = |start_us: Option<i64>| {
        start_us.is_some_and(|at_us| at_us <= episode.onset() + TOGETHER_US)
    };
    if failing.iter().any(|(subject, runs)| is_known(subject) && is_early(start_us(subject, runs)))
    {
        failing.retain(|(subject, runs)| is_known(subject) || is_early(start_us(subject, runs)));
    }
}

fn add(
    state: &mut State,
    episode: &EpisodeRecord,
    subject: OutageSubject,
    runs: Option<BadRuns>,
) -> Vec<String> {
    let known = state.outages.get(&outage_key(&subject)).cloned();
    let mut outage = known.unwrap_or(OutageRecord { subject: Some(subject), ..Default::default() });
    // A burn alert dates the failures of all its checks together, so their own records know better.
    // So does an outage that has begun again, if the episode still counts the failures before that.
    let reaches_back = runs.is_some_and(|runs| runs.first_us < outage.notified_until_us);
    let knows_better = reaches_back || subjects::burn_of_runs(episode).is_some();
    let runs = if knows_better { outage.runs.or(runs) } else { runs };
    let is_partial = runs.as_ref().is_some_and(bad_runs::is_partial)
        || super::ending::looks_fail(state, &OutageRecord { runs, ..outage.clone() });
    let is_first = subjects::present_episodes(state, &outage)
        .all(|earlier| episode.is_urgent() && !earlier.is_urgent());
    if is_first && let Some(runs) = runs {
        outage.runs = Some(runs);
        outage.calm = Some(results::recovery_after(&runs));
        outage.is_partial = is_partial;
        outage.relapses = if is_partial { PARTIAL_RECURRENCES } else { 0 };
    }
    outage.is_partial &= is_partial && worsening::full_failure(state, &outage).is_none();
    outage.episodes.push(episode.id.clone());
    let is_resolved = |id: &String| state.episodes.get(id).is_none_or(|e| e.resolved_at_us != 0);
    let oldest = outage.episodes.iter().skip(1).position(is_resolved);
    let surplus = oldest.filter(|_| outage.episodes.len() > EPISODES_MAX);
    let left = Vec::from_iter(surplus.map(|place| outage.episodes.remove(place + 1)));
    state.outages.put(outage);
    left
}

/// Takes the episodes out of an outage that have ended without a recovery, and returns them.
pub(super) fn leave(state: &mut State, key: &Key) -> Vec<String> {
    let has_left = |id: &&String| {
        state.episodes.get(id).is_none_or(|episode| {
            episode.ending() != Ending::Recovered
                || episode.rehearsal.as_ref().is_some_and(|rehearsal| rehearsal.outlasted)
        })
    };
    let all = state.outages.get(key).into_iter().flat_map(|outage| &outage.episodes);
    let left: Vec<String> = all.filter(has_left).cloned().collect();
    if !left.is_empty()
        && let Some(outage) = state.outages.get_mut(key)
    {
        outage.episodes.retain(|id| !left.contains(id));
    }
    left
}
