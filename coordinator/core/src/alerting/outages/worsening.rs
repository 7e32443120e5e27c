//! Follows which episodes stand for the present failure of an outage.
//!
//! An acknowledged outage can recover and return, a recurrence can last, and a partial outage can
//! become full. Its episodes so far are then outdated, and `conditions/renewals.rs` replaces them.

use probity_proto::v1::*;
use probity_proto::zone::ZONES_MAX;

use super::{ending, recurrences, results, subjects};
use crate::alerting::alerts::failure::HasFailure;
use crate::alerting::alerts::{definitions, regional};
use crate::checks::results::check_round_us;
use crate::checks::zones::evaluation::{CountedZone, Evaluation};
use crate::checks::zones::record;
use crate::checks::{prober_state, verdict};
use crate::slo::bad_runs;
use crate::state::State;
use crate::table::{Key, Record, pair_prefix};

/// A partial outage has become full after this many bad runs in a row from a quorum of probers.
const FULL_RUNS: u32 = 10;
/// A zone keeps its vote "works" through a silence of this length.
const RESTART_US: i64 = 60 * 1_000_000;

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
    outage.recovered_after_episode = 0;
}

/// An acknowledgement ends when its outage recovers.
fn end_acknowledgement(state: &mut State, key: &str) {
    let Some(outage) = state.outages.get(key) else { return };
    // A person can acknowledge a key at the pager after its alert has resolved.
    let is_handled = |episode: &EpisodeRecord| {
        let mut rows = state.outbox.prefix(&pair_prefix(&episode.id));
        !episode.is_ongoing() && rows.any(|row| row.event_at_us != 0)
    };
    let is_acknowledged = subjects::present_episodes(state, outage)
        .any(|e| e.acknowledgement.is_some() || is_handled(e));
    if is_acknowledged && outage.runs.is_some() && ending::has_recovered(state, outage) {
        begin_again(state, key, None);
    }
}

/// Begins a new failure in an outage that has returned or grown.
pub(crate) fn follow_results(state: &mut State, key: &Key) {
    end_acknowledgement(state, key);
    recurrences::note_recovery(state, key);
    let Some(outage) = state.outages.get(key) else { return };
    if let Some((zone, runs)) = spread(state, outage) {
        widen(state, key, runs);
        if let Some(outage) = state.outages.get_mut(key) {
            outage.spread_zones.insert(0, zone);
            outage.spread_zones.truncate(ZONES_MAX);
        }
    } else if let Some(runs) = after_ticket(state, outage) {
        widen(state, key, runs);
    } else if let Some(runs) = full_failure(state, outage).or_else(|| further_zones(state, outage))
    {
        begin_again(state, key, Some(runs));
    } else if let Some(runs) = recurrences::lasting(state, outage) {
        recurrences::outdate_keys(state, key);
        if !recurrences::tell_the_rest(state, key) {
            begin_again(state, key, Some(runs));
        }
    }
}

/// Like [`begin_again`]. An alert that has just fired, and so has no incident yet, already
/// describes the wider failure.
fn widen(state: &mut State, key: &str, runs: BadRuns) {
    begin_again(state, key, Some(runs));
    let touched = state.current.episodes.iter().filter_map(|id| state.episodes.get(id));
    let fired = touched.filter(|e| e.incident == 0 && e.is_ongoing()).map(|e| e.number).min();
    if let Some((outage, number)) = state.outages.get_mut(key).zip(fired) {
        outage.first_episode = number;
    }
}

/// The bad runs of a check that is down again, after a ticket has said that too few zones fail.
fn after_ticket(state: &State, outage: &OutageRecord) -> Option<BadRuns> {
    let subject = subjects::of(outage);
    if subject.kind() != SubjectKind::Check
        || subject.limit_us != 0
        || subjects::is_regional(outage)
    {
        return None;
    }
    let check = subjects::check(state, subject).filter(|c| c.verdict() == Verdict::Down)?;
    let pages = subjects::present_episodes(state, outage).filter(|e| subjects::burn(e).is_none());
    let page = pages.max_by_key(|episode| episode.number).filter(|e| !e.is_ongoing())?;
    let keys = results::keys_of(state, check);
    let outages = keys.iter().filter_map(|key| state.outages.get(key));
    let ids = outages.filter(|o| subjects::of(o).limit_us == 0).flat_map(|o| &o.episodes);
    let mut episodes = ids.filter_map(|id| state.episodes.get(id));
    // The ticket of a zone that failed throughout, and not of one that flaps with the others.
    let has_kept_failing = |z: &ZoneRecord| (1..page.resolved_at_us).contains(&z.failing_since_us);
    if !episodes.any(|later| regional::is_ticket(later) && later.number > page.number)
        || !record::all(check).iter().any(has_kept_failing)
    {
        return None;
    }
    results::recent(state, subject, check.failing_since_us.max(page.resolved_at_us))
}

/// The bad runs of a partial outage since all runs began to fail.
pub(super) fn full_failure(state: &State, outage: &OutageRecord) -> Option<BadRuns> {
    let subject = subjects::of(outage);
    if !outage.is_partial
        || subjects::is_regional(outage)
        || subject.kind() != SubjectKind::Check
        || subject.limit_us != 0
    {
        return None;
    }
    let check = subjects::check(state, subject).filter(|c| c.verdict() == Verdict::Down)?;
    let down = verdict::probers_down(state, &check.check).map(|(_, voter)| voter);
    let newest = down.max_by_key(|voter| voter.failing_since_us)?;
    if !prober_state::of(newest).has_failed(FULL_RUNS) {
        return None;
    }
    results::recent(state, subject, newest.failing_since_us).filter(|r| !bad_runs::is_partial(r))
}

