//! The outage behind an alert: when it began, how long it lasted, and whether it goes on.
//!
//! Every surface takes these from [`of`], so they all agree. Start and length come from the first
//! and the last bad run, never from the clock or from the time when the alert fired or resolved.
//! An alert can outlast several periods of failure. Its outage is then their [`total`].

use probity_proto::bugs::{self, Bug};
use probity_proto::check::CheckName;
use probity_proto::key;
use probity_proto::times::duration;
use probity_proto::v1::alert_evidence::Problem;
use probity_proto::v1::probe_alert::Condition;
use probity_proto::v1::*;

use crate::alerting::course::Course;
use crate::alerting::probe_alerts::evidence::rules_of;
use crate::alerting::{AlertSource, HasSource, labels};
use crate::checks::{self, verdict};
use crate::slo::{self, bad_runs, burn, policy};
use crate::state::State;
use crate::table::{pair_prefix, path_key};

/// What the newest runs say about an outage.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Status {
    /// Runs fail now.
    Failing,
    /// The runs are good again, but the alert has not resolved yet.
    Recovered {
        /// The first good run after the last bad one.
        since_us: i64,
    },
    /// Too few runs are reported to tell (rule R15).
    Unknown,
    /// The alert has resolved, or only its budget still recovers.
    Ended,
}

/// A period in which runs failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Outage {
    /// The first bad run.
    pub start_us: i64,
    /// The last bad run.
    pub last_bad_us: i64,
    /// The first good run after the last bad one, but at most one interval after it. While the
    /// outage goes on, or nothing is known after it: the last bad run.
    pub end_us: i64,
    /// The first good run after the outage. It is later than `end_us` if runs are missing between
    /// them. `None` while the outage goes on, or if its alert ended without a good run.
    pub good_us: Option<i64>,
    /// The number of bad runs. 0: an older release did not count them.
    pub bad_runs: u64,
    /// What the newest runs say.
    pub status: Status,
    /// Whether good runs followed the last bad one at once. If not, the outage may be longer.
    pub is_end_seen: bool,
    /// How often the runs failed again after a recovery.
    pub relapses: u32,
    /// The good time before these relapses.
    pub pauses_us: i64,
}

impl Outage {
    /// How long the outage is known to have lasted.
    pub fn length_us(&self) -> u64 {
        (self.end_us - self.start_us - self.pauses_us).max(0) as u64
    }

    /// Whether the outage is over, but runs are missing where it ended.
    pub fn has_unseen_end(&self) -> bool {
        matches!(self.status, Status::Recovered { .. } | Status::Ended) && !self.is_end_seen
    }

    /// The length in words: `2 min`, `at least 2 min`, or `2 min in 3 outages`.
    pub fn length_text(&self) -> String {
        let least = if self.has_unseen_end() { "at least " } else { "" };
        let length = duration(self.length_us().max(1_000_000));
        match self.relapses {
            0 => format!("{least}{length}"),
            relapses => format!("{least}{length} in {} outages", relapses + 1),
        }
    }

    /// Returns the period that covers both. The two may count the same runs, so the larger number
    /// of bad runs is kept.
    #[must_use]
    pub fn join(self, other: Outage) -> Outage {
        let urgency = |status: &Status| match *status {
            Status::Ended => (0, 0),
            Status::Recovered { since_us } => (1, since_us),
            Status::Unknown => (2, 0),
            Status::Failing => (3, 0),
        };
        let last = std::cmp::max_by_key(self, other, |o| (o.last_bad_us, o.good_us));
        let status = std::cmp::max_by_key(self.status, other.status, urgency);
        let is_end_seen =
            [self, other].iter().all(|o| o.is_end_seen || o.last_bad_us < last.last_bad_us);
        Outage {
            start_us: self.start_us.min(other.start_us),
            last_bad_us: last.last_bad_us,
            end_us: self.end_us.max(other.end_us),
            bad_runs: self.bad_runs.max(other.bad_runs),
            good_us: last.good_us.filter(|_| is_over(status, is_end_seen)),
            status,
            is_end_seen,
            relapses: 0,
            pauses_us: 0,
        }
    }
}

fn is_over(status: Status, is_end_seen: bool) -> bool {
    is_end_seen || matches!(status, Status::Recovered { .. } | Status::Ended)
}

