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
//! connect to it. A URL that keeps failing raises a warning.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use probity_core::alerting::senders;
use probity_core::alerting::urgent::UrgentReceivers;
use probity_core::{State, blindness, resource_key};
use probity_proto::ResourceKind;
use probity_proto::key;
use probity_proto::v1::receiver_spec::Receiver;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::{OutboxRecord, WarningKind};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::api;
use crate::config::HeartbeatConfig;
use crate::egress::cause;
use crate::node::{Live, Node};
use crate::notify::endpoints::Endpoints;
use crate::notify::urgent::Urgent;

/// After this many failed attempts a delivery is stuck.
const STUCK_ATTEMPTS: u32 = 5;
/// After this many failed calls in a row, the member warns.
const FAILED_CALLS: u32 = 3;
/// The time-out of a call.
const CALL_TIMEOUT: Duration = Duration::from_secs(10);

/// Why a switch did not get its heartbeat.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
enum Missed {
    /// Alerts cannot be delivered, so the switch should go off.
    #[error("{0}")]
    Withheld(String),
    #[error("{0}")]
    CallFailed(String),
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
    let client = match client.and_then(|c| c.timeout(CALL_TIMEOUT).build().map_err(|e| cause(&e))) {
        Ok(client) => client,
        Err(error) => return log_change(&config, Some(&error)),
    };
    let mut leadership = node.leadership();
    let mut next = NextCall::Never;
    let mut problem = None;
    let mut failed_calls = 0;
    let secret = &config.url_secret_ref;
    let warn = |detail| node.warnings().set(WarningKind::HeartbeatFails, secret, detail);
    loop {
        next = next.follow(leadership.borrow_and_update().leading, Instant::now());
        if next == NextCall::Never {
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
        let before = std::mem::replace(&mut problem, result.err().map(|why| why.to_string()));
        if before != problem {
            log_change(&config, problem.as_deref());
        }
    }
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
    call(client, &config.url_secret_ref, endpoints).await.map_err(Missed::CallFailed)
}

async fn check_alerting(
    node: &Node,
    config: &HeartbeatConfig,
    urgent: &Urgent,
    endpoints: &Endpoints,
) -> Result<(), String> {
    node.read_index().await.map_err(|e| e.to_string())?;
    let add = |stuck: &mut BTreeSet<_>, state: &State, _: &Live<'_>, row: &OutboxRecord| {
        stuck.extend(stuck_receiver(state, row));
    };
    let stuck = api::fold(node, |state| &state.outbox, BTreeSet::new(), add)
        .await
        .map_err(|e| e.to_string())?;
    let switch = config.clone();
    let urgent = urgent.borrow().clone();
    let covered = node
        .query(move |state, live| {
            check_probers(state, &switch)?;
            covered_receivers(state, &switch, &urgent, live.status.identity.id)
        })
        .await
        .map_err(|e| e.to_string())??;
    check_receivers(&covered, config, &stuck, endpoints).await
}

/// Calls the URL in the secret `name`.
async fn call(client: &reqwest::Client, name: &str, endpoints: &Endpoints) -> Result<(), String> {
    let url = probity_rpc::secrets::not_empty(name, endpoints.secrets.read(name).await?)?;
    let sent = client.post(url.trim()).send().await.and_then(reqwest::Response::error_for_status);
    sent.map(|_| ()).map_err(|e| format!("the call failed: {}", cause(&e.without_url())))
}

/// Checks that working probers run the checks of the switch's namespace, or of all namespaces if
/// the switch has none. Like the page, the switch tolerates the restart of a prober.
fn check_probers(state: &State, switch: &HeartbeatConfig) -> Result<(), String> {
    let is_covered = |namespace: &str| switch.namespace.is_empty() || switch.namespace == namespace;
    match blindness::paged(state).find(|blind| is_covered(&blind.namespace)) {
        Some(blind) => Err(format!("Probity is blind for checks of namespace {}", blind.namespace)),
        None => Ok(()),
    }
}

/// A receiver, by its namespace and its name.
type ReceiverName = (String, String);

