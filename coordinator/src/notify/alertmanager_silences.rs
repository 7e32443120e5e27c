//! Treats a silence in Alertmanager as an acknowledgement of the alert.
//!
//! Alertmanager does not announce silences, so the leader polls Alertmanager about each delivered
//! alert. Alertmanager itself decides which silences match. The acknowledgement ends when
//! Alertmanager lists the alert without a silence. If Alertmanager does not answer or does not list
//! the alert, the acknowledgement stays as it is.

use std::collections::BTreeMap;
use std::time::Duration;

use probity_coordinator_api as api;
use probity_coordinator_node::{Live, Node};
use probity_core::{State, resource_key};
use probity_proto::ResourceKind;
use probity_proto::v1::command::Op;
use probity_proto::v1::receiver_spec::Receiver;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use probity_rpc::redact::Redactor;
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::endpoints::{Endpoint, Endpoints};
use super::receivers::alertmanager_labels;
use crate::egress::encode;

const ROUND_INTERVAL: Duration = Duration::from_secs(5);
/// The leader polls Alertmanager in rounds, to learn which alerts are silenced. One round asks
/// about at most this many alerts, in parallel. The next round continues with the remaining alerts.
const PER_ROUND_MAX: usize = 32;
/// Maximum length of a silence author's name, in characters.
const AUTHOR_CHARS_MAX: usize = 100;
const ALERTMANAGER: &str = "Alertmanager";

/// A firing alert that an Alertmanager has accepted.
struct Accepted {
    /// A partly filled event that identifies the alert and its Alertmanager receiver. It is
    /// completed and committed when a silence begins or ends.
    event: ReceiverEvent,
    receiver: Receiver,
    labels: BTreeMap<String, String>,
    /// Whether Probity has already recorded that this Alertmanager silences the alert. Probity
    /// records a silence as an acknowledgement.
    is_silenced: bool,
}

/// Polls Alertmanager for silences while this coordinator is the leader. Marks an alert as
/// acknowledged for as long as Alertmanager silences it.
pub(crate) async fn run(node: Node, endpoints: Endpoints, stop: CancellationToken) {
    let rounds = async {
        let mut done = 0;
        loop {
            probity_server::beat::wait(ROUND_INTERVAL).await;
            if !node.leadership.borrow().leading {
                continue;
            }
            let see = |all: &mut Vec<_>, state: &State, _: &Live<'_>, row: &OutboxRecord| {
                all.extend(Accepted::of(state, row));
            };
            let all = api::fold(&node, |state| &state.outbox, Vec::new(), see).await;
            let all: Vec<Accepted> = all.unwrap_or_default();
            let first = if done < all.len() { done } else { 0 };
            done = first + PER_ROUND_MAX;
            let due = all.into_iter().skip(first).take(PER_ROUND_MAX);
            let asked: JoinSet<_> =
                due.map(|a| a.follow(node.clone(), endpoints.clone())).collect();
            asked.join_all().await;
        }
    };
    stop.run_until_cancelled(rounds).await;
}

impl Accepted {
    fn of(state: &State, row: &OutboxRecord) -> Option<Accepted> {
        if row.resolved || row.delivered_revision == 0 {
            return None;
        }
        let key = resource_key(ResourceKind::Receiver.name(), &row.namespace, &row.receiver);
        let Some(Spec::Receiver(spec)) = &state.resources.get(&key)?.spec else { return None };
        let receiver = spec.receiver.as_ref().filter(|r| matches!(r, Receiver::Alertmanager(_)))?;
        let episode = state.episodes.get(&row.episode)?;
        // An acknowledgement from elsewhere does not depend on a silence.
        if episode.acknowledgement.as_ref().is_some_and(|taken| taken.receiver != row.receiver) {
            return None;
        }
        let event = ReceiverEvent {
            namespace: row.namespace.clone(),
            receiver: row.receiver.clone(),
            episode: row.episode.clone(),
            ..ReceiverEvent::default()
        };
        let mut labels = alertmanager_labels(episode);
        // Alertmanager drops labels without a value.
        labels.retain(|_, value| !value.is_empty());
        let is_silenced = episode.acknowledgement.is_some();
        Some(Accepted { event, receiver: receiver.clone(), labels, is_silenced })
    }

