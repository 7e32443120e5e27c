//! Remembers which uses of secrets a host has permitted.
//!
//! These uses continue while an `.allow` file is invalid, also after a restart. A server keeps them
//! in a file of its data directory. That file has only digests, and losing it permits nothing.

use std::collections::HashSet;
use std::hash::{Hash, Hasher};
use std::path::{Path, PathBuf};

use ring::digest::{Context, SHA256};

use crate::allow_file::SecretUse;

const FILE: &str = "permitted-uses";
/// Limits the memory and the file. A host has at most a few uses for each of its checks.
const USES_MAX: usize = 200_000;

/// Identifies a use. A user cannot construct another use with the same digest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct UseDigest(u128);

impl UseDigest {
    pub(crate) fn of(asked: &SecretUse<'_>) -> UseDigest {
        let mut hasher = Sha256(Context::new(&SHA256));
        asked.hash(&mut hasher);
        UseDigest(hasher.start())
    }
}

struct Sha256(Context);

impl Sha256 {
    fn start(&self) -> u128 {
        let digest = self.0.clone().finish();
        u128::from_be_bytes(*digest.as_ref().first_chunk().expect("SHA-256 has 32 bytes"))
    }
}

impl Hasher for Sha256 {
    fn write(&mut self, bytes: &[u8]) {
        self.0.update(bytes);
    }

    fn finish(&self) -> u64 {
        self.start() as u64
    }
}

/// The uses that a valid file, or the lack of one, has permitted last.
#[derive(Debug, Default)]
pub(crate) struct PermittedUses {
    uses: HashSet<UseDigest>,
    /// `None` for a command, which keeps nothing.
    file: Option<PathBuf>,
    is_changed: bool,
}

impl PermittedUses {
    /// Reads the uses that an earlier process has kept in this directory.
    pub(crate) fn open(data_dir: &Path) -> PermittedUses {
        let file = data_dir.join(FILE);
        let text = std::fs::read_to_string(&file).unwrap_or_default();
        let digests = text.lines().flat_map(|line| u128::from_str_radix(line, 16));
        let uses = digests.take(USES_MAX).map(UseDigest).collect();
        PermittedUses { uses, file: Some(file), is_changed: false }
    }

    pub(crate) fn contains(&self, digest: UseDigest) -> bool {
        self.uses.contains(&digest)
    }

    pub(crate) fn insert(&mut self, digest: UseDigest) {
        if self.uses.len() >= USES_MAX && !self.contains(digest) {
            // The present uses return with their next runs.
            self.uses.clear();
        }
        self.is_changed |= self.uses.insert(digest);
    }

    pub(crate) fn remove(&mut self, digest: UseDigest) {
        self.is_changed |= self.uses.remove(&digest);
    }

    /// Returns the file and its new text, if that has changed since the last call.
    pub(crate) fn take_change(&mut self) -> Option<(PathBuf, String)> {
        if !std::mem::take(&mut self.is_changed) {
            return None;
        }
        let lines = self.uses.iter().map(|UseDigest(digest)| format!("{digest:032x}\n"));
        Some((self.file.clone()?, Vec::from_iter(lines).concat()))
    }

    /// Makes the next call of [`PermittedUses::take_change`] return the text again.
    pub(crate) fn note_failed_write(&mut self) {
        self.is_changed = true;
    }
}
