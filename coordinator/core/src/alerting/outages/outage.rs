//! The outage behind an alert: when it began, how long it lasted, and whether it goes on.
//!
//! Every surface takes these from [`of`], so they all agree. Start and length come from the first
//! and the last bad run, never from the clock or from the time when the alert fired or resolved.
//! An alert can outlast several periods of failure. Its outage is then their [`total`].

use probity_proto::bugs::{self, Bug};
use probity_proto::v1::probe_alert::Condition;
use probity_proto::v1::*;

pub use super::period::{Outage, Status, merge, total};
use super::period::{is_over, keeps_returning};
pub(crate) use super::subjects::checks_of;
use super::{ending, subjects};
use crate::alerting::alerts::definitions::rules_of;
use crate::alerting::alerts::failure::HasFailure;
use crate::alerting::{AlertSource, HasSource};
use crate::checks::results;
use crate::checks::zones::evaluation::Evaluation;
use crate::checks::{self, prober_state, verdict};
use crate::slo::{self, bad_runs};
use crate::state::{State, outage_key};
use crate::table::pair_prefix;

/// Returns the outage of an episode. Returns `None` if the alert is not about bad or slow runs.
pub fn of(state: &State, episode: &EpisodeRecord) -> Option<Outage> {
    let earlier = episode.earlier_outages.iter();
    let earlier = earlier.map(|runs| period(state, episode, *runs, Status::Ended));
    total(earlier.chain(newest(state, episode)).collect())
}

/// Returns all periods of failure that an episode has recorded for its probe. They can overlap.
pub fn periods(state: &State, episode: &EpisodeRecord) -> Vec<Outage> {
    let past = episode.left_outages.iter().chain(&episode.earlier_outages);
    let past = past.map(|runs| period(state, episode, *runs, Status::Ended));
    past.chain(newest(state, episode)).collect()
}

/// Returns the newest period of failure of an episode.
pub fn newest(state: &State, episode: &EpisodeRecord) -> Option<Outage> {
    let runs = episode.outage.or_else(|| reconstruct(state, episode))?;
    let status = if episode.is_ongoing() { status(state, episode, &runs) } else { Status::Ended };
    let mut newest = period(state, episode, runs, status);
    newest.is_end_seen &= episode.ending() != Ending::Deleted || runs.good_after > 0;
    newest.is_end_seen &= episode.ending() != Ending::ZoneRemoved;
    Some(newest)
}

/// The status of an open episode: the worst one of its outages.
fn status(state: &State, episode: &EpisodeRecord, runs: &BadRuns) -> Status {
    let outages = || subjects::outages_of(state, episode);
    let is_known = |outage: &&OutageRecord| !ending::lacks_results(state, outage);
    // After a period in which all runs failed, two good rounds need no statistics.
    let is_plain = runs.good_between == 0 && bad_runs::is_over(runs);
    let is_failing = |outage: &OutageRecord| {
        // The outage of an episode that 0.1.0 has stored as text follows no runs.
        if episode.evidence.is_none() {
            return !bad_runs::is_over(runs);
        }
        outage.state() == OutageState::Failing
            || keeps_returning(episode)
            || !is_plain && !ending::has_recovered(state, outage)
    };
    if outages().filter(is_known).any(is_failing) {
        return Status::Failing;
    }
    if !outages().all(|outage| is_known(&outage)) {
        return Status::Unknown;
    }
    if runs.good_after == 0
        || outages().any(|outage| is_check_down(state, outage))
        || may_be_luck(episode, runs)
        || bugs::is_active(Bug::FailingWhileFiring)
    {
        return Status::Failing;
    }
    Status::Recovered { since_us: runs.first_good_us }
}

/// Whether the outage is about a check whose verdict is "down". The verdict can outlast the first
/// good runs, because of `recoverAfter`, or because those runs are from a prober without a vote.
fn is_check_down(state: &State, outage: &OutageRecord) -> bool {
    let subject = subjects::of(outage);
    subject.kind() == SubjectKind::Check
        && subjects::check(state, subject).is_some_and(|check| check.verdict() == Verdict::Down)
}

