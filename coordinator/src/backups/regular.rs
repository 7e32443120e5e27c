//! Writes the regular backups, from this member's own state.
//!
//! The newest file says when the next one is due, so restarts neither add nor skip backups. The
//! latest file goes only after its successor was written and checked. The state is read twice: the
//! first pass measures it, so that `space` can make room before anything is written.

use std::error::Error;
use std::path::{Path, PathBuf};
use std::time::Duration;

use jiff::Timestamp;
use probity_coordinator_node::Node;
use probity_coordinator_node::history_files::HistoryFiles;
use probity_proto::v1::WarningKind;
use probity_replica::Backup;
use probity_rpc::client::describe;
use probity_server::private_dir;
use prost::Message;
use tokio::task::spawn_blocking;
use tokio_util::sync::CancellationToken;

use crate::backups::complete::{Archive, Contents};
use crate::backups::file::{Writer, parts};
use crate::backups::rotation::{BackupsConfig, Series};
use crate::backups::space::{make_room, plan_room};

/// The wait after a start, in which the member catches up, and after a failure.
const PAUSE: Duration = Duration::from_secs(300);

type Failure = Box<dyn Error + Send + Sync>;

pub(crate) async fn run(
    node: Node,
    name: String,
    data_dir: PathBuf,
    config: BackupsConfig,
    contents: Contents,
    stop: CancellationToken,
) {
    let pause = PAUSE.min(config.every);
    let work = async {
        let mut wait = pause;
        loop {
            tokio::time::sleep(wait).await;
            let result = back_up_if_due(&node, &name, &data_dir, &config, contents.clone()).await;
            wait = *result.as_ref().unwrap_or(&pause);
            let problem = result.err().map(|error| {
                let (dir, error) = (config.dir.display(), describe(&*error));
                tracing::error!(%dir, error, "could not write a backup");
                format!("{dir}: {error}")
            });
            node.warnings().set(WarningKind::BackupFails, "", problem);
        }
    };
    stop.run_until_cancelled(work).await;
}

/// Returns the time until the next backup is due.
async fn back_up_if_due(
    node: &Node,
    name: &str,
    data_dir: &Path,
    config: &BackupsConfig,
    contents: Contents,
) -> Result<Duration, Failure> {
    let (name, BackupsConfig { dir, every, keep }) = (name.to_owned(), config.clone());
    let cluster_id = node.query(|state, _| state.meta().cluster_id.clone()).await?;
    if cluster_id.is_empty() {
        // This member still waits for its cluster.
        return Ok(PAUSE.min(every));
    }
    let data_dir = data_dir.to_owned();
    let now = Timestamp::now();
    let is_complete = !contents.encrypt_to.is_empty();
    let look = move || {
        if dir.starts_with(&data_dir) {
            // A deleted data directory must not come back with the default mode.
            private_dir::create(&data_dir)?;
        }
        let series = Series::open(&dir, &name, &cluster_id)?;
        let series = if is_complete { series.complete() } else { series };
        series.newest(now).map(|newest| (series, newest))
    };
    let (series, newest) = spawn_blocking(look).await??;
    let age = newest.map_or(every, |time| now.duration_since(time).unsigned_abs());
    if age < every {
        return Ok(every - age);
    }
    let (series, state_bytes) = measure_state(node, series, now).await?;
    let (state, history) = (node.backup().await??, node.shared.history_files.clone());
    let write = move || {
        let path = series.path(now);
        let bytes = if is_complete {
            let mut archive = Archive::create(&path, &contents)?;
            // The state is on disk twice, until the archive is complete.
            make_room(&series, now, 2 * state_bytes + archive.files_bytes())?;
            add_state(&mut archive.state, state, history, &path)?;
            archive.finish()?
        } else {
            make_room(&series, now, state_bytes)?;
            let mut writer = Writer::create(&path)?;
            add_state(&mut writer, state, history, &path)?;
            let (_, _, bytes) = writer.finish()?;
            bytes
        };
        tracing::info!(path = %path.display(), bytes, "wrote a backup");
        series.remove_old(&path, keep)?;
        Ok(every)
    };
    spawn_blocking(write).await?
}

/// Returns `series`, and the size of the state's backup. The size includes a sixteenth for the
/// headers of the parts, and for growth until the second pass.
async fn measure_state(
    node: &Node,
    series: Series,
    now: Timestamp,
) -> Result<(Series, u64), Failure> {
    let (state, history) = (node.backup().await??, node.shared.history_files.clone());
    let measure = move || -> Result<(Series, u64), Failure> {
        // On a volume without any room, a retry need not read the state.
        plan_room(&series, now, 0)?;
        let mut bytes = 0;
        for part in parts(state, Some(history)) {
            bytes += part?.encoded_len() as u64;
        }
        Ok((series, bytes + bytes / 16))
    };
    spawn_blocking(measure).await?
}

fn add_state(
    writer: &mut Writer,
    state: Backup,
    history: HistoryFiles,
    path: &Path,
) -> Result<(), Failure> {
    for part in parts(state, Some(history)) {
        writer.add_part(part?)?;
    }
    let (found, listed) = writer.history_files();
    if found < listed {
        tracing::warn!(path = %path.display(), found, listed, "a backup lacks history files");
    }
    Ok(())
}
