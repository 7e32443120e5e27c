//! Sends the messages of one round. A lane is one slot of a receiver, and the messages that use it
//! one after the other.
//!
//! A round needs a quorum's confirmation and several turns of the replica's thread, which take long
//! on a busy host or a wide network. So a lane to a receiver that responds quickly gets several
//! messages. Those that it has not begun within a second stay due, and a later round reads them
//! again.

use std::time::{Duration, Instant};

use probity_coordinator_node::Node;
use probity_proto::v1::EffectDone;
use tracing::{Instrument, Span};

use super::assembly::Outgoing;
use super::budget::Balance;
use super::deliveries::{InProgress, receiver_of};
use super::notification_trace::Attempt;
use super::notifications;
use super::notifier::Notifier;

/// A message is begun at most this long after the state was read for it.
const FRESH: Duration = Duration::from_secs(1);

/// The first has the slot. A message is `None` if its rows have changed.
pub(super) type Lane = Vec<(Option<Outgoing>, InProgress)>;

impl Notifier {
    /// Sends messages that were due in `term`.
    pub(super) async fn run_lane(self, node: Node, term: u64, lane: Lane) {
        let began = Instant::now();
        let mut lane = lane.into_iter().peekable();
        while let Some((outgoing, mut begun)) = lane.next() {
            let mut done = Vec::new();
            if let Some(outgoing) = &outgoing {
                done = self.attempt(&node, outgoing, &begun).await;
            }
            let goes_on = done.iter().all(|done| done.delivered)
                && began.elapsed() < FRESH
                && node.leadership.borrow().term == term;
            let has_next =
                goes_on && lane.peek_mut().is_some_and(|(_, next)| begun.pass_slot(next));
            begun.answered();
            if let Some(outgoing) = outgoing {
                self.tasks.spawn(self.clone().commit(node.clone(), term, outgoing, done, begun));
            }
            if !has_next {
                return;
            }
        }
    }

    async fn attempt(
        &self,
        node: &Node,
        outgoing: &Outgoing,
        begun: &InProgress,
    ) -> Vec<EffectDone> {
        let Outgoing { message, sender } = outgoing;
        let begin = |(row, episode)| Attempt::begin(row, episode);
        let attempts: Vec<Attempt> = message.alerts().map(begin).collect();
        let span = attempts.first().map_or_else(Span::none, |first| first.span.clone());
        let began = Instant::now();
        let done = self.deliver_from(node, sender.as_ref(), message, begun).instrument(span).await;
        let receiver = receiver_of(&message.lead().row);
        if done.iter().all(|done| !done.delivered) {
            self.balances.change(&receiver, Balance::refund);
            self.in_progress.record_response(receiver, Duration::MAX);
        } else {
            self.in_progress.record_response(receiver, began.elapsed());
        }
        for ((attempt, (row, episode)), done) in
            attempts.into_iter().zip(message.alerts()).zip(&done)
        {
            attempt.end(&self.otel, row, episode, done);
        }
        done
    }

    /// The alerts stay in progress until this ends. If the outcome is not committed, the rows are
    /// still due, and the message is sent again.
    async fn commit(
        self,
        node: Node,
        term: u64,
        sent: Outgoing,
        done: Vec<EffectDone>,
        _begun: InProgress,
    ) {
        if !self.outcomes.commit(&node, done).await || node.leadership.borrow().term != term {
            node.shared.late_sends.add(notifications::firing(&sent.message));
        }
    }
}
