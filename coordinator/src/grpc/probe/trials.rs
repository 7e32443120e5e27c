//! Handles trials: a look at a target, a run of a draft, and a run of a stored probe.
//!
//! The leader commits the audit record, and then asks probers. It never contacts a target itself.

use std::collections::BTreeSet;
use std::sync::{Arc, LazyLock};

use probity_core::fleet::trials::{self, Plan, PlannedRun};
use probity_core::grants::Handover;
use probity_core::{Grants, State, resource_key};
use probity_proto::check::CheckName;
use probity_proto::credentials::bare_url;
use probity_proto::v1::command::Op;
use probity_proto::v1::trial_result::Outcome;
use probity_proto::v1::*;
use probity_proto::zone;
use probity_proto::{ResourceKind, lower};
use probity_resources::proposal::Subject;
use probity_rpc::v1::*;
use probity_server::keyed_limit::{KeyedLimit, Permit};
use tonic::{Request, Status};

use crate::auth::Admitted;
use crate::grpc::service::OperatorService;
use crate::secret_uses::prospect::{Prospect, may_give};

/// Limits for the trials in progress, so that the button is not a load generator.
const TRIALS_MAX: usize = 16;
const TRIALS_PER_CALLER_MAX: usize = 3;
static RUNNING: LazyLock<Arc<KeyedLimit<String>>> =
    LazyLock::new(|| KeyedLimit::new(TRIALS_MAX, TRIALS_PER_CALLER_MAX));

impl OperatorService {
    pub(crate) async fn look_at_target(
        &self,
        request: Request<ProposeProbeRequest>,
    ) -> Result<ProposedProbe, Status> {
        let admitted = self.admit_to(&request, &request.get_ref().namespace).await?;
        let ProposeProbeRequest { namespace, target } = request.into_inner();
        let subject = Subject::parse(target.trim()).map_err(Status::invalid_argument)?;
        let targets = vec![bare_url(subject.url())];
        let record =
            RecordTrial { namespace: namespace.clone(), targets, ..RecordTrial::default() };
        let planned = self.node.query(move |state, _| plan_look(state, &namespace, &subject));
        let (prober, order) = planned.await?.map_err(Status::failed_precondition)?;
        let _permit = self.begin_trial(&admitted, record).await?;
        match self.node.shared.fleet.trials.ask(&prober, order).await {
            Outcome::Proposal(proposal) => Ok(proposal),
            Outcome::Error(why) => Err(Status::failed_precondition(why)),
            Outcome::Run(_) | Outcome::Recording(_) => {
                Err(Status::internal("the prober has not proposed a probe"))
            }
        }
    }

    pub(crate) async fn try_definition(
        &self,
        request: Request<TryProbeRequest>,
    ) -> Result<TrialReply, Status> {
        let admitted = self.admit_to(&request, &request.get_ref().namespace).await?;
        let TryProbeRequest { namespace, definition } = request.into_inner();
        let draft = self.parse_one(&admitted, ResourceKind::Probe, &namespace, &definition).await?;
        let record = RecordTrial { namespace, probe: draft.name.clone(), ..RecordTrial::default() };
        let handover = may_give(&admitted.caller).then_some(Handover::Form);
        let grants = Prospect::of(&self.node, handover, vec![&draft]).await?.grants;
        let plan =
            self.node.query(move |state, _| trials::plan(state, &draft, grants.view())).await?;
        self.run_plan(&admitted, record, plan.map_err(Status::failed_precondition)?).await
    }

    pub(crate) async fn run_stored(
        &self,
        request: Request<RunProbeRequest>,
    ) -> Result<TrialReply, Status> {
        let admitted = self.admit_to(&request, &request.get_ref().namespace).await?;
        let RunProbeRequest { namespace, name } = request.into_inner();
        let key = resource_key(ResourceKind::Probe.name(), &namespace, &name);
        let found = self.node.query(move |state, _| {
            Some(trials::plan(state, state.resources.get(&key)?, Grants::of(state)))
        });
        let Some(plan) = found.await? else {
            return Err(Status::not_found(format!("no probe {name:?} in namespace {namespace:?}")));
        };
        let record = RecordTrial { namespace, probe: name, is_stored: true, targets: Vec::new() };
        self.run_plan(&admitted, record, plan.map_err(Status::failed_precondition)?).await
    }

    async fn begin_trial(
        &self,
        admitted: &Admitted,
        record: RecordTrial,
    ) -> Result<Permit<String>, Status> {
        let permit = RUNNING.take(admitted.caller.name.clone()).map_err(|_| {
            Status::failed_precondition("too many trials are in progress: wait for their results")
        })?;
        // Each retry contacts the targets again, so it has no request id, and gets its own record.
        self.node.propose(admitted.command("", Op::RecordTrial(record))).await?;
        Ok(permit)
    }

    async fn run_plan(
        &self,
        admitted: &Admitted,
        mut record: RecordTrial,
        plan: Plan,
    ) -> Result<TrialReply, Status> {
        let targets: BTreeSet<_> = plan.runs.iter().map(|run| bare_url(&target_of(run))).collect();
        record.targets.extend(targets);
        let _permit = self.begin_trial(admitted, record).await?;
        let mut asked = Vec::new();
        for run in plan.runs {
            let shown = TrialRun {
                target: target_of(&run),
                prober: run.prober.clone().unwrap_or_default(),
                result: None,
            };
            let order =
                TrialOrder { check: run.check, spec: Some(run.spec), ..TrialOrder::default() };
            asked.push((
                shown,
                run.prober.map(|name| self.node.shared.fleet.trials.ask(&name, order)),
            ));
        }
        let mut runs = Vec::new();
        for (shown, outcome) in asked {
            let outcome = match outcome {
                Ok(outcome) => outcome.await,
                Err(why) => Outcome::Error(why),
            };
            runs.push(TrialRun {
                result: Some(TrialResult { id: 0, outcome: Some(outcome) }),
                ..shown
            });
        }
        Ok(TrialReply { runs, targets_left_out: plan.targets_left_out as u32 })
    }
}

/// Whether a zone has probers on several hosts.
fn has_pool_of_hosts(state: &State) -> bool {
    let mut hosts = std::collections::BTreeMap::new();
    let mut probers = state.probers.iter().filter(|prober| !zone::is_for_faults_only(prober));
    probers.any(|p| *hosts.entry(zone::of(p)).or_insert(zone::host_of(p)) != zone::host_of(p))
}

/// The zone of all probers. With several zones, a trial runs in an arbitrary one.
fn only_zone(state: &State) -> Option<&str> {
    let mut zones = state.probers.iter().map(zone::of);
    let first = zones.next()?;
    zones.all(|zone| zone == first).then_some(first)
}

/// Chooses a free name for the new probe, and the prober that would run it.
fn plan_look(
    state: &State,
    namespace: &str,
    subject: &Subject,
) -> Result<(String, TrialOrder), String> {
    let name = subject.name(|name| {
        state.resources.get(&resource_key(ResourceKind::Probe.name(), namespace, name)).is_some()
    });
    let check = CheckName { namespace, probe: &name, target: "" }.to_string();
    let prober = trials::probers(state, &check, &Placement::default())?.swap_remove(0);
    let order = TrialOrder {
        check,
        target: subject.typed().to_owned(),
        one_prober: !has_pool_of_hosts(state),
        zone: only_zone(state).map(str::to_owned),
        ..TrialOrder::default()
    };
    Ok((prober, order))
}

fn target_of(run: &PlannedRun) -> String {
    run.spec.kind.as_ref().map(|kind| lower::describe(kind).1).unwrap_or_default()
}
