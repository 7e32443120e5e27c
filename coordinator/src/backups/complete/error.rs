//! The errors of complete backups. No message repeats a key, because it could be a private one.

use std::io;
use std::path::{Path, PathBuf};

use crate::backups::file::FileError;

/// Why a complete backup could not be written or read.
#[derive(Debug, thiserror::Error)]
pub enum ArchiveError {
    /// A file cannot be used, or the state is invalid.
    #[error(transparent)]
    File(#[from] FileError),
    /// The public key with this number, counted from 1, is invalid.
    #[error("key {0} is not a public key: expected age1..., as `age-keygen -y KEY_FILE` prints it")]
    PublicKey(usize),
    /// The public keys cannot be combined.
    #[error("expected one or more public keys, either all post-quantum or all classic")]
    MixedKeys,
    /// The file with the private key is unusable.
    #[error("cannot read {} as a key file of `age-keygen`", .0.display())]
    Identity(PathBuf, #[source] io::Error),
    /// The backup was encrypted to other keys.
    #[error("no key in {} opens this backup: use the private key of its encryptTo", .0.display())]
    WrongKey(PathBuf),
    /// The file is not an intact backup.
    #[error("the backup is truncated, damaged or not from Probity ({0}); use another copy")]
    Damaged(String),
    /// A newer release has written the backup.
    #[error("the backup has format {0}: restore it with a newer release of Probity")]
    Newer(u64),
    /// This file exceeds a limit.
    #[error(
        "{} exceeds the limits of a complete backup: 16 GiB of state, and 100,000 other files \
         with 256 MiB in total; move unrelated files out of the server's folders",
        .0.display()
    )]
    TooLarge(PathBuf),
}

pub(super) fn unusable(path: &Path, source: io::Error) -> ArchiveError {
    FileError::Io { path: path.to_owned(), source }.into()
}

pub(super) fn damaged(cause: impl ToString) -> ArchiveError {
    ArchiveError::Damaged(cause.to_string())
}
