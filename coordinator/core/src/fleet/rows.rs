//! Applies the rows that probers report, exactly once and in order (rule R2). Slots that a prober
//! leaves out count as missed, with a reason (rule R1).
//!
//! An invalid row is rejected as a whole, and counted in `refused_rows`. When the next row arrives,
//! the slots of the rejected row count as missed.
//!
//! The time needed to apply a row depends only on the size of that row.

use std::ops::Range;

use probity_proto::bugs::{self, Bug};
use probity_proto::reason::{self, Class};
use probity_proto::slots::GAME_DAY_RUNS_MAX;
use probity_proto::v1::*;
use prost::Message;

use super::older_unanswered;
use super::{blindness, closing, comparison, extra_runs, flapping, overload_tickets, standings};
use crate::alerting::alerts::observations;
use crate::alerting::conditions::{firing, probe_alerts};
use crate::alerting::outages;
use crate::checks::assign::{self, SlotSpan};
use crate::checks::details;
use crate::checks::looks;
use crate::checks::zones::learning;
use crate::checks::{pace, paths, recency};
use crate::gameday::run_evidence;
use crate::state::State;
use crate::state::facts::{Fact, Moment};
use crate::{history, number_key, slo};

/// Maximum number of slots in a valid row.
const ROW_SLOTS_MAX: u64 = 1_000_000;
/// Maximum number of entries in the `outcomes` of a valid row. Each entry covers consecutive slots
/// with the same outcome.
const ROW_RUNS_MAX: usize = 10_000;
/// Maximum number of run details in one row.
const DETAILS_MAX: usize = 16;
/// Maximum encoded size of one run detail.
const DETAIL_BYTES_MAX: usize = 4_096;
/// How many old spool ids of a prober are kept, so that rows of an old spool are never counted as
/// new ones.
pub const RETIRED_SPOOLS_KEPT: usize = 8;
/// The largest valid run duration or clock error.
pub(crate) const LONGEST_US: u64 = 24 * 3_600 * 1_000_000;
/// How far a prober's clock may run ahead of the cluster's clock (`State::now`).
pub(crate) const AHEAD_US: i64 = 10 * 1_000_000;

/// Returns why a row is invalid, or `None`. Checks only the row itself, not the state.
pub fn malformed(row: &ReportRow) -> Option<&'static str> {
    let slots = slots(row);
    let Some(end) = row.first_n.checked_add(slots) else { return Some("slot numbers overflow") };
    if slots > ROW_SLOTS_MAX || row.outcomes.len() > ROW_RUNS_MAX {
        return Some("too many slots or outcomes");
    }
    if row.details.len() > DETAILS_MAX
        || row.details.iter().any(|d| d.encoded_len() > DETAIL_BYTES_MAX)
    {
        return Some("too many or too large details");
    }
    let outside = |d: &RunDetail| {
        d.n < row.first_n || d.n >= end || d.duration_us > LONGEST_US || d.started_at_us < 0
    };
    if row.details.iter().any(outside) {
        return Some("a detail lies outside the row's slots, or has an impossible time");
    }
    let is_odd = |d: &RunDetail| {
        d.encoded_len() > DETAIL_BYTES_MAX || d.duration_us > LONGEST_US || d.started_at_us < 0
    };
    if row.game_day_runs.len() > GAME_DAY_RUNS_MAX
        || extra_run(row).into_iter().chain(&row.game_day_runs).any(is_odd)
    {
        return Some("the extra run is too large, or has an impossible time");
    }
    (row.clock_error_us > LONGEST_US).then_some("the clock error is longer than a day")
}

fn extra_run(row: &ReportRow) -> Option<&RunDetail> {
    row.extra_run.as_ref()?.detail.as_ref()
}

fn slots(row: &ReportRow) -> u64 {
    row.outcomes.iter().map(|o| u64::from(o.count)).sum()
}

/// Returns an acknowledgement of the last row that the cluster accepted from a spool. A prober gets
/// it when it connects, and compares the row's sequence number with its own spool. This reveals an
/// outdated spool, such as one restored from a backup.
///
/// The sequence number is `u64::MAX` if a newer spool has replaced this spool. Rows from a replaced
/// spool are never accepted, so the prober must begin a new spool.
pub fn position(state: &State, prober: &str, spool_id: &str) -> RowsAck {
    let sequence = match state.probers.get(prober) {
        Some(known) if known.spool_id == spool_id => known.last_sequence,
        Some(known) if known.retired_spools.iter().any(|id| id == spool_id) => u64::MAX,
        _ => 0,
    };
    RowsAck { spool_id: spool_id.to_owned(), sequence }
}

