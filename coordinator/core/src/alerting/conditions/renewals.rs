//! Gives an open alert a new episode when it stands for failures that nobody was notified of.
//!
//! An alert can stay open for hours. Meanwhile a further target can fail, an acknowledged outage
//! can recover and return, or a partial one can become full. An update of the old episode would
//! wake nobody. A burn alert is renewed only if these failures alone would fire it.

use std::collections::BTreeSet;

use probity_proto::bugs::{self, Bug};
use probity_proto::key;
use probity_proto::v1::*;

use super::evidence;
use super::slo_alerts::failures::{self, Judged};
use crate::alerting::alerts::decisions;
use crate::alerting::alerts::episodes::Found;
use crate::alerting::alerts::failure::HasFailure;
use crate::alerting::conditions::firing;
use crate::alerting::outages::worsening::{self, stands_for};
use crate::alerting::outages::{self, subjects};
use crate::checks;
use crate::slo::buckets::scaled;
use crate::state::{Rule, State};
use crate::table::{Key, path_key};

/// An alert of a probe is renewed after this many bad runs. One is enough for a job.
const RENEWED_RUNS: u64 = 2;

/// Examines the outages with these keys, and the burn alerts that this command has evaluated.
pub(crate) fn update(state: &mut State, keys: &BTreeSet<Key>) {
    for key in keys {
        follow_check(state, key);
    }
    for id in state.current.episodes.clone() {
        if !outages::is_new(state, &id) {
            follow_burn(state, &id);
        }
    }
}

/// Notes which failures a new episode is about. Call this before it joins its outages.
pub(crate) fn classify(state: &mut State, id: &str) {
    if state.episodes.get(id).is_some_and(|episode| is_echo(state, episode)) {
        decisions::mark_echo(state, id);
    }
    date_further_targets(state, id);
}

/// Examines the outage of a check after new results.
fn follow_check(state: &mut State, key: &Key) {
    worsening::follow_results(state, key);
    let Some(outage) = state.outages.get(key) else { return };
    let job = subjects::check(state, subjects::of(outage)).and_then(checks::push_spec);
    let needed = if job.is_some() { 1 } else { RENEWED_RUNS };
    let Some(runs) = outage.runs.filter(|r| r.bad >= needed && r.good_after == 0) else {
        return;
    };
    let episodes = outage.episodes.iter().filter_map(|id| state.episodes.get(id));
    let outdated = episodes
        .filter(|e| e.is_ongoing() && !stands_for(e, outage) && subjects::burn(e).is_none());
    for old in outdated.cloned().collect::<Vec<_>>() {
        let found = Found { evidence: evidence::renewed(state, &old), outage: Some(runs) };
        renew(state, &old, found, runs.first_us);
    }
}

/// Examines a burn alert after its rule was evaluated.
fn follow_burn(state: &mut State, id: &str) {
    let Some(episode) = state.episodes.get(id).filter(|e| e.resolved_at_us == 0).cloned() else {
        return;
    };
    if subjects::burn(&episode).is_none() {
        return;
    }
    worsening::follow_points(state, &episode);
    worsening::join_first_round(state, &episode);
    if episode.is_echo && episode.is_ongoing() {
        if !is_echo(state, &episode) {
            decisions::end_echo(state, id);
            state.current.recheck_source(&episode.namespace, &episode.slo);
        }
        return;
    }
    let Some(judged) = Judged::of(state, &episode) else { return };
    if !judged.is_firing() || bugs::is_active(Bug::BurnNeverRenewed) {
        return;
    }
    let new = Unreported::of(state, &episode, &judged);
    let since_us = if episode.is_over() {
        episode.outage.map(|runs| runs.last_us)
    } else {
        let own = || subjects::outages_of(state, &episode);
        let is_outdated = own().all(|outage| !stands_for(&episode, outage));
        let notified_us = own().map(|outage| outage.notified_until_us).max();
        notified_us.filter(|at| is_outdated && *at != 0 && !begins_after(state, &episode, *at))
    };
    if new.bad < judged.bad_needed() && !since_us.is_some_and(|at| judged.fires_since(state, at)) {
        return;
    }
    let runs = since_us.and_then(|at| runs_since(state, &episode, &judged, at));
    let Some(runs) = runs.or(episode.outage.filter(|_| since_us.is_none())) else { return };
    let found = evidence::of_burn(state, &judged.alert, &judged.spec, &judged.rule, Some(runs));
    renew(state, &episode, found, new.onset_us.unwrap_or(runs.first_us));
}

