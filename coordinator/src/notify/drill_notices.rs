//! Sends the notifications of drills while this coordinator leads.
//!
//! They are written and sent as real ones are. A receiver gets one at a time, and none while a real
//! notification for it is due.

use std::collections::BTreeSet;
use std::time::Duration;

use probity_coordinator_node::Node;
use probity_coordinator_node::look_timer::LookTimer;
use probity_core::State;
use probity_core::alerting::outbox;
use probity_core::drills::{notices, words};
use probity_proto::v1::command::Op;
use probity_proto::v1::*;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::notifications;
use super::notifier::Notifier;
use super::receivers::{Notification, Part, kind};
use crate::config::LinkConfig;

const LOOK_EVERY: Duration = Duration::from_millis(200);
/// Maximum number of concurrent messages, so that real ones always find room.
const AT_ONCE_MAX: usize = 8;

pub(crate) async fn run(node: Node, notifier: Notifier, stop: CancellationToken) {
    let mut timer = LookTimer::new(&node, LOOK_EVERY);
    let mut sending = JoinSet::new();
    while stop.run_until_cancelled(timer.wait(node.agenda().has_drill_notices)).await.is_some() {
        while sending.try_join_next().is_some() {}
        if !node.leadership.borrow().leading {
            continue;
        }
        let (now, room, own) = (node.now_us(), AT_ONCE_MAX - sending.len(), notifier.clone());
        let due = node.query(move |state, _| next(state, &own, now, room)).await;
        for (row, notification) in due.unwrap_or_default() {
            sending.spawn(send(node.clone(), notifier.clone(), row, notification));
        }
    }
}

/// Chooses the next messages. A deleted receiver has no notification.
fn next(
    state: &State,
    notifier: &Notifier,
    now: i64,
    room: usize,
) -> Vec<(OutboxRecord, Option<Notification>)> {
    let due = notices::due(state, now);
    if due.is_empty() {
        return Vec::new();
    }
    let real = state.outbox.iter().filter(|row| outbox::due(row, now) && row.attempts == 0);
    let begun = due.iter().map(|(row, _)| *row).filter(|row| notifier.in_progress.has(row));
    let mut busy: BTreeSet<_> = real.chain(begun).map(|r| (&r.namespace, &r.receiver)).collect();
    let free = due.into_iter().filter(|(row, _)| busy.insert((&row.namespace, &row.receiver)));
    let message = |notice| notification(state, notice, &notifier.links);
    free.take(room).map(|(row, notice)| (row.clone(), message(notice))).collect()
}

fn notification(
    state: &State,
    notice: &DrillNoticeRecord,
    links: &LinkConfig,
) -> Option<Notification> {
    let (mut episode, (title, text)) = (notice.episode.clone()?, words::notice(notice));
    episode.annotations = [("summary".to_owned(), title), ("description".to_owned(), text)].into();
    let lead = notifications::delivery(state, notice.row.clone()?, episode, links)?;
    let first = Part { name: String::new(), lead, others: Vec::new() };
    Some(Notification { first, more: Vec::new() })
}

async fn send(node: Node, notifier: Notifier, row: OutboxRecord, message: Option<Notification>) {
    let Some(begun) = notifier.in_progress.begin([&row]) else { return };
    let done = if let Some(message) = message {
        notifier.in_progress.pause(&row, kind(&message.lead().receiver).habits().pause);
        notifier.count_trial(&node, &message).await;
        notifier.deliver(&node, &message, &begun).await
    } else {
        let OutboxRecord { episode, receiver, revision, .. } = row;
        let (error, given_up) = ("the receiver was deleted".to_owned(), true);
        vec![EffectDone { episode, receiver, revision, error, given_up, ..EffectDone::default() }]
    };
    // If this is not committed, the notification is still due, and is sent again.
    let _ = node.propose(Node::command(Op::EffectsDone(EffectsDone { done }))).await;
}
