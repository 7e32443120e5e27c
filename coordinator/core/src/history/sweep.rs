//! A sweep is a periodic job that moves finished history buckets from the state into segments. It
//! also removes old segments.
//!
//! A sweep advances only when a command is applied, and makes at most one segment per command. When
//! no commands arrive, no new buckets appear either, so the sweep can simply wait. It never asks
//! the leader for a timer command (a tick).
//!
//! A sweep visits the checks in name order, so each segment covers a range of names. To read one
//! check, a query needs only one segment from each sweep.
//!
//! Inside a segment, each check's name is followed by its history. The history is split by the
//! probers' zones: each zone's name is followed by its compressed buckets. The packets of pings
//! and the uptime come last.

use std::hash::Hasher;

use probity_proto::v1::*;
use siphasher::sip::SipHasher13;

use super::cell;
use super::coding::put_field;
use super::open::{GRACE_US, read_zones, write_zones};
use super::tier::Tier;
use super::{identities, packets, past, uptime};
use crate::state::{State, log_gap};
use crate::table::Record;

/// A segment is complete once it reaches this size.
const SEGMENT_BYTES: usize = 120 << 10;
/// Maximum number of checks that are visited for one segment, so that applying a command stays
/// fast.
const SEGMENT_CHECKS: usize = 512;
/// How long to wait after making one segment file before making the next. Each file costs a disk
/// sync, and the pause spreads these syncs out.
const PAUSE_US: i64 = 200_000;
/// A periodic job moves history from the state into segments. The job starts this long after the
/// hour, so that the buckets of the previous hour can close first.
const DELAY_US: i64 = 4 * GRACE_US;
/// The disk space of a segment is rounded up to a multiple of this size.
pub(super) const BLOCK_BYTES: u64 = 4_096;
/// The most segments that can wait for [`take_sealed`]. The replica takes them after each command.
const SEALED_MAX: usize = 16;

/// Returns the hash of a segment's content.
pub fn hash_segment(data: &[u8]) -> u64 {
    let mut hasher = SipHasher13::new();
    hasher.write(data);
    hasher.finish()
}

/// Removes and returns the finished segments that wait in `state` to be written to disk. The caller
/// must save these segments before it saves the state, because the state refers to them.
pub fn take_sealed(state: &mut State) -> Vec<SegmentData> {
    std::mem::take(&mut state.sealed)
}

/// The log time before which buckets of a tier may have been removed. `None` if none has been.
pub fn pruned_until_us(state: &State, tier: Tier) -> Option<i64> {
    // Segments are numbered from 0, and removed in order. Other segments of the oldest sweep can be
    // gone, so its end counts.
    match state.history_segments.prefix(tier.key()).next() {
        Some(oldest) => (oldest.number > 0).then_some(oldest.until_us),
        None => (state.history_sweeps.get(tier.key())?.next_number > 0).then_some(state.now()),
    }
}

/// Moves the next batch of finished history buckets from the state into a segment, and removes old
/// segments. Does this for each tier whose scheduled time has come.
pub(crate) fn advance(state: &mut State) {
    if state.open_history.is_empty() && state.history_segments.is_empty() {
        return;
    }
    let now = state.now();
    for tier in Tier::ALL {
        let mut sweep = match state.history_sweeps.get(tier.key()) {
            Some(sweep) if sweep.due_at_us > now => continue,
            Some(sweep) => sweep.clone(),
            None => HistorySweepRecord { tier: tier.id as i32, ..HistorySweepRecord::default() },
        };
        seal_segment(state, tier, &mut sweep);
        remove_old_segments(state, tier, &mut sweep);
        if sweep.after.is_empty() && tier == Tier::HOURS {
            past::prune_deleted(state);
            identities::expire(state, is_expired);
            super::archive::names::expire(state, is_expired);
        }
        let next_sweep_in = tier.sweep_us - (now - DELAY_US).rem_euclid(tier.sweep_us);
        let pause = if sweep.after.is_empty() { next_sweep_in } else { PAUSE_US };
        sweep.due_at_us = now.saturating_add(pause);
        state.history_sweeps.put(sweep);
    }
}

