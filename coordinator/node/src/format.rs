//! The format number of a coordinator's data directory, and the copy that precedes a migration.
//!
//! The number is in a text file of its own. So every later release can read it, whatever becomes of
//! the other files, and even while a coordinator has them locked. Formats 1 and 2 lack the file.
//!
//! A migration has three steps, and a start after a crash repeats the unfinished ones:
//!
//! 1. The store is copied, and the copy gets its final name when it is complete.
//! 2. The new number is written. The store is untouched until then.
//! 3. The replica converts the files in transactions (`replica/src/store/migrations/`).

use std::fs::{self, File};
use std::io::{self, Write};
use std::ops::Bound;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use probity_replica::LOG_FILE_NAMES;
use probity_server::private_dir;
use redb::StorageBackend;
use redb::backends::FileBackend;

use crate::history_files::HISTORY_DIR;

/// The format of the data directories that this build writes.
pub const STORE_FORMAT: u32 = 9;
/// The database in a data directory.
pub const STATE_FILE: &str = "coordinator.redb";
const FORMAT_FILE: &str = "format";

/// Why a data directory cannot be brought to the format of this build. Its store is left as it is.
#[derive(Debug, thiserror::Error)]
pub enum FormatError {
    /// A newer release has written the directory.
    #[error(
        "the data directory {} has store format {found}, and this build reads up to format \
         {STORE_FORMAT}: a newer release of Probity wrote it. Keep the data, and start that \
         release or a later one",
        dir.display()
    )]
    Newer {
        /// The data directory.
        dir: PathBuf,
        /// Its format.
        found: u32,
    },
    /// The file with the format number holds something else.
    #[error(
        "invalid store format {text:?} in {}: expected a number, such as {STORE_FORMAT}",
        path.display()
    )]
    Invalid {
        /// The file.
        path: PathBuf,
        /// The beginning of its content.
        text: String,
    },
    /// Another process uses the directory.
    #[error("the data directory {} is in use by another process", .0.display())]
    InUse(PathBuf),
    /// The copy for the earlier release cannot be made, for example because the disk is full.
    #[error(
        "cannot copy the store to {} before its migration, which needs {bytes} free bytes; the \
         store is unchanged, and the earlier release can still open it",
        copy.display()
    )]
    Copy {
        /// The directory of the copy.
        copy: PathBuf,
        /// The size of the store's files.
        bytes: u64,
        /// The system's error.
        #[source]
        source: io::Error,
    },
    /// A file cannot be read or written.
    #[error("cannot use {}", path.display())]
    Io {
        /// The file.
        path: PathBuf,
        /// The system's error.
        #[source]
        source: io::Error,
    },
}

/// Returns the format of a data directory, or `None` if it has no store yet. Fails if the format is
/// newer than this build's. Changes nothing.
pub fn check(dir: &Path) -> Result<Option<u32>, FormatError> {
    let path = dir.join(FORMAT_FILE);
    let text = match fs::read(&path) {
        Ok(bytes) => String::from_utf8_lossy(&bytes[..bytes.len().min(32)]).trim().to_owned(),
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(unmarked_format(dir)),
        Err(source) => return Err(FormatError::Io { path, source }),
    };
    match text.parse() {
        Ok(found) if found > STORE_FORMAT => Err(FormatError::Newer { dir: dir.to_owned(), found }),
        Ok(found) => Ok(Some(found)),
        Err(_) => Err(FormatError::Invalid { path, text }),
    }
}

/// Format 2 moved the Raft log from the database to two files.
fn unmarked_format(dir: &Path) -> Option<u32> {
    let has_log_files = size(&dir.join(LOG_FILE_NAMES[0])) > 0;
    dir.join(STATE_FILE).exists().then_some(if has_log_files { 2 } else { 1 })
}

fn size(file: &Path) -> u64 {
    file.metadata().map_or(0, |metadata| metadata.len())
}

