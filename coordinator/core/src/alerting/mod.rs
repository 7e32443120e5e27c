//! Alerting: what happens when an alert starts or stops firing.
//!
//! An episode records one firing. The outbox notifies the receivers, unless a hold delays the
//! notification. The state holds facts, and `words/` makes the texts from them. Tickets are alerts
//! about Probity's own parts, such as a sick prober. The rules are in
//! `slo_alerts/` and `probe_alerts/`.

mod alerts;
mod built_in;
mod conditions;
pub mod incidents;
mod muting;
mod outages;
pub mod outbox;
pub(crate) mod pages;
mod recipients;
pub mod words;

use probity_proto::ResourceKind;
use probity_proto::v1::{
    Command, ReceiverTestRecord, RefusalCode, Refused, ResourceKey, TestReceiver,
};

use crate::refusal::refused;
pub use crate::state::alert_source::{AlertSource, HasSource, shown_state};
use crate::state::{State, resource_key};
use crate::table::path_key;
pub use alerts::named::named;
pub use alerts::{course, firings};
pub(crate) use alerts::{episodes, labels, timeline};
pub use built_in::no_quorum;
pub(crate) use built_in::{blind, past_outages, tickets, warnings};
pub use conditions::{context, probe_alerts};
pub(crate) use conditions::{evidence, slo_alerts};
pub(crate) use incidents::{acknowledgements, migration};
pub use incidents::{annotations, news};
pub use labels::inherit_labels;
pub(crate) use muting::{after_maintenance, outlasting, rehearsals, watched};
pub use muting::{dependents, holds, hours, silences, stop};
pub use outages::outage;
pub use outbox::{senders, stage, undelivered};
pub(crate) use recipients::unnotified;
pub use recipients::{matchable, onward, reach, routes, urgent};
pub use slo_alerts::labels_of as slo_labels;
pub use tickets::{names_of_warning, warning_kinds};
pub use unnotified::{ADD_ALERT, Unnotified, is_unnotified};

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
    if let Some(answer) = &op.answer {
        state.receiver_tests.put(ReceiverTestRecord {
            namespace: op.namespace.clone(),
            receiver: op.name.clone(),
            answer: Some(answer.clone()),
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
        outbox::follow_route(state, &key.namespace, &key.name);
    }
    // An urgent alert holds back others only if it has a receiver, so holds are checked again.
    for key in changed.iter().filter(|key| key.kind == ResourceKind::Receiver) {
        undelivered::retry(state, &key.namespace, &key.name);
        // The result of the last test is outdated: a changed receiver can answer differently.
        state.receiver_tests.remove(&path_key([&key.namespace, &key.name]));
        state.current.recheck_holds(&[&key.namespace]);
        state.current.routed.insert(key.namespace.clone());
    }
}
