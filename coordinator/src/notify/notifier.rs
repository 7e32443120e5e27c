//! Delivers notifications to receivers. Each notification is delivered at least once, a receiver
//! can recognise a repeat, and a resolve is never lost (rule R4). The outcome of each attempt is
//! committed to the replicated state.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use probity_coordinator_api as api;
use probity_coordinator_node::{Live, Node, ProposeError};
use probity_core::State;
use probity_core::alerting::senders;
use probity_otel::Otel;
use probity_proto::v1::*;
use probity_rpc::redact::Redactor;
use probity_rpc::tls::TlsFiles;
use probity_rpc::v1::TestReceiverReply;
use tokio_util::task::TaskTracker;
use tonic::Status;

use super::assembly::Assembly;
use super::backlog::{Backlog, Front};
use super::budget::{Balance, Balances};
use super::deliveries::{DeliveriesInProgress, InProgress, receiver_of};
use super::endpoints::Endpoints;
use super::extents::Extents;
use super::failure::Failure;
use super::fitness::{self, Signs};
use super::outcomes::Outcomes;
use super::queue::{self, Batch};
use super::reachability::ReceiverName;
use super::reached::{Progress, Reached};
use super::receivers::{Accepted, Message, Notification, kind, message};
use super::slow_receivers::SlowReceivers;
use super::{notifications, relay, retries, slices};
use crate::config::{CoordinatorConfig, LinkConfig};

/// The whole outbox is read this often, so that no fault of the backlog can lose a notification.
const READ_ALL_EVERY: Duration = Duration::from_secs(60);
/// The messages of a longer queue share their connections.
const STORM_ROWS: usize = 50;
/// A queue for which the budget has no message is not read again for this long.
const BUDGET_REST_US: i64 = 200_000;

/// What the loop that starts messages keeps between its rounds.
#[derive(Debug, Default)]
pub(crate) struct Rounds {
    term: u64,
    backlog: Backlog,
    /// When the backlog was last compared with the whole outbox. `None`: never.
    read_at: Option<Instant>,
}

/// Delivers the notifications that are due.
#[derive(Debug, Clone)]
pub(crate) struct Notifier {
    pub(crate) endpoints: Endpoints,
    pub(super) links: Arc<LinkConfig>,
    pub(super) in_progress: DeliveriesInProgress,
    /// For calls to other members.
    pub(super) tls: Option<TlsFiles>,
    pub(crate) signs: Arc<Signs>,
    pub(super) slow: SlowReceivers,
    reached: Reached,
    pub(super) balances: Balances,
    pub(super) outcomes: Outcomes,
    extents: Extents,
    pub(super) tasks: TaskTracker,
    pub(super) otel: Otel,
}

impl Notifier {
    pub(crate) fn new(endpoints: Endpoints, config: &CoordinatorConfig) -> Notifier {
        Notifier {
            endpoints,
            links: Arc::new(config.links.clone()),
            tls: config.tls.clone(),
            in_progress: DeliveriesInProgress::default(),
            signs: Arc::default(),
            slow: SlowReceivers::default(),
            reached: Reached::default(),
            balances: Balances::default(),
            outcomes: Outcomes::default(),
            extents: Extents::default(),
            tasks: TaskTracker::new(),
            otel: config.otel.clone(),
        }
    }

    /// Starts the messages that are due, as far as the limits of their receivers allow.
    pub(crate) async fn deliver_due(&self, node: &Node, rounds: &mut Rounds) {
        let term = node.leadership.borrow().term;
        if rounds.term != term {
            *rounds = Rounds { term, ..Rounds::default() };
        }
        let lanes = self.begin_due(node, rounds).await;
        let lengths = Vec::from_iter(lanes.iter().map(Vec::len));
        let (batches, begun): (Vec<Batch>, Vec<InProgress>) = lanes.into_iter().flatten().unzip();
        if begun.is_empty() {
            return;
        }
        if !node.still_leads(term).await {
            for due in batches.iter().filter_map(|batch| batch.iter().flatten().next()) {
                self.balances.change(&receiver_of(&due.row), Balance::refund);
            }
            return;
        }
        let assembly = Assembly::new(batches, self.links.clone(), self.extents.clone());
        let read = slices::finish(node, "notify::assembly", assembly, Assembly::read);
        let Ok(Assembly { messages, .. }) = read.await else { return };
        let mut all = messages.into_iter().zip(begun);
        for length in lengths {
            let lane = all.by_ref().take(length).collect();
            self.tasks.spawn(self.clone().run_lane(node.clone(), term, lane));
        }
    }

