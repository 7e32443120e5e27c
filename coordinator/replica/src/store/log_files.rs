//! Stores the Raft log in two files, which are reused in turn.
//!
//! Every change waits for the log, so a write must be cheap: it appends one record and syncs once.
//! A redb transaction would write several scattered disk pages. Log crates that open files
//! themselves are not an option, because the simulator must be able to replace the disk.
//!
//! A record holds the entries and raft's hard state from one write, so both are stored or neither
//! is.
//!
//! All writes go to one file, called the newer file. Once no entry in the other file is needed, the
//! files swap roles, and writing starts again at offset 0. Overwriting a file is faster than
//! growing it, because the sync then writes no metadata.
//!
//! A reused file still contains old records. To tell old from new, each record carries a number,
//! called its tag, which increases with each swap. The current tag is kept in the redb database, in
//! a [`LogFilesRecord`]. It changes in the same transaction as the state.
//!
//! A record can share a disk sector with the previous record. So this module assumes that a power
//! failure never leaves a sector half written. redb assumes the same for its header.

use std::io;
use std::ops::Range;

use probity_proto::bugs::{self, Bug};
use probity_proto::v1::{LogFilesRecord, RaftEntries};
use prost::Message;
use redb::StorageBackend;

use super::errors::OpenError;
use super::packing;

/// A file that holds part of the Raft log. The log alternates between two files, so that it can
/// overwrite old entries in one while the other keeps the recent entries.
pub type LogFile = Box<dyn StorageBackend>;

/// The names of the two log files in a data directory.
pub const LOG_FILE_NAMES: [&str; 2] = ["raft-0.wal", "raft-1.wal"];

/// The size of a record's header: the tag (8 bytes), the length (4) and the checksum (4).
const HEADER_BYTES: usize = 16;
/// Every record begins at a multiple of this many bytes.
const ALIGNMENT: usize = 8;
/// The size of a new file, and the smallest step by which a file grows.
const GROWTH_BYTES_MIN: u64 = 16 << 10;
/// When a log file grows, it reserves extra space for future records. It reserves at most this many
/// bytes at a time.
const GROWTH_BYTES_MAX: u64 = 1 << 20;

/// The two open files of the log.
#[derive(Debug)]
pub(super) struct LogFiles {
    files: [LogFile; 2],
    /// How much of each file is in use, and the current tag. The tag is a number that is written
    /// into every new record. A reused file still contains old records, and they can be recognised
    /// by their older tag.
    extent: LogFilesRecord,
    /// The size in bytes of the file that receives the writes. This includes space reserved for
    /// future records.
    capacity: u64,
}

impl LogFiles {
    /// Starts an empty log. `tag` is the number that marks a record as valid, and must be random in
    /// production.
    ///
    /// A user who guessed the tag could put a forged record inside a resource. Log files are reused
    /// without being erased, so those bytes could later be read as a real record.
    pub(super) fn new(files: [LogFile; 2], tag: u64) -> LogFiles {
        LogFiles { files, extent: LogFilesRecord { tag, ..LogFilesRecord::default() }, capacity: 0 }
    }

