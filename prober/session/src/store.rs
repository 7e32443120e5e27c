//! The prober's database on disk. It holds the spool (its id and its rows), the assignments and the
//! highest fence. It also holds the ids of the faults that started or ended here. Fault reports
//! stay in the database until a coordinator confirms them.

use std::collections::BTreeMap;
use std::sync::Arc;

use probity_proto::v1::*;
use prost::Message;
use redb::{Database, ReadableDatabase, ReadableTable, TableDefinition};

use crate::assignment::Packed;

const META: TableDefinition<'_, &str, &[u8]> = TableDefinition::new("meta");
const ROWS: TableDefinition<'_, u64, &[u8]> = TableDefinition::new("rows");
const ASSIGNMENTS: TableDefinition<'_, u64, &[u8]> = TableDefinition::new("assignments");
const POSITIONS: TableDefinition<'_, u64, u64> = TableDefinition::new("positions");
const ENDED: TableDefinition<'_, &str, u64> = TableDefinition::new("ended");
const FAULT_REPORTS: TableDefinition<'_, u64, &[u8]> = TableDefinition::new("fault_reports");

/// How many fault ids the store remembers, so that no fault starts twice. Older ids are safe to
/// forget: the cluster does not request old faults again, and a new fault always gets a new id.
const ENDED_IDS_MAX: usize = 10_000;

/// An error of the prober's store.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// redb or the disk failed.
    #[error("the prober's store failed")]
    Store(#[from] redb::Error),
    /// A record cannot be decoded.
    #[error("the prober's store is damaged: {0}")]
    Damaged(String),
}

impl StoreError {
    /// Whether the file is damaged. A new file fixes damage, but not other errors such as a full
    /// disk.
    pub fn is_damage(&self) -> bool {
        match self {
            StoreError::Damaged(_) => true,
            StoreError::Store(e) => matches!(e, redb::Error::Corrupted(_)),
        }
    }
}

#[derive(Debug)]
pub(crate) struct Store {
    db: Database,
}

/// The contents of an existing store.
#[derive(Debug, Default)]
pub(crate) struct Saved {
    pub(crate) spool_id: String,
    pub(crate) numbers: Numbers,
    pub(crate) fence: u64,
    pub(crate) rows: Vec<ReportRow>,
    pub(crate) assignments: Vec<AssignmentSpec>,
    pub(crate) used_fault_ids: Vec<String>,
    /// The fault reports that no coordinator has confirmed yet. Each report is paired with its
    /// serial number.
    pub(crate) fault_reports: Vec<(u64, FaultReport)>,
    /// The revision of the desired set that the saved assignments come from. `cluster_id` names the
    /// cluster that sent this set.
    pub(crate) revision: u64,
    pub(crate) cluster_id: String,
    /// Whether the database was empty when it was opened. In that case nothing was loaded, and
    /// `spool_id` is a new id.
    pub(crate) fresh: bool,
    /// Whether ids may be missing from `used_fault_ids`, because this store is an older copy or
    /// replaces a lost store.
    pub(crate) fault_ids_lost: bool,
}

/// The sequence numbers of a spool. `delivery.rs` explains them.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Numbers {
    /// The number of the newest row.
    pub(crate) newest: u64,
    /// Rows up to this number may be sent without being written.
    pub(crate) reserved: u64,
    /// Set after a crash, until a coordinator has said which numbers are taken. The rows from this
    /// number on were made after the crash, and were never sent.
    pub(crate) unsent_from: Option<u64>,
}

/// What has happened to the spool since it was last written.
#[derive(Debug)]
pub(crate) struct Checkpoint {
    pub(crate) numbers: Numbers,
    /// The rows up to this number are committed, and are removed.
    pub(crate) acknowledged: u64,
    /// The rows that are neither acknowledged nor written.
    pub(crate) rows: Vec<Arc<ReportRow>>,
    /// The next slot to report, by assignment.
    pub(crate) positions: BTreeMap<u64, u64>,
}

fn error(e: impl Into<redb::Error>) -> redb::Error {
    e.into()
}

fn undecodable<T>(record: &str) -> impl Fn(T) -> StoreError + '_ {
    move |_| StoreError::Damaged(format!("cannot decode {record}"))
}

impl Store {
    /// Wraps an empty database as a store, without writing anything. The caller must then save the
    /// session's whole state in the store.
    pub(crate) fn empty(db: Database) -> Store {
        Store { db }
    }

    /// Opens the store in `db`, and returns it with its contents.
    ///
    /// Set `fault_ids_lost` if an earlier store was lost, because the ids of the started faults
    /// were lost with it. The flag is ignored unless `db` is empty.
    pub(crate) fn open(
        db: Database,
        new_spool_id: &str,
        fault_ids_lost: bool,
    ) -> Result<(Store, Saved), StoreError> {
        let store = Store { db };
        let saved = match store.load()? {
            Some(saved) => saved,
            None => {
                store.write(|txn| {
                    apply(txn, &Change::FaultIdsLost(fault_ids_lost))?;
                    put(txn, "spool_id", new_spool_id.as_bytes())
                })?;
                let spool_id = new_spool_id.to_owned();
                Saved { spool_id, fresh: true, fault_ids_lost, ..Saved::default() }
            }
        };
        Ok((store, saved))
    }

