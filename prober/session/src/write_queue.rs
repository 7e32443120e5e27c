//! The queue of changes that are not on the disk yet. The scheduling thread only adds to the queue,
//! so that thread never waits for the disk.
//!
//! The driver takes a [`Batch`] and commits it on a thread that may block. Then the driver confirms
//! the write to the session, and takes the next batch. The disk gets all changes in order, so after
//! a crash it holds a consistent earlier state. [`Writes`] tracks which changes are on the disk. A
//! fault starts only after its id is written.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::spool::Spool;
use crate::store::{Change, Checkpoint, Numbers, Store, StoreError};

/// Changes that are written in one transaction.
#[derive(Debug)]
pub struct Batch {
    store: Arc<Store>,
    changes: Vec<Change>,
    written: Written,
}

/// The confirmation that a batch is on the disk.
#[derive(Debug, Clone, Copy)]
pub struct Written {
    number: u64,
    /// The value of [`Writes::numbering`] when this batch was made.
    numbering: u32,
    numbers: Numbers,
}

impl Batch {
    /// Writes the batch, and returns when it is on the disk.
    pub fn commit(self) -> Result<Written, StoreError> {
        self.store.commit(&self.changes)?;
        Ok(self.written)
    }
}

/// Whether the session needs a write to the disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WriteNeed {
    /// Nothing has to be written.
    None,
    /// The write may wait a moment for more changes.
    Soon,
    /// A fault cannot start before the write.
    Now,
}

/// The queue of changes that wait for the disk. Its size is bounded by the sizes of the spool, the
/// desired set and the stored fault ids, which all have limits.
#[derive(Debug)]
pub(crate) struct Writes {
    store: Arc<Store>,
    changes: Vec<Change>,
    /// The next slot to report, for each assignment that has closed a row since the last batch.
    pub(crate) positions: BTreeMap<u64, u64>,
    /// The serial number that the next batch of changes will get.
    number: u64,
    /// The serial number of the last batch on disk.
    written: u64,
    /// The serial number of the batch of changes that must be on disk before a new fault may start.
    /// This is the newest batch that contains a fence or a fault id. Without that data, a restarted
    /// prober could start a fault a second time.
    faults: u64,
    /// Grows by 1 whenever the rows get new numbers, which makes those on the disk meaningless.
    numbering: u32,
    /// The spool's numbers in the newest batch.
    taken_numbers: Numbers,
    /// The last acknowledged row when the newest batch was made.
    taken_acknowledged: u64,
    /// The spool's numbers on the disk.
    written_numbers: Numbers,
}

impl Writes {
    pub(crate) fn new(store: Store, numbers: Numbers) -> Writes {
        Writes {
            store: Arc::new(store),
            changes: Vec::new(),
            positions: BTreeMap::new(),
            number: 1,
            written: 0,
            faults: 0,
            numbering: 0,
            taken_numbers: numbers,
            taken_acknowledged: 0,
            written_numbers: numbers,
        }
    }

    /// Switches to a new, empty store, and returns the old store. Discards the queued changes, and
    /// queues the given changes instead. So the caller must pass the session's whole state,
    /// including anything that was not written yet.
    pub(crate) fn restart(&mut self, store: Store, everything: Vec<Change>) -> Arc<Store> {
        self.changes.clear();
        everything.into_iter().for_each(|change| self.push(change));
        self.faults = self.number;
        std::mem::replace(&mut self.store, Arc::new(store))
    }

    pub(crate) fn push(&mut self, change: Change) {
        match &change {
            Change::Fence(_) | Change::UsedFaultIds { .. } => self.faults = self.number,
            Change::Join { .. } => {
                self.faults = self.number;
                self.positions.clear();
                self.forget_numbers();
            }
            Change::Begin { .. } => self.forget_numbers(),
            Change::Assignments { removed, .. } => {
                for id in removed {
                    self.positions.remove(id);
                }
            }
            Change::Checkpoint(_)
            | Change::ReplaceRows(_)
            | Change::Cluster(_)
            | Change::FaultIdsLost(_)
            | Change::FaultReports { .. } => {}
        }
        self.changes.push(change);
    }

    fn forget_numbers(&mut self) {
        self.numbering += 1;
        (self.taken_numbers, self.written_numbers) = Default::default();
    }

    /// Takes the queued changes and a checkpoint of the spool, unless the disk has all that.
    pub(crate) fn take(
        &mut self,
        spool: &Spool,
        numbers: Numbers,
        acknowledged: u64,
    ) -> Option<Batch> {
        let is_unchanged = (numbers, acknowledged) == (self.taken_numbers, self.taken_acknowledged);
        if self.changes.is_empty() && is_unchanged {
            return None;
        }
        let mut changes = std::mem::take(&mut self.changes);
        changes.push(Change::Checkpoint(Checkpoint {
            numbers,
            acknowledged,
            rows: spool.rows_after(self.taken_numbers.newest),
            positions: std::mem::take(&mut self.positions),
        }));
        (self.taken_numbers, self.taken_acknowledged) = (numbers, acknowledged);
        let written = Written { number: self.number, numbering: self.numbering, numbers };
        self.number += 1;
        Some(Batch { store: self.store.clone(), changes, written })
    }

    pub(crate) fn on_written(&mut self, written: Written) {
        self.written = self.written.max(written.number);
        if written.numbering == self.numbering {
            self.written_numbers = written.numbers;
        }
    }

    pub(crate) fn has_changes(&self) -> bool {
        !self.changes.is_empty()
    }

    pub(crate) fn taken_numbers(&self) -> Numbers {
        self.taken_numbers
    }

    pub(crate) fn written_numbers(&self) -> Numbers {
        self.written_numbers
    }

    /// Whether all fences and used fault ids are on the disk.
    pub(crate) fn faults_are_written(&self) -> bool {
        self.written >= self.faults
    }
}