/// A zone that the alert of an outage called healthy, and that has since failed for `downFor`, with
/// the bad runs since then. Each zone is reported once per outage.
fn spread(state: &State, outage: &OutageRecord) -> Option<(String, BadRuns)> {
    let subject = subjects::of(outage);
    if subject.kind() != SubjectKind::Check || subject.limit_us != 0 {
        return None;
    }
    let episodes = subjects::present_episodes(state, outage);
    let reported = episodes.min_by_key(|e| (!e.is_urgent(), e.fired_at_us))?;
    let check = subjects::check(state, subject)?;
    // If the failure crosses the threshold in either direction, another alert reports it.
    let verdict = if regional::is_ticket(reported) { Verdict::Up } else { Verdict::Down };
    if check.verdict() != verdict || working_zones(reported).is_empty() {
        return None;
    }
    let evaluation = Evaluation::of(state, &check.check);
    let counted = evaluation.counted_zones.iter().find(|counted| {
        working_zones(reported).contains(&counted.zone.name)
            && !outage.spread_zones.contains(&counted.zone.name)
            && has_lasted(state, check, &evaluation, counted)
    })?;
    Some((
        counted.zone.name.clone(),
        results::recent(state, subject, counted.zone.failing_since_us)?,
    ))
}

/// Whether a zone has failed for `downFor`.
fn has_lasted(
    state: &State,
    check: &CheckRecord,
    evaluation: &Evaluation<'_>,
    counted: &CountedZone<'_>,
) -> bool {
    let for_us = definitions::down_for_us(state, &check.check).unwrap_or(0);
    let runs_min = for_us.div_ceil(check_round_us(state, check)) + 1;
    counted.fails() && counted.agrees(|a| u64::from(evaluation.newest_failures(a, 0)) >= runs_min)
}

/// The bad runs since an outage of some zones has reached the last one that worked, or since it has
/// reached any further one while its first zones are silent. People believe that these zones work.
fn further_zones(state: &State, outage: &OutageRecord) -> Option<BadRuns> {
    let subject = subjects::of(outage);
    if subject.kind() != SubjectKind::Check
        || subject.limit_us != 0
        || subjects::is_regional(outage)
    {
        return None;
    }
    let check = subjects::check(state, subject).filter(|c| c.verdict() == Verdict::Down)?;
    let notified = subjects::present_episodes(state, outage).filter(|episode| episode.is_ongoing());
    let notified = notified.min_by_key(|e| (!e.is_urgent(), e.fired_at_us))?;
    let notified_us = notified.fired_at_us;
    let evaluation = Evaluation::of(state, &check.check);
    let failing = evaluation.counted_zones.iter().filter(|counted| counted.fails());
    let (old, new): (Vec<_>, Vec<_>) =
        failing.partition(|s| s.zone.failing_since_us <= notified_us);
    let first_us = old.iter().map(|counted| counted.zone.failing_since_us).min()?;
    let is_everywhere =
        evaluation.counted_zones.iter().all(|counted| counted.fails() || counted.voters.is_empty());
    if !is_everywhere && !old.iter().all(|counted| counted.voters.is_empty()) {
        return None;
    }
    let round_us = check_round_us(state, check);
    let news = new.into_iter().filter(|counted| {
        let ZoneRecord { working_since_us, failing_since_us, .. } = *counted.zone;
        // A zone that flaps is news only once.
        let has_worked = working_since_us != 0
            && (working_since_us < notified_us
                || failing_since_us - working_since_us >= ending::RECOVERY_PERIOD_MAX_US);
        has_worked
            && failing_since_us > covered_until_us(notified, round_us)
            && failing_since_us.abs_diff(first_us) > round_us
            && has_lasted(state, check, &evaluation, counted)
    });
    results::recent(state, subject, news.map(|counted| counted.zone.failing_since_us).max()?)
}

/// An alert that has called no zone working also stands for a zone that sees the failure late,
/// because its prober was being restarted or replaced.
fn covered_until_us(notified: &EpisodeRecord, round_us: u64) -> i64 {
    let observed = notified.evidence.as_ref().and_then(|evidence| evidence.observed.as_ref());
    if observed.is_some_and(|observed| !observed.working_zones.is_empty()) {
        return notified.fired_at_us;
    }
    (notified.fired_at_us + RESTART_US).saturating_add_unsigned(round_us)
}

fn working_zones(episode: &EpisodeRecord) -> &[String] {
    let observed = episode.evidence.as_ref().and_then(|evidence| evidence.observed.as_ref());
    observed.map_or(&[], |observed| &observed.working_zones)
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
        let is_recurrence =
            outage.calm.is_some_and(|recovery| recovery.watched_us > 0) && watched_us == 0;
        outage.relapses += u32::from(is_recurrence);
        outage.runs = Some(runs);
        outage.calm = Some(Calm { watched_us, ..results::recovery_after(&runs) });
    }
    follow_results(state, &key);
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
