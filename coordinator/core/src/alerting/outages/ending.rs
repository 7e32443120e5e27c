//! Decides when an outage is over for its pages and its incident.
//!
//! An outage is over when its subject is deleted, or when it has been good for long enough and no
//! alert of its probe still fires. A burn alert does not count, because its windows outlast the
//! failure. With runs every 30 s:
//!
//! | Time | Runs | State |
//! |---|---|---|
//! | 10:00 | bad | failing |
//! | 10:05 | good | recovering; over at 10:08 |
//! | 10:07 | one bad, of five | failing; the recovery period grows from 3 to 6 min |
//! | 10:07:30 | good | recovering; over at 10:13:30 |
//! | 10:10 | missing for 2 min | recovering; over at 10:15:30 |

use probity_proto::bugs::{self, Bug};
use probity_proto::times::MINUTE_US;
use probity_proto::v1::*;

use super::subjects;
use crate::alerting::alerts::failure::HasFailure;
use crate::checks;
use crate::slo::{self, bad_runs, burn};
use crate::state::State;
use crate::table::path_key;

/// The recovery period of an outage without recurrences, and its limit.
const RECOVERY_PERIOD_INTERVALS: i64 = 30;
pub(super) const RECOVERY_PERIOD_MAX_US: i64 = 3 * MINUTE_US;
/// Each recurrence adds that time again, up to ten times as much in all.
const RECURRENCES_MAX: u32 = 9;
/// A subject has recovered after good results for this many intervals. If only a part of them was
/// bad, it also needs this many times its usual number of good results for each bad one.
const RECOVERY_INTERVALS: i64 = 2;
const RECOVERY_FACTOR: u64 = 15;

/// The state of an outage.
pub(crate) struct Judgement {
    pub(crate) state: OutageState,
    /// When it will be over, if only the clock is awaited.
    pub(crate) ends_at_us: Option<i64>,
}

impl From<OutageState> for Judgement {
    fn from(state: OutageState) -> Judgement {
        Judgement { state, ends_at_us: None }
    }
}

/// Judges an outage as it is now.
pub(crate) fn judge(state: &State, outage: &OutageRecord) -> Judgement {
    let subject = subjects::of(outage);
    let episodes = || outage.episodes.iter().filter_map(|id| state.episodes.get(id));
    let fires = episodes().any(HasFailure::is_ongoing);
    let check = subjects::check(state, subject);
    let is_gone = match subject.kind() {
        SubjectKind::Check => check.is_none(),
        SubjectKind::Certificate => check.is_none() || outage.episodes.is_empty(),
        // Only its alerts follow such a subject.
        SubjectKind::Objective | SubjectKind::Other => !fires,
    };
    if is_gone {
        return OutageState::Over.into();
    }
    let is_failing = match subject.kind() {
        SubjectKind::Check | SubjectKind::Objective => {
            has_newest_failed(outage, check) || looks_fail(state, outage)
        }
        SubjectKind::Certificate | SubjectKind::Other => fires,
    };
    if is_failing {
        let is_unknown = lacks_results(state, outage);
        return if is_unknown { OutageState::Unknown } else { OutageState::Failing }.into();
    }
    if episodes().any(|e| e.is_ongoing() && subjects::burn(e).is_none()) {
        return OutageState::Recovering.into();
    }
    let interval_us = check.map(|c| c.interval_us).or(outage.runs.map(|runs| runs.interval_us));
    let recovery_us = recovery_us(outage, interval_us.unwrap_or(0) as i64);
    let (since_us, watched_us) = match subject.kind() {
        SubjectKind::Check if check.and_then(checks::push_spec).is_none() => {
            outage.calm.map_or((0, 0), |recovery| (recovery.since_us, recovery.watched_us))
        }
        SubjectKind::Objective => {
            let fired_us = episodes().map(|episode| episode.fired_at_us).max().unwrap_or(0);
            (fired_us, outage.calm.map_or(0, |recovery| recovery.watched_us))
        }
        // The next report of a job may be due in a week, so the clock decides.
        SubjectKind::Check | SubjectKind::Certificate | SubjectKind::Other => {
            let good_us = outage.calm.map_or(0, |recovery| recovery.since_us).min(state.now());
            (episodes().map(|episode| episode.resolved_at_us).fold(good_us, i64::max), recovery_us)
        }
    };
    let ends_at_us = (watched_us >= recovery_us).then(|| since_us + recovery_us);
    if ends_at_us.is_some_and(|at_us| at_us <= state.now()) {
        return OutageState::Over.into();
    }
    Judgement { state: OutageState::Recovering, ends_at_us }
}

/// For how much longer the results of a check must be good before its outage is over.
pub(crate) fn recovery_left_us(state: &State, outage: &OutageRecord) -> Option<i64> {
    let check = subjects::check(state, subjects::of(outage))?;
    let recovery = outage.calm.filter(|recovery| recovery.since_us != 0)?;
    let passed_us = recovery.watched_us.min(state.now() - recovery.since_us);
    Some(recovery_us(outage, check.interval_us as i64) - passed_us)
}

