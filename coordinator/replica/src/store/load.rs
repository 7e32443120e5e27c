//! Loads a store from its file, and checks that it is whole.

use probity_core::State;
use probity_proto::v1::*;
use redb::{ReadableDatabase, ReadableTable, ReadableTableMetadata};

use super::Store;
use super::errors::OpenError;
use super::tables::{LOG, META, PIECES, STATE, decode, error, existing, unseal};
use crate::interface::Identity;
use crate::log::{Log, RowError};
use crate::state_chunks::{Loader, PieceError, Pieces};

impl Store {
    pub(super) fn load_meta(&mut self) -> Result<bool, OpenError> {
        let read = self.db.begin_read().map_err(error)?;
        let Some(meta) = existing(read.open_table(META))? else {
            let rows = existing(read.open_table(LOG))?.is_some()
                || existing(read.open_table(STATE))?.is_some();
            return if rows {
                Err(OpenError::Inconsistent("the identity of this member is missing".to_owned()))
            } else {
                Ok(false)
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
        let record = decode::<HardStateRecord>("hard_state", &required("hard_state")?)?;
        self.hard_state.term = record.term;
        self.hard_state.vote = record.vote;
        self.hard_state.commit = record.commit;
        self.conf_state = decode("conf_state", &required("conf_state")?)?;
        let pair = |key: &str| -> Result<(u64, u64), OpenError> {
            let record = decode::<RaftEntry>(key, &required(key)?)?;
            Ok((record.index, record.term))
        };
        self.log = Log::after(pair("truncated")?);
        self.flushed = pair("flushed")?.0;
        self.pieces = Pieces::of_record(&decode("pieces", &required("pieces")?)?);
        if let Some(bytes) = get("formation")? {
            self.formation = Some(decode("formation", &bytes)?);
        }
        if let Some(bytes) = get("state_hash")? {
            let bytes = bytes.try_into().map_err(|_| OpenError::Decode("state_hash".to_owned()))?;
            self.state_hash = Some(u64::from_le_bytes(bytes));
        }
        Ok(true)
    }

    pub(super) fn load_log(&mut self) -> Result<(), OpenError> {
        let read = self.db.begin_read().map_err(error)?;
        let mut written = 0;
        if let Some(log) = existing(read.open_table(LOG))? {
            written = log.len().map_err(error)?;
            for row in log.iter().map_err(error)? {
                let (index, value) = row.map_err(error)?;
                let begin = index.value();
                let what = || format!("the log from entry {begin}");
                self.log.load(begin, unseal(&what, value.value())?).map_err(|e| match e {
                    RowError::Decode => OpenError::Decode(what()),
                    RowError::Entry(text) => OpenError::Inconsistent(text),
                    RowError::Missing(index) => {
                        OpenError::Inconsistent(format!("log entry {index} is missing"))
                    }
                })?;
            }
        }
        if self.log.rows() as u64 != written
            || self.log.last().0 < self.hard_state.commit.max(self.flushed)
        {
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
            let piece = unseal(&|| format!("piece {number} of the state"), piece.value())?;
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
