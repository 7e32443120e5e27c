//! The place of a member's files, and the member's state while that place is full.
//! `node/disk.rs` closes and reopens the files.

use crate::Fatal;
use crate::interface::Status;
use crate::store::{StoreFiles, is_disk_full};

/// The place where a member keeps its files, such as a data directory.
pub trait Medium: Send {
    /// Opens the member's state file and log files.
    ///
    /// When syncing one of these files fails, the error kind must not be `StorageFull` or
    /// `QuotaExceeded`. The member treats these two kinds as a harmless full disk, and carries on.
    /// But a failed sync may have lost earlier writes, so the member must stop.
    fn open(&mut self) -> Result<StoreFiles, redb::DatabaseError>;
    /// The size of the redb file in bytes.
    fn bytes(&self) -> u64;
}

/// The state that a member keeps while its disk is full.
pub(crate) struct Full {
    pub(crate) ticks: u64,
    pub(crate) status: Status,
}

/// Whether the error means that nothing was written because the disk is full.
pub(crate) fn is_full(error: &Fatal) -> bool {
    matches!(error, Fatal::Store(error) if is_disk_full(error))
}
