//! Stores a member's data on disk. The state is in a redb database file. The Raft log and the
//! member's election vote are in two log files (`log_files.rs`). The log is also kept in memory.
//!
//! Every value carries a crc32c, because redb verifies its own checksums only during a repair, not
//! on reads. Disk damage could also make a value vanish together with its checksum. So loading also
//! checks that every part of the state exists, and verifies the state's hash.

mod errors;
mod files;
mod load;
mod log_files;
mod migrations;
mod packing;
mod raft_storage;
pub(crate) mod tables;

use std::collections::VecDeque;

use probity_core::State;
use probity_proto::bugs::{self, Bug};
use probity_proto::v1::*;
use prost::Message;
use raft::eraftpb;
use redb::{Database, ReadableDatabase};

pub(crate) use errors::is_disk_full;
pub use errors::{FormError, OpenError};
pub use files::StoreFiles;
use log_files::LogFiles;
pub use log_files::{LOG_FILE_NAMES, LogFile};
use tables::{LogPlace, META, PIECES, error, seal};

use crate::convert;
use crate::interface::Identity;
use crate::log::Log;
use crate::snapshot::SnapshotSource;
use crate::state_chunks::Pieces;

/// One write deletes at most this many obsolete parts of the stored state.
const DROPPED_AT_ONCE: u64 = 16;

/// The index and term at which a new cluster's log begins.
///
/// The index is above 0 to force a snapshot for every member that joins later. A joining member
/// starts at index 0, before the leader's log begins, so the leader has to send a snapshot. That
/// snapshot tells the new member which members vote.
const FORMED_AT: (u64, u64) = (1, 1);

/// The metadata that marks a save of the state as complete. A save, also called a round, is written
/// to disk in parts. This metadata is stored with the last part. Without it, the save is not valid.
#[derive(Debug)]
pub(crate) struct RoundEnd {
    /// The index of the last log entry whose changes are included in the written state.
    pub(crate) index: u64,
    pub(crate) term: u64,
    /// The voters and learners of the Raft group at the log entry `index`.
    pub(crate) conf_state: ConfStateRecord,
    pub(crate) state_hash: u64,
    /// Whether the whole state was written. If false, only the changes since the previous write
    /// were written.
    pub(crate) whole: bool,
    /// The first log index to keep. Older entries are deleted.
    pub(crate) keep_from: u64,
}

/// The open store: its files, and the log in memory.
#[derive(Debug)]
pub(crate) struct Store {
    db: Database,
    log_files: LogFiles,
    pub(crate) identity: Identity,
    hard_state: eraftpb::HardState,
    pub(crate) conf_state: ConfStateRecord,
    /// How this member's group was formed. `None` if the member joined later or was restored.
    pub(crate) formation: Option<Formation>,
    pub(crate) log: Log,
    /// The index of the last log entry whose changes are in the state on the disk.
    pub(crate) flushed: u64,
    /// The hash of the state rows on the disk, or `None` in a new store that has not written its
    /// state yet.
    state_hash: Option<u64>,
    pub(crate) pieces: Pieces,
    /// The state is stored in numbered parts, called pieces. This is the number for the next piece.
    /// It advances with every piece, even while a write of the state is unfinished.
    next_piece: u64,
    /// The bytes written so far in the current round. A round saves the state to disk, one part at
    /// a time. This is 0 between rounds.
    round_bytes: u64,
    /// The state is stored in numbered parts, called pieces. This is the lowest number still on
    /// disk. That piece may be obsolete and waiting for deletion.
    first_piece: u64,
    /// The checksums of the state's parts on disk, oldest first. The list starts with the parts of
    /// the current saved state, and ends with the parts of any unfinished save.
    crcs: VecDeque<u32>,
    /// The snapshot that followers pull. It is kept only while a follower needs it.
    pub(crate) source: Option<SnapshotSource>,
    /// raft has asked for a snapshot that does not exist yet.
    pub(crate) snapshot_wanted: std::cell::Cell<bool>,
}