/// The earliest time at which an outage is over, if no run fails again. `None` without a good run.
pub(super) fn earliest_end_us(state: &State, outage: &OutageRecord) -> Option<i64> {
    if let Some(at_us) = judge(state, outage).ends_at_us {
        return Some(at_us);
    }
    let check = subjects::check(state, subjects::of(outage))?;
    let recovery = outage.calm.filter(|recovery| recovery.since_us != 0)?;
    let interval_us = check.interval_us as i64;
    let recovery_us = recovery_us(outage, interval_us);
    // Missing results delay the end, and the last result vouches for one interval.
    let watched_at_us = recovery.until_us + recovery_us - recovery.watched_us - interval_us;
    Some(watched_at_us.max(recovery.since_us + recovery_us))
}

fn recovery_us(outage: &OutageRecord, interval_us: i64) -> i64 {
    if bugs::is_active(Bug::NoRecoveryPeriod) {
        return 0;
    }
    // A node with the old certificate may answer only one run in several.
    let times = match subjects::of(outage).kind() {
        SubjectKind::Certificate => RECURRENCES_MAX / 2,
        SubjectKind::Check | SubjectKind::Objective | SubjectKind::Other => outage.relapses,
    };
    let once_us = interval_us.saturating_mul(RECOVERY_PERIOD_INTERVALS).min(RECOVERY_PERIOD_MAX_US);
    once_us * i64::from(1 + times.min(RECURRENCES_MAX))
}

/// Whether the newest results are bad. If good and bad ones alternate, as when one of three probers
/// still reaches the target, the good ones must fill a whole interval.
fn has_newest_failed(outage: &OutageRecord, check: Option<&CheckRecord>) -> bool {
    let Some(runs) = outage.runs else { return false };
    let is_one_stream = subjects::of(outage).kind() == SubjectKind::Objective
        || check.and_then(checks::push_spec).is_some();
    let is_full_round = runs.newest_good_us - runs.last_us >= bad_runs::round_us(&runs);
    runs.good_after == 0 || runs.good_between > 0 && !is_full_round && !is_one_stream
}

/// Whether second looks see a share of the requests fail, whatever the newest runs say.
pub(super) fn looks_fail(state: &State, outage: &OutageRecord) -> bool {
    let subject = subjects::of(outage);
    let check = subjects::check(state, subject).filter(|_| subject.kind() == SubjectKind::Check);
    subject.limit_us == 0
        && outage.runs.is_some()
        && check.is_some_and(|check| checks::looks::fails_partly(state, &check.check))
}

/// Whether the good results since the newest failure are more than chance.
pub(crate) fn has_recovered(state: &State, outage: &OutageRecord) -> bool {
    let Some(runs) = outage.runs else { return true };
    let subject = subjects::of(outage);
    if let Some(job) = subjects::check(state, subject).filter(|c| checks::push_spec(c).is_some()) {
        return runs.good_after > 0 && job.verdict() == Verdict::Up;
    }
    if subject.kind() == SubjectKind::Objective {
        // `slo/bad_times.rs` counts good points only once they are more than chance.
        return runs.good_after > 0;
    }
    runs.newest_good_us - runs.last_us >= RECOVERY_INTERVALS * bad_runs::round_us(&runs)
        && !looks_fail(state, outage)
        && runs.good_after.saturating_mul(runs.bad.max(1))
            >= runs.good_between.saturating_mul(RECOVERY_FACTOR)
}

/// Whether the present results of an outage's subject are missing (rule R15).
pub(crate) fn lacks_results(state: &State, outage: &OutageRecord) -> bool {
    let subject = subjects::of(outage);
    match subject.kind() {
        SubjectKind::Check => subjects::check(state, subject).is_none_or(|check| {
            if checks::push_spec(check).is_some() {
                return check.verdict() == Verdict::Unknown;
            }
            let timeout_us = check.spec.as_ref().map_or(0, CheckSpec::longest_us);
            let is_edited = check.verdict_before_edit() != Verdict::Unknown;
            check.verdict() == Verdict::Unknown
                && !is_edited
                && !checks::verdict::is_undecided(state, &check.check)
                || outage.runs.is_some_and(|r| bad_runs::is_stale(&r, timeout_us, state.now()))
        }),
        SubjectKind::Objective => {
            let OutageSubject { namespace, name, .. } = subject;
            let ledger = state.ledgers.get(&path_key([namespace, name]));
            ledger.zip(slo::find(state, namespace, name)).is_none_or(|(ledger, (_, spec))| {
                burn::source_error(state, ledger, spec).is_some()
                    || slo::partial::of_newest(ledger).is_some()
            })
        }
        SubjectKind::Certificate | SubjectKind::Other => false,
    }
}

/// Whether an episode calls nobody for now: its newest results are good, or too few have failed
/// since the outage that its windows still hold.
pub(crate) fn is_recovering(state: &State, episode: &EpisodeRecord) -> bool {
    episode.is_echo
        || is_dealt_with(state, episode)
        || subjects::outages_of(state, episode).all(|o| o.state() == OutageState::Recovering)
}

/// Whether an episode is only about failures that were acknowledged, and have ended since.
fn is_dealt_with(state: &State, episode: &EpisodeRecord) -> bool {
    let mut own = subjects::outages_of(state, episode).filter(|o| o.episodes.contains(&episode.id));
    episode.acknowledgement.is_some() && own.all(|outage| episode.number < outage.first_episode)
}
