//! Keeps the newest part of the Raft log in memory. `store/log_files.rs` keeps the same entries on
//! disk.
//!
//! One limit applies to the number of entries, and another to their total size. A count alone is
//! not enough, because the reports of a large fleet make entries of 100 KiB.

use std::collections::VecDeque;

use raft::eraftpb::Entry;

#[derive(Debug, Default)]
pub(crate) struct Log {
    /// Index and term of the last entry that was removed from the front.
    pub(crate) truncated: (u64, u64),
    entries: VecDeque<Entry>,
    /// The size of all entries' data.
    pub(crate) bytes: u64,
}

/// The size of the data of `entries`.
pub(crate) fn bytes<'e>(entries: impl IntoIterator<Item = &'e Entry>) -> u64 {
    entries.into_iter().map(|e| e.data.len() as u64).sum()
}

impl Log {
    /// Creates a log without entries. `truncated` is the index and term of the last discarded
    /// entry, so the next entry gets the following index.
    pub(crate) fn after(truncated: (u64, u64)) -> Log {
        Log { truncated, ..Log::default() }
    }

    /// Adds a batch of entries from the disk to the log at start-up, as [`Log::append`] did before
    /// the restart. Skips entries that lie before the start of the log. If the log would have a
    /// gap, returns the first missing index as the error.
    pub(crate) fn replay(&mut self, mut entries: Vec<Entry>) -> Result<(), u64> {
        let Some(first) = entries.first().map(|e| e.index) else { return Ok(()) };
        let expected = first.min(self.last().0 + 1)..;
        if let Some((_, missing)) = entries.iter().zip(expected).find(|(e, at)| e.index != *at) {
            return Err(missing);
        }
        // A write replaced all later entries, even if its own entries are truncated by now.
        self.remove_from(first.max(self.truncated.0 + 1));
        entries.retain(|e| e.index > self.truncated.0);
        self.append(entries);
        Ok(())
    }

    /// Returns all entries, oldest first.
    pub(crate) fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.entries.iter()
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

    /// Appends `entries`. First removes all old entries at or after the index of the first new
    /// entry.
    pub(crate) fn append(&mut self, entries: Vec<Entry>) {
        let Some(first) = entries.first() else { return };
        self.remove_from(first.index);
        self.bytes += bytes(&entries);
        self.entries.extend(entries);
    }

    fn remove_from(&mut self, index: u64) {
        let kept = self.offset(index);
        self.bytes -= bytes(self.entries.range(kept..));
        self.entries.truncate(kept);
    }

    /// The position of an entry in memory. `index` may be one past the last entry.
    fn offset(&self, index: u64) -> usize {
        (index - self.truncated.0 - 1) as usize
    }

    /// Removes all entries up to `index`, which has the given term.
    pub(crate) fn truncate_front(&mut self, (index, term): (u64, u64)) {
        let dropped = self.offset(index + 1);
        self.bytes -= bytes(self.entries.range(..dropped));
        self.entries.drain(..dropped);
        self.truncated = (index, term);
    }

    pub(crate) fn is_longer(&self, entries: u64, bytes: u64) -> bool {
        self.entries.len() as u64 > entries || self.bytes > bytes
    }

    /// Returns the index at which the log should begin after it is shortened.
    ///
    /// The log keeps as many of its newest entries as fit into a quarter of each limit. It also
    /// keeps all unapplied entries.
    pub(crate) fn keep_from(&self, applied: u64, entries_max: u64, bytes_max: u64) -> u64 {
        let mut kept_bytes = 0;
        let newest = self.entries.iter().rev().take((entries_max / 4) as usize).take_while(|e| {
            kept_bytes += e.data.len() as u64;
            kept_bytes <= bytes_max / 4
        });
        let by_size = self.last().0 + 1 - newest.count() as u64;
        by_size.min(applied + 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entries(from: u64, count: u64, term: u64) -> Vec<Entry> {
        (from..from + count)
            .map(|index| Entry { index, term, data: vec![7; 10].into(), ..Default::default() })
            .collect()
    }

    #[test]
    fn replayed_writes_give_the_same_log() {
        // Covers every index at which a write can replace entries, with every later truncation.
        for (replaced, cut) in (1..=9).flat_map(|at| (1..=at + 1).map(move |cut| (at, cut))) {
            let writes = [entries(1, 3, 1), entries(4, 5, 1), entries(replaced, 2, 2)];
            let mut log = Log::default();
            writes.iter().for_each(|write| log.append(write.clone()));
            log.truncate_front((cut, log.term_of(cut).expect("the entry is in the log")));

            let mut again = Log::after(log.truncated);
            writes.into_iter().try_for_each(|write| again.replay(write)).expect("no gap");

            assert_eq!(again.last(), (replaced + 1, 2), "truncated up to {cut}");
            assert_eq!(again.entries, log.entries, "replaced at {replaced}, truncated to {cut}");
            assert_eq!(again.bytes, 10 * (replaced + 1 - cut));
        }
    }

    #[test]
    fn missing_entries_are_detected() {
        assert_eq!(Log::default().replay(entries(4, 3, 1)), Err(1));
        assert_eq!(Log::default().replay([entries(1, 2, 1), entries(4, 1, 1)].concat()), Err(3));
    }
}
