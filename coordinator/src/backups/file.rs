//! Writes and reads backup files.
//!
//! A file consists of parts, each with its length and checksum.

use std::fs::{File, OpenOptions};
use std::io::{BufReader, BufWriter, Read, Seek, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use probity_coordinator_node::format::FormatError;
use probity_coordinator_node::history_files::HistoryFiles;
use probity_proto::v1::backup_part::Part;
use probity_proto::v1::{BackupHeader, BackupPart, SegmentData};
use probity_replica::{Backup, BackupError, Checked, Fatal, SegmentFiles};
use prost::Message;

const MAGIC: &[u8] = b"probity backup 1\n";
/// The start of a complete backup.
pub(super) const ENCRYPTED_MAGIC: &[u8] = b"age-encryption";
/// The size limit for one part of a backup file. A file with a larger part is rejected as damaged.
/// A normal part has only about half a MiB.
const PART_BYTES_MAX: usize = 64 * 1024 * 1024;

/// Why a backup file could not be written, read or restored.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    /// The file or directory cannot be read or written.
    #[error("cannot use {}", path.display())]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// The system's error.
        #[source]
        source: std::io::Error,
    },
    /// The file is not a Probity backup, or it is damaged.
    #[error("{}: {what}", path.display())]
    Damaged {
        /// The file.
        path: PathBuf,
        /// What is wrong.
        what: String,
    },
    /// The content of the backup is not valid.
    #[error("{}", path.display())]
    Content {
        /// The backup file.
        path: PathBuf,
        /// The first rule that the content breaks.
        #[source]
        source: BackupError,
    },
    /// The backup file to create exists already, or the data directory for a restore is not empty.
    #[error("{} exists already and was not changed: move it, or use another path", .0.display())]
    Exists(PathBuf),
    /// The format of the new store cannot be written.
    #[error(transparent)]
    Format(#[from] FormatError),
    /// The new store cannot be created.
    #[error("cannot create the store in {}", path.display())]
    Store {
        /// The file of the new store.
        path: PathBuf,
        /// The store's error.
        #[source]
        source: redb::DatabaseError,
    },
}

/// A backup file that is being written. It gets its final name only when it is complete.
#[derive(Debug)]
pub struct Writer {
    path: PathBuf,
    partial: PathBuf,
    file: BufWriter<File>,
    checked: Checked,
    bytes: u64,
}

impl Writer {
    /// Creates the file `path`, which must not exist. Only its owner can read it, because it
    /// contains the whole state of the cluster.
    pub fn create(path: &Path) -> Result<Writer, FileError> {
        if path.exists() {
            return Err(FileError::Exists(path.to_owned()));
        }
        let partial = partial_path(path);
        let io = |source| FileError::Io { path: partial.clone(), source };
        let mut file = BufWriter::new(
            OpenOptions::new()
                .read(true)
                .write(true)
                .create(true)
                .truncate(true)
                .mode(0o600)
                .open(&partial)
                .map_err(io)?,
        );
        file.write_all(MAGIC).map_err(|source| FileError::Io { path: partial.clone(), source })?;
        Ok(Writer {
            path: path.to_owned(),
            partial,
            file,
            checked: Checked::default(),
            bytes: MAGIC.len() as u64,
        })
    }

    /// Like [`Writer::create`], but the file has no name, so not even a crash leaves it behind.
    pub(super) fn unnamed(path: &Path) -> Result<Writer, FileError> {
        let writer = Writer::create(path)?;
        std::fs::remove_file(&writer.partial)
            .map_err(|source| FileError::Io { path: path.to_owned(), source })?;
        Ok(writer)
    }

    /// Checks that the backup is complete. Returns the file for reading, and its size in bytes.
    pub(super) fn into_file(mut self) -> Result<(File, u64), FileError> {
        self.checked
            .whole()
            .map_err(|source| FileError::Content { path: self.path.clone(), source })?;
        let io = |source| FileError::Io { path: self.path.clone(), source };
        // Seeking also flushes the buffer.
        self.file.rewind().map_err(io)?;
        Ok((self.file.get_ref().try_clone().map_err(io)?, self.bytes))
    }

