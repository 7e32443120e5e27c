//! Counts the results of a check in its outages.
//!
//! Probers report at different moments, so each run counts by the time of its slot. A missed run
//! counts for nothing. For an outage of slow runs, neither does a run that failed.

use probity_proto::key;
use probity_proto::reason::Class;
use probity_proto::v1::*;

use super::{ending, subjects};
use crate::alerting::alerts::failure::HasFailure;
use crate::alerting::alerts::regional;
use crate::checks;
use crate::checks::assign::SlotSpan;
use crate::checks::zones::evaluation::{Evaluation, Pattern};
use crate::checks::zones::record;
use crate::slo::{self, bad_runs, budget, ledger};
use crate::state::{State, outage_key};
use crate::table::{Key, Record, pair_key};

/// If a quorum of probers sees this share of the results fail, the outage goes on.
const MATTERS_PPM: u64 = 100_000;
/// This many bad runs show their share, so a long pause after them is not a part of it.
const SHARE_RUNS: u64 = 10;
/// A pause has at least this many runs.
const PAUSE_RUNS: u64 = 2;

fn class_of(span: &SlotSpan<'_>, limit_us: u64) -> Class {
    match span.reason.class() {
        Class::Bad if limit_us != 0 => Class::Missed,
        Class::Good | Class::Bad | Class::Missed => ledger::class_for(span, limit_us),
    }
}

/// The keys of the outages of one check.
pub(crate) fn keys_of(state: &State, check: &CheckRecord) -> Vec<Key> {
    let prefix = key::prefix(&[&check.namespace, &check.probe, &check.target_key]);
    let own = state.outages.prefix(&prefix);
    own.filter(|o| subjects::of(o).kind() == SubjectKind::Check).map(Record::key).collect()
}

/// Counts the runs of `span`. Call this before the prober's vote counts them.
pub(crate) fn on_slots(state: &mut State, span: &SlotSpan<'_>) {
    let is_fine = span.reason.class() != Class::Bad && span.slower_than == 0;
    if is_fine && state.outages.is_empty() {
        return;
    }
    if !is_fine {
        open_under_burn(state, span);
    }
    let Some(check) = state.checks.get(&span.assignment.check) else { return };
    let is_down = check.verdict() == Verdict::Down;
    let zone = record::find(check, record::zone_of(state, &span.assignment.prober));
    let is_outvoted =
        check.verdict() == Verdict::Up && zone.is_some_and(|zone| zone.vote() == ZoneVote::Fails);
    let is_elsewhere = !record::speaks_for_failing(state, check, &span.assignment.prober);
    for key in keys_of(state, check) {
        let Some(mut outage) = state.outages.get(&key).cloned() else { continue };
        let limit_us = subjects::of(&outage).limit_us;
        let mut class = class_of(span, limit_us);
        let is_of_zones = subjects::is_regional(&outage) || is_down && class == Class::Good;
        let has_narrowed = is_outvoted && has_only_past_alerts(state, &outage);
        if limit_us == 0 && (is_of_zones && is_elsewhere || has_narrowed) {
            class = Class::Missed;
        }
        match class {
            Class::Good => count_good(&mut outage, span),
            Class::Bad => count_bad(state, &mut outage, span),
            Class::Missed => {}
        }
        bad_runs::count_in_period(&mut outage.runs, span, class);
        if class == Class::Bad && outage.runs.as_ref().is_some_and(bad_runs::is_partial) {
            // People who were told "down" cannot be told anything worse.
            let is_of_slos =
                subjects::present_episodes(state, &outage).all(|e| subjects::burn(e).is_some());
            outage.is_partial |= is_of_slos;
        }
        state.outages.put(outage);
        state.current.outages.insert(key);
    }
}

/// A burn alert that fires already cannot fire for a further failure. So each failure of its checks
/// gets an outage at once, and `renewals.rs` decides whether it is worth an alert.
fn open_under_burn(state: &mut State, span: &SlotSpan<'_>) {
    let Some(check) = state.checks.get(&span.assignment.check) else { return };
    let failures = subjects::of_check(check, 0);
    let burns = subjects::burn_episodes(state, &failures).filter_map(subjects::burn);
    let limits = burns.flat_map(|burn| [0, burn.max_duration_us]);
    let failed = limits.filter(|limit_us| class_of(span, *limit_us) == Class::Bad);
    for subject in failed.map(|limit_us| subjects::of_check(check, limit_us)).collect::<Vec<_>>() {
        if !state.outages.holds(&outage_key(&subject)) {
            subjects::recheck(&mut state.current, &subject);
            state.outages.put(OutageRecord { subject: Some(subject), ..OutageRecord::default() });
        }
    }
}

