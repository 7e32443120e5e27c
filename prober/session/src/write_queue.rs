//! The queue of changes that are not on the disk yet. The scheduling thread only adds to the queue,
//! so that thread never waits for the disk.
//!
//! The driver takes a [`Batch`] and commits it on a thread that may block. Then the driver confirms
//! the write to the session, and takes the next batch. The disk gets all changes in order, so after
//! a crash it holds a consistent earlier state. [`Writes`] tracks which changes are on the disk. A
//! row is sent only after it is written, and a fault starts only after its id is written.

use std::sync::Arc;

use probity_proto::v1::ReportRow;

use crate::store::{Change, Store, StoreError};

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
    /// Identifies the spool that this batch belongs to (see [`Writes::spool`]). The prober may have
    /// switched to a new spool by the time the batch is written.
    spool: u32,
    /// The number of the spool's newest row when this batch was made.
    sequence: u64,
}

impl Batch {
    /// Writes the batch, and returns when it is on the disk.
    pub fn commit(self) -> Result<Written, StoreError> {
        self.store.commit(&self.changes)?;
        Ok(self.written)
    }
}

/// The queue of changes that wait for the disk. Its size is bounded by the sizes of the spool, the
/// desired set and the stored fault ids, which all have limits.
#[derive(Debug)]
pub(crate) struct Writes {
    store: Arc<Store>,
    changes: Vec<Change>,
    /// The serial number that the next batch of changes will get.
    number: u64,
    /// The serial number of the last batch on disk.
    written: u64,
    /// The serial number of the batch of changes that must be on disk before a new fault may start.
    /// This is the newest batch that contains a fence or a fault id. Without that data, a restarted
    /// prober could start a fault a second time.
    faults: u64,
    /// Identifies the current spool. The value starts at 0, and grows by 1 whenever the prober
    /// switches to a new spool.
    spool: u32,
    /// The sequence number of the newest row that has been written to disk. It goes back to 0 when
    /// the prober starts a new spool.
    sequence: u64,
}

impl Writes {
    pub(crate) fn new(store: Store, sequence: u64) -> Writes {
        Writes {
            store: Arc::new(store),
            changes: Vec::new(),
            number: 1,
            written: 0,
            faults: 0,
            spool: 0,
            sequence,
        }
    }

    /// Switches to a new, empty store, and returns the old store. Discards the queued changes, and
    /// queues the given changes instead. So the caller must pass the session's whole state,
    /// including anything that was not written yet.
    pub(crate) fn restart(&mut self, store: Store, everything: Vec<Change>) -> Arc<Store> {
        self.changes = everything;
        self.faults = self.number;
        std::mem::replace(&mut self.store, Arc::new(store))
    }

    pub(crate) fn push(&mut self, change: Change) {
        match &change {
            Change::Fence(_) | Change::UsedFaultIds { .. } => self.faults = self.number,
            Change::Join { .. } => {
                (self.faults, self.spool, self.sequence) = (self.number, self.spool + 1, 0)
            }
            // The spool continues under a new id, with new sequence numbers.
            Change::Begin { .. } => (self.spool, self.sequence) = (self.spool + 1, 0),
            Change::AddRows(_)
            | Change::ReplaceRows(_)
            | Change::RemoveRows(_)
            | Change::Assignments { .. }
            | Change::Cluster(_)
            | Change::FaultIdsLost(_)
            | Change::FaultReports { .. } => {}
        }
        self.changes.push(change);
    }

    pub(crate) fn add_row(&mut self, row: Arc<ReportRow>) {
        match self.changes.last_mut() {
            Some(Change::AddRows(rows)) => rows.push(row),
            _ => self.changes.push(Change::AddRows(vec![row])),
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.changes.is_empty()
    }

    /// Takes all queued changes as one batch for the disk. Returns `None` if the queue is empty.
    ///
    /// `sequence` is the number of the newest row. Once the batch is written, all rows up to that
    /// number may be sent.
    pub(crate) fn take(&mut self, sequence: u64) -> Option<Batch> {
        if self.changes.is_empty() {
            return None;
        }
        let written = Written { number: self.number, spool: self.spool, sequence };
        self.number += 1;
        Some(Batch {
            store: self.store.clone(),
            changes: std::mem::take(&mut self.changes),
            written,
        })
    }

    pub(crate) fn on_written(&mut self, written: Written) {
        self.written = self.written.max(written.number);
        // Ignore the sequence number of an earlier spool: the current spool has its own.
        if written.spool == self.spool {
            self.sequence = self.sequence.max(written.sequence);
        }
    }

    /// Returns the sequence number of the newest row that was written to the disk.
    pub(crate) fn sequence(&self) -> u64 {
        self.sequence
    }

    /// Whether all fences and used fault ids are on the disk.
    pub(crate) fn faults_are_written(&self) -> bool {
        self.written >= self.faults
    }
}
