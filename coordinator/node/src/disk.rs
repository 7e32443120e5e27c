//! The files of a coordinator's store.
//!
//! This module measures how long syncs take, and distinguishes a failed sync from a full disk. It
//! also lets the replica reopen the files.

use std::collections::VecDeque;
use std::io;
use std::ops::Bound;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use probity_replica::{LOG_FILE_NAMES, LogFile, Medium, StoreFiles};
use redb::backends::FileBackend;
use redb::{BackendError, DatabaseError, StorageBackend};

/// The time window over which the 99th percentile of the sync times is computed.
const WINDOW: Duration = Duration::from_secs(10);
/// Maximum number of disk sync times to keep for computing the 99th percentile. The oldest is
/// dropped first.
const SAMPLES_MAX: usize = 4_096;
/// Size of redb's page cache. A small cache is enough: the state is in memory anyway, so redb reads
/// pages mainly during writes. redb's default is 1 GiB.
pub(crate) const CACHE_BYTES: usize = 512 << 10;
/// Linux caches a large write as one unit (a folio), and counts all of it as written again whenever
/// a byte changes. After one write of 1 MiB, each later log record would count as up to 1 MiB.
const WRITE_BYTES_MAX: usize = 32 << 10;
/// Minimum number of syncs for computing the percentile.
const SAMPLES_MIN: usize = 5;

/// How long the newest syncs took.
#[derive(Debug, Clone, Default)]
pub struct SyncTimes(Arc<Mutex<VecDeque<(Instant, u64)>>>);

impl SyncTimes {
    fn record(&self, began: Instant) {
        let took_us = began.elapsed().as_micros() as u64;
        if let Ok(mut times) = self.0.lock() {
            times.push_back((Instant::now(), took_us));
            if times.len() > SAMPLES_MAX {
                times.pop_front();
            }
        }
    }

    /// The 99th percentile of the sync times within the last [`WINDOW`], in microseconds.
    pub(crate) fn p99_us(&self) -> Option<u64> {
        let mut times = self.0.lock().ok()?;
        while times.front().is_some_and(|(at, _)| at.elapsed() > WINDOW) {
            times.pop_front();
        }
        percentile_99(times.iter().map(|(_, us)| *us).collect())
    }
}

fn percentile_99(mut times: Vec<u64>) -> Option<u64> {
    if times.len() < SAMPLES_MIN {
        return None;
    }
    times.sort_unstable();
    Some(times[(times.len() * 99).div_ceil(100) - 1])
}

#[derive(Debug)]
struct TimedFile {
    file: FileBackend,
    times: SyncTimes,
}

impl StorageBackend for TimedFile {
    fn len(&self) -> Result<u64, BackendError> {
        self.file.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        self.file.read(offset, out)
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        self.file.set_len(len)
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        let began = Instant::now();
        let result = self.file.sync_data();
        self.times.record(began);
        // Hide the error kind, so that a failed sync is never treated as a mere full disk. Earlier
        // writes may be lost, and a second sync would not report that.
        result.map_err(io::Error::from).map_err(|e| {
            io::Error::other(format!("a sync failed, so what was written may be lost: {e}")).into()
        })
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        let offsets = (offset..).step_by(WRITE_BYTES_MAX);
        data.chunks(WRITE_BYTES_MAX)
            .zip(offsets)
            .try_for_each(|(part, at)| self.file.write(at, part))
    }

    fn close(&self) -> Result<(), BackendError> {
        self.file.close()
    }

    fn try_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.file.try_lock_range(start, end)
    }

    fn try_lock_shared_range(
        &self,
        start: Bound<u64>,
        end: Bound<u64>,
    ) -> Result<bool, BackendError> {
        self.file.try_lock_shared_range(start, end)
    }

    fn lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.file.lock_range(start, end)
    }

    fn lock_shared_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.file.lock_shared_range(start, end)
    }

    fn unlock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.file.unlock_range(start, end)
    }

    fn query_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.file.query_lock_range(start, end)
    }
}

/// The paths of a store's files, for opening them again.
#[derive(Debug, Clone)]
pub struct DataFiles {
    /// The redb file. The log files are in the same directory.
    path: PathBuf,
    /// How long the recent syncs of these files took.
    pub times: SyncTimes,
}

impl DataFiles {
    /// Names the files of the store at `path`, without opening them.
    pub fn new(path: &Path) -> DataFiles {
        DataFiles { path: path.to_owned(), times: SyncTimes::default() }
    }

