//! Sends the rows of the spool, and removes them when the coordinators have committed them.
//!
//! The first acknowledgement on a stream has the sequence number of the last row that the
//! coordinators have from this spool. If that number contradicts the prober's store, the store is
//! an older copy, such as a restored backup or host snapshot. Such a store would reuse sequence
//! numbers, and the coordinators would drop its new rows as duplicates. So the prober sends no row
//! before that acknowledgement, and starts a new spool if its store is an older copy.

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

/// Describes a store that turned out to be an older copy, such as a restored backup. Its sequence
/// numbers do not match those of the coordinators.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OldCopy {
    /// The id of the spool that has ended.
    pub spool_id: String,
    /// The last sequence number that the coordinators have committed for the ended spool. It is
    /// `u64::MAX` if the coordinators have already replaced that spool with another one.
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

    /// Removes the rows that the coordinators have committed. If the store turns out to be an older
    /// copy, the session begins a new spool. The caller must then reconnect, because a stream only
    /// acknowledges rows of the spool that its hello message named.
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

    /// Moves the rows after `committed` to a new spool, numbered from 1. The coordinators skip
    /// slots that they have already counted, so no run counts twice.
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