impl Store {
    /// Opens a store and loads its state.
    ///
    /// `new_id` and `random` matter only for a new store. `new_id` becomes the member's id.
    /// `random` becomes the initial tag, a number that marks the valid records in a log file.
    pub(crate) fn open(
        files: StoreFiles,
        new_id: u64,
        random: u64,
    ) -> Result<(Store, State), OpenError> {
        let mut store = Store {
            db: files.state,
            log_files: LogFiles::new(files.log, random),
            identity: Identity { id: new_id, cluster_id: String::new() },
            hard_state: eraftpb::HardState::default(),
            conf_state: ConfStateRecord::default(),
            formation: None,
            log: Log::default(),
            flushed: 0,
            state_hash: None,
            pieces: Pieces::default(),
            next_piece: 0,
            round_bytes: 0,
            first_piece: 0,
            crcs: VecDeque::new(),
            source: None,
            snapshot_wanted: std::cell::Cell::new(false),
        };
        let Some(place) = store.load_meta()? else {
            store.log_files.create().map_err(redb::Error::Io)?;
            store.store_cluster_id("")?;
            return Ok((store, State::new()));
        };
        store.load_log(place)?;
        let state = store.load_state()?;
        if place == LogPlace::Table {
            store.move_log_to_files()?;
        }
        Ok((store, state))
    }

    fn commit(
        &self,
        write: impl FnOnce(&redb::WriteTransaction) -> Result<(), redb::Error>,
    ) -> Result<(), redb::Error> {
        self.transaction(true, write)
    }

    /// Runs a write transaction.
    ///
    /// With `quick_repair`, redb does not have to scan the whole file after a crash, but the commit
    /// needs a second sync. So when the state is written in pieces, only the last piece uses quick
    /// repair. redb is crash-safe either way.
    fn transaction(
        &self,
        quick_repair: bool,
        write: impl FnOnce(&redb::WriteTransaction) -> Result<(), redb::Error>,
    ) -> Result<(), redb::Error> {
        let mut txn = self.db.begin_write().map_err(error)?;
        txn.set_quick_repair(quick_repair);
        write(&txn)?;
        txn.commit().map_err(error)
    }

    fn put_meta(
        txn: &redb::WriteTransaction,
        key: &str,
        mut value: Vec<u8>,
    ) -> Result<(), redb::Error> {
        seal(&mut value);
        txn.open_table(META).map_err(error)?.insert(key, value.as_slice()).map_err(error)?;
        Ok(())
    }

    /// Writes three values that must change together:
    ///
    /// - raft's hard state (term, vote and commit index)
    /// - the index and term of the last entry that was discarded from the log
    /// - `extent`, which says how far the log files are filled at this moment
    ///
    /// Later appends store newer hard states in the log files, beyond `extent`. After a restart,
    /// the newest hard state wins.
    fn put_log(
        txn: &redb::WriteTransaction,
        hard_state: &eraftpb::HardState,
        (index, term): (u64, u64),
        extent: LogFilesRecord,
    ) -> Result<(), redb::Error> {
        Self::put_meta(txn, "hard_state", hard_state_record(hard_state).encode_to_vec())?;
        Self::put_meta(txn, "log_start", position(index, term))?;
        Self::put_meta(txn, "log_files", extent.encode_to_vec())
    }

    /// Writes the identity and an empty state.
    fn put_identity(
        &self,
        txn: &redb::WriteTransaction,
        cluster_id: &str,
    ) -> Result<(), redb::Error> {
        let record = MemberRecord {
            id: self.identity.id,
            name: cluster_id.to_owned(),
            ..MemberRecord::default()
        };
        let (index, term) = self.log.truncated;
        Self::put_meta(txn, "identity", record.encode_to_vec())?;
        Self::put_log(txn, &self.hard_state, self.log.truncated, self.log_files.extent())?;
        Self::put_meta(txn, "flushed", position(index, term))?;
        Self::put_meta(txn, "pieces", self.pieces.to_record().encode_to_vec())?;
        Self::put_meta(txn, "conf_state", self.conf_state.encode_to_vec())
    }