/// A receiver that a switch monitors.
struct Covered {
    receiver: Receiver,
    /// Whether another member reaches it in the leader's place.
    is_relayed: bool,
}

fn exists(state: &State, namespace: &str, receiver: &str) -> bool {
    state.resources.get(&resource_key(ResourceKind::Receiver.name(), namespace, receiver)).is_some()
}

/// Returns the receiver of a notification if the notification is stuck, and otherwise `None`. Stuck
/// means that five attempts have failed, or that the receiver has permanently refused a firing
/// alert. A notification for a deleted receiver never counts as stuck.
fn stuck_receiver(state: &State, row: &OutboxRecord) -> Option<ReceiverName> {
    ((row.attempts >= STUCK_ATTEMPTS || (row.given_up && !row.resolved))
        && exists(state, &row.namespace, &row.receiver))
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
    Ok(covered)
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
) -> Result<(), String> {
    let one_is_enough = switch.namespace.is_empty();
    let mut broken = None;
    for (name, Covered { receiver, is_relayed }) in covered {
        let problem = if stuck.contains(name) {
            Some("could not be notified: see `probity alert undelivered`".to_owned())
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
            Err(format!("none of {} receivers can be notified: {problem}", covered.len()))
        }
        Some(problem) => Err(problem),
    }
}

#[cfg(test)]
mod tests {
    use probity_proto::v1::*;
    use probity_rpc::address::AddressPolicy;

    use super::*;
    use crate::egress::Policy;
    use crate::secrets::Secrets;

    fn switch(namespace: &str, receiver: &str) -> HeartbeatConfig {
        HeartbeatConfig {
            namespace: namespace.to_owned(),
            receiver: receiver.to_owned(),
            ..HeartbeatConfig::default()
        }
    }

    fn state(receivers: &[(&str, &str)], rows: &[(&str, &str, u32)]) -> State {
        let mut state = State::default();
        for (namespace, name) in receivers {
            let resource = |kind: &str, spec: Spec| Resource {
                kind: kind.to_owned(),
                namespace: (*namespace).to_owned(),
                name: (*name).to_owned(),
                spec: Some(spec),
                ..Resource::default()
            };
            let route = RouteSpec { receivers: vec![(*name).to_owned()], ..RouteSpec::default() };
            // A receiver whose secret is missing has the name of the secret.
            let url_secret_ref = if *name == "no-secret" { "absent" } else { "" }.to_owned();
            let url = "http://127.0.0.1:1/".to_owned();
            let webhook = WebhookReceiver { url, url_secret_ref, ..WebhookReceiver::default() };
            let receiver = Some(Receiver::Webhook(webhook));
            let receiver = ReceiverSpec { receiver, template: None };
            state.resources.put(resource("Receiver", Spec::Receiver(receiver)));
            state.resources.put(resource("Route", Spec::Route(route)));
        }
        for (n, (namespace, receiver, attempts)) in rows.iter().enumerate() {
            let (namespace, receiver) = ((*namespace).to_owned(), (*receiver).to_owned());
            state.outbox.put(OutboxRecord {
                episode: n.to_string(),
                namespace,
                receiver,
                attempts: *attempts,
                ..OutboxRecord::default()
            });
        }
        state
    }

    fn checked(state: &State, switch: &HeartbeatConfig) -> Result<(), String> {
        let stuck = state.outbox.iter().filter_map(|row| stuck_receiver(state, row)).collect();
        let endpoints = Endpoints::new(
            Secrets::default(),
            Policy(AddressPolicy::LoopbackToo).into(),
            "unused".as_ref(),
        );
        let covered = covered_receivers(state, switch, &UrgentReceivers::of(state), 0)?;
        let runtime = tokio::runtime::Builder::new_current_thread().build().expect("a runtime");
        runtime.block_on(check_receivers(&covered, switch, &stuck, &endpoints))
    }

