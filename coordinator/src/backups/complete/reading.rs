//! Verifies and unpacks a complete backup.
//!
//! Anyone with the public key can make such a file, so its entries are untrusted. Only plain files
//! and directories of the layout are accepted, and their modes and owners are ignored.

use std::cell::Cell;
use std::fs::{DirBuilder, File};
use std::io::{self, BufReader, Read};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Component, Path};

use age::stream::StreamReader;
use age::{DecryptError, Decryptor, Identity, IdentityFile};
use serde_json::Value;
use tar::EntryType;

use super::contents::{FORMAT, Manifest, Usage, layout};
use super::error::{ArchiveError, damaged, unusable};
use crate::backups::file::{ENCRYPTED_MAGIC, read_from};

/// The limit for the bytes between two entries, because tar reads long names into memory.
const HEADER_BYTES_MAX: u64 = 64 << 10;
/// The limit for the manifest, which is parsed in memory.
const MANIFEST_BYTES_MAX: u64 = 4 << 20;

/// Whether the file begins like a complete backup.
pub fn is_encrypted(path: &Path) -> bool {
    let mut start = [0; ENCRYPTED_MAGIC.len()];
    let read = File::open(path).and_then(|mut file| file.read_exact(&mut start));
    read.is_ok() && start == ENCRYPTED_MAGIC
}

/// Verifies the whole backup with the private key in the file `identity`. Writes nothing.
pub fn check(path: &Path, identity: &Path) -> Result<Manifest, ArchiveError> {
    read_entries(path, identity, |name, _, content| {
        if name == Path::new(layout::STATE) {
            read_from(path, content, |_| Ok(()))?;
        }
        Ok(())
    })
}

/// Writes the files into the empty directory `dir`. After an error, the caller must empty it again.
pub fn unpack(path: &Path, identity: &Path, dir: &Path) -> Result<Manifest, ArchiveError> {
    read_entries(path, identity, |name, kind, content| {
        let target = dir.join(name);
        create_entry(&target, kind, content).map_err(|e| unusable(&target, e))
    })
}

fn create_entry(path: &Path, kind: EntryType, content: &mut dyn Read) -> io::Result<()> {
    let dir = if kind.is_dir() { path } else { path.parent().unwrap_or(path) };
    DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
    if kind.is_dir() {
        return Ok(());
    }
    let mut file = File::options().write(true).create_new(true).mode(0o600).open(path)?;
    io::copy(content, &mut file)?;
    file.sync_all()
}

fn decrypt(path: &Path, identity: &Path) -> Result<StreamReader<BufReader<File>>, ArchiveError> {
    let keys = File::open(identity).map(BufReader::new).and_then(IdentityFile::from_buffer);
    let keys = keys.map_err(|e| ArchiveError::Identity(identity.to_owned(), e))?;
    let failed = |error: DecryptError| match error {
        DecryptError::NoMatchingKeys => ArchiveError::WrongKey(identity.to_owned()),
        other => damaged(other),
    };
    let keys = keys.into_identities().map_err(failed)?;
    let file = BufReader::new(File::open(path).map_err(|e| unusable(path, e))?);
    let decryptor = Decryptor::new_buffered(file).map_err(failed)?;
    decryptor.decrypt(keys.iter().map(|key| key.as_ref() as &dyn Identity)).map_err(failed)
}

/// What the reader of the entries shares with the stream that tar owns.
#[derive(Default)]
struct Progress {
    bytes_allowed: Cell<u64>,
    /// Distinguishes a damaged backup from a failed write of its content.
    error: Cell<Option<ArchiveError>>,
}

struct LimitedStream<'a> {
    inner: StreamReader<BufReader<File>>,
    progress: &'a Progress,
}

impl Read for LimitedStream<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let Progress { bytes_allowed, error } = self.progress;
        let count = self.inner.read(buffer).inspect_err(|e| error.set(Some(damaged(e))))?;
        let left = bytes_allowed.get().checked_sub(count as u64);
        bytes_allowed.set(left.ok_or_else(|| io::Error::other("a header is too long"))?);
        Ok(count)
    }
}

/// Passes each entry except the manifest to `visit`.
fn read_entries(
    path: &Path,
    identity: &Path,
    mut visit: impl FnMut(&Path, EntryType, &mut dyn Read) -> Result<(), ArchiveError>,
) -> Result<Manifest, ArchiveError> {
    let progress = Progress::default();
    progress.bytes_allowed.set(HEADER_BYTES_MAX);
    let inner = decrypt(path, identity)?;
    let mut archive = tar::Archive::new(LimitedStream { inner, progress: &progress });
    let mut usage = Usage::default();
    let mut manifest = None;
    let mut has_state = false;
    for entry in archive.entries().map_err(damaged)? {
        let mut entry = entry.map_err(damaged)?;
        let name = entry.path().map_err(damaged)?.into_owned();
        let kind = entry.header().entry_type();
        if !is_in_layout(&name, kind) {
            return Err(damaged(format!("unexpected entry {name:?}")));
        }
        usage.count(&name, entry.size())?;
        progress.bytes_allowed.set(entry.size() + HEADER_BYTES_MAX);
        has_state |= name == Path::new(layout::STATE);
        if name == Path::new(layout::MANIFEST) {
            manifest = Some(parse_manifest(&mut entry)?);
        } else {
            visit(&name, kind, &mut entry).map_err(|e| progress.error.take().unwrap_or(e))?;
        }
    }
    // age detects a missing end only when it is read.
    io::copy(&mut archive.into_inner(), &mut io::sink()).map_err(damaged)?;
    if !has_state {
        return Err(damaged("the state is missing"));
    }
    manifest.ok_or_else(|| damaged("the manifest is missing"))
}

fn is_in_layout(name: &Path, kind: EntryType) -> bool {
    if [layout::MANIFEST, layout::STATE].map(Path::new).contains(&name) {
        return kind.is_file();
    }
    let folders = [layout::DATA, layout::RESOURCES, layout::MAIL_TOKENS];
    (kind.is_file() || kind.is_dir())
        && folders.iter().any(|folder| name.starts_with(folder))
        && name.components().all(|part| matches!(part, Component::Normal(_)))
}

fn parse_manifest(content: impl Read) -> Result<Manifest, ArchiveError> {
    let value: Value =
        serde_json::from_reader(content.take(MANIFEST_BYTES_MAX)).map_err(damaged)?;
    if let Some(format) = value["format"].as_u64().filter(|format| *format > FORMAT) {
        return Err(ArchiveError::Newer(format));
    }
    serde_json::from_value(value).map_err(damaged)
}