/// Marks a data directory with this build's format. If it has the store of an earlier release,
/// first keeps a copy that this release can open. Call this before the store is opened.
///
/// `is_upgraded` tells whether the stored state is already too new for the earlier release,
/// although the directory lacks the number. A copy would be useless then, and must not replace a
/// good one.
pub fn prepare(dir: &Path, is_upgraded: impl FnOnce() -> bool) -> Result<(), FormatError> {
    let Some(from) = check(dir)? else { return mark(dir) };
    if from == STORE_FORMAT {
        return Ok(());
    }
    let _lock = lock(dir)?;
    if is_upgraded() {
        return mark(dir);
    }
    let copy = dir.join(format!("before-format-{STORE_FORMAT}"));
    let bytes = store_files().map(|name| size(&dir.join(name))).sum();
    tracing::info!(from, to = STORE_FORMAT, bytes, "migrating the store: copying it first");
    let unfinished = copy.with_extension("unfinished");
    if let Err(source) = copy_store(dir, &unfinished, &copy) {
        // Give the space back, because the disk may be full.
        let _ = fs::remove_dir_all(&unfinished);
        return Err(FormatError::Copy { copy, bytes, source });
    }
    mark(dir)?;
    tracing::info!(
        from,
        to = STORE_FORMAT,
        copy = %copy.display(),
        "migrating the store: kept a copy that the earlier release can open"
    );
    Ok(())
}

/// Writes this build's format into a data directory.
pub fn mark(dir: &Path) -> Result<(), FormatError> {
    let path = dir.join(FORMAT_FILE);
    let unfinished = path.with_extension("unfinished");
    let write = || {
        let mut options = fs::OpenOptions::new();
        let mut file =
            options.write(true).create(true).truncate(true).mode(0o600).open(&unfinished)?;
        writeln!(file, "{STORE_FORMAT}")?;
        file.sync_all()?;
        fs::rename(&unfinished, &path)?;
        sync(dir)
    };
    write().map_err(|source| FormatError::Io { path: path.clone(), source })
}

/// Takes the lock of the database without opening the database, which would write to it.
fn lock(dir: &Path) -> Result<FileBackend, FormatError> {
    let path = dir.join(STATE_FILE);
    let failed = |source| FormatError::Io { path: path.clone(), source };
    let file = File::options().read(true).write(true).open(&path).map_err(failed)?;
    let file = FileBackend::new(file);
    match file.try_lock_range(Bound::Unbounded, Bound::Unbounded) {
        Ok(true) => Ok(file),
        Ok(false) => Err(FormatError::InUse(dir.to_owned())),
        Err(error) => Err(failed(io::Error::other(error))),
    }
}

fn store_files() -> impl Iterator<Item = &'static str> {
    [STATE_FILE, FORMAT_FILE].into_iter().chain(LOG_FILE_NAMES)
}

/// Copies the store of `dir` to `unfinished`, and renames that to `copy`. An earlier copy is
/// replaced: the earlier release may have worked on the store since.
fn copy_store(dir: &Path, unfinished: &Path, copy: &Path) -> io::Result<()> {
    remove_if_present(unfinished)?;
    private_dir::create(unfinished)?;
    for name in store_files().filter(|name| dir.join(name).exists()) {
        fs::copy(dir.join(name), unfinished.join(name))?;
        sync(&unfinished.join(name))?;
    }
    if dir.join(HISTORY_DIR).is_dir() {
        link_history(&dir.join(HISTORY_DIR), &unfinished.join(HISTORY_DIR))?;
    }
    sync(unfinished)?;
    remove_if_present(copy)?;
    fs::rename(unfinished, copy)?;
    sync(dir)
}

/// A finished history file never changes, so a hard link serves as its copy and needs no space.
fn link_history(from: &Path, to: &Path) -> io::Result<()> {
    private_dir::create(to)?;
    for entry in fs::read_dir(from)? {
        let name = entry?.file_name();
        let (file, link) = (from.join(&name), to.join(&name));
        if file.extension().is_some_and(|e| e == "segment") && fs::hard_link(&file, &link).is_err()
        {
            fs::copy(&file, &link)?;
            sync(&link)?;
        }
    }
    sync(to)
}