/// Applies rows in their order. `divert` takes the rows that belong to no real check.
pub(crate) fn accept(
    state: &mut State,
    rows: &[ReportRow],
    divert: fn(&mut State, &ReportRow) -> bool,
) {
    for row in rows {
        if !next_in_order(state, row) || divert(state, row) {
            continue;
        }
        if !count_row(state, row) {
            state.meta_mut().refused_rows += 1;
            continue;
        }
        for (slots, run) in numbered_outcomes(row) {
            if run.reason() == Reason::Overloaded {
                overload_tickets::on_slots(state, row, slots);
            }
        }
    }
}

/// Whether a row is the next one of its prober's spool (rule R2). If so, stores the row's sequence
/// number as the last one accepted.
fn next_in_order(state: &mut State, row: &ReportRow) -> bool {
    let Some(known) = state.probers.get(&row.prober) else { return false };
    let same = known.spool_id == row.spool_id;
    let fresh = !same
        && row.sequence == 1
        && !row.spool_id.is_empty()
        && !known.retired_spools.contains(&row.spool_id);
    if same && row.sequence <= known.last_sequence && bugs::is_active(Bug::DuplicateRowApplied) {
        return true;
    }
    if !(fresh || same && known.last_sequence.checked_add(1) == Some(row.sequence)) {
        return false;
    }
    let now = state.now();
    let Some(prober) = state.probers.get_mut(&row.prober) else { return false };
    if fresh {
        let old = std::mem::replace(&mut prober.spool_id, row.spool_id.clone());
        prober.spool_since_us = now;
        if !old.is_empty() {
            prober.retired_spools.push(old);
            let surplus = prober.retired_spools.len().saturating_sub(RETIRED_SPOOLS_KEPT);
            prober.retired_spools.drain(..surplus);
        }
    }
    prober.last_sequence = row.sequence;
    true
}

/// Counts the outcomes of a row. Returns false if the row is invalid.
pub(crate) fn count_row(state: &mut State, row: &ReportRow) -> bool {
    if malformed(row).is_some() || !history::accepts_packets(state, row, slots(row)) {
        return false;
    }
    let assignment = state
        .assignments
        .get(&number_key(row.assignment))
        .filter(|a| a.prober == row.prober)
        .map(assign::outline);
    let Some(a) = assignment else {
        count_unassigned(state, row);
        return true;
    };
    let last_n = (row.first_n + slots(row)).saturating_sub(1);
    let schedule = assign::schedule(&a);
    let extra_us = extra_run(row).map_or(0, |run| schedule.time_of(run.n));
    if schedule.due(last_n).max(extra_us) > state.now().saturating_add(AHEAD_US) {
        return false;
    }
    let good_before = if row.retried > 0 { good_runs(state, a.id) } else { 0 };
    run_evidence::on_extra_runs(state, &a, row);
    count_gap(state, &a, row);
    let is_extra_first = extra_us < schedule.due(row.first_n);
    if is_extra_first {
        extra_runs::count(state, row);
    }
    count_outcomes(state, &a, row);
    // `retried` covers only runs that this row added as good. Runs that an earlier row counted, or
    // that count as missed, are left out.
    if row.retried > 0 {
        let added = good_runs(state, a.id).saturating_sub(good_before);
        assign::update(state, a.id, |a| a.retried += row.retried.min(added));
    }
    details::keep(state, &a, row);
    paths::keep(state, &a, row);
    if !is_extra_first {
        extra_runs::count(state, row);
    }
    if a.extra_plan.is_some() {
        state.current.replanned.insert(a.check.clone());
    } else if extra_us != 0
        || row.look.is_some()
        || row.outcomes.iter().any(|run| run.reason() != Reason::Good)
    {
        pace::replan(state, &a.check);
    }
    let stored = state.assignments.get(&number_key(a.id));
    let counts = stored.is_some_and(|a| a.standing() == Standing::Counts);
    if counts {
        probe_alerts::on_details(state, &a, row);
    }
    if counts && looks::keep(state, &a, row) {
        probe_alerts::on_look(state, &a.check);
        firing::on_look(state, &a.check);
    }
    closing::fold_if_done(state, row.assignment);
    true
}

