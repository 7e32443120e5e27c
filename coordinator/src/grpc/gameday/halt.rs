//! Handles `halt`, the request to end all faults. Any coordinator accepts a halt, even without a
//! quorum, and tells its probers at once. The coordinator then keeps trying to commit the halt,
//! which is already in effect.
//!
//! Several halts can be pending at once. If the leader refuses one of them, the others stay in
//! effect. An operator can ask to lift (cancel) the halts. If that request fails, every pending
//! halt stays in effect.

use std::time::Duration;

use probity_coordinator_node::ProposeError;
use probity_coordinator_node::dates;
use probity_proto::v1::command::Op;
use probity_proto::v1::{Command, SetHalt};
use probity_rpc::refusal::Refusal;
use probity_rpc::v1::{HaltReply, HaltRequest};
use probity_server::listen::Link;
use tonic::{Request, Status};

use crate::auth::Admitted;
use crate::auth::forward::Sender;
use crate::grpc::service::OperatorService;

/// How often the coordinator retries the commit of a halt.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// A prober sends a heartbeat each second. One that was silent for this long is not counted.
const HEARD_WITHIN: Duration = Duration::from_secs(3);

/// Whether the refusal is final, so that a retry would change nothing.
fn is_final_refusal(status: &Status) -> bool {
    use tonic::Code;
    matches!(
        status.code(),
        Code::PermissionDenied | Code::Unauthenticated | Code::InvalidArgument | Code::NotFound
    )
}

impl OperatorService {
    /// Handles a `halt` request.
    pub(crate) async fn take_halt(
        &self,
        request: Request<HaltRequest>,
    ) -> Result<HaltReply, Status> {
        let admitted = Admitted::of(&request)?;
        let authorization = request.metadata().get("authorization");
        let authorization = authorization.and_then(|value| value.to_str().ok()).map(str::to_owned);
        let link = request.extensions().get::<Link>().cloned();
        let sender = link.map(|link| Sender { link, authorization });
        self.halt_as(&admitted, sender, request.into_inner()).await
    }

    /// Handles a halt (a request to end all faults) on behalf of the caller `admitted`. Both the
    /// gRPC API and the HTTP API use this method.
    pub(crate) async fn halt_as(
        &self,
        admitted: &Admitted,
        sender: Option<Sender>,
        asked: HaltRequest,
    ) -> Result<HaltReply, Status> {
        // Accept it on any coordinator, even without a quorum. The probers hear of it with their
        // next heartbeat.
        let (id, fresh) = self.node.take_halt(&admitted.caller.name, &asked.request_id);
        let probers_told = self
            .node
            .shared
            .fleet
            .lock()
            .values()
            .filter(|last| last.at.elapsed() < HEARD_WITHIN)
            .count() as u32;
        let all_ended_by_us =
            dates::date_us(self.node.now_us()) + probity_core::gameday::LEASE_US + 5_000_000;
        let op = Op::SetHalt(SetHalt { reason: asked.reason.clone() });
        let command = admitted.command(&asked.request_id, op);
        let hand_on_for = sender.as_ref().filter(|_| !admitted.forwarded);
        match self.commit_halt(id, command.clone(), hand_on_for, &asked).await {
            Ok((committed, notified_there)) => {
                if !committed && fresh {
                    self.retry_in_background(id, command, sender, asked);
                }
                Ok(HaltReply {
                    committed,
                    all_ended_by_us,
                    // A former leader still remembers the probers that the leader has now.
                    probers_told: if notified_there > 0 { notified_there } else { probers_told },
                })
            }
            Err(status)
                if is_final_refusal(&status)
                    || (admitted.forwarded
                        && matches!(Refusal::of(&status), Some(Refusal::NotLeader(Some(_))))) =>
            {
                self.node.settle_halt(id);
                Err(status)
            }
            Err(_) => {
                if fresh {
                    self.retry_in_background(id, command, sender, asked);
                }
                Ok(HaltReply { committed: false, all_ended_by_us, probers_told })
            }
        }
    }

    /// Tries to commit a halt (a request to end all faults). This member keeps enforcing the halt
    /// until the commit, because the leader may crash before then.
    ///
    /// `hand_on_for` identifies the client. If it is set, a follower forwards the halt to the
    /// leader on that client's behalf.
    ///
    /// Returns whether the halt is committed, and how many probers were told by another member.
    /// That count comes from the leader's reply to a forwarded halt, and is otherwise 0.
    async fn commit_halt(
        &self,
        id: u64,
        command: Command,
        hand_on_for: Option<&Sender>,
        asked: &HaltRequest,
    ) -> Result<(bool, u32), Status> {
        let done = match (self.node.propose(command).await, hand_on_for) {
            (Ok(_), _) => (true, 0),
            (Err(ProposeError::Refusal(Refusal::NotLeader(Some(leader)))), Some(sender)) => {
                let reply = self.forward.halt(&leader, sender, asked.clone()).await?;
                (reply.committed, reply.probers_told)
            }
            (Err(e), _) => return Err(e.into()),
        };
        if done.0 {
            self.node.settle_halt(id);
        }
        Ok(done)
    }

    fn retry_in_background(
        &self,
        id: u64,
        command: Command,
        sender: Option<Sender>,
        asked: HaltRequest,
    ) {
        let service = self.clone();
        tokio::spawn(
            async move { service.retry_until_committed(id, command, sender, asked).await },
        );
    }

    /// Keeps trying to commit a halt (a request to end all faults). Stops when the leader commits
    /// or refuses the halt, or when an operator lifts it.
    async fn retry_until_committed(
        &self,
        id: u64,
        command: Command,
        sender: Option<Sender>,
        asked: HaltRequest,
    ) {
        loop {
            tokio::select! {
                () = self.stop.cancelled() => return,
                () = tokio::time::sleep(RETRY_INTERVAL) => {}
            }
            // An operator may have lifted the halt during the sleep.
            if !self.node.shared.halt_latch.waits(id) {
                return;
            }
            if let Err(status) =
                self.commit_halt(id, command.clone(), sender.as_ref(), &asked).await
                && is_final_refusal(&status)
            {
                tracing::warn!(
                    error = status.message(),
                    "the leader rejected a halt that this coordinator had accepted"
                );
                self.node.settle_halt(id);
            }
        }
    }
}
