//! Opens the prober's database file, and checks the whole file for damage. A damaged file is
//! renamed, and a new one replaces it.
//!
//! The prober then continues, because new results matter more than the lost ones. The coordinators
//! know which runs were planned, so lost results count as missed (rule R1).

use std::fs::OpenOptions;
use std::io;
use std::ops::Bound;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use probity_server::{panics, preflight, private_dir};
use probity_session::{Config, OldCopy, Session, StoreError};
use redb::backends::FileBackend;
use redb::{Database, DatabaseError, StorageBackend, StorageError};

use crate::error::Error;
use crate::store::data_format::{self, check_data_format};

/// The name of the file in the data directory.
const NAME: &str = "prober.redb";
/// The name that a damaged file is renamed to. The rename overwrites an earlier damaged file, so
/// that damaged files cannot fill the disk.
const DAMAGED: &str = "prober.redb.damaged";
/// Size of redb's page cache. The session has its state in memory, and reads the file only once.
const CACHE_BYTES: usize = 512 << 10;

/// Opens the store in `dir`, and restores the session that an earlier prober process saved there.
/// Starts a new session if the store has none.
pub(crate) fn open(dir: &Path, config: &Config, now_us: i64) -> Result<Session, Error> {
    private_dir::create(dir).map_err(|source| Error::DataDir { dir: dir.to_owned(), source })?;
    check_data_format(dir)?;
    let open = || -> Result<Session, Error> {
        let after_damage = dir.join(DAMAGED).exists();
        // redb checks every page, but may still panic on a corrupt file. So a panic counts as
        // damage too.
        let opened = panics::expected(|| {
            let (db, config) = (open_file(dir)?, config.clone());
            Ok(if after_damage {
                Session::open_after_damage(db, config, now_us)?
            } else {
                Session::open(db, config, now_us)?
            })
        });
        opened.unwrap_or_else(|| {
            Err(StoreError::Damaged("redb could not read its pages".to_owned()).into())
        })
    };
    let session = match open() {
        Err(error) if is_damage(&error) => {
            set_aside(dir, &crate::failure::error_with_causes(&error))?;
            open()
        }
        opened => opened,
    }?;
    data_format::record(dir)?;
    Ok(session)
}

/// Checks that a prober could open the store in `dir`, and returns whether a prober has it open.
/// The content does not matter, because a prober replaces a damaged store.
pub(crate) fn check(dir: &Path) -> Result<bool, Error> {
    preflight::check_directory(dir)
        .map_err(|source| Error::DataDir { dir: dir.to_owned(), source })?;
    check_data_format(dir)?;
    let path = dir.join(NAME);
    let is_locked = || -> Result<bool, DatabaseError> {
        let Some(file) = preflight::open_existing(&path)? else { return Ok(false) };
        let found = FileBackend::new(file).query_lock_range(Bound::Unbounded, Bound::Unbounded);
        Ok(found.map_err(io::Error::other)?)
    };
    is_locked().map_err(|source| Error::Open { path: path.clone(), source })
}

/// Replaces the store's file with an empty one, after damage was found while it was in use.
pub(crate) fn replace(dir: &Path, damage: &StoreError) -> Result<Database, Error> {
    set_aside(dir, &crate::failure::error_with_causes(damage))?;
    open_file(dir)
}

/// Logs that the prober and the coordinators disagree on which rows were reported. This happens
/// when one side was restored from a backup. The prober has already recovered by starting a new
/// spool, which numbers its rows from 1 again.
pub(crate) fn log_old_copy(old: &OldCopy) {
    tracing::error!(
        spool = old.spool_id,
        committed = Some(old.committed).filter(|n| *n < u64::MAX),
        known_committed = old.known.0,
        known_sent = old.known.1,
        "the store does not match what the coordinators have: the data directory is an older copy, \
         or the coordinators were restored from one; started a new spool; results that were only \
         in the overwritten data are lost and count as missed"
    );
}

fn is_damage(error: &Error) -> bool {
    match error {
        Error::Store(e) => e.is_damage(),
        // The file does not begin with the header of redb.
        Error::Open { source: DatabaseError::Storage(StorageError::Io(e)), .. } => {
            matches!(e.kind(), io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof)
        }
        Error::Open { source, .. } => {
            matches!(source, DatabaseError::Storage(StorageError::Corrupted(_)))
        }
        Error::DataDir { .. }
        | Error::InUse(_)
        | Error::NewerFormat { .. }
        | Error::InvalidFormat { .. }
        | Error::Engine(_)
        | Error::Listen { .. }
        | Error::Tls(_)
        | Error::Blackbox(_)
        | Error::Host(_) => false,
    }
}

