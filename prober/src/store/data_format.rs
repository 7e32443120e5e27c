//! The format number of a prober's data directory. It covers the store and the fault journal.
//!
//! The number is in a small text file of its own, so a build can read it even if it cannot read the
//! other files. Without that number, a store of a newer build would look damaged and be set aside,
//! and the faults in its journal would be skipped.

use std::io;
use std::path::Path;

use crate::error::Error;

/// The format that this build writes. Raise it when an earlier build would misread the store or the
/// journal. A directory without a number has format 1.
const FORMAT: u32 = 1;
/// The name of the file in the data directory.
const NAME: &str = "format";

/// Returns an error unless this build can read the data directory `dir`. Changes nothing, and
/// accepts a directory that does not exist.
pub(crate) fn check_data_format(dir: &Path) -> Result<(), Error> {
    match read(dir)? {
        Some(found) if found > FORMAT => {
            Err(Error::NewerFormat { dir: dir.to_owned(), found, known: FORMAT })
        }
        Some(_) | None => Ok(()),
    }
}

/// Writes this build's number into `dir`. The caller must have opened the store, whose lock keeps
/// other processes out.
pub(crate) fn record(dir: &Path) -> Result<(), Error> {
    if read(dir)? == Some(FORMAT) {
        return Ok(());
    }
    probity_rpc::enrol::write(&dir.join(NAME), &format!("{FORMAT}\n"), 0o600)
        .map_err(|error| Error::DataDir { dir: dir.to_owned(), source: io::Error::other(error) })
}

fn read(dir: &Path) -> Result<Option<u32>, Error> {
    let path = dir.join(NAME);
    let bytes = match std::fs::read(&path) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(source) => return Err(Error::DataDir { dir: dir.to_owned(), source }),
    };
    let number = String::from_utf8_lossy(&bytes).trim().parse();
    number.map(Some).map_err(|_| Error::InvalidFormat { path, known: FORMAT })
}