    /// Adds a part that the cluster sent.
    pub fn add_part(&mut self, part: BackupPart) -> Result<(), FileError> {
        let bytes = part.encode_to_vec();
        let io = |source| FileError::Io { path: self.partial.clone(), source };
        self.file.write_all(&(bytes.len() as u32).to_le_bytes()).map_err(io)?;
        self.file.write_all(&crc32c::crc32c(&bytes).to_le_bytes()).map_err(io)?;
        self.file.write_all(&bytes).map_err(io)?;
        self.bytes += 8 + bytes.len() as u64;
        self.checked
            .part(part)
            .map_err(|source| FileError::Content { path: self.path.clone(), source })
    }

    /// How many history files were added, and how many the state lists.
    pub fn history_files(&self) -> (usize, usize) {
        self.checked.history_files()
    }

    /// Checks that the backup is complete, and renames the file to its final name. Returns the
    /// header, the number of rows and the size in bytes.
    pub fn finish(mut self) -> Result<(BackupHeader, u64, u64), FileError> {
        let (header, rows) = self
            .checked
            .whole()
            .map_err(|source| FileError::Content { path: self.path.clone(), source })?;
        let header = header.clone();
        let io = |source| FileError::Io { path: self.path.clone(), source };
        self.file.flush().map_err(io)?;
        publish(self.file.get_ref(), &self.path).map_err(io)?;
        Ok((header, rows, self.bytes))
    }
}

/// Removes an unfinished file, which may have filled the disk.
impl Drop for Writer {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(&self.partial);
    }
}

/// The name of the backup `path` while it is being written.
pub(super) fn partial_path(path: &Path) -> PathBuf {
    let mut name = path.file_name().unwrap_or_default().to_owned();
    name.push(".partial");
    path.with_file_name(name)
}

/// Syncs a partial file, and gives it its final name.
pub(super) fn publish(file: &File, path: &Path) -> std::io::Result<()> {
    file.sync_all()?;
    std::fs::rename(partial_path(path), path)?;
    let dir = path.parent().filter(|p| !p.as_os_str().is_empty()).unwrap_or(Path::new("."));
    File::open(dir)?.sync_all()
}

/// Reads a backup file and checks all of it.
pub fn read(path: &Path) -> Result<Checked, FileError> {
    read_with(path, |_| Ok(()))
}

/// Like [`read`], and passes each history file to `on_segment`.
pub(crate) fn read_with(
    path: &Path,
    on_segment: impl Fn(&SegmentData) -> Result<(), FileError>,
) -> Result<Checked, FileError> {
    let file =
        File::open(path).map_err(|source| FileError::Io { path: path.to_owned(), source })?;
    read_from(path, BufReader::new(file), on_segment)
}

/// Like [`read_with`], for a stream. Errors name `path`.
pub(super) fn read_from(
    path: &Path,
    mut file: impl Read,
    on_segment: impl Fn(&SegmentData) -> Result<(), FileError>,
) -> Result<Checked, FileError> {
    let io = |source| FileError::Io { path: path.to_owned(), source };
    let damaged = |what: String| FileError::Damaged { path: path.to_owned(), what };
    let mut magic = [0; MAGIC.len()];
    let has_magic = file.read_exact(&mut magic).is_ok() && magic == MAGIC;
    if magic.starts_with(ENCRYPTED_MAGIC) {
        return Err(damaged("is encrypted: use `probity restore` with --identity".to_owned()));
    }
    if !has_magic {
        return Err(damaged(
            "is not a Probity backup (`probity cluster backup` writes one)".to_owned(),
        ));
    }
    let mut checked = Checked::default();
    let mut at = MAGIC.len() as u64;
    loop {
        let mut head = [0; 8];
        match file.read(&mut head[..1]).map_err(io)? {
            0 => break,
            _ => file
                .read_exact(&mut head[1..])
                .map_err(|_| damaged(format!("ends in the middle of a part, at byte {at}")))?,
        }
        let length = u32::from_le_bytes([head[0], head[1], head[2], head[3]]) as usize;
        let crc = u32::from_le_bytes([head[4], head[5], head[6], head[7]]);
        if length > PART_BYTES_MAX {
            return Err(damaged(format!("has a part with an invalid length at byte {at}")));
        }
        let mut bytes = vec![0; length];
        file.read_exact(&mut bytes)
            .map_err(|_| damaged(format!("ends in the middle of a part, at byte {at}")))?;
        if crc32c::crc32c(&bytes) != crc {
            return Err(damaged(format!("has a wrong checksum at byte {at}")));
        }
        let part = BackupPart::decode(bytes.as_slice())
            .map_err(|_| damaged(format!("has an unreadable part at byte {at}")))?;
        if let Some(Part::Segment(segment)) = &part.part {
            on_segment(segment)?;
        }
        checked
            .part(part)
            .map_err(|source| FileError::Content { path: path.to_owned(), source })?;
        at += 8 + length as u64;
    }
    checked.whole().map_err(|source| FileError::Content { path: path.to_owned(), source })?;
    Ok(checked)
}

