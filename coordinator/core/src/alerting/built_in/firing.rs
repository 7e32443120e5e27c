//! Fires and resolves the alerts of the table, and chooses their namespaces.

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::v1::alert_evidence::Problem;
use probity_proto::v1::*;
use probity_proto::{ResourceKind, key, severity};

use crate::alerting::alerts::catalog::{BuiltInAlert, PROBER_NAMESPACE};
use crate::alerting::alerts::episodes;
use crate::alerting::recipients::routes;
use crate::alerting::recipients::urgent::UrgentReceivers;
use crate::state::State;
use crate::table::Record;

/// An alert about the whole cluster fires in at most this many namespaces.
const NAMESPACES_MAX: usize = 10;

/// Whether a route of `namespace` would match the alert, if it fired there.
pub(crate) fn is_routed(state: &State, alert: BuiltInAlert<'_>, namespace: &str) -> bool {
    let mut labels = alert.labels();
    labels.insert("namespace".to_owned(), namespace.to_owned());
    !routes::matching_now(state, namespace, &labels).is_empty()
}

/// The namespaces in which a route would match the alert.
fn routed_namespaces(state: &State, alert: BuiltInAlert<'_>) -> BTreeSet<String> {
    let routes = state.resources.prefix(&key::prefix(&[ResourceKind::Route.name()]));
    let mut all: BTreeSet<String> = routes.map(|route| route.namespace.clone()).collect();
    all.retain(|namespace| is_routed(state, alert, namespace));
    all
}

/// The namespaces in which an alert about the whole cluster fires: those with a route for it, or
/// only `default` if it has one. A page without a route fires where urgent alerts have receivers.
pub(crate) fn namespaces_to_page(state: &State, alert: BuiltInAlert<'_>) -> Vec<String> {
    let mut found = routed_namespaces(state, alert);
    if found.contains(PROBER_NAMESPACE) {
        found.clear();
    } else if found.is_empty() && severity::is_urgent(alert.row().severity) {
        found.extend(UrgentReceivers::of(state).0.into_keys().map(|(namespace, _)| namespace));
    }
    if found.is_empty() {
        return vec![PROBER_NAMESPACE.to_owned()];
    }
    found.into_iter().take(NAMESPACES_MAX).collect()
}

/// The namespace in which an alert about `namespace` fires. That is `namespace` itself, unless only
/// a route of `default` matches the alert.
pub(crate) fn namespace_to_page<'a>(
    state: &State,
    alert: BuiltInAlert<'_>,
    namespace: &'a str,
) -> &'a str {
    let mut both = [namespace, PROBER_NAMESPACE].into_iter();
    both.find(|namespace| is_routed(state, alert, namespace)).unwrap_or(namespace)
}

/// Fires a built-in alert, unless it fires already.
pub(crate) fn open(state: &mut State, alert: BuiltInAlert<'_>, problem: Problem) {
    let mut record = alert.record();
    if state.alerts.holds(&record.key()) {
        return;
    }
    record.set_state(AlertState::Firing);
    record.since_us = state.now();
    record.episode =
        episodes::open(state, &record, alert.labels(), BTreeMap::new(), problem.into());
    state.alerts.put(record);
}

/// Resolves a built-in alert, if it fires.
pub(crate) fn resolve(state: &mut State, alert: BuiltInAlert<'_>) {
    if let Some(record) = state.alerts.remove(&alert.record().key()) {
        episodes::resolve(state, &record.episode);
    }
}

/// Ends a built-in alert whose problem may go on, if it fires.
pub(crate) fn end(state: &mut State, alert: BuiltInAlert<'_>, ending: Ending) {
    if let Some(record) = state.alerts.remove(&alert.record().key()) {
        episodes::end(state, &record.episode, ending);
    }
}
