//! Finds a recurrence that lasts. A user who saw the service recover no longer watches it, so it
//! must page again. Short recurrences stay on the first page.
//!
//! With `downFor: 1m` and a run every 30 s:
//!
//! | Time | Runs | People get |
//! |---|---|---|
//! | 10:00 | bad | a page at 10:01 |
//! | 10:02 | good | |
//! | 10:04 | bad for 90 s | nothing |
//! | 10:09 | bad from now on | a new page at 10:12 |

use std::ops::Range;

use probity_proto::bugs::{self, Bug};
use probity_proto::times::MINUTE_US;
use probity_proto::v1::*;

use super::{results, subjects};
use crate::alerting::alerts::definitions;
use crate::alerting::alerts::failure::HasFailure;
use crate::checks;
use crate::checks::results::check_round_us;
use crate::checks::zones::evaluation::{CountedZone, Evaluation, Pattern};
use crate::history::recorded;
use crate::pair_prefix;
use crate::slo::bad_runs;
use crate::state::{Rule, State};
use crate::table::Record;

/// A recurrence lasts after three times `downFor`. It also needs six rounds of runs, or three
/// minutes.
const DOWN_FOR_TIMES: u64 = 3;
const ROUNDS_MIN: u64 = 6;
const USUAL_US: u64 = 3 * MINUTE_US as u64;

/// Notes that the subject of an outage works again. Its episodes may all be outdated: a burn alert
/// is renewed only after enough bad runs, and can then get an old key.
pub(super) fn note_recovery(state: &mut State, key: &str) {
    if bugs::is_active(Bug::RecurrenceStaysQuiet) {
        return;
    }
    let newest = state.meta().next_episode;
    let is_news = |outage: &OutageRecord| {
        outage.recovered_after_episode != newest
            && !outage.episodes.is_empty()
            && works(state, outage)
    };
    if state.outages.get(key).is_some_and(is_news)
        && let Some(outage) = state.outages.get_mut(key)
    {
        outage.recovered_after_episode = newest;
    }
}

fn works(state: &State, outage: &OutageRecord) -> bool {
    let subject = subjects::of(outage);
    if outage.runs.is_none_or(|runs| runs.good_after == 0) {
        return false;
    }
    if !is_of_runs(outage) {
        return subject.kind() == SubjectKind::Objective;
    }
    let Some(check) = subjects::check(state, subject) else { return false };
    if subject.limit_us != 0 {
        return subjects::present_episodes(state, outage).all(|episode| !episode.is_ongoing());
    }
    if subjects::is_regional(outage) {
        return !Evaluation::of(state, &check.check).counted_zones.iter().any(CountedZone::fails);
    }
    check.verdict() == Verdict::Up
}

fn is_of_runs(outage: &OutageRecord) -> bool {
    subjects::of(outage).kind() == SubjectKind::Check
}

/// The results of a recurrence that has lasted, and that has woken nobody.
pub(super) fn lasting(state: &State, outage: &OutageRecord) -> Option<BadRuns> {
    let episode = on_old_page(state, outage)?;
    let subject = subjects::of(outage);
    if !is_of_runs(outage) || subject.limit_us != 0 {
        return newest_period(state, outage, episode, USUAL_US);
    }
    if let Some(due_us) = job_due_us(state, outage) {
        return if due_us <= state.now() { episode.outage } else { None };
    }
    let check = subjects::check(state, subject)?;
    let evaluation = Evaluation::of(state, &check.check);
    let length_us = length_us(state, check);
    let since_us = |a: &AssignmentRecord| {
        let voter = evaluation.voter(a).filter(|voter| voter.failing_since_us != 0)?;
        Some(voter.failing_since_us).filter(|us| voter.last_bad_at_us.abs_diff(*us) >= length_us)
    };
    let has_lasted = |a: &AssignmentRecord| since_us(a).is_some();
    let is_seen = if subjects::is_regional(outage) {
        evaluation.counted_zones.iter().any(|counted| counted.agrees(has_lasted))
    } else {
        check.verdict() == Verdict::Down && evaluation.agrees(Pattern::Down, has_lasted)
    };
    if !is_seen {
        // An edit, or the restart of a prober, begins its streak anew.
        if check.verdict() != Verdict::Down {
            return None;
        }
        return recorded_outage(state, outage, check, length_us);
    }
    let first_us = evaluation.voters.iter().filter_map(|a| since_us(a)).max()?;
    // A vote keeps only its newest runs.
    Some(BadRuns { first_us, ..results::recent(state, subject, first_us)? })
}