fn seal_segment(state: &mut State, tier: Tier, sweep: &mut HistorySweepRecord) {
    let mut data = Vec::new();
    let mut segment = HistorySegmentRecord {
        tier: sweep.tier,
        number: sweep.next_number,
        from_us: i64::MAX,
        ..HistorySegmentRecord::default()
    };
    for _ in 0..SEGMENT_CHECKS {
        let next = state.open_history.after(&sweep.after).next();
        sweep.after = next.map(|record| record.check.clone()).unwrap_or_default();
        let Some(zones) = take_cells(state, tier, &sweep.after, &mut segment) else { break };
        if zones.is_empty() {
            continue;
        }
        if data.is_empty() {
            segment.first_check.clone_from(&sweep.after);
        }
        segment.last_check.clone_from(&sweep.after);
        put_field(&mut data, sweep.after.as_bytes());
        put_field(&mut data, &zones);
        if data.len() >= SEGMENT_BYTES {
            break;
        }
    }
    if data.is_empty() {
        return;
    }
    sweep.next_number += 1;
    sweep.disk_bytes += store(state, segment, data);
}

/// Lists a segment in the state, and queues its content for the disk. Returns its disk space.
pub(super) fn store(state: &mut State, segment: HistorySegmentRecord, data: Vec<u8>) -> u64 {
    let hash = hash_segment(&data);
    let bytes = data.len() as u64;
    if state.sealed.len() < SEALED_MAX {
        state.sealed.push(SegmentData { hash, data });
    }
    state.history_segments.put(HistorySegmentRecord { hash, bytes, ..segment });
    bytes.next_multiple_of(BLOCK_BYTES)
}

/// Whether a tier no longer keeps the data of this time.
pub(super) fn is_expired(state: &State, tier: Tier, at_us: i64) -> bool {
    // A corrected step of the clocks has not made the data older.
    let time = state.calendar();
    let age_us = log_gap::aged_until_us(state) - time.ahead_us() - time.date_us(at_us);
    age_us >= tier.kept_us && !log_gap::is_date_doubted(state)
}

/// Removes the finished buckets of a check from the state, and returns them encoded for a segment.
/// Also widens the time range of `segment` to cover these buckets. Returns `None` if the state
/// holds no history for the check.
fn take_cells(
    state: &mut State,
    tier: Tier,
    check: &str,
    segment: &mut HistorySegmentRecord,
) -> Option<Vec<u8>> {
    let now = state.now();
    let record = state.open_history.get_mut(check)?;
    let (mut zones, mut taken) = (read_zones(&record.zones), Vec::new());
    for zone in &mut zones {
        let buckets = &mut zone.tiers[tier.id as usize];
        buckets.store(tier, buckets.tallies(), now);
        let cells = std::mem::take(&mut buckets.cells);
        // The cells are sorted, so the first one is the oldest.
        let Some(oldest) = cell::unpack(&cells).next() else { continue };
        segment.from_us = segment.from_us.min(oldest.index.saturating_mul(tier.width_us));
        segment.until_us = now;
        put_field(&mut taken, zone.name);
        put_field(&mut taken, &cells);
    }
    record.zones = write_zones(&zones);
    if let Some(oldest) = packets::take_cells(record, tier, now, &mut taken) {
        segment.from_us = segment.from_us.min(oldest.saturating_mul(tier.width_us));
        segment.until_us = now;
    }
    let times = uptime::take_settled(state, check, tier);
    if let Some(oldest) = times.first_index() {
        segment.from_us = segment.from_us.min(oldest.saturating_mul(tier.width_us));
        segment.until_us = now;
        taken.extend(times.write());
    }
    let record = state.open_history.get(check)?;
    let has_runs = !record.zones.is_empty() || !record.timeline.is_empty();
    if !has_runs && record.times.is_empty() && record.packets.is_none() {
        state.open_history.remove(check);
    }
    Some(taken)
}

fn remove_old_segments(state: &mut State, tier: Tier, sweep: &mut HistorySweepRecord) {
    loop {
        let Some(oldest) = state.history_segments.prefix(tier.key()).next() else { return };
        let is_expired = is_expired(state, tier, oldest.until_us);
        if !is_expired && sweep.disk_bytes <= tier.disk_bytes_max {
            return;
        }
        sweep.evicted_segments += u64::from(!is_expired);
        let freed = oldest.bytes.next_multiple_of(BLOCK_BYTES);
        sweep.disk_bytes = sweep.disk_bytes.saturating_sub(freed);
        state.history_segments.remove(&oldest.key());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn oldest_segments_are_removed_at_the_limit_in_bytes() {
        let (mut state, bytes) = (State::new(), 100 << 20);
        for number in 0..4 {
            let segment = HistorySegmentRecord { number, bytes, ..Default::default() };
            state.history_segments.put(segment);
        }
        let mut sweep = HistorySweepRecord { disk_bytes: 4 * bytes, ..Default::default() };

        remove_old_segments(&mut state, Tier::MINUTES, &mut sweep);

        let kept: Vec<u64> = state.history_segments.iter().map(|s| s.number).collect();
        assert_eq!(kept, [2, 3]);
        assert_eq!(sweep.evicted_segments, 2);
    }
}
