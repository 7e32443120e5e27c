//! Keeps the parsed content of a system file, and reads the file again when it has changed. Each
//! use costs one `stat`, as in the C library. So the first lookup after a change already sees it.

use std::fs::{File, Metadata};
use std::io::{self, ErrorKind, Read};
use std::os::unix::fs::MetadataExt;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

/// The rest of a longer file is ignored. Hosts files that block advertisements have a few MiB.
const FILE_BYTES_MAX: usize = 32 << 20;
/// The times of files advance in steps of up to 10 ms. A file that is younger than this can change
/// again without getting a new time.
const SETTLING_TIME: Duration = Duration::from_millis(20);

/// What changes when a file is written or replaced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Version {
    Missing,
    Present { device: u64, inode: u64, bytes: u64, changed: (i64, i64) },
}

/// A file and its parser.
#[derive(Debug)]
pub(crate) struct WatchedFile<T> {
    path: &'static str,
    parse: fn(&str) -> T,
    /// The content, and its version unless the file was still settling.
    last: Mutex<Option<(Option<Version>, Arc<T>)>>,
}

impl<T> WatchedFile<T> {
    pub(crate) const fn new(path: &'static str, parse: fn(&str) -> T) -> WatchedFile<T> {
        WatchedFile { path, parse, last: Mutex::new(None) }
    }

    /// Returns the present content. A missing or forbidden file is empty. Other errors, such as a
    /// lack of descriptors, are returned, because an empty file would give wrong addresses.
    pub(crate) fn get(&self) -> io::Result<Arc<T>> {
        let metadata = std::fs::metadata(self.path).ok();
        let version = metadata.as_ref().map_or(Version::Missing, version_of);
        let mut last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((known, content)) = last.as_ref()
            && *known == Some(version)
        {
            return Ok(content.clone());
        }
        let age = metadata.and_then(|m| m.modified().ok()?.elapsed().ok());
        let is_settled = age.is_none_or(|age| age > SETTLING_TIME);
        let content = Arc::new((self.parse)(&String::from_utf8_lossy(&self.read()?)));
        *last = Some((is_settled.then_some(version), content.clone()));
        Ok(content)
    }

    fn read(&self) -> io::Result<Vec<u8>> {
        use ErrorKind::{IsADirectory, NotFound, PermissionDenied};
        let mut bytes = Vec::new();
        let limit = FILE_BYTES_MAX as u64 + 1;
        if let Err(e) = File::open(self.path).and_then(|f| f.take(limit).read_to_end(&mut bytes))
            && !matches!(e.kind(), NotFound | PermissionDenied | IsADirectory)
        {
            return Err(e);
        }
        if bytes.len() > FILE_BYTES_MAX {
            tracing::warn!(path = self.path, bytes_max = FILE_BYTES_MAX, "ignored the file's end");
            bytes.truncate(bytes.iter().rposition(|b| *b == b'\n').unwrap_or(0));
        }
        Ok(bytes)
    }
}

fn version_of(file: &Metadata) -> Version {
    let changed = (file.ctime(), file.ctime_nsec());
    Version::Present { device: file.dev(), inode: file.ino(), bytes: file.len(), changed }
}
