//! Uses up memory or disk space. Both belong to this process, so the kernel frees them when it
//! ends: the file on the disk has no name.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};

use nix::errno::Errno;
use nix::fcntl::{FallocateFlags, OFlag, fallocate};
use nix::sys::statvfs::statvfs;
use probity_scenario::host::Space;

/// The kernel ends the process with the highest number first when memory runs out.
const END_ME_FIRST: &str = "1000";

/// The unit in which the kernel reports the size of a file on its disk.
const BLOCK_BYTES: u64 = 512;
/// Memory is filled in pieces of this size.
const PIECE_BYTES: u64 = 16 << 20;

/// Space that is used up until this is dropped.
#[derive(Debug)]
pub(crate) enum Filled {
    Memory(Arc<Mutex<Vec<Vec<u8>>>>),
    Disk(File),
}

/// The bytes that are still available.
pub(crate) fn available_bytes(space: &Space) -> io::Result<u64> {
    match space {
        Space::Memory => {
            let text = std::fs::read_to_string("/proc/meminfo")?;
            let line = text.lines().find_map(|line| line.strip_prefix("MemAvailable:"));
            let kib = line.and_then(|line| line.trim().strip_suffix(" kB")?.parse::<u64>().ok());
            kib.map(|kib| kib * 1_024).ok_or_else(|| io::Error::other("/proc/meminfo is odd"))
        }
        Space::Disk(directory) => {
            let found = statvfs(directory)?;
            Ok(found.blocks_available() * found.fragment_size())
        }
    }
}

/// Fills the space with so many bytes.
pub(crate) fn fill(space: &Space, bytes: u64) -> io::Result<Filled> {
    match space {
        Space::Memory => fill_memory(bytes),
        Space::Disk(directory) => fill_disk(directory, bytes),
    }
}

/// Fills memory in a thread, because many gigabytes take longer than a lease.
fn fill_memory(bytes: u64) -> io::Result<Filled> {
    std::fs::write("/proc/self/oom_score_adj", END_ME_FIRST)?;
    let memory = Arc::new(Mutex::new(Vec::new()));
    let shared = Arc::downgrade(&memory);
    std::thread::Builder::new().spawn(move || {
        for done in (0..bytes).step_by(PIECE_BYTES as usize) {
            // The kernel provides memory only when it is written.
            let piece = vec![1; PIECE_BYTES.min(bytes - done) as usize];
            let Some(memory) = shared.upgrade() else { return };
            memory.lock().unwrap_or_else(PoisonError::into_inner).push(piece);
        }
    })?;
    Ok(Filled::Memory(memory))
}

fn fill_disk(directory: &Path, bytes: u64) -> io::Result<Filled> {
    let mut options = OpenOptions::new();
    options.write(true).custom_flags(OFlag::O_TMPFILE.bits());
    let mut file = options.open(directory)?;
    match fallocate(&file, FallocateFlags::empty(), 0, bytes as i64) {
        Ok(()) => {}
        // This file system can only be filled by writing.
        Err(Errno::EOPNOTSUPP) => {
            io::copy(&mut io::Read::take(io::repeat(1), bytes), &mut file)?;
        }
        Err(error) => return Err(error.into()),
    }
    Ok(Filled::Disk(file))
}

impl Filled {
    /// The bytes that are used up.
    pub(crate) fn bytes(&self) -> u64 {
        match self {
            Filled::Memory(memory) => {
                let pieces = memory.lock().unwrap_or_else(PoisonError::into_inner);
                pieces.iter().map(|piece| piece.len() as u64).sum()
            }
            Filled::Disk(file) => file.metadata().map_or(0, |found| found.blocks() * BLOCK_BYTES),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_without_a_name_uses_the_disk_until_it_is_dropped() {
        let directory = tempfile::tempdir().expect("a directory");
        let space = Space::Disk(directory.path().to_owned());
        assert!(available_bytes(&space).expect("a number") > 0);
        let filled = match fill(&space, 1 << 20) {
            Ok(filled) => filled,
            Err(error) => return println!("SKIPPED: no files without a name here: {error}"),
        };

        assert!(filled.bytes() >= 1 << 20, "{} bytes", filled.bytes());
        assert_eq!(std::fs::read_dir(directory.path()).expect("a directory").count(), 0);
    }
}
