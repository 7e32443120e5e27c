//! Lets commands find the `up` that runs in their directory.
//!
//! `up` writes its address and the place of its admin's certificate into its data directory, and
//! locks that file while it runs. So a file that is left over or copied leads no command astray.
//! Two more such files list the folders of `up` for `add`, and all its files for `backup`.

use std::collections::BTreeMap;
use std::fs::{File, TryLockError};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use probity_coordinator::complete_backup::Contents;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

const FILE: &str = "up.lock";
const FILE_OF_PATHS: &str = "up-files.lock";
const FILE_OF_CONTENTS: &str = "up-backup.lock";
/// The largest of the files contains all settings.
const FILE_BYTES_MAX: u64 = 4 << 20;
/// Limit for the entries that are tried as a data directory.
const ENTRIES_MAX: usize = 200;

/// How to reach an `up` as its admin.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct LocalUp {
    pub(crate) server: String,
    pub(crate) tls_dir: PathBuf,
}

impl LocalUp {
    /// Commands find this `up` until the returned file is dropped.
    pub(crate) fn announce(mut self, data_dir: &Path) -> std::io::Result<File> {
        self.tls_dir = std::path::absolute(&self.tls_dir)?;
        announce(&self, &data_dir.join(FILE))
    }

    pub(crate) fn find() -> Option<LocalUp> {
        find(FILE)
    }
}

/// The absolute paths that an `up` reads.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct LocalFiles {
    pub(crate) paths: Vec<PathBuf>,
    pub(crate) secrets_dir: PathBuf,
    /// The zone of its probers. The demo has several.
    pub(crate) zone: Option<String>,
    /// Where `add` leaves its requests.
    pub(crate) data_dir: PathBuf,
    /// Whether the only path is the default folder, which may also have files of other tools.
    pub(crate) is_default: bool,
    /// The values of `--set`.
    pub(crate) parameters: BTreeMap<String, String>,
}

impl LocalFiles {
    /// `add` finds the paths until the returned file is dropped.
    pub(crate) fn announce(&self, data_dir: &Path) -> std::io::Result<File> {
        announce(self, &data_dir.join(FILE_OF_PATHS))
    }

    pub(crate) fn find() -> Option<LocalFiles> {
        find(FILE_OF_PATHS)
    }

    pub(crate) fn follows(&self, dir: &Path) -> bool {
        let mut paths = self.paths.iter().flat_map(|path| path.canonicalize());
        dir.canonicalize().is_ok_and(|dir| paths.any(|path| dir.starts_with(path)))
    }
}

/// Where the state and the files of an `up` are.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct LocalBackup {
    pub(crate) server: String,
    pub(crate) tls_dir: Option<PathBuf>,
    pub(crate) contents: Contents,
}

impl LocalBackup {
    pub(crate) fn announce(&self, data_dir: &Path) -> std::io::Result<File> {
        announce(self, &data_dir.join(FILE_OF_CONTENTS))
    }

    pub(crate) fn find(data_dir: Option<&Path>) -> Option<LocalBackup> {
        let Some(dir) = data_dir else { return find(FILE_OF_CONTENTS) };
        let path = dir.join(FILE_OF_CONTENTS);
        // A service's user must not choose which files root reads.
        if path.symlink_metadata().ok()?.uid() != nix::unistd::geteuid().as_raw() {
            return None;
        }
        read_locked(&path)
    }
}

/// The places in which an `up` of this directory may have its data.
pub(crate) fn possible_data_dirs() -> impl Iterator<Item = PathBuf> {
    let entries = std::fs::read_dir(".").into_iter().flatten().flatten().take(ENTRIES_MAX);
    entries.map(|entry| entry.path()).chain([".".into()])
}

fn announce(facts: &impl Serialize, path: &Path) -> std::io::Result<File> {
    probity_rpc::enrol::write(path, &serde_json::to_string(facts)?, 0o600)
        .map_err(std::io::Error::other)?;
    let file = File::options().write(true).open(path)?;
    file.lock()?;
    Ok(file)
}

/// Looks in `probity-data` and in the current directory, and then for the only other data directory
/// in it.
fn find<T: DeserializeOwned>(name: &str) -> Option<T> {
    if let Some(usual) = ["probity-data", "."].iter().find_map(|dir| read(Path::new(dir), name)) {
        return Some(usual);
    }
    let entries = std::fs::read_dir(".").ok()?.flatten().take(ENTRIES_MAX);
    let mut found = entries.filter_map(|entry| read(&entry.path(), name));
    let first = found.next();
    if found.next().is_some() { None } else { first }
}

fn read<T: DeserializeOwned>(data_dir: &Path, name: &str) -> Option<T> {
    let path = data_dir.join(name);
    // In a shared directory such as /tmp, another user must not attract the commands.
    let trusted = [nix::unistd::geteuid().as_raw(), Path::new(".").metadata().ok()?.uid()];
    let is_trusted =
        |path: &Path| path.symlink_metadata().is_ok_and(|m| trusted.contains(&m.uid()));
    if !path.is_file() || !is_trusted(data_dir) || !is_trusted(&path) {
        return None;
    }
    read_locked(&path)
}

fn read_locked<T: DeserializeOwned>(path: &Path) -> Option<T> {
    let file = File::open(path).ok()?;
    let Err(TryLockError::WouldBlock) = file.try_lock_shared() else { return None };
    serde_json::from_str(&probity_input::text::read(file, FILE_BYTES_MAX).ok()?).ok()
}
