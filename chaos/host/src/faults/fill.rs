//! Uses up memory or disk space. The kernel frees both when this process ends, because the memory
//! belongs to the process and the file on the disk has no name.

use std::fs::File;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};

use nix::errno::Errno;
use nix::fcntl::{FallocateFlags, OFlag, OpenHow, ResolveFlag, fallocate, open, openat, openat2};
use nix::sys::stat::Mode;
use nix::sys::statvfs::fstatvfs;
use probity_scenario::host::{Space, Usage};

/// The highest `oom_score_adj`. With it, the kernel kills this process first when memory runs out.
const END_ME_FIRST: &str = "1000";

/// The block size in bytes. The kernel reports the disk usage of a file in these blocks.
const BLOCK_BYTES: u64 = 512;
/// Memory is filled in pieces of this size.
const PIECE_BYTES: u64 = 16 << 20;
/// The number of bytes per write, when a fault uses up disk space by writing a file.
const WRITE_BYTES: u64 = 256 << 10;

/// Memory or disk space that a fault occupies. Dropping this value frees it.
#[derive(Debug)]
pub(crate) enum Filled {
    Memory(Arc<Mutex<Vec<Vec<u8>>>>),
    Disk(Arc<File>),
}

/// Measures the host's memory, or a file system as `df` does.
pub(crate) fn usage(space: &Space) -> io::Result<Usage> {
    match space {
        Space::Memory => {
            let text = std::fs::read_to_string("/proc/meminfo")?;
            let bytes = |name: &str| {
                let line = text.lines().find_map(|line| line.strip_prefix(name));
                let kib =
                    line.and_then(|line| line.trim().strip_suffix(" kB")?.parse::<u64>().ok());
                let problem =
                    || io::Error::other(format!("/proc/meminfo has no valid line {name}"));
                kib.map(|kib| kib * 1_024).ok_or_else(problem)
            };
            let total_bytes = bytes("MemTotal:")?;
            Ok(Usage {
                used_bytes: total_bytes.saturating_sub(bytes("MemAvailable:")?),
                total_bytes,
            })
        }
        Space::Disk { path, root } => {
            let found = fstatvfs(find_directory(path, root.as_deref())?)?;
            let used_bytes =
                found.blocks().saturating_sub(found.blocks_free()) * found.fragment_size();
            let total_bytes = used_bytes + found.blocks_available() * found.fragment_size();
            Ok(Usage { used_bytes, total_bytes })
        }
    }
}

/// Uses up `bytes` of the space.
pub(crate) fn fill(space: &Space, bytes: u64) -> io::Result<Filled> {
    match space {
        Space::Memory => fill_memory(bytes),
        Space::Disk { path, root } => fill_disk(&find_directory(path, root.as_deref())?, bytes),
    }
}

/// Fills memory in the background. Filling many gigabytes takes longer than a lease, so the calling
/// thread must stay free to renew the lease.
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

/// Opens the directory at `path`. If `root` is given, symbolic links are resolved inside `root`, so
/// that a container's `/var/run` does not lead to the host's `/run`.
fn find_directory(path: &Path, root: Option<&Path>) -> nix::Result<OwnedFd> {
    let flags = OFlag::O_PATH | OFlag::O_DIRECTORY | OFlag::O_CLOEXEC;
    let Some(root) = root else { return open(path, flags, Mode::empty()) };
    let inside = OpenHow::new().flags(flags).resolve(ResolveFlag::RESOLVE_IN_ROOT);
    openat2(open(root, flags, Mode::empty())?, path, inside)
}

fn fill_disk(directory: &OwnedFd, bytes: u64) -> io::Result<Filled> {
    let flags = OFlag::O_TMPFILE | OFlag::O_WRONLY | OFlag::O_CLOEXEC;
    let file = File::from(openat(directory, ".", flags, Mode::S_IWUSR)?);
    match fallocate(&file, FallocateFlags::empty(), 0, bytes as i64) {
        Ok(()) => Ok(Filled::Disk(Arc::new(file))),
        Err(Errno::EOPNOTSUPP) => fill_by_writing(file, bytes),
        Err(error) => Err(error.into()),
    }
}

/// Fills a file system that does not support `fallocate`, by writing data. This can take longer
/// than a lease, so a background thread does it. The thread stops at the first error, or when the
/// fault ends.
fn fill_by_writing(file: File, bytes: u64) -> io::Result<Filled> {
    let file = Arc::new(file);
    let shared = Arc::downgrade(&file);
    std::thread::Builder::new().spawn(move || {
        let ones = vec![1; WRITE_BYTES as usize];
        for done in (0..bytes).step_by(ones.len()) {
            let piece = &ones[..WRITE_BYTES.min(bytes - done) as usize];
            let Some(file) = shared.upgrade() else { return };
            if let Err(error) = file.write_all_at(piece, done) {
                tracing::warn!(%error, written = done, asked = bytes, "stopped filling the disk");
                return;
            }
        }
    })?;
    Ok(Filled::Disk(file))
}

impl Filled {
    /// The number of bytes that the fault occupies so far.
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
    use probity_test_support::skip;

    use super::*;

    #[test]
    fn link_in_a_container_does_not_lead_to_the_host() {
        let [root, host] = [0; 2].map(|_| tempfile::tempdir().expect("a directory"));
        std::os::unix::fs::symlink(host.path(), root.path().join("link")).expect("a link");
        let inside = |path: &str| Space::Disk { path: path.into(), root: Some(root.path().into()) };

        assert!(usage(&inside("/")).is_ok());
        let error = fill(&inside("/link"), 1).expect_err("the container lacks the link's target");
        assert_eq!(error.kind(), io::ErrorKind::NotFound);
    }

    #[test]
    fn file_system_that_cannot_reserve_space_is_filled_by_writing() {
        let file = tempfile::tempfile().expect("a file");
        let same = file.try_clone().expect("a second handle");
        let bytes = 3 * WRITE_BYTES + 5;

        let _filled = fill_by_writing(file, bytes).expect("starts");

        let size = || same.metadata().expect("its size").len();
        for _ in (0..6_000).take_while(|_| size() < bytes) {
            std::thread::sleep(std::time::Duration::from_millis(10));
        }
        assert_eq!(size(), bytes);
    }

    #[test]
    fn file_without_a_name_uses_the_disk_until_it_is_dropped() {
        let directory = tempfile::tempdir().expect("a directory");
        let space = Space::Disk { path: directory.path().to_owned(), root: None };
        assert!(usage(&space).expect("a number").available_bytes() > 0);
        let filled = match fill(&space, 1 << 20) {
            Ok(filled) => filled,
            Err(error) => return skip(&format!("no files without a name here: {error}")),
        };

        assert!(filled.bytes() >= 1 << 20, "{} bytes", filled.bytes());
        assert_eq!(std::fs::read_dir(directory.path()).expect("a directory").count(), 0);
    }
}
