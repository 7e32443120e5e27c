//! Renews the certificate of a user when it is due. This happens after a command that has reached
//! a coordinator.
//!
//! A command never fails because of the renewal. A renewal can fail because the files are
//! read-only, or because the issuer's certificate is about to expire. The user is then warned, but
//! only shortly before the user's certificate expires.

use std::fs::{File, OpenOptions};
use std::os::unix::fs::MetadataExt;
use std::time::Duration;

use probity_rpc::enrol;
use probity_rpc::tls::{Certified, TlsFiles, format_time};

use crate::client::settings::Settings;
use crate::render::output::print_err;

/// How long a CLI command waits for the cluster to renew the user's certificate.
const RENEWAL_TIMEOUT: Duration = Duration::from_secs(5);
/// The file that a renewal locks. Without the lock, two concurrent renewals could leave a key and a
/// certificate that do not match.
const LOCK: &str = "renewal.lock";
/// If a renewal fails, the user is warned only in the last sixth of the certificate's lifetime.
/// This constant is the 6 in that 1/6.
const WARN_BELOW_FRACTION: i64 = 6;

/// Takes the renewal lock. Returns `None` if another command holds the lock, and an error with the
/// reason if this user cannot take it.
fn lock(files: &TlsFiles) -> Result<Option<File>, String> {
    let key = files.path("tls.key");
    let owner = std::fs::metadata(&key).map_err(|e| format!("{}: {e}", key.display()))?.uid();
    // Only the owner of the key renews it. If root wrote the new key or created the lock file, the
    // owner could not use them.
    if nix::unistd::geteuid().as_raw() != owner {
        return Err(format!("{} belongs to another user", key.display()));
    }
    let path = files.path(LOCK);
    let file = OpenOptions::new()
        .create(true)
        .append(true)
        .open(&path)
        .map_err(|e| format!("{}: {e}", path.display()))?;
    Ok(file.try_lock().is_ok().then_some(file))
}

/// Completes a renewal that a crash has interrupted. Called before the command uses the TLS files.
pub(crate) fn complete_renewal(settings: &Settings) {
    let Some(files) = settings.tls_dir.as_ref().map(TlsFiles::new) else { return };
    if files.path("tls.crt.new").exists()
        && let Ok(Some(_lock)) = lock(&files)
    {
        // An error is ignored here, because the command reports it when it uses the files.
        let _ = enrol::complete_renewal(&files);
    }
}

/// Renews the user's certificate after a CLI command, if the renewal is due.
///
/// `reached` is the address of the coordinator that answered the CLI command. That coordinator is
/// asked first for the new certificate. If `reached` is `None`, nothing is renewed.
pub(crate) async fn renew_if_due(settings: &Settings, reached: Option<&str>) {
    let (Some(files), Some(reached)) = (settings.tls_dir.as_ref().map(TlsFiles::new), reached)
    else {
        return;
    };
    // Users with a token do not have a certificate.
    let Ok(own) = files.own() else { return };
    let now_s = jiff::Timestamp::now().as_second();
    if !probity_rpc::renewal::is_due(&files, &own) || own.grants.iter().any(|g| g.role.is_part()) {
        return;
    }
    match renew(settings, &files, reached).await {
        Ok(Some(own)) => print_err!(
            "the certificate of {} was renewed: it is valid until {}",
            own.name,
            format_time(own.not_after_s)
        ),
        Ok(None) => {}
        Err(why)
            if own.not_after_s - now_s
                < (own.not_after_s - own.issued_s()) / WARN_BELOW_FRACTION =>
        {
            print_err!(
                "warning: the certificate of {} expires at {} and could not be renewed: {why} (to \
                 get a new one: `probity ca token`, `probity ca enrol`)",
                own.name,
                format_time(own.not_after_s)
            )
        }
        Err(_) => {}
    }
}

async fn renew(
    settings: &Settings,
    files: &TlsFiles,
    reached: &str,
) -> Result<Option<Certified>, String> {
    // Take the lock first: a certificate that cannot be stored must not be requested.
    let Some(_lock) = lock(files)? else { return Ok(None) };
    let others = settings.server.iter().filter(|s| *s != reached).cloned();
    let addresses: Vec<String> = std::iter::once(reached.to_owned()).chain(others).collect();
    match tokio::time::timeout(RENEWAL_TIMEOUT, enrol::renew(&addresses, files)).await {
        Ok(renewed) => renewed.map(Some).map_err(|e| probity_rpc::client::describe(&e)),
        Err(_) => Err(format!("no response within {} s", RENEWAL_TIMEOUT.as_secs())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn renewal_needs_the_lock_and_the_owner_of_the_files() {
        let dir = tempfile::tempdir().expect("a directory");
        let files = TlsFiles::new(dir.path());
        assert!(lock(&files).is_err_and(|why| why.contains("tls.key")), "no key: nothing to renew");
        assert!(!files.path(LOCK).exists());
        std::fs::write(files.path("tls.key"), "").expect("a file");
        let held = lock(&files).expect("writable");
        assert!(held.is_some());
        assert!(lock(&files).expect("writable").is_none(), "another has it");
        drop(held);
        assert!(lock(&files).expect("writable").is_some());
    }

    #[test]
    fn root_leaves_the_files_of_another_user_alone() {
        let dir = tempfile::tempdir().expect("a directory");
        let files = TlsFiles::new(dir.path());
        let give_away = |name: &str| {
            std::fs::write(files.path(name), "")?;
            std::os::unix::fs::chown(files.path(name), Some(65_533), None)
        };
        if give_away("tls.key").is_err() {
            return probity_test_support::skip("only root can give a file to another user");
        }

        assert!(lock(&files).is_err());
        assert!(!files.path(LOCK).exists(), "the owner could not open root's lock file");
        give_away(LOCK).expect("a lock file of the owner");
        assert!(lock(&files).is_err());
    }
}
