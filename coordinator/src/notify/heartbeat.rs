//! Sends heartbeats to dead man's switches. A dead man's switch is an outside service that raises
//! an alarm when the heartbeats stop. They stop if the cluster has no leader, loses its quorum,
//! cannot notify its receivers, or is blind in a way that `blindness::paged` names.
//!
//! Each dead man's switch has its own task and time-out, and monitors a set of receivers:
//!
//! - With a namespace, it monitors all receivers of that namespace, or one named receiver. One
//!   broken receiver stops the heartbeats.
//! - Without a namespace, it monitors every receiver that a route uses. One working receiver keeps
//!   the heartbeats going, so a single team cannot set off the alarm for the whole cluster. If
//!   urgent alerts have receivers, it must be one of these.
//!
//! A receiver is broken if deliveries to it are stuck, or if no member can read its secrets and
//! connect to it. A URL that keeps failing raises a warning. If the call fails while other
//! members send in the leader's place, the leader's own network is the likely cause: it hands over.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use probity_coordinator_api as api;
use probity_coordinator_node::{Live, Node};
use probity_core::alerting::senders;
use probity_core::alerting::urgent::UrgentReceivers;
use probity_core::{State, blindness, resource_key};
use probity_error::{Context, Error};
use probity_proto::ResourceKind;
use probity_proto::key;
use probity_proto::v1::receiver_spec::Receiver;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::{OutboxRecord, WarningKind};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::http_endpoint::parse_url;
use crate::config::HeartbeatConfig;
use crate::egress::{attempt, request_error};
use crate::member_group::Group;
use crate::notify::endpoints::Endpoints;
use crate::notify::notifications;
use crate::notify::receivers::kind;
use crate::notify::urgent::Urgent;

/// After this many failed attempts a delivery is stuck.
const STUCK_ATTEMPTS: u32 = 5;
/// The pauses between these attempts, in total.
const STUCK_PAUSES: Duration = Duration::from_secs(15);
/// After this many failed calls in a row, the member warns.
const FAILED_CALLS: u32 = 3;
/// The time-out of a call.
const CALL_TIMEOUT: Duration = Duration::from_secs(10);

/// The shortest time between two hand-overs of one member, in case that the switch itself is down.
const HAND_OVER_EVERY: Duration = Duration::from_secs(600);

/// Why a switch did not get its heartbeat.
#[derive(Debug, PartialEq, thiserror::Error)]
enum Missed {
    /// Alerts cannot be delivered, so the switch should go off.
    #[error("{0}")]
    Withheld(#[source] Error),
    #[error("{0}")]
    CallFailed(#[source] Error),
}

/// When this member calls the URL of a dead man's switch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum NextCall {
    /// This member does not lead, so it does not call.
    Never,
    At(Instant),
}

impl NextCall {
    /// Returns the next call time, given whether this member now leads. A new leader calls at once,
    /// because the previous one may have died just before its next call.
    fn follow(self, leading: bool, now: Instant) -> NextCall {
        match self {
            _ if !leading => NextCall::Never,
            NextCall::Never => NextCall::At(now),
            NextCall::At(at) => NextCall::At(at),
        }
    }

