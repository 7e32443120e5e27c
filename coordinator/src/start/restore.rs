//! Restores a backup file into the data directory of a new cluster. The whole file is checked
//! before anything is written.

use std::fs::File;
use std::path::Path;

use probity_coordinator_node::disk::DataFiles;
use probity_coordinator_node::format::{self, STATE_FILE};
use probity_coordinator_node::history_files::HistoryFiles;
use probity_core::State;
use probity_core::alerting::no_quorum;
use probity_core::alerting::urgent::UrgentReceivers;
use probity_proto::v1::{BackupHeader, MemberRecord, QuorumPages};
use probity_replica::Medium;

use crate::backups::file::{FileError, read, read_with};
use crate::backups::open_alerts::receivers_that_keep_alerts;
use crate::config::CoordinatorConfig;
use crate::notify::page_file;

/// The result of a restore.
#[derive(Debug)]
pub struct Restored {
    /// The id of the new cluster.
    pub cluster_id: String,
    /// The header of the backup.
    pub header: BackupHeader,
    /// The date of the backup's newest change.
    pub backed_up_at_us: i64,
    /// The receivers that may still have pages which the backup does not know: `NAMESPACE/NAME`.
    pub receivers_to_check: Vec<String>,
}

/// The resolves of the pages that the old members have sent about their lost quorum.
fn quorum_resolves(state: &State, member: &str, now_us: i64) -> QuorumPages {
    let any_member = state.members.iter().next().map_or(0, |member| member.id);
    let mut pages = no_quorum::prepare(state, any_member, &UrgentReceivers::of(state));
    for page in &mut pages {
        member.clone_into(&mut page.member);
        page.fired_at_us = state.calendar().date_us(state.now()).min(now_us - 1);
        page.resolved_at_us = now_us;
    }
    QuorumPages { pages, unled_us: 0 }
}

/// Restores a backup into the data directory of `config`, as the first member of a new cluster.
pub fn restore(path: &Path, config: &CoordinatorConfig) -> Result<Restored, FileError> {
    let dir = &config.data_dir;
    let io = |source| FileError::Io { path: dir.clone(), source };
    probity_server::private_dir::create(dir).map_err(io)?;
    // By default, the regular backups are in the data directory.
    let backups = config.backups.as_ref().map(|backups| &backups.dir);
    let mut entries = std::fs::read_dir(dir).map_err(io)?;
    if entries.any(|entry| !entry.is_ok_and(|entry| Some(&entry.path()) == backups)) {
        return Err(FileError::Exists(dir.clone()));
    }
    read(path)?;
    let history = HistoryFiles::new(dir);
    let checked =
        read_with(path, |segment| history.write_whole(segment.hash, &segment.data).map_err(io))?;
    let member = MemberRecord {
        id: crate::start::new_member_id(),
        name: config.name.clone(),
        address: config.advertise.clone(),
        http_address: config.http.to_string(),
        software_version: env!("CARGO_PKG_VERSION").to_owned(),
        max_command_version: crate::start::command_version(),
        ..MemberRecord::default()
    };
    let cluster_id = format!("{:016x}", rand::random::<u64>());
    let (old, now_us) = (checked.state(), jiff::Timestamp::now().as_microsecond());
    let resolves = quorum_resolves(old, &config.name, now_us);
    let backed_up_at_us = old.calendar().date_us(old.now());
    let receivers_to_check = receivers_that_keep_alerts(old);
    // The store gets its final name only when it is complete. An interrupted restore therefore
    // leaves no store that a coordinator would start with.
    let (partial, store) = (dir.join("coordinator.redb.partial"), dir.join(STATE_FILE));
    let files = DataFiles::new(&partial)
        .open()
        .map_err(|source| FileError::Store { path: dir.clone(), source })?;
    let header = checked
        .restore(files, &cluster_id, member, now_us, rand::random())
        .map_err(|source| FileError::Content { path: path.to_owned(), source })?;
    if header.without_leader {
        page_file::write(dir, &resolves).map_err(io)?;
    }
    format::mark(dir)?;
    std::fs::rename(&partial, &store).map_err(io)?;
    File::open(dir).and_then(|d| d.sync_all()).map_err(io)?;
    Ok(Restored { cluster_id, header, backed_up_at_us, receivers_to_check })
}
