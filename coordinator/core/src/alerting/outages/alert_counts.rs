//! The counts that alerts keep for their own decisions, as periods.
//!
//! They are a second source of the same record, not a second record. An SLO on metrics has no runs,
//! and none are recorded for a drill, an episode of a release up to 0.6.0, and a failure that has
//! outgrown the limits of `history/past.rs`. The counts also stand in for the alerts of a storm
//! until their outages are stored.

use probity_evaluator::periods::Period;
use probity_proto::check::CheckName;
use probity_proto::v1::alert_evidence::{PastOutage, Problem};
use probity_proto::v1::probe_alert::Condition;
use probity_proto::v1::*;

use super::story::{Status, Story};
use super::subjects::checks_of;
use super::{ending, parts, subjects};
use crate::alerting::alerts::definitions::rules_of;
use crate::alerting::alerts::failure::HasFailure;
use crate::alerting::{AlertSource, HasSource};
use crate::checks::zones::evaluation::Evaluation;
use crate::checks::zones::record;
use crate::checks::{self, prober_state, results, verdict};
use crate::slo::{self, bad_runs};
use crate::state::State;
use crate::table::pair_prefix;

/// After this many recurrences, a few good runs are no sign of a recovery.
const RECURRENCES_DOUBTED: usize = 2;

/// What an episode has counted. `None` if its alert is not about bad or slow runs.
pub(super) fn story(state: &State, episode: &EpisodeRecord) -> Option<Story> {
    let runs = episode.outage.or_else(|| reconstruct(state, episode))?;
    let status = if episode.is_ongoing() { status(state, episode, &runs) } else { Status::Ended };
    let checks = checks_of(state, &episode.namespace, episode.source());
    let mut newest = period(&runs);
    newest.is_job = checks.iter().any(|check| checks::push_spec(check).is_some());
    newest.is_end_seen &= match episode.ending() {
        // The probers may have gone after the recovery.
        _ if status == Status::Unknown => bad_runs::is_over(&runs) && checks.len() <= 1,
        Ending::Deleted | Ending::Replaced => runs.good_after > 0,
        Ending::ZoneRemoved => false,
        Ending::Recovered => true,
    };
    let mut story = of_counts(episode, &episode.earlier_outages);
    add(&mut story, episode, &runs, newest);
    story.status = status;
    story.awaits_confirmation =
        bad_runs::seems_over(&runs) && episode.earlier_outages.len() < RECURRENCES_DOUBTED;
    let observed = episode.evidence.as_ref().and_then(|evidence| evidence.observed.as_ref());
    let mut named = observed.map(|observed| observed.failing_zones.clone()).unwrap_or_default();
    named.retain(|name| {
        checks.iter().filter_map(|check| record::find(check, name)).any(|zone| {
            (1..=episode.fired_at_us).contains(&zone.failing_since_us)
                || zone.removed_at_us >= episode.fired_at_us.max(1)
        })
    });
    story.unrecovered_zones.extend(named);
    Some(story)
}

/// The periods of the alerts that a later incident took over under command version 2.
pub(super) fn left_behind(episode: &EpisodeRecord) -> Story {
    of_counts(episode, &episode.left_outages)
}

/// The outage that a ticket reports after its end.
pub(super) fn reported_late(state: &State, episode: &EpisodeRecord) -> Story {
    let mut story = Story::default();
    let problem = episode.evidence.as_ref().and_then(|evidence| evidence.problem.as_ref());
    if let Some(Problem::PastOutage(PastOutage { from_us, until_us })) = problem {
        let first_us = state.calendar().log_us(*from_us);
        let last_us = first_us + (until_us - from_us);
        story.add_periods([period(&BadRuns { first_us, last_us, ..BadRuns::default() })]);
    }
    story
}

/// The latest period of an episode, without a look at the present.
pub(super) fn as_stored(episode: &EpisodeRecord) -> Story {
    of_counts(episode, episode.outage.as_slice())
}

/// All periods of an episode, without a look at the present.
pub(super) fn all_counted(episode: &EpisodeRecord) -> Story {
    let mut story = of_counts(episode, &episode.earlier_outages);
    story.add(as_stored(episode));
    story
}

/// Whether an episode is open without a good run, and its last bad run.
pub(super) fn recency(episode: &EpisodeRecord) -> Option<(bool, i64)> {
    episode.outage.map(|runs| (episode.is_ongoing() && runs.good_after == 0, runs.last_us))
}