    fn load(&self) -> Result<Option<Saved>, StoreError> {
        let read = self.db.begin_read().map_err(error)?;
        let Ok(meta) = read.open_table(META) else { return Ok(None) };
        let get = |key: &str| meta.get(key).map_err(error).map(|v| v.map(|g| g.value().to_vec()));
        let number = |key: &str| -> Result<u64, StoreError> {
            let bytes = get(key)?;
            bytes.map_or(Ok(0), |b| b.try_into().map(u64::from_le_bytes).map_err(undecodable(key)))
        };
        let Some(spool_id) = get("spool_id")? else { return Ok(None) };
        let mut saved = Saved {
            spool_id: String::from_utf8(spool_id).map_err(undecodable("the spool id"))?,
            numbers: Numbers {
                newest: number("sequence")?,
                reserved: number("reserved")?,
                unsent_from: Some(number("unsent_from")?).filter(|from| *from > 0),
            },
            fence: number("fence")?,
            revision: number("revision")?,
            cluster_id: get("cluster_id")?.map_or(Ok(String::new()), |id| {
                String::from_utf8(id).map_err(undecodable("the cluster id"))
            })?,
            fault_ids_lost: get("fault_ids_lost")?.is_some_and(|lost| lost == [1]),
            ..Saved::default()
        };
        if let Ok(rows) = read.open_table(ROWS) {
            for row in rows.iter().map_err(error)? {
                let (_, value) = row.map_err(error)?;
                saved.rows.push(ReportRow::decode(value.value()).map_err(undecodable("a row"))?);
            }
        }
        let positions = read.open_table(POSITIONS).ok();
        if let Ok(table) = read.open_table(ASSIGNMENTS) {
            for row in table.iter().map_err(error)? {
                let (id, value) = row.map_err(error)?;
                let mut spec =
                    AssignmentSpec::decode(value.value()).map_err(undecodable("an assignment"))?;
                if let Some(positions) = &positions
                    && let Some(position) = positions.get(id.value()).map_err(error)?
                {
                    spec.next_n = spec.next_n.max(position.value());
                }
                saved.assignments.push(spec);
            }
        }
        if let Ok(ended) = read.open_table(ENDED) {
            for row in ended.iter().map_err(error)? {
                saved.used_fault_ids.push(row.map_err(error)?.0.value().to_owned());
            }
        }
        if let Ok(reports) = read.open_table(FAULT_REPORTS) {
            for row in reports.iter().map_err(error)? {
                let (number, value) = row.map_err(error)?;
                let report =
                    FaultReport::decode(value.value()).map_err(undecodable("a fault report"))?;
                saved.fault_reports.push((number.value(), report));
            }
        }
        Ok(Some(saved))
    }

    fn write(
        &self,
        change: impl FnOnce(&redb::WriteTransaction) -> Result<(), redb::Error>,
    ) -> Result<(), StoreError> {
        let mut txn = self.db.begin_write().map_err(error)?;
        txn.set_quick_repair(true);
        change(&txn)?;
        Ok(txn.commit().map_err(error)?)
    }

    /// Writes all changes in order, in one transaction.
    pub(crate) fn commit(&self, changes: &[Change]) -> Result<(), StoreError> {
        self.write(|txn| changes.iter().try_for_each(|change| apply(txn, change)))
    }
}

/// A change of the stored state.
#[derive(Debug)]
pub(crate) enum Change {
    /// Brings the spool up to date. Each batch ends with this change.
    Checkpoint(Checkpoint),
    /// Overwrites stored rows that were emptied to keep the spool within its limits.
    ReplaceRows(Vec<Arc<ReportRow>>),
    /// A revision of the desired set, with the assignments that this revision changed or removed.
    /// The revision and the assignments are written together, so that they still match after a
    /// crash.
    Assignments { revision: u64, changed: Vec<(u64, Packed)>, removed: Vec<u64> },
    /// Stores the cluster id, when a prober that has no cluster yet joins one.
    Cluster(String),
    /// The prober joins another cluster and drops the assignments, rows and fence of the old one,
    /// because they have no meaning across clusters.
    Join { cluster_id: String, spool_id: String },
    /// The highest fence.
    Fence(u64),
    /// Stores the ids of faults that started or ended. The store records their order, so that it
    /// can drop the oldest ids first. The field `before` says how many ids were stored earlier.
    UsedFaultIds { ids: Vec<String>, before: u64 },
    /// Records whether the prober may have forgotten some faults that it has started. This happens
    /// when an earlier store was lost, or when the store was restored from a backup.
    FaultIdsLost(bool),
    /// Stores the fault reports in `added`, each under its sequence number. Deletes the reports
    /// whose numbers are in `confirmed`, because a coordinator has confirmed them.
    FaultReports { added: Vec<(u64, FaultReport)>, confirmed: Vec<u64> },
    /// Sets the spool id, cluster id and fence, and removes all rows, so that the checkpoint writes
    /// them again. The session uses this change to fill a new store, and to renumber its rows.
    Begin { spool_id: String, cluster_id: String, fence: u64 },
}

