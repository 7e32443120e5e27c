//! Stores the Raft log in two files that take turns. During its turn, a file is the "newer" file
//! and receives all writes.
//!
//! Every change waits for the log, so a write must be cheap: one record at the end of the newer
//! file, and one sync. A redb transaction writes several scattered pages instead. Log crates that
//! open files themselves are not an option, because the simulator must be able to replace the disk.
//!
//! A record holds the entries and the hard state of one write, so both are stored or neither is.
//! Once the older file holds only truncated entries, it becomes the newer file and is overwritten
//! from its start. Overwriting is faster than growing, because the sync then writes no metadata.
//! Each record has a tag, a number that identifies its turn. The tag distinguishes new records from
//! the leftovers of earlier turns.
//!
//! redb decides which tag is current. It stores the tag in a [`LogFilesRecord`], which changes in
//! the same transaction as the state.
//!
//! A record can share a disk sector with the previous record. So, like redb with its header, this
//! module assumes that a power failure leaves each sector either old or new.

use std::io;
use std::ops::Range;

use probity_proto::bugs::{self, Bug};
use probity_proto::v1::{LogFilesRecord, RaftEntries};
use prost::Message;
use redb::StorageBackend;

use super::errors::OpenError;

/// One of the two files of the log.
pub type LogFile = Box<dyn StorageBackend>;

/// The names of the two log files in a data directory.
pub const LOG_FILE_NAMES: [&str; 2] = ["raft-0.wal", "raft-1.wal"];

/// The size of a record's header: the tag (8 bytes), the length (4) and the checksum (4).
const HEADER_BYTES: usize = 16;
/// Every record begins at a multiple of this many bytes.
const ALIGNMENT: usize = 8;
/// The size of a new file, and the smallest step by which a file grows.
const GROWTH_BYTES_MIN: u64 = 16 << 10;
/// The largest step by which a file grows beyond its last record.
const GROWTH_BYTES_MAX: u64 = 1 << 20;

/// The two open files of the log.
#[derive(Debug)]
pub(super) struct LogFiles {
    files: [LogFile; 2],
    /// The current tag, and how much of each file is in use.
    extent: LogFilesRecord,
    /// The size of the newer file, including its unused end.
    capacity: u64,
}

impl LogFiles {
    /// Starts an empty log. `tag` marks the valid records, and must be random in production.
    /// Otherwise a user could hide a forged record in a resource, and the log could accept that
    /// record when it reuses the file.
    pub(super) fn new(files: [LogFile; 2], tag: u64) -> LogFiles {
        LogFiles { files, extent: LogFilesRecord { tag, ..LogFilesRecord::default() }, capacity: 0 }
    }

    /// Whether one of the files may hold records. A file without records begins with zeros.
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

    /// Sets both files to their initial size. From then on, an empty file means that the log was
    /// deleted or emptied.
    pub(super) fn create(&self) -> io::Result<()> {
        self.files.iter().try_for_each(|file| {
            file.set_len(GROWTH_BYTES_MIN)?;
            file.sync_data()
        })
    }

    /// Returns the extent, which redb stores: the current tag, and how much of each file is in use.
    pub(super) fn extent(&self) -> LogFilesRecord {
        self.extent
    }

    /// Returns the extent of a log whose records are all discarded.
    pub(super) fn emptied(&self) -> LogFilesRecord {
        LogFilesRecord { tag: self.extent.tag.wrapping_add(1), ..LogFilesRecord::default() }
    }

    /// Returns the extent for a log that holds only the entries `truncated + 1..=last`. The files
    /// swap their roles if the older one holds none of these entries.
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

    /// Switches to `extent`. The caller must commit `extent` to redb before it appends the next
    /// record, because that record may overwrite the older file.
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

    /// Shrinks the newer file before it is overwritten, if the file has more than twice the needed
    /// size. The needed size is the number of bytes that the previous turn used, but at least
    /// 1 MiB. Returns the size of the file.
    fn shrink_newer_file(&self) -> io::Result<u64> {
        let file = self.file(self.extent.tag);
        let (size, needed) = (file.len()?, self.extent.older_bytes.max(GROWTH_BYTES_MAX));
        if size <= 2 * needed {
            return Ok(size);
        }
        file.set_len(needed)?;
        Ok(needed)
    }

    /// Calls `replay` with each record, oldest first.
    ///
    /// If a record was written before redb last stored the extent, `replay` gets it without its
    /// hard state, because redb has a newer hard state. Only the last record may be incomplete.
    /// That happens if a power failure interrupts the write, and such a record was never
    /// acknowledged.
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

    /// Writes and syncs the last record again. After `kill -9` or a failed sync, that record can be
    /// in the kernel's cache without being on the disk. After a failed sync, the kernel would not
    /// write it by itself.
    fn write_again(&self, newer: &Turn, record: Range<usize>) -> io::Result<()> {
        let bytes = &newer.bytes[record.start..record.end.min(newer.bytes.len())];
        self.file(newer.tag).write(record.start as u64, bytes)?;
        self.file(newer.tag).sync_data()
    }

    fn read(&self, tag: u64) -> Result<Turn, OpenError> {
        let file = self.file(tag);
        let mut bytes = vec![0; file.len().map_err(redb::Error::Io)? as usize];
        if bytes.is_empty() {
            return Err(OpenError::Inconsistent(format!("{} is missing or empty", name(tag))));
        }
        file.read(0, &mut bytes).map_err(redb::Error::Io)?;
        Ok(Turn { tag, bytes })
    }
}

/// Returns the name of the file whose records have this tag.
fn name(tag: u64) -> &'static str {
    LOG_FILE_NAMES[(tag % 2) as usize]
}

/// The content of one file, and the tag of its valid records.
struct Turn {
    tag: u64,
    bytes: Vec<u8>,
}

impl Turn {
    /// Calls `replay` with each record before the offset `limit`, and returns the byte range of the
    /// last record. According to redb, the records reach at least to the offset `known`.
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
            let mut record =
                RaftEntries::decode(payload).map_err(|_| OpenError::Decode(place(offset)))?;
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
    let length = record.encoded_len();
    let mut bytes = Vec::with_capacity(record_bytes(length));
    bytes.extend(tag.to_le_bytes());
    bytes.extend(u32::try_from(length).map_err(io::Error::other)?.to_le_bytes());
    bytes.resize(HEADER_BYTES, 0);
    record.encode_raw(&mut bytes);
    let (header, payload) = bytes.split_at_mut(HEADER_BYTES);
    header[HEADER_BYTES - 4..].copy_from_slice(&checksum(offset, payload).to_le_bytes());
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

/// Whether the disk lets `file` grow by `bytes`. The file gets its old size again.
pub(super) fn can_grow(file: &dyn StorageBackend, bytes: &[u8]) -> bool {
    let Ok(size) = file.len() else { return false };
    let grown = file.set_len(size + bytes.len() as u64).and_then(|()| file.write(size, bytes));
    file.set_len(size).and(grown).is_ok()
}

#[cfg(test)]
mod tests;