    /// Makes this member one of the first voters of a new Raft group. The same transaction deletes
    /// any data left from an earlier attempt to form a group.
    pub(crate) fn form(&mut self, formation: &Formation) -> Result<(), redb::Error> {
        let mut voters: Vec<u64> = formation.members.iter().map(|m| m.id).collect();
        voters.sort_unstable();
        self.conf_state = ConfStateRecord { voters, ..ConfStateRecord::default() };
        self.log = Log::after(FORMED_AT);
        self.flushed = FORMED_AT.0;
        self.hard_state =
            eraftpb::HardState { term: FORMED_AT.1, commit: FORMED_AT.0, ..Default::default() };
        self.state_hash = None;
        self.pieces = Pieces::default();
        (self.first_piece, self.next_piece, self.round_bytes) = (0, 0, 0);
        self.crcs.clear();
        self.source = None;
        self.snapshot_wanted.set(false);
        self.log_files.set_extent(self.log_files.emptied());
        self.commit(|txn| {
            txn.delete_table(PIECES).map_err(error)?;
            txn.open_table(META).map_err(error)?.remove("state_hash").map_err(error)?;
            Self::put_meta(txn, "formation", formation.encode_to_vec())?;
            self.put_identity(txn, &formation.cluster_id)
        })?;
        self.identity.cluster_id = formation.cluster_id.clone();
        self.formation = Some(formation.clone());
        Ok(())
    }

    /// Stores the id of this member's cluster. `self.identity` changes only after the write has
    /// succeeded, so the caller can try again after a failure.
    fn store_cluster_id(&mut self, cluster_id: &str) -> Result<(), redb::Error> {
        self.commit(|txn| self.put_identity(txn, cluster_id))?;
        self.identity.cluster_id = cluster_id.to_owned();
        Ok(())
    }

    /// Prepares this member to join an existing group. Stores only the cluster id, because all
    /// other data arrives with the leader's snapshot.
    pub(crate) fn join(&mut self, cluster_id: &str) -> Result<(), redb::Error> {
        self.store_cluster_id(cluster_id)
    }

    /// The redb database.
    pub(crate) fn database(&mut self) -> &mut Database {
        &mut self.db
    }

    /// Begins a read transaction, which sees the store as it is now.
    pub(crate) fn read(&self) -> Result<redb::ReadTransaction, redb::Error> {
        self.db.begin_read().map_err(error)
    }

    /// Creates a new group with this member as its only member. The state comes from `pieces`, and
    /// the log begins after `position`.
    pub(crate) fn restore(
        &mut self,
        cluster_id: &str,
        position: (u64, u64),
        state_hash: u64,
        pieces: Vec<Vec<u8>>,
    ) -> Result<(), redb::Error> {
        let manifest = SnapshotManifest {
            index: position.0,
            term: position.1,
            conf_state: Some(ConfStateRecord {
                voters: vec![self.identity.id],
                ..ConfStateRecord::default()
            }),
            state_hash,
            ..SnapshotManifest::default()
        };
        let hard_state =
            eraftpb::HardState { term: position.1, commit: position.0, ..Default::default() };
        self.install(&manifest, pieces, &hard_state)?;
        self.store_cluster_id(cluster_id)
    }

    /// Whether `id` is a voter or a learner of the group. During a membership change, both the old
    /// and the new voters count.
    pub(crate) fn is_member(&self, id: u64) -> bool {
        let c = &self.conf_state;
        [&c.voters, &c.learners, &c.voters_outgoing, &c.learners_next]
            .iter()
            .any(|ids| ids.contains(&id))
    }

    /// Whether this member waits for its first snapshot.
    pub(crate) fn joining(&self) -> bool {
        self.conf_state.voters.is_empty()
    }

