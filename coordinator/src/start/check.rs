//! `probity coordinator --check`: takes each step of the start that can fail, and changes nothing.
//!
//! The store is opened by the same code as at the start, but all writes stay in memory. So a
//! recovery after a crash, or a conversion from an earlier format, is tried and then discarded.

use std::path::Path;

use probity_coordinator_node::format::{self, STATE_FILE};
use probity_coordinator_node::trial_file::{TrialFile, open_files};
use probity_replica::Replica;
use probity_server::panics;
use probity_server::preflight::{self, Addresses, Report};

use super::{
    StartError, command_version, issuer_warning, load_tls, other_releases, refusal_of_store,
    replica_config,
};
use crate::auth::openid::OpenId;
use crate::config::CoordinatorConfig;
use crate::egress::Policy;

/// Returns the error with which the coordinator would refuse to start.
pub async fn check(config: &CoordinatorConfig) -> Result<Report, StartError> {
    probity_rpc::crypto::install();
    if let Some(files) = &config.tls {
        load_tls(&files.after_renewal(), config)?;
    }
    let is_running = check_data_directory(&config.data_dir)?;
    let mut addresses = Addresses::new(is_running);
    let public = config.status_page.as_ref().map(|page| page.listen);
    for address in [config.http, config.grpc].into_iter().chain(public) {
        addresses.check_tcp(address).map_err(|source| StartError::Listen { address, source })?;
    }
    let egress = Policy(config.address_policy).into();
    let openid = config.openid.clone().map(|openid| OpenId::new(openid, &egress));
    openid.transpose().map_err(StartError::Client)?;
    let mut warnings = config.secrets().check_own().await;
    warnings.extend(issuer_warning(config));
    // Only a warning, because the check also precedes an upgrade with a full stop.
    let beside = other_releases::check(config, command_version()).await;
    warnings.extend(beside.err().map(|error| error.to_string()));
    Ok(Report { is_running, warnings })
}

/// Checks the data directory and the store in it. Returns whether a coordinator has the store open.
fn check_data_directory(dir: &Path) -> Result<bool, StartError> {
    preflight::check_directory(dir)
        .map_err(|source| StartError::DataDir { dir: dir.to_owned(), source })?;
    // The format number is readable even while a coordinator runs.
    format::check(dir)?;
    let path = dir.join(STATE_FILE);
    let is_open = || {
        let is_locked = TrialFile::open(&path).and_then(|file| file.is_locked());
        is_locked.map_err(|source| StartError::Open { path: path.clone(), source })
    };
    if is_open()? {
        return Ok(true);
    }
    let tried = panics::expected(|| try_store(&path));
    match tried.unwrap_or_else(|| Err(StartError::NoStore(path.clone()))) {
        Ok(()) => Ok(false),
        // A coordinator has started meanwhile, and has changed the files during the read.
        Err(_) if is_open()? => Ok(true),
        Err(error) => Err(error),
    }
}

fn try_store(path: &Path) -> Result<(), StartError> {
    let files =
        open_files(path).map_err(|source| StartError::Open { path: path.to_owned(), source })?;
    Replica::open(replica_config(), files, rand::random()).map_err(refusal_of_store)?;
    Ok(())
}