/// Joins the periods that overlap. The result is sorted.
pub fn merge(mut periods: Vec<Outage>) -> Vec<Outage> {
    periods.sort_by_key(|period| period.start_us);
    let mut merged: Vec<Outage> = Vec::new();
    for period in periods {
        match merged.last_mut() {
            Some(last) if period.start_us <= last.end_us || last.status == Status::Failing => {
                *last = last.join(period);
            }
            Some(_) | None => merged.push(period),
        }
    }
    merged
}

/// Sums up periods of failure, which may overlap.
pub fn total(periods: Vec<Outage>) -> Option<Outage> {
    merge(periods).into_iter().reduce(|sum, next| Outage {
        bad_runs: sum.bad_runs + next.bad_runs,
        is_end_seen: sum.is_end_seen && next.is_end_seen,
        relapses: sum.relapses + 1,
        pauses_us: sum.pauses_us + next.start_us - sum.end_us,
        ..sum.join(next)
    })
}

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
    let status = if episode.is_acute() { status(state, episode, &runs) } else { Status::Ended };
    let mut newest = period(state, episode, runs, status);
    newest.is_end_seen &= episode.ending() != Ending::Deleted || runs.good_after > 0;
    Some(newest)
}

/// Whether the runs have failed again after a recovery, but too briefly to call a person. Blips
/// that keep coming are a problem, and so is each failed run of a job.
pub(crate) fn is_blip(state: &State, episode: &EpisodeRecord) -> bool {
    /// The number of relapses of an episode that can pass as blips.
    const BLIPS_MAX: usize = 3;
    let checks = || checks_of(state, &episode.namespace, episode.source());
    (1..=BLIPS_MAX).contains(&episode.earlier_outages.len())
        && episode.outage.is_some_and(|runs| !bad_runs::is_sustained(&runs))
        && checks().iter().all(|check| checks::push_spec(check).is_none())
        && episode.labels.get("alertname").is_none_or(|name| name != labels::PROBE_DOWN)
}

/// Whether short failures have come regularly, and the next one is not overdue.
pub(crate) fn keeps_returning(episode: &EpisodeRecord) -> bool {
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

fn status(state: &State, episode: &EpisodeRecord, runs: &BadRuns) -> Status {
    if let Some(status) = status_of_points(state, episode, runs) {
        return status;
    }
    let checks = checks_of(state, &episode.namespace, episode.source());
    if let [job] = checks[..]
        && checks::push_spec(job).is_some()
    {
        return status_of_job(job, runs);
    }
    let with = |verdict: Verdict| checks.iter().filter(|c| c.verdict() == verdict).count();
    let timeout_us = checks.first().and_then(|c| c.spec.as_ref()).map_or(0, CheckSpec::longest_us);
    let unknown = with(Verdict::Unknown);
    if unknown == checks.len() || bad_runs::is_stale(runs, timeout_us, state.now()) {
        return Status::Unknown;
    }
    if !bad_runs::is_over(runs) || with(Verdict::Down) > 0 || keeps_returning(episode) {
        return Status::Failing;
    }
    // The good runs may all come from other targets than the one that failed.
    if unknown > 0 {
        return Status::Unknown;
    }
    if bugs::is_active(Bug::FailingWhileFiring) {
        return Status::Failing;
    }
    Status::Recovered { since_us: runs.first_good_us }
}

/// The status of an outage of an objective that does not count single runs.
fn status_of_points(state: &State, episode: &EpisodeRecord, runs: &BadRuns) -> Option<Status> {
    let Some(Problem::Burn(fired)) = &episode.evidence.as_ref()?.problem else { return None };
    if fired.unit() == CountUnit::Runs {
        return None;
    }
    let (_, spec) = slo::find(state, &episode.namespace, &episode.slo)?;
    let ledger = state.ledgers.get(&path_key([&episode.namespace, &episode.slo]))?;
    let rule = BurnRateRule { short_us: fired.short_us, ..BurnRateRule::default() };
    let short = burn::over(state, ledger, spec, policy::bucket_width_us(&rule), rule.short_us);
    // The errors of a small group can vanish in the sum.
    let is_failing_group = |other: &EpisodeRecord| {
        slo::split_group(&other.slo).is_some_and(|(whole, _)| whole == episode.slo)
            && other.is_acute()
            && other.outage.is_some_and(|runs| !bad_runs::is_over(&runs))
    };
    let has_failing_group = !spec.group_by.is_empty()
        && state.episodes.prefix(&key::prefix(&[&episode.namespace])).any(is_failing_group);
    Some(match bad_runs::is_over(runs) && !has_failing_group {
        false if short.bad > 0 => Status::Failing,
        true if burn::source_error(state, ledger, spec).is_none()
            && slo::partial::of_newest(ledger).is_none() =>
        {
            Status::Recovered { since_us: runs.first_good_us }
        }
        true | false => Status::Unknown,
    })
}

/// The newest run of a push check decides, however old it is: the next one may be due in a week,
/// and silence is a run too.
fn status_of_job(job: &CheckRecord, runs: &BadRuns) -> Status {
    match job.verdict() {
        Verdict::Unknown => Status::Unknown,
        Verdict::Up if runs.good_after > 0 => Status::Recovered { since_us: runs.first_good_us },
        Verdict::Up | Verdict::Down => Status::Failing,
    }
}

/// Returns the checks whose runs the alerts of `source` are about.
pub(crate) fn checks_of<'a>(
    state: &'a State,
    namespace: &str,
    source: AlertSource<'_>,
) -> Vec<&'a CheckRecord> {
    match source {
        AlertSource::Slo(name) => slo::find(state, namespace, name)
            .map(|(_, spec)| checks::records_of_probe(state, namespace, &spec.probe).collect())
            .unwrap_or_default(),
        AlertSource::Probe { probe, target } => {
            let check = CheckName { namespace, probe, target }.to_string();
            state.checks.get(&check).into_iter().collect()
        }
        AlertSource::Prober(_)
        | AlertSource::Fleet
        | AlertSource::Member(_)
        | AlertSource::Drills(_)
        | AlertSource::Scenario(_)
        | AlertSource::Targets(_) => Vec::new(),
    }
}

