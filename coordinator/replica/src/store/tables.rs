//! The tables of the store's file, and the checksum of each value in them.

use std::borrow::Cow;

use prost::Message;
use redb::{ReadableTable, TableDefinition};

use super::errors::OpenError;
use super::packing;

pub(super) const META: TableDefinition<'_, &str, &[u8]> = TableDefinition::new("meta");
/// The table in which earlier builds kept the log.
pub(super) const LOG: TableDefinition<'_, u64, &[u8]> = TableDefinition::new("log");
pub(super) const PIECES: TableDefinition<'_, u64, &[u8]> = TableDefinition::new("pieces");
/// The table that held the state in pre-release builds.
pub(super) const STATE: TableDefinition<'_, (u32, &str), &[u8]> = TableDefinition::new("state");

/// Where a store keeps its log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LogPlace {
    /// In the two log files.
    Files,
    /// In a redb table. Only old versions of Probity write this table. Opening the store moves the
    /// log to the log files.
    Table,
}

/// Appends the checksum of `bytes` to them.
pub(super) fn seal(bytes: &mut Vec<u8>) {
    let crc = crc32c::crc32c(bytes);
    bytes.extend_from_slice(&crc.to_le_bytes());
}

pub(crate) fn unseal<'b>(
    what: &dyn Fn() -> String,
    bytes: &'b [u8],
) -> Result<&'b [u8], OpenError> {
    let (value, crc) = bytes.split_last_chunk::<4>().ok_or_else(|| OpenError::Checksum(what()))?;
    if crc32c::crc32c(value) == u32::from_le_bytes(*crc) {
        Ok(value)
    } else {
        Err(OpenError::Checksum(what()))
    }
}

pub(super) fn error(e: impl Into<redb::Error>) -> redb::Error {
    e.into()
}

/// Returns the table in `opened`, or `None` if the table was never created. A table that exists but
/// cannot be read is an error.
pub(super) fn existing<T>(opened: Result<T, redb::TableError>) -> Result<Option<T>, OpenError> {
    match opened {
        Ok(table) => Ok(Some(table)),
        Err(redb::TableError::TableDoesNotExist(_)) => Ok(None),
        Err(e) => Err(OpenError::Store(e.into())),
    }
}

pub(super) fn decode<M: Message + Default>(what: &str, bytes: &[u8]) -> Result<M, OpenError> {
    M::decode(bytes).map_err(|_| OpenError::Decode(what.to_owned()))
}

/// Verifies and unpacks a value of the table [`PIECES`].
pub(super) fn open_piece(number: u64, value: &[u8]) -> Result<Cow<'_, [u8]>, OpenError> {
    let what = || format!("piece {number} of the state");
    packing::unpack(unseal(&what, value)?).ok_or_else(|| OpenError::Decode(what()))
}

/// Reads one piece (up to about 512 KiB) of the stored state, as it was when the transaction `read`
/// began.
pub(crate) fn read_piece(
    read: &redb::ReadTransaction,
    number: u64,
) -> Result<Vec<u8>, crate::Fatal> {
    let table = read.open_table(PIECES).map_err(error)?;
    let what = || format!("piece {number} of the state");
    let piece = table
        .get(number)
        .map_err(error)?
        .ok_or_else(|| crate::Fatal::Damaged(format!("{} is missing", what())))?;
    let opened = open_piece(number, piece.value()).map(Cow::into_owned);
    opened.map_err(|e| crate::Fatal::Damaged(e.to_string()))
}
