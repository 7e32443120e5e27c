//! Handles `gameday start`: plans the game day for the probers that exist now, and starts it.

use probity_core::{State, resource_key};
use probity_proto::ResourceKind;
use probity_proto::v1::command::Op;
use probity_proto::v1::*;
use probity_rpc::v1::*;
use probity_scenario::FleetHost;
use tonic::{Request, Status};

use super::service::{OperatorService, run_blocking};
use crate::api;
use crate::auth::Admitted;
use crate::node::Live;

impl OperatorService {
    /// Plans a game day. Starts it unless the request is a dry run.
    pub(super) async fn plan_and_start(
        &self,
        request: Request<StartGameDayRequest>,
    ) -> Result<StartGameDayReply, Status> {
        let admitted = Admitted::of(&request)?;
        self.must_lead_or_hint().await?;
        let asked = request.get_ref().clone();
        admitted.in_namespace(&asked.namespace)?;
        let (namespace, name, parameters, seed) =
            (asked.namespace.clone(), asked.scenario.clone(), asked.parameters.clone(), asked.seed);
        let look = move |state: &State, _: &Live<'_>| {
            let scenario = state.resources.get(&resource_key(
                ResourceKind::Scenario.name(),
                &namespace,
                &name,
            ));
            let scenario = scenario
                .cloned()
                .ok_or_else(|| format!("no Scenario {name:?} in namespace {namespace:?}"));
            (scenario, state.meta().cluster_name.clone())
        };
        let (scenario, cluster) = self.node.query(look).await.map_err(Status::from)?;
        let scenario = scenario.map_err(Status::failed_precondition)?;
        let take = |all: &mut Vec<FleetHost>, _: &State, live: &Live<'_>, p: &ProberRecord| {
            let pods = live.fleet.get(&p.name).map(|heard| heard.pods.clone()).unwrap_or_default();
            all.push(FleetHost { prober: p.clone(), pods });
        };
        let probers = api::fold(&self.node, |state| &state.probers, Vec::new(), take)
            .await
            .map_err(Status::from)?;
        let planned = run_blocking(move || {
            let plan = probity_scenario::plan(&scenario, &parameters, &probers, seed);
            let planned = plan.map_err(|problems| {
                problems.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ")
            })?;
            let json = api::plan_json(&cluster, &planned.plan, &planned.candidates);
            Ok::<_, String>((planned.plan, json))
        })
        .await?;
        let (plan, plan_json) = planned.map_err(Status::failed_precondition)?;
        if asked.dry_run {
            return Ok(StartGameDayReply { name: String::new(), plan_json });
        }
        let op = Op::StartGameDay(StartGameDay {
            plan: Some(plan),
            trace_id: probity_otel::new_trace_id(),
        });
        let applied = self
            .node
            .propose(admitted.command(&asked.request_id, op))
            .await
            .map_err(Status::from)?;
        Ok(StartGameDayReply { name: applied.name, plan_json })
    }
}
