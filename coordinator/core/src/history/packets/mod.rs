//! The packets of pings: sent and received, jitter and round trips, for each check and zone.
//!
//! The packets of a run count when the run counts as good or bad, in the bucket of its slot. A
//! bucket keeps a histogram while it is open, and then becomes a cell (`cell.rs`). The sweep moves
//! cells into the segments, as one lane for each zone. It leaves the cells of the last hour in the
//! state, so that [`recent_packets`] needs no files.
//!
//! An assignment keeps the counts of its latest runs. If its prober turns out to be sick, they are
//! subtracted. The percentiles of a bucket with other replies stay, as those of runs do.

mod cell;

use std::collections::BTreeMap;
use std::ops::Range;

pub use cell::{PacketCell, PacketSums};
use probity_proto::packets::ROW_ENTRIES_MAX;
use probity_proto::reason::Class;
use probity_proto::times::HOUR_US;
use probity_proto::v1::*;

use super::coding::{pairs, put_field};
use super::open::GRACE_US;
use super::tier::Tier;
use super::uptime::LANE;
use crate::checks::assign::{self, SlotSpan};
use crate::checks::votes::RECENT_KEPT;
use crate::number_key;
use crate::state::durations::CODE_MAX;
use crate::state::{Rule, State};

/// How far back [`recent_packets`] can read.
pub const PACKETS_RECENT_US: i64 = HOUR_US;
/// Maximum number of zones of a check. Packets from additional zones count under the empty name.
const ZONES_MAX: usize = 64;
/// A run sends at most 1,000 packets in an attempt, but an entry can cover many attempts and runs.
const SENT_MAX: i64 = 10_000_000;
/// No run waits this long for a reply.
const ROUND_TRIP_US_MAX: i64 = HOUR_US;
/// In a segment, this and the name of a zone are the name of its lane.
const LANE_PREFIX: &[u8] = &[LANE, b'k'];

/// Whether the packets of a row with this number of slots are possible, or are ignored anyway.
pub(crate) fn accepts_packets(state: &State, row: &ReportRow, slots: u64) -> bool {
    let slots = row.first_n..row.first_n.saturating_add(slots);
    let is_valid = row.packets.len() <= ROW_ENTRIES_MAX
        && row.packets.is_sorted_by(|a, b| a.n < b.n)
        && row.packets.iter().all(|run| slots.contains(&run.n) && is_possible(run));
    is_valid || !state.follows(Rule::Packets)
}

fn is_possible(run: &RunPackets) -> bool {
    let PacketCounts { sent, received, jitter_sum_us, jitter_pairs } =
        run.counts.unwrap_or_default();
    let none = LatencySketch::default();
    let LatencySketch { index, count } = run.round_trips.as_ref().unwrap_or(&none);
    (1..=SENT_MAX).contains(&sent)
        && (0..=sent).contains(&received)
        && (0..received.max(1)).contains(&jitter_pairs)
        && (0..=jitter_pairs * ROUND_TRIP_US_MAX).contains(&jitter_sum_us)
        && run.round_trip_sum_us <= (received * ROUND_TRIP_US_MAX).cast_unsigned()
        && index.len() == count.len()
        && index.is_sorted_by(|a, b| a < b)
        && index.iter().all(|code| (1..=CODE_MAX).contains(&i64::from(*code)))
        && count.iter().copied().fold(0, u64::saturating_add) == received.cast_unsigned()
}

/// Adds the packets that `row` reports for the slots of `span`.
pub(super) fn on_slots(state: &mut State, span: &SlotSpan<'_>, row: &ReportRow) {
    let runs = Vec::from_iter(row.packets_of(span.first_n..span.first_n + span.count));
    if runs.is_empty() || span.reason.class() == Class::Missed || !state.follows(Rule::Packets) {
        return;
    }
    let now = state.now();
    let Some(zone) = find_zone(state, span.assignment) else { return };
    for run in &runs {
        zone.total.get_or_insert_default().add(run.counts.unwrap_or_default(), 1);
        zone.round_trip_sum_us = zone.round_trip_sum_us.saturating_add(run.round_trip_sum_us);
        add(zone, assign::schedule(span.assignment).due(run.n), run, now);
    }
    assign::update(state, span.assignment.id, |a| {
        let counted = a.counted_packets.get_or_insert_default();
        let mut cells = cell::unpack(&counted.cells);
        cells.extend(runs.iter().map(|run| PacketCell {
            index: run.n.cast_signed(),
            counts: run.counts.unwrap_or_default(),
            ..PacketCell::default()
        }));
        counted.cells = cell::pack(&cells[cells.len().saturating_sub(RECENT_KEPT as usize)..]);
    });
}

