//! Gets the certificate of a pod with the token of its Kubernetes service account.
//!
//! Pods start in any order, so a pod waits for its coordinators. If it ended instead, Kubernetes
//! would delay each restart for longer. Renewals use the certificate, and so need no API server.

use std::path::Path;
use std::time::Duration;

use probity_rpc::enrol::{self, JoinToken, SERVICE_ACCOUNT_PREFIX};
use probity_rpc::tls::TlsFiles;
use tokio_util::sync::CancellationToken;

use crate::{Fail, exit};

/// The pause after a failed enrolment.
const RETRY_EVERY: Duration = Duration::from_secs(1);
/// How often a pod checks whether its certificate has expired.
const CHECK_EVERY: Duration = Duration::from_secs(10);

/// Reads `token` and `ca.crt` in `dir`.
pub(super) fn read_token(dir: &Path) -> Result<JoinToken, Fail> {
    let token = crate::cmd::access::ca::read_token(&dir.join("token"))?;
    let root_fingerprint =
        TlsFiles::new(dir).root_fingerprint().map_err(|e| Fail::of(exit::MISUSE, &e))?;
    Ok(JoinToken { token: format!("{SERVICE_ACCOUNT_PREFIX}{token}"), root_fingerprint })
}

/// Waits until `files` has a valid certificate. From then on, a task enrols again if the
/// certificate expires, as after a long outage of the coordinators. The caller renews it.
pub(super) async fn keep_enrolled(
    servers: &[String],
    dir: &Path,
    files: &TlsFiles,
    stop: &CancellationToken,
) -> Result<(), Fail> {
    let first = stop.run_until_cancelled(enrol_unless_valid(servers, dir, files)).await;
    first.ok_or_else(|| Fail::no("stopped before a coordinator issued a certificate"))??;
    let (servers, dir, files) = (servers.to_vec(), dir.to_owned(), files.clone());
    tokio::spawn(async move {
        loop {
            tokio::time::sleep(CHECK_EVERY).await;
            if let Err(fail) = enrol_unless_valid(&servers, &dir, &files).await {
                tracing::warn!(why = fail.message, "could not enrol again");
            }
        }
    });
    Ok(())
}

/// Retries while no coordinator answers. A refusal is an error.
async fn enrol_unless_valid(servers: &[String], dir: &Path, files: &TlsFiles) -> Result<(), Fail> {
    if files.own().is_ok() {
        return Ok(());
    }
    loop {
        // The kubelet replaces the token, so each attempt reads it again.
        match enrol::enrol(servers, &read_token(dir)?, "", files).await {
            Ok(reply) => {
                tracing::info!(who = enrol::described(&reply), "enrolled");
                return Ok(());
            }
            Err(enrol::EnrolError::Unreachable(why)) => {
                tracing::info!(why, "waiting for a coordinator to enrol at");
            }
            Err(error) => return Err(Fail::of(exit::NO, &error)),
        }
        tokio::time::sleep(RETRY_EVERY).await;
    }
}
