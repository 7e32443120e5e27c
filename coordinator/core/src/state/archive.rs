//! The entrance of the archive: takes the closed records that leave their tables.
//!
//! A record waits in the replicated state until it is in a file, so a crash or a flood of other
//! records cannot lose it. `history/archive/` writes and reads the files.

use std::collections::BTreeSet;
use std::hash::Hasher;

use probity_proto::v1::*;
use prost::Message;
use siphasher::sip::SipHasher13;

use super::{Rule, State};
use crate::table::{Key, path_key};

/// A shelf gets a file when this much waits on it.
pub(crate) const FILE_BYTES: u64 = 120 << 10;
/// Above this total, the fullest shelf gets a file even if it has less.
pub(crate) const WAITING_BYTES_MAX: u64 = 4 << 20;
/// The pause before each file. A file costs a disk sync, and the pause spreads these out.
pub(crate) const PAUSE_US: i64 = 200_000;

/// The hash by which the archive finds the records about a subject, such as `Probe/web`.
pub(crate) type SubjectHash = [u8; 4];

/// Hashes a subject. Upper and lower case are the same.
pub(crate) fn hash_subject(subject: &str) -> SubjectHash {
    let mut hasher = SipHasher13::new();
    subject.bytes().for_each(|byte| hasher.write_u8(byte.to_ascii_lowercase()));
    (hasher.finish() as u32).to_be_bytes()
}

/// The hashes of some subjects, as records and indexes store them.
pub(crate) fn pack_subjects(subjects: impl IntoIterator<Item = impl AsRef<str>>) -> Vec<u8> {
    let hashes = subjects.into_iter().map(|subject| hash_subject(subject.as_ref()));
    BTreeSet::from_iter(hashes).into_iter().flatten().collect()
}

/// The key of the shelf with the records of one kind in one share.
pub(crate) fn shelf_key(kind: ArchiveKind, share: &str) -> Key {
    path_key([kind.as_str_name(), share])
}

/// The size by which a waiting record is counted.
pub(crate) fn size_of_record(record: &ArchivedRecord) -> u64 {
    record.encoded_len() as u64
}

/// Adds a record that is about to leave its table. The last release forgets it.
pub(crate) fn add(state: &mut State, mut record: ArchivedRecord) {
    if !state.follows(Rule::Archive) {
        return;
    }
    let mut progress = state.meta().archive.unwrap_or_default();
    record.serial = progress.next_serial;
    progress.next_serial += 1;
    let key = shelf_key(record.kind(), &record.share);
    let mut shelf = state.archive_shelves.get(&key).cloned().unwrap_or_else(|| {
        ArchiveShelfRecord { kind: record.kind, share: record.share.clone(), ..Default::default() }
    });
    shelf.waiting_bytes += size_of_record(&record);
    progress.waiting_bytes += size_of_record(&record);
    if progress.due_at_us == 0 && needs_file(&shelf, &progress) {
        progress.due_at_us = state.now().saturating_add(PAUSE_US);
    }
    state.meta_mut().archive = Some(progress);
    state.archive_shelves.put(shelf);
    state.archive_queue.put(record);
}

/// Whether enough waits for a file, on this shelf or in all.
pub(crate) fn needs_file(shelf: &ArchiveShelfRecord, progress: &ArchiveProgress) -> bool {
    shelf.waiting_bytes >= FILE_BYTES || progress.waiting_bytes > WAITING_BYTES_MAX
}