/// Whether a rule on events still fires, and the good events since the last failure are so few that
/// a service which fails half of its requests can have them.
fn may_be_luck(episode: &EpisodeRecord, runs: &BadRuns) -> bool {
    const LUCKY_MILLI_EVENTS_MAX: u64 = 30_000;
    subjects::burn(episode).is_some_and(|burn| burn.unit() == CountUnit::MilliEvents)
        && episode.cooling_since_us == 0
        && runs.good_after <= LUCKY_MILLI_EVENTS_MAX
}

fn period(state: &State, episode: &EpisodeRecord, runs: BadRuns, status: Status) -> Outage {
    let checks = || checks_of(state, &episode.namespace, episode.source());
    let is_job = || checks().iter().any(|check| checks::push_spec(check).is_some());
    let is_end_seen = match status {
        Status::Failing => false,
        // The probers may have gone after the recovery.
        Status::Unknown => {
            bad_runs::is_over(&runs) && !bad_runs::ends_in_gap(&runs) && checks().len() <= 1
        }
        Status::Recovered { .. } | Status::Ended => !bad_runs::ends_in_gap(&runs) || is_job(),
    };
    let good_us = runs.first_good_us.min(runs.last_us + runs.interval_us as i64);
    let end_us = match status {
        Status::Failing | Status::Unknown if bugs::is_active(Bug::OutageFollowsClock) => {
            state.now()
        }
        _ if is_end_seen && runs.good_after > 0 => good_us,
        Status::Failing | Status::Unknown | Status::Recovered { .. } | Status::Ended => {
            runs.last_us
        }
    };
    let first_good_us = match runs.good_after {
        // An older release stored only the end.
        0 if runs.bad == 0 => Some(end_us),
        0 => None,
        _ => Some(runs.first_good_us),
    };
    Outage {
        start_us: runs.first_us,
        last_bad_us: runs.last_us,
        end_us,
        good_us: first_good_us.filter(|_| is_over(status, is_end_seen)),
        bad_runs: runs.bad,
        status,
        is_end_seen,
        relapses: 0,
        pauses_us: 0,
    }
}

/// Returns the outage of a check that is down, even if no alert covers it.
pub fn of_check(state: &State, check: &str) -> Option<Outage> {
    let runs = of_down_check(state, check, None)?;
    let record = state.checks.get(check)?;
    let start_us =
        alerted_start_us(state, record).map_or(runs.first_us, |us| us.min(runs.first_us));
    let end_us = runs.last_us.max(runs.first_us);
    let timeout_us = record.spec.as_ref().map_or(0, CheckSpec::longest_us);
    let good = state
        .voters
        .prefix(&pair_prefix(check))
        .filter(|voter| prober_state::of(voter).is_passing());
    let newest_good_us = good.map(|voter| voter.last_at_us).max().unwrap_or(0);
    // The verdict stays while the reports wait for an overloaded coordinator.
    let is_stale = checks::push_spec(record).is_none()
        && bad_runs::is_stale(&BadRuns { newest_good_us, ..runs }, timeout_us, state.now());
    let status = if is_stale { Status::Unknown } else { Status::Failing };
    Some(Outage {
        start_us,
        last_bad_us: end_us,
        end_us,
        good_us: None,
        bad_runs: runs.bad,
        status,
        is_end_seen: false,
        relapses: 0,
        pauses_us: 0,
    })
}

/// The start of a check's current failure, according to its alerts. Unlike the votes, they outlast
/// an edit or a pause.
fn alerted_start_us(state: &State, check: &CheckRecord) -> Option<i64> {
    let outage = state.outages.get(&outage_key(&subjects::of_check(check, 0)))?;
    let start_us = |episode: &EpisodeRecord| {
        let runs = episode.outage?;
        // A burn alert can also count other targets, slow runs and scattered errors.
        let is_own = subjects::burn(episode).is_none_or(|burn| {
            check.target_key.is_empty() && burn.max_duration_us == 0 && runs.good_between == 0
        });
        (is_own && episode.is_ongoing() && !bad_runs::is_over(&runs)).then_some(runs.first_us)
    };
    subjects::present_episodes(state, outage).filter_map(start_us).min()
}