    /// Appends new entries and raft's hard state (term, vote and commit index) to the log, as one
    /// record.
    ///
    /// The record includes the commit index so that a restarted member knows which membership
    /// changes are committed. Otherwise the member could start an election with an outdated set of
    /// voters.
    ///
    /// The function skips the disk write if there are no entries and only the commit index has
    /// changed. A majority of the members can work that index out again.
    pub(crate) fn append(
        &mut self,
        entries: Vec<eraftpb::Entry>,
        hard_state: Option<&eraftpb::HardState>,
    ) -> Result<(), redb::Error> {
        let hard_state = hard_state.unwrap_or(&self.hard_state).clone();
        if entries.is_empty()
            && (hard_state.term, hard_state.vote) == (self.hard_state.term, self.hard_state.vote)
        {
            self.hard_state = hard_state;
            return Ok(());
        }
        self.log_files.append(&log_record(&entries, &hard_state))?;
        self.log.append(entries);
        self.hard_state = hard_state;
        Ok(())
    }

    /// Sets the commit index in memory. The index reaches the disk with the next log entries, or
    /// when the next write of the state completes.
    pub(crate) fn set_commit(&mut self, commit: u64) {
        self.hard_state.commit = commit;
    }

    /// Writes one part of the state (a piece) to the database. An empty piece is skipped. Each call
    /// also deletes a few obsolete pieces, if there are any.
    ///
    /// Saving the state can take several calls. The caller passes `end` in the last one. That call
    /// marks the save as complete, and discards old log entries.
    pub(crate) fn write_piece(
        &mut self,
        piece: Vec<u8>,
        end: Option<&RoundEnd>,
    ) -> Result<(), redb::Error> {
        let (number, length, crc) = (self.next_piece, piece.len() as u64, crc32c::crc32c(&piece));
        let mut pieces = self.pieces.clone();
        let to = number + u64::from(length > 0);
        if let Some(end) = end {
            pieces.add_round(to, self.round_bytes + length, end.whole);
        }
        let useless = self.first_piece..pieces.live.start.min(self.first_piece + DROPPED_AT_ONCE);
        let cut = end.map_or(0, |end| end.keep_from.saturating_sub(1).min(end.index));
        let cut =
            self.log.term_of(cut).filter(|_| cut > self.log.truncated.0).map(|term| (cut, term));
        let extent = match cut {
            Some((cut, _)) => self.log_files.truncated(cut, self.log.last().0),
            None => self.log_files.extent(),
        };
        self.transaction(end.is_some(), |txn| {
            let mut table = txn.open_table(PIECES).map_err(error)?;
            if length > 0 {
                let mut sealed = packing::pack(piece);
                seal(&mut sealed);
                table.insert(number, sealed.as_slice()).map_err(error)?;
            }
            for number in useless.clone() {
                table.remove(number).map_err(error)?;
            }
            let Some(end) = end else { return Ok(()) };
            Self::put_meta(txn, "conf_state", end.conf_state.encode_to_vec())?;
            Self::put_meta(txn, "flushed", position(end.index, end.term))?;
            Self::put_meta(txn, "state_hash", end.state_hash.to_le_bytes().to_vec())?;
            Self::put_meta(txn, "pieces", pieces.to_record().encode_to_vec())?;
            Self::put_log(txn, &self.hard_state, cut.unwrap_or(self.log.truncated), extent)
        })?;
        self.next_piece = to;
        self.crcs.extend((length > 0).then_some(crc));
        self.first_piece = useless.end.max(self.first_piece);
        self.round_bytes += length;
        let Some(end) = end else { return Ok(()) };
        self.round_bytes = 0;
        self.crcs.drain(..(pieces.live.start - self.pieces.live.start) as usize);
        self.pieces = pieces;
        self.flushed = end.index;
        self.state_hash = Some(end.state_hash);
        self.log_files.set_extent(extent);
        if let Some(cut) = cut {
            self.log.truncate_front(cut);
        }
        Ok(())
    }

