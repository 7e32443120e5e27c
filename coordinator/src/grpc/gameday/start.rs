//! Handles `gameday start`: plans the game day for the probers that exist now, and starts it.

use probity_proto::v1::command::Op;
use probity_proto::v1::*;
use probity_rpc::v1::*;
use tonic::{Request, Status};

use crate::auth::Admitted;
use crate::game_days::planning::{self, Seed};
use crate::grpc::service::OperatorService;

const OWNER_BYTES_MAX: usize = 512;

pub(crate) fn checked_owner(owner: String) -> Result<String, Status> {
    if owner.len() > OWNER_BYTES_MAX {
        let message = format!("owner: expected at most {OWNER_BYTES_MAX} bytes");
        return Err(Status::invalid_argument(message));
    }
    Ok(owner)
}

impl OperatorService {
    /// Plans a game day. Starts it unless the request is a dry run.
    pub(crate) async fn plan_and_start(
        &self,
        request: Request<StartGameDayRequest>,
    ) -> Result<StartGameDayReply, Status> {
        let admitted = Admitted::of(&request)?;
        self.must_lead_or_hint().await?;
        let asked = request.get_ref().clone();
        admitted.in_namespace(&asked.namespace)?;
        let (plan, plan_json) = planning::plan(
            &self.node,
            &self.clients,
            &asked.namespace,
            &asked.scenario,
            asked.parameters,
            if asked.renews_seed { Seed::NewOr(asked.seed) } else { Seed::Given(asked.seed) },
        )
        .await?;
        let fingerprint = planning::fingerprint(&plan);
        if asked.dry_run {
            return Ok(StartGameDayReply { plan_json, fingerprint, ..Default::default() });
        }
        if asked.needs_confirmed_labels && !plan.unconfirmed_labels.is_empty() {
            let why = &plan.unconfirmed_labels;
            return Err(Status::failed_precondition(format!(
                "the labels of the pods are no longer confirmed: {why}; try again"
            )));
        }
        if !asked.confirmed.is_empty() && asked.confirmed != fingerprint {
            return Err(Status::failed_precondition(
                "the scenario or its targets have changed since you confirmed the plan, so nothing \
                 has started: try again",
            ));
        }
        let op = Op::StartGameDay(StartGameDay {
            plan: Some(GameDayPlan { owner: checked_owner(asked.owner)?, ..plan }),
            trace_id: probity_otel::new_trace_id(),
        });
        let applied = self
            .node
            .propose(admitted.command(&asked.request_id, op))
            .await
            .map_err(Status::from)?;
        Ok(StartGameDayReply {
            name: applied.name,
            plan_json,
            request: applied.request,
            ..Default::default()
        })
    }
}
