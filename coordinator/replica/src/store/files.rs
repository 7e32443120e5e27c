//! The open files of a store, before their content is loaded.

use redb::Database;
use redb::backends::InMemoryBackend;

use super::log_files::{LogFile, can_grow};
use super::tables::{META, error};

/// The open files of a store.
#[derive(Debug)]
pub struct StoreFiles {
    /// The database with the member's identity and the replicated state.
    pub state: Database,
    /// The two files of the log. Their order must be the same at every start.
    pub log: [LogFile; 2],
}

impl StoreFiles {
    /// Creates empty files in memory, for tests.
    pub fn in_memory() -> Result<StoreFiles, redb::DatabaseError> {
        let state = redb::Builder::new().create_with_backend(InMemoryBackend::new())?;
        let log_file = || -> LogFile { Box::new(InMemoryBackend::new()) };
        Ok(StoreFiles { state, log: [log_file(), log_file()] })
    }

    /// Whether the state and the log each have space for `bytes` more bytes. To find out, this
    /// function writes that many bytes and removes them again.
    pub(crate) fn have_room(&self, bytes: usize) -> bool {
        // Do not write zeros: some file systems store them without using space.
        let filler = vec![0xa5; bytes];
        can_grow(self.log[0].as_ref(), &filler)
            && self.set_filler(Some(&filler)).and_then(|()| self.set_filler(None)).is_ok()
    }

    fn set_filler(&self, filler: Option<&[u8]>) -> Result<(), redb::Error> {
        let mut txn = self.state.begin_write().map_err(error)?;
        txn.set_quick_repair(true);
        let mut meta = txn.open_table(META).map_err(error)?;
        match filler {
            Some(filler) => meta.insert("room", filler).map_err(error)?,
            None => meta.remove("room").map_err(error)?,
        };
        drop(meta);
        txn.commit().map_err(error)
    }
}

#[cfg(test)]
mod tests {
    use redb::backends::FileBackend;

    use super::*;

    #[test]
    fn space_for_the_state_alone_is_not_enough() {
        let mut files = StoreFiles::in_memory().expect("created");
        assert!(files.have_room(4_096));
        assert_eq!(files.log[0].len().expect("a size"), 0, "the log file has its old size again");

        let read_only = std::fs::File::open("/dev/null").expect("opened");
        files.log[0] = Box::new(FileBackend::new(read_only));
        assert!(!files.have_room(4_096), "the log cannot grow");
    }
}
