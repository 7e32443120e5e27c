//! Warns while an `.allow` file is invalid, because that blocks new uses of its secret.
//!
//! Each member reads its own files. The leader also warns for the probers, which report such a file
//! in their heartbeats.

use std::time::Duration;

use probity_coordinator_api as api;
use probity_coordinator_node::{Live, Node};
use probity_core::State;
use probity_proto::v1::{ProberRecord, WarningKind};

use crate::secrets::Secrets;

const LOOK_EVERY: Duration = Duration::from_secs(10);

/// Never returns.
pub(crate) async fn watch(node: Node, secrets: Secrets) {
    loop {
        probity_server::beat::wait(LOOK_EVERY).await;
        secrets.save_uses().await;
        // A member of the last release would give the alert another name.
        if !node.shared.grants.borrow().view().are_enforced() {
            continue;
        }
        let found = match secrets.find_broken_allow_file().await {
            Some(own) => Some(own),
            None => of_probers(&node).await,
        };
        node.warnings().set(WarningKind::AllowFileInvalid, "", found);
    }
}

async fn of_probers(node: &Node) -> Option<String> {
    if !node.leadership.borrow().leading {
        return None;
    }
    let see = |found: &mut Option<String>, _: &State, live: &Live<'_>, prober: &ProberRecord| {
        if found.is_none()
            && prober.alive
            && let Some(heard) = live.fleet.get(&prober.name)
            && !heard.heartbeat.invalid_allow_file.is_empty()
        {
            *found =
                Some(format!("on prober {}, {}", prober.name, heard.heartbeat.invalid_allow_file));
        }
    };
    api::fold(node, |state| &state.probers, None, see).await.ok()?
}
