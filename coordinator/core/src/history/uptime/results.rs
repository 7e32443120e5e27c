//! Adds the results of runs to the timeline of their check.

use std::ops::{Range, RangeInclusive};

use probity_proto::reason::Class;
use probity_proto::v1::*;
use probity_proto::zone;

use super::settle::settle;
use super::timeline::{Stretch, Timeline};
use crate::checks::assign::{self, SlotSpan};
use crate::history::records::{ensure_record, probe_of};
use crate::maintenance;
use crate::state::State;

/// With more ended stretches, the older half is settled at once. This limits the work for a row.
const STRETCHES_MAX: usize = 96;

/// Adds planned runs. Time in which runs are missed or excused counts for nothing.
pub(crate) fn on_slots(state: &mut State, span: &SlotSpan<'_>) {
    let a = span.assignment;
    let schedule = assign::schedule(a);
    let add_slots = |state: &mut State, slots: Range<u64>| {
        if !slots.is_empty() {
            add(state, a, schedule.due(slots.start)..=schedule.due(slots.end - 1), span.reason);
        }
    };
    let mut next_n = span.first_n;
    if span.reason.class() == Class::Bad
        && let Some(probe) = probe_of(state, &a.check)
    {
        for excused in maintenance::excluded_slots(state, probe, span) {
            add_slots(state, next_n..excused.start);
            next_n = excused.end;
        }
    }
    add_slots(state, next_n..span.first_n + span.count);
}

/// Adds a run outside the schedule to the uptime. It changes no count of runs.
pub fn on_extra_run(state: &mut State, a: &AssignmentRecord, at_us: i64, reason: Reason) {
    let is_excused = reason.class() == Class::Bad
        && probe_of(state, &a.check)
            .is_some_and(|probe| maintenance::excludes(state, probe, &a.check, at_us));
    if !is_excused {
        add(state, a, at_us..=at_us, reason);
    }
}

/// Forgets the results of a prober from `from_us` on, because it has turned out to be sick.
pub(crate) fn take_back(state: &mut State, a: &AssignmentRecord, from_us: i64) {
    let record = state.open_history.get_mut(&a.check);
    let Some(record) = record.filter(|record| !record.timeline.is_empty()) else { return };
    let mut timeline = Timeline::read(&record.timeline);
    let own = timeline.stretches.iter_mut().filter(|stretch| stretch.prober == a.prober.as_bytes());
    own.for_each(|stretch| stretch.end_at(from_us));
    record.timeline = timeline.write();
}

fn add(state: &mut State, a: &AssignmentRecord, runs_us: RangeInclusive<i64>, reason: Reason) {
    if reason.class() == Class::Missed || !ensure_record(state, &a.check) {
        return;
    }
    let Some(record) = state.open_history.get(&a.check) else { return };
    let prober = state.probers.get(&a.prober);
    let (from_us, last_us) = runs_us.into_inner();
    let new = Stretch {
        prober: a.prober.as_bytes(),
        label: prober.and_then(|p| p.labels.get(zone::LABEL)).map_or(&[], String::as_bytes),
        zone: prober.map_or("", zone::of).as_bytes(),
        is_bad: reason.class() == Class::Bad,
        from_us,
        last_us,
        until_us: last_us.saturating_add_unsigned(a.interval_us),
    };
    let mut timeline = Timeline::read(&record.timeline);
    let mut surplus_us = None;
    if timeline.add(new) {
        end_former_probers(state, &a.check, &mut timeline, from_us);
        surplus_us = surplus_until_us(&timeline, state.now());
    }
    let timeline = timeline.write();
    let Some(record) = state.open_history.get_mut(&a.check) else { return };
    record.timeline = timeline;
    if let Some(until_us) = surplus_us {
        settle(record, until_us);
    }
}

/// The last result of a prober that has left the check stands only until another prober has news.
fn end_former_probers(state: &State, check: &str, timeline: &mut Timeline<'_>, at_us: i64) {
    for stretch in timeline.stretches.iter_mut().filter(|s| s.last_us < at_us && at_us < s.until_us)
    {
        let mut own =
            assign::of_check(state, check).filter(|a| a.prober.as_bytes() == stretch.prober);
        if !own.any(|a| a.until_us == 0 || a.until_us > at_us) {
            stretch.end_at(at_us);
        }
    }
}

/// Until when a timeline must be settled, if it has grown too long.
fn surplus_until_us(timeline: &Timeline<'_>, now: i64) -> Option<i64> {
    let ends = timeline.stretches.iter().map(|stretch| stretch.until_us);
    let mut ends: Vec<i64> = ends.filter(|end_us| *end_us <= now).collect();
    if ends.len() <= STRETCHES_MAX {
        return None;
    }
    ends.sort_unstable();
    Some(ends[ends.len() / 2])
}