    /// Whether either log file seems to hold records. This only looks for a non-zero byte in the
    /// first record header, because an unused file contains only zeros.
    pub(super) fn have_content(&self) -> io::Result<bool> {
        for file in &self.files {
            let mut header = vec![0; file.len()?.min(HEADER_BYTES as u64) as usize];
            file.read(0, &mut header)?;
            if header.iter().any(|byte| *byte != 0) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Gives both log files their initial size, which is above zero. So if a file later has size
    /// zero, something has deleted or emptied it.
    pub(super) fn create(&self) -> io::Result<()> {
        self.files.iter().try_for_each(|file| {
            file.set_len(GROWTH_BYTES_MIN)?;
            Ok(file.sync_data()?)
        })
    }

    /// Returns how much of each log file is in use, and the current tag. The database stores these
    /// values.
    ///
    /// The tag is a number that is written into each record. In a reused file, leftover records
    /// have an older tag, and so can be recognised.
    pub(super) fn extent(&self) -> LogFilesRecord {
        self.extent
    }

    /// Returns a `LogFilesRecord` that marks both log files as empty. This call changes nothing:
    /// the log discards its records only when the caller passes the result to `set_extent`.
    pub(super) fn emptied(&self) -> LogFilesRecord {
        LogFilesRecord { tag: self.extent.tag.wrapping_add(1), ..LogFilesRecord::default() }
    }

    /// Returns a `LogFilesRecord` for a log that keeps only the entries `truncated + 1..=last`.
    ///
    /// The log has two files: one takes the writes, and the other holds older entries. If all those
    /// older entries are discarded, the result directs future writes to their file, to reuse the
    /// space.
    pub(super) fn truncated(&self, truncated: u64, last: u64) -> LogFilesRecord {
        if self.extent.older_last_index > truncated {
            return self.extent;
        }
        LogFilesRecord {
            older_bytes: self.extent.newer_bytes,
            older_last_index: last,
            ..self.emptied()
        }
    }

    /// Sets which parts of the two log files are valid, and which file gets new records.
    ///
    /// The caller must commit `extent` to redb before it appends again, because the next append may
    /// overwrite old records.
    pub(super) fn set_extent(&mut self, extent: LogFilesRecord) {
        self.extent = extent;
    }

    fn file(&self, tag: u64) -> &dyn StorageBackend {
        self.files[(tag % 2) as usize].as_ref()
    }

    /// Appends a record and syncs it.
    pub(super) fn append(&mut self, record: &RaftEntries) -> io::Result<()> {
        let LogFilesRecord { tag, newer_bytes: offset, .. } = self.extent;
        if offset == 0 {
            self.capacity = self.shrink_newer_file()?;
        }
        let mut bytes = encode(record, tag, offset)?;
        let end = offset + bytes.len() as u64;
        if end > self.capacity {
            // Write zeros ahead, so that the next records need no new blocks.
            let capacity = end + end.clamp(GROWTH_BYTES_MIN, GROWTH_BYTES_MAX);
            bytes.resize((capacity - offset) as usize, 0);
            self.file(tag).set_len(capacity)?;
            self.capacity = capacity;
        }
        self.file(tag).write(offset, &bytes)?;
        if !bugs::is_active(Bug::LogNotSynced) {
            self.file(tag).sync_data()?;
        }
        self.extent.newer_bytes = end;
        Ok(())
    }

    /// Shrinks the log file that is about to be reused, if that file is more than twice as large as
    /// needed. Returns the size of the file.
    ///
    /// The log has two files and fills them in turn. The needed size is the number of bytes used in
    /// the other file, but at least 1 MiB.
    fn shrink_newer_file(&self) -> io::Result<u64> {
        let file = self.file(self.extent.tag);
        let (size, needed) = (file.len()?, self.extent.older_bytes.max(GROWTH_BYTES_MAX));
        if size <= 2 * needed {
            return Ok(size);
        }
        file.set_len(needed)?;
        Ok(needed)
    }

    /// Reads the log files, and calls `replay` with each record, oldest first.
    ///
    /// Raft's hard state is stored in each record, and from time to time also in redb. If a record
    /// is older than the copy in redb, the function removes the record's hard state before calling
    /// `replay`.
    ///
    /// Only the last record may be incomplete. That happens if a power failure interrupts the
    /// write. Such a record was never acknowledged.
    pub(super) fn load(
        &mut self,
        mut replay: impl FnMut(RaftEntries) -> Result<(), OpenError>,
    ) -> Result<(), OpenError> {
        let LogFilesRecord { tag, older_bytes, newer_bytes, .. } = self.extent;
        let older = self.read(tag.wrapping_sub(1))?;
        if payload_at(&older.bytes, tag.wrapping_add(1), 0).is_some() {
            return Err(OpenError::Inconsistent("the log is newer than the state".to_owned()));
        }
        older.replay(older_bytes, older_bytes, &mut replay)?;
        drop(older);
        let newer = self.read(tag)?;
        let last = newer.replay(newer_bytes, u64::MAX, &mut replay)?;
        self.extent.newer_bytes = last.end as u64;
        self.capacity = newer.bytes.len() as u64;
        if last.end as u64 > newer_bytes {
            self.write_again(&newer, last).map_err(redb::Error::Io)?;
        }
        Ok(())
    }

    /// Writes and syncs the last record again, to make sure that it is on the disk.
    ///
    /// After `kill -9` or a failed sync, the record may be only in the kernel's cache. Another sync
    /// is not enough, because the kernel does not retry a write that failed.
    fn write_again(&self, newer: &Turn, record: Range<usize>) -> io::Result<()> {
        let bytes = &newer.bytes[record.start..record.end.min(newer.bytes.len())];
        self.file(newer.tag).write(record.start as u64, bytes)?;
        Ok(self.file(newer.tag).sync_data()?)
    }

    fn read(&self, tag: u64) -> Result<Turn, OpenError> {
        let file = self.file(tag);
        let mut bytes = vec![0; file.len().map_err(redb::Error::from)? as usize];
        if bytes.is_empty() {
            return Err(OpenError::Inconsistent(format!("{} is missing or empty", name(tag))));
        }
        file.read(0, &mut bytes).map_err(redb::Error::from)?;
        Ok(Turn { tag, bytes })
    }
}

/// Returns the name of the log file that `tag` selects. The log alternates between two files: even
/// tags select the first file, and odd tags the second.
fn name(tag: u64) -> &'static str {
    LOG_FILE_NAMES[(tag % 2) as usize]
}

/// One log file, read into memory.
///
/// The two log files take turns to receive writes. Each turn has a number, the `tag`, which is
/// written into its records. Records with another tag are left over from earlier turns, and are
/// ignored.
struct Turn {
    tag: u64,
    bytes: Vec<u8>,
}

impl Turn {
    /// Passes each record in this log file to the callback, and stops at byte offset `limit`.
    /// Returns the byte range of the last record.
    ///
    /// The redb database confirms that the file was written up to offset `known`. So every record
    /// before that offset must be intact. Raft's hard state is removed from those records, because
    /// redb has a newer copy.
    fn replay(
        &self,
        known: u64,
        limit: u64,
        replay: &mut impl FnMut(RaftEntries) -> Result<(), OpenError>,
    ) -> Result<Range<usize>, OpenError> {
        let place = |offset| format!("the record at byte {offset} of {}", name(self.tag));
        let mut last = 0..0;
        while (last.end as u64) < limit {
            let offset = last.end;
            let Some(payload) = payload_at(&self.bytes, self.tag, offset) else {
                if (offset as u64) < known || self.has_record_after(offset) {
                    return Err(OpenError::Checksum(place(offset)));
                }
                break;
            };
            let mut record = packing::unpack(payload)
                .and_then(|bytes| RaftEntries::decode(&*bytes).ok())
                .ok_or_else(|| OpenError::Decode(place(offset)))?;
            if (offset as u64) < known {
                record.hard_state = None;
            }
            replay(record)?;
            last = offset..offset + record_bytes(payload.len());
        }
        Ok(last)
    }

