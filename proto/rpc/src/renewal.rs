//! Decides when a certificate is renewed, and renews that of a running server.
//!
//! The module `enrol` sends the request and replaces the files.

use std::time::Duration;

use crate::client::describe;
use crate::enrol::renew;
use crate::tls::{Certified, TlsFiles};

/// How often this host checks the age of its certificate. The interval matters for very short-lived
/// certificates, and after the clock was set.
pub const CHECK_EVERY: Duration = Duration::from_secs(5);
/// How long to wait when the current TLS files cannot be used.
const RETRY_EVERY: Duration = Duration::from_secs(60);
/// The longest wait after a failed renewal.
const RENEW_RETRY_MAX: Duration = Duration::from_secs(900);
/// The longest wait after a renewal whose new certificate is already due.
const CLOCK_PAUSE_MAX: Duration = Duration::from_secs(3_600);
const CLOCK_AHEAD: &str = "the new certificate is already due, so the clock of this host is ahead \
    of the coordinator's: synchronise the clocks";

/// Whether the certificate `own` in `files` should be renewed now.
pub fn is_due(files: &TlsFiles, own: &Certified) -> bool {
    let now_s = jiff::Timestamp::now().as_second();
    let is_due_early = own.renew_early_at_s().is_some_and(|at_s| now_s >= at_s);
    now_s >= own.renew_at_s() || is_due_early && files.is_issued_by_probity()
}

/// Renews the certificate in `files` each time [`is_due`] is true, and never returns.
/// With `at_once`, the first renewal does not wait for its time. `report` receives each result, for
/// the log.
pub async fn keep_renewed(
    addresses: impl Fn() -> Vec<String> + Send,
    files: TlsFiles,
    mut at_once: bool,
    report: impl Fn(Result<&Certified, &str>) + Send,
) {
    let mut clock_pause = CHECK_EVERY;
    loop {
        let now_s = jiff::Timestamp::now().as_second();
        match files.own() {
            Ok(own) if at_once || is_due(&files, &own) => {
                let addresses = addresses();
                match renew(&addresses, &files).await {
                    Ok(own) => {
                        at_once = false;
                        report(Ok(&own));
                        if is_due(&files, &own) {
                            report(Err(CLOCK_AHEAD));
                            // The coordinators need a moment to adopt a step of all clocks.
                            clock_pause = CLOCK_PAUSE_MAX.min(clock_pause * 4);
                            tokio::time::sleep(clock_pause.min(own.lifetime() / 10)).await;
                        }
                    }
                    Err(e) => {
                        report(Err(&describe(&e)));
                        // Retries become more frequent towards the expiry. Even if no coordinator
                        // can issue certificates for a while, the fleet retries in time without
                        // flooding the cluster.
                        let left = u64::try_from(own.not_after_s - now_s).unwrap_or(0);
                        tokio::time::sleep(
                            RENEW_RETRY_MAX.min(Duration::from_secs((left / 20).max(1))),
                        )
                        .await;
                    }
                }
            }
            Ok(own) => {
                clock_pause = CHECK_EVERY;
                let wait = u64::try_from(own.renew_at_s() - now_s).unwrap_or(0).max(1);
                tokio::time::sleep(CHECK_EVERY.min(Duration::from_secs(wait))).await;
            }
            Err(e) => {
                report(Err(&describe(&e)));
                tokio::time::sleep(RETRY_EVERY).await;
            }
        }
    }
}
