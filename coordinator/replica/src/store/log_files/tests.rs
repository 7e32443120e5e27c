//! Tests the log files with every interrupted write and every damaged byte.

use std::sync::{Arc, Mutex};

use probity_proto::v1::{HardStateRecord, RaftEntry};
use redb::BackendError;
use redb::backends::InMemoryBackend;

use super::*;

const TAG: u64 = 0x1234_5678_9abc_def0;

fn record(index: u64, data_bytes: usize) -> RaftEntries {
    let entry = RaftEntry { index, data: vec![7; data_bytes].into(), ..RaftEntry::default() };
    let hard_state = HardStateRecord { term: index, ..HardStateRecord::default() };
    RaftEntries { entries: vec![entry], hard_state: Some(hard_state) }
}

fn file_with(bytes: &[u8]) -> LogFile {
    let file = InMemoryBackend::new();
    file.set_len(bytes.len() as u64).expect("resized");
    file.write(0, bytes).expect("written");
    Box::new(file)
}

fn new_file() -> LogFile {
    file_with(&[0; 64])
}

fn log_with(indexes: impl IntoIterator<Item = u64>) -> LogFiles {
    let mut log = LogFiles::new([new_file(), new_file()], TAG);
    indexes.into_iter().for_each(|index| log.append(&record(index, 30)).expect("appended"));
    log
}

/// Returns the content of file 0, to which the log writes first.
fn first_file(log: &LogFiles) -> Vec<u8> {
    log.read(TAG).expect("read").bytes
}

/// Loads the log as a restart does, and returns its records. `stored` says which parts of the log
/// files are valid. A real restart reads that value from redb.
fn load(log: &mut LogFiles, stored: LogFilesRecord) -> Result<Vec<RaftEntries>, OpenError> {
    let mut records = Vec::new();
    log.set_extent(stored);
    log.load(|record| {
        records.push(record);
        Ok(())
    })?;
    Ok(records)
}

fn indexes(log: &mut LogFiles, stored: LogFilesRecord) -> Vec<u64> {
    load(log, stored).expect("loaded").iter().map(|record| record.entries[0].index).collect()
}

fn first_extent() -> LogFilesRecord {
    LogFilesRecord { tag: TAG, ..LogFilesRecord::default() }
}

#[test]
fn interrupted_last_record_is_dropped_and_overwritten() {
    let begin = log_with(1..=2).extent().newer_bytes as usize;
    let log = log_with(1..=3);
    let whole = first_file(&log);
    for lost in (begin..log.extent().newer_bytes as usize).filter(|at| whole[*at] != 0) {
        let mut torn = whole.clone();
        torn[lost] = 0;
        let mut log = LogFiles::new([file_with(&torn), new_file()], 0);
        assert_eq!(indexes(&mut log, first_extent()), [1, 2], "byte {lost} is lost");
        log.append(&record(4, 1)).expect("appended");
        assert_eq!(indexes(&mut log, first_extent()), [1, 2, 4], "byte {lost} is lost");
    }
}

#[test]
fn damage_is_reported_if_a_record_follows_or_redb_knows_the_record() {
    let begin = log_with(1..=2).extent().newer_bytes as usize;
    let log = log_with(1..=3);
    let (whole, known) = (first_file(&log), log.extent());
    for at in (0..known.newer_bytes as usize).filter(|at| whole[*at] != 0) {
        let mut damaged = whole.clone();
        damaged[at] ^= 1;
        let mut log = LogFiles::new([file_with(&damaged), new_file()], 0);
        let stored = if at < begin { first_extent() } else { known };
        let loaded = load(&mut log, stored);
        assert!(matches!(loaded, Err(OpenError::Checksum(_))), "byte {at}: {loaded:?}");
    }
}

#[test]
fn zeroed_older_file_is_reported() {
    let stored = log_with(1..=3).truncated(1, 3);
    let error = load(&mut log_with([]), stored).expect_err("refused").to_string();
    assert!(error.contains("byte 0 of raft-0.wal"), "{error}");
}

#[test]
fn file_is_reused_only_after_all_its_entries_are_truncated() {
    let mut log = log_with(1..=3);
    log.set_extent(log.truncated(1, 3));
    log.append(&record(4, 30)).expect("appended");
    assert_eq!(log.truncated(2, 4), log.extent(), "entry 3 is still in the older file");
    let stored = log.truncated(3, 4);
    log.set_extent(stored);
    log.append(&record(5, 30)).expect("appended");
    assert_eq!(indexes(&mut log, stored), [4, 5], "entries 2 and 3 are leftovers behind entry 5");
}

#[test]
fn only_records_after_the_stored_extent_keep_their_hard_state() {
    let stored = log_with(1..=2).extent();
    let records = load(&mut log_with(1..=3), stored).expect("loaded");
    let terms: Vec<_> = records.iter().map(|record| record.hard_state.map(|h| h.term)).collect();
    assert_eq!(terms, [None, None, Some(3)]);
}

#[test]
fn log_of_a_later_turn_than_the_state_is_reported() {
    let mut log = log_with(1..=2);
    log.set_extent(log.emptied());
    log.append(&record(9, 30)).expect("appended");
    let error = load(&mut log, first_extent()).expect_err("refused").to_string();
    assert!(error.contains("the log is newer than the state"), "{error}");
}

#[test]
fn large_file_shrinks_when_it_is_reused_for_a_small_log() {
    let mut log = log_with([]);
    (0..800).for_each(|_| log.append(&record(1, 4_000)).expect("appended"));
    for index in 2..=3 {
        log.set_extent(log.truncated(index - 1, index - 1));
        log.append(&record(index, 30)).expect("appended");
    }
    assert_eq!(first_file(&log).len() as u64, GROWTH_BYTES_MAX);
}

#[test]
fn lost_file_is_reported_even_before_redb_knows_a_record() {
    let mut log = LogFiles::new([file_with(&[]), new_file()], 0);
    let error = load(&mut log, first_extent()).expect_err("refused").to_string();
    assert!(error.contains("raft-0.wal is missing or empty"), "{error}");
}

/// Simulates a file on Linux after a failed sync. Reads still see the unsynced data, because it is
/// in the kernel's cache. But that data reaches the disk only if it is written again.
#[derive(Debug)]
struct AfterFailedSync {
    cache: LogFile,
    unsynced: Mutex<Vec<(u64, Vec<u8>)>>,
    disk: Arc<LogFile>,
}

impl StorageBackend for AfterFailedSync {
    fn len(&self) -> Result<u64, BackendError> {
        self.cache.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        self.cache.read(offset, out)
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        self.cache.set_len(len)
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        let mut unsynced = self.unsynced.lock().expect("not poisoned");
        unsynced.drain(..).try_for_each(|(offset, data)| self.disk.write(offset, &data))
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        self.unsynced.lock().expect("not poisoned").push((offset, data.to_vec()));
        self.cache.write(offset, data)
    }
}

#[test]
fn record_whose_sync_failed_is_on_the_disk_after_the_next_start() {
    let cached = first_file(&log_with(1..=3));
    let disk = Arc::new(file_with(&first_file(&log_with(1..=2))));
    let (cache, unsynced) = (file_with(&cached), Mutex::default());
    let file = AfterFailedSync { cache, unsynced, disk: disk.clone() };
    let mut log = LogFiles::new([Box::new(file), new_file()], 0);

    assert_eq!(indexes(&mut log, first_extent()), [1, 2, 3]);

    let mut on_disk = vec![0; cached.len()];
    disk.read(0, &mut on_disk).expect("read");
    assert!(on_disk == cached, "record 3 is only in the cache");
}