fn apply(txn: &redb::WriteTransaction, change: &Change) -> Result<(), redb::Error> {
    match change {
        Change::Checkpoint(checkpoint) => put_checkpoint(txn, checkpoint),
        Change::ReplaceRows(rows) => put_rows(txn, rows),
        Change::Assignments { revision, changed, removed: gone } => {
            let mut table = txn.open_table(ASSIGNMENTS).map_err(error)?;
            let mut positions = txn.open_table(POSITIONS).map_err(error)?;
            for (id, packed) in changed {
                table.insert(id, &**packed).map_err(error)?;
            }
            for id in gone {
                table.remove(id).map_err(error)?;
                positions.remove(id).map_err(error)?;
            }
            put(txn, "revision", &revision.to_le_bytes())
        }
        Change::Cluster(id) => put(txn, "cluster_id", id.as_bytes()),
        Change::Join { cluster_id, spool_id } => {
            for table in [ROWS, ASSIGNMENTS] {
                txn.delete_table(table).map_err(error)?;
            }
            txn.delete_table(POSITIONS).map_err(error)?;
            for number in ["fence", "revision"] {
                put(txn, number, &0u64.to_le_bytes())?;
            }
            put(txn, "spool_id", spool_id.as_bytes())?;
            put(txn, "cluster_id", cluster_id.as_bytes())
        }
        Change::Fence(fence) => put(txn, "fence", &fence.to_le_bytes()),
        Change::UsedFaultIds { ids, before } => add_spent(txn, ids, *before),
        Change::FaultIdsLost(lost) => put(txn, "fault_ids_lost", &[u8::from(*lost)]),
        Change::FaultReports { added, confirmed } => {
            let mut table = txn.open_table(FAULT_REPORTS).map_err(error)?;
            for (number, report) in added {
                table.insert(number, report.encode_to_vec().as_slice()).map_err(error)?;
            }
            for number in confirmed {
                table.remove(number).map_err(error)?;
            }
            Ok(())
        }
        Change::Begin { spool_id, cluster_id, fence } => {
            txn.delete_table(ROWS).map_err(error)?;
            put(txn, "fence", &fence.to_le_bytes())?;
            put(txn, "spool_id", spool_id.as_bytes())?;
            put(txn, "cluster_id", cluster_id.as_bytes())
        }
    }
}

fn put_rows(txn: &redb::WriteTransaction, rows: &[Arc<ReportRow>]) -> Result<(), redb::Error> {
    let mut table = txn.open_table(ROWS).map_err(error)?;
    let mut bytes = Vec::new();
    for row in rows {
        bytes.clear();
        // Encoding into a vector cannot fail, because the vector grows.
        let _ = row.encode(&mut bytes);
        table.insert(row.sequence, bytes.as_slice()).map_err(error)?;
    }
    Ok(())
}

fn put_checkpoint(txn: &redb::WriteTransaction, new: &Checkpoint) -> Result<(), redb::Error> {
    let mut rows = txn.open_table(ROWS).map_err(error)?;
    rows.retain_in(..=new.acknowledged, |_, _| false).map_err(error)?;
    drop(rows);
    put_rows(txn, &new.rows)?;
    let mut positions = txn.open_table(POSITIONS).map_err(error)?;
    for (assignment, next_n) in &new.positions {
        positions.insert(assignment, next_n).map_err(error)?;
    }
    let Numbers { newest, reserved, unsent_from } = new.numbers;
    put(txn, "sequence", &newest.to_le_bytes())?;
    put(txn, "reserved", &reserved.to_le_bytes())?;
    put(txn, "unsent_from", &unsent_from.unwrap_or(0).to_le_bytes())
}

fn add_spent(txn: &redb::WriteTransaction, ids: &[String], before: u64) -> Result<(), redb::Error> {
    let mut table = txn.open_table(ENDED).map_err(error)?;
    for (id, order) in ids.iter().zip(before..) {
        table.insert(id.as_str(), order).map_err(error)?;
    }
    let oldest = (before + ids.len() as u64).saturating_sub(ENDED_IDS_MAX as u64);
    if oldest > 0 {
        table.retain(|_, order| order >= oldest).map_err(error)?;
    }
    Ok(())
}

fn put(txn: &redb::WriteTransaction, key: &str, value: &[u8]) -> Result<(), redb::Error> {
    txn.open_table(META).map_err(error)?.insert(key, value).map_err(error)?;
    Ok(())
}
