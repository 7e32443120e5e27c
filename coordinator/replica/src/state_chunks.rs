//! The format of the state on the disk: a sequence of pieces.
//!
//! A piece is a list of rows with a checksum, and pieces are numbered in the order in which they
//! were written. If a row occurs several times, the newest one is valid. From time to time all rows
//! are written again, and older pieces are deleted.
//!
//! A write appends only the changed rows, as one value. Storing each row under its own key would
//! need a tree search and a page write for each row.

use std::collections::HashSet;
use std::ops::Range;

use probity_core::{Change, LoadError, State};
use probity_proto::v1::*;
use prost::Message;

/// The approximate size of a piece (a batch of state rows). Each piece is sent to followers in one
/// message.
pub(crate) const PIECE_BYTES: usize = 512 << 10;

/// The whole state is rewritten when the changes appended since the last full write are more than
/// this many times as large as the full write.
const CHANGES_RATIO: u64 = 2;
/// The whole state is rewritten after this many rounds that wrote only changes. Removed rows use
/// disk space until then.
const ROUNDS_MAX: u64 = 256;

/// Tracks the pieces (batches of rows) that hold the state on the disk.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Pieces {
    /// The numbers of the valid pieces. Pieces before this range are obsolete. Pieces after it
    /// belong to a round (one write of the state) that is not complete.
    pub(crate) live: Range<u64>,
    /// The size in bytes of the pieces from the last write of the whole state.
    whole_bytes: u64,
    /// The size in bytes of the pieces written since the last write of the whole state. They hold
    /// only changed rows.
    changes_bytes: u64,
    /// How many rounds (writes of the state) have stored only changed rows since the last write of
    /// the whole state.
    rounds: u64,
}

impl Pieces {
    /// Records that a round (one write of the state) is complete. Its last piece has the number `to
    /// - 1`.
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

    /// Whether the next write of the state should include every row, not only the changed rows.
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

/// Encodes changes as a piece.
pub(crate) fn encode(changes: Vec<Change>) -> Vec<u8> {
    let row = |change: Change| StateRow {
        table: change.table,
        key: change.key.as_bytes().to_vec(),
        gone: change.value.is_none(),
        value: change.value.unwrap_or_default(),
    };
    StateRows { rows: changes.into_iter().map(row).collect() }.encode_to_vec()
}

/// Encodes every row of a state as pieces.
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

/// Builds a state from pieces. The caller passes the newest piece first.
#[derive(Debug, Default)]
pub(crate) struct Loader {
    state: State,
    gone: HashSet<(u32, String)>,
    rows: u64,
}

/// Why a piece cannot be loaded.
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
    /// Loads the next older piece.
    pub(crate) fn piece(&mut self, bytes: &[u8]) -> Result<(), PieceError> {
        self.piece_of(StateRows::decode(bytes)?)
    }

    /// Loads a decoded piece. Reads its rows from last to first, because the newest rows come last.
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

    pub(crate) fn state(self) -> State {
        self.state
    }

    /// Whether the loaded rows include the metadata row. Other code relies on every state having
    /// this row.
    pub(crate) fn is_state(&self) -> bool {
        self.state.meta.get("").is_some()
    }

    /// How many rows are loaded.
    pub(crate) fn rows(&self) -> u64 {
        self.rows
    }

    /// The hash of the rows that are loaded so far.
    pub(crate) fn hash(&self) -> u64 {
        self.state.hash()
    }
}
