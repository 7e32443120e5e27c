//! Repeats the firing alerts to Alertmanagers while there is no quorum. They would otherwise expire
//! there, and people would be told that their outage is over.

use std::collections::BTreeSet;
use std::time::Duration;

use probity_core::State;
use probity_proto::v1::OutboxRecord;
use probity_rpc::redact::Redactor;

use super::notifications;
use super::notifier::Notifier;
use super::receivers::{Delivery, Notification, Part, kind, message};
use crate::config::LinkConfig;
use crate::node::{Live, Node};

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
    let (namespace, receiver) = (lead.row.namespace.clone(), lead.receiver.clone());
    let first = Part { name: String::new(), lead, others: Vec::new() };
    let message = message(&Notification { first, more: Vec::new() }, now_us)?;
    let (settled, hidden) = (BTreeSet::new(), Redactor::default());
    let sent = notifier.endpoints.send_to_all(&namespace, &receiver, message, &settled, &hidden);
    sent.await.map(drop).map_err(|failure| hidden.text(failure.text))
}
