//! Sorted tables of records. A table tracks its unsaved changes, and its share of the state hash.
//!
//! The state hash is the sum of the hashes of all records. So an update hashes only the changed
//! records, and the order of changes does not matter.
//!
//! A table is saved to disk in *rounds*, and a round writes its records in batches. Writing 200,000
//! checks in one step would block the coordinator for longer than a leader election takes.
//!
//! A round begins with a *freeze*, and saves the records as they were at that moment. The table can
//! still change between batches. If the round has not reached a record yet, the table encodes the
//! record before changing it. So the round still gets the old value.

mod journal;
mod row_map;

use std::collections::VecDeque;
use std::hash::Hasher;
use std::ops::Bound;

use compact_str::CompactString;
use probity_proto::key;
use siphasher::sip::SipHasher13;

use journal::Journal;
use row_map::{RowId, RowMap};

/// The key of a record in a table. A key of up to 24 bytes is stored inline, so a search can
/// compare keys without following a pointer to the heap.
pub type Key = CompactString;

/// A row of the replicated state.
pub trait Record: prost::Message + Default + Clone + PartialEq {
    /// The number that identifies this record type's table. It is part of the keys on disk, so it
    /// must never change.
    const TABLE: u32;
    /// How many changes the table remembers for [`Table::changed_since`].
    const JOURNAL_MAX: usize = 0;
    /// The key of the row, unique in the table. Numbers are zero-padded (see [`number_key`]) so
    /// that they sort.
    fn key(&self) -> Key;
}

/// Turns a number into a key. The key is padded with zeros, so that keys sort in numeric order.
pub fn number_key(n: u64) -> Key {
    // Without the formatter, which takes ten times as long: several keys are made for each row of a
    // report.
    let mut digits = [b'0'; 20];
    let mut rest = n;
    for digit in digits.iter_mut().rev() {
        *digit += (rest % 10) as u8;
        rest /= 10;
        if rest == 0 {
            break;
        }
    }
    Key::from_utf8(digits).expect("digits are text")
}

/// Joins `parts` into one key, for example `shop/web`. Different lists of parts always give
/// different keys (see [`probity_proto::key`]).
pub fn path_key<const N: usize>(parts: [&str; N]) -> Key {
    join(parts, key::SLASH)
}

/// Joins two keys into one. For example, the key of a vote joins the keys of a check and a prober.
pub fn pair_key(a: &str, b: &str) -> Key {
    join([a, b], key::UNIT)
}

/// Returns the prefix that `pair_key(a, b)` has for every `b`. A search for this prefix finds, for
/// example, all votes on one check.
pub fn pair_prefix(a: &str) -> Key {
    pair_key(a, "")
}

fn join<const N: usize>(parts: [&str; N], separator: char) -> Key {
    let mut joined = Key::with_capacity(parts.iter().map(|part| part.len() + 1).sum());
    let _ = key::write(&mut joined, separator, &parts);
    joined
}

/// One record to write to disk or to delete from disk. `value` holds the record as it was when the
/// save began, or `None` if the record was removed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Change {
    /// The number of the record's table (see [`Record::TABLE`]).
    pub table: u32,
    /// The record's key in its table (see [`Record::key`]).
    pub key: Key,
    /// The encoded record to write, or `None` to delete the record from disk.
    pub value: Option<Vec<u8>>,
}

#[derive(Debug, Clone)]
struct Row<R> {
    record: R,
    /// The hash of the record's last saved value. It is this record's share of the state hash. 0 if
    /// the record has never been saved.
    hash: u64,
    /// Saves to disk are numbered. When the record changes, this field is set to the number of the
    /// next save, which must write the change. 0 if the record has not changed since it was loaded.
    changed: u32,
    /// Saves to disk are numbered. The save with this number must skip this record, for one of two
    /// reasons:
    ///
    /// - The save has already encoded the record.
    /// - The record was added after the save began, so it belongs to the next save.
    written: u32,
}

/// The records that still have to be visited while a table is being saved to disk.
#[derive(Debug, Clone)]
enum Rest {
    /// Only changed records are saved. The list holds the ids that are still to be visited. An id
    /// can occur twice: a removed record leaves its id in the list, and a new record can reuse that
    /// id.
    Changed(std::vec::IntoIter<RowId>),
    /// The whole table is saved, in key order. The bound marks the key at which saving continues.
    All(Bound<Key>),
}

impl Rest {
    /// Returns the id of the next record to save to disk, and moves past that record.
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

/// The progress of saving a table to disk. The save sees the table as frozen: it writes the records
/// as they were when it began.
#[derive(Debug, Clone)]
struct Frozen {
    rest: Rest,
    /// Records that are encoded and wait to be written. They were about to change before the save
    /// reached them, so their old values were captured here.
    early: VecDeque<Change>,
    /// The amount to add to the state hash when this save is complete. Each saved record adds its
    /// new hash and subtracts its old one.
    sum: u64,
}

/// A sorted table of records.
#[derive(Debug, Clone)]
pub struct Table<R> {
    rows: RowMap<Row<R>>,
    /// The ids of the records that changed since the last save to disk began, in the order of the
    /// changes.
    dirty: Vec<RowId>,
    /// Records that were removed here but are still on disk, each with its key and saved hash. The
    /// next save deletes them. A key in this list may already belong to a new record.
    removed: Vec<(Key, u64)>,
    /// The sequence number that the next save to disk will have. New changes are marked with this
    /// number.
    round: u32,
    /// The progress of the current save to disk. `None` if the table is not being saved.
    frozen: Option<Frozen>,
    /// Grows with each change.
    revision: u64,
    journal: Journal,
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
            journal: Journal::default(),
            spare: None,
        }
    }
}

