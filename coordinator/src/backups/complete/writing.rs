//! Writes a complete backup. Keys and secrets reach the disk only in encrypted form.
//!
//! tar needs the size of an entry before its content. So the state, which can have a gigabyte,
//! first goes to an unnamed file in the same directory.

use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use age::{Encryptor, Recipient};
use tar::{Builder, EntryType, Header};

use super::contents::{Contents, Files, layout};
use super::error::{ArchiveError, unusable};
use crate::backups::file::{Writer, partial_path, publish};

/// A complete backup that is being written. It gets its final name only when it is complete.
pub struct Archive {
    /// Takes the parts of the state.
    pub state: Writer,
    path: PathBuf,
    encryptor: Encryptor,
    files: Files,
}

impl Archive {
    /// Reads the server's files. `path` must not exist.
    pub fn create(path: &Path, contents: &Contents) -> Result<Archive, ArchiveError> {
        Ok(Archive {
            encryptor: encryptor(&contents.encrypt_to)?,
            files: contents.read()?,
            state: Writer::unnamed(path)?,
            path: path.to_owned(),
        })
    }

    /// The size of the files besides the state, with an allowance for their headers.
    pub(crate) fn files_bytes(&self) -> u64 {
        const HEADER_BYTES: u64 = 2_048;
        let sizes = self.files.entries.iter().map(|(_, bytes)| bytes.as_ref().map_or(0, Vec::len));
        sizes.map(|size| size as u64 + HEADER_BYTES).sum()
    }

    /// Verifies the state, and writes the file. Returns its size in bytes.
    pub fn finish(self) -> Result<u64, ArchiveError> {
        let Archive { state, path, encryptor, mut files } = self;
        let (state, state_bytes) = state.into_file()?;
        files.usage.count(Path::new(layout::STATE), state_bytes)?;
        let partial = partial_path(&path);
        let file = File::options().write(true).create_new(true).mode(0o600).open(&partial);
        let file = file.map_err(|e| unusable(&partial, e))?;
        let written = encrypt(&file, encryptor, &files, state.take(state_bytes));
        if let Err(error) = written.and_then(|()| publish(&file, &path)) {
            let _ = std::fs::remove_file(&partial);
            return Err(unusable(&path, error));
        }
        Ok(file.metadata().map_err(|e| unusable(&path, e))?.len())
    }
}

fn encrypt(
    to: &File,
    encryptor: Encryptor,
    files: &Files,
    state: io::Take<File>,
) -> io::Result<()> {
    let mut tar = Builder::new(encryptor.wrap_output(to)?);
    for (name, content) in &files.entries {
        let kind = if content.is_some() { EntryType::Regular } else { EntryType::Directory };
        let bytes = content.as_deref().unwrap_or_default();
        tar.append_data(&mut header(kind, bytes.len() as u64), name, bytes)?;
    }
    tar.append_data(&mut header(EntryType::Regular, state.limit()), layout::STATE, state)?;
    tar.into_inner()?.finish()?;
    Ok(())
}

pub(super) fn header(kind: EntryType, bytes: u64) -> Header {
    let mut header = Header::new_gnu();
    header.set_entry_type(kind);
    header.set_size(bytes);
    header.set_mode(if kind.is_dir() { 0o700 } else { 0o600 });
    header.set_uid(0);
    header.set_gid(0);
    header.set_mtime(jiff::Timestamp::now().as_second().unsigned_abs());
    header
}

/// Parses the public keys.
pub(crate) fn encryptor(keys: &[String]) -> Result<Encryptor, ArchiveError> {
    let mut recipients = Vec::new();
    for (i, key) in keys.iter().enumerate() {
        recipients.push(parse_key(key.trim()).ok_or(ArchiveError::PublicKey(i + 1))?);
    }
    Encryptor::with_recipients(recipients.iter().map(|key| key.as_ref() as _))
        .map_err(|_| ArchiveError::MixedKeys)
}

#[allow(deprecated, reason = "the `age-keygen` of most distributions writes only X25519 keys")]
fn parse_key(text: &str) -> Option<Box<dyn Recipient>> {
    if let Ok(key) = text.parse::<age::pq::Recipient>() {
        return Some(Box::new(key));
    }
    Some(Box::new(text.parse::<age::x25519::Recipient>().ok()?))
}
