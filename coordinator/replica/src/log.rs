//! Keeps the newest part of the raft log in memory, and knows which rows of the store hold it.
//!
//! All entries of one write share a row, because each row costs a search in the store's tree. The
//! key of a row is the index of its first entry, and the row ends where the next one begins. The
//! first row may start with entries that are no longer in the log.
//!
//! The log is limited by entries and by bytes, because it is in memory and the reports of a large
//! fleet make entries of 100 KiB.

use std::collections::VecDeque;

use probity_proto::v1::{RaftEntries, RaftEntry};
use prost::Message;
use raft::eraftpb::Entry;

use crate::convert;

/// A new row begins once the entries in a row have this many bytes.
const ROW_BYTES: usize = 1 << 20;

#[derive(Debug, Default)]
pub(crate) struct Log {
    /// Index and term of the last entry that was removed from the front.
    pub(crate) truncated: (u64, u64),
    entries: VecDeque<Entry>,
    /// The size of all entries' data.
    pub(crate) bytes: u64,
    /// The index at which each row begins.
    rows: VecDeque<u64>,
}

/// The rows that a write removes and inserts.
#[derive(Debug, Default)]
pub(crate) struct RowChanges {
    /// Rows to remove.
    pub(crate) useless: Vec<u64>,
    /// Rows to insert afterwards.
    pub(crate) inserted: Vec<(u64, Vec<u8>)>,
}

/// Why a stored row is rejected.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum RowError {
    Decode,
    Entry(String),
    Missing(u64),
}

/// The size of the data of `entries`.
pub(crate) fn bytes<'e>(entries: impl IntoIterator<Item = &'e Entry>) -> u64 {
    entries.into_iter().map(|e| e.data.len() as u64).sum()
}

impl Log {
    /// An empty log that continues after `truncated`.
    pub(crate) fn after(truncated: (u64, u64)) -> Log {
        Log { truncated, ..Log::default() }
    }

    /// Loads the next row from the store. `begin` is the index of its first entry.
    pub(crate) fn load(&mut self, begin: u64, value: &[u8]) -> Result<(), RowError> {
        let mut records = RaftEntries::decode(value).map_err(|_| RowError::Decode)?.entries;
        if records.is_empty() {
            // Older builds wrote one entry per row.
            records.push(RaftEntry::decode(value).map_err(|_| RowError::Decode)?);
        }
        for (record, index) in records.into_iter().zip(begin..) {
            let entry = convert::to_entry(record).map_err(|e| RowError::Entry(e.to_string()))?;
            let next = self.last().0 + 1;
            if entry.index != index || index > next {
                return Err(RowError::Missing(index.min(next)));
            }
            if index == next {
                self.bytes += entry.data.len() as u64;
                self.entries.push_back(entry);
            }
        }
        self.rows.push_back(begin);
        Ok(())
    }

    /// How many rows hold the log.
    pub(crate) fn rows(&self) -> usize {
        self.rows.len()
    }

    /// Index and term of the last entry.
    pub(crate) fn last(&self) -> (u64, u64) {
        self.entries.back().map_or(self.truncated, |e| (e.index, e.term))
    }

    pub(crate) fn term_of(&self, index: u64) -> Option<u64> {
        if index == self.truncated.0 {
            return Some(self.truncated.1);
        }
        let offset = index.checked_sub(self.truncated.0 + 1)?;
        self.entries.get(offset as usize).map(|e| e.term)
    }

    /// The entries with indexes in `low..high`, or `None` if some of them are missing.
    pub(crate) fn range(&self, low: u64, high: u64) -> Option<Vec<Entry>> {
        let offset = |index: u64| {
            index
                .checked_sub(self.truncated.0 + 1)
                .map(|at| at as usize)
                .filter(|at| *at <= self.entries.len())
        };
        Some(self.entries.range(offset(low)?..offset(high)?).cloned().collect())
    }

    /// Plans the row changes that store `entries`. They replace all old entries from the first new
    /// index on. If that index is in the middle of a row, the earlier entries of that row are
    /// written again, together with the new ones.
    pub(crate) fn plan_write(&self, entries: &[Entry]) -> RowChanges {
        let Some(first) = entries.first().map(|e| e.index) else { return RowChanges::default() };
        let first_removed = self.rows.partition_point(|row| *row < first);
        let overlaps = first <= self.last().0 && self.rows.get(first_removed) != Some(&first);
        let partial = first_removed.checked_sub(1).filter(|_| overlaps);
        let begin = partial.map_or(first, |at| self.rows[at].max(self.truncated.0 + 1));
        let rewritten = self.entries.range(self.offset(begin)..self.offset(first));
        RowChanges {
            useless: self.rows.range(partial.unwrap_or(first_removed)..).copied().collect(),
            inserted: rows(rewritten.chain(entries)),
        }
    }

    /// Updates the log in memory after `writing` was stored.
    pub(crate) fn apply_write(&mut self, writing: RowChanges, entries: Vec<Entry>) {
        let Some(first) = entries.first().map(|e| e.index) else { return };
        self.rows.truncate(self.rows.len() - writing.useless.len());
        self.rows.extend(writing.inserted.iter().map(|(row, _)| *row));
        let kept = self.offset(first);
        self.bytes -= bytes(self.entries.range(kept..));
        self.entries.truncate(kept);
        self.bytes += bytes(&entries);
        self.entries.extend(entries);
    }

    /// The position of an entry in memory. `index` may be one past the last entry.
    fn offset(&self, index: u64) -> usize {
        (index - self.truncated.0 - 1) as usize
    }