    async fn wait(self) {
        match self {
            NextCall::Never => std::future::pending().await,
            NextCall::At(at) => tokio::time::sleep_until(at).await,
        }
    }
}

/// Sends regular heartbeats to one dead man's switch while this coordinator is the leader.
pub(crate) async fn run(
    node: Node,
    config: HeartbeatConfig,
    urgent: Urgent,
    endpoints: Endpoints,
    stop: CancellationToken,
) {
    let client = endpoints.egress.own_client();
    let client = match client.and_then(|c| c.timeout(CALL_TIMEOUT).build().map_err(request_error)) {
        Ok(client) => client,
        Err(error) => return log_change(&config, Some(&error.to_string())),
    };
    let mut leadership = node.leadership();
    let mut next = NextCall::Never;
    let mut problem = None;
    let mut failed_calls = 0;
    let mut handed_over_at: Option<Instant> = None;
    let secret = &config.url_secret_ref;
    let warn = |detail| node.warnings().set(WarningKind::HeartbeatFails, secret, detail);
    loop {
        next = next.follow(leadership.borrow_and_update().leading, Instant::now());
        if next == NextCall::Never && has_other_leader(&node).await {
            failed_calls = 0;
            warn(None);
        }
        tokio::select! {
            () = stop.cancelled() => return,
            end = leadership.changed() => {
                if end.is_err() {
                    return;
                }
                continue;
            }
            () = next.wait() => {}
        }
        next = NextCall::At(Instant::now() + config.every);
        let result = tokio::select! {
            () = stop.cancelled() => return,
            result = send_heartbeat(&node, &client, &config, &urgent, &endpoints) => result,
        };
        match &result {
            Ok(()) => {
                failed_calls = 0;
                warn(None);
            }
            Err(Missed::CallFailed(_)) if failed_calls + 1 < FAILED_CALLS => failed_calls += 1,
            Err(Missed::CallFailed(error)) => warn(Some(format!("secret {secret}: {error}"))),
            Err(Missed::Withheld(_)) => {}
        }
        if matches!(result, Err(Missed::CallFailed(_)))
            && handed_over_at.is_none_or(|at| at.elapsed() >= HAND_OVER_EVERY)
            && let Some(to) = better_leader(&node, &config, &urgent).await
        {
            handed_over_at = Some(Instant::now());
            let _ = node.transfer(to).await;
        }
        let before = std::mem::replace(&mut problem, result.err().map(|why| why.to_string()));
        if before != problem {
            log_change(&config, problem.as_deref());
        }
    }
}

/// Whether another member has taken over the calls. A member that starts knows no leader yet.
async fn has_other_leader(node: &Node) -> bool {
    let read =
        node.query(|_, live| live.status.leader.is_some_and(|id| id != live.status.identity.id));
    read.await.unwrap_or(false)
}

/// A successor, if other members reach receivers of the switch that this leader does not.
async fn better_leader(node: &Node, config: &HeartbeatConfig, urgent: &Urgent) -> Option<u64> {
    let switch = config.clone();
    let urgent = urgent.borrow().clone();
    let read = node.query(move |state, live| {
        covered_receivers(state, &switch, &urgent, live.status.identity.id)
    });
    if !read.await.ok()?.ok()?.values().any(|covered| covered.is_relayed) {
        return None;
    }
    Group::of(node).await.ok()?.successor
}

/// Logs why a heartbeat did not reach a dead man's switch. If `problem` is `None`, logs that the
/// heartbeats have resumed. The caller uses this function only when the problem changes.
fn log_change(config: &HeartbeatConfig, problem: Option<&str>) {
    let switch = config.stands_for();
    match problem {
        Some(error) => tracing::warn!(switch, error, "heartbeat not sent"),
        None => tracing::info!(switch, "heartbeat resumed"),
    }
}

/// Sends one heartbeat to a dead man's switch, provided that alerts can be delivered. The error
/// says why the heartbeat was not delivered.
async fn send_heartbeat(
    node: &Node,
    client: &reqwest::Client,
    config: &HeartbeatConfig,
    urgent: &Urgent,
    endpoints: &Endpoints,
) -> Result<(), Missed> {
    check_alerting(node, config, urgent, endpoints).await.map_err(Missed::Withheld)?;
    let called = attempt("receiver", call(client, &config.url_secret_ref, endpoints)).await;
    called.map_err(Missed::CallFailed)
}

async fn check_alerting(
    node: &Node,
    config: &HeartbeatConfig,
    urgent: &Urgent,
    endpoints: &Endpoints,
) -> Result<(), Error> {
    if let Some(overdue) = node.shared.overdue.borrow().as_ref().filter(|one| one.is_urgent) {
        return Err(format!("this member is stuck, and has not sent {}", overdue.episode).into());
    }
    node.read_index().await.map_err(Error::from_source)?;
    let add = |stuck: &mut BTreeSet<_>, state: &State, live: &Live<'_>, row: &OutboxRecord| {
        stuck.extend(stuck_receiver(state, row, live.now_us));
    };
    let stuck = api::fold(node, |state| &state.outbox, BTreeSet::new(), add)
        .await
        .map_err(Error::from_source)?;
    let switch = config.clone();
    let urgent = urgent.borrow().clone();
    let covered = node
        .query(move |state, live| {
            check_probers(state, &switch)?;
            covered_receivers(state, &switch, &urgent, live.status.identity.id)
        })
        .await
        .map_err(Error::from_source)??;
    check_receivers(&covered, config, &stuck, endpoints).await
}

