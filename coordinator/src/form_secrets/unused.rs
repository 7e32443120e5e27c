//! Deletes a form's secret once no resource names it, and no delivery needs it.
//!
//! A resource can also go by `probity delete`, by a prune or by an edit. Only a secret that this
//! process has seen in use is deleted: another file may belong to a form that is being saved, or to
//! a store that is not restored yet.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use probity_coordinator_api as api;
use probity_coordinator_node::{Live, Node, ProposeError};
use probity_core::State;
use probity_proto::secret_uses::SecretUses;
use probity_proto::v1::{DeletedReceiverRecord, Resource};

use super::{DIGITS, PREFIX, SecretsDir, is_own_name};

/// A script that deletes a resource and applies it again keeps its secret.
const GRACE: Duration = Duration::from_secs(10);
/// The pause after a search of all resources.
const REST: Duration = Duration::from_secs(1);

/// Never returns.
pub(crate) async fn remove(node: Node, dir: SecretsDir) {
    let mut agenda = node.shared.agenda.subscribe();
    // The secrets that were in use, each with the time since which it is not.
    let mut known: BTreeMap<String, Option<Instant>> = BTreeMap::new();
    let mut searched_at = None;
    loop {
        let seen = node.query(|state, _| {
            let revisions = [state.resources.revision(), state.deleted_receivers.revision()];
            (revisions, state.members.len() == 1, state.deleted_receivers.is_empty())
        });
        let Ok((revisions, is_alone, has_no_resolves)) = seen.await else { return };
        if searched_at != Some(revisions)
            && let Ok(used) = find_used(&node).await
        {
            searched_at = Some(revisions);
            for unused_since in known.values_mut() {
                unused_since.get_or_insert_with(Instant::now);
            }
            known.extend(used.into_iter().map(|name| (name, None)));
        }
        let is_due = |since: &mut Option<Instant>| since.is_some_and(|at| at.elapsed() >= GRACE);
        for (name, _) in Vec::from_iter(known.extract_if(.., |_, since| is_due(since))) {
            if is_alone && dir.remove(&name).await {
                tracing::info!(secret = name, "deleted a secret of a form that no resource uses");
            }
        }
        tokio::time::sleep(REST).await;
        let is_idle = has_no_resolves && known.values().all(Option::is_none);
        if is_idle && agenda.changed().await.is_err() {
            return;
        }
    }
}

async fn find_used(node: &Node) -> Result<BTreeSet<String>, ProposeError> {
    let in_resource = |used: &mut BTreeSet<String>, _: &State, _: &Live<'_>, one: &Resource| {
        let text = &one.document_json;
        let starts = text.match_indices(PREFIX);
        let names = starts.filter_map(|(at, _)| text.get(at..at + PREFIX.len() + DIGITS));
        used.extend(names.filter(|name| is_own_name(name)).map(str::to_owned));
    };
    let in_deleted =
        |used: &mut BTreeSet<String>, _: &State, _: &Live<'_>, one: &DeletedReceiverRecord| {
            let receiver = one.spec.as_ref().and_then(|spec| spec.receiver.as_ref());
            let uses = receiver.map(SecretUses::of_receiver).unwrap_or_default();
            used.extend(uses.0.into_keys().filter(|name| is_own_name(name)));
        };
    let used = api::fold(node, |state| &state.resources, BTreeSet::new(), in_resource).await?;
    api::fold(node, |state| &state.deleted_receivers, used, in_deleted).await
}
