//! Handles `drill`: starts, schedules and aborts drills.

use probity_coordinator_node::ProposeError;
use probity_core::drills;
use probity_proto::v1::command::Op;
use probity_proto::v1::*;
use probity_rpc::access::Credential;
use probity_rpc::v1::*;
use tonic::{Request, Status};

use super::start::checked_owner;
use crate::auth::Admitted;
use crate::grpc::service::OperatorService;

impl OperatorService {
    pub(crate) async fn start_drills(
        &self,
        request: Request<StartDrillRequest>,
    ) -> Result<StartDrillReply, Status> {
        let admitted = Admitted::of(&request)?;
        self.must_lead_or_hint().await?;
        let asked = request.into_inner();
        admitted.in_namespace(&asked.namespace)?;
        let (delivery, receiver) = match asked.deliver.as_str() {
            "" | "none" => (DrillDelivery::None, String::new()),
            "marked" => (DrillDelivery::Marked, String::new()),
            name => (DrillDelivery::Diverted, name.to_owned()),
        };
        let owner = checked_owner(asked.owner)?;
        let options =
            DrillOptions { quick: asked.quick, delivery: delivery as i32, receiver, owner };
        // A login's token can call this method directly, but may do only what the page offers.
        let is_login = matches!(admitted.caller.credential, Credential::OpenId { .. });
        if is_login && (delivery != DrillDelivery::None || asked.unschedule) {
            return Err(Status::permission_denied(
                "an OpenID login may neither send the pages of a drill nor remove its schedule: \
                 use a certificate with the role chaos or admin",
            ));
        }
        let StartDrillRequest { namespace, probes, every_us, dry_run, .. } = asked;
        let op = if asked.unschedule {
            if dry_run || every_us != 0 || options != DrillOptions::default() {
                return Err(Status::invalid_argument("removing a schedule takes no other option"));
            }
            Op::UnscheduleDrill(UnscheduleDrill { namespace, probes })
        } else {
            let start = StartDrill { namespace, probes, options: Some(options), every_us };
            if dry_run {
                let chosen = self.node.query(move |state, _| drills::choose_probes(state, &start));
                let probes = chosen.await?.map_err(ProposeError::Refused)?;
                return Ok(StartDrillReply { number: 0, probes });
            }
            Op::StartDrill(start)
        };
        let applied = self.node.propose(admitted.command(&asked.request_id, op)).await?;
        Ok(StartDrillReply { number: applied.name.parse().unwrap_or(0), probes: Vec::new() })
    }

    pub(crate) async fn abort_drills(
        &self,
        request: Request<AbortDrillRequest>,
    ) -> Result<AbortDrillReply, Status> {
        let admitted = Admitted::of(&request)?;
        self.must_lead_or_hint().await?;
        let AbortDrillRequest { request_id, namespace, probes, number } = request.into_inner();
        admitted.in_namespace(&namespace)?;
        let op = Op::AbortDrill(AbortDrill { namespace, probes, number });
        self.node.propose(admitted.command(&request_id, op)).await?;
        Ok(AbortDrillReply {})
    }
}
