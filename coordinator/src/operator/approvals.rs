//! Handles `gameday approve`. The core checks that the caller is a second person.

use probity_proto::v1::DecideGameDay;
use probity_proto::v1::command::Op;
use probity_rpc::v1::{DecideGameDayReply, DecideGameDayRequest};
use tonic::{Request, Status};

use super::service::OperatorService;
use crate::auth::Admitted;

impl OperatorService {
    /// Approves or rejects a request for a game day.
    pub(super) async fn decide_request(
        &self,
        request: Request<DecideGameDayRequest>,
    ) -> Result<DecideGameDayReply, Status> {
        let admitted = Admitted::of(&request)?;
        self.must_lead_or_hint().await?;
        let DecideGameDayRequest { request_id, namespace, scenario, request, reject } =
            request.into_inner();
        admitted.in_namespace(&namespace)?;
        let op = Op::DecideGameDay(DecideGameDay { namespace, scenario, request, reject });
        let applied = self.node.propose(admitted.command(&request_id, op)).await?;
        Ok(DecideGameDayReply { name: applied.name })
    }
}