impl Frozen {
    /// Encodes a record for the save to disk that is in progress, and marks the record as encoded.
    /// Returns `None` if the save does not need the record, or has already encoded it.
    ///
    /// Saves are numbered. The save in progress has the number `round - 1`.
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

    /// Returns the record of a one-record table, or `None` if the table is empty. Instead of
    /// searching, it reads the first storage position. The record must stay in that position, so
    /// never remove it.
    pub(crate) fn only(&self) -> Option<&R> {
        self.record_at(RowId::FIRST)
    }

    /// Returns the record of a one-record table, like [`Table::only`], but mutable.
    pub(crate) fn only_mut(&mut self) -> Option<&mut R> {
        self.touch(RowId::FIRST)
    }

    /// Marks a record as changed and returns it for editing. Returns `None` if `id` is unused.
    ///
    /// A save to disk must not include edits that were made after the save began. So if a running
    /// save still needs this record, the function first encodes the old value.
    fn touch(&mut self, id: RowId) -> Option<&mut R> {
        let (key, row) = self.rows.at_mut(id)?;
        self.revision += 1;
        self.journal.add(id, R::JOURNAL_MAX);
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
                self.journal.add(id, R::JOURNAL_MAX);
                self.dirty.push(id);
                None
            }
        }
    }

    /// Applies `change` to each record, and stores those that differ afterwards. `change` must keep
    /// the key, and the caller must update each index that reads a changed field.
    pub(crate) fn rewrite(&mut self, change: impl Fn(&mut R)) {
        let changed = self.iter().filter_map(|old| {
            let mut new = old.clone();
            change(&mut new);
            (new != *old).then_some(new)
        });
        for record in Vec::from_iter(changed) {
            self.put(record);
        }
    }

    /// Applies a `change` that gives the record at `key` another key.
    pub(crate) fn rekey(&mut self, key: &str, change: impl FnOnce(&mut R)) {
        if let Some(mut record) = self.remove(key) {
            change(&mut record);
            self.put(record);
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
    /// This speeds up a full table such as the audit log, which drops its oldest record for each
    /// new one. The new record reuses the old record's strings. If the strings were freed, the next
    /// allocation would get their memory. That is slow, because such old memory has left the
    /// processor's cache.
    pub(crate) fn recycle(&mut self, key: &str) {
        self.spare = self.remove(key);
    }

    /// Returns an empty record. It reuses the memory of the last record that `recycle` removed, if
    /// there is one.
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

    /// The position after the latest change, for [`Table::changed_since`]. Like the revision, it is
    /// valid only in this process, and only until the state is loaded again.
    pub fn journal_end(&self) -> u64 {
        self.journal.end()
    }

    /// For each addition or change after `position`, its record as it is now, unless that was
    /// removed. `None` if the table no longer remembers all of these changes.
    pub fn changed_since(&self, position: u64) -> Option<impl Iterator<Item = Option<&R>>> {
        Some(self.journal.since(position)?.map(|id| self.record_at(id)))
    }

    /// About `count` records from all parts of the table, or all of a smaller table. Members can
    /// get different records, so a command must not use this.
    pub(crate) fn sample(&self, count: usize) -> impl Iterator<Item = &R> {
        let step = self.len().div_ceil(count).max(1);
        self.rows.ids().step_by(step).filter_map(|id| self.record_at(id))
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

    /// Begins to save the table to disk. `drain` then returns the records with their values frozen
    /// at the time of this call. The previous save must be complete.
    ///
    /// If `all` is set, the save covers every record. Otherwise it covers only the changes since
    /// the previous save began. In that case, a key that was removed and added again occurs twice:
    /// first as removed, then with its new value.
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

    /// Continues a save to disk by appending the next records to `out`. Subtracts the size of each
    /// record from `bytes`. If `bytes` reaches 0, stops and returns `None`.
    ///
    /// Once the table is completely saved, returns the difference between its new hash and its old
    /// hash. The caller must add this difference to the state hash (with wrapping).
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

    /// Decodes a stored record and inserts it, without marking it as changed. Returns the record's
    /// hash, which the caller adds to the state hash.
    pub(crate) fn load(&mut self, key: &str, value: &[u8]) -> Result<u64, prost::DecodeError> {
        // A decoded list has room for at least four items, and its copy has none to spare.
        let record = R::decode(value)?.clone();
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

/// Sets a text of a record from [`Table::blank`], and reuses its memory only if the size is about
/// right. Otherwise each record would grow to the longest text that its memory has ever held.
pub(crate) fn refill(field: &mut String, text: &str) {
    if (text.len()..=text.len() + text.len() / 4).contains(&field.capacity()) {
        text.clone_into(field);
    } else {
        *field = text.to_owned();
    }
}

/// Approximate size of a row besides its key and its value.
const ROW_OVERHEAD: usize = 12;

/// Returns the hash of one record. The state hash is the sum of these hashes.
fn row_hash(table: u32, key: &str, value: &[u8]) -> u64 {
    let mut hasher = SipHasher13::new();
    hasher.write_u32(table);
    hasher.write_u64(key.len() as u64);
    hasher.write(key.as_bytes());
    hasher.write(value);
    hasher.finish()
}
