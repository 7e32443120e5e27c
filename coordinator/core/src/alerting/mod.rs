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
use crate::state::route_index::Trait;
use crate::state::{Rule, State, resource_key};
use crate::table::path_key;
use alerts::scope::Scope;
use built_in::lost_pages;
use conditions::renewals;
use muting::{after_maintenance, outlasting};
use pages::storm;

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
/// Returns the namespaces whose pages were planned.
pub(crate) fn advance(state: &mut State) -> BTreeSet<String> {
    outlasting::update(state);
    let due = outages::take_due(state);
    renewals::update(state, &due);
    outages::update(state, due, renewals::classify);
    incidents::joining::update(state, after_maintenance::is_excused);
    let recurred = std::mem::take(&mut state.current.recurred_rows);
    pages::take_back(state, &recurred, &[]);
    pages::follow_deliveries(state);
    dependents::recheck(state);
    recheck_hours(state);
    let is_round = take_timers(state);
    let requests = std::mem::take(&mut state.current.rechecked);
    let scopes = Scope::all(state, requests);
    for scope in &scopes {
        pages::address(state, scope);
        holds::update(state, scope);
        pages::follow_episodes(state, scope);
    }
    if !scopes.is_empty() {
        holds::set_timer(state);
    }
    let mut planned = std::mem::take(&mut state.current.routed);
    for Scope { namespace, .. } in scopes {
        if !planned.contains(&namespace) && storm::is_in_namespace(state, &namespace) {
            pages::plan_at(state, state.now());
        } else {
            planned.insert(namespace);
        }
    }
    for namespace in &planned {
        pages::update(state, namespace);
        outbox::deleted_receivers::prune(state, &probity_proto::key::prefix(&[namespace]));
    }
    // Only now does the outbox show what is left to send about the episodes that have just ended.
    let is_trim_due = std::mem::take(&mut state.current.is_trim_due);
    if is_round || !storm::is_in_cluster(state) {
        if is_trim_due || state.meta().is_trim_due {
            state.meta_mut().is_trim_due = false;
            let surplus = alerts::retention::surplus(state, &outbox::with_waiting_resolves(state));
            incidents::archive::move_out(state, &surplus);
            outbox::deleted_receivers::prune(state, "");
        }
    } else if is_trim_due {
        state.meta_mut().is_trim_due = true;
        pages::plan_at(state, state.now());
    }
    planned
}

/// If a timer is due, has the pages of all namespaces planned, and returns `true`. The end of a
/// hold also has all their alerts routed again.
fn take_timers(state: &mut State) -> bool {
    let is_route_due = pages::next_deadline(state).is_some_and(|at| at <= state.now());
    let is_hold_due = holds::expire(state);
    if !is_hold_due && !is_route_due {
        return false;
    }
    holds::set_timer(state);
    state.meta_mut().routes_due_at_us = 0;
    let routes_all = is_hold_due || !state.follows(Rule::OnlyWhatChanged);
    for namespace in BTreeSet::from_iter(state.episodes.iter().map(|e| &e.namespace)) {
        if routes_all {
            state.current.recheck_namespace(namespace);
        }
        state.current.routed.insert(namespace.clone());
    }
    true
}

/// A route that opens, or a notification that fails, can change which routes take an alert.
fn recheck_hours(state: &mut State) {
    for namespace in state.current.routed.clone() {
        if state.index.routes.has(&namespace, Trait::Hours) {
            state.current.recheck_namespace(&namespace);
        }
    }
}

/// Has the next command examine everything, after a change outside of a command.
pub(crate) fn examine_all(state: &mut State) {
    let now = state.now();
    let follows_changes = state.follows(Rule::OnlyWhatChanged);
    let meta = state.meta_mut();
    meta.calm_due_at_us = now;
    meta.routes_due_at_us = now;
    if follows_changes {
        meta.holds_due_at_us = now;
    }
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
        state.current.recheck_namespace(&key.namespace);
    }
    // An urgent alert holds back others only if it has a receiver, so holds are checked again.
    for key in changed.iter().filter(|key| key.kind == ResourceKind::Receiver) {
        undelivered::retry(state, &key.namespace, &key.name);
        lost_pages::on_receiver_changed(state, &key.namespace, &key.name);
        // The result of the last test is outdated: a changed receiver can answer differently.
        state.receiver_tests.remove(&path_key([&key.namespace, &key.name]));
        state.current.recheck_namespace(&key.namespace);
        state.current.routed.insert(key.namespace.clone());
    }
}
