//! Checks that reads and writes are linearizable, separately for each key.
//!
//! This module searches for a sequence of all operations that explains every answer. The algorithm
//! is by Wing and Gong (1993). As Lowe proposed, it caches the search states that it has already
//! visited. The module knows nothing about raft.

use std::collections::{BTreeMap, BTreeSet};

/// How many intermediate states (configurations) the linearizability search may visit for one key.
/// Beyond this limit, the key counts as undecided.
const CONFIGURATIONS_MAX: usize = 400_000;

/// The kind of an operation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Kind {
    /// A write of a value, or the removal of the key.
    Write(Option<String>),
    /// A read, with the value that it returned.
    Read(Option<String>),
}

/// One read or write by a simulated client, with its start and end times. Its key is the name of
/// the resource that it accesses.
#[derive(Debug, Clone)]
pub(crate) struct Entry {
    pub(crate) key: String,
    pub(crate) kind: Kind,
    pub(crate) from: u64,
    /// When the answer arrived. Without an answer the operation may take effect at any later time,
    /// or never.
    pub(crate) to: Option<u64>,
}

/// The reads and writes of keys that the simulated clients made, with their start and end times.
#[derive(Debug, Default)]
pub(crate) struct History {
    entries: Vec<Option<Entry>>,
}

impl History {
    pub(crate) fn begin(&mut self, entry: Entry) -> usize {
        self.entries.push(Some(entry));
        self.entries.len() - 1
    }

    pub(crate) fn read(&mut self, entry: usize, value: Option<String>, now: u64) {
        if let Some(entry) = &mut self.entries[entry] {
            entry.kind = Kind::Read(value);
            entry.to = Some(now);
        }
    }

    pub(crate) fn written(&mut self, entry: usize, now: u64) {
        if let Some(entry) = &mut self.entries[entry] {
            entry.to = Some(now);
        }
    }

    /// Removes an operation from the history, because it had no effect. `entry` is the index that
    /// `begin` returned for the operation.
    pub(crate) fn discard(&mut self, entry: usize) {
        self.entries[entry] = None;
    }

    /// Checks that the reads and writes of each key are linearizable. Returns the first key that
    /// fails, if any. Also returns how many keys were skipped because they were too costly to
    /// check.
    pub(crate) fn check_keys(&self) -> (Option<String>, u64) {
        let mut keys: BTreeMap<&str, Vec<Entry>> = BTreeMap::new();
        for entry in self.entries.iter().flatten() {
            // A read without an answer gives no information.
            if entry.to.is_some() || matches!(entry.kind, Kind::Write(_)) {
                keys.entry(&entry.key).or_default().push(entry.clone());
            }
        }
        let mut undecided = 0;
        for (key, entries) in keys {
            match linearizable(entries) {
                Some(true) => {}
                Some(false) => return (Some(key.to_owned()), undecided),
                None => undecided += 1,
            }
        }
        (None, undecided)
    }
}

type Configuration = (Vec<u64>, Option<String>);

/// Whether the reads and writes of one key are linearizable. They are if they can be put in a
/// sequence where each read returns the latest write. The sequence must respect their start and end
/// times.
///
/// Returns `None` if the search for such a sequence takes too many steps.
pub(crate) fn linearizable(mut entries: Vec<Entry>) -> Option<bool> {
    let read: BTreeSet<Option<String>> = entries
        .iter()
        .filter_map(|e| if let Kind::Read(v) = &e.kind { Some(v.clone()) } else { None })
        .collect();
    // If the value of an unanswered write was never read, the write can be ignored.
    entries.retain(|e| e.to.is_some() || matches!(&e.kind, Kind::Write(v) if read.contains(v)));
    entries.sort_by_key(|e| e.from);
    let mut seen: BTreeSet<Configuration> = BTreeSet::new();
    let mut stack: Vec<Configuration> = vec![(vec![0; entries.len().div_ceil(64)], None)];
    while let Some((done, value)) = stack.pop() {
        let is_done = |i: usize| done[i / 64] >> (i % 64) & 1 == 1;
        // The next operation must have started before the first of the remaining ones ended.
        let Some(first_end) =
            (0..entries.len()).filter(|i| !is_done(*i)).filter_map(|i| entries[i].to).min()
        else {
            return Some(true);
        };
        for (i, entry) in entries.iter().enumerate().take_while(|(_, e)| e.from <= first_end) {
            if is_done(i) {
                continue;
            }
            let after = match &entry.kind {
                Kind::Write(v) => v.clone(),
                Kind::Read(v) if *v == value => value.clone(),
                Kind::Read(_) => continue,
            };
            let mut next = done.clone();
            next[i / 64] |= 1 << (i % 64);
            let configuration = (next, after);
            if !seen.contains(&configuration) {
                if seen.len() >= CONFIGURATIONS_MAX {
                    return None;
                }
                seen.insert(configuration.clone());
                stack.push(configuration);
            }
        }
    }
    Some(false)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(ops: &[(&str, u64, u64)]) -> Option<bool> {
        let entries = ops.iter().map(|(what, from, to)| {
            let (kind, value) = what.split_at(1);
            let value = (!value.is_empty()).then(|| value.to_owned());
            let kind = if kind == "w" { Kind::Write(value) } else { Kind::Read(value) };
            Entry { key: "k".to_owned(), kind, from: *from, to: (*to > 0).then_some(*to) }
        });
        linearizable(entries.collect())
    }

    #[test]
    fn histories_are_accepted_or_rejected_correctly() {
        // (operation, start, end); an end of 0 means that no answer arrived.
        assert_eq!(check(&[("r", 1, 2), ("w1", 3, 4), ("r1", 5, 6)]), Some(true));
        assert_eq!(check(&[("w1", 1, 2), ("r", 3, 4)]), Some(false), "a stale read");
        assert_eq!(
            check(&[("w1", 1, 4), ("r", 2, 3)]),
            Some(true),
            "the read may come before the write"
        );
        assert_eq!(
            check(&[("w1", 1, 9), ("r1", 2, 3), ("r", 4, 5)]),
            Some(false),
            "a value was read, and then was missing"
        );
        assert_eq!(
            check(&[("w1", 1, 2), ("w2", 3, 0), ("r2", 9, 10), ("r2", 11, 12)]),
            Some(true),
            "a write without an answer may take effect"
        );
        assert_eq!(
            check(&[("w1", 1, 2), ("w2", 3, 0), ("r2", 9, 10), ("r1", 11, 12)]),
            Some(false)
        );
        assert_eq!(check(&[("w1", 1, 2), ("w", 3, 0), ("r", 5, 6), ("r1", 7, 8)]), Some(false));
        assert_eq!(check(&[("r1", 1, 2)]), Some(false), "a value that was never written");
    }
}
