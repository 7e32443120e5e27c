//! The format of the state on the disk: a sequence of numbered pieces.
//!
//! The state consists of tables, and a piece is a batch of table rows. Each piece has a checksum. A
//! normal write appends pieces with only the changed table rows. If a table row occurs several
//! times, its newest copy counts. From time to time the whole state is written again, and older
//! pieces are deleted.
//!
//! Each piece is a single value in the redb database. A separate key for each table row would cost
//! a tree search and a disk page write each time.

use std::collections::HashSet;
use std::ops::Range;

use probity_core::{Change, LoadError, State};
use probity_proto::v1::*;
use prost::Message;

/// The approximate size of a piece (a batch of state rows). Each piece is sent to followers in one
/// message. redb rounds a piece up to a power of two, so this leaves room for the last row.
pub(crate) const PIECE_BYTES: usize = 500 << 10;

/// The state is saved as one full copy, followed by changes. A new full copy is written when the
/// changes exceed both of these sizes:
///
/// - this factor times the size of the last full copy
/// - `Config::changes_bytes_min`
const CHANGES_RATIO: u64 = 2;
/// The maximum number of incremental writes between two full copies of the state. Deleted records
/// use disk space until the next full copy.
const ROUNDS_MAX: u64 = 256;

/// The state is stored on disk in numbered parts, called pieces. This struct tracks which pieces
/// are in use, and their total size.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Pieces {
    /// The range of piece numbers that make up the saved state. Pieces with lower numbers are
    /// obsolete. Pieces with higher numbers belong to an unfinished write.
    pub(crate) live: Range<u64>,
    /// How many bytes were written when the state was last saved in full.
    pub(crate) whole_bytes: u64,
    /// How many bytes of changes have been appended since the state was last saved in full.
    changes_bytes: u64,
    /// How many times changes have been appended since the state was last saved in full.
    rounds: u64,
}

impl Pieces {
    /// Records that the state has been saved to disk, as a series of numbered pieces.
    ///
    /// - `to` is the number at which the next save will start.
    /// - `bytes` is the size of this save.
    /// - `whole` is true for a full copy of the state, and false if only changes were saved.
    pub(crate) fn add_round(&mut self, to: u64, bytes: u64, whole: bool) {
        if whole {
            *self =
                Pieces { live: self.live.end..to, whole_bytes: bytes, changes_bytes: 0, rounds: 0 };
        } else {
            self.live.end = to;
            self.changes_bytes += bytes;
            self.rounds += 1;
        }
    }

    /// Whether the next write should store the whole state instead of appending changes. This is
    /// the case if nothing is stored yet, or if the appended changes have grown too large or too
    /// numerous.
    pub(crate) fn outgrown(&self, changes_bytes_min: u64) -> bool {
        self.live.is_empty()
            || self.rounds >= ROUNDS_MAX
            || self.changes_bytes > changes_bytes_min.max(self.whole_bytes * CHANGES_RATIO)
    }

    pub(crate) fn to_record(&self) -> PiecesRecord {
        PiecesRecord {
            from: self.live.start,
            to: self.live.end,
            whole_bytes: self.whole_bytes,
            changes_bytes: self.changes_bytes,
            rounds: self.rounds,
        }
    }

    pub(crate) fn of_record(record: &PiecesRecord) -> Pieces {
        Pieces {
            live: record.from..record.to,
            whole_bytes: record.whole_bytes,
            changes_bytes: record.changes_bytes,
            rounds: record.rounds,
        }
    }
}

/// Encodes a batch of state changes as one value for the database. Such a value is called a piece.
pub(crate) fn encode(changes: Vec<Change>) -> Vec<u8> {
    let row = |change: Change| StateRow {
        table: change.table,
        key: change.key.as_bytes().to_vec(),
        gone: change.value.is_none(),
        value: change.value.unwrap_or_default(),
    };
    StateRows { rows: changes.into_iter().map(row).collect() }.encode_to_vec()
}

/// Encodes the whole state, split into parts of about `PIECE_BYTES` bytes each.
pub(crate) fn of_whole(state: &mut State) -> Vec<Vec<u8>> {
    let mut pieces = Vec::new();
    state.freeze(true);
    loop {
        let (rows, last) = state.drain(PIECE_BYTES);
        pieces.push(encode(rows));
        if last {
            return pieces;
        }
    }
}

/// Rebuilds a state from its stored parts, called pieces. Several pieces can contain the same
/// record, and the loader keeps the first copy that it sees. So the caller must pass the most
/// recently written piece first.
#[derive(Debug, Default)]
pub(crate) struct Loader {
    state: State,
    gone: HashSet<(u32, String)>,
    rows: u64,
}

/// Why a stored part of the state (a piece) cannot be loaded.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PieceError {
    #[error("a piece of the state cannot be decoded")]
    Decode(#[from] prost::DecodeError),
    #[error("the key of a row is not valid UTF-8")]
    Key(#[from] std::string::FromUtf8Error),
    #[error(transparent)]
    Load(#[from] LoadError),
}

impl Loader {
    /// Decodes and loads one stored part of the state. The caller must pass the parts from newest
    /// to oldest.
    pub(crate) fn piece(&mut self, bytes: &[u8]) -> Result<(), PieceError> {
        self.piece_of(StateRows::decode(bytes)?)
    }

    /// Loads one decoded part of the state. `rows` is ordered from oldest to newest, and can hold
    /// several copies of a record. The newest copy must win, but the loader keeps the first copy
    /// that it sees. So this function reads `rows` backwards.
    pub(crate) fn piece_of(&mut self, rows: StateRows) -> Result<(), PieceError> {
        rows.rows.into_iter().rev().try_for_each(|row| self.row(row))
    }

    fn row(&mut self, row: StateRow) -> Result<(), PieceError> {
        let key = String::from_utf8(row.key)?;
        if self.state.holds(row.table, &key) {
            return Ok(());
        }
        let key = (row.table, key);
        if row.gone {
            self.gone.insert(key);
        } else if !self.gone.contains(&key) {
            self.state.load(key.0, &key.1, &row.value)?;
            self.rows += 1;
        }
        Ok(())
    }

    pub(crate) fn loaded(&self) -> &State {
        &self.state
    }

    pub(crate) fn state(self) -> State {
        self.state
    }

    /// Whether the loaded data is a usable state, which means that it includes the metadata record.
    /// `State::meta` panics without that record.
    pub(crate) fn is_state(&self) -> bool {
        self.state.meta.get("").is_some()
    }

    /// How many rows are loaded.
    pub(crate) fn rows(&self) -> u64 {
        self.rows
    }

    /// Returns the hash of the state that has been loaded so far.
    pub(crate) fn hash(&self) -> u64 {
        self.state.hash()
    }
}