    fn open_log_file(&self, name: &str) -> io::Result<LogFile> {
        match self.open_file(&self.path.with_file_name(name)) {
            Ok(file) => Ok(Box::new(file)),
            Err(error) => Err(io::Error::other(format!("its log file {name}: {error}"))),
        }
    }

    fn open_file(&self, path: &Path) -> Result<TimedFile, DatabaseError> {
        let mut options = std::fs::OpenOptions::new();
        let file = options.read(true).write(true).create(true).mode(0o600).open(path)?;
        // Reading ahead makes large folios too.
        probity_os::avoid_read_ahead(&file);
        Ok(TimedFile { file: FileBackend::new(file), times: self.times.clone() })
    }
}

/// Syncs the directory of `file`. The names of new files must be on disk before the member votes or
/// acknowledges an entry.
fn sync_directory(file: &Path) -> io::Result<()> {
    file.parent().map_or(Ok(()), |dir| std::fs::File::open(dir)?.sync_all())
}

/// Creates a new store under a temporary name, then renames it. An interrupted creation would
/// otherwise leave a file that is not a valid store and blocks every later start.
pub fn create_store(path: &Path) -> Result<(), DatabaseError> {
    if path.exists() {
        return Ok(());
    }
    let unfinished = path.with_extension("redb.new");
    match std::fs::remove_file(&unfinished) {
        Err(e) if e.kind() != io::ErrorKind::NotFound => return Err(e.into()),
        _ => {}
    }
    drop(DataFiles::new(&unfinished).open()?);
    std::fs::rename(&unfinished, path)?;
    Ok(sync_directory(path)?)
}

impl Medium for DataFiles {
    fn open(&mut self) -> Result<StoreFiles, DatabaseError> {
        // redb locks its file, so only one process gets to the log files.
        let mut builder = redb::Builder::new();
        // Without this check, a damaged page of redb's own tables causes a panic in a later write.
        builder.set_check_integrity_on_open(true);
        let state =
            builder.set_cache_size(CACHE_BYTES).create_with_backend(self.open_file(&self.path)?)?;
        let [first, second] = LOG_FILE_NAMES.map(|name| self.open_log_file(name));
        let log = [first?, second?];
        sync_directory(&self.path)?;
        Ok(StoreFiles { state, log })
    }

    fn bytes(&self) -> u64 {
        std::fs::metadata(&self.path).map(|m| m.len()).unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn percentile_is_one_of_the_measured_values() {
        assert_eq!(percentile_99(vec![1; SAMPLES_MIN - 1]), None);
        assert_eq!(percentile_99(vec![5, 1, 4, 2, 3]), Some(5));
        assert_eq!(percentile_99((1..=100).collect()), Some(99));
        assert_eq!(percentile_99((1..=1_000).rev().collect()), Some(990));
    }

    #[test]
    fn interrupted_creation_of_a_store_is_repeated() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("f.redb");
        // The remains of a first start that a power failure interrupted.
        std::fs::write(dir.path().join("f.redb.new"), [0; 4_096]).expect("written");
        create_store(&path).expect("the store is created");
        for name in ["f.redb", LOG_FILE_NAMES[0], LOG_FILE_NAMES[1]] {
            let mode = dir.path().join(name).metadata().expect("it exists").permissions().mode();
            assert_eq!(mode & 0o777, 0o600, "only the owner can read {name}");
        }
        assert!(DataFiles::new(&path).open().is_ok());
        assert!(!dir.path().join("f.redb.new").exists());
        std::fs::write(&path, b"another file").expect("written");
        create_store(&path).expect("an existing file is accepted");
        assert_eq!(
            std::fs::read(&path).expect("read"),
            b"another file",
            "an existing file is not changed"
        );
    }

    #[test]
    fn file_has_one_owner_and_its_syncs_are_timed() {
        let dir = tempfile::tempdir().expect("a directory");
        let mut file = DataFiles::new(&dir.path().join("f.redb"));
        let files = file.open().expect("opened");
        assert!(matches!(file.open(), Err(DatabaseError::DatabaseAlreadyOpen)));
        for _ in 0..SAMPLES_MIN {
            files.log[0].sync_data().expect("synced");
        }
        assert!(file.times.p99_us().is_some());
        drop(files);
        assert!(file.open().is_ok());
    }
}
