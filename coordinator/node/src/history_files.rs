//! The directory with the segments of the history. The name of a file is the hash of its content.
//!
//! If a read finds that a file's content does not match its name, the file is removed. The replica
//! then fetches that segment again.

use std::collections::BTreeSet;
use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use probity_core::history::hash_segment;
use probity_replica::SegmentFiles;
use probity_server::private_dir;

/// The folder of the history files in a data directory.
pub(crate) const HISTORY_DIR: &str = "history";

/// The history files of one coordinator.
#[derive(Debug, Clone)]
pub struct HistoryFiles {
    dir: PathBuf,
}

impl HistoryFiles {
    /// Names the history files of a data directory, without opening them.
    pub fn new(data_dir: &Path) -> HistoryFiles {
        HistoryFiles { dir: data_dir.join(HISTORY_DIR) }
    }

    fn path(&self, hash: u64) -> PathBuf {
        self.dir.join(format!("{hash:016x}.segment"))
    }

    /// Writes the file of one segment.
    pub fn write_whole(&self, hash: u64, data: &[u8]) -> io::Result<()> {
        private_dir::create(&self.dir)?;
        let unfinished = self.dir.join("unfinished");
        let mut options = fs::OpenOptions::new();
        options.write(true).create(true).truncate(true).mode(0o600);
        let mut file = options.open(&unfinished)?;
        file.write_all(data)?;
        file.sync_data()?;
        fs::rename(unfinished, self.path(hash))?;
        fs::File::open(&self.dir)?.sync_all()
    }
}

impl SegmentFiles for HistoryFiles {
    fn write(&mut self, hash: u64, data: &[u8]) -> bool {
        let written = self.write_whole(hash, data);
        if let Err(error) = &written {
            tracing::warn!(dir = %self.dir.display(), %error, "could not write a history file");
        }
        written.is_ok()
    }

    fn read(&self, hash: u64) -> Option<Vec<u8>> {
        let path = self.path(hash);
        let data = fs::read(&path).ok()?;
        if hash_segment(&data) != hash {
            tracing::warn!(path = %path.display(), "removed a damaged history file");
            let _ = fs::remove_file(path);
            return None;
        }
        Some(data)
    }

    fn remove(&mut self, hash: u64) {
        // If this fails, the replica finds the file again when it next lists the directory.
        let _ = fs::remove_file(self.path(hash));
    }

    fn list(&self) -> BTreeSet<u64> {
        let hash_of = |entry: fs::DirEntry| {
            u64::from_str_radix(entry.file_name().to_str()?.strip_suffix(".segment")?, 16).ok()
        };
        fs::read_dir(&self.dir).into_iter().flatten().flatten().filter_map(hash_of).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn damaged_file_is_removed_when_it_is_read() {
        let dir = tempfile::tempdir().expect("a directory");
        let (mut files, hash) = (HistoryFiles::new(dir.path()), hash_segment(b"cells"));
        assert!(files.write(hash, b"cells"));
        assert_eq!(files.read(hash).as_deref(), Some(&b"cells"[..]));
        assert_eq!(files.list(), [hash].into());

        fs::write(files.path(hash), b"cellz").expect("written");

        assert_eq!(files.read(hash), None);
        assert_eq!(files.list(), [].into());
    }
}
