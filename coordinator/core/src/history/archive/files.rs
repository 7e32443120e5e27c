//! Moves the waiting records of the archive into files, and removes old files.
//!
//! A file stays for as long as the hourly history. At the size limit, only the largest shelf loses
//! files: its details first, and then its oldest records. So a flood of one kind, or in one
//! namespace, cannot push out the others.

use std::collections::BTreeSet;

use probity_proto::key;
use probity_proto::times::HOUR_US;
use probity_proto::v1::*;
use prost::Message;

use super::reader::{details_key, hashes};
use crate::history::sweep::{self, BLOCK_BYTES};
use crate::history::tier::Tier;
use crate::state::State;
use crate::state::archive::{
    FILE_BYTES, PAUSE_US, WAITING_BYTES_MAX, needs_file, shelf_key, size_of_record,
};
use crate::table::Record;

/// The disk space of all files. An incident with one alert takes about 2 KiB.
const DISK_BYTES_MAX: u64 = 1 << 30;
/// While this much waits, each command makes a large file, so that the queue cannot keep growing.
const BACKLOG_BYTES: u64 = 2 * WAITING_BYTES_MAX;
/// The size of such a file.
const LARGE_FILE_BYTES: u64 = 1 << 20;

/// When the next file is due.
pub(crate) fn next_deadline(state: &State) -> Option<i64> {
    Some(state.meta().archive?.due_at_us).filter(|at_us| *at_us != 0)
}

/// Makes the next file if it is due, and removes expired files once an hour. `before` is the time
/// of the previous command.
pub(crate) fn advance(state: &mut State, before: i64) {
    let Some(mut progress) = state.meta().archive else { return };
    let now = state.now();
    if (1..=now).contains(&progress.due_at_us) {
        if let Some(shelf) = fullest(state, &progress) {
            seal(state, shelf, &mut progress);
        }
        enforce_limit(state, DISK_BYTES_MAX);
        let pause_us = if progress.waiting_bytes > BACKLOG_BYTES { 1 } else { PAUSE_US };
        progress.due_at_us = fullest(state, &progress).map_or(0, |_| now.saturating_add(pause_us));
        state.meta_mut().archive = Some(progress);
    }
    if before.div_euclid(HOUR_US) != now.div_euclid(HOUR_US) {
        remove_expired(state);
    }
}

/// The shelf that gets the next file, if any needs one.
fn fullest(state: &State, progress: &ArchiveProgress) -> Option<ArchiveShelfRecord> {
    let shelf = state.archive_shelves.iter().max_by_key(|shelf| shelf.waiting_bytes)?;
    Some(shelf).filter(|shelf| shelf.waiting_bytes > 0 && needs_file(shelf, progress)).cloned()
}

fn seal(state: &mut State, mut shelf: ArchiveShelfRecord, progress: &mut ArchiveProgress) {
    let room = if progress.waiting_bytes > BACKLOG_BYTES { LARGE_FILE_BYTES } else { FILE_BYTES };
    let prefix = key::prefix(&[shelf.kind().as_str_name(), &shelf.share]);
    let mut records = Vec::new();
    let mut taken = 0;
    for record in state.archive_queue.prefix(&prefix) {
        taken += size_of_record(record);
        records.push(record.clone());
        if taken >= room {
            break;
        }
    }
    for record in &records {
        state.archive_queue.remove(&record.key());
    }
    shelf.waiting_bytes = shelf.waiting_bytes.saturating_sub(taken);
    progress.waiting_bytes = progress.waiting_bytes.saturating_sub(taken);

    let segment = HistorySegmentRecord {
        tier: HistoryTier::ArchiveDetails as i32,
        number: progress.next_number,
        from_us: records.iter().map(|record| record.from_us).min().unwrap_or(0),
        until_us: records.iter().map(|record| record.until_us).max().unwrap_or(0),
        ..HistorySegmentRecord::default()
    };
    progress.next_number += 1;
    let archive = Some(index_of(&shelf, &records));
    let details = Vec::from_iter(records.iter_mut().map(|record| ArchivedRecord {
        detail: std::mem::take(&mut record.detail),
        ..ArchivedRecord::default()
    }));
    if details.iter().any(|record| !record.detail.is_empty()) {
        let data = ArchivedRecords { records: details }.encode_to_vec();
        shelf.disk_bytes += sweep::store(state, segment.clone(), data);
    }
    let segment = HistorySegmentRecord { tier: HistoryTier::Archive as i32, archive, ..segment };
    shelf.disk_bytes += sweep::store(state, segment, ArchivedRecords { records }.encode_to_vec());
    state.archive_shelves.put(shelf);
}

fn index_of(shelf: &ArchiveShelfRecord, records: &[ArchivedRecord]) -> ArchiveIndex {
    let subjects = BTreeSet::from_iter(records.iter().flat_map(|record| hashes(&record.subjects)));
    ArchiveIndex {
        kind: shelf.kind,
        share: shelf.share.clone(),
        first_order: records.iter().map(|record| record.order).min().unwrap_or(0),
        last_order: records.iter().map(|record| record.order).max().unwrap_or(0),
        subjects: Vec::from_iter(subjects.into_iter().flatten().copied()).into(),
    }
}

/// The files with the summaries of a shelf, oldest first.
fn files_of<'a>(state: &'a State, shelf: &ArchiveShelfRecord) -> Vec<&'a HistorySegmentRecord> {
    let all = state.history_segments.prefix(&key::prefix(&[HistoryTier::Archive.as_str_name()]));
    let is_own = |index: &ArchiveIndex| index.kind == shelf.kind && index.share == shelf.share;
    all.filter(|file| file.archive.as_ref().is_some_and(is_own)).collect()
}

