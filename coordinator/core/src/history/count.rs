//! Adds the outcomes of slots to the history of their check.
//!
//! Each slot counts in the time bucket in which it was due. Latencies cannot be split up like this,
//! because a row reports only one histogram for all its good runs. So the whole histogram goes into
//! the time bucket of the newest good run.

use std::ops::Range;

use probity_proto::reason::Class;
use probity_proto::slots::Schedule;
use probity_proto::v1::*;

use super::cell::Counts;
use super::open::{ZONES_MAX, Zone, read_zones, write_zones};
use super::records::{ensure_record, probe_of};
use super::tally::Tally;
use super::tier::Tier;
use super::{packets, uptime};
use crate::checks::assign::{self, SlotSpan};
use crate::maintenance;
use crate::state::State;

/// Older missed slots are not drawn, so that the work after a pause does not grow with its length.
const MISSED_AGE_US_MAX: i64 = Tier::MINUTES.kept_us;

/// A run is late if it is reported this long after its time. Only a spool delivers such runs.
pub(crate) const LATE_US: i64 = 180_000_000;

/// A range of slots, and what each slot adds to the history. For example, each slot in a range of
/// good runs adds 1 to `good`.
type Part = (Range<u64>, Counts);

/// Adds the slots in `span` to the history of their check. If a prober reported the slots, `row` is
/// its report and supplies the latencies.
pub(crate) fn on_slots(state: &mut State, span: &SlotSpan<'_>, row: Option<&ReportRow>) {
    let durations = row.filter(|_| span.reason == Reason::Good).and_then(|row| {
        let newest = row.details.iter().rfind(|run| run.reason == Reason::Good as i32);
        row.latency.as_ref().zip(newest.filter(|run| slots(span).contains(&run.n)))
    });
    add(state, span, &parts(state, span), durations);
    if let Some(row) = row {
        packets::on_slots(state, span, row);
    }
    uptime::on_slots(state, span);
    if row.is_some() && state.now().saturating_sub(span.first_us()) >= LATE_US {
        let first_us = state.current.late_runs.entry(span.assignment.check.clone());
        let first_us = first_us.or_insert(i64::MAX);
        *first_us = span.first_us().min(*first_us);
    }
}

/// Recounts slots as "missed", and subtracts them from the count of their earlier outcome.
pub(crate) fn recount_as_missed(state: &mut State, span: &SlotSpan<'_>) {
    let mut parts = parts(state, span);
    for (_, counts) in &mut parts {
        counts.fields().into_iter().for_each(|count| *count = -*count);
    }
    parts.push((slots(span), Counts { missed: 1, ..Counts::default() }));
    add(state, span, &parts, None);
    packets::take_back(state, span);
    uptime::take_back(state, span.assignment, assign::schedule(span.assignment).due(span.first_n));
}

fn slots(span: &SlotSpan<'_>) -> Range<u64> {
    span.first_n..span.first_n + span.count
}

fn parts(state: &State, span: &SlotSpan<'_>) -> Vec<Part> {
    let none = Counts::default();
    match span.reason.class() {
        Class::Good => vec![(slots(span), Counts { good: 1, ..none })],
        Class::Missed => {
            // Only a pause of the cluster leaves older slots. It shows as a time without data.
            let oldest_us = state.now() - MISSED_AGE_US_MAX;
            let first = assign::schedule(span.assignment).first_at_or_after(oldest_us);
            vec![(first.max(span.first_n)..slots(span).end, Counts { missed: 1, ..none })]
        }
        Class::Bad => {
            let probe = probe_of(state, &span.assignment.check);
            let excused = probe.iter().flat_map(|p| maintenance::excluded_slots(state, p, span));
            let excused = excused.map(|slots| (slots, Counts { bad: -1, excused: 1, ..none }));
            excused.chain([(slots(span), Counts { bad: 1, ..none })]).collect()
        }
    }
}

fn add(
    state: &mut State,
    span: &SlotSpan<'_>,
    parts: &[Part],
    durations: Option<(&LatencySketch, &RunDetail)>,
) {
    let (a, now) = (span.assignment, state.now());
    if span.count == 0 {
        return;
    }
    if !ensure_record(state, &a.check) {
        if let Some(sweep) = state.history_sweeps.get_mut(Tier::HOURS.key()) {
            sweep.dropped_slots += span.count;
        }
        return;
    }
    let Some(record) = state.open_history.get_mut(&a.check) else { return };
    let name = state.probers.get(&a.prober).and_then(|prober| prober.labels.get("zone"));
    let mut zones = read_zones(&record.zones);
    let zone = find_zone(&mut zones, name.map_or(&[], |name| name.as_bytes()));
    let schedule = assign::schedule(a);
    for (tier, buckets) in Tier::ALL.into_iter().zip(&mut zone.tiers) {
        let mut tallies = buckets.tallies();
        let first_kept = schedule.first_at_or_after(now - tier.span_us_max);
        for (slots, counts) in parts {
            spread(&mut tallies, tier, schedule, slots.start.max(first_kept)..slots.end, *counts);
        }
        if let Some((sketch, run)) = durations.filter(|(_, run)| run.n >= first_kept) {
            let index = schedule.due(run.n) / tier.width_us;
            find_tally(&mut tallies, index).add_durations(sketch, run);
        }
        buckets.store(tier, tallies, schedule.due(slots(span).end - 1));
    }
    record.zones = write_zones(&zones);
}

fn find_zone<'z, 'a>(zones: &'z mut Vec<Zone<'a>>, name: &'a [u8]) -> &'z mut Zone<'a> {
    let has_room = zones.len() < ZONES_MAX || zones.iter().any(|zone| zone.name == name);
    let name = if has_room { name } else { &[] };
    let place = zones.iter().position(|zone| zone.name == name).unwrap_or(zones.len());
    if place == zones.len() {
        zones.push(Zone { name, ..Zone::default() });
    }
    &mut zones[place]
}

fn find_tally(tallies: &mut Vec<Tally>, index: i64) -> &mut Tally {
    let place = tallies.binary_search_by_key(&index, |tally| tally.index).unwrap_or_else(|place| {
        tallies.insert(place, Tally::new(index));
        place
    });
    &mut tallies[place]
}

fn spread(tallies: &mut Vec<Tally>, tier: Tier, at: Schedule, slots: Range<u64>, each: Counts) {
    let mut n = slots.start;
    while n < slots.end {
        let index = at.due(n) / tier.width_us;
        let end_us = (index + 1).saturating_mul(tier.width_us);
        let next = at.first_at_or_after(end_us).clamp(n + 1, slots.end);
        find_tally(tallies, index).counts.add(each, (next - n) as i64);
        n = next;
    }
}
