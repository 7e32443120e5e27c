//! Sorted tables of records, with a log of changes and a state hash.
//!
//! A table tracks each changed row until the row is written to disk. The state hash is the sum of
//! the hashes of all rows. So updating it costs time only for the changed rows, and the order of
//! changes does not matter.
//!
//! A large table is written in batches while it continues to change. Such a *round of writing*
//! begins with a *freeze*, which sets the point in time that the round captures. If a row is about
//! to change before the round has reached it, its old value is encoded first. So the batches
//! together hold the rows as of the freeze, and no single step has to encode the whole table.
//!
//! The batches are needed because writing a table of 200,000 checks at once took longer than an
//! election.

mod row_map;

use std::collections::VecDeque;
use std::hash::Hasher;
use std::ops::Bound;

use compact_str::CompactString;
use probity_proto::key;
use siphasher::sip::SipHasher13;

use row_map::{RowId, RowMap};

/// The key of a row. Up to 24 bytes are stored inline, so that a search in a large table does not
/// go to the heap for each comparison.
pub type Key = CompactString;

/// A row of the replicated state.
pub trait Record: prost::Message + Default + Clone + PartialEq {
    /// Number of the table. It is part of the store's keys, so it must never change.
    const TABLE: u32;
    /// The key of the row, unique in the table. Numbers are zero-padded (see [`number_key`]) so
    /// that they sort.
    fn key(&self) -> Key;
}

/// A number as a key, with the same order as the number.
pub fn number_key(n: u64) -> Key {
    // Without the formatter, which takes ten times as long: several keys are made for each row of a
    // report.
    let mut digits = [b'0'; 20];
    let mut rest = n;
    for digit in digits.iter_mut().rev() {
        *digit += (rest % 10) as u8;
        rest /= 10;
    }
    Key::from_utf8_lossy(&digits)
}

/// The key of a row that is identified by several names, for example `shop/web`. Different lists of
/// names always give different keys (see [`probity_proto::key`]).
pub fn path_key<const N: usize>(parts: [&str; N]) -> Key {
    join(parts, key::SLASH)
}

/// The key of a row that belongs to two other rows, made of their keys.
pub fn pair_key(a: &str, b: &str) -> Key {
    join([a, b], key::UNIT)
}

/// The common prefix of the keys of all pairs whose first part is `a`.
pub fn pair_prefix(a: &str) -> Key {
    pair_key(a, "")
}

fn join<const N: usize>(parts: [&str; N], separator: char) -> Key {
    let mut joined = Key::with_capacity(parts.iter().map(|part| part.len() + 1).sum());
    let _ = key::write(&mut joined, separator, &parts);
    joined
}

/// A row that changed between two rounds of writing. `value` is the row's value at the start of the
/// later round, or `None` if the row was removed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Change {
    /// [`Record::TABLE`].
    pub table: u32,
    /// [`Record::key`].
    pub key: Key,
    /// The encoded record.
    pub value: Option<Vec<u8>>,
}

#[derive(Debug, Clone)]
struct Row<R> {
    record: R,
    /// The row's contribution to the state hash when it was last encoded; 0 before the first time.
    hash: u64,
    /// The round of writing that the row's last change belongs to. 0 if the row has not changed
    /// since it was loaded.
    changed: u32,
    /// The last round of writing for which the row was encoded. For a new row, this starts as the
    /// number of the previous round, so that a round in progress skips the row.
    written: u32,
}

/// The remaining work of a round of writing.
#[derive(Debug, Clone)]
enum Rest {
    /// The ids of the changed rows. An id can occur twice. If its row was removed, the id is now
    /// unused or belongs to a newer row.
    Changed(std::vec::IntoIter<RowId>),
    /// Every row from this bound on.
    All(Bound<Key>),
}

impl Rest {
    /// The id of the next row to write.
    fn next<V>(&mut self, rows: &RowMap<V>) -> Option<RowId> {
        match self {
            Rest::Changed(ids) => ids.next(),
            Rest::All(from) => {
                let (key, id) = rows.range(from.as_ref().map(Key::as_str)).next()?;
                *from = Bound::Excluded(key.clone());
                Some(id)
            }
        }
    }
}

/// A round of writing in progress.
#[derive(Debug, Clone)]
struct Frozen {
    rest: Rest,
    /// Rows that were encoded early, because they were about to change.
    early: VecDeque<Change>,
    /// The amount to add to the state hash when the round is complete, as summed up so far.
    sum: u64,
}

