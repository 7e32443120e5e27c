//! Sends the rows of the spool, and removes them once the coordinators have committed them.
//!
//! Each row has a sequence number, and the coordinators accept only the next one. A number must
//! never be used twice, because the coordinators would drop the second row as a duplicate.
//!
//! A connected prober does not write its rows, which spares its disk. It only writes a
//! reservation: "I may send rows up to 1,000". So after a crash, its store may say that the newest
//! row is 600, although it has sent 750. The prober therefore sends no row on a new stream until
//! the first acknowledgement arrives, which names the last committed row. It continues from there.
//!
//! A number beyond the reservation shows that the store is an old copy, such as a restored backup.
//! So does a number below the last acknowledged one. The prober then starts a new spool. An orderly
//! stop gives the unused numbers back.

use probity_proto::bugs::{self, Bug};
use probity_proto::v1::{ReportRow, RowsAck};

use crate::Session;
use crate::store::{Change, Numbers};

/// Maximum number of rows in one message.
pub(crate) const ROWS_PER_MESSAGE: usize = 256;
/// A reservation covers this many rows of each assignment, and one message more. It is renewed when
/// half of it is used. So a copy of a running prober's store looks like a crash for a few runs of
/// each check, and is recognised after that.
const RESERVED_PER_ASSIGNMENT: u64 = 8;

/// Tracks which rows of the current spool the coordinators may have received.
#[derive(Debug, Default)]
pub(crate) struct Delivery {
    pub(crate) numbers: Numbers,
    /// The highest sequence number that this process, or an earlier one, may have sent.
    newest_sent: u64,
    /// Whether the current stream has not had an acknowledgement yet.
    awaits_first_ack: bool,
    /// Whether the coordinator of the newest stream takes rows that are not on the disk. `None`
    /// before the first welcome.
    pub(crate) sends_unwritten: Option<bool>,
}

impl Delivery {
    pub(crate) fn new(saved: Numbers) -> Delivery {
        let has_crashed = saved.reserved > saved.newest;
        let unsent_from = saved.unsent_from.or(has_crashed.then_some(saved.newest + 1));
        Delivery {
            numbers: Numbers { unsent_from, ..saved },
            newest_sent: if unsent_from.is_some() { saved.reserved } else { saved.newest },
            ..Delivery::default()
        }
    }

    pub(crate) fn on_connected(&mut self) {
        self.awaits_first_ack = true;
    }

    /// Whether the rows can be sent as soon as the disk allows it.
    pub(crate) fn is_open(&self) -> bool {
        !self.awaits_first_ack && self.numbers.unsent_from.is_none()
    }

    /// Returns the number of a new row.
    pub(crate) fn next_sequence(&mut self) -> u64 {
        self.numbers.newest += 1;
        self.numbers.newest
    }

    /// Reserves more numbers if few are left.
    pub(crate) fn reserve(&mut self, assignments: usize) {
        let count = assignments as u64 * RESERVED_PER_ASSIGNMENT + ROWS_PER_MESSAGE as u64;
        let is_low = self.numbers.reserved < self.newest_sent + count / 2;
        if self.sends_unwritten == Some(true) && self.is_open() && is_low {
            self.numbers.reserved = self.newest_sent + count;
        }
    }

    /// Gives back the numbers that were not used, because the prober stops.
    pub(crate) fn release(&mut self) {
        self.sends_unwritten = None;
        if self.numbers.unsent_from.is_none() {
            self.numbers.reserved = 0;
        }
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
    /// Sets whether rows may be sent before they are on disk, as a coordinator's welcome says.
    pub fn set_sends_unwritten(&mut self, is_allowed: bool) {
        self.delivery.sends_unwritten = Some(is_allowed);
    }

    /// Call this regularly while a stream is open, before [`Session::rows_to_send`]. Returns true
    /// if the coordinator acknowledges nothing: the caller must then connect to another one.
    pub fn tend_stream(&mut self, mono_us: u64) -> bool {
        // No row is on its way, and the coordinator has promised that no earlier stream adds one.
        // So the waiting rows can get other numbers.
        let is_drained = self.delivery.is_open() && self.spool.sent_bytes() == 0;
        if is_drained
            && self.link.on_drained(self.spooled().1, mono_us)
            && self.delivery.sends_unwritten == Some(true)
            && self.spool.merge()
        {
            self.renumber(self.acknowledged());
        }
        self.link.gives_up(mono_us)
    }

    /// The next rows to send on the current stream. A row is sent only if it is on disk, or if the
    /// reservation of its number is.
    pub fn rows_to_send(&mut self) -> Vec<ReportRow> {
        if !self.delivery.is_open() {
            return Vec::new();
        }
        let written = self.writes.written_numbers();
        let may_be_unwritten = self.delivery.sends_unwritten == Some(true);
        let reserved = if may_be_unwritten { written.reserved } else { 0 };
        let rows =
            self.spool.next(written.newest.max(reserved), ROWS_PER_MESSAGE, self.link.window());
        self.link.on_sent(self.spool.sent_bytes());
        if let Some(last) = rows.last() {
            self.delivery.newest_sent = self.delivery.newest_sent.max(last.sequence);
        }
        rows
    }

    /// The last acknowledged sequence number of the current spool, for the hello message.
    pub fn acknowledged(&self) -> u64 {
        let newest = self.delivery.numbers.newest;
        self.spool.first_sequence().map_or(newest, |first| first.saturating_sub(1))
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
        if ack.sequence > known.0 {
            self.link.on_progress();
        }
        let unsent_from = self.delivery.numbers.unsent_from.take();
        let last_shared = unsent_from.map_or(known.1, |from| from - 1);
        // This number says that the spool was replaced, and not which of its rows are committed.
        if ack.sequence != u64::MAX {
            self.spool.on_ack(ack.sequence.min(last_shared));
        }
        if first && !(known.0..=known.1).contains(&ack.sequence) {
            self.leave_old_spool();
            return Some(OldCopy {
                spool_id: ack.spool_id.clone(),
                committed: ack.sequence,
                known,
            });
        }
        if unsent_from.is_some() && !bugs::is_active(Bug::RowNumbersReused) {
            self.renumber(ack.sequence);
        }
        None
    }

    /// Gives the rows the numbers that follow `after`. They are sent once these are on the disk.
    fn renumber(&mut self, after: u64) {
        let newest = self.spool.renumber(&self.spool_id, after);
        self.delivery.numbers = Numbers { newest, ..Numbers::default() };
        self.delivery.newest_sent = after;
        self.writes.push(Change::Begin {
            spool_id: self.spool_id.clone(),
            cluster_id: self.cluster_id.clone(),
            fence: self.fence,
        });
    }

    /// Replaces the spool with a new one. Its rows move to the new spool, and get new numbers from
    /// 1.
    ///
    /// The coordinators may already have some of these rows. They skip slots that they have
    /// counted, so no run counts twice.
    fn leave_old_spool(&mut self) {
        self.spool_id = self.next_spool_id();
        self.renumber(0);
        // The old copy may lack the ids of faults that already ran. So the next hello asks for the
        // whole desired set, and all faults in it count as used.
        self.revision = 0;
        self.writes.push(Change::FaultIdsLost(true));
        self.faults.on_ids_lost();
    }
}