/// Counts the runs of a row as extra (unplanned) runs, because the row's assignment is gone or
/// never existed.
fn count_unassigned(state: &mut State, row: &ReportRow) {
    let runs = row.outcomes.iter().map(|o| runs(o.reason(), u64::from(o.count))).sum::<u64>();
    if runs > 0 {
        state.meta_mut().closed.get_or_insert_default().extra += runs;
    }
}

fn good_runs(state: &State, assignment: u64) -> u64 {
    state.assignments.get(&number_key(assignment)).map_or(0, |a| a.good)
}

/// Returns how many runs took place in a series of slots. `count` is the number of slots, and
/// `reason` is their outcome. A missed slot does not count as a run.
fn runs(reason: Reason, count: u64) -> u64 {
    if reason.class() == Class::Missed { 0 } else { count }
}

/// Counts the slots between the previous row and `row` as missed, normally with the reason
/// `SpoolDropped`. If the prober has replaced its spool, slots that are older than the new spool
/// get the reason `SpoolReplaced` instead.
fn count_gap(state: &mut State, a: &AssignmentRecord, row: &ReportRow) {
    let spool = state.probers.get(&row.prober);
    let spool_since_us =
        spool.filter(|p| !p.retired_spools.is_empty()).map_or(0, |p| p.spool_since_us);
    let end = row.first_n.min(assign::last_end_n(a));
    let replaced_end = end.min(assign::schedule(a).first_at_or_after(spool_since_us));
    count_missed(state, a, a.next_n..replaced_end, Reason::SpoolReplaced);
    count_missed(state, a, a.next_n.max(replaced_end)..end, Reason::SpoolDropped);
}

/// Counts the outcomes of a row. Skips the slots that are already counted. A run from before the
/// start or after the end of the assignment was not planned, so it only adds to the counter
/// `extra`.
pub(super) fn count_outcomes(state: &mut State, a: &AssignmentRecord, row: &ReportRow) {
    let end = assign::last_end_n(a);
    let known_end = if bugs::is_active(Bug::DuplicateRowApplied) { 0 } else { a.next_n };
    for (slots, run) in numbered_outcomes(row) {
        let reason = reason::from_number(run.reason);
        let too_early = slots.end.min(a.first_n).saturating_sub(slots.start);
        let too_late = slots.end.saturating_sub(slots.start.max(end));
        let extra = runs(reason, too_early + too_late);
        if extra > 0 {
            assign::update(state, a.id, |a| a.extra += extra);
        }
        let outcome = Outcome { reason, slower_than: run.slower_than, row: Some(row) };
        count_slots(state, a, slots.start.max(known_end)..slots.end.min(end), outcome);
    }
}

/// Returns each entry of `row.outcomes` with its range of slot numbers. One entry stands for
/// consecutive slots that have the same outcome.
fn numbered_outcomes(row: &ReportRow) -> impl Iterator<Item = (Range<u64>, &OutcomeRun)> {
    let mut next_n = row.first_n;
    row.outcomes.iter().map(move |run| {
        let first_n = next_n;
        next_n += u64::from(run.count);
        (first_n..next_n, run)
    })
}

/// Counts `slots` as missed. They must not have been counted before.
pub(crate) fn count_missed(
    state: &mut State,
    a: &AssignmentRecord,
    slots: Range<u64>,
    reason: Reason,
) {
    count_slots(state, a, slots, Outcome { reason, slower_than: 0, row: None });
}

/// The outcome that several consecutive slots share.
#[derive(Clone, Copy)]
struct Outcome<'a> {
    reason: Reason,
    slower_than: u32,
    /// The row that reported the outcome. Can be `None` for missed slots.
    row: Option<&'a ReportRow>,
}

