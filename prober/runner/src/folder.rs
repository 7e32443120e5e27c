//! The temporary folder of a runner, which contains those of its runs.
//!
//! The runner and its cells hold shared locks on it. A janitor process waits for the exclusive
//! lock, and then removes the folder. If the janitor was killed too, the next runner does that.

use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use crate::helper::Role;

const PREFIX: &str = "probity-runs.";

pub(crate) struct Folder {
    pub path: PathBuf,
    _lock: File,
}

impl Folder {
    pub(crate) fn create() -> io::Result<Folder> {
        let parent = std::env::temp_dir().canonicalize()?;
        sweep(&parent);
        let mut builder = tempfile::Builder::new();
        builder.prefix(PREFIX).permissions(Permissions::from_mode(0o700));
        // Another runner can sweep the new folder before it is locked.
        for _ in 0..5 {
            let path = builder.tempdir_in(&parent)?.keep();
            if let Ok(lock) = hold(&path)
                && path.exists()
            {
                tokio::process::Command::from(Role::Janitor(path.clone()).command()?).spawn()?;
                return Ok(Folder { path, _lock: lock });
            }
        }
        Err(io::Error::other("the file system does not lock folders"))
    }
}

/// Keeps a runner's folder until the result is dropped.
pub(crate) fn hold(path: &Path) -> io::Result<File> {
    let folder = File::open(path)?;
    folder.lock_shared()?;
    Ok(folder)
}

pub(crate) fn remove_when_unused(path: &Path) -> io::Result<()> {
    let folder = File::open(path)?;
    folder.lock()?;
    remove(path)
}

fn sweep(parent: &Path) {
    let user = nix::unistd::geteuid().as_raw();
    for entry in parent.read_dir().into_iter().flatten().flatten() {
        if entry.file_name().to_string_lossy().starts_with(PREFIX)
            && entry.metadata().is_ok_and(|found| found.is_dir() && found.uid() == user)
            && let Ok(folder) = File::open(entry.path())
            && folder.try_lock().is_ok()
            && let Err(error) = remove(&entry.path())
        {
            tracing::warn!(path = ?entry.path(), %error, "could not remove an old folder of runs");
        }
    }
}

/// Removes a folder, even if a run has made parts of it read-only.
pub(crate) fn remove(path: &Path) -> io::Result<()> {
    if fs::remove_dir_all(path).is_ok() || !path.exists() {
        return Ok(());
    }
    let mut paths = vec![path.to_owned()];
    while let Some(next) = paths.pop() {
        if next.symlink_metadata()?.is_dir() {
            fs::set_permissions(&next, Permissions::from_mode(0o700))?;
            paths.extend(next.read_dir()?.flatten().map(|entry| entry.path()));
        }
    }
    fs::remove_dir_all(path)
}
