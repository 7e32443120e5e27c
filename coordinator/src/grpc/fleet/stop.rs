//! Handles `cluster announce-stop`.

use probity_coordinator_node::Node;
use probity_proto::v1::Tick;
use probity_proto::v1::command::Op;
use probity_rpc::v1::{AnnounceStopReply, AnnounceStopRequest};
use tonic::{Request, Status};

use crate::auth::Admitted;
use crate::grpc::service::OperatorService;

impl OperatorService {
    pub(crate) async fn commit_stop(
        &self,
        request: Request<AnnounceStopRequest>,
    ) -> Result<AnnounceStopReply, Status> {
        let admitted = Admitted::of(&request)?;
        self.must_lead_or_hint().await?;
        let asked = request.into_inner();
        let op = Op::AnnounceStop(asked.stop.unwrap_or_default());
        self.node.propose(admitted.command(&asked.request_id, op)).await?;
        // A member that starts alone applies only what its disk calls committed. It writes that
        // mark with its next entry.
        self.node.propose(Node::command(Op::Tick(Tick {}))).await?;
        Ok(AnnounceStopReply {})
    }
}