/// Whether an episode has only the failures from `at_us` on. Their outages can be over, while an
/// older one that it never joined is still recovering.
fn begins_after(state: &State, episode: &EpisodeRecord, at_us: i64) -> bool {
    state.follows(Rule::SingleRenewal) && episode.outage.is_some_and(|runs| runs.first_us >= at_us)
}

/// The present failure of a burn alert, from `since_us`. The ledger has counts only for its whole
/// period, so those of a part come from the outages of the checks.
fn runs_since(
    state: &State,
    episode: &EpisodeRecord,
    judged: &Judged,
    since_us: i64,
) -> Option<BadRuns> {
    let runs = failures::after(state, judged, since_us)?;
    if runs.first_us > since_us || subjects::burn_of_runs(episode).is_none() {
        return Some(runs);
    }
    let own = subjects::under_burn(state, episode).filter_map(|outage| outage.runs);
    let counted: u64 = own.filter(|own| own.first_us >= since_us).map(|own| own.bad).sum();
    let bad = counted.min(runs.bad).max(1);
    Some(BadRuns { bad, good_between: scaled(runs.good_between, bad, runs.bad.max(1)), ..runs })
}

/// The failures of a burn alert's checks that some episodes do not stand for.
struct Unreported {
    /// The bad runs within the rule's long window.
    bad: u64,
    /// When the check with the most bad runs began to fail.
    onset_us: Option<i64>,
}

impl Unreported {
    fn of(state: &State, episode: &EpisodeRecord, judged: &Judged) -> Unreported {
        let outages = subjects::under_burn(state, episode).filter(|o| !stands_for(episode, o));
        Unreported::sum(state, outages, judged)
    }

    fn sum<'a>(
        state: &State,
        outages: impl Iterator<Item = &'a OutageRecord>,
        judged: &Judged,
    ) -> Unreported {
        let all: Vec<BadRuns> = outages.filter_map(|outage| outage.runs).collect();
        let long_us = judged.rule.long_us;
        let within =
            |r: &BadRuns| scaled(r.bad, long_us, state.now().abs_diff(r.first_us).max(long_us));
        let onset_us = all.iter().max_by_key(|runs| runs.bad).map(|runs| runs.first_us);
        Unreported { bad: all.iter().map(within).sum(), onset_us }
    }
}

/// A new burn alert is about the targets that have caused most of it. If those had no alert so far,
/// an acknowledgement of the others must not cover it.
fn date_further_targets(state: &mut State, id: &str) {
    let Some(episode) = state.episodes.get(id).filter(|e| e.onset_us == 0 && !e.is_echo) else {
        return;
    };
    let Some(judged) = Judged::of(state, episode) else { return };
    let is_new = |outage: &&OutageRecord| subjects::present_episodes(state, outage).count() == 0;
    let new = Unreported::sum(state, subjects::under_burn(state, episode).filter(is_new), &judged);
    if new.bad >= judged.bad_needed() / 2
        && !subjects::under_burn(state, episode).all(|outage| is_new(&outage))
        && let Some(onset_us) = new.onset_us
    {
        decisions::date_onset(state, id, onset_us);
    }
}

/// Whether a burn alert fires only because its windows hold an outage that is over, and that an
/// alert of its SLO has reported.
fn is_echo(state: &State, episode: &EpisodeRecord) -> bool {
    let Some(judged) = Judged::of(state, episode) else { return false };
    let own = || state.episodes.prefix(&key::prefix(&[&episode.namespace, &episode.slo]));
    let earlier = || own().filter(|other| other.number < episode.number && !other.is_echo);
    if earlier().any(|other| !other.is_over()) {
        return false;
    }
    let reported = earlier().filter(|past| {
        past.ending() == Ending::Recovered
            && past.rehearsal.is_none()
            && (past.is_urgent() || !episode.is_urgent())
    });
    let failed_us = reported.filter_map(|past| past.outage).map(|runs| runs.last_us).max();
    let Some(since_us) = failed_us.filter(|at| state.now() - at < judged.rule.long_us as i64)
    else {
        return false;
    };
    let is_later = |o: &&OutageRecord| o.runs.is_some_and(|runs| runs.first_us > since_us);
    let later = subjects::under_burn(state, episode).filter(is_later);
    episode.onset_us == 0
        && Unreported::sum(state, later, &judged).bad < judged.bad_needed()
        && !judged.fires_since(state, since_us)
}

fn renew(state: &mut State, old: &EpisodeRecord, found: Found, onset_us: i64) {
    let alert = state.alerts.get(&path_key([&old.namespace, &old.slo, &old.rule]));
    let Some(alert) = alert.filter(|alert| alert.episode == old.id).cloned() else { return };
    let id = firing::replace(state, alert, Ending::Replaced, found);
    decisions::mark_renewed(state, &id, onset_us);
}
