//! Repeats the firing alerts to Alertmanagers while there is no quorum. They would otherwise expire
//! there, and people would be told that their outage is over.
//!
//! A member that is cut off cannot know whether the others still work, and its state grows old. So
//! it repeats an alert only to the replicas that still have it.
//! Without the permission to list the alerts of an Alertmanager, it repeats all firing alerts.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use probity_coordinator_node::{Live, Node};
use probity_core::State;
use probity_proto::v1::OutboxRecord;
use probity_rpc::redact::Redactor;
use serde_json::json;

use super::endpoints::Endpoint;
use super::notifications;
use super::notifier::Notifier;
use super::receivers::{Delivery, Notification, Part, alertmanager_labels, kind, message};
use crate::config::LinkConfig;
use crate::egress::encode;

const REPEAT_EVERY: Duration = Duration::from_secs(60);
const ALERTS_MAX: usize = 10_000;

fn firing(state: &State, links: &LinkConfig) -> Vec<Delivery> {
    let known = state.outbox.iter().filter(|row| !row.resolved && row.delivered_revision != 0);
    let delivery = |row: &OutboxRecord| {
        notifications::receiver(state, row).filter(|(to, _)| kind(to).habits().needs_refresh)?;
        let episode = state.episodes.get(&row.episode)?.clone();
        notifications::delivery(state, row.clone(), episode, links)
    };
    known.filter_map(delivery).take(ALERTS_MAX).collect()
}

/// Runs until it is aborted.
pub(super) async fn run(node: Node, notifier: Notifier) {
    loop {
        let links = notifier.links.clone();
        let alerts = node.query(move |state: &State, _: &Live<'_>| firing(state, &links)).await;
        let mut failed = BTreeSet::new();
        for lead in alerts.unwrap_or_default() {
            let name = (lead.row.namespace.clone(), lead.row.receiver.clone());
            // A receiver that hangs must not delay the others with each of its alerts.
            if !failed.contains(&name)
                && let Err(error) = repeat(&notifier, lead, node.now_us()).await
            {
                tracing::warn!(receiver = name.1, error, "could not repeat the firing alerts");
                failed.insert(name);
            }
        }
        tokio::time::sleep(REPEAT_EVERY).await;
    }
}

async fn repeat(notifier: &Notifier, lead: Delivery, now_us: i64) -> Result<(), String> {
    let (receiver, labels) = (lead.receiver.clone(), alertmanager_labels(&lead.episode));
    let (settled, hidden) = (BTreeSet::new(), Redactor::default());
    let all = notifier.endpoints.resolve(&lead.row.namespace, &receiver, &hidden).await;
    let mut replicas = Vec::new();
    for endpoint in all.map_err(|error| hidden.text(error.to_string()))? {
        if !has_ended(&endpoint, &labels).await {
            replicas.push(endpoint);
        }
    }
    if replicas.is_empty() {
        return Ok(());
    }
    let first = Part { name: String::new(), lead, others: Vec::new() };
    let message = message(&Notification { first, more: Vec::new() }, now_us)?;
    let sent = notifier.endpoints.send_to_each(replicas, &receiver, message, &settled, &hidden);
    sent.await.map(drop).map_err(|failure| hidden.text(failure.text))
}

/// Whether a replica says that it has no such alert. If it cannot be read, the alert is repeated.
async fn has_ended(endpoint: &Endpoint, labels: &BTreeMap<String, String>) -> bool {
    let Endpoint::Http(http) = endpoint else { return false };
    // Versions of Alertmanager differ in how a filter escapes other characters.
    let is_plain = |text: &str| text.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    let plain = labels
        .iter()
        .filter(|(name, value)| is_plain(name) && value.split(['-', '.', ':', '/']).all(is_plain));
    let filters =
        plain.map(|(name, value)| format!("filter={}", encode(&format!("{name}=\"{value}\""))));
    let query = format!("?{}", filters.collect::<Vec<_>>().join("&"));
    let Ok(found) = http.get(&query).await else { return false };
    // Alertmanager drops a label without a value.
    let kept: BTreeMap<_, _> = labels.iter().filter(|(_, value)| !value.is_empty()).collect();
    found.as_array().is_some_and(|all| all.iter().all(|alert| alert["labels"] != json!(kept)))
}
