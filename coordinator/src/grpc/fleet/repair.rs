//! Handles `cluster repair`.

use probity_proto::v1::RepairCluster;
use probity_proto::v1::command::Op;
use probity_rpc::v1::{RepairClusterReply, RepairClusterRequest};
use tonic::{Request, Status};

use crate::auth::Admitted;
use crate::backups::open_alerts::receivers_that_keep_alerts;
use crate::grpc::service::OperatorService;

impl OperatorService {
    pub(crate) async fn commit_repair(
        &self,
        request: Request<RepairClusterRequest>,
    ) -> Result<RepairClusterReply, Status> {
        let admitted = Admitted::of(&request)?;
        self.must_lead_or_hint().await?;
        let op = Op::RepairCluster(RepairCluster {});
        self.node.propose(admitted.command(&request.get_ref().request_id, op)).await?;
        let receivers_to_check =
            self.node.query(|state, _| receivers_that_keep_alerts(state)).await?;
        Ok(RepairClusterReply { receivers_to_check })
    }
}
