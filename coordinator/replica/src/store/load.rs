//! Loads a store from its files, and checks that it is whole.

use probity_core::State;
use probity_proto::v1::*;
use raft::eraftpb::HardState;
use redb::{ReadableDatabase, ReadableTable};

use super::Store;
use super::errors::OpenError;
use super::tables::{
    LOG, LogPlace, META, PIECES, STATE, decode, error, existing, open_piece, unseal,
};
use crate::convert;
use crate::interface::Identity;
use crate::log::Log;
use crate::state_chunks::{Loader, PieceError, Pieces};

impl Store {
    /// Loads the identity, the hard state and other metadata. Returns `None` for a new store.
    pub(super) fn load_meta(&mut self) -> Result<Option<LogPlace>, OpenError> {
        let read = self.db.begin_read().map_err(error)?;
        let Some(meta) = existing(read.open_table(META))? else {
            let rows = existing(read.open_table(LOG))?.is_some()
                || existing(read.open_table(PIECES))?.is_some()
                || existing(read.open_table(STATE))?.is_some()
                || self.log_files.have_content().map_err(redb::Error::Io)?;
            return if rows {
                Err(OpenError::Inconsistent("the identity of this member is missing".to_owned()))
            } else {
                Ok(None)
            };
        };
        let get = |key: &str| -> Result<Option<Vec<u8>>, OpenError> {
            match meta.get(key).map_err(error)? {
                Some(guard) => Ok(Some(unseal(&|| key.to_owned(), guard.value())?.to_vec())),
                None => Ok(None),
            }
        };
        // The first write contains all of these keys.
        let required = |key: &str| {
            get(key)?.ok_or_else(|| OpenError::Inconsistent(format!("{key} is missing")))
        };
        let identity = required("identity")?;
        let member = decode::<MemberRecord>("identity", &identity)?;
        self.identity = Identity { id: member.id, cluster_id: member.name };
        self.hard_state = to_hard_state(decode("hard_state", &required("hard_state")?)?);
        self.conf_state = decode("conf_state", &required("conf_state")?)?;
        let pair = |key: &str| -> Result<(u64, u64), OpenError> {
            let record = decode::<RaftEntry>(key, &required(key)?)?;
            Ok((record.index, record.term))
        };
        let place = if get("truncated")?.is_some() {
            self.log = Log::after(pair("truncated")?);
            LogPlace::Table
        } else {
            self.log = Log::after(pair("log_start")?);
            self.log_files.set_extent(decode("log_files", &required("log_files")?)?);
            LogPlace::Files
        };
        self.flushed = pair("flushed")?.0;
        self.pieces = Pieces::of_record(&decode("pieces", &required("pieces")?)?);
        if let Some(bytes) = get("formation")? {
            self.formation = Some(decode("formation", &bytes)?);
        }
        if let Some(bytes) = get("state_hash")? {
            let bytes = bytes.try_into().map_err(|_| OpenError::Decode("state_hash".to_owned()))?;
            self.state_hash = Some(u64::from_le_bytes(bytes));
        }
        Ok(Some(place))
    }

    pub(super) fn load_log(&mut self, place: LogPlace) -> Result<(), OpenError> {
        match place {
            LogPlace::Files => {
                let (log, hard_state) = (&mut self.log, &mut self.hard_state);
                self.log_files.load(|record| replay(record, log, hard_state))?;
            }
            LogPlace::Table => {
                for record in self.read_log_table()? {
                    replay(record, &mut self.log, &mut self.hard_state)?;
                }
            }
        }
        if self.log.last().0 < self.hard_state.commit.max(self.flushed) {
            return Err(OpenError::Inconsistent(format!(
                "the log ends at {}, but more entries were written",
                self.log.last().0
            )));
        }
        if self.flushed < self.log.truncated.0 {
            return Err(OpenError::Inconsistent(format!(
                "the state has index {}, but the log begins after {}",
                self.flushed, self.log.truncated.0
            )));
        }
        Ok(())
    }

    pub(super) fn load_state(&mut self) -> Result<State, OpenError> {
        let read = self.db.begin_read().map_err(error)?;
        if existing(read.open_table(STATE))?.is_some() {
            return Err(OpenError::Inconsistent(
                "it has an old format, from a build before the first release".to_owned(),
            ));
        }
        let live = self.pieces.live.clone();
        (self.first_piece, self.next_piece) = (live.start, live.end);
        let Some(table) = existing(read.open_table(PIECES))? else {
            return if live.is_empty() {
                Ok(State::new())
            } else {
                Err(OpenError::Inconsistent("the state is missing".to_owned()))
            };
        };
        if let Some((first, _)) = table.first().map_err(error)? {
            self.first_piece = first.value().min(live.start);
        }
        if live.is_empty() {
            return Ok(State::new());
        }
        let mut loader = Loader::default();
        for number in live.rev() {
            let piece = table.get(number).map_err(error)?.ok_or_else(|| {
                OpenError::Inconsistent(format!("piece {number} of the state is missing"))
            })?;
            let piece = &open_piece(number, piece.value())?;
            self.crcs.push_front(crc32c::crc32c(piece));
            loader.piece(piece).map_err(|e| match e {
                PieceError::Load(e) => OpenError::State(e),
                PieceError::Decode(_) | PieceError::Key(_) => {
                    OpenError::Decode(format!("piece {number} of the state"))
                }
            })?;
        }
        match self.state_hash {
            Some(written) if written != loader.hash() => {
                Err(OpenError::StateHash { index: self.flushed, found: loader.hash(), written })
            }
            _ if !loader.is_state() => {
                Err(OpenError::Inconsistent("the first row of the state is missing".to_owned()))
            }
            _ => Ok(loader.state()),
        }
    }
}

/// Replays a record that was read from disk: adds its entries to `log`. If the record contains a
/// hard state, that value replaces `hard_state`.
fn replay(record: RaftEntries, log: &mut Log, hard_state: &mut HardState) -> Result<(), OpenError> {
    let entries = record.entries.into_iter().map(convert::to_entry).collect::<Result<_, _>>();
    log.replay(entries.map_err(|e| OpenError::Inconsistent(e.to_string()))?)
        .map_err(|index| OpenError::Inconsistent(format!("log entry {index} is missing")))?;
    if let Some(newer) = record.hard_state {
        *hard_state = to_hard_state(newer);
    }
    Ok(())
}

fn to_hard_state(HardStateRecord { term, vote, commit }: HardStateRecord) -> HardState {
    HardState { term, vote, commit, ..HardState::default() }
}
