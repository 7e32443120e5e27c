//! Makes backups, and restores a backup as a new cluster. A backup holds every record of the state
//! at one log index. It is read from a snapshot of the store (MVCC), so the member can keep working
//! meanwhile.

use std::collections::BTreeSet;
use std::ops::Range;

use probity_core::history::hash_segment;
use probity_core::restore::{INDEX_JUMP, into_new_cluster};
use probity_proto::v1::backup_part::Part;
use probity_proto::v1::*;
use prost::Message;
use redb::ReadTransaction;

use crate::Fatal;
use crate::interface::{Identity, Outputs};
use crate::medium::is_full;
use crate::node::Replica;
use crate::state_chunks::{self, Loader, PieceError};
use crate::store::tables::read_piece;
use crate::store::{OpenError, Store, StoreFiles};

/// A backup in progress. It reads the state from the store, and hands it to the caller part by
/// part.
#[derive(Debug)]
pub struct Backup {
    read: ReadTransaction,
    header: Option<BackupHeader>,
    /// The ids of the pieces that are still to be copied. The store keeps the state's records in
    /// batches, called pieces. The newest piece is copied first.
    pieces: Range<u64>,
    rows: u64,
    done: bool,
}

impl Replica {
    /// Starts a backup that includes every change that this member has applied. A backup is read
    /// from disk, so this method first writes the state to disk, which can be slow. To avoid
    /// blocking, call [`Replica::write_soon`] and later [`Replica::backup_written`] instead.
    pub fn backup(&mut self) -> Result<Backup, Fatal> {
        if let Err(error) = self.flush() {
            if self.medium.is_some() && is_full(&error) {
                self.enter_disk_full(&mut Outputs::default());
            }
            return Err(error);
        }
        self.backup_written()
    }

    /// Starts a backup of the state that is already on disk. The backup includes all changes up to
    /// the log index in [`Status::hashed`](crate::Status::hashed).
    pub fn backup_written(&self) -> Result<Backup, Fatal> {
        let Some(raft) = self.raft.as_ref().filter(|_| !self.is_applying()) else {
            let why = if self.is_applying() {
                "this member is applying a large change: try again in a few seconds"
            } else if self.disk_full() {
                "the disk of this member is full: free some space, or ask another one"
            } else {
                "this member belongs to no cluster"
            };
            return Err(Fatal::Damaged(why.to_owned()));
        };
        let store = raft.store();
        let meta = self.state.meta();
        let header = BackupHeader {
            cluster_id: store.identity.cluster_id.clone(),
            cluster_name: meta.cluster_name.clone(),
            index: store.flushed,
            term: store.log.term_of(store.flushed).unwrap_or(0),
            state_hash: store.state_hash(),
            version: meta.version,
            time_us: meta.time_us,
            without_leader: self.leader().is_none(),
        };
        Ok(Backup {
            read: store.read()?,
            header: Some(header),
            pieces: store.pieces.live.clone(),
            rows: 0,
            done: false,
        })
    }
}

impl Backup {
    /// The next part, or `None` after the end.
    pub fn next_part(&mut self) -> Result<Option<BackupPart>, Fatal> {
        if let Some(header) = self.header.take() {
            return Ok(Some(BackupPart { part: Some(Part::Header(header)) }));
        }
        if let Some(number) = self.pieces.next_back() {
            let piece = read_piece(&self.read, number)?;
            let rows = StateRows::decode(&piece[..]).map_err(|_| {
                Fatal::Damaged(format!("piece {number} of the state cannot be decoded"))
            })?;
            self.rows += rows.rows.len() as u64;
            return Ok(Some(BackupPart { part: Some(Part::Rows(rows)) }));
        }
        if std::mem::replace(&mut self.done, true) {
            return Ok(None);
        }
        Ok(Some(BackupPart { part: Some(Part::End(BackupEnd { rows: self.rows })) }))
    }
}

