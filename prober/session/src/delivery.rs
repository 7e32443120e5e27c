//! Sends the rows of the spool, and removes them once the coordinators have committed them.
//!
//! Each row has a sequence number. The spool and these numbers are kept in the prober's store, its
//! database on disk. If that store is restored from a backup or a host snapshot, the prober would
//! use some numbers twice. The coordinators would then drop new rows as duplicates.
//!
//! To prevent this, the prober sends no row on a new stream until the first acknowledgement
//! arrives. That acknowledgement names the last row that the coordinators have committed. Suppose
//! the prober has sent rows up to 20, and has had rows up to 15 acknowledged. Then it expects a
//! number from 15 to 20. If it gets any other number, it treats its store as an old copy and starts
//! a new spool.

use probity_proto::v1::{ReportRow, RowsAck};

use crate::Session;
use crate::store::Change;

/// Maximum number of rows in one message.
const ROWS_PER_MESSAGE: usize = 256;

/// Tracks which rows of the current spool the coordinators may have received.
#[derive(Debug)]
pub(crate) struct Delivery {
    /// The highest sequence number that this process, or an earlier one, may have sent.
    newest_sent: u64,
    /// Whether the current stream has not had an acknowledgement yet.
    awaits_first_ack: bool,
}

impl Delivery {
    pub(crate) fn new(newest_sent: u64) -> Delivery {
        Delivery { newest_sent, awaits_first_ack: false }
    }

    pub(crate) fn on_connected(&mut self) {
        self.awaits_first_ack = true;
    }
}

/// Reports that the prober's database on disk is an outdated copy, such as a restored backup. The
/// prober notices this when it disagrees with the coordinators about which rows were delivered.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OldCopy {
    /// The id of the spool in the outdated store. The prober has abandoned this spool and started a
    /// new one.
    pub spool_id: String,
    /// The sequence number of the last row that the coordinators committed from the spool
    /// `spool_id`. The special value `u64::MAX` means that they have already moved on to another
    /// spool of this prober.
    pub committed: u64,
    /// The last committed and the last sent sequence number, according to the store.
    pub known: (u64, u64),
}

impl Session {
    /// The next rows to send on the current stream. Only rows that are on disk are sent. Otherwise,
    /// after a crash, the prober could reuse a sent sequence number for other outcomes.
    pub fn rows_to_send(&mut self) -> Vec<ReportRow> {
        if self.delivery.awaits_first_ack {
            return Vec::new();
        }
        let rows = self.spool.next(self.writes.sequence(), ROWS_PER_MESSAGE);
        if let Some(last) = rows.last() {
            self.delivery.newest_sent = self.delivery.newest_sent.max(last.sequence);
        }
        rows
    }

    /// The last acknowledged sequence number of the current spool, for the hello message.
    pub fn acknowledged(&self) -> u64 {
        self.spool.first_sequence().map_or(self.sequence, |first| first.saturating_sub(1))
    }

    /// Handles an acknowledgement from the coordinators: removes the committed rows from the spool.
    ///
    /// The acknowledgement may reveal that the prober's database is outdated, such as a restored
    /// backup. Then this function starts a new spool and returns `Some`. The caller must then
    /// reconnect, because a stream serves only the spool named in its hello message.
    pub fn on_ack(&mut self, ack: &RowsAck) -> Option<OldCopy> {
        let first = std::mem::take(&mut self.delivery.awaits_first_ack);
        if ack.spool_id != self.spool_id {
            return None;
        }
        let known = (self.acknowledged(), self.delivery.newest_sent);
        if first && !(known.0..=known.1).contains(&ack.sequence) {
            self.leave_old_spool(ack.sequence.min(known.1));
            return Some(OldCopy {
                spool_id: ack.spool_id.clone(),
                committed: ack.sequence,
                known,
            });
        }
        if let Some(done) = self.spool.on_ack(ack.sequence) {
            self.writes.push(Change::RemoveRows(done));
        }
        None
    }

    /// Replaces the spool with a new one. Rows up to the sequence number `committed` are dropped.
    /// The remaining rows move to the new spool, and get new numbers from 1.
    ///
    /// The coordinators may already have some of these rows. They skip slots that they have
    /// counted, so no run counts twice.
    fn leave_old_spool(&mut self, committed: u64) {
        self.spool.on_ack(committed);
        self.spool_id = self.next_spool_id();
        let rows = self.spool.renumber(&self.spool_id);
        self.sequence = rows.len() as u64;
        self.delivery = Delivery::new(0);
        self.writes.push(Change::RemoveRows(0..=u64::MAX));
        self.writes.push(Change::ReplaceRows(rows));
        self.writes.push(Change::Begin {
            spool_id: self.spool_id.clone(),
            cluster_id: self.cluster_id.clone(),
            sequence: self.sequence,
            fence: self.fence,
        });
        // The old copy may lack the ids of faults that already ran. So the next hello asks for the
        // whole desired set, and all faults in it count as used.
        self.revision = 0;
        self.writes.push(Change::FaultIdsLost(true));
        self.faults.on_ids_lost();
    }
}