fn set_aside(dir: &Path, error: &str) -> Result<(), Error> {
    let (path, aside) = (dir.join(NAME), dir.join(DAMAGED));
    std::fs::rename(&path, &aside)
        .map_err(|source| Error::DataDir { dir: dir.to_owned(), source })?;
    tracing::error!(
        file = %path.display(),
        renamed_to = %aside.display(),
        error,
        "renamed the damaged store and started a new one; results that no coordinator had \
         acknowledged are lost and count as missed; check the disk, then delete the renamed file"
    );
    Ok(())
}

fn open_file(dir: &Path) -> Result<Database, Error> {
    let path = dir.join(NAME);
    let mut builder = Database::builder();
    builder.set_check_integrity_on_open(true).set_cache_size(CACHE_BYTES);
    let opened = make_whole(&path).and_then(|()| builder.create(&path));
    opened.map_err(|source| match source {
        DatabaseError::DatabaseAlreadyOpen => Error::InUse(dir.to_owned()),
        source => Error::Open { path, source },
    })
}

/// Creates the store's file if it does not exist. The file is created under a temporary name and
/// then renamed, so that an interrupted creation does not leave a store that looks damaged.
fn make_whole(path: &PathBuf) -> Result<(), DatabaseError> {
    if path.exists() {
        return Ok(());
    }
    let unfinished = path.with_extension("redb.new");
    match std::fs::remove_file(&unfinished) {
        Err(e) if e.kind() != io::ErrorKind::NotFound => return Err(e.into()),
        _ => {}
    }
    // Create the file here, because redb would make it readable for every user of the host. redb
    // accepts an empty file.
    OpenOptions::new().write(true).create_new(true).mode(0o600).open(&unfinished)?;
    drop(Database::create(&unfinished)?);
    std::fs::rename(&unfinished, path)?;
    path.parent().map_or(Ok(()), |dir| std::fs::File::open(dir)?.sync_all())?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use probity_proto::v1::*;
    use probity_session::RunDone;

    use super::*;

    const SECOND: i64 = 1_000_000;
    const PAGE_BYTES: usize = 4_096;

    fn config(new_spool_id: &str) -> Config {
        Config {
            prober: "p".to_owned(),
            new_spool_id: new_spool_id.to_owned(),
            spool_bytes_max: 1 << 30,
            flush_us: 10_000_000,
            unsteady_flush_us: 200_000,
            ahead_us: 0,
        }
    }

    #[test]
    fn new_store_is_readable_only_by_its_owner() {
        let host = tempfile::tempdir().expect("a directory");
        let dir = host.path().join("data");
        drop(open(&dir, &config("new"), 0).expect("opens"));
        let mode = |path: &Path| path.metadata().expect("it exists").permissions().mode() & 0o777;
        assert_eq!((mode(&dir), mode(&dir.join(NAME))), (0o700, 0o600));
    }

    /// Returns the bytes of a store file that contains assignments and rows, and was closed
    /// cleanly.
    fn filled() -> Vec<u8> {
        let dir = tempfile::tempdir().expect("a directory");
        let mut session = open(dir.path(), &config("old"), 0).expect("opens");
        let assignment = |id| AssignmentSpec {
            id,
            check: format!("default/check-{id}"),
            interval_us: 1_000_000,
            ..AssignmentSpec::default()
        };
        let assignments = (1..=100).map(assignment).collect();
        let set = DesiredSet { revision: 1, fence: 1, assignments, ..DesiredSet::default() };
        session.on_desired(set, 0);
        for s in 1..=5 {
            for start in session.due(s * SECOND) {
                let message = "connection refused".to_owned();
                let reason = Reason::ConnectRefused;
                let done = RunDone { reason, message, started_at_us: 1, ..RunDone::default() };
                session.on_run_done(start.assignment, start.n, done, s * SECOND);
            }
            session.close_everything(s * SECOND);
            session.commit().expect("stored");
        }
        drop(session);
        std::fs::read(dir.path().join(NAME)).expect("the file")
    }

    /// Writes `bytes` to a store file, and opens the store. Returns the spool's id, and whether the
    /// prober set the file aside as damaged.
    fn opened(bytes: &[u8]) -> (String, bool) {
        let dir = tempfile::tempdir().expect("a directory");
        std::fs::write(dir.path().join(NAME), bytes).expect("written");
        let mut session = open(dir.path(), &config("new"), 100 * SECOND)
            .expect("a session in spite of the damage");
        session.close_everything(101 * SECOND);
        session.commit().expect("a new store can be written to");
        let aside = dir.path().join(DAMAGED);
        if aside.exists() {
            assert_eq!(
                std::fs::read(aside).expect("read").len(),
                bytes.len(),
                "the renamed file is complete"
            );
            return (session.spool_id().to_owned(), true);
        }
        (session.spool_id().to_owned(), false)
    }

    #[test]
    fn file_with_a_damaged_page_is_replaced_if_the_page_is_used() {
        let whole = filled();
        let pages = whole.len() / PAGE_BYTES;
        assert_eq!(opened(&whole), ("old".to_owned(), false), "an undamaged file stays");
        let mut set_aside = 0;
        for page in 0..pages {
            let range = page * PAGE_BYTES..(page + 1) * PAGE_BYTES;
            if whole[range.clone()].iter().all(|b| *b == 0) {
                continue;
            }
            let mut damaged = whole.clone();
            damaged[range].fill(0);
            match opened(&damaged) {
                (spool, true) => {
                    assert_eq!(spool, "new", "page {page}");
                    set_aside += 1;
                }
                (spool, false) => {
                    assert_eq!(spool, "old", "page {page} is unused, so the store must open")
                }
            }
        }
        assert!(set_aside >= 10, "only {set_aside} of {pages} damaged pages were noticed");
    }

    #[test]
    fn truncated_or_foreign_file_is_replaced() {
        let whole = filled();
        for bytes in [&whole[..whole.len() / 2], &whole[..100], b"not a redb file"] {
            assert_eq!(opened(bytes), ("new".to_owned(), true), "{} bytes", bytes.len());
        }
    }

    /// Gives the session a desired set with one fault. Returns how many orders the session then has
    /// for the fault engine, and the fault states that the session reports.
    fn order_fault(session: &mut Session, fault_id: &str) -> (usize, Vec<FaultState>) {
        let fault = FaultWish {
            fault_id: fault_id.to_owned(),
            spec: Some(FaultSpec::default()),
            wanted: true,
            fence: 7,
            not_after_us: 1_000 * SECOND,
            ..FaultWish::default()
        };
        let set = DesiredSet {
            revision: 5,
            fence: 7,
            faults: vec![fault],
            lease_us: 15_000_000,
            ..DesiredSet::default()
        };
        session.on_desired(set, 100 * SECOND);
        session.commit().expect("stored");
        let orders = session.fault_actions(100 * SECOND).len();
        let reports = std::iter::from_fn(|| session.next_fault_report());
        (orders, reports.map(|report| report.state()).collect())
    }

    #[test]
    fn fault_of_a_damaged_store_does_not_start_again() {
        let dir = tempfile::tempdir().expect("a directory");
        let reopen = || open(dir.path(), &config("new"), 100 * SECOND).expect("opens");
        assert_eq!(order_fault(&mut reopen(), "f"), (1, vec![]), "the fault starts");
        std::fs::write(dir.path().join(NAME), b"damaged").expect("written");

        // The process ends before it has its first desired set.
        drop(reopen());
        let mut session = reopen();

        assert_eq!(order_fault(&mut session, "f"), (0, vec![FaultState::Unknown]));
        assert_eq!(order_fault(&mut session, "g").0, 1, "a new fault starts");
        drop(session);
        assert_eq!(order_fault(&mut reopen(), "h").0, 1, "only the first desired set is doubted");
    }

    #[test]
    fn store_without_a_format_number_opens_and_gets_one() {
        let dir = tempfile::tempdir().expect("a directory");
        std::fs::write(dir.path().join(NAME), filled()).expect("written");

        let session = open(dir.path(), &config("new"), 0).expect("opens");

        assert_eq!(session.spool_id(), "old");
        assert_eq!(std::fs::read_to_string(dir.path().join("format")).expect("a file"), "1\n");
    }

    #[test]
    fn store_of_an_unknown_format_is_refused_and_left_alone() {
        let newer = "has format 2, but this build reads formats up to 1: start a newer build";
        for (format, expected) in [("2\n", newer), ("two", "format does not contain a number")] {
            let dir = tempfile::tempdir().expect("a directory");
            let files = [("format", format), (NAME, "what a later redb writes")];
            for (name, text) in files {
                std::fs::write(dir.path().join(name), text).expect("written");
            }

            let said = open(dir.path(), &config("new"), 0).expect_err(format).to_string();

            assert!(said.contains(expected), "{said}");
            assert!(!said.contains("delete") && !said.contains("damaged"), "{said}");
            for (name, text) in files {
                assert_eq!(std::fs::read_to_string(dir.path().join(name)).expect(name), text);
            }
        }
    }

    #[test]
    fn file_in_use_is_left_alone() {
        let dir = tempfile::tempdir().expect("a directory");
        let _first = open(dir.path(), &config("first"), 0).expect("opens");
        let second = open(dir.path(), &config("second"), 0);
        assert!(matches!(second, Err(Error::InUse(_))), "{second:?}");
        assert!(!dir.path().join(DAMAGED).exists());
    }
}