/// The present outage in the history of a check, if it is a recurrence of this length that goes on.
/// The runs of a burn alert cannot show that, because they include its other targets.
fn recorded_outage(
    state: &State,
    outage: &OutageRecord,
    check: &CheckRecord,
    length_us: u64,
) -> Option<BadRuns> {
    let Range { start: first_us, end: last_us } = recorded::latest_outage_us(state, check)?;
    if first_us <= notified_us(state, outage)? || last_us.abs_diff(first_us) < length_us {
        return None;
    }
    let runs = results::recent(state, subjects::of(outage), first_us)?;
    (runs.good_after == 0).then_some(BadRuns { first_us, ..runs })
}

fn notified_us(state: &State, outage: &OutageRecord) -> Option<i64> {
    subjects::present_episodes(state, outage).map(|episode| episode.fired_at_us).min()
}

/// The newest period of an episode's failure, if it is a recurrence of this length that goes on.
fn newest_period(
    state: &State,
    outage: &OutageRecord,
    episode: &EpisodeRecord,
    length_us: u64,
) -> Option<BadRuns> {
    let notified_us = notified_us(state, outage)?;
    episode.outage.filter(|runs| {
        runs.good_after == 0
            && notified_us < runs.first_us
            && !bad_runs::is_partial(runs)
            && runs.last_us.abs_diff(runs.first_us) >= length_us
    })
}

/// Closes the keys from before the recovery to the alerts of a lasting recurrence.
pub(super) fn outdate_keys(state: &mut State, key: &str) {
    if state.follows(Rule::EarlyRecurrencesPage)
        && let Some(outage) = state.outages.get_mut(key)
    {
        outage.last_outdated_key = outage.recovered_after_episode;
    }
}

/// Keeps the alert of a lasting recurrence if it has paged some receivers, and has it sent to the
/// others. Returns false if it has rung nowhere.
pub(super) fn tell_the_rest(state: &mut State, key: &str) -> bool {
    let Some(outage) = state.outages.get(key) else { return false };
    let Some(main) = on_old_page(state, outage) else { return false };
    let last_old = outage.recovered_after_episode;
    let rows = |episode: &EpisodeRecord| state.outbox.prefix(&pair_prefix(&episode.id));
    if main.number <= last_old || rows(main).all(|row| row.group <= last_old) {
        return false;
    }
    let new = subjects::present_episodes(state, outage).filter(|e| e.number > last_old);
    let quiet = new.flat_map(rows).filter(|row| row.group <= last_old);
    let quiet: Vec<_> = quiet.map(Record::key).collect();
    state.current.recurred_rows.extend(quiet);
    if let Some(outage) = state.outages.get_mut(key) {
        outage.first_episode = last_old + 1;
        outage.recovered_after_episode = 0;
    }
    true
}

/// When the recurrence of a job will have lasted. Its next report may be a week away.
pub(super) fn job_due_us(state: &State, outage: &OutageRecord) -> Option<i64> {
    if outage.recovered_after_episode == 0 {
        return None;
    }
    let check = subjects::check(state, subjects::of(outage))?;
    checks::push_spec(check)?;
    let due_us = check.verdict_since_us.saturating_add_unsigned(length_us(state, check));
    (is_of_runs(outage) && check.verdict() == Verdict::Down).then_some(due_us)
}

fn length_us(state: &State, check: &CheckRecord) -> u64 {
    let Some(for_us) = definitions::down_for_us(state, &check.check) else { return USUAL_US };
    let rounds_us = check_round_us(state, check).saturating_mul(ROUNDS_MIN);
    for_us.saturating_mul(DOWN_FOR_TIMES).max(rounds_us.min(USUAL_US))
}

/// The most urgent alert of an outage with the newest key, if a receiver has even that alert under
/// a key from before the recovery.
fn on_old_page<'a>(state: &'a State, outage: &'a OutageRecord) -> Option<&'a EpisodeRecord> {
    let old_keys = 1..=outage.recovered_after_episode;
    if old_keys.is_empty() {
        return None;
    }
    let ongoing = subjects::present_episodes(state, outage).filter(|e| e.is_ongoing());
    let keys = |episode: &EpisodeRecord| {
        state.outbox.prefix(&pair_prefix(&episode.id)).map(|row| row.group)
    };
    // A burn alert may have its key for another target.
    let main = ongoing
        .max_by_key(|e| (e.is_urgent(), subjects::burn(e).is_none(), keys(e).max(), e.number))?;
    let is_quiet = keys(main).any(|key| old_keys.contains(&key));
    (is_quiet && main.acknowledgement.is_none()).then_some(main)
}