/// Counts the same outcome for each of `slots`. If the prober was sick at the time of a run, that
/// run counts as missed instead, with the reason `prober_sick` (rule R10).
fn count_slots(state: &mut State, a: &AssignmentRecord, slots: Range<u64>, outcome: Outcome<'_>) {
    if slots.is_empty() {
        return;
    }
    let sick = match sick_period(state, &a.prober) {
        Some((since, until)) if outcome.reason.class() != Class::Missed => {
            let schedule = assign::schedule(a);
            let first = schedule.first_at_or_after(since).clamp(slots.start, slots.end);
            first..schedule.first_at_or_after(until).clamp(first, slots.end)
        }
        Some(_) | None => slots.end..slots.end,
    };
    // A bug for the simulator to find: each part begins at the first slot, so slots count again.
    let counted_again = outcome.row.is_some() && bugs::is_active(Bug::DuplicateRowApplied);
    let start_of = |part: u64| if counted_again { slots.start } else { part };
    count_as(state, a, slots.start..sick.start, outcome.reason, outcome);
    count_as(state, a, start_of(sick.start)..sick.end, Reason::ProberSick, outcome);
    count_as(state, a, start_of(sick.end)..slots.end, outcome.reason, outcome);
}

/// Adds `slots` to all outcome counters, such as those in the assignment, the SLO ledgers and the
/// history.
///
/// The slots are counted under `reason`. This is normally the same as `reported.reason`, but it is
/// `ProberSick` if the prober was sick. The prober's vote always uses `reported.reason`.
fn count_as(
    state: &mut State,
    a: &AssignmentRecord,
    slots: Range<u64>,
    reason: Reason,
    reported: Outcome<'_>,
) {
    if slots.is_empty() {
        return;
    }
    let (first_n, count) = (slots.start, slots.end - slots.start);
    let span =
        SlotSpan { assignment: a, first_n, count, reason, slower_than: reported.slower_than };
    // Even the good run of a sick prober shows that the check works from its zone.
    let shown = if reported.reason == Reason::Good { Reason::Good } else { reason };
    standings::on_slots(state, &SlotSpan { reason: shown, ..span });
    // The vote uses the reported reason even while the prober is sick. This is how a recovery is
    // noticed.
    let for_vote = learning::as_counted(state, SlotSpan { reason: reported.reason, ..span });
    let for_alerts = learning::as_counted(state, span);
    let mut span = for_alerts;
    if span.reason.class() == Class::Bad && comparison::is_spared(state, a)
        || flapping::is_spared(state, &span)
    {
        span.reason = Reason::ProberSick;
    }
    let reason = span.reason;
    assign::update(state, a.id, |a| {
        a.next_n = a.next_n.max(slots.end);
        match reason.class() {
            Class::Good => a.good += count,
            Class::Bad => {
                a.bad += count;
                *a.bad_by_reason.entry(reason as u32).or_default() += count;
            }
            Class::Missed => *a.missed.entry(reason as u32).or_default() += count,
        }
    });

    recency::on_slots(state, &for_alerts);
    history::on_slots(state, &span, reported.row);
    // Runs that nobody awaits must not make a budget or a game day look uncertain.
    if a.standing() != Standing::Excluded || reason.class() != Class::Missed {
        for (episode, class) in slo::ledger::on_slots(state, &span) {
            observations::count_runs(state, &episode, &span, class);
        }
        run_evidence::on_slots(state, &span, reported.row);
    }
    probe_alerts::on_slots(state, &for_alerts);
    if let Some(row) = reported.row {
        probe_alerts::on_packets(state, &for_alerts, row);
    }
    outages::results::on_slots(state, &for_alerts);
    assign::record_late_slots(state, &span, false);
    if reason.class() == Class::Bad {
        let ended = Moment {
            at_us: assign::ended_at(a, reported.row, slots.start, slots.end),
            clock_error_us: reported.row.map_or(0, |r| r.clock_error_us),
        };
        let (check, prober) = (a.check.clone(), a.prober.clone());
        state.record_fact(Fact::BadRun { check, prober, ended, reason });
    }
    extra_runs::backoff::vote(state, &for_vote, reported.row);
    if reason != Reason::Good {
        older_unanswered::on_slots(state, &for_vote);
    }
    if reason.class() != Class::Missed && blindness::is_blind(state, &a.check) {
        blindness::update(state, &a.check);
    }
}

/// The start and end of the prober's newest sickness. The end is `i64::MAX` while the prober is
/// sick.
fn sick_period(state: &State, prober: &str) -> Option<(i64, i64)> {
    let prober = state.probers.get(prober).filter(|p| p.sick_since_us != 0)?;
    Some((prober.sick_since_us, if prober.sick { i64::MAX } else { prober.sick_until_us }))
}