/// Removes a file if it exists, and frees its space on the shelf.
fn remove_file(state: &mut State, shelf: &mut ArchiveShelfRecord, key: &str) {
    if let Some(file) = state.history_segments.remove(key) {
        let freed = file.bytes.next_multiple_of(BLOCK_BYTES);
        shelf.disk_bytes = shelf.disk_bytes.saturating_sub(freed);
    }
}

fn enforce_limit(state: &mut State, bytes_max: u64) {
    while state.archive_shelves.iter().map(|shelf| shelf.disk_bytes).sum::<u64>() > bytes_max {
        let largest = state.archive_shelves.iter().max_by_key(|shelf| shelf.disk_bytes);
        let Some(mut shelf) = largest.cloned() else { return };
        let files = files_of(state, &shelf);
        let details = files.iter().find_map(|file| state.history_segments.get(&details_key(file)));
        let Some(file) = details.or(files.first().copied()) else { return };
        let dropped_us = match details {
            Some(_) => &mut shelf.details_dropped_until_us,
            None => &mut shelf.dropped_until_us,
        };
        *dropped_us = file.until_us.max(*dropped_us);
        let key = file.key();
        remove_file(state, &mut shelf, &key);
        state.archive_shelves.put(shelf);
    }
}

fn remove_expired(state: &mut State) {
    let all = state.history_segments.prefix(&key::prefix(&[HistoryTier::Archive.as_str_name()]));
    let expired = all.filter(|file| sweep::is_expired(state, Tier::HOURS, file.until_us));
    for file in Vec::from_iter(expired.cloned()) {
        let key = file.archive.as_ref().map(|index| shelf_key(index.kind(), &index.share));
        let Some(mut shelf) = key.and_then(|key| state.archive_shelves.get(&key).cloned()) else {
            continue;
        };
        remove_file(state, &mut shelf, &details_key(&file));
        remove_file(state, &mut shelf, &file.key());
        state.archive_shelves.put(shelf);
    }
    for key in state.archive_shelves.keys() {
        let Some(mut shelf) = state.archive_shelves.get(&key).cloned() else { continue };
        // A loss is no longer reported when its records would have expired.
        for dropped_us in [&mut shelf.details_dropped_until_us, &mut shelf.dropped_until_us] {
            if *dropped_us != 0 && sweep::is_expired(state, Tier::HOURS, *dropped_us) {
                *dropped_us = 0;
            }
        }
        if shelf.waiting_bytes == 0 && shelf.disk_bytes == 0 && shelf.dropped_until_us == 0 {
            state.archive_shelves.remove(&key);
        } else if state.archive_shelves.get(&key) != Some(&shelf) {
            state.archive_shelves.put(shelf);
        }
    }
}

#[cfg(test)]
mod tests {
    use probity_proto::times::DAY_US;

    use super::*;
    use crate::state::archive::add;

    const START_US: i64 = 1_780_000_000_000_000;
    /// The size of each half of a record. One record fills a pair of files.
    const HALF_BYTES: usize = 100 << 10;

    /// A state with one pair of files for each of these namespaces, an hour apart.
    fn with_files(namespaces: &[&str]) -> State {
        let mut state = State::new();
        state.meta_mut().version = u32::MAX;
        for (order, namespace) in (0..).zip(namespaces) {
            let at_us = START_US + order * HOUR_US;
            state.meta_mut().time_us = at_us;
            let record = ArchivedRecord {
                share: (*namespace).to_owned(),
                order,
                until_us: at_us,
                summary: vec![1; HALF_BYTES].into(),
                detail: vec![2; HALF_BYTES].into(),
                ..ArchivedRecord::default()
            };
            add(&mut state, record);
            state.meta_mut().time_us += PAUSE_US;
            advance(&mut state, at_us);
        }
        state
    }

    fn numbers(state: &State, tier: HistoryTier) -> Vec<u64> {
        let files = state.history_segments.iter().filter(|file| file.tier() == tier);
        files.map(|file| file.number).collect()
    }

    #[test]
    fn largest_shelf_loses_its_details_before_its_oldest_records() {
        let file_bytes = HALF_BYTES as u64 + BLOCK_BYTES;
        let mut state = with_files(&["quiet", "busy", "busy", "busy", "busy"]);

        enforce_limit(&mut state, 7 * file_bytes);
        assert_eq!(numbers(&state, HistoryTier::Archive), [0, 1, 2, 3, 4]);
        assert_eq!(numbers(&state, HistoryTier::ArchiveDetails), [0, 4]);

        enforce_limit(&mut state, 5 * file_bytes);
        assert_eq!(numbers(&state, HistoryTier::Archive), [0, 2, 3, 4]);
        assert_eq!(numbers(&state, HistoryTier::ArchiveDetails), [0]);
        let shelves = state.archive_shelves.iter();
        let losses =
            Vec::from_iter(shelves.map(|s| [s.details_dropped_until_us, s.dropped_until_us]));
        assert_eq!(losses, [[START_US + 4 * HOUR_US, START_US + HOUR_US], [0, 0]]);
    }

    #[test]
    fn files_expire_with_the_hourly_history() {
        let mut state = with_files(&["shop"]);
        for (days, files) in [(799, 2), (801, 0)] {
            state.meta_mut().time_us = START_US + days * DAY_US;

            advance(&mut state, START_US);

            assert_eq!(state.history_segments.len(), files, "after {days} days");
        }
        assert!(state.archive_shelves.is_empty());
    }
}
