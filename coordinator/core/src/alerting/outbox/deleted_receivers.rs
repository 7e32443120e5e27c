//! Keeps the settings of a deleted receiver until it has the resolves of its open alerts (rule R4).
//!
//! The receiver gets no other notification. A resolve that fails is retried and listed like any
//! other. Each record needs a row of the outbox, so the limit of episodes also limits this table.

use probity_proto::key;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::{DeletedReceiverRecord, OutboxRecord, ReceiverSpec, Resource};

use super::stage::{Stage, Transition};
use crate::state::State;
use crate::table::{Record, path_key};

/// The settings of a deleted receiver that still needs resolves.
pub fn find<'a>(state: &'a State, namespace: &str, receiver: &str) -> Option<&'a ReceiverSpec> {
    state.deleted_receivers.get(&path_key([namespace, receiver]))?.spec.as_ref()
}

/// The settings with which a notification is sent although its receiver was deleted.
pub fn for_row<'a>(state: &'a State, row: &OutboxRecord) -> Option<&'a ReceiverSpec> {
    if !row.resolved {
        return None;
    }
    find(state, &row.namespace, &row.receiver)
}

/// Keeps a deleted receiver, and removes the notifications about alerts that it does not have.
pub(crate) fn on_deleted(state: &mut State, resource: &Resource) {
    let Some(Spec::Receiver(spec)) = &resource.spec else { return };
    let rows = state.outbox.prefix(&key::prefix(&[&resource.namespace]));
    let open = rows.filter(|row| row.receiver == resource.name && is_open(row));
    let open: Vec<OutboxRecord> = open.cloned().collect();
    if open.iter().any(may_have_arrived) {
        state.deleted_receivers.put(DeletedReceiverRecord {
            namespace: resource.namespace.clone(),
            receiver: resource.name.clone(),
            spec: Some(spec.clone()),
        });
    }
    for mut row in open {
        if !may_have_arrived(&row) {
            state.outbox.remove(&row.key());
        } else if Stage::of(&row) == Stage::FiringLate {
            Transition::End.apply(&mut row, state.now());
            state.outbox.put(row);
        }
    }
}

/// Lets a new receiver take over the notifications of a deleted one with its name.
pub(crate) fn on_put(state: &mut State, resource: &Resource) {
    if let Some(Spec::Receiver(_)) = &resource.spec {
        state.deleted_receivers.remove(&path_key([&resource.namespace, &resource.name]));
    }
}

/// Removes the records with this key prefix that no notification needs.
pub(crate) fn prune(state: &mut State, prefix: &str) {
    let unused = state.deleted_receivers.prefix(prefix).filter(|deleted| {
        let mut rows = state.outbox.prefix(&key::prefix(&[&deleted.namespace]));
        !rows.any(|row| row.receiver == deleted.receiver && is_open(row))
    });
    for key in Vec::from_iter(unused.map(Record::key)) {
        state.deleted_receivers.remove(&key);
    }
}

fn is_open(row: &OutboxRecord) -> bool {
    !matches!(Stage::of(row), Stage::Resolved | Stage::Dropped)
}

/// An attempt that seemed to fail may have arrived, as after a timeout or a proxy's 504.
fn may_have_arrived(row: &OutboxRecord) -> bool {
    row.delivered_revision != 0 || row.offered && !row.given_up
}
