//! Raises the warnings that follow from the requests to this member: a credential in use expires
//! soon, or a proxy exposes a server without a login.
//!
//! `probity_core::expiry` has the rules for credentials.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant, SystemTime};

use jiff::Timestamp;
use probity_coordinator_node::Node;
use probity_core::expiry::Watch;
use probity_core::{State, number_key};
use probity_proto::times::SECOND_US;
use probity_proto::v1::{CredentialKind, ExpiringCredential, MemberWarning, WarningKind};
use probity_rpc::tls::Certified;
use probity_server::beat;
use tokio_util::sync::CancellationToken;

const LOOK_EVERY: Duration = Duration::from_secs(5);
/// How long the warning about a proxy lasts after its latest request.
const PROXY_KEPT: Duration = Duration::from_secs(86_400);

#[derive(Debug, Default)]
struct Seen {
    credentials: Watch,
    has_resumed: bool,
    lacks_login: bool,
    proxied_at: Option<Instant>,
}

/// A handle on what the requests to this member have shown.
#[derive(Debug, Clone, Default)]
pub(super) struct AccessWarnings(Arc<Mutex<Seen>>);

impl AccessWarnings {
    /// For a server on which the stored warning about a proxy still applies.
    pub(super) fn without_login() -> AccessWarnings {
        AccessWarnings(Arc::new(Mutex::new(Seen { lacks_login: true, ..Seen::default() })))
    }

    /// Updates the member's warnings until `stop` is cancelled.
    pub(super) fn start(&self, node: Node, stop: CancellationToken) {
        let own = self.clone();
        tokio::spawn(async move {
            while stop.run_until_cancelled(beat::wait(LOOK_EVERY)).await.is_some() {
                own.publish(&node).await;
            }
        });
    }

    fn lock(&self) -> MutexGuard<'_, Seen> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn on_token(&self, token: &ExpiringCredential) {
        self.lock().credentials.on_use(token, Timestamp::now().as_microsecond());
    }

    /// Servers renew their own certificates, so only those of users and programs count.
    pub(super) fn on_certificate(&self, shown: &Certified, at: SystemTime) {
        if shown.grants.iter().any(|grant| grant.role.is_part()) {
            return;
        }
        let credential = ExpiringCredential {
            kind: CredentialKind::Certificate.into(),
            id: shown.serial.clone(),
            holder: shown.name.clone(),
            starts_at_us: shown.issued_s() * SECOND_US,
            ends_at_us: shown.not_after_s * SECOND_US,
            revocation_id: shown.revocation_id,
            ..ExpiringCredential::default()
        };
        let at_us = Timestamp::try_from(at).unwrap_or_default().as_microsecond();
        self.lock().credentials.on_use(&credential, at_us);
    }

    pub(super) fn on_renewal(&self, shown: &Certified) {
        self.lock().credentials.on_renewal(&shown.serial);
    }

    pub(super) fn on_proxy(&self) {
        let before = self.lock().proxied_at.replace(Instant::now());
        if before.is_none_or(|at| at.elapsed() >= PROXY_KEPT) {
            tracing::warn!(
                "a request has X-Forwarded-For, but this server has no login, so each client of \
                 that proxy is an admin; restart `probity up` with --external-url"
            );
        }
    }

    async fn publish(&self, node: &Node) {
        let own = self.clone();
        let found = node.query(move |state, live| own.expiring(state, live.status.identity.id));
        let Ok(Some(credentials)) = found.await else { return };
        let warning = Some(MemberWarning { credentials, ..MemberWarning::default() });
        let warning = warning.filter(|warning| !warning.credentials.is_empty());
        node.warnings().put(WarningKind::CredentialExpires, "", warning);
        let proxied = self.lock().proxied_at.filter(|at| at.elapsed() < PROXY_KEPT);
        node.warnings().set(WarningKind::ProxyWithoutLogin, "", proxied.map(|_| String::new()));
    }

    /// Returns `None` if the cluster does not have this member.
    fn expiring(&self, state: &State, member: u64) -> Option<Vec<ExpiringCredential>> {
        let stored = &state.members.get(&number_key(member))?.warnings;
        let mut seen = self.lock();
        if !seen.has_resumed {
            seen.has_resumed = true;
            let was_proxied = stored.iter().any(|one| one.kind() == WarningKind::ProxyWithoutLogin);
            if was_proxied && seen.lacks_login {
                seen.proxied_at = Some(Instant::now());
            }
            seen.credentials.resume(stored.iter().flat_map(|warning| warning.credentials.clone()));
        }
        Some(seen.credentials.expiring(state, member, Timestamp::now().as_microsecond()))
    }
}