fn remove_if_present(dir: &Path) -> io::Result<()> {
    match fs::remove_dir_all(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

fn sync(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn earlier_store(files: &[&str]) -> tempfile::TempDir {
        let dir = tempfile::tempdir().expect("a directory");
        for name in files {
            let path = dir.path().join(name);
            fs::create_dir_all(path.parent().expect("a parent")).expect("created");
            fs::write(path, name).expect("written");
        }
        dir
    }

    const FORMAT_2: [&str; 4] = [STATE_FILE, "raft-0.wal", "raft-1.wal", "history/01.segment"];

    fn assert_copied(dir: &Path, files: &[&str]) {
        let copy = dir.join("before-format-9");
        for name in files {
            assert_eq!(fs::read_to_string(copy.join(name)).expect(name), *name);
        }
        assert!(!copy.join(FORMAT_FILE).exists(), "the copy has the earlier format");
        assert_eq!(check(dir).expect("readable"), Some(STORE_FORMAT));
    }

    #[test]
    fn earlier_store_is_copied_once() {
        for (format, files) in [(1, &FORMAT_2[..1]), (2, &FORMAT_2[..])] {
            let dir = earlier_store(files);
            assert_eq!(check(dir.path()).expect("readable"), Some(format));
            prepare(dir.path(), || false).expect("migrated");
            fs::write(dir.path().join(STATE_FILE), "changed by this release").expect("written");
            prepare(dir.path(), || false).expect("nothing to do");
            assert_copied(dir.path(), files);
        }
    }

    #[test]
    fn copy_keeps_the_number_of_its_format() {
        let dir = earlier_store(&FORMAT_2);
        fs::write(dir.path().join(FORMAT_FILE), "3\n").expect("written");
        prepare(dir.path(), || false).expect("migrated");
        assert_eq!(check(&dir.path().join("before-format-9")).expect("readable"), Some(3));
    }

    #[test]
    fn migration_begins_again_after_a_crash_at_any_step() {
        let remains = [
            "before-format-9.unfinished/coordinator.redb",
            "before-format-9.unfinished/history/01.segment",
            "before-format-9/coordinator.redb",
            "format.unfinished",
        ];
        for left in remains {
            let dir = earlier_store(&[&FORMAT_2[..], &[left]].concat());
            prepare(dir.path(), || false).expect(left);
            assert_copied(dir.path(), &FORMAT_2);
        }
    }

    #[test]
    fn new_directory_gets_the_format_and_no_copy() {
        let dir = earlier_store(&[]);
        prepare(dir.path(), || false).expect("marked");
        let names: Vec<_> =
            fs::read_dir(&dir).expect("listed").flatten().map(|e| e.file_name()).collect();
        assert_eq!(names, [FORMAT_FILE]);
    }

    #[test]
    fn store_of_a_running_coordinator_is_not_copied() {
        let dir = earlier_store(&[]);
        let _open = redb::Database::create(dir.path().join(STATE_FILE)).expect("created");
        assert!(matches!(prepare(dir.path(), || false), Err(FormatError::InUse(_))));
        assert_eq!(check(dir.path()).expect("readable"), Some(1));
    }

    #[test]
    fn newer_format_is_refused_without_advice_to_delete() {
        let dir = earlier_store(&FORMAT_2);
        fs::write(dir.path().join(FORMAT_FILE), "99\n").expect("written");
        let said = prepare(dir.path(), || false).expect_err("too new").to_string();
        assert!(said.contains("has store format 99") && said.contains("Keep the data"), "{said}");
        assert_eq!(fs::read_to_string(dir.path().join(FORMAT_FILE)).expect("read"), "99\n");
    }
}
