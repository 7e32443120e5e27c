//! Commits the hellos of probers, many in one command.

use probity_coordinator_node::{Node, ProposeError};
use probity_proto::v1::command::Op;
use probity_proto::v1::*;
use prost::Message as _;
use tokio::sync::{mpsc, oneshot};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// Maximum number of hellos in one command. A hello is the first message of a prober that connects.
const JOINED_AT_ONCE: usize = 64;
/// Size limit for a batch of hellos, in bytes. A hello is the first message of a prober that
/// connects. Once a batch reaches this size, further hellos wait for the next batch.
const JOINED_BYTES: usize = 64 << 10;

/// A prober's request to join. Holds the prober's first message (its hello), and a channel that
/// reports whether the join was committed.
type Joining = (ProberHello, oneshot::Sender<Result<(), ProposeError>>);

/// Batches the hellos of probers. Hellos that arrive while one command is being committed go
/// together into the next command.
///
/// When a site comes back online, many probers say hello at once. Applying a command compares every
/// check with the probers that joined, so one command per hello would be slow.
#[derive(Debug, Clone)]
pub(crate) struct HelloBatcher(mpsc::Sender<Joining>);

impl HelloBatcher {
    pub(crate) fn start(node: Node, tasks: &TaskTracker, stop: CancellationToken) -> HelloBatcher {
        let (tx, mut waiting) = mpsc::channel::<Joining>(JOINED_AT_ONCE);
        tasks.spawn(async move {
            loop {
                let first = tokio::select! {
                    () = stop.cancelled() => return,
                    first = waiting.recv() => first,
                };
                let (mut joined, mut callers, mut bytes, mut next) =
                    (Vec::new(), Vec::new(), 0, first);
                while let Some((hello, caller)) = next {
                    bytes += hello.encoded_len();
                    joined.push(ProberJoined { hello: Some(hello) });
                    callers.push(caller);
                    let room = joined.len() < JOINED_AT_ONCE && bytes < JOINED_BYTES;
                    next = if room { waiting.try_recv().ok() } else { None };
                }
                if joined.is_empty() {
                    return;
                }
                let op = Op::FleetChange(FleetChange { joined, ..FleetChange::default() });
                let committed = tokio::select! {
                    () = stop.cancelled() => return,
                    answer = node.propose_while_leading(Node::command(op)) => answer.map(|_| ()),
                };
                for caller in callers {
                    let _ = caller.send(committed.clone());
                }
            }
        });
        HelloBatcher(tx)
    }

    pub(super) async fn join(&self, hello: ProberHello) -> Result<(), ProposeError> {
        let (tx, rx) = oneshot::channel();
        self.0.send((hello, tx)).await.map_err(|_| ProposeError::Stopping)?;
        rx.await.map_err(|_| ProposeError::Stopping)?
    }
}
