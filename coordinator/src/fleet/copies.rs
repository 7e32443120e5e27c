//! Refuses the second of two processes that use one prober's name, and commits that it exists.
//!
//! A short overlap is normal, for example while a pod is replaced. So the ticket opens only if the
//! refusals go on, and ends when they have stopped. Meanwhile the working host keeps the name as
//! long as the prober counts as alive, also across an election or a short cut.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use probity_coordinator_node::{Live, Node, ProposeError};
use probity_core::State;
use probity_core::fleet::copies;
use probity_proto::v1::ProberCopy;
use probity_proto::v1::command::Op;
use probity_server::listen::Link;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tonic::Status;

use super::turns::{Taken, Turn, Turns};

const LOOK_EVERY: Duration = Duration::from_secs(5);
/// The ticket opens when a name has been refused for this long.
const OPENS_AFTER: Duration = Duration::from_secs(30);
/// The copy is gone after this long without a refusal. A prober tries every few seconds.
const GONE_AFTER: Duration = Duration::from_secs(25);

#[derive(Debug)]
struct Refusals {
    newest: ProberCopy,
    first_at: Instant,
    last_at: Instant,
}

/// Decides which stream may work under a prober's name.
#[derive(Debug, Clone)]
pub(crate) struct Copies {
    node: Node,
    turns: Turns,
    /// Has only names that are in use, and so is limited like the streams.
    refusals: Arc<Mutex<HashMap<String, Refusals>>>,
}

impl Copies {
    pub(crate) fn start(node: Node, tasks: &TaskTracker, stop: CancellationToken) -> Copies {
        let copies = Copies { node, turns: Turns::default(), refusals: Arc::default() };
        let watcher = copies.clone();
        tasks.spawn(stop.run_until_cancelled_owned(async move {
            loop {
                probity_server::beat::wait(LOOK_EVERY).await;
                // The next look finds a change that was not committed.
                let _ = watcher.commit_changes().await;
            }
        }));
        copies
    }

    /// Gives the turn to a new stream from `host`, unless another one has spoken within `silence`
    /// and speaks again.
    pub(super) async fn admit(
        &self,
        prober: &str,
        host: String,
        silence: Duration,
    ) -> Result<Turn, Status> {
        let name = prober.to_owned();
        let now_us = self.node.now_us();
        let keeper = self.node.query(move |state, _| copies::keeper(state, &name, now_us));
        let keeper = keeper.await?;
        let turn = match keeper.filter(|keeper| *keeper != host) {
            Some(host) => Err(Taken { host }),
            None => self.turns.take(prober, &host, silence).await,
        };
        let turn = turn.map_err(|taken| self.refuse(prober, taken.host, host.clone()))?;
        // If the refused host takes over, the name is now kept for it.
        let name = prober.to_owned();
        let known = self.node.query(move |state, _| copies::find(state, &name).cloned()).await?;
        if let Some(known) = known.filter(|known| known.working != host) {
            let swapped =
                ProberCopy { prober: known.prober, working: host, refused: known.working };
            self.node.propose(Node::command(Op::ProberCopy(swapped))).await?;
        }
        Ok(turn)
    }

    fn refuse(&self, prober: &str, working: String, refused: String) -> Status {
        let status = Status::already_exists(format!(
            "another process works as prober {prober}, at {working}: stop one of them, or give \
             this one its own name, certificate and data directory"
        ));
        let mut all = self.lock();
        let last_at = Instant::now();
        let first_at = all.get(prober).map_or(last_at, |known| known.first_at);
        if first_at == last_at {
            tracing::warn!(prober, working, refused, "rejected a second process of a prober");
        }
        let newest = ProberCopy { prober: prober.to_owned(), working, refused };
        all.insert(prober.to_owned(), Refusals { newest, first_at, last_at });
        status
    }

    async fn commit_changes(&self) -> Result<(), ProposeError> {
        self.lock().retain(|_, refusals| refusals.last_at.elapsed() < GONE_AFTER);
        let has_listened =
            self.node.shared.fleet.grace_from().is_some_and(|at| at.elapsed() > GONE_AFTER);
        if !has_listened || !self.node.leadership.borrow().leading {
            return Ok(());
        }
        let copies = self.clone();
        let look = move |state: &State, _: &Live<'_>| copies.changes(state);
        for change in self.node.query(look).await? {
            self.node.propose(Node::command(Op::ProberCopy(change))).await?;
        }
        Ok(())
    }

    fn changes(&self, state: &State) -> Vec<ProberCopy> {
        let all = self.lock();
        let gone = state.meta().prober_copies.iter().filter(|c| !all.contains_key(&c.prober));
        let gone = gone.map(|copy| ProberCopy { refused: String::new(), ..copy.clone() });
        let lasting = all.values().filter(|seen| seen.last_at - seen.first_at >= OPENS_AFTER);
        let new = lasting.map(|seen| &seen.newest).filter(|c| copies::can_add(state, &c.prober));
        gone.chain(new.cloned()).collect()
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<String, Refusals>> {
        self.refusals.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The address of a prober's host. In a tunnel it is not proved, but it only tells apart two
/// holders of one certificate.
pub(super) fn host_of<T>(request: &tonic::Request<T>) -> String {
    let Some(link) = request.extensions().get::<Link>() else { return "unknown".to_owned() };
    link.tunnelled_from.unwrap_or(link.address.ip()).to_canonical().to_string()
}
