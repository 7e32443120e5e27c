//! Retries the refused messages of a chat as soon as its secret changes.
//!
//! A secret is a file, so its change is not in the log. A new leader does not know the earlier
//! value, and retries once.

use std::collections::{BTreeSet, HashMap};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use probity_coordinator_api as api;
use probity_coordinator_node::{Live, Node, ProposeError};
use probity_core::State;
use probity_proto::v1::command::Op;
use probity_proto::v1::{OutboxRecord, RetryNotifications};
use probity_rpc::redact::Redactor;

use super::deliveries::receiver_of;
use super::endpoints::{Endpoint, Endpoints, receivers};
use super::reachability::ReceiverName;
use super::receivers::kind;

const ROUND_INTERVAL: Duration = Duration::from_secs(5);

/// A hash of the secrets of each chat.
type Hashes = HashMap<ReceiverName, u64>;

/// Watches the secrets while this member leads. Never returns.
pub(crate) async fn watch(node: Node, endpoints: Endpoints) {
    let mut known = Hashes::new();
    loop {
        probity_server::beat::wait(ROUND_INTERVAL).await;
        if !node.leadership.borrow().leading {
            known.clear();
        } else if let Ok(present) = read_hashes(&node, &endpoints).await
            && present != known
            && retry_changed(&node, &known, &present).await.is_ok()
        {
            known = present;
        }
    }
}

async fn read_hashes(node: &Node, endpoints: &Endpoints) -> Result<Hashes, ProposeError> {
    let mut hashes = Hashes::new();
    for (name, receiver) in receivers(node).await? {
        if kind(&receiver).answers().is_some()
            && let Ok(found) = endpoints.resolve(&name.0, &receiver, &Redactor::default()).await
            && let [Endpoint::Http(http)] = &found[..]
        {
            let mut hasher = DefaultHasher::new();
            let headers = Vec::from_iter(http.headers.values());
            (&http.url, &http.credential, &http.tls.identity, headers).hash(&mut hasher);
            hashes.insert(name, hasher.finish());
        }
    }
    Ok(hashes)
}

async fn retry_changed(node: &Node, known: &Hashes, present: &Hashes) -> Result<(), ProposeError> {
    let add = |refusing: &mut BTreeSet<_>, _: &State, _: &Live<'_>, row: &OutboxRecord| {
        if row.given_up && (row.next_attempt_at_us != 0 || !row.resolved) {
            refusing.insert(receiver_of(row));
        }
    };
    let mut refusing = api::fold(node, |state| &state.outbox, BTreeSet::new(), add).await?;
    refusing.retain(|name| present.contains_key(name) && present.get(name) != known.get(name));
    for (namespace, receiver) in refusing {
        let op = Op::RetryNotifications(RetryNotifications { namespace, receiver });
        node.propose(Node::command(op)).await?;
    }
    Ok(())
}