/// Whether the alerts about an outage in many zones have all resolved. A zone that still fails has
/// its own ticket, and must not keep their page open.
fn has_only_past_alerts(state: &State, outage: &OutageRecord) -> bool {
    let all = outage.episodes.iter().filter_map(|id| state.episodes.get(id));
    let mut wide = all.filter(|episode| !regional::is_ticket(episode)).peekable();
    wide.peek().is_some() && wide.all(|episode| !episode.is_ongoing())
}

fn count_good(outage: &mut OutageRecord, span: &SlotSpan<'_>) {
    let recovery = outage.calm.get_or_insert_default();
    let (schedule, slots) = span.as_slots();
    let first_n = slots.start.max(schedule.first_at_or_after(recovery.failed_at_us + 1));
    let Some(count) = slots.end.checked_sub(first_n).filter(|n| *n > 0) else {
        return;
    };
    let first_us = schedule.due(first_n);
    let until_us = span.last_us().saturating_add_unsigned(span.assignment.interval_us);
    if recovery.since_us == 0 {
        recovery.since_us = first_us;
    }
    recovery.good += count;
    recovery.watched_us += (until_us - first_us.max(recovery.until_us)).max(0);
    recovery.until_us = recovery.until_us.max(until_us);
}

fn count_bad(state: &State, outage: &mut OutageRecord, span: &SlotSpan<'_>) {
    let failed_at_us = span.last_us();
    let mut recovery = outage.calm.unwrap_or_default();
    if failed_at_us <= recovery.failed_at_us {
        return;
    }
    // The pause after a long failure says nothing about the share of the runs that fail.
    let has_known_share = outage.runs.is_some_and(|runs| runs.bad >= SHARE_RUNS);
    if ending::has_recovered(state, outage)
        && (has_known_share || has_ended_with_streak(state, outage, span))
        && let Some(runs) = outage.runs.as_mut().filter(|r| r.newest_good_us < failed_at_us)
    {
        *runs = BadRuns { good_after: 0, first_good_us: 0, newest_good_us: 0, ..*runs };
    }
    recovery.bad += span.count;
    let share_ppm = recovery.bad.saturating_mul(1_000_000) / (recovery.good + recovery.bad).max(1);
    let matters = share_ppm >= MATTERS_PPM && is_seen_by_quorum(state, outage, span)
        || firing_ppm(state, outage).is_some_and(|firing_ppm| share_ppm >= firing_ppm);
    if matters {
        let pause_us = if recovery.since_us == 0 { 0 } else { failed_at_us - recovery.since_us };
        let pace_us = outage.runs.map(|runs| runs.pace_us).filter(|us| *us != 0);
        let round_us = pace_us.unwrap_or(span.assignment.interval_us);
        outage.relapses += u32::from(pause_us > round_us as i64);
        recovery = Calm { failed_at_us, ..Calm::default() };
    }
    outage.calm = Some(recovery);
}

/// Whether the last failure of an outage was several bad runs in a row.
fn has_ended_with_streak(state: &State, outage: &OutageRecord, span: &SlotSpan<'_>) -> bool {
    let AssignmentRecord { check, prober, .. } = span.assignment;
    let streak = state.voters.get(&pair_key(check, prober)).and_then(|v| v.failures.last());
    streak.zip(outage.runs).is_some_and(|(streak, runs)| {
        bad_runs::is_sustained(streak) && runs.last_us - streak.last_us <= bad_runs::round_us(&runs)
    })
}

/// Whether enough probers have had a bad run during the recovery period. One broken path must not
/// keep a page open.
fn is_seen_by_quorum(state: &State, outage: &OutageRecord, span: &SlotSpan<'_>) -> bool {
    let AssignmentRecord { check, prober, .. } = span.assignment;
    let since_us = outage.calm.map_or(0, |recovery| recovery.failed_at_us);
    let limit_us = subjects::of(outage).limit_us;
    let evaluation = Evaluation::of(state, check);
    if subjects::is_regional(outage) || limit_us != 0 && !evaluation.has_zones() {
        return true;
    }
    if limit_us != 0 {
        let evaluation = evaluation.of_fast(limit_us);
        return evaluation.agrees(Pattern::Lasting, |a| {
            a.prober == *prober || evaluation.newest_failures(a, limit_us) > 0
        });
    }
    let others = evaluation.voters.iter().filter(|a| a.prober != *prober);
    let (failed, good): (Vec<&AssignmentRecord>, Vec<_>) = others
        .partition(|a| evaluation.voter(a).is_some_and(|voter| voter.last_bad_at_us >= since_us));
    let probers: Vec<&str> =
        failed.iter().map(|a| a.prober.as_str()).chain([prober.as_str()]).collect();
    good.is_empty() || evaluation.is_enough(Pattern::Down, &probers)
}

