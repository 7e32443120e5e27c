//! Alerting: from the results of runs to the messages that receivers get.
//!
//! ```text
//! results -> alert -> outage -> incident -> page -> outbox
//! ```
//!
//! `conditions/` and `built_in/` fire and resolve alerts, and `alerts/` stores each firing as an
//! episode. `advance` then runs the other stages in their order. The state holds facts, and
//! `words/` makes the texts from them when they are needed. ARCHITECTURE.md has the levels of the
//! folders.
//!
//! | Time | Results of `web` and `cart` | What follows |
//! |---|---|---|
//! | 10:00:00 | the proxy in front of both stops | |
//! | 10:01:10 | the third bad run of `web` | alert, outage, incident; the page waits for `cart` |
//! | 10:01:25 | the third bad run of `cart` | alert and outage; one message names both |
//! | 10:05:00 | the proxy is back | |
//! | 10:05:55 | two good runs of each | the alerts resolve, and Alertmanager learns of that |
//! | 10:08:25 | good for three minutes | the outages are over, and the page resolves |

pub(crate) mod alerts;
pub(crate) mod built_in;
pub(crate) mod conditions;
pub(crate) mod forecast;
pub mod incidents;
pub(crate) mod muting;
pub(crate) mod outages;
pub mod outbox;
pub(crate) mod pages;
pub(crate) mod recipients;
pub mod words;

use std::collections::BTreeSet;

use probity_proto::ResourceKind;
use probity_proto::v1::{
    Command, ReceiverTestRecord, RefusalCode, Refused, ResourceKey, TestReceiver,
};

use crate::refusal::refused;
pub use crate::state::alert_source::{AlertSource, HasSource, shown_state};
use crate::state::{State, resource_key};
use crate::table::path_key;
use built_in::lost_pages;
use conditions::renewals;
use muting::{after_maintenance, outlasting};

// Short paths for other crates. The core itself names the folder.
pub use alerts::catalog::{names_of_warning, warning_kinds};
pub use alerts::definitions::slo_labels;
pub use alerts::labels::inherit_labels;
pub use alerts::named::named;
pub use alerts::{failure, firings};
pub use built_in::no_quorum;
pub use conditions::{annotations, context, probe_alerts};
pub use forecast::unnotified::{ADD_ALERT, Unnotified, is_standby, is_unnotified};
pub use forecast::{forwarding, matchable, reach};
pub use incidents::news;
pub use muting::{dependents, holds, hours, silences, stop};
pub use outages::{open, outage};
pub use outbox::{senders, stage, undelivered};
pub use recipients::{routes, urgent};

/// Runs the stages that follow the alerts. Each reads the records of those before it.
/// Returns the namespaces whose alerts were routed again.
pub(crate) fn advance(state: &mut State) -> BTreeSet<String> {
    outlasting::update(state);
    let due = outages::take_due(state);
    renewals::update(state, &due);
    outages::update(state, due, renewals::classify);
    incidents::joining::update(state, after_maintenance::is_excused);
    let recurred = std::mem::take(&mut state.current.recurred_rows);
    pages::take_back(state, &recurred, &[]);
    let changed = changed_namespaces(state);
    for namespace in &changed {
        pages::address(state, namespace);
        holds::update(state, namespace);
        pages::follow_episodes(state, namespace);
    }
    if !changed.is_empty() {
        holds::set_timer(state);
    }
    // A storm has thousands of deliveries, and each needs only this last step.
    for namespace in std::mem::take(&mut state.current.routed).union(&changed) {
        pages::update(state, namespace);
        outbox::deleted_receivers::prune(state, &probity_proto::key::prefix(&[namespace]));
    }
    // Only now does the outbox show what is left to send about the episodes that have just ended.
    if std::mem::take(&mut state.current.is_trim_due) {
        alerts::retention::trim(state, &outbox::with_waiting_resolves(state));
        outbox::deleted_receivers::prune(state, "");
    }
    changed
}

/// The namespaces in which an alert, an outage, a hold or a route has changed. If a timer is due,
/// these are all that have episodes.
fn changed_namespaces(state: &mut State) -> BTreeSet<String> {
    dependents::recheck(state);
    let prefixes = std::mem::take(&mut state.current.held_alerts);
    // Namespaces have no characters that a key would escape.
    let mut changed: BTreeSet<String> =
        prefixes.iter().filter_map(|at| Some(at.split_once('/')?.0.to_owned())).collect();
    // A failed delivery can open a route that is closed.
    let has_hours = |namespace: &&String| {
        routes::of_namespace(state, namespace).any(|(_, route)| route.hours.is_some())
    };
    changed.extend(state.current.routed.iter().filter(has_hours).cloned());
    let is_route_due = pages::next_deadline(state).is_some_and(|at| at <= state.now());
    if holds::expire(state) || is_route_due {
        holds::set_timer(state);
        state.meta_mut().routes_due_at_us = 0;
        changed.extend(state.episodes.iter().map(|episode| episode.namespace.clone()));
    }
    changed
}

/// Has the next command examine everything, after a change outside of a command.
pub(crate) fn examine_all(state: &mut State) {
    let now = state.now();
    let meta = state.meta_mut();
    meta.calm_due_at_us = now;
    meta.routes_due_at_us = now;
}

/// Records the test of a receiver. Each test takes two commands, and this function handles both.
/// The first command adds an audit record. The second stores the receiver's answer to the test
/// notification.
pub(crate) fn record_test(
    state: &mut State,
    command: &Command,
    op: &TestReceiver,
) -> Result<(), Refused> {
    if state
        .resources
        .get(&resource_key(ResourceKind::Receiver.name(), &op.namespace, &op.name))
        .is_none()
    {
        let text = format!("receiver {} does not exist in namespace {}", op.name, op.namespace);
        return Err(refused(RefusalCode::NotFound, text));
    }
    if let Some(answer) = op.answer.clone() {
        if answer.error.is_empty() {
            lost_pages::on_receiver_works(state, &op.namespace, &op.name);
        }
        state.receiver_tests.put(ReceiverTestRecord {
            namespace: op.namespace.clone(),
            receiver: op.name.clone(),
            answer: Some(answer),
        });
        return Ok(());
    }
    let subject = format!("Receiver/{}", op.name);
    crate::state::audit::record_in(state, command, &op.namespace, "test", &subject, "", "");
    Ok(())
}

/// Updates the outbox after the resources in `changed` were changed.
///
/// - A `Route` resource decides which receivers get which alerts. If a route has new receivers,
///   they are notified of the alerts that are already firing.
/// - If a `Receiver` resource has changed, its undelivered notifications are retried.
pub(crate) fn on_resources_changed(state: &mut State, changed: &[&ResourceKey]) {
    for key in changed.iter().filter(|key| key.kind == ResourceKind::Route) {
        pages::opening::on_route_changed(state, &key.namespace, &key.name);
        state.current.recheck_holds(&[&key.namespace]);
    }
    // An urgent alert holds back others only if it has a receiver, so holds are checked again.
    for key in changed.iter().filter(|key| key.kind == ResourceKind::Receiver) {
        undelivered::retry(state, &key.namespace, &key.name);
        lost_pages::on_receiver_changed(state, &key.namespace, &key.name);
        // The result of the last test is outdated: a changed receiver can answer differently.
        state.receiver_tests.remove(&path_key([&key.namespace, &key.name]));
        state.current.recheck_holds(&[&key.namespace]);
        state.current.routed.insert(key.namespace.clone());
    }
}