/// Returns the bad runs of a check that is down. `known_us` is a time at which a quorum of probers
/// is known to have failed already.
///
/// A prober that began to fail over an interval before the quorum has a problem of its own, and
/// does not date the outage.
pub(crate) fn of_down_check(state: &State, check: &str, known_us: Option<i64>) -> Option<BadRuns> {
    let record = state.checks.get(check).filter(|c| c.verdict() == Verdict::Down)?;
    let interval_us = results::check_round_us(state, record) as i64;
    let streak = |voter: &VoterRecord| match voter.failing_since_us {
        0 => prober_state::of(voter).estimate_start_us(voter.last_bad_at_us, interval_us),
        since_us => since_us,
    };
    let quorum_us = Evaluation::of(state, check).down_since_us(|_, voter| streak(voter));
    // The probers that saw the start may have handed the check over.
    let stored_us = Some(record.failing_since_us).filter(|at| *at != 0);
    let first_us = [quorum_us, known_us, stored_us].into_iter().flatten().min()?;
    let mut runs = BadRuns { first_us, interval_us: record.interval_us, ..BadRuns::default() };
    let is_trusted = |v: &&VoterRecord| verdict::is_witness(state, &v.prober);
    for voter in state.voters.prefix(&pair_prefix(check)).filter(is_trusted) {
        runs.last_us = runs.last_us.max(voter.last_bad_at_us);
        if prober_state::of(voter).is_failing() && streak(voter) > first_us - interval_us {
            runs.first_us = runs.first_us.min(streak(voter));
            runs.bad += u64::from(prober_state::of(voter).runs_in_failure());
        }
        // The verdict is still "down" after the first good run.
        let ended = voter.failures.iter().filter(|ended| ended.first_us > first_us - interval_us);
        runs.bad += ended.map(|ended| ended.bad).sum::<u64>();
    }
    // If all probers that saw the failure have handed the check over, only its start is known.
    if runs.last_us == 0 {
        runs.last_us = runs.first_us;
    }
    Some(runs)
}

/// Estimates the bad runs of an episode that an older release opened. That release stored only the
/// start, and when the problem seemed to be over.
pub(crate) fn reconstruct(state: &State, episode: &EpisodeRecord) -> Option<BadRuns> {
    let first_us = Some(episode.began_at_us).filter(|at| *at != 0)?;
    let over_us = [episode.cooling_since_us, episode.resolved_at_us, state.now()];
    let last_us = over_us.into_iter().find(|at| *at != 0)?.max(first_us);
    let mut runs = BadRuns { first_us, last_us, ..BadRuns::default() };
    if episode.resolved_at_us != 0 {
        return Some(runs);
    }
    let checks = checks_of(state, &episode.namespace, episode.source());
    runs.interval_us = checks.first().map_or(0, |check| check.interval_us);
    // The votes know the last bad run, but not the last slow one.
    let counts_slow = match episode.source() {
        AlertSource::Slo(name) => {
            slo::find(state, &episode.namespace, name).is_some_and(|(_, s)| s.max_duration_us > 0)
        }
        AlertSource::Probe { .. } => {
            let rules = checks.first().map_or(&[][..], |check| rules_of(state, &check.check));
            let mut named = rules.iter().filter(|rule| rule.name == episode.rule);
            named.any(|rule| matches!(rule.condition, Some(Condition::SlowerThan(_))))
        }
        AlertSource::Prober(_)
        | AlertSource::Fleet
        | AlertSource::Member(_)
        | AlertSource::Drills(_)
        | AlertSource::Scenario(_)
        | AlertSource::Targets(_) => false,
    };
    let voters = || checks.iter().flat_map(|c| state.voters.prefix(&pair_prefix(&c.check)));
    let last_bad_us = voters().map(|voter| voter.last_bad_at_us).max();
    if let Some(last_us) = last_bad_us.filter(|at| *at >= first_us && !counts_slow) {
        runs.last_us = last_us;
        for voter in voters().filter(|v| prober_state::of(v).is_passing() && v.last_at_us > last_us)
        {
            runs.good_after += u64::from(prober_state::of(voter).runs_since_failure());
            runs.newest_good_us = runs.newest_good_us.max(voter.last_at_us);
            runs.first_good_us = runs.newest_good_us.min(last_us + runs.interval_us as i64);
        }
    }
    Some(runs)
}