    /// The rows that hold no more entries once all entries up to `index` are removed.
    pub(crate) fn removed(&self, index: u64) -> impl Iterator<Item = u64> + '_ {
        let ends = self.rows.iter().skip(1).map(|next| next - 1).chain([self.last().0]);
        self.rows.iter().zip(ends).take_while(move |(_, end)| *end <= index).map(|(row, _)| *row)
    }

    /// Removes all entries up to `index`, which has the given term.
    pub(crate) fn truncate_front(&mut self, (index, term): (u64, u64)) {
        let rows = self.removed(index).count();
        self.rows.drain(..rows);
        let dropped = self.offset(index + 1);
        self.bytes -= bytes(self.entries.range(..dropped));
        self.entries.drain(..dropped);
        self.truncated = (index, term);
    }

    pub(crate) fn is_longer(&self, entries: u64, bytes: u64) -> bool {
        self.entries.len() as u64 > entries || self.bytes > bytes
    }

    /// Returns the first index to keep if the log exceeds `entries_max` or `bytes_max`. The log
    /// keeps the newest entries up to a quarter of each limit, and all unapplied entries.
    pub(crate) fn keep_from(&self, applied: u64, entries_max: u64, bytes_max: u64) -> Option<u64> {
        if !self.is_longer(entries_max, bytes_max) {
            return None;
        }
        let mut kept_bytes = 0;
        let newest = self.entries.iter().rev().take((entries_max / 4) as usize).take_while(|e| {
            kept_bytes += e.data.len() as u64;
            kept_bytes <= bytes_max / 4
        });
        let by_size = self.last().0 + 1 - newest.count() as u64;
        Some(by_size.min(applied + 1))
    }
}

/// Packs entries into rows. Returns the first index and the bytes of each row.
fn rows<'e>(entries: impl Iterator<Item = &'e Entry>) -> Vec<(u64, Vec<u8>)> {
    let mut rows: Vec<(u64, RaftEntries)> = Vec::new();
    let mut space_left = 0;
    for entry in entries {
        if space_left == 0 || rows.is_empty() {
            rows.push((entry.index, RaftEntries::default()));
            space_left = ROW_BYTES;
        }
        space_left = space_left.saturating_sub(entry.data.len());
        if let Some((_, row)) = rows.last_mut() {
            row.entries.push(convert::from_entry(entry.clone()));
        }
    }
    rows.into_iter().map(|(begin, row)| (begin, row.encode_to_vec())).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    /// The log, and the rows of a store that executed its changes.
    #[derive(Default)]
    struct World {
        log: Log,
        stored: BTreeMap<u64, Vec<u8>>,
    }

    fn entries(from: u64, count: u64, term: u64, size: usize) -> Vec<Entry> {
        (from..from + count)
            .map(|index| Entry { index, term, data: vec![7; size].into(), ..Default::default() })
            .collect()
    }

    impl World {
        fn write(&mut self, entries: Vec<Entry>) {
            let writing = self.log.plan_write(&entries);
            for row in &writing.useless {
                assert!(self.stored.remove(row).is_some(), "row {row} does not exist");
            }
            self.stored.extend(writing.inserted.iter().cloned());
            self.log.apply_write(writing, entries);
            self.check();
        }

        fn cut(&mut self, index: u64) {
            let term = self.log.term_of(index).expect("the entry is in the log");
            for row in self.log.removed(index) {
                assert!(self.stored.remove(&row).is_some(), "row {row} does not exist");
            }
            self.log.truncate_front((index, term));
            self.check();
        }

        /// Loads the stored rows and compares the result with the log in memory.
        fn check(&self) {
            let mut again = Log::after(self.log.truncated);
            for (begin, value) in &self.stored {
                again.load(*begin, value).expect("a row");
            }
            assert_eq!(
                (&again.entries, &again.rows, again.bytes),
                (&self.log.entries, &self.log.rows, self.log.bytes)
            );
        }
    }

    #[test]
    fn stored_rows_match_the_log_in_memory() {
        // Covers every position at which a write can overlap the existing rows, with and without
        // removed entries.
        for (overwritten, cut) in (1..=9).flat_map(|first| (0..first).map(move |cut| (first, cut)))
        {
            let mut world = World::default();
            for first in [1, 2, 5] {
                world.write(entries(first, if first == 5 { 4 } else { 3 }, 1, 10));
            }
            if cut > 0 {
                world.cut(cut);
            }
            world.write(entries(overwritten, 2, 2, 20));
            assert_eq!(world.log.last(), (overwritten + 1, 2));
            world.cut(overwritten);
            world.write(entries(overwritten + 2, 3, 2, 5));
            world.cut(overwritten + 4);
            assert_eq!((world.log.entries.len(), world.stored.len(), world.log.bytes), (0, 0, 0));
        }
    }

    #[test]
    fn large_entries_are_split_over_rows() {
        let mut world = World::default();
        world.write(entries(1, 6, 1, ROW_BYTES / 2));
        assert_eq!(world.log.rows, [1, 3, 5]);
        world.write(entries(4, 1, 2, 1));
        assert_eq!(world.log.rows, [1, 3]);
    }

    #[test]
    fn missing_entries_are_detected() {
        let mut world = World::default();
        world.write(entries(1, 3, 1, 1));
        world.write(entries(4, 3, 1, 1));
        let mut again = Log::default();
        assert_eq!(again.load(4, &world.stored[&4]), Err(RowError::Missing(1)));
        assert_eq!(
            again.load(1, &world.stored[&4]),
            Err(RowError::Missing(1)),
            "a row with the wrong key"
        );
        assert_eq!(again.load(1, b"\xff"), Err(RowError::Decode));
        // A row with a single entry, as older builds wrote it.
        let record = RaftEntry { index: 1, term: 1, ..RaftEntry::default() };
        assert_eq!(again.load(1, &record.encode_to_vec()), Ok(()));
        assert_eq!(again.last(), (1, 1));
    }
}