    /// Returns the hash of the state that was last saved to disk. If no state has been saved yet,
    /// the result is 0, which is also the hash of a new state.
    pub(crate) fn state_hash(&self) -> u64 {
        self.state_hash.unwrap_or_default()
    }

    /// Whether parts of an old copy of the state are still on disk, waiting for deletion.
    pub(crate) fn has_useless_pieces(&self) -> bool {
        self.first_piece < self.pieces.live.start
    }

    /// Returns one checksum for each part of the saved state, oldest first. Leaves out obsolete
    /// parts, and parts from an unfinished write.
    pub(crate) fn crcs(&self) -> Vec<u32> {
        let live = (self.pieces.live.end - self.pieces.live.start) as usize;
        self.crcs.iter().take(live).copied().collect()
    }

    /// Replaces the stored state with a snapshot, and empties the log. The argument `pieces` holds
    /// the snapshot's data, and `manifest` describes the snapshot.
    pub(crate) fn install(
        &mut self,
        manifest: &SnapshotManifest,
        pieces: Vec<Vec<u8>>,
        hard_state: &eraftpb::HardState,
    ) -> Result<(), redb::Error> {
        let commit = hard_state.commit.max(manifest.index);
        let hard_state = eraftpb::HardState { commit, ..hard_state.clone() };
        let extent = self.log_files.emptied();
        let conf = if bugs::is_active(Bug::SnapshotWithoutConfState) {
            self.conf_state.clone()
        } else {
            manifest.conf_state.clone().unwrap_or_default()
        };
        let mut live = Pieces::default();
        live.add_round(pieces.len() as u64, pieces.iter().map(|p| p.len() as u64).sum(), true);
        let crcs = pieces.iter().map(|p| crc32c::crc32c(p)).collect();
        self.commit(|txn| {
            txn.delete_table(PIECES).map_err(error)?;
            let mut table = txn.open_table(PIECES).map_err(error)?;
            for (number, mut piece) in (0..).zip(pieces.into_iter().map(packing::pack)) {
                seal(&mut piece);
                table.insert(number, piece.as_slice()).map_err(error)?;
            }
            Self::put_log(txn, &hard_state, (manifest.index, manifest.term), extent)?;
            Self::put_meta(txn, "conf_state", conf.encode_to_vec())?;
            Self::put_meta(txn, "flushed", position(manifest.index, manifest.term))?;
            Self::put_meta(txn, "pieces", live.to_record().encode_to_vec())?;
            Self::put_meta(txn, "state_hash", manifest.state_hash.to_le_bytes().to_vec())
        })?;
        self.hard_state = hard_state;
        self.log_files.set_extent(extent);
        self.conf_state = conf;
        self.log = Log::after((manifest.index, manifest.term));
        self.flushed = manifest.index;
        self.state_hash = Some(manifest.state_hash);
        (self.first_piece, self.next_piece, self.round_bytes) = (0, live.live.end, 0);
        self.pieces = live;
        self.crcs = crcs;
        Ok(())
    }

    pub(crate) fn hard_state(&self) -> &eraftpb::HardState {
        &self.hard_state
    }
}

fn hard_state_record(hs: &eraftpb::HardState) -> HardStateRecord {
    let vote = if bugs::is_active(Bug::VoteNotPersisted) { 0 } else { hs.vote };
    HardStateRecord { term: hs.term, vote, commit: hs.commit }
}

fn log_record<'e>(
    entries: impl IntoIterator<Item = &'e eraftpb::Entry>,
    hard_state: &eraftpb::HardState,
) -> RaftEntries {
    RaftEntries {
        entries: entries.into_iter().cloned().map(convert::from_entry).collect(),
        hard_state: Some(hard_state_record(hard_state)),
    }
}

fn position(index: u64, term: u64) -> Vec<u8> {
    RaftEntry { index, term, ..RaftEntry::default() }.encode_to_vec()
}