/// The lowest share of bad runs that fires a burn alert of the outage. A ticket does not count
/// beside a page: the usual errors of a service would keep that page open.
fn firing_ppm(state: &State, outage: &OutageRecord) -> Option<u64> {
    let own = outage.episodes.iter().filter_map(|id| state.episodes.get(id));
    let mut episodes: Vec<&EpisodeRecord> = own.collect();
    // If the outage ended while it fails again, the bad runs that can renew an alert would be lost.
    if episodes.iter().all(|episode| episode.resolved_at_us != 0) {
        episodes.extend(subjects::burn_episodes(state, subjects::of(outage)));
    }
    let is_urgent = episodes.iter().any(|episode| episode.is_urgent());
    let share_ppm = |episode: &EpisodeRecord| {
        let rule_milli = subjects::burn(episode).filter(|burn| burn.rule_milli > 0)?.rule_milli;
        let (_, spec) = slo::find(state, &episode.namespace, &episode.slo)?;
        Some(budget::allowed_ppm(spec.target_ppm).saturating_mul(rule_milli) / 1_000)
    };
    episodes.retain(|e| e.resolved_at_us == 0 && e.is_urgent() == is_urgent);
    episodes.into_iter().filter_map(share_ppm).min()
}

/// The results of a check since `since_us`, as far as the votes keep them. `None` if none was bad.
pub(super) fn recent(state: &State, subject: &OutageSubject, since_us: i64) -> Option<BadRuns> {
    let check = subjects::check(state, subject)?;
    let mut spans = checks::votes::recent_spans(state, &check.check, since_us);
    if !subject.rule.is_empty() && subject.limit_us == 0 {
        spans.retain(|span| record::speaks_for_failing(state, check, &span.assignment.prober));
    }
    if subject.limit_us == 0 {
        spans.retain(|span| !has_recovered_alone(state, check, &span.assignment.prober));
    }
    // A prober that still reaches the target does not make its outage a partial one.
    let failed = spans.iter().filter(|span| class_of(span, subject.limit_us) == Class::Bad);
    let witnesses: Vec<u64> = failed.map(|span| span.assignment.id).collect();
    spans.retain(|span| witnesses.contains(&span.assignment.id));
    let of_probers = spans.chunk_by(|a, b| a.assignment.id == b.assignment.id);
    spans = of_probers.flat_map(|own| without_pauses(own, subject.limit_us)).collect();
    spans.sort_by_key(|span| class_of(span, subject.limit_us) != Class::Bad);
    let mut runs = None;
    for span in &spans {
        bad_runs::count_in_period(&mut runs, span, class_of(span, subject.limit_us));
    }
    runs
}

/// Whether the zone of a prober has recovered while another zone kept failing. Its good runs would
/// make a failure that has moved look like a partial one.
fn has_recovered_alone(state: &State, check: &CheckRecord, prober: &str) -> bool {
    let zone = record::find(check, record::zone_of(state, prober));
    let voter = state.voters.get(&crate::pair_key(&check.check, prober));
    zone.zip(voter).is_some_and(|(zone, voter)| {
        zone.vote() == ZoneVote::Works && voter.last_bad_at_us < zone.working_since_us
    }) && !record::speaks_for_failing(state, check, prober)
}

/// Drops the good runs between a long failure and its recurrence, as [`count_bad`] does for an open
/// outage. They would make two full failures look like a partial one. The newest span comes first.
fn without_pauses<'a>(spans: &[SlotSpan<'a>], limit_us: u64) -> Vec<SlotSpan<'a>> {
    let is_bad = |span: &SlotSpan<'_>| class_of(span, limit_us) == Class::Bad;
    let runs = |streak: &[SlotSpan<'_>]| streak.iter().map(|span| span.count).sum::<u64>();
    let streaks = Vec::from_iter(spans.chunk_by(|a, b| is_bad(a) == is_bad(b)));
    let mut kept = Vec::new();
    for (place, streak) in streaks.iter().enumerate() {
        let follows_long = streaks.get(place + 1).is_some_and(|older| runs(older) >= SHARE_RUNS);
        let is_pause = place > 0 && follows_long && runs(streak) >= PAUSE_RUNS;
        kept.extend(streak.iter().filter(|span| is_bad(span) || !is_pause));
    }
    kept
}

/// The recovery period so far, for an outage that begins with these results.
pub(super) fn recovery_after(runs: &BadRuns) -> Calm {
    Calm {
        failed_at_us: runs.last_us,
        since_us: runs.first_good_us,
        watched_us: runs.newest_good_us - runs.first_good_us,
        until_us: runs.newest_good_us,
        good: runs.good_after,
        bad: 0,
    }
}