/// Calls the URL in the secret `name`.
async fn call(client: &reqwest::Client, name: &str, endpoints: &Endpoints) -> Result<(), Error> {
    let url = probity_rpc::secrets::not_empty(name, endpoints.secrets.read(name).await?)?;
    let sent = client
        .post(parse_url(url.trim())?)
        .send()
        .await
        .and_then(reqwest::Response::error_for_status);
    sent.map(|_| ()).map_err(|e| request_error(e.without_url())).context("the call failed")
}

/// Checks that working probers run the checks of the switch's namespace. Like the page, the switch
/// tolerates the restart of a prober.
///
/// One team must not stop the cluster's switch. So that switch continues while a prober works, and
/// another namespace with checks is unaffected.
fn check_probers(state: &State, switch: &HeartbeatConfig) -> Result<(), String> {
    let blind: BTreeSet<&str> = blindness::paged(state).map(|b| b.namespace.as_str()).collect();
    let has_prober = state.probers.iter().any(|prober| prober.alive && !prober.sick);
    let cause = match switch.namespace.as_str() {
        "" if has_prober && has_checks_outside(state, &blind) => None,
        "" => blind.first(),
        namespace => blind.get(namespace),
    };
    match cause {
        Some(namespace) => Err(format!("Probity has no data for checks of namespace {namespace}")),
        None => Ok(()),
    }
}

/// Reads only one check of each namespace.
fn has_checks_outside(state: &State, namespaces: &BTreeSet<&str>) -> bool {
    let mut after = String::new();
    while let Some(check) = state.checks.after(&after).next() {
        if !namespaces.contains(check.namespace.as_str()) {
            return true;
        }
        after = format!("{}{}", key::prefix(&[&check.namespace]), char::MAX);
    }
    false
}

/// A receiver, by its namespace and its name.
type ReceiverName = (String, String);

/// A receiver that a switch monitors.
struct Covered {
    receiver: Receiver,
    /// Whether another member reaches it in the leader's place.
    is_relayed: bool,
}

/// Returns the receiver of a notification if the notification is stuck, and otherwise `None`. Stuck
/// means that five attempts have failed, or that the receiver has permanently refused a firing
/// alert. A notification for a deleted receiver never counts as stuck.
///
/// Attempts without an answer get longer. So they count by the time that five usual ones take.
fn stuck_receiver(state: &State, row: &OutboxRecord, now_us: i64) -> Option<ReceiverName> {
    if row.attempts == 0 && !row.given_up {
        return None;
    }
    let (receiver, _) = notifications::receiver(state, row)?;
    let usual = kind(receiver).habits().timeout * (STUCK_ATTEMPTS - 1) + STUCK_PAUSES;
    let is_silent = row.last_status == 0
        && !row.given_up
        && now_us - row.undelivered_since_us >= usual.as_micros() as i64;
    (row.attempts >= STUCK_ATTEMPTS || is_silent || (row.given_up && !row.resolved))
        .then(|| (row.namespace.clone(), row.receiver.clone()))
}

