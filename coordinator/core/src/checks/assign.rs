//! Assignments: which prober runs a check, and from when until when. The planned runs are counted
//! from these intervals (rule R1).
//!
//! A hash decides when in each interval a check runs. So runs are spread evenly, and a restart does
//! not change their times.

use std::collections::BTreeSet;

use probity_proto::key;
use probity_proto::slots::Schedule;
use probity_proto::v1::*;
use prost::Message;
use prost::bytes::Bytes;

use super::recency;
use crate::state::facts::{Fact, LateSlots};
pub(crate) use crate::state::slots::{
    GIVEN_UP_AFTER_US, SlotSpan, is_complete, next_action_at, pace_us,
};
pub use crate::state::slots::{SPOOL_AGE_US, end_n, last_end_n, schedule};
use crate::state::{State, desired_changes};
use crate::{number_key, ranking};

/// Time from the commit of an assignment to its first slot. The prober must hear of the assignment
/// before the slot.
pub const LEAD_US: i64 = 300_000;

/// The name that stands for the job in the assignments and the vote of a push check. No prober can
/// have this name.
pub const JOB: &str = "(job)";

/// Estimates when a run in the slots `from..to` ended.
///
/// `row` may hold the timing of some of these runs, measured by the prober's clock. The result is
/// the end of the first run that has a timing. If none has, the planned time of slot `from` serves
/// as the estimate.
pub(crate) fn ended_at(a: &AssignmentRecord, row: Option<&ReportRow>, from: u64, to: u64) -> i64 {
    let detail = row.and_then(|r| r.details.iter().find(|d| d.n >= from && d.n < to));
    detail.map_or_else(
        || schedule(a).time_of(from),
        |d| d.started_at_us.saturating_add(d.duration_us as i64),
    )
}

/// Returns a cheap copy of an assignment, for use while rows are processed. The copy leaves out the
/// largest fields: the outcome totals and the check's specification.
pub(crate) fn outline(a: &AssignmentRecord) -> AssignmentRecord {
    // All fields are listed, so that a new field does not compile before it is considered here.
    let AssignmentRecord {
        id,
        check,
        prober,
        generation,
        interval_us,
        phase_us,
        from_us,
        until_us,
        next_n,
        first_n,
        thresholds_us,
        stale,
        extra_plan,
        standing,
        awaited_from_us: _,
        result_us: _,
        good: _,
        bad: _,
        missed: _,
        extra: _,
        spec: _,
        bad_by_reason: _,
        retried: _,
        counted_packets: _,
        timeout_us,
    } = a;
    AssignmentRecord {
        id: *id,
        check: check.clone(),
        prober: prober.clone(),
        generation: *generation,
        interval_us: *interval_us,
        phase_us: *phase_us,
        from_us: *from_us,
        until_us: *until_us,
        first_n: *first_n,
        next_n: *next_n,
        stale: *stale,
        standing: *standing,
        extra_plan: extra_plan.clone(),
        timeout_us: *timeout_us,
        thresholds_us: thresholds_us.clone(),
        ..AssignmentRecord::default()
    }
}

/// The assignments of a check, oldest first.
pub fn of_check<'a>(state: &'a State, check: &str) -> impl Iterator<Item = &'a AssignmentRecord> {
    ids(state, state.index.by_check.get(check))
}

/// The names of the checks that have assignments, in sorted order, starting after `check`. Deleted
/// checks are included.
pub fn checks_after<'a>(
    state: &'a State,
    check: &str,
) -> impl Iterator<Item = &'a String> + use<'a> {
    let after = (std::ops::Bound::Excluded(check.to_owned()), std::ops::Bound::Unbounded);
    state.index.by_check.range(after).map(|(check, _)| check)
}

/// The assignments of a probe's checks, including checks whose target is gone.
pub(crate) fn of_probe<'a>(
    state: &'a State,
    namespace: &str,
    probe: &str,
) -> impl Iterator<Item = &'a AssignmentRecord> + use<'a> {
    let prefix = key::prefix(&[namespace, probe]);
    let single = state.index.by_check.get(&key::joined(&[namespace, probe]));
    let targets = state
        .index
        .by_check
        .range(prefix.clone()..)
        .take_while(move |(check, _)| check.starts_with(&prefix));
    single.into_iter().chain(targets.map(|(_, ids)| ids)).flat_map(|found| ids(state, Some(found)))
}

