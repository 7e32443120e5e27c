//! Decides when the session writes to its disk.
//!
//! Rows are not queued like other changes. Each batch ends with those that the spool still has, and
//! a row causes a batch only if it stays unacknowledged.

use crate::Session;
use crate::assignment::Packed;
use crate::store::{Change, StoreError};
use crate::write_queue::{Batch, WriteNeed, Written};

/// A row is written when it has been in the spool for this long. A crash loses younger rows.
const UNACKNOWLEDGED_US: u64 = 2_000_000;

impl Session {
    /// Whether the caller should write a batch.
    pub fn write_need(&self, now_us: i64) -> WriteNeed {
        let Session { writes, delivery, .. } = self;
        if writes.has_changes() {
            return if writes.faults_are_written() { WriteNeed::Soon } else { WriteNeed::Now };
        }
        let must_precede_sending = delivery.is_open() && delivery.sends_unwritten == Some(false);
        let is_due = |at: i64| must_precede_sending || now_us.abs_diff(at) >= UNACKNOWLEDGED_US;
        if self.spool.closed_after(writes.taken_numbers().newest).is_some_and(is_due)
            || delivery.numbers.reserved != writes.taken_numbers().reserved
        {
            return WriteNeed::Soon;
        }
        WriteNeed::None
    }

    /// Queues the changes of the desired set up to `revision`.
    ///
    /// A new order for an extra run causes no write of its own, because each run changes it. After
    /// a restart, the coordinator sends all changes since the stored revision again.
    pub(crate) fn save_assignments(
        &mut self,
        revision: u64,
        mut changed: Vec<(u64, Packed)>,
        removed: Vec<u64>,
    ) {
        let encode = |id| Some((id, self.assignments.get(&id)?.encode_with_progress().ok()?));
        changed.extend(std::mem::take(&mut self.unwritten_orders).into_iter().filter_map(encode));
        self.writes.push(Change::Assignments { revision, changed, removed });
    }

    /// Takes everything that is not on the disk, whether or not a write is needed. Pass the result
    /// to [`Session::on_written`] before taking another batch.
    pub fn take_batch(&mut self) -> Option<Batch> {
        let (numbers, acknowledged) = (self.delivery.numbers, self.acknowledged());
        self.writes.take(&self.spool, numbers, acknowledged)
    }

    /// Handles the confirmation that a batch is on the disk.
    pub fn on_written(&mut self, written: Written) {
        self.writes.on_written(written);
    }

    /// Writes all pending changes and waits for the disk. Only for callers that may block.
    pub fn commit(&mut self) -> Result<(), StoreError> {
        if let Some(batch) = self.take_batch() {
            let written = batch.commit()?;
            self.on_written(written);
        }
        Ok(())
    }
}
