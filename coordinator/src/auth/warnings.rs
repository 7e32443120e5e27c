//! Raises the warning that a credential which this member sees in use expires soon.
//!
//! `probity_core::expiry` has the rules for credentials.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};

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

#[derive(Debug, Default)]
struct Seen {
    credentials: Watch,
    has_resumed: bool,
}

/// A handle on what the requests to this member have shown.
#[derive(Debug, Clone, Default)]
pub(super) struct AccessWarnings(Arc<Mutex<Seen>>);

impl AccessWarnings {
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

    async fn publish(&self, node: &Node) {
        let own = self.clone();
        let found = node.query(move |state, live| own.expiring(state, live.status.identity.id));
        let Ok(Some(credentials)) = found.await else { return };
        let warning = Some(MemberWarning { credentials, ..MemberWarning::default() });
        let warning = warning.filter(|warning| !warning.credentials.is_empty());
        node.warnings().put(WarningKind::CredentialExpires, "", warning);
    }

    /// Returns `None` if the cluster does not have this member.
    fn expiring(&self, state: &State, member: u64) -> Option<Vec<ExpiringCredential>> {
        let stored = &state.members.get(&number_key(member))?.warnings;
        let mut seen = self.lock();
        if !seen.has_resumed {
            seen.has_resumed = true;
            seen.credentials.resume(stored.iter().flat_map(|warning| warning.credentials.clone()));
        }
        Some(seen.credentials.expiring(state, member, Timestamp::now().as_microsecond()))
    }
}
