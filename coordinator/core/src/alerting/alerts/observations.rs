//! The transitions that add to an episode what is seen of its failure: runs, looks, blind checks.
//!
//! All do nothing if the episode is gone.

use probity_proto::bugs::{self, Bug};
use probity_proto::reason::Class;
use probity_proto::v1::alert_evidence::Problem;
use probity_proto::v1::*;

use super::episodes::Found;
use super::permit::{self, episodes_mut};
use crate::alerting::HasSource;
use crate::checks::assign::SlotSpan;
use crate::slo::bad_runs;
use crate::state::State;
use crate::state::episode_index::EpisodeIndex;

/// An alert names this many of its blind checks, or of its lost or unrouted pages.
pub(crate) const EXAMPLES_MAX: usize = 3;
/// A notice names this many of the checks for which a zone does not count.
pub(crate) const NAMED_MAX: usize = 10;

/// Counts the runs of `span`, unless the failure is over. An episode that a move has left behind
/// counts them with its copy.
pub(crate) fn count_runs(state: &mut State, id: &str, span: &SlotSpan<'_>, class: Class) {
    let is_closed = state.episodes.get(id).is_some_and(|episode| episode.over_at_us != 0);
    if class == Class::Missed || is_closed && !bugs::is_active(Bug::ClosedIncidentGrows) {
        return;
    }
    let Some(episode) = episodes_mut(state).get_mut(id) else { return };
    if let Some(newest) = &mut episode.outage {
        bad_runs::count_with_recurrences(&mut episode.earlier_outages, newest, span, class);
    }
    if !episode.predecessor.is_empty() {
        let left_behind = episode.predecessor.clone();
        count_runs(state, &left_behind, span, class);
    }
}

/// Replaces the newest period of failure with `periods`, which are sorted by age.
pub(crate) fn update_periods(state: &mut State, id: &str, mut periods: Vec<BadRuns>) {
    let left_behind = state.episodes.get(id).map(|episode| episode.predecessor.clone());
    if let Some(left_behind) = left_behind.filter(|other| !other.is_empty()) {
        update_periods(state, &left_behind, periods.clone());
    }
    let Some(episode) = episodes_mut(state).get_mut(id) else { return };
    episode.outage = periods.pop();
    episode.earlier_outages.extend(periods);
    bad_runs::limit(&mut episode.earlier_outages);
}

/// Extends the newest period of failure to runs that were reported late.
pub(crate) fn add_late_runs(state: &mut State, id: &str, late: BadRuns) {
    let Some(episode) = episodes_mut(state).get_mut(id) else { return };
    if let Some(runs) = &mut episode.outage
        && late.last_us - runs.last_us >= runs.interval_us as i64
    {
        let first_us = runs.first_us.min(late.first_us);
        *runs = BadRuns { first_us, bad: runs.bad.max(late.bad), ..late };
    }
}

/// Stores all that is known of a failure that was over when it was reported.
pub(crate) fn describe_late_outage(state: &mut State, id: &str, found: Found) {
    permit::reindex(state, id, |episode| {
        episode.reported_late = true;
        episode.outage = found.outage;
        episode.evidence = Some(found.evidence);
    });
}

/// Keeps the second looks at `target`, if the evidence is about that target.
pub(crate) fn keep_looks(
    state: &mut State,
    id: &str,
    target: &str,
    looks: &[ProberLook],
    good_zones: &[String],
) {
    let Some(episode) = episodes_mut(state).get_mut(id) else { return };
    let observed = episode.evidence.as_mut().and_then(|evidence| evidence.observed.as_mut());
    if let Some(observed) = observed.filter(|observed| observed.target == target) {
        observed.looks = looks.to_vec();
        observed.good_zones = good_zones.to_vec();
    }
}

/// Adds a blind check to an alert that now stands for `checks` of them.
pub(crate) fn add_blind_check(state: &mut State, id: &str, blind: &BlindCheckRecord, checks: u64) {
    let Some(episode) = episodes_mut(state).get_mut(id) else { return };
    if let Some(Problem::Blind(reported)) =
        episode.evidence.as_mut().and_then(|e| e.problem.as_mut())
    {
        reported.checks = reported.checks.max(checks);
        if reported.examples.len() < EXAMPLES_MAX {
            reported.examples.push(BlindCheckRecord { alerts: Vec::new(), ..blind.clone() });
        }
    }
}

/// Adds the episode `page` to the alert about a receiver that has not got it.
pub(crate) fn add_lost_page(state: &mut State, id: &str, page: &str) {
    let evidence = episodes_mut(state).get_mut(id).and_then(|episode| episode.evidence.as_mut());
    if let Some(Problem::LostPages(lost)) = evidence.and_then(|e| e.problem.as_mut())
        && !lost.episodes.iter().any(|named| named == page)
    {
        lost.count += 1;
        if lost.episodes.len() < EXAMPLES_MAX {
            lost.episodes.push(page.to_owned());
        }
    }
}

/// Gives each episode today's form. `convert` must not change what the episode says.
pub(crate) fn migrate_all(state: &mut State, convert: impl Fn(&mut EpisodeRecord)) {
    episodes_mut(state).rewrite(convert);
    state.index.episodes = EpisodeIndex::default();
    state.episodes.iter().for_each(|episode| state.index.episodes.add(episode));
}

/// Gives an episode of 0.1.0 its typed form. `timeline` is for one that has only texts.
pub(crate) fn convert_to_facts(
    state: &mut State,
    id: &str,
    runs: Option<BadRuns>,
    timeline: Vec<EpisodeEvent>,
) {
    let Some(episode) = episodes_mut(state).get_mut(id) else { return };
    episode.source = Some(episode.source().record());
    episode.outage = runs;
    if episode.evidence.is_none() {
        episode.timeline = timeline;
        return;
    }
    episode.summary.clear();
    for name in std::mem::take(&mut episode.written_for_older) {
        episode.annotations.remove(&name);
    }
}

/// Replaces the list of the checks for which a zone does not count.
pub(crate) fn set_uncounted_checks(state: &mut State, id: &str, notice: UncountedZone) {
    if let Some(evidence) = episodes_mut(state).get_mut(id).and_then(|e| e.evidence.as_mut()) {
        evidence.problem = Some(Problem::UncountedZone(notice));
    }
}

/// Adds a check to the notice about a zone that does not count for it.
pub(crate) fn add_uncounted_check(state: &mut State, id: &str, example: uncounted_zone::Example) {
    let is_later = state.episodes.get(id).is_some_and(|episode| episode.fired_at_us < state.now());
    let evidence = episodes_mut(state).get_mut(id).and_then(|episode| episode.evidence.as_mut());
    if let Some(Problem::UncountedZone(reported)) = evidence.and_then(|e| e.problem.as_mut()) {
        reported.checks += 1;
        reported.namespace_checks = 0;
        if is_later {
            reported.has_additions = true;
            reported.examples.retain(|known| *known != example);
            reported.examples.insert(0, example);
            reported.examples.truncate(NAMED_MAX);
        } else if reported.examples.len() < NAMED_MAX && !reported.examples.contains(&example) {
            reported.examples.push(example);
        }
    }
}
