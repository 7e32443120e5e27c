//! Restores a backup file into the data directory of a new cluster. The whole file is checked
//! before anything is written.

use std::fs::File;
use std::path::Path;

use probity_proto::v1::{BackupHeader, MemberRecord};
use probity_replica::Medium;

use crate::backups::file::{FileError, read, read_with};
use crate::config::CoordinatorConfig;
use crate::node::disk::DataFiles;
use crate::node::format::{self, STATE_FILE};
use crate::node::history_files::HistoryFiles;

/// The result of a restore.
#[derive(Debug)]
pub struct Restored {
    /// The id of the new cluster.
    pub cluster_id: String,
    /// The header of the backup.
    pub header: BackupHeader,
}

/// Restores a backup into the data directory of `config`, as the first member of a new cluster.
pub fn restore(path: &Path, config: &CoordinatorConfig) -> Result<Restored, FileError> {
    let dir = &config.data_dir;
    let io = |source| FileError::Io { path: dir.clone(), source };
    probity_server::private_dir::create(dir).map_err(io)?;
    if std::fs::read_dir(dir).map_err(io)?.next().is_some() {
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
    // The store gets its final name only when it is complete. An interrupted restore therefore
    // leaves no store that a coordinator would start with.
    let (partial, store) = (dir.join("coordinator.redb.partial"), dir.join(STATE_FILE));
    let files = DataFiles::new(&partial)
        .open()
        .map_err(|source| FileError::Store { path: dir.clone(), source })?;
    let header = checked
        .restore(
            files,
            &cluster_id,
            member,
            jiff::Timestamp::now().as_microsecond(),
            rand::random(),
        )
        .map_err(|source| FileError::Content { path: path.to_owned(), source })?;
    format::mark(dir)?;
    std::fs::rename(&partial, &store).map_err(io)?;
    File::open(dir).and_then(|d| d.sync_all()).map_err(io)?;
    Ok(Restored { cluster_id, header })
}
