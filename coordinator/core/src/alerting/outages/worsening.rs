//! Gives an open alert a new episode when it stands for failures that nobody was notified of.
//!
//! An alert can stay open for hours. Meanwhile a further target can fail, an acknowledged outage
//! can recover and return, or a partial one can become full. An update of the old episode would
//! wake nobody. A burn alert is renewed only if these failures alone would fire it.

use probity_proto::bugs::{self, Bug};
use probity_proto::key;
use probity_proto::v1::*;

use super::{ending, results, subjects};
use crate::alerting::course::Course;
use crate::alerting::episodes;
use crate::alerting::evidence::{self, Found};
use crate::alerting::slo_alerts::failures::{self, Judged};
use crate::checks::verdict;
use crate::slo::bad_runs;
use crate::slo::buckets::scaled;
use crate::state::State;
use crate::table::{Key, Record, path_key};

/// A partial outage has become full after this many bad runs in a row from a quorum of probers.
const FULL_RUNS: u32 = 10;
/// An alert of a probe is renewed after this many bad runs.
const RENEWED_RUNS: u64 = 2;

/// Whether `episode` stands for the present failure of `outage`.
fn stands_for(episode: &EpisodeRecord, outage: &OutageRecord) -> bool {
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

/// Examines the outage of a check after new results.
pub(super) fn follow_check(state: &mut State, key: &Key) {
    end_acknowledgement(state, key);
    if let Some(runs) = state.outages.get(key).and_then(|outage| full_failure(state, outage)) {
        begin_again(state, key, Some(runs));
    }
    let Some(outage) = state.outages.get(key) else { return };
    let Some(runs) = outage.runs.filter(|r| r.bad >= RENEWED_RUNS && r.good_after == 0) else {
        return;
    };
    let episodes = outage.episodes.iter().filter_map(|id| state.episodes.get(id));
    let outdated =
        episodes.filter(|e| e.is_acute() && !stands_for(e, outage) && subjects::burn(e).is_none());
    for old in outdated.cloned().collect::<Vec<_>>() {
        let found =
            Found { evidence: old.evidence.clone().unwrap_or_default(), outage: Some(runs) };
        renew(state, &old, found, runs.first_us);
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

/// Examines a burn alert after its rule was evaluated.
pub(super) fn follow_burn(state: &mut State, id: &str) {
    let Some(episode) = state.episodes.get(id).filter(|e| e.resolved_at_us == 0).cloned() else {
        return;
    };
    if subjects::burn(&episode).is_none() {
        return;
    }
    follow_points(state, &episode);
    join_first_round(state, &episode);
    if episode.is_echo && episode.is_acute() {
        if !is_echo(state, &episode) {
            state.episodes.get_mut(id).into_iter().for_each(|episode| episode.is_echo = false);
            state.current.recheck_holds(&[&episode.namespace]);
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
        own().map(|outage| outage.notified_until_us).max().filter(|at| is_outdated && *at != 0)
    };
    if new.bad < judged.bad_needed() && !since_us.is_some_and(|at| judged.fires_since(state, at)) {
        return;
    }
    let runs = since_us.and_then(|at| runs_since(state, &episode, &judged, at));
    let Some(runs) = runs.or(episode.outage.filter(|_| since_us.is_none())) else { return };
    let found = evidence::of_burn(state, &judged.alert, &judged.spec, &judged.rule, Some(runs));
    renew(state, &episode, found, new.onset_us.unwrap_or(runs.first_us));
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

/// Copies the newest period of an episode on points into its outage.
fn follow_points(state: &mut State, episode: &EpisodeRecord) {
    let own = subjects::outages_of(state, episode).next();
    let Some(outage) = own.filter(|o| subjects::of(o).kind() == SubjectKind::Objective) else {
        return;
    };
    // The fastest rule knows best when the failures stop.
    let episodes = outage.episodes.iter().filter_map(|id| state.episodes.get(id));
    let open = episodes.filter(|e| e.is_acute()).filter_map(|e| e.outage);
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
fn join_first_round(state: &mut State, episode: &EpisodeRecord) {
    let is_early = |outage: &&OutageRecord| {
        let round_end_us = |runs: BadRuns| episode.onset() + 2 * runs.interval_us as i64;
        episode.is_acute()
            && episode.number >= outage.first_episode
            && !outage.episodes.contains(&episode.id)
            && outage.runs.is_some_and(|runs| runs.first_us <= round_end_us(runs))
    };
    let early = subjects::under_burn(state, episode).filter(is_early);
    for key in early.map(Record::key).collect::<Vec<_>>() {
        state.outages.get_mut(&key).into_iter().for_each(|o| o.episodes.push(episode.id.clone()));
    }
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
pub(super) fn date_further_targets(state: &mut State, id: &str) {
    let Some(episode) = state.episodes.get(id).filter(|e| e.onset_us == 0 && !e.is_echo) else {
        return;
    };
    let Some(judged) = Judged::of(state, episode) else { return };
    let is_new = |outage: &&OutageRecord| subjects::present_episodes(state, outage).count() == 0;
    let new = Unreported::sum(state, subjects::under_burn(state, episode).filter(is_new), &judged);
    if new.bad >= judged.bad_needed() / 2
        && !subjects::under_burn(state, episode).all(|outage| is_new(&outage))
        && let Some((episode, onset_us)) = state.episodes.get_mut(id).zip(new.onset_us)
    {
        episode.onset_us = onset_us;
    }
}

/// Whether a burn alert fires only because its windows hold an outage that is over, and that an
/// alert of its SLO has reported.
pub(super) fn is_echo(state: &State, episode: &EpisodeRecord) -> bool {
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
    let id = episodes::replace(state, alert, Ending::Replaced, found);
    if let Some(new) = state.episodes.get_mut(&id) {
        new.onset_us = onset_us;
        // The alert has fired all along, whatever happened before it.
        if let Some(context) = new.evidence.as_mut().and_then(|evidence| evidence.context.as_mut())
        {
            context.resolved_before_us = 0;
        }
    }
}