/// Why a backup cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// The backup's structure is wrong. A backup must consist of a header, all its records, and an
    /// end marker, in this order. The string says what is wrong.
    #[error("the backup is incomplete or damaged: {0}")]
    Parts(&'static str),
    /// A record in the backup is invalid, or was written by a newer version of Probity.
    #[error(transparent)]
    Row(#[from] probity_core::LoadError),
    /// The backup is damaged: the hash of its content differs from the hash in its header.
    #[error(
        "the backup is damaged: its state hash is {found:016x}, but {expected:016x} was backed up"
    )]
    Hash {
        /// The hash that was calculated from the backup's content.
        found: u64,
        /// The hash in the header.
        expected: u64,
    },
    /// The backup is intact, but restoring it is not allowed. The string gives the reason, for
    /// example that the destination store is not empty.
    #[error("{0}")]
    Refused(String),
    /// The new store cannot be opened.
    #[error("cannot write the new store")]
    Store(#[from] OpenError),
    /// The new store cannot be written.
    #[error("cannot write the new store")]
    Redb(#[from] redb::Error),
}

/// Collects and validates the parts of a backup, so that it can be restored.
#[derive(Debug, Default)]
pub struct Checked {
    header: Option<BackupHeader>,
    loader: Loader,
    rows: u64,
    /// The hashes of the history files. Their content is not kept, because it can be a gigabyte.
    segments: BTreeSet<u64>,
    ended: bool,
}

impl Checked {
    /// Adds the next part of the backup to the data collected in memory. Fails if the part is
    /// damaged or arrives in the wrong order.
    pub fn part(&mut self, part: BackupPart) -> Result<(), BackupError> {
        match (part.part, &self.header) {
            _ if self.ended => return Err(BackupError::Parts("more data follows its end")),
            (Some(Part::Header(header)), None) => self.header = Some(header),
            (Some(Part::Rows(rows)), Some(_)) => {
                self.rows += rows.rows.len() as u64;
                self.loader.piece_of(rows).map_err(|e| match e {
                    PieceError::Load(e) => BackupError::Row(e),
                    PieceError::Key(_) | PieceError::Decode(_) => {
                        BackupError::Parts("a key is not valid UTF-8")
                    }
                })?;
            }
            (Some(Part::Segment(segment)), Some(_)) => {
                if hash_segment(&segment.data) != segment.hash {
                    return Err(BackupError::Parts("a history file does not match its hash"));
                }
                self.segments.insert(segment.hash);
            }
            (Some(Part::End(end)), Some(header)) => {
                if end.rows != self.rows {
                    return Err(BackupError::Parts("rows are missing"));
                }
                if self.loader.hash() != header.state_hash {
                    return Err(BackupError::Hash {
                        found: self.loader.hash(),
                        expected: header.state_hash,
                    });
                }
                if !self.loader.is_state() {
                    return Err(BackupError::Parts("its first row is missing"));
                }
                self.ended = true;
            }
            _ => return Err(BackupError::Parts("its parts are out of order")),
        }
        Ok(())
    }

    /// Checks that the whole backup has arrived with the correct hash. Returns the backup's header
    /// and its number of records.
    pub fn whole(&self) -> Result<(&BackupHeader, u64), BackupError> {
        let header = self
            .header
            .as_ref()
            .filter(|_| self.ended)
            .ok_or(BackupError::Parts("its end is missing"))?;
        Ok((header, self.loader.rows()))
    }

    /// The state in the backup.
    pub fn state(&self) -> &probity_core::State {
        self.loader.loaded()
    }

    /// How many history files the backup contains, and how many its state lists.
    pub fn history_files(&self) -> (usize, usize) {
        let listed = &self.loader.loaded().history_segments;
        (listed.iter().filter(|s| self.segments.contains(&s.hash)).count(), listed.len())
    }

    /// Restores the backup into an empty store. The result is a new cluster with `member` as its
    /// only member.
    ///
    /// The store marks its log records with a tag, to tell them from leftover data in the log
    /// files. It derives the tags from `random`.
    pub fn restore(
        self,
        files: StoreFiles,
        cluster_id: &str,
        member: MemberRecord,
        restored_at_us: i64,
        random: u64,
    ) -> Result<BackupHeader, BackupError> {
        let header = self.whole()?.0.clone();
        let id = member.id;
        let mut state = self.loader.state();
        into_new_cluster(&mut state, header.index, cluster_id, member, restored_at_us)
            .map_err(|refused| BackupError::Refused(refused.message))?;
        let pieces = state_chunks::of_whole(&mut state);
        let position = (header.index + INDEX_JUMP, header.term + 1);
        let (mut store, _) = Store::open(files, id, random)?;
        if store.identity != (Identity { id, cluster_id: String::new() }) {
            return Err(BackupError::Refused("the store is not empty".to_owned()));
        }
        store.restore(cluster_id, position, state.hash(), pieces)?;
        Ok(header)
    }
}