/// Subtracts the packets of slots that now count as missed.
pub(super) fn take_back(state: &mut State, span: &SlotSpan<'_>) {
    let stored = state.assignments.get(&number_key(span.assignment.id));
    let Some(counted) = stored.and_then(|a| a.counted_packets.as_ref()) else { return };
    let slots = span.first_n..span.first_n + span.count;
    let (taken, kept): (Vec<_>, Vec<_>) = cell::unpack(&counted.cells)
        .into_iter()
        .partition(|run| slots.contains(&run.index.cast_unsigned()));
    if taken.is_empty() {
        return;
    }
    assign::update(state, span.assignment.id, |a| {
        a.counted_packets = Some(Box::new(CountedPackets { cells: cell::pack(&kept) }));
    });
    let now = state.now();
    let Some(zone) = find_zone(state, span.assignment) else { return };
    for run in taken {
        let mut correction = RunPackets::default();
        correction.counts.get_or_insert_default().add(run.counts, -1);
        let due_us = assign::schedule(span.assignment).due(run.index.cast_unsigned());
        add(zone, due_us, &correction, now);
    }
}

/// `None` if the check has no history, because that table is full.
fn find_zone<'a>(state: &'a mut State, a: &AssignmentRecord) -> Option<&'a mut ZonePackets> {
    let label = state.probers.get(&a.prober).and_then(|prober| prober.labels.get("zone"));
    let name = label.cloned().unwrap_or_default();
    let zones = &mut state.open_history.get_mut(&a.check)?.packets.get_or_insert_default().zones;
    let has_room = zones.len() < ZONES_MAX || zones.contains_key(&name);
    Some(zones.entry(if has_room { name } else { String::new() }).or_default())
}

fn buckets_of(zone: &mut ZonePackets, tier: Tier) -> &mut Option<PacketBuckets> {
    if tier == Tier::HOURS { &mut zone.hours } else { &mut zone.minutes }
}

/// Adds a run to the buckets of both tiers.
fn add(zone: &mut ZonePackets, due_us: i64, run: &RunPackets, now: i64) {
    for tier in Tier::ALL.into_iter().filter(|tier| due_us >= now - tier.span_us_max) {
        let buckets = buckets_of(zone, tier).get_or_insert_default();
        let index = due_us / tier.width_us;
        let place = buckets.tallies.partition_point(|tally| tally.index < index);
        if buckets.tallies.get(place).is_none_or(|tally| tally.index != index) {
            buckets.tallies.insert(place, PacketTally { index, ..PacketTally::default() });
        }
        let tally = &mut buckets.tallies[place];
        tally.counts.get_or_insert_default().add(run.counts.unwrap_or_default(), 1);
        if let Some(round_trips) = &run.round_trips {
            tally.round_trips.get_or_insert_default().add_all(round_trips);
        }
        close(buckets, tier, due_us);
    }
}

/// Turns the tallies that are over at `time_us` into cells.
fn close(buckets: &mut PacketBuckets, tier: Tier, time_us: i64) {
    let first_open = (time_us - GRACE_US) / tier.width_us;
    let over = buckets.tallies.partition_point(|tally| tally.index < first_open);
    if over == 0 {
        return;
    }
    let mut cells = cell::unpack(&buckets.cells);
    for tally in buckets.tallies.drain(..over) {
        let new = PacketCell::of(&tally);
        match cells.binary_search_by_key(&new.index, |cell| cell.index) {
            Ok(place) => cells[place].merge(&new),
            Err(place) => cells.insert(place, new),
        }
    }
    buckets.cells = cell::pack(&cells);
}

