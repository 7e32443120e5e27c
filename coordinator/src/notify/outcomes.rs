//! Commits the outcomes of attempts. Those that end during one commit share the next, so a storm
//! needs few commands, and a single outcome waits for nothing.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use probity_coordinator_node::Node;
use probity_proto::v1::command::Op;
use probity_proto::v1::{EffectDone, EffectsDone};
use tokio::sync::oneshot;

/// A command takes no further message once it has this many outcomes.
const COMMAND_OUTCOMES: usize = 500;

/// The outcomes of one message, and where to report whether they were committed.
type Waiting = (Vec<EffectDone>, oneshot::Sender<bool>);

#[derive(Debug, Clone, Default)]
pub(super) struct Outcomes {
    waiting: Arc<Mutex<VecDeque<Waiting>>>,
    /// Held by the attempt that proposes for all.
    turn: Arc<tokio::sync::Mutex<()>>,
}

impl Outcomes {
    fn lock(&self) -> MutexGuard<'_, VecDeque<Waiting>> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns whether the outcomes were committed.
    pub(super) async fn commit(&self, node: &Node, done: Vec<EffectDone>) -> bool {
        let (sender, mut result) = oneshot::channel();
        self.lock().push_back((done, sender));
        loop {
            let _turn = tokio::select! {
                biased;
                is_committed = &mut result => return is_committed.unwrap_or(false),
                turn = self.turn.lock() => turn,
            };
            let (done, senders) = self.take_command();
            if senders.is_empty() {
                continue;
            }
            let command = Node::command(Op::EffectsDone(EffectsDone { done }));
            let is_committed = node.propose(command).await.is_ok();
            for sender in senders {
                let _ = sender.send(is_committed);
            }
        }
    }

    fn take_command(&self) -> (Vec<EffectDone>, Vec<oneshot::Sender<bool>>) {
        let (mut all, mut senders) = (Vec::new(), Vec::new());
        let mut waiting = self.lock();
        while all.len() < COMMAND_OUTCOMES
            && let Some((done, sender)) = waiting.pop_front()
        {
            all.extend(done);
            senders.push(sender);
        }
        (all, senders)
    }
}