    fn has_record_after(&self, offset: usize) -> bool {
        let mut later = (offset..self.bytes.len()).step_by(ALIGNMENT);
        later.any(|at| payload_at(&self.bytes, self.tag, at).is_some())
    }
}

/// Returns the size of a record with its header and padding.
fn record_bytes(payload_bytes: usize) -> usize {
    (HEADER_BYTES + payload_bytes).next_multiple_of(ALIGNMENT)
}

/// Computes the checksum of a record. It covers the offset, so a misplaced record is invalid.
fn checksum(offset: u64, payload: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&offset.to_le_bytes()), payload)
}

fn encode(record: &RaftEntries, tag: u64, offset: u64) -> io::Result<Vec<u8>> {
    let payload = packing::pack(record.encode_to_vec());
    let length = payload.len();
    let mut bytes = Vec::with_capacity(record_bytes(length));
    bytes.extend(tag.to_le_bytes());
    bytes.extend(u32::try_from(length).map_err(io::Error::other)?.to_le_bytes());
    bytes.extend(checksum(offset, &payload).to_le_bytes());
    bytes.extend(payload);
    bytes.resize(record_bytes(length), 0);
    Ok(bytes)
}

/// Returns the payload of the record at `offset`, if it has this tag and a correct checksum.
fn payload_at(file: &[u8], tag: u64, offset: usize) -> Option<&[u8]> {
    let (found_tag, rest) = file.get(offset..)?.split_first_chunk()?;
    if u64::from_le_bytes(*found_tag) != tag {
        return None;
    }
    let (length, rest) = rest.split_first_chunk()?;
    let (crc, rest) = rest.split_first_chunk()?;
    let payload = rest.get(..u32::from_le_bytes(*length) as usize)?;
    (checksum(offset as u64, payload) == u32::from_le_bytes(*crc)).then_some(payload)
}

/// Whether the disk has room to append `bytes` to `file`. To find out, this function appends the
/// bytes, and then cuts the file back to its old size.
pub(super) fn can_grow(file: &dyn StorageBackend, bytes: &[u8]) -> bool {
    let Ok(size) = file.len() else { return false };
    let grown = file.set_len(size + bytes.len() as u64).and_then(|()| file.write(size, bytes));
    file.set_len(size).and(grown).is_ok()
}

#[cfg(test)]
mod tests;