    /// Hands the lead over if this notifier cannot do its work. Never returns.
    pub(crate) async fn watch_fitness(self, node: Node) {
        fitness::watch(&node, &self.signs, &self.in_progress).await;
    }

    /// Reads the first due rows of each receiver that can take a message.
    async fn fronts(&self, node: &Node, rounds: &mut Rounds) -> Result<Vec<Front>, ProposeError> {
        // After an error, the next round begins afresh.
        let mut backlog = std::mem::take(&mut rounds.backlog);
        let mut read_at = rounds.read_at.take();
        if backlog.has_gap || read_at.is_none_or(|at| at.elapsed() >= READ_ALL_EVERY) {
            self.balances.forget_full(node.now_us());
            let follow = move |state: &State, _: &Live<'_>| {
                backlog.follow_from(state);
                backlog
            };
            let see = |backlog: &mut Backlog, state: &State, _: &Live<'_>, row: &OutboxRecord| {
                backlog.see(state, row);
            };
            backlog =
                api::fold(node, |state| &state.outbox, node.query(follow).await?, see).await?;
            read_at = Some(Instant::now());
        }
        backlog = slices::finish(node, "notify::catch_up", backlog, Backlog::catch_up).await?;
        if backlog.choose(&self.in_progress, node.now_us()) {
            backlog = slices::finish(node, "notify::chosen", backlog, Backlog::read_chosen).await?;
        }
        let fronts = std::mem::take(&mut backlog.fronts);
        *rounds = Rounds { term: rounds.term, backlog, read_at };
        Ok(fronts)
    }

    /// Chooses the next messages, and registers them as in progress. Returns them by their lanes.
    async fn begin_due(&self, node: &Node, rounds: &mut Rounds) -> Vec<Vec<(Batch, InProgress)>> {
        let fronts = self.fronts(node, rounds).await.unwrap_or_default();
        let now = node.now_us();
        let mut begun = Vec::new();
        for Front { receiver: name, habits, due, length, .. } in fronts {
            let Some(habits) = habits else { continue };
            let due = due.into_values().collect();
            let batches = match habits.budget {
                Some(budget) => {
                    Vec::from_iter(self.balance(node, &name, budget).await.plan(due, now))
                }
                None => queue::plan(due, false, now),
            };
            if batches.is_empty() && length > STORM_ROWS {
                rounds.backlog.rest(&name, now + BUDGET_REST_US);
            }
            let mut lanes: Vec<Vec<(Batch, InProgress)>> = Vec::new();
            let lane_length = self.in_progress.lane_length(&name);
            for (number, batch) in batches.into_iter().enumerate() {
                let rows = || batch.iter().flatten().map(|due| &due.row);
                let is_first = number == lanes.len();
                let own_slot = if is_first { self.in_progress.begin(rows()) } else { None };
                let delivery = match own_slot {
                    Some(delivery) => {
                        lanes.push(Vec::new());
                        Some(delivery)
                    }
                    None if number < lanes.len() * lane_length => self.in_progress.queue(rows()),
                    None => None,
                };
                let Some(mut delivery) = delivery else { break };
                delivery.is_in_storm = length > STORM_ROWS || rounds.backlog.is_large();
                rows().take(1).for_each(|row| self.in_progress.leave_gap(row, habits.pause));
                self.balances.change(&name, |balance| balance.spend_on(&batch, now));
                let lane = number % lanes.len();
                lanes[lane].push((batch, delivery));
            }
            begun.extend(lanes);
        }
        begun
    }

    /// Returns the balance of a receiver. A new leader reads the last messages from the outbox.
    async fn balance(&self, node: &Node, name: &ReceiverName, budget: MessageBudget) -> Balance {
        if let Some(balance) = self.balances.get(name, budget) {
            return balance;
        }
        let (namespace, receiver) = name.clone();
        let add = move |sent: &mut BTreeSet<i64>, _: &State, _: &Live<'_>, row: &OutboxRecord| {
            if row.receiver == receiver && row.namespace == namespace {
                sent.extend([row.first_delivered_at_us, row.delivered_at_us]);
            }
        };
        let sent = api::fold(node, |state| &state.outbox, BTreeSet::new(), add).await;
        let balance = Balance::new(budget, &sent.unwrap_or_default());
        self.balances.put(name.clone(), balance);
        balance
    }

    /// Counts a test or a drill in the budget of its receiver. These never use up the reserve.
    pub(super) async fn count_trial(&self, node: &Node, message: &Notification) {
        let Some(budget) = kind(&message.lead().receiver).habits().budget else { return };
        let name = receiver_of(&message.lead().row);
        let mut balance = self.balance(node, &name, budget).await;
        if balance.spare(node.now_us()) > 0 {
            balance.spend(node.now_us());
            self.balances.put(name, balance);
        }
    }

    pub(crate) async fn finish(&self) {
        self.tasks.close();
        let _ = tokio::time::timeout(Duration::from_secs(2), self.tasks.wait()).await;
    }

    /// Sends one message, and returns the outcome for each of its alerts.
    pub(super) async fn deliver(
        &self,
        node: &Node,
        message: &Notification,
        begun: &InProgress,
    ) -> Vec<EffectDone> {
        let OutboxRecord { namespace, receiver, .. } = message.lead().row.clone();
        let failures = message.failures();
        let choose = move |state: &State, live: &Live<'_>| {
            senders::choose(state, live.status.identity.id, (&namespace, &receiver), failures)
                .cloned()
        };
        let sender = node.query(choose).await.ok().flatten();
        self.deliver_from(node, sender.as_ref(), message, begun).await
    }

    /// Like `deliver`, from the member whose turn it is. `None` is this one.
    pub(super) async fn deliver_from(
        &self,
        node: &Node,
        sender: Option<&MemberRecord>,
        message: &Notification,
        begun: &InProgress,
    ) -> Vec<EffectDone> {
        let (lead, hidden) = (message.lead(), Redactor::default());
        let progress = self.reached.of(message.alerts().map(|(row, _)| row));
        let began = Instant::now();
        let sent = self.send(node, sender, message, begun, &progress, &hidden).await;
        let to = (&receiver_of(&lead.row), &lead.receiver);
        let pause_us = self.slow.record(to, message.failures(), &sent, began.elapsed());
        let (kind, at_us) = (kind(&lead.receiver), node.now_us());
        let (status, error) = match &sent {
            Ok(accepted) => (accepted.status, accepted.partial_error.clone().unwrap_or_default()),
            Err(failure) => (failure.status, failure.text.clone()),
        };
        // A receiver's error response can contain its secrets. So every error is redacted here,
        // before it reaches the log and the state.
        let error = hidden.text(error);
        let is_final = sent.as_ref().is_err_and(|failure| kind.is_final(failure));
        let outcome = |(row, episode): (&OutboxRecord, &EpisodeRecord)| {
            let is_final = is_final && (kind.answers().is_none() || retries::is_lasting(row));
            let mut partly = false;
            let next_at_us = match &sent {
                Ok(Accepted { unfinished: Some(settled), .. }) => {
                    let since_us = if progress.since_us == 0 { at_us } else { progress.since_us };
                    let next = retries::after_deferral(since_us, at_us);
                    self.reached
                        .set(row, next.map(|_| Progress { settled: settled.clone(), since_us }));
                    partly = true;
                    next
                }
                Ok(accepted) => {
                    self.reached.set(row, None);
                    retries::refresh(kind.habits(), episode, accepted, at_us)
                        .filter(|_| !lead.has_successor)
                }
                Err(_) if is_final && kind.answers().is_none() => None,
                Err(failure) if is_final => retries::after_refusal((row, episode), failure, at_us),
                Err(failure) => retries::after_failure((row, episode), failure, at_us)
                    .map(|next_us| next_us.max(at_us.saturating_add_unsigned(pause_us))),
            };
            EffectDone {
                episode: row.episode.clone(),
                receiver: row.receiver.clone(),
                revision: row.revision,
                delivered: sent.is_ok(),
                partly,
                given_up: is_final || (partly || sent.is_err()) && next_at_us.is_none(),
                status: status.into(),
                error: error.clone(),
                at_us,
                next_at_us: next_at_us.unwrap_or(0),
            }
        };
        let done: Vec<EffectDone> = message.alerts().map(outcome).collect();
        if let Err(failure) = &sent {
            self.in_progress.pause(&lead.row, retries::asked_pause(failure));
        }
        log_outcome(&done);
        done
    }

    async fn send(
        &self,
        node: &Node,
        sender: Option<&MemberRecord>,
        notification: &Notification,
        begun: &InProgress,
        progress: &Progress,
        hidden: &Redactor,
    ) -> Result<Accepted, Failure> {
        let lead = notification.lead();
        let doublings = self.slow.doublings(&receiver_of(&lead.row));
        // The last failure may have been that of a shared connection.
        let is_in_storm = begun.is_in_storm && notification.failures() == 0;
        let message = Message { doublings, is_in_storm, ..message(notification, node.now_us())? };
        begun.allow(relay::time_max(&lead.receiver, &message));
        // In debug builds, a test can make the attempts hang.
        if cfg!(debug_assertions) && std::env::var_os("PROBITY_TEST_STUCK_ATTEMPTS").is_some() {
            std::future::pending::<()>().await;
        }
        let settled = &progress.settled;
        if let Some(member) = sender {
            let member = (member, self.tls.as_ref());
            return relay::ask(node, member, &self.signs, notification, message, settled).await;
        }
        self.endpoints
            .send_to_all(&lead.row.namespace, &lead.receiver, message, settled, hidden)
            .await
    }

    /// Sends a test notification, and returns the answer of the receiver. `id` identifies the test.
    /// `draft` is a receiver that is not stored yet.
    pub(crate) async fn test(
        &self,
        node: &Node,
        key: ResourceKey,
        draft: Option<ReceiverSpec>,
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
        let Some(begun) = self.in_progress.begin_test(&row).await else {
            let seconds = self.in_progress.pause_left(&receiver_of(&row)).as_secs().max(9) + 1;
            return Err(Status::resource_exhausted(format!(
                "{} does not respond to earlier notifications, or needs a pause; try again in \
                 {seconds} s",
                row.receiver
            )));
        };
        let (links, name) = (self.links.clone(), receiver_of(&row));
        let look = move |state: &State, _: &Live<'_>| {
            notifications::test(state, draft.as_ref(), row, &links, now_us)
        };
        let delivery = node.query(look).await.map_err(Status::from)?;
        let delivery = delivery.ok_or_else(|| Status::not_found("the receiver was deleted"))?;
        self.count_trial(node, &delivery).await;
        let begun_at = Instant::now();
        let done = self.deliver(node, &delivery, &begun).await.pop().unwrap_or_default();
        if done.delivered {
            self.endpoints.unreachable.send_if_modified(|all| all.remove(&name).is_some());
        }
        Ok(TestReceiverReply {
            accepted: done.delivered,
            status: done.status,
            error: done.error,
            duration_us: begun_at.elapsed().as_micros() as u64,
        })
    }
}

/// Logs a message that has not reached everybody. `done` has the outcome for each of its alerts.
fn log_outcome(done: &[EffectDone]) {
    let Some(first) = done.first() else { return };
    let EffectDone { receiver, episode, error, delivered, .. } = first;
    let (alerts, given_up) = (done.len(), done.iter().any(|done| done.given_up));
    if !delivered {
        tracing::warn!(
            receiver,
            episode,
            alerts,
            error,
            given_up,
            "could not deliver a notification"
        );
    } else if !error.is_empty() {
        tracing::warn!(
            receiver,
            episode,
            alerts,
            error,
            "a notification did not reach all replicas or recipients"
        );
    }
}