/// The failure of a check that is down, from its votes. It began at `start_us` at the latest.
pub(super) fn of_votes(state: &State, check: &str, start_us: i64) -> Option<Story> {
    let mut runs = of_down_check(state, check, None)?;
    runs.first_us = runs.first_us.min(start_us);
    let mut story = Story::default();
    story.add_part(
        parts::counted(check.to_owned(), &runs, PartKind::Failed),
        [Period { is_end_seen: false, ..period(&runs) }],
    );
    Some(story)
}

/// The sum of the bad runs or events of episodes that can count the same ones.
pub(super) fn charged(episodes: &[&EpisodeRecord]) -> u64 {
    let mut all: Vec<&BadRuns> = Vec::new();
    for episode in episodes {
        all.extend(
            episode.left_outages.iter().chain(&episode.earlier_outages).chain(&episode.outage),
        );
    }
    all.sort_by_key(|runs| runs.first_us);
    let mut joined: Vec<BadRuns> = Vec::new();
    for runs in all {
        match joined.last_mut() {
            Some(last) if runs.first_us <= period(last).end_us() => {
                let later = std::cmp::max_by_key(*last, *runs, |runs| runs.last_us);
                *last = BadRuns { bad: last.bad.max(runs.bad), ..later };
            }
            Some(_) | None => joined.push(*runs),
        }
    }
    joined.iter().map(|runs| runs.bad).sum()
}

fn of_counts(episode: &EpisodeRecord, all: &[BadRuns]) -> Story {
    let mut story = Story::default();
    all.iter().for_each(|runs| add(&mut story, episode, runs, period(runs)));
    story
}

/// An SLO on metrics counts events or time, which are not runs.
fn add(story: &mut Story, episode: &EpisodeRecord, runs: &BadRuns, period: Period) {
    let burn = subjects::burn(episode);
    if burn.is_some() && subjects::burn_of_runs(episode).is_none() {
        return story.add_periods([period]);
    }
    let (probe, target) = match episode.source() {
        AlertSource::Probe { probe, target } => (probe, target),
        source => (burn.map_or(source.label().1, |burn| &burn.probe), ""),
    };
    let check = CheckName { namespace: &episode.namespace, probe, target }.to_string();
    let evidence = episode.evidence.as_ref();
    let observed = evidence.and_then(|evidence| evidence.observed.as_ref());
    let is_slow = matches!(evidence.and_then(|e| e.problem.as_ref()), Some(Problem::Slow(_)))
        || burn.is_some_and(|burn| burn.max_duration_us > 0)
            && observed.is_some_and(|observed| observed.reasons.is_empty());
    let kind = if is_slow { PartKind::Slow } else { PartKind::Failed };
    story.add_part(parts::counted(check, runs, kind), [period]);
}

fn period(runs: &BadRuns) -> Period {
    Period {
        start_us: runs.first_us,
        last_bad_us: runs.last_us.max(runs.first_us),
        good_us: match runs.good_after {
            // An older release stored only the end.
            0 if runs.bad == 0 => Some(runs.last_us),
            0 => None,
            _ => Some(runs.first_good_us),
        },
        is_end_seen: !bad_runs::ends_in_gap(runs),
        interval_us: runs.interval_us as i64,
        is_scattered: bad_runs::is_partial(runs),
        is_job: false,
    }
}

/// Whether the results of an open episode are missing, and none of the others fail.
pub(crate) fn is_unknown(state: &State, episode: &EpisodeRecord) -> bool {
    let runs = episode.outage.filter(|_| episode.is_ongoing());
    runs.is_some_and(|runs| status(state, episode, &runs) == Status::Unknown)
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

/// Whether short failures have come regularly, and the next one is not overdue.
fn keeps_returning(episode: &EpisodeRecord) -> bool {
    /// With longer pauses, the service does recover between its failures.
    const PAUSE_INTERVALS_MAX: i64 = 10;
    let ([.., first, second], Some(third)) = (&episode.earlier_outages[..], &episode.outage) else {
        return false;
    };
    let pause_us = (second.first_us - first.last_us).max(third.first_us - second.last_us);
    ![first, second, third].into_iter().any(bad_runs::is_sustained)
        && pause_us <= PAUSE_INTERVALS_MAX * third.interval_us as i64
        && third.newest_good_us - third.last_us < 2 * pause_us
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
        | AlertSource::Receiver(_)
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
