//! Finds a running coordinator beside which this build cannot work.
//!
//! Only neighbouring releases can share a cluster. A coordinator asks the others before it creates
//! or migrates its store, so that after a refusal the earlier release simply starts again.

use std::collections::BTreeSet;
use std::path::Path;

use probity_coordinator_node::format::{self, STATE_FILE, STORE_FORMAT};
use probity_coordinator_node::trial_file::open_files;
use probity_replica::{Config, Replica};
use probity_server::panics;
use tokio::task::JoinSet;

use super::error::StartError;
use crate::config::CoordinatorConfig;
use crate::members::find::identify;

/// Fails if the data directory is new to this build, and a member that is more than one command
/// version away from `version` answers. Changes no file.
pub(super) async fn check(config: &CoordinatorConfig, version: u32) -> Result<(), StartError> {
    let mut members = match format::check(&config.data_dir) {
        // Opening the store reports an unusable directory.
        Ok(Some(STORE_FORMAT)) | Err(_) => return Ok(()),
        Ok(Some(_)) => stored_members(&config.data_dir),
        Ok(None) => Vec::new(),
    };
    if members.is_empty() {
        members.extend(config.initial_members.clone());
        members.extend(config.other_members.iter().map(|address| (String::new(), address.clone())));
    }
    members.retain(|(name, address)| *name != config.name && *address != config.advertise);
    let addresses: BTreeSet<String> = members.into_iter().map(|(_, address)| address).collect();
    let mut asked = JoinSet::new();
    for address in addresses {
        let tls = config.tls.clone();
        asked.spawn(async move { identify(&address, tls.as_ref(), None).await });
    }
    let mut answers = asked.join_all().await.into_iter().flatten();
    match answers.find(|other| other.max_command_version.abs_diff(version) > 1) {
        Some(other) => Err(StartError::OtherRelease {
            member: other.name,
            theirs: other.max_command_version,
            ours: version,
        }),
        None => Ok(()),
    }
}

/// The name and the address of each member in the store. Empty if the store cannot be read.
fn stored_members(dir: &Path) -> Vec<(String, String)> {
    let read = || {
        let files = open_files(&dir.join(STATE_FILE)).ok()?;
        let replica = Replica::open(Config::default(), files, rand::random()).ok()?;
        Some(replica.state().members.iter().map(|m| (m.name.clone(), m.address.clone())).collect())
    };
    panics::expected(read).flatten().unwrap_or_default()
}