/// The parts of a backup. The files of `history` come before the end, one at a time.
pub(crate) fn parts(
    mut state: Backup,
    history: Option<HistoryFiles>,
) -> impl Iterator<Item = Result<BackupPart, Fatal>> {
    std::iter::from_fn(move || state.next_part().transpose()).flat_map(move |part| {
        let is_end = matches!(part, Ok(BackupPart { part: Some(Part::End(_)) }));
        let segments = history.clone().filter(|_| is_end).into_iter().flat_map(segments);
        segments.map(|segment| Ok(BackupPart { part: Some(Part::Segment(segment)) })).chain([part])
    })
}

fn segments(files: HistoryFiles) -> impl Iterator<Item = SegmentData> {
    let hashes = files.list().into_iter();
    hashes.filter_map(move |hash| Some(SegmentData { hash, data: files.read(hash)? }))
}

#[cfg(test)]
pub(super) mod tests {
    use probity_proto::v1::{BackupEnd, StateRow, StateRows};

    use super::*;

    pub(crate) fn small() -> Vec<BackupPart> {
        // Even a new state has one row.
        let mut state = probity_core::State::new();
        // The hash includes a changed row only after `take_changes`.
        state.take_changes();
        let row = |(table, key, value): (u32, probity_core::Key, Vec<u8>)| StateRow {
            table,
            key: key.to_string().into(),
            value,
            gone: false,
        };
        let rows: Vec<StateRow> = state.rows().map(row).collect();
        let header = BackupHeader { state_hash: state.hash(), ..BackupHeader::default() };
        let end = BackupEnd { rows: rows.len() as u64 };
        let parts = [Part::Header(header), Part::Rows(StateRows { rows }), Part::End(end)];
        parts.into_iter().map(|part| BackupPart { part: Some(part) }).collect()
    }

    fn written(dir: &Path) -> PathBuf {
        let path = dir.join("b");
        let mut writer = Writer::create(&path).expect("a new file");
        small().into_iter().for_each(|part| writer.add_part(part).expect("a valid part"));
        assert!(!path.exists(), "the final name must not exist before the backup is complete");
        writer.finish().expect("a complete backup");
        path
    }

    #[test]
    fn any_changed_or_missing_byte_is_detected() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = written(dir.path());
        assert!(read(&path).is_ok());
        let whole = std::fs::read(&path).expect("bytes");
        let changed = dir.path().join("changed");
        for at in 0..whole.len() {
            let mut bytes = whole.clone();
            bytes[at] ^= 0x41;
            std::fs::write(&changed, &bytes).expect("written");
            assert!(read(&changed).is_err(), "byte {at}");
            std::fs::write(&changed, &whole[..at]).expect("written");
            assert!(read(&changed).is_err(), "cut at {at}");
        }
        let mut longer = whole;
        longer.push(0);
        std::fs::write(&changed, longer).expect("written");
        assert!(read(&changed).is_err(), "one more byte");
    }

    #[test]
    fn existing_file_is_not_overwritten() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = written(dir.path());
        assert!(matches!(Writer::create(&path), Err(FileError::Exists(_))));
    }
}
