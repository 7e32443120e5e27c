//! Handles `gameday approve`. The core checks that the caller is a second person.

use probity_proto::v1::DecideGameDay;
use probity_proto::v1::command::Op;
use probity_rpc::v1::{DecideGameDayReply, DecideGameDayRequest};
use tonic::{Request, Status};

use crate::auth::Admitted;
use crate::grpc::service::OperatorService;
use crate::leader::alert_sources;

impl OperatorService {
    /// Approves or rejects a request for a game day.
    pub(crate) async fn decide_request(
        &self,
        request: Request<DecideGameDayRequest>,
    ) -> Result<DecideGameDayReply, Status> {
        let admitted = Admitted::of(&request)?;
        self.must_lead_or_hint().await?;
        let DecideGameDayRequest { request_id, namespace, scenario, request, reject } =
            request.into_inner();
        admitted.in_namespace(&namespace)?;
        let key = probity_core::path_key([&namespace, &scenario]);
        let waiting = self.node.query(move |state, _| state.scenarios.get(&key)?.request.clone());
        if let Some(plan) = waiting.await?.and_then(|waiting| waiting.plan).filter(|_| !reject) {
            alert_sources::refresh(&self.node, &self.clients, &plan).await;
        }
        let op = Op::DecideGameDay(DecideGameDay { namespace, scenario, request, reject });
        let applied = self.node.propose(admitted.command(&request_id, op)).await?;
        Ok(DecideGameDayReply { name: applied.name })
    }
}
