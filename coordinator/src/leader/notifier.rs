//! Delivers notifications to receivers. Each notification is delivered at least once, a receiver
//! can recognise a repeat, and a resolve is never lost (rule R4). The outcome of each attempt is
//! committed to the replicated state.

use std::sync::Arc;
use std::time::{Duration, Instant};

use probity_core::alerting::outbox;
use probity_core::{Record, State, resource_key};
use probity_otel::Otel;
use probity_otel::work::WORK;
use probity_proto::ResourceKind;
use probity_proto::severity;
use probity_proto::v1::command::Op;
use probity_proto::v1::receiver_spec::Receiver;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use probity_rpc::redact::Redactor;
use probity_rpc::v1::TestReceiverReply;
use tokio::task::JoinSet;
use tokio_util::task::TaskTracker;
use tonic::Status;
use tracing::{Instrument, Span, info_span};

use super::deliveries::{DeliveriesInProgress, InProgress};
use super::endpoints::Endpoints;
use super::failure::Failure;
use super::limits;
use super::links::Links;
use super::messages::{Delivery, Message, message};
use crate::api;
use crate::config::LinkConfig;
use crate::leader::notification_trace::Attempt;
use crate::node::{Live, Node};

const SECOND_US: i64 = 1_000_000;
/// Interval at which an alert is resent to Alertmanager. Each send sets a firing alert's `endsAt`
/// to 5 minutes later. Alertmanager resolves an alert that is not resent by then.
const RESEND_US: i64 = 60 * SECOND_US;
/// How long a resolved alert keeps being resent to Alertmanager, in case one of its replicas was
/// unreachable.
const RESEND_RESOLVED_FOR_US: i64 = 300 * SECOND_US;
/// If only some Alertmanager replicas accepted an alert, it is sent again after this long.
const RETRY_REPLICA_US: i64 = 15 * SECOND_US;
/// The longest pause that a receiver can ask for. A wrong `Retry-After` must not stop its
/// notifications for days.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(600);
/// How long the leader keeps trying to notify a receiver that an alert has ended.
const RESOLVE_FOR_US: i64 = 3 * 24 * 3_600 * SECOND_US;
/// Maximum delay between attempts. The delay doubles up to this value.
const RETRY_MAX_US: i64 = 60 * SECOND_US;

/// The result of a delivery that the receiver accepted.
struct Accepted {
    status: u16,
    /// The error, if some Alertmanager replicas or e-mail recipients did not get the notification.
    partial_error: Option<String>,
}

/// Delivers the notifications that are due.
#[derive(Debug, Clone)]
pub(crate) struct Notifier {
    endpoints: Endpoints,
    links: Arc<LinkConfig>,
    in_progress: DeliveriesInProgress,
    tasks: TaskTracker,
    otel: Otel,
}

impl Notifier {
    pub(crate) fn new(endpoints: Endpoints, links: LinkConfig, otel: Otel) -> Notifier {
        Notifier {
            endpoints,
            links: Arc::new(links),
            in_progress: DeliveriesInProgress::default(),
            tasks: TaskTracker::new(),
            otel,
        }
    }

