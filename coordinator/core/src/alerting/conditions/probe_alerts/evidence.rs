//! Evaluates the conditions of a check's alerts against its data. This file changes no state.

use probity_proto::check::CheckName;
use probity_proto::v1::*;

use super::pending;
use crate::checks::zones::evaluation::Evaluation;
use crate::checks::{self, assign, verdict};
use crate::slo::ledger::{self, NEVER};
use crate::state::State;
use crate::table::{Key, path_key};

/// The number of buckets that the window of a `slowerThan` rule is divided into.
pub(super) const BUCKETS: u64 = 12;

/// Minimum number of slow runs for a `slowerThan` alert, so that one slow run never fires it.
const SLOW_RUNS_MIN: u64 = 2;

/// How often an alert that is due looks for the runs that confirm it.
pub(super) const CONFIRM_US: i64 = 2 * 1_000_000;

/// A check whose alerts are evaluated.
pub(super) struct Subject<'a> {
    pub(super) check: &'a str,
    pub(super) name: CheckName<'a>,
    /// The probe and the target that the alerts are about, such as `probe:web/host1`. This is the
    /// text form of an `AlertSource`.
    pub(super) source: String,
}

impl Subject<'_> {
    /// The key of the check's alert with this name.
    pub(super) fn key(&self, rule: &str) -> Key {
        path_key([self.name.namespace, &self.source, rule])
    }
}

/// The result of evaluating the condition of a rule.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Evidence {
    /// The condition holds. If it continues to hold, the alert fires at `fires_at_us`.
    Holds { since_us: i64, fires_at_us: i64 },
    /// The condition does not hold. Without new data, it cannot start to hold before `until_us`.
    Absent { until_us: i64 },
    /// Data is missing, so the alert stays as it is.
    Unknown,
}

/// Evaluates a `downFor` alert rule, which fires once the check has been down for `for_us`.
/// `known` is its alert, if that is pending or firing.
pub(super) fn down(
    state: &State,
    check: &str,
    for_us: u64,
    known: Option<&AlertRecord>,
) -> Evidence {
    let since = known.map(|alert| alert.failing_since_us);
    let pending_us = known.map_or(state.now(), |alert| alert.since_us);
    let firing = known.filter(|alert| alert.state() == AlertState::Firing);
    let Some(record) = state.checks.get(check) else { return Evidence::Unknown };
    match record.verdict() {
        Verdict::Down => {
            let mut since_us = since.unwrap_or_else(|| failing_since_us(state, check));
            if checks::push_spec(record).is_none() {
                let recurred_us = pending::recurred_at_us(state, check).unwrap_or(0);
                since_us = since_us.max(recurred_us.min(failing_since_us(state, check)));
            }
            let due_us = since_us.saturating_add(i64::try_from(for_us).unwrap_or(NEVER));
            let waits = due_us <= state.now()
                && !pending::is_confirmed(state, check, for_us, due_us, pending_us);
            let fires_at_us = if waits { state.now() + CONFIRM_US } else { due_us };
            Evidence::Holds { since_us, fires_at_us }
        }
        Verdict::Up
            if firing
                .is_some_and(|a| pending::is_up_by_old_votes(state, check, a.failing_since_us)) =>
        {
            Evidence::Unknown
        }
        Verdict::Up => Evidence::Absent { until_us: NEVER },
        Verdict::Unknown => Evidence::Unknown,
    }
}

/// Returns when a check began to fail: the time by which a quorum of probers had each seen their
/// first bad run. Call this only for a check that is down.
///
/// A prober votes "down" only after several consecutive bad runs. So the failure begins before the
/// verdict changes. With a long probe interval, the gap can be hours.
fn failing_since_us(state: &State, check: &str) -> i64 {
    let mut failed = Evaluation::of(state, check).down_since_us(|a, voter| {
        // A vote outlasts its bad runs: by a good run, or into the prober's next assignment.
        checks::results::first_bad_us(a, voter).min(voter.last_bad_at_us)
    });
    if failed.is_none() {
        // The probers that saw the failure have handed the check over.
        failed = state.checks.get(check).map(|c| c.failing_since_us).filter(|at| *at != 0);
    }
    failed.unwrap_or(state.now()).min(state.now())
}

