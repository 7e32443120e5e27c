//! Counts an extra run for votes, alerts and uptime. It changes no account and no budget (rule R1).

use probity_proto::reason::{self, Class};
use probity_proto::slots;
use probity_proto::v1::*;

use super::backoff::{self, LIMIT_US};
use crate::alerting::conditions::probe_alerts;
use crate::alerting::outages;
use crate::checks::assign::{self, SlotSpan};
use crate::checks::details;
use crate::checks::zones::{learning, record};
use crate::checks::{looks, prober_state, recency, verdict};
use crate::fleet::older_unanswered;
use crate::fleet::{blindness, comparison, flapping, standings};
use crate::state::State;
use crate::{history, number_key, pair_key, pair_prefix};

const TOO_MANY_REQUESTS: u32 = 429;

/// Counts the extra run of a row, after the planned runs that were due before it.
pub(in crate::fleet) fn count(state: &mut State, row: &ReportRow) {
    let Some(ExtraRun { detail: Some(run), slower_than }) = row.extra_run.as_deref() else {
        return;
    };
    let Some(at_us) = slots::extra_at_us(run.n) else { return };
    assign::update(state, row.assignment, |a| {
        if let Some(plan) = &mut a.extra_plan {
            plan.runs = plan.runs.saturating_add(1);
            plan.ran_at_us = at_us;
        }
    });
    let stored = state.assignments.get(&number_key(row.assignment));
    let Some(a) = stored.filter(|a| is_news(state, a, run, at_us)).map(assign::outline) else {
        return;
    };
    let reason = reason::from_number(run.reason);
    let span =
        SlotSpan { assignment: &a, first_n: run.n, count: 1, reason, slower_than: *slower_than };
    let is_witness = verdict::is_witness(state, &a.prober);
    if is_witness || reason == Reason::Good {
        standings::on_slots(state, &span);
    }
    let span = learning::as_counted(state, span);
    if span.reason.class() == Class::Missed {
        return;
    }
    if is_witness {
        recency::on_slots(state, &span);
        let is_spared = comparison::is_spared(state, &a) || flapping::is_spared(state, &span);
        if span.reason == Reason::Good || !is_spared {
            history::on_extra_run(state, &a, at_us, (span.reason, span.slower_than));
        }
        probe_alerts::on_slots(state, &span);
        outages::results::on_slots(state, &span);
    }
    let details = vec![run.clone()];
    let mut own = ReportRow { details, clock_error_us: row.clock_error_us, ..ReportRow::default() };
    backoff::vote(state, &span, Some(&own));
    older_unanswered::on_slots(state, &span);
    if blindness::is_blind(state, &a.check) {
        blindness::update(state, &a.check);
    }
    probe_alerts::on_details(state, &a, &own);
    looks::keep(state, &a, &own);
    // People and programs get the number of the slot before the run.
    own.details[0].n = a.next_n.saturating_sub(1);
    details::keep(state, &a, &own);
}

/// Whether a run is its prober's newest, and says something about the target. A rate limit that
/// the extra run itself may have reached begins no failure.
fn is_news(state: &State, a: &AssignmentRecord, run: &RunDetail, at_us: i64) -> bool {
    let voter = state.voters.get(&pair_key(&a.check, &a.prober));
    let is_too_soon = |voter: &VoterRecord| {
        prober_state::of(voter).is_passing()
            && at_us - voter.last_at_us < LIMIT_US
            && !looks::sees_share(a, voter)
    };
    let is_refused = run.http_status == TOO_MANY_REQUESTS
        && (has_just_worked(state, a) || voter.is_some_and(is_too_soon));
    a.until_us == 0
        && !is_refused
        && voter.is_none_or(|voter| voter.last_at_us < at_us)
        && at_us < assign::schedule(a).due(a.next_n)
        && state.now() - at_us <= recency::late_us(state, a)
}

/// Whether a check has a good result in the zone of `a`, and no prober's newest one is bad.
fn has_just_worked(state: &State, a: &AssignmentRecord) -> bool {
    let zone = record::zone_of(state, &a.prober);
    let voters = || state.voters.prefix(&pair_prefix(&a.check));
    voters().any(|voter| {
        prober_state::of(voter).is_passing() && record::zone_of(state, &voter.prober) == zone
    }) && voters().all(|voter| !prober_state::of(voter).is_failing())
}