/// The assignments of a prober, oldest first.
pub fn of_prober<'a>(state: &'a State, prober: &str) -> impl Iterator<Item = &'a AssignmentRecord> {
    ids(state, state.index.by_prober.get(prober))
}

/// Like [`of_prober`], but starts after the assignment `id`, so that a caller can read the
/// assignments in batches.
pub fn of_prober_after<'a>(
    state: &'a State,
    prober: &str,
    id: u64,
) -> impl Iterator<Item = &'a AssignmentRecord> + use<'a> {
    let after = (std::ops::Bound::Excluded(id), std::ops::Bound::Unbounded);
    let newer = state.index.by_prober.get(prober).into_iter().flat_map(move |ids| ids.range(after));
    newer.filter_map(|id| state.assignments.get(&number_key(*id)))
}

fn ids<'a>(
    state: &'a State,
    ids: Option<&'a BTreeSet<u64>>,
) -> impl Iterator<Item = &'a AssignmentRecord> {
    ids.into_iter().flatten().filter_map(|id| state.assignments.get(&number_key(*id)))
}

/// When the first run of an assignment is due.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FirstRun {
    /// At the prober's usual point in the interval.
    InTurn,
    /// Within [`SOON_US`], so that its result comes before the check counts as blind.
    Soon,
}

const SOON_US: u64 = 30_000_000;

/// Starts an assignment. Its first slot is at least [`LEAD_US`] from now.
pub(crate) fn start(state: &mut State, check: &CheckRecord, prober: &str, first: FirstRun) {
    let from_us = state.now() + LEAD_US;
    let meta = state.meta_mut();
    meta.next_assignment += 1;
    let id = meta.next_assignment;
    let interval_us = check.interval_us.max(1);
    // The phase is in whole milliseconds, so that the prober wakes up once for all slots that are
    // due together.
    let mut point_us = ranking::score(&check.check, prober);
    if first == FirstRun::Soon && interval_us > SOON_US {
        point_us = from_us as u64 + 1_000 + point_us % SOON_US;
    }
    let phase_us = point_us % interval_us / 1_000 * 1_000;
    let first_n = Schedule { interval_us, phase_us }.first_at_or_after(from_us);
    let assignment = AssignmentRecord {
        id,
        check: check.check.clone(),
        prober: prober.to_owned(),
        generation: check.generation,
        interval_us,
        phase_us,
        from_us,
        first_n,
        next_n: first_n,
        awaited_from_us: recency::now(state),
        spec: encode_spec(state, check),
        timeout_us: check.spec.as_ref().map_or(0, CheckSpec::longest_us),
        thresholds_us: check.thresholds_us.clone(),
        ..AssignmentRecord::default()
    };
    state.index.add(&assignment);
    state.assignments.put(assignment);
    desired_changes::changed(state, prober, id);
}

/// Encodes the request of a check. Its assignments share these bytes.
fn encode_spec(state: &State, check: &CheckRecord) -> Bytes {
    let spec = check.spec.as_ref().map(CheckSpec::encode_to_vec).unwrap_or_default();
    let sibling = of_check(state, &check.check).find(|a| a.spec == spec);
    sibling.map_or_else(|| spec.into(), |a| a.spec.clone())
}

/// Changes an assignment, and the data derived from it. Its check, prober and id must stay the
/// same.
pub(crate) fn update(state: &mut State, id: u64, change: impl FnOnce(&mut AssignmentRecord)) {
    let Some(a) = state.assignments.get_mut(&number_key(id)) else { return };
    let before = next_action_at(a);
    change(a);
    let after = next_action_at(a);
    if before != after {
        state.index.attention.remove(&(before, id));
        state.index.attention.insert((after, id));
    }
}

/// Records a `LateSlots` fact if the outcomes in `span` may have arrived too late for a game day.
///
/// A game day copies the outcome counts when it starts and when it ends. If a slot was due before
/// such a copy and its outcome arrives afterwards, the copy must be corrected. This is rare.
pub(crate) fn record_late_slots(state: &mut State, span: &SlotSpan<'_>, became_missed: bool) {
    let SlotSpan { assignment, first_n, count, reason, slower_than } = *span;
    if schedule(assignment).due(first_n) < state.index.game_days_until_us {
        let assignment = assignment.clone();
        let slots = LateSlots { assignment, first_n, count, reason, slower_than, became_missed };
        state.record_fact(Fact::LateSlots(Box::new(slots)));
    }
}