/// Evaluates `certificateExpiresWithin`. If the probers see different certificates, the one that
/// expires first counts.
pub(super) fn certificate(state: &State, check: &str, within_us: u64) -> Evidence {
    let Some(expires_us) = certificate_expires_us(state, check) else { return Evidence::Unknown };
    let since_us = state
        .calendar()
        .log_us(expires_us)
        .saturating_sub(i64::try_from(within_us).unwrap_or(NEVER));
    if since_us <= state.now() {
        Evidence::Holds { since_us, fires_at_us: since_us }
    } else {
        Evidence::Absent { until_us: since_us }
    }
}

pub(crate) fn certificate_expires_us(state: &State, check: &str) -> Option<i64> {
    let record = state.check_alerts.get(check)?;
    let open = assign::of_check(state, check).filter(|a| a.until_us == 0);
    let seen = open.filter_map(|a| record.certificates.get(&a.prober)).min()?;
    Some(seen.saturating_mul(1_000_000))
}

/// The number of good runs in the window of a `slowerThan` rule, and how many of them were slow.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Counted {
    pub(crate) slow: u64,
    pub(crate) all: u64,
}

impl Counted {
    /// Whether these runs fire an alert, or keep it firing.
    pub(super) fn is_too_slow(self, rule: &SlowerThan, was: AlertState) -> bool {
        let fires = was == AlertState::Firing;
        let allowed_milli = 100_000u64.saturating_sub(u64::from(rule.percentile_milli));
        let allowed_milli = if fires { allowed_milli * 3 / 4 } else { allowed_milli };
        let too_many = self.slow.saturating_mul(100_000) > self.all.saturating_mul(allowed_milli);
        too_many && (fires || self.slow >= SLOW_RUNS_MIN)
    }
}

pub(crate) fn count_slow(state: &State, check: &str, slow: &SlowerThan) -> Counted {
    let runs = state.check_alerts.get(check).and_then(|record| runs_of(record, slow));
    let Some(series) = runs.and_then(|runs| runs.series.as_ref()) else {
        return Counted { slow: 0, all: 0 };
    };
    count_window(state, series)
}

pub(super) fn count_window(state: &State, series: &BucketSeries) -> Counted {
    let newest = state.now().max(0) as u64 / series.width_us.max(1);
    let sum = ledger::sum(series, (newest + 1).saturating_sub(BUCKETS), newest);
    Counted { slow: sum.bad, all: sum.good + sum.bad }
}

/// Evaluates a `slowerThan` rule. The rule allows a share of recent runs to be slow, for example 5
/// %. If fewer than half of the expected runs are available, the alert neither fires nor resolves.
///
/// Each report changes the share of slow runs a little, which could make the alert flap. So a
/// firing alert resolves only when the share drops to 3/4 of what the rule allows.
pub(super) fn slower(state: &State, check: &str, slow: &SlowerThan, was: AlertState) -> Evidence {
    let counted = count_slow(state, check, slow);
    let open = verdict::deciding(state, check);
    let expected: u64 = open.map(|a| slow.window_us / a.interval_us.max(1)).sum();
    if counted.all == 0 || counted.all * 2 < expected {
        return Evidence::Unknown;
    }

    if counted.is_too_slow(slow, was) {
        let now = state.now();
        Evidence::Holds { since_us: now, fires_at_us: now }
    } else {
        Evidence::Absent { until_us: NEVER }
    }
}

pub(super) fn bucket_width_us(slow: &SlowerThan) -> u64 {
    (slow.window_us / BUCKETS).max(1)
}

/// Finds the stored counts for a `slowerThan` rule: how many good runs were slow, and how many were
/// not.
pub(crate) fn runs_of<'a>(
    record: &'a CheckAlertsRecord,
    slow: &SlowerThan,
) -> Option<&'a SlowRuns> {
    let width_us = bucket_width_us(slow);
    record.slow_runs.iter().find(|runs| {
        runs.limit_us == slow.limit_us
            && runs.series.as_ref().is_some_and(|series| series.width_us == width_us)
    })
}