/// Moves the closed buckets of a tier to the end of `segment`. Returns the number of the oldest.
pub(super) fn take_cells(
    record: &mut OpenHistoryRecord,
    tier: Tier,
    now: i64,
    segment: &mut Vec<u8>,
) -> Option<i64> {
    let zones = &mut record.packets.as_mut()?.zones;
    let until_us = if tier == Tier::HOURS { now } else { now - PACKETS_RECENT_US };
    let mut oldest = Vec::new();
    for (name, zone) in zones.iter_mut() {
        let stored = buckets_of(zone, tier);
        let Some(mut buckets) = stored.take() else { continue };
        close(&mut buckets, tier, now);
        let cells = cell::unpack(&buckets.cells);
        let (taken, kept) =
            cells.split_at(cells.partition_point(|cell| cell.index < until_us / tier.width_us));
        if let Some(first) = taken.first() {
            oldest.push(first.index);
            put_field(segment, &[LANE_PREFIX, name.as_bytes()].concat());
            put_field(segment, &cell::pack(taken));
        }
        if !kept.is_empty() || !buckets.tallies.is_empty() {
            *stored = Some(PacketBuckets { cells: cell::pack(kept), ..buckets });
        }
    }
    zones.retain(|_, zone| zone.minutes.is_some() || zone.hours.is_some());
    if zones.is_empty() {
        record.packets = None;
    }
    oldest.into_iter().min()
}

/// The cells of each zone in the part of a segment that belongs to one check.
pub(super) fn read_sealed(bytes: &[u8]) -> impl Iterator<Item = (&str, Vec<PacketCell>)> {
    pairs(bytes).filter_map(|(name, cells)| {
        Some((str::from_utf8(name.strip_prefix(LANE_PREFIX)?).ok()?, cell::unpack(cells)))
    })
}

/// The cells of each zone that are still in the state.
pub(super) fn read_open(
    record: &OpenHistoryRecord,
    tier: Tier,
) -> impl Iterator<Item = (&str, Vec<PacketCell>)> {
    record.packets.iter().flat_map(|packets| &packets.zones).filter_map(move |(name, zone)| {
        let buckets =
            if tier == Tier::HOURS { zone.hours.as_ref() } else { zone.minutes.as_ref() }?;
        let mut cells = cell::unpack(&buckets.cells);
        cells.extend(buckets.tallies.iter().map(PacketCell::of));
        Some((name.as_str(), cells))
    })
}

/// The packets of a check by the label `zone` of its probers, without zones that sent none.
///
/// The sums have all buckets of 5 minutes that overlap with `time_us`, as far as they lie within
/// [`PACKETS_RECENT_US`].
pub fn recent_packets(
    state: &State,
    check: &str,
    time_us: Range<i64>,
) -> BTreeMap<String, PacketSums> {
    let width_us = Tier::MINUTES.width_us;
    let first = time_us.start.max(state.now() - PACKETS_RECENT_US) / width_us;
    let indexes = first..=time_us.end.saturating_sub(1) / width_us;
    let mut zones = BTreeMap::new();
    let Some(record) = state.open_history.get(check) else { return zones };
    for (name, cells) in read_open(record, Tier::MINUTES) {
        let mut sums = PacketSums::default();
        for cell in cells.iter().filter(|cell| indexes.contains(&cell.index)) {
            sums.add(cell);
        }
        if sums.counts.sent > 0 {
            zones.insert(name.to_owned(), sums);
        }
    }
    zones
}

/// For each zone of a check: its counters, and the sum of its round trips in microseconds. They
/// never fall, so they include the packets that a prober sent before it was found sick.
pub fn packet_counters<'a>(
    state: &'a State,
    check: &str,
) -> impl Iterator<Item = (&'a str, PacketCounts, u64)> + use<'a> {
    let packets = state.open_history.get(check).and_then(|record| record.packets.as_deref());
    let zones = packets.into_iter().flat_map(|packets| &packets.zones);
    zones
        .map(|(name, zone)| (name.as_str(), zone.total.unwrap_or_default(), zone.round_trip_sum_us))
}