/// Returns the alert receivers that a dead man's switch monitors. The leader sends heartbeats to
/// the switch only while alerts can be delivered.
///
/// By default, the switch monitors the receivers of urgent alerts, or else all that a route uses.
/// Its configuration can instead name one receiver or a whole namespace.
fn covered_receivers(
    state: &State,
    switch: &HeartbeatConfig,
    urgent: &UrgentReceivers,
    leader: u64,
) -> Result<BTreeMap<ReceiverName, Covered>, String> {
    let found = |namespace: &str, name: &str| {
        let resource =
            state.resources.get(&resource_key(ResourceKind::Receiver.name(), namespace, name))?;
        let Some(Spec::Receiver(spec)) = &resource.spec else { return None };
        let is_relayed = senders::choose(state, leader, (namespace, name), 0).is_some();
        let covered = Covered { receiver: spec.receiver.clone()?, is_relayed };
        Some(((namespace.to_owned(), name.to_owned()), covered))
    };
    let (namespace, receiver) = (switch.namespace.as_str(), switch.receiver.as_str());
    if !receiver.is_empty() {
        return found(namespace, receiver)
            .map(|one| BTreeMap::from([one]))
            .ok_or_else(|| format!("receiver {receiver} does not exist in namespace {namespace}"));
    }
    if !namespace.is_empty() {
        if lacks_route(state, namespace) {
            return Err(describe_lack_of_route(namespace));
        }
        let all = state.resources.prefix(&key::prefix(&[ResourceKind::Receiver.name(), namespace]));
        return Ok(all.filter_map(|r| found(namespace, &r.name)).collect());
    }
    let mut covered: BTreeMap<_, _> =
        urgent.0.keys().filter_map(|(namespace, name)| found(namespace, name)).collect();
    if !covered.is_empty() {
        return Ok(covered);
    }
    for resource in state.resources.prefix("Route/") {
        let Some(Spec::Route(route)) = &resource.spec else { continue };
        covered.extend(route.receivers.iter().filter_map(|r| found(&resource.namespace, r)));
    }
    if covered.is_empty() {
        let receivers = state.resources.prefix("Receiver/").map(|r| r.namespace.as_str());
        let open = state.outbox.iter().map(|row| row.namespace.as_str());
        let namespaces: BTreeSet<&str> = receivers.chain(open).collect();
        if let Some(namespace) = namespaces.into_iter().find(|name| lacks_route(state, name)) {
            return Err(describe_lack_of_route(namespace));
        }
    }
    Ok(covered)
}

fn describe_lack_of_route(namespace: &str) -> String {
    format!(
        "the alerts of namespace {namespace} cannot notify anybody: apply a Receiver and a Route \
         that names it"
    )
}

/// Whether a namespace is meant to send notifications, but has no route. A namespace whose alerts
/// only Prometheus scrapes has neither a receiver nor an open notification.
fn lacks_route(state: &State, namespace: &str) -> bool {
    let all = |kind: ResourceKind| state.resources.prefix(&key::prefix(&[kind.name(), namespace]));
    if all(ResourceKind::Route).next().is_some() {
        return false;
    }
    if all(ResourceKind::Receiver).next().is_none() {
        return state.outbox.prefix(&key::prefix(&[namespace])).any(|row| !row.resolved);
    }
    all(ResourceKind::Slo).chain(all(ResourceKind::Probe)).any(|resource| {
        matches!(&resource.spec, Some(Spec::Slo(slo)) if !slo.no_alerts)
            || matches!(&resource.spec, Some(Spec::Probe(probe)) if !probe.alerts.is_empty())
    })
}

/// Checks that alerts can be delivered to the receivers in `covered`. The error names a broken
/// receiver. A receiver listed in `stuck` counts as broken, because its notifications have been
/// failing.
///
/// A dead man's switch for the whole cluster needs only one working receiver. A switch for one
/// namespace needs every receiver in `covered` to work.
async fn check_receivers(
    covered: &BTreeMap<ReceiverName, Covered>,
    switch: &HeartbeatConfig,
    stuck: &BTreeSet<ReceiverName>,
    endpoints: &Endpoints,
) -> Result<(), Error> {
    let one_is_enough = switch.namespace.is_empty();
    let mut broken = None;
    for (name, Covered { receiver, is_relayed }) in covered {
        let problem = if stuck.contains(name) {
            Some("could not be notified: see `probity get undelivered`".to_owned())
        } else if *is_relayed {
            None
        } else {
            let checked = endpoints.check_now(name, receiver).await;
            checked.err().map(|error| format!("cannot be notified: {error}"))
        };
        match problem {
            None if one_is_enough => return Ok(()),
            None => {}
            Some(problem) => {
                broken = Some(format!("receiver {} {problem}", name.1));
                if !one_is_enough {
                    break;
                }
            }
        }
    }
    match broken {
        None => Ok(()),
        Some(problem) if one_is_enough => {
            Err(format!("none of {} receivers can be notified: {problem}", covered.len()).into())
        }
        Some(problem) => Err(problem.into()),
    }
}

#[cfg(test)]
mod tests;
