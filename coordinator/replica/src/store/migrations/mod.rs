//! Moves the Raft log to the log files. Earlier builds kept the log in a redb table.
//!
//! The table is deleted only after the files are synced, so an interrupted move can start again.
//!
//! After a downgrade, an earlier build must not run without its log. So the move deliberately
//! deletes the key `truncated`. Without that key, earlier builds refuse to open the store.

use probity_proto::v1::{RaftEntries, RaftEntry};
use redb::{ReadableTable, ReadableTableMetadata};

use super::errors::OpenError;
use super::tables::{LOG, META, decode, error, existing, unseal};
use super::{Store, log_record};

impl Store {
    /// Reads the Raft log, oldest entries first, from the redb table in which earlier versions of
    /// Probity kept it.
    pub(super) fn read_log_table(&self) -> Result<Vec<RaftEntries>, OpenError> {
        let Some(table) = existing(self.read()?.open_table(LOG))? else { return Ok(Vec::new()) };
        let mut records = Vec::new();
        for row in table.iter().map_err(error)? {
            let (index, value) = row.map_err(error)?;
            let what = format!("the log from entry {}", index.value());
            let bytes = unseal(&|| what.clone(), value.value())?;
            let mut record: RaftEntries = decode(&what, bytes)?;
            if record.entries.is_empty() {
                // The earliest builds wrote one entry per row.
                record.entries.push(decode::<RaftEntry>(&what, bytes)?);
            }
            records.push(record);
        }
        if records.len() as u64 != table.len().map_err(error)? {
            return Err(OpenError::Inconsistent("rows of the log are missing".to_owned()));
        }
        Ok(records)
    }

    /// Moves the Raft log out of the redb table that earlier versions of Probity used. Writes the
    /// entries from memory to the log files, and then deletes the table.
    pub(super) fn move_log_to_files(&mut self) -> Result<(), redb::Error> {
        self.log_files.create()?;
        if let Err(error) = self.log_files.append(&log_record(self.log.entries(), &self.hard_state))
        {
            // Give the space back, because the disk may be full.
            let _ = self.log_files.create();
            return Err(error.into());
        }
        self.commit(|txn| {
            txn.delete_table(LOG).map_err(error)?;
            txn.open_table(META).map_err(error)?.remove("truncated").map_err(error)?;
            Self::put_log(txn, &self.hard_state, self.log.truncated, self.log_files.extent())
        })
    }
}
