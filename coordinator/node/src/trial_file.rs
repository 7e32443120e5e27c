//! A file of the store whose writes stay in memory. `--check` opens the store through such files,
//! because redb writes even when it only opens a database.

use std::collections::BTreeMap;
use std::io;
use std::ops::{Bound, Range};
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};

use probity_core::LAST_RELEASE_VERSION;
use probity_replica::{Config, LOG_FILE_NAMES, LogFile, Replica, StoreFiles};
use probity_server::{panics, preflight};
use redb::backends::FileBackend;
use redb::{BackendError, DatabaseError, StorageBackend};

use crate::disk::CACHE_BYTES;

/// The unit in which changed parts of the file are kept.
const BLOCK_BYTES: u64 = 4_096;

/// Reads a file without changing or locking it.
#[derive(Debug)]
pub struct TrialFile {
    /// `None` if the file does not exist. It then counts as empty.
    file: Option<FileBackend>,
    changes: Mutex<Changes>,
}

#[derive(Debug)]
struct Changes {
    length: u64,
    /// How many bytes of the real file still count. The rest was cut off, and reads as zeros.
    kept: u64,
    /// The changed blocks, by their offset.
    blocks: BTreeMap<u64, Vec<u8>>,
}

/// Splits a range at the borders of blocks. Returns for each part the offset of its block, its
/// place in the block, and its place in the range.
fn parts(offset: u64, length: usize) -> impl Iterator<Item = (u64, Range<usize>, Range<usize>)> {
    let end = offset + length as u64;
    (offset - offset % BLOCK_BYTES..end).step_by(BLOCK_BYTES as usize).map(move |block| {
        let (from, to) = (block.max(offset), end.min(block + BLOCK_BYTES));
        let relative = |base: u64| (from - base) as usize..(to - base) as usize;
        (block, relative(block), relative(offset))
    })
}

/// Whether the store has a command version that the last release refuses.
pub fn is_upgraded(path: &Path) -> bool {
    let earlier = Config { command_version: LAST_RELEASE_VERSION, ..Config::default() };
    let is_refused =
        |files| Replica::open(earlier, files, rand::random()).is_err_and(|e| e.is_newer());
    panics::expected(|| open_files(path).is_ok_and(is_refused)).unwrap_or(false)
}

/// Opens the store whose database is at `path`, without changing its files.
pub fn open_files(path: &Path) -> Result<StoreFiles, DatabaseError> {
    let mut builder = redb::Builder::new();
    builder.set_check_integrity_on_open(true);
    let state = builder.set_cache_size(CACHE_BYTES).create_with_backend(TrialFile::open(path)?)?;
    let [first, second] = LOG_FILE_NAMES.map(|name| TrialFile::open(&path.with_file_name(name)));
    let log: [LogFile; 2] = [Box::new(first?), Box::new(second?)];
    Ok(StoreFiles { state, log })
}

impl TrialFile {
    /// Opens a file for a trial, which leaves it unchanged.
    pub fn open(path: &Path) -> Result<TrialFile, DatabaseError> {
        let file = preflight::open_existing(path)?.map(FileBackend::new);
        let length = file.as_ref().map_or(Ok(0), StorageBackend::len).map_err(io::Error::from)?;
        let changes = Changes { length, kept: length, blocks: BTreeMap::new() };
        Ok(TrialFile { file, changes: Mutex::new(changes) })
    }

    /// Whether a process has the file open as a database.
    pub fn is_locked(&self) -> Result<bool, DatabaseError> {
        let Some(file) = &self.file else { return Ok(false) };
        let is_locked = file.query_lock_range(Bound::Unbounded, Bound::Unbounded);
        Ok(is_locked.map_err(io::Error::other)?)
    }

    fn changes(&self) -> MutexGuard<'_, Changes> {
        self.changes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn read_original(&self, kept: u64, offset: u64, out: &mut [u8]) -> io::Result<()> {
        let present = kept.saturating_sub(offset).min(out.len() as u64) as usize;
        out[present..].fill(0);
        self.file.as_ref().map_or(Ok(()), |file| Ok(file.read(offset, &mut out[..present])?))
    }
}

impl StorageBackend for TrialFile {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.changes().length)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        let changes = self.changes();
        if offset.saturating_add(out.len() as u64) > changes.length {
            return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
        }
        self.read_original(changes.kept, offset, out)?;
        for (block, in_block, in_out) in parts(offset, out.len()) {
            if let Some(changed) = changes.blocks.get(&block) {
                out[in_out].copy_from_slice(&changed[in_block]);
            }
        }
        Ok(())
    }

    fn set_len(&self, length: u64) -> Result<(), BackendError> {
        let mut changes = self.changes();
        (changes.length, changes.kept) = (length, changes.kept.min(length));
        changes.blocks.retain(|block, _| *block < length);
        if let Some(last) = changes.blocks.get_mut(&(length - length % BLOCK_BYTES)) {
            last[(length % BLOCK_BYTES) as usize..].fill(0);
        }
        Ok(())
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        Ok(())
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        let mut changes = self.changes();
        for (block, in_block, in_data) in parts(offset, data.len()) {
            let mut bytes = changes.blocks.remove(&block).unwrap_or_default();
            if bytes.is_empty() {
                bytes.resize(BLOCK_BYTES as usize, 0);
                self.read_original(changes.kept, block, &mut bytes)?;
            }
            bytes[in_block].copy_from_slice(&data[in_data]);
            changes.blocks.insert(block, bytes);
        }
        changes.length = changes.length.max(offset + data.len() as u64);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng};

    use super::*;

    #[test]
    fn file_behaves_like_a_copy_and_leaves_the_original() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("file");
        let original: Vec<u8> = (0..20_000).map(|n| (n % 251 + 1) as u8).collect();
        std::fs::write(&path, &original).expect("written");
        for seed in 0..50 {
            let mut random = rand::rngs::StdRng::seed_from_u64(seed);
            let (file, mut copy) = (TrialFile::open(&path).expect("opens"), original.clone());
            for step in 1..20 {
                let (at, length) = (random.random_range(0..25_000), random.random_range(1..9_000));
                if random.random_ratio(1, 4) {
                    file.set_len(at as u64).expect("resized");
                    copy.resize(at, 0);
                } else {
                    file.write(at as u64, &vec![step; length]).expect("written");
                    copy.resize(copy.len().max(at + length), 0);
                    copy[at..at + length].fill(step);
                }
                let from = random.random_range(0..=copy.len());
                let mut read = vec![255; copy.len() - from];
                file.read(from as u64, &mut read).expect("read");
                assert!(read == copy[from..], "seed {seed}, step {step}");
                assert!(file.read(copy.len() as u64, &mut [0]).is_err(), "a read beyond the end");
            }
        }
        assert!(std::fs::read(&path).expect("read") == original);
    }
}
