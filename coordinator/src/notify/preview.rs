//! Writes the messages that are due, and does not send them. Tests read them as a receiver would.

use std::collections::BTreeMap;

use probity_coordinator_api::TimeSlice;
use probity_core::State;
use probity_core::alerting::outbox;
use probity_proto::v1::OutboxRecord;
use serde_json::Value;

use super::assembly::Assembly;
use super::extents::Extents;
use super::queue::{self, Due};
use super::receivers::{Body, kind, message};
use super::{notifications, receivers};
use crate::config::LinkConfig;

/// One message to a receiver.
#[derive(Debug)]
pub struct Preview {
    /// The notifications that it delivers.
    pub rows: Vec<OutboxRecord>,
    /// The body of its request.
    pub body: Value,
}

/// The next messages of all receivers, none of which has used up its budget.
pub fn due_messages(state: &State, links: &LinkConfig, now_us: i64) -> Vec<Preview> {
    let mut queues: BTreeMap<_, (bool, Vec<Due>)> = BTreeMap::new();
    for row in state.outbox.iter().filter(|row| outbox::due(row, now_us)) {
        let Some((receiver, _)) = notifications::destination(state, row) else { continue };
        let takes_digests = kind(receiver).habits().budget.is_some();
        let queue = queues.entry((&row.namespace, &row.receiver));
        queue.or_insert((takes_digests, Vec::new())).1.extend(notifications::due(state, row));
    }
    let batches = queues.into_values().flat_map(|(digests, due)| queue::plan(due, digests, now_us));
    let mut assembly = Assembly::new(batches.collect(), links.clone().into(), Extents::default());
    while !assembly.read(state, &TimeSlice::begin()) {}
    let all = assembly.messages.into_iter().flatten();
    all.filter_map(|outgoing| preview(&outgoing.message, now_us)).collect()
}

fn preview(notification: &receivers::Notification, now_us: i64) -> Option<Preview> {
    let body = match message(notification, now_us).ok()?.body {
        Body::Json(json) => json,
        Body::Text(text) => Value::String(text),
    };
    Some(Preview { rows: notification.alerts().map(|(row, _)| row.clone()).collect(), body })
}