/// A sorted table of records.
#[derive(Debug, Clone)]
pub struct Table<R> {
    rows: RowMap<Row<R>>,
    /// The ids of changed rows, in the order of the changes.
    dirty: Vec<RowId>,
    /// The key and last hash of each row that was removed after it had been written. A new row with
    /// the same key may be added before the next freeze.
    removed: Vec<(Key, u64)>,
    /// The round that new changes belong to.
    round: u32,
    /// The round that is being written, which is the one before `round`. `None` once it is
    /// complete.
    frozen: Option<Frozen>,
    /// Grows with each change.
    revision: u64,
    /// The last record that [`Table::recycle`] removed.
    spare: Option<R>,
}

impl<R> Default for Table<R> {
    fn default() -> Self {
        Table {
            rows: RowMap::default(),
            dirty: Vec::new(),
            removed: Vec::new(),
            round: 1,
            frozen: None,
            revision: 0,
            spare: None,
        }
    }
}

impl Frozen {
    /// Encodes a row for the round that is being written (`round - 1`). Returns `None` if that
    /// round does not cover the row, or has already encoded it.
    fn encode<R: Record>(&mut self, key: &str, row: &mut Row<R>, round: u32) -> Option<Change> {
        let due = row.written < round - 1
            && (row.changed == round - 1 || matches!(self.rest, Rest::All(_)));
        due.then(|| {
            let value = row.record.encode_to_vec();
            let hash = row_hash(R::TABLE, key, &value);
            self.sum = self.sum.wrapping_add(hash).wrapping_sub(row.hash);
            (row.hash, row.written) = (hash, round - 1);
            Change { table: R::TABLE, key: key.into(), value: Some(value) }
        })
    }
}

impl<R: Record> Table<R> {
    /// The record at `key`.
    pub fn get(&self, key: &str) -> Option<&R> {
        self.record_at(self.rows.find(key)?)
    }

    fn record_at(&self, id: RowId) -> Option<&R> {
        self.rows.at(id).map(|(_, row)| &row.record)
    }

    /// Mutable access to the record at `key`. The key must stay the same.
    pub fn get_mut(&mut self, key: &str) -> Option<&mut R> {
        self.touch(self.rows.find(key)?)
    }

    /// Returns the only record of a single-row table, without a search. That row must never be
    /// removed.
    pub(crate) fn only(&self) -> Option<&R> {
        self.record_at(RowId::FIRST)
    }

    /// Mutable access to the record of [`Table::only`].
    pub(crate) fn only_mut(&mut self) -> Option<&mut R> {
        self.touch(RowId::FIRST)
    }

    /// Prepares a row for a change. If a round of writing is in progress and still needs the row's
    /// old value, encodes that value first.
    fn touch(&mut self, id: RowId) -> Option<&mut R> {
        let (key, row) = self.rows.at_mut(id)?;
        self.revision += 1;
        if row.changed != self.round {
            if let Some(frozen) = &mut self.frozen {
                let early = frozen.encode(key, row, self.round);
                frozen.early.extend(early);
            }
            row.changed = self.round;
            self.dirty.push(id);
        }
        Some(&mut row.record)
    }

    /// Inserts or replaces a record. Returns the replaced one.
    pub fn put(&mut self, record: R) -> Option<R> {
        let key = record.key();
        let row = Row { record, hash: 0, changed: self.round, written: self.round - 1 };
        match self.rows.insert_new(key, row) {
            (id, Some(row)) => self.touch(id).map(|old| std::mem::replace(old, row.record)),
            (id, None) => {
                self.revision += 1;
                self.dirty.push(id);
                None
            }
        }
    }

    /// Removes a record and returns it.
    pub fn remove(&mut self, key: &str) -> Option<R> {
        let (key, mut row) = self.rows.remove(key)?;
        self.revision += 1;
        if let Some(frozen) = &mut self.frozen
            && row.changed != self.round
        {
            let early = frozen.encode(&key, &mut row, self.round);
            frozen.early.extend(early);
        }
        // A row that was added and removed between two rounds was never written. In a flood of
        // changes, this is true for most rows of a table that keeps only its newest records.
        if row.hash != 0 {
            self.removed.push((key, row.hash));
        }
        Some(row.record)
    }

    /// Removes a record, and keeps its memory for the next [`Table::blank`].
    ///
    /// A table at its size limit, such as the audit log, removes its oldest record for each new
    /// one. If that memory were freed, the allocator would hand it out for the next allocation.
    /// That is slow, because such old memory has left the processor's cache.
    pub(crate) fn recycle(&mut self, key: &str) {
        self.spare = self.remove(key);
    }