    #[test]
    fn receiver_without_its_secret_stops_its_switch() {
        let state = state(&[("shop", "no-secret"), ("shop", "pager")], &[]);
        for (namespace, receiver, calls) in [
            ("shop", "no-secret", false),
            ("shop", "", false),
            ("shop", "pager", true),
            ("", "", true),
        ] {
            let checked = checked(&state, &switch(namespace, receiver));
            assert_eq!(checked.is_ok(), calls, "{namespace}/{receiver}: {checked:?}");
        }
    }

    #[test]
    fn cluster_switch_is_silent_if_every_secret_is_missing() {
        let state = state(&[("shop", "no-secret")], &[]);
        let checked = checked(&state, &switch("", ""));
        assert!(checked.as_ref().is_err_and(|why| why.contains("\"absent\"")), "{checked:?}");
    }

    #[test]
    fn blindness_stops_the_switches_of_its_namespace_and_of_the_cluster() {
        let mut state = State::new();
        state.meta_mut().time_us = 100;
        // The page about `search` is not due yet.
        for (namespace, tell_at_us) in [("shop", 50), ("search", 150)] {
            let check = format!("{namespace}/web");
            let namespace = namespace.to_owned();
            state.checks.put(CheckRecord {
                check: check.clone(),
                namespace: namespace.clone(),
                ..Default::default()
            });
            let cause = BlindCause::NoProber.into();
            state.blind_checks.put(BlindCheckRecord {
                check,
                cause,
                tell_at_us,
                ..Default::default()
            });
            state.blindness.put(BlindnessRecord { namespace, ..Default::default() });
        }
        for (namespace, calls) in [("", false), ("shop", false), ("search", true), ("other", true)]
        {
            let checked = check_probers(&state, &switch(namespace, ""));
            assert_eq!(checked.is_ok(), calls, "{namespace}: {checked:?}");
        }
    }

    #[test]
    fn new_leader_calls_at_once_and_keeps_its_interval() {
        let now = Instant::now();
        let later = now + Duration::from_secs(30);
        for (next, leading, wanted) in [
            (NextCall::Never, true, NextCall::At(now)),
            (NextCall::At(later), true, NextCall::At(later)),
            (NextCall::At(later), false, NextCall::Never),
            (NextCall::Never, false, NextCall::Never),
        ] {
            assert_eq!(next.follow(leading, now), wanted, "{next:?}, leading: {leading}");
        }
    }

    #[test]
    fn broken_receiver_of_a_team_stops_only_its_own_switch() {
        let state = state(
            &[("shop", "pager"), ("search", "chat"), ("search", "pager")],
            &[("search", "chat", 5), ("search", "pager", 1), ("shop", "pager", 4)],
        );
        for (namespace, receiver, calls) in [
            ("", "", true),
            ("shop", "", true),
            ("search", "", false),
            ("search", "chat", false),
            ("search", "pager", true),
            ("shop", "pager", true),
        ] {
            assert_eq!(
                checked(&state, &switch(namespace, receiver)).is_ok(),
                calls,
                "{namespace} {receiver}"
            );
        }
    }

    #[test]
    fn switch_of_a_missing_receiver_is_silent() {
        let state = state(&[("shop", "pager")], &[]);
        assert!(checked(&state, &switch("shop", "pager")).is_ok());
        assert!(
            checked(&state, &switch("shop", "pagr"))
                .is_err_and(|why| why.contains("receiver pagr does not exist in namespace shop"))
        );
    }

    #[test]
    fn cluster_switch_is_silent_if_no_receiver_can_be_notified() {
        let both = [("shop", "pager"), ("search", "chat")];
        assert!(
            checked(&state(&both, &[("shop", "pager", 5), ("search", "chat", 9)]), &switch("", ""))
                .is_err()
        );
        assert!(checked(&state(&both[..1], &[("shop", "pager", 5)]), &switch("", "")).is_err());
        assert!(
            checked(&state(&[], &[]), &switch("", "")).is_ok(),
            "without receivers nothing is stuck"
        );
        // Stuck deliveries to a deleted receiver do not count.
        assert!(checked(&state(&both[..1], &[("search", "chat", 9)]), &switch("", "")).is_ok());
    }
}