    /// Starts every delivery that is due and not in progress.
    pub(crate) async fn deliver_due(&self, node: &Node) {
        let now = node.now_us();
        let due = move |due: &mut Vec<_>, state: &State, _: &Live<'_>, row: &OutboxRecord| {
            // Skip the rows of a deleted receiver. They stay due, but must not count against the
            // limit for deliveries in progress.
            if outbox::due(row, now)
                && let Some((receiver, _)) = receiver(state, row)
            {
                due.push((row.clone(), limits::pause_between_messages(receiver)));
            }
        };
        let Ok(mut due) = api::fold(node, |state| &state.outbox, Vec::new(), due).await else {
            return;
        };
        // New notifications go before those that failed, and alerts that fire before those that are
        // over.
        due.sort_by_key(|(row, _)| (row.attempts, row.resolved));
        let mut begun: Vec<(OutboxRecord, InProgress)> = Vec::new();
        for (row, pause) in due {
            if let Some(delivery) = self.in_progress.begin(&row) {
                self.in_progress.pause(&row, pause);
                begun.push((row, delivery));
            }
        }
        if begun.is_empty() {
            return;
        }
        let rows: Vec<OutboxRecord> = begun.iter().map(|(row, _)| row.clone()).collect();
        let links = self.links.clone();
        let look = move |state: &State, _: &Live<'_>| {
            rows.into_iter().map(|row| delivery(state, row, &links)).collect::<Vec<_>>()
        };
        let Ok(deliveries) = node.query(look).await else { return };
        for (delivery, (_, begun)) in deliveries.into_iter().zip(begun.drain(..)) {
            let Some(delivery) = delivery else { continue };
            let (effects, node) = (self.clone(), node.clone());
            self.tasks.spawn(async move {
                let attempt = Attempt::begin(&delivery.row, &delivery.episode);
                let done = effects.deliver(&node, &delivery).instrument(attempt.span.clone()).await;
                attempt.end(&effects.otel, &delivery.row, &delivery.episode, &done);
                // If this is not committed, the row is still due, and the notification is sent
                // again.
                let _ = node
                    .propose(Node::command(Op::EffectsDone(EffectsDone { done: vec![done] })))
                    .await;
                drop(begun);
            });
        }
    }

    pub(crate) async fn finish(&self) {
        self.tasks.close();
        let _ = tokio::time::timeout(Duration::from_secs(2), self.tasks.wait()).await;
    }

    async fn deliver(&self, node: &Node, delivery: &Delivery) -> EffectDone {
        let sent = self.send(node, delivery).await;
        // A receiver's error response can contain its secrets. So every error is redacted here,
        // before it reaches the log and the state.
        let sent = match sent {
            Ok(Accepted { status, partial_error }) => Ok(Accepted {
                status,
                partial_error: partial_error.map(|error| delivery.hidden.text(error)),
            }),
            Err(failure) => Err(Failure { text: delivery.hidden.text(failure.text), ..failure }),
        };
        let row = &delivery.row;
        let at_us = node.now_us();
        let mut done = EffectDone {
            episode: row.episode.clone(),
            receiver: row.receiver.clone(),
            revision: row.revision,
            at_us,
            ..EffectDone::default()
        };
        match sent {
            Ok(Accepted { status, partial_error }) => {
                done.delivered = true;
                done.status = u32::from(status);
                done.next_at_us = resend_at(delivery, at_us);
                if let Some(error) = partial_error {
                    tracing::warn!(
                        receiver = row.receiver,
                        episode = row.episode,
                        error,
                        "a notification did not reach all replicas or recipients"
                    );
                    done.error = error;
                    // After the resend period, the alert is not sent again, not even to the replica
                    // that failed.
                    if done.next_at_us != 0 {
                        done.next_at_us = done.next_at_us.min(at_us + RETRY_REPLICA_US);
                    }
                }
            }
            Err(failure) => {
                self.plan_next_attempt(delivery, &failure, &mut done);
                tracing::warn!(
                    receiver = row.receiver,
                    episode = row.episode,
                    error = failure.text,
                    given_up = done.given_up,
                    "could not deliver a notification"
                );
                done.status = u32::from(failure.status);
                done.error = failure.text;
            }
        }
        done
    }

    /// Decides when to retry a notification, or gives it up if a retry cannot help.
    fn plan_next_attempt(&self, delivery: &Delivery, failure: &Failure, done: &mut EffectDone) {
        let asked = failure.retry_after.unwrap_or_default().min(RETRY_AFTER_MAX);
        self.in_progress.pause(&delivery.row, asked);
        done.given_up = limits::is_final(&delivery.receiver, failure.status)
            || is_too_old(delivery, done.at_us);
        if !done.given_up {
            let wait = (SECOND_US << delivery.row.attempts.min(6)).min(RETRY_MAX_US);
            done.next_at_us = done.at_us + wait.max(asked.as_micros() as i64);
        }
    }

    /// Sends a notification to all endpoints of its receiver concurrently, because one endpoint may
    /// hang.
    async fn send(&self, node: &Node, delivery: &Delivery) -> Result<Accepted, Failure> {
        let namespace = &delivery.row.namespace;
        let endpoints =
            self.endpoints.resolve(namespace, &delivery.receiver, &delivery.hidden).await?;
        let explain = match &delivery.receiver {
            Receiver::Webhook(_) => {
                let (name, namespace) = (delivery.episode.slo.clone(), namespace.clone());
                let look =
                    move |state: &State, _: &Live<'_>| api::slo_status(state, &namespace, &name);
                node.query(look).await.ok().flatten()
            }
            Receiver::Alertmanager(_)
            | Receiver::Pagerduty(_)
            | Receiver::Opsgenie(_)
            | Receiver::Slack(_)
            | Receiver::Teams(_)
            | Receiver::Email(_) => None,
        };
        let message: Arc<Message> = Arc::new(message(delivery, node.now_us(), explain)?);
        let mut sent = JoinSet::new();
        let has_replicas = matches!(delivery.receiver, Receiver::Alertmanager(_));
        for endpoint in endpoints {
            let replica = if has_replicas {
                let host = endpoint.host();
                info_span!(target: WORK, "replica", otel.kind = "client", server.address = host)
            } else {
                Span::current()
            };
            let (endpoints, message) = (self.endpoints.clone(), message.clone());
            let send = async move { endpoints.send(&endpoint, &message).await };
            sent.spawn(send.instrument(replica));
        }
        let (mut accepted, mut failed) = (None, None);
        while let Some(one) = sent.join_next().await {
            match one.unwrap_or_else(|e| Err(e.to_string().into())) {
                Ok(answer) => accepted = Some(answer),
                Err(failure) => failed = Some(failure),
            }
        }
        // One replica that accepts the alert is enough: it informs the others, unless the network
        // separates them. The alert is sent again soon for the replica that failed.
        match (accepted, failed) {
            (Some((status, partial_error)), failed) => {
                let partial_error = partial_error.or(failed.map(|failure| failure.text));
                Ok(Accepted { status, partial_error })
            }
            (None, Some(failure)) => Err(failure),
            (None, None) => Err("the receiver has no URL".to_owned().into()),
        }
    }

    /// Sends a test notification, and returns the answer of the receiver. `id` identifies the test.
    pub(crate) async fn test(
        &self,
        node: &Node,
        key: ResourceKey,
        id: &str,
    ) -> Result<TestReceiverReply, Status> {
        let now_us = node.now_us();
        let row = OutboxRecord {
            episode: format!("test/{}/{}#{id:.64}", key.namespace, key.name),
            namespace: key.namespace,
            receiver: key.name,
            revision: 1,
            ..OutboxRecord::default()
        };
        let Some(_begun) = self.in_progress.begin(&row) else {
            return Err(Status::resource_exhausted(format!(
                "{} does not answer earlier notifications, or needs a pause; try again in 10 s",
                row.receiver
            )));
        };
        let links = self.links.clone();
        let look = move |state: &State, _: &Live<'_>| test_delivery(state, row, &links, now_us);
        let delivery = node.query(look).await.map_err(Status::from)?;
        let delivery = delivery.ok_or_else(|| Status::not_found("the receiver was deleted"))?;
        let begun_at = Instant::now();
        let done = self.deliver(node, &delivery).await;
        Ok(TestReceiverReply {
            accepted: done.delivered,
            status: done.status,
            error: done.error,
            duration_us: begun_at.elapsed().as_micros() as u64,
        })
    }
}