    /// A record with default values, whose strings may have allocated capacity already.
    pub(crate) fn blank(&mut self) -> R {
        let mut record = self.spare.take().unwrap_or_default();
        record.clear();
        record
    }

    /// All records in key order.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &R> {
        self.rows.range(Bound::Unbounded).filter_map(|(_, id)| self.record_at(id))
    }

    /// The records after `key`, in key order.
    pub fn after<'a>(&'a self, key: &str) -> impl Iterator<Item = &'a R> + use<'a, R> {
        self.rows.range(Bound::Excluded(key)).filter_map(|(_, id)| self.record_at(id))
    }

    /// The records whose key starts with `prefix`, in key order.
    pub fn prefix<'a>(&'a self, prefix: &str) -> impl Iterator<Item = &'a R> + use<'a, R> {
        let (later, prefix) = (self.rows.range(Bound::Included(prefix)), Key::from(prefix));
        later
            .take_while(move |(key, _)| key.starts_with(prefix.as_str()))
            .filter_map(|(_, id)| self.record_at(id))
    }

    /// All keys, in order, for loops that change the table.
    pub fn keys(&self) -> Vec<Key> {
        self.rows.range(Bound::Unbounded).map(|(key, _)| key.clone()).collect()
    }

    /// A number that grows whenever a row may have changed. It is not replicated, so it is valid
    /// only in this process.
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// Number of rows.
    pub fn len(&self) -> usize {
        self.rows.len()
    }

    /// Whether there is no row.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Whether the row exists.
    pub(crate) fn holds(&self, key: &str) -> bool {
        self.rows.find(key).is_some()
    }

    /// Begins a round of writing. The previous round must be complete. The new round covers every
    /// row if `all` is set, and otherwise the changes since the previous round. Without `all`, a
    /// key that was removed and added again occurs twice in the round: first as removed, then with
    /// its new value.
    pub(crate) fn freeze(&mut self, all: bool) {
        self.round += 1;
        let changed = std::mem::take(&mut self.dirty);
        let mut frozen =
            Frozen { rest: Rest::All(Bound::Unbounded), early: VecDeque::new(), sum: 0 };
        for (key, hash) in std::mem::take(&mut self.removed) {
            frozen.sum = frozen.sum.wrapping_sub(hash);
            if !all {
                frozen.early.push_back(Change { table: R::TABLE, key, value: None });
            }
        }
        if !all {
            frozen.rest = Rest::Changed(changed.into_iter());
        }
        self.frozen = Some(frozen);
    }

    /// Moves the next rows of the round to `out`, up to a size of about `bytes`, and subtracts
    /// their size from `bytes`. When no row is left, returns the amount to add to the state hash
    /// (with wrapping).
    pub(crate) fn drain(&mut self, bytes: &mut usize, out: &mut Vec<Change>) -> Option<u64> {
        let Some(frozen) = &mut self.frozen else { return Some(0) };
        let mut take = |change: Change| {
            *bytes = bytes.saturating_sub(
                change.key.len() + change.value.as_ref().map_or(0, Vec::len) + ROW_OVERHEAD,
            );
            out.push(change);
            *bytes > 0
        };
        while let Some(change) = frozen.early.pop_front() {
            if !take(change) {
                return None;
            }
        }
        while let Some(id) = frozen.rest.next(&self.rows) {
            let row = self.rows.at_mut(id);
            let change = row.and_then(|(key, row)| frozen.encode(key, row, self.round));
            if change.is_some_and(|change| !take(change)) {
                return None;
            }
        }
        self.frozen.take().map(|frozen| frozen.sum)
    }

    /// Loads a stored row without marking it as changed; returns its part of the hash.
    pub(crate) fn load(&mut self, key: &str, value: &[u8]) -> Result<u64, prost::DecodeError> {
        let record = R::decode(value)?;
        let hash = row_hash(R::TABLE, key, value);
        self.revision += 1;
        let row = Row { record, hash, changed: 0, written: 0 };
        if let (id, Some(row)) = self.rows.insert_new(key.into(), row)
            && let Some((_, old)) = self.rows.at_mut(id)
        {
            *old = row;
        }
        Ok(hash)
    }
}

/// Approximate size of a row besides its key and its value.
const ROW_OVERHEAD: usize = 12;

/// Returns one row's contribution to the state hash.
fn row_hash(table: u32, key: &str, value: &[u8]) -> u64 {
    let mut hasher = SipHasher13::new();
    hasher.write_u32(table);
    hasher.write_u64(key.len() as u64);
    hasher.write(key.as_bytes());
    hasher.write(value);
    hasher.finish()
}