    /// Asks Alertmanager whether a silence for this alert has begun or ended, and commits any
    /// change to the cluster's log. Errors are ignored, because a later poll tries again.
    async fn follow(self, node: Node, endpoints: Endpoints) {
        let Some((kind, actor)) = self.find_change(&endpoints).await else { return };
        let credential = format!("silence at Receiver/{}", self.event.receiver);
        let event = ReceiverEvent { kind: kind.into(), at_us: node.now_us(), ..self.event };
        let op = Some(Op::ReceiverEvent(event));
        let _ = node.propose(Command { actor, credential, op, ..Command::default() }).await;
    }

    /// Asks Alertmanager whether a silence for this alert has begun or ended. A silence on any one
    /// Alertmanager replica is enough.
    ///
    /// For a new silence, returns `Acknowledged` and the silence's author. For an ended silence,
    /// returns `Unacknowledged` and the name "Alertmanager". Returns `None` if it finds no change.
    async fn find_change(&self, endpoints: &Endpoints) -> Option<(ReceiverEventKind, String)> {
        let hidden = Redactor::default();
        let replicas =
            endpoints.resolve(&self.event.namespace, &self.receiver, &hidden).await.ok()?;
        let mut has_ended = false;
        for replica in &replicas {
            let Endpoint::Http(replica) = replica else { continue };
            let Ok(alerts) = replica.get(&query(&self.labels)).await else {
                continue;
            };
            let Some(silences) = silences_of(&alerts, &self.labels) else { continue };
            let Some(id) = silences.first().and_then(Value::as_str) else {
                has_ended = self.is_silenced;
                continue;
            };
            if self.is_silenced {
                return None;
            }
            let silence = replica.get(&format!("silence/{}", encode(id))).await.ok()?;
            let author = silence["createdBy"].as_str().filter(|author| !author.is_empty());
            let author = hidden.text(author.unwrap_or(ALERTMANAGER).to_owned());
            let author = author.chars().take(AUTHOR_CHARS_MAX).collect();
            return Some((ReceiverEventKind::Acknowledged, author));
        }
        has_ended.then(|| (ReceiverEventKind::Unacknowledged, ALERTMANAGER.to_owned()))
    }
}

/// Builds the query for the alerts with these labels. The query leaves out labels that would need
/// escaping, because Alertmanager versions differ in how they parse escapes.
fn query(labels: &BTreeMap<String, String>) -> String {
    let is_plain = |text: &str, others: &str| {
        text.chars().all(|c| c.is_ascii_alphanumeric() || others.contains(c))
    };
    let plain =
        labels.iter().filter(|(name, value)| is_plain(name, "_") && is_plain(value, "_-./:"));
    let filters = plain.map(|(name, value)| encode(&format!("{name}=\"{value}\"")));
    format!("alerts?filter={}", filters.collect::<Vec<_>>().join("&filter="))
}

/// Finds the alert with exactly these labels, and returns the ids of its silences. Returns `None`
/// if Alertmanager does not list the alert.
fn silences_of<'a>(alerts: &'a Value, labels: &BTreeMap<String, String>) -> Option<&'a Vec<Value>> {
    let labels = json!(labels);
    let alert = alerts.as_array()?.iter().find(|alert| alert["labels"] == labels)?;
    alert["status"]["silencedBy"].as_array()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn silence_of_a_similar_alert_does_not_count() {
        let labels = [("slo".to_owned(), "web".to_owned())].into();
        let similar = json!({"labels": {"slo": "web", "a": "b"}, "status": {"silencedBy": ["1"]}});
        let own = json!({"labels": {"slo": "web"}, "status": {"silencedBy": []}});
        assert_eq!(silences_of(&json!([similar]), &labels), None);
        assert_eq!(silences_of(&json!([similar, own]), &labels), Some(&Vec::new()));
    }
}