/// Returns the outage of a check that is down, even if no alert covers it.
pub fn of_check(state: &State, check: &str) -> Option<Outage> {
    let runs = of_down_check(state, check, None)?;
    let (start_us, end_us) = (runs.first_us, runs.last_us.max(runs.first_us));
    let record = state.checks.get(check)?;
    let timeout_us = record.spec.as_ref().map_or(0, CheckSpec::longest_us);
    let good = state.voters.prefix(&pair_prefix(check)).filter(|voter| voter.good_streak > 0);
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

/// Returns the bad runs of a check that is down. `known_us` is a time at which a quorum of probers
/// is known to have failed already.
///
/// A prober that began to fail over an interval before the quorum has a problem of its own, and
/// does not date the outage.
pub(crate) fn of_down_check(state: &State, check: &str, known_us: Option<i64>) -> Option<BadRuns> {
    let record = state.checks.get(check).filter(|c| c.verdict() == Verdict::Down)?;
    let interval_us = record.interval_us as i64;
    let streak = |voter: &VoterRecord| match voter.failing_since_us {
        0 => voter.last_bad_at_us - i64::from(voter.bad_streak.saturating_sub(1)) * interval_us,
        since_us => since_us,
    };
    let down = verdict::probers_down(state, check);
    let mut starts: Vec<i64> = down.map(|(_, voter)| streak(voter)).collect();
    starts.sort_unstable();
    let quorum = verdict::rule(state, check).quorum as usize;
    let quorum_us = starts.get(quorum - 1).or(starts.last()).copied();
    // The probers that saw the start may have handed the check over.
    let stored_us = Some(record.failing_since_us).filter(|at| *at != 0);
    let first_us = [quorum_us, known_us, stored_us].into_iter().flatten().min()?;
    let mut runs = BadRuns { first_us, interval_us: record.interval_us, ..BadRuns::default() };
    let is_trusted = |v: &&VoterRecord| verdict::is_witness(state, &v.prober);
    for voter in state.voters.prefix(&pair_prefix(check)).filter(is_trusted) {
        runs.last_us = runs.last_us.max(voter.last_bad_at_us);
        if voter.bad_streak > 0 && streak(voter) > first_us - interval_us {
            runs.first_us = runs.first_us.min(streak(voter));
            runs.bad += u64::from(voter.bad_streak);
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
        for voter in voters().filter(|v| v.good_streak > 0 && v.last_at_us > last_us) {
            runs.good_after += u64::from(voter.good_streak);
            runs.newest_good_us = runs.newest_good_us.max(voter.last_at_us);
            runs.first_good_us = runs.newest_good_us.min(last_us + runs.interval_us as i64);
        }
    }
    Some(runs)
}