/// Builds a notification that is marked as a test. It has the severity `page`.
fn test_delivery(
    state: &State,
    row: OutboxRecord,
    links: &LinkConfig,
    now_us: i64,
) -> Option<Delivery> {
    let text = |pairs: &[(&str, &str)]| {
        pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    };
    let episode = EpisodeRecord {
        id: row.episode.clone(),
        namespace: row.namespace.clone(),
        slo: "test".to_owned(),
        rule: row.receiver.clone(),
        severity_text: severity::PAGE.to_owned(),
        labels: text(&[
            ("alertname", "ProbityTest"),
            ("severity", severity::PAGE),
            ("namespace", &row.namespace),
            ("receiver", &row.receiver),
            ("test", "true"),
        ]),
        annotations: text(&[(
            "summary",
            &format!(
                "TEST of receiver {} in {}: nothing is broken, and nothing has to be done",
                row.receiver, row.namespace
            ),
        )]),
        fired_at_us: now_us,
        ..EpisodeRecord::default()
    };
    to_receiver(state, row, episode, links)
}

/// Collects everything that is needed to send one notification from the outbox. Returns `None` if
/// the receiver was deleted, or if the outbox entry has changed since the caller read it.
fn delivery(state: &State, row: OutboxRecord, links: &LinkConfig) -> Option<Delivery> {
    if state.outbox.get(&row.key()) != Some(&row) {
        return None;
    }
    let episode = state.episodes.get(&row.episode)?.clone();
    to_receiver(state, row, episode, links)
}

fn to_receiver(
    state: &State,
    row: OutboxRecord,
    episode: EpisodeRecord,
    links: &LinkConfig,
) -> Option<Delivery> {
    let (receiver, template) = receiver(state, &row)?;
    Some(Delivery {
        receiver: receiver.clone(),
        template: template.cloned().unwrap_or_default(),
        cluster: state.meta().cluster_name.clone(),
        links: Links::of(links, &episode),
        words: probity_core::alerting::words::of(state, &episode),
        hidden: Redactor::default(),
        row,
        episode,
    })
}

fn receiver<'a>(
    state: &'a State,
    row: &OutboxRecord,
) -> Option<(&'a Receiver, Option<&'a MessageTemplate>)> {
    let resource = state.resources.get(&resource_key(
        ResourceKind::Receiver.name(),
        &row.namespace,
        &row.receiver,
    ))?;
    match &resource.spec {
        Some(Spec::Receiver(spec)) => Some((spec.receiver.as_ref()?, spec.template.as_ref())),
        _ => None,
    }
}

/// Whether an alert ended so long ago that its receiver no longer needs to be notified.
fn is_too_old(delivery: &Delivery, now: i64) -> bool {
    let since = delivery.episode.resolved_at_us.max(delivery.row.undelivered_since_us);
    delivery.row.resolved && since != 0 && now - since > RESOLVE_FOR_US
}

/// When to send the same notification again; 0 means never.
fn resend_at(delivery: &Delivery, now: i64) -> i64 {
    let resolved_at = delivery.episode.resolved_at_us;
    match &delivery.receiver {
        Receiver::Alertmanager(_)
            if resolved_at == 0 || now < resolved_at + RESEND_RESOLVED_FOR_US =>
        {
            now + RESEND_US
        }
        _ => 0,
    }
}
