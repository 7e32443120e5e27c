//! The coordinator's side of `gameday observe`: a game day of one step, without a scenario.
//!
//! The caller takes the place of a prober. It asks whether its fault is wanted, and reports how its
//! commands went. Its calls renew a lease, so the game day notices if the caller vanishes.

use probity_coordinator_api as api;
use probity_coordinator_node::Live;
use probity_core::gameday::{OBSERVER_LEASE_US, hold_for_max_errors_us, probe_of_alert};
use probity_core::{State, path_key, resource_key};
use probity_proto::ResourceKind;
use probity_proto::commands::{self, Commands};
use probity_proto::text::shorten;
use probity_proto::units::SECOND_US;
use probity_proto::v1::command::Op;
use probity_proto::v1::expectation::Expect;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use probity_rpc::v1::*;
use tonic::{Request, Status};

use crate::auth::Admitted;
use crate::grpc::service::OperatorService;

/// The shortest duration that is derived from the probes.
const DEFAULT_US_MIN: u64 = 30 * SECOND_US;
/// The time that a service has to start again, unless the caller sets a limit.
const RESTART_US: u64 = 120 * SECOND_US;
/// Limit for each duration that the caller gives.
const DURATION_US_MAX: u64 = 24 * 3_600 * SECOND_US;
/// Limit for the probes and for the alerts, so that the expectations would fit into a scenario.
const NAMES_MAX: usize = 50;
/// The lease is renewed when it is this old, so that most calls write nothing to the log.
const RENEWAL_US: i64 = 2_000_000;
const STEP: &str = "command";

fn check(state: &State, namespace: &str, asked: &Observation) -> Result<(), String> {
    commands::check(&asked.run)?;
    if !asked.undo_by.is_empty() {
        commands::check(&asked.undo_by)?;
    }
    if asked.probes.is_empty() || asked.probes.len().max(asked.alerts.len()) > NAMES_MAX {
        return Err(format!("expected 1 to {NAMES_MAX} probes, and at most as many alerts"));
    }
    let durations = [asked.hold_us, asked.within_us, asked.recovers_within_us, asked.timeout_us];
    if durations.iter().any(|us| *us > DURATION_US_MAX) {
        return Err("a duration is too long: expected at most 24h".to_owned());
    }
    if asked.errors_max_ppm.is_some_and(|ppm| asked.expects_outage || ppm > 1_000_000) {
        return Err("a limit on errors is at most 100%, and only for probes that stay up".into());
    }
    match asked.alerts.iter().find(|alert| probe_of_alert(state, namespace, alert).is_none()) {
        Some(alert) => {
            Err(format!("no alert {alert:?} is defined (expected PROBE/NAME or SLO/RULE)"))
        }
        None => Ok(()),
    }
}

/// The time in which a probe changes its verdict and, in an outage, fires its first alert.
fn reaction_us(probe: &ProbeSpec, with_alert: bool) -> u64 {
    let runs = probe.verdict.as_ref().map_or(0, |rule| rule.down_after.max(rule.recover_after));
    let down_for = |alert: &ProbeAlert| {
        let Some(probe_alert::Condition::DownForUs(us)) = alert.condition else { return None };
        Some(us)
    };
    let alert_us = probe.alerts.iter().filter_map(down_for).min().filter(|_| with_alert);
    u64::from(runs + 1) * probe.interval_us + probe.timeout_us + alert_us.unwrap_or(0)
}

fn plan(state: &State, namespace: &str, asked: &Observation) -> Result<GameDayPlan, String> {
    check(state, namespace, asked)?;
    let (mut onset_us, mut recovery_us) = (DEFAULT_US_MIN, 0);
    for name in &asked.probes {
        let found = state.resources.get(&resource_key(ResourceKind::Probe.name(), namespace, name));
        let Some(Resource { spec: Some(Spec::Probe(probe)), .. }) = found else {
            return Err(format!("no Probe {name:?} in namespace {namespace:?}"));
        };
        onset_us = onset_us.max(reaction_us(probe, asked.expects_outage));
        recovery_us = recovery_us.max(RESTART_US + reaction_us(probe, false));
    }
    let or = |given_us, default_us| if given_us == 0 { default_us } else { given_us };
    let hold_us = or(asked.hold_us, onset_us);
    let limits_us = (or(asked.within_us, hold_us), or(asked.recovers_within_us, recovery_us));
    let is_up = |probe: &String| Condition {
        probe: probe.clone(),
        verdict: Verdict::Up.into(),
        ..Condition::default()
    };
    let faults = vec![fault(asked)];
    let mut plan = GameDayPlan {
        namespace: namespace.to_owned(),
        scenario: format!("observe-{:.48}", asked.probes[0]).trim_end_matches('-').to_owned(),
        steady_state: asked.probes.iter().map(is_up).collect(),
        steps: vec![PlannedStep { name: STEP.to_owned(), hold_us, faults, ..Default::default() }],
        expect: expectations(asked, limits_us),
        ..GameDayPlan::default()
    };
    if asked.hold_us == 0 && asked.errors_max_ppm.is_some() {
        let needed = asked.probes.iter().filter_map(|p| hold_for_max_errors_us(state, &plan, p));
        let needed_us = needed.max().unwrap_or(0).min(DURATION_US_MAX);
        plan.steps[0].hold_us = hold_us.max(needed_us);
    }
    plan.max_duration_us = asked.timeout_us + plan.steps[0].hold_us + commands::UNDO_TIMEOUT_US;
    Ok(plan)
}

fn fault(asked: &Observation) -> PlannedFault {
    let params = Commands { run: asked.run.clone(), undo_by: asked.undo_by.clone() }.to_params();
    // No class fits an undo that is lost if the caller is killed.
    let undo = if asked.undo_by.is_empty() { UndoClass::Permanent } else { UndoClass::Unspecified };
    PlannedFault {
        fault_id: STEP.to_owned(),
        // The name of a prober has no blank, so no prober gets this fault or can report on it.
        prober: format!("{} (observe)", shorten(&asked.host, 40)),
        spec: Some(FaultSpec {
            kind: commands::OBSERVED_KIND.to_owned(),
            params,
            undo: undo.into(),
        }),
    }
}

fn expectations(asked: &Observation, limits_us: (u64, u64)) -> Vec<Expectation> {
    let (verdict, (within_us, recovers_within_us)) =
        if asked.expects_outage { (Verdict::Down, limits_us) } else { (Verdict::Up, (0, 0)) };
    let probes = asked.probes.iter().cloned().map(|probe| {
        let verdict = verdict.into();
        if asked.expects_outage && asked.undo_by.is_empty() {
            // Without an undo, the recovery counts from the start of the command.
            let down = VerdictExpectation { probe, verdict, within_us, ..Default::default() };
            let (verdict, within_us) = (Verdict::Up.into(), recovers_within_us);
            return vec![down.clone(), VerdictExpectation { verdict, within_us, ..down }];
        }
        let errors_max_ppm = asked.errors_max_ppm;
        vec![VerdictExpectation {
            probe,
            verdict,
            within_us,
            recovers_within_us,
            errors_max_ppm,
            ..Default::default()
        }]
    });
    let alerts = asked.alerts.iter().cloned().map(|alert| AlertExpectation {
        alert,
        never: !asked.expects_outage,
        fires_within_us: within_us,
        ..AlertExpectation::default()
    });
    let all = probes.flatten().map(Expect::Verdict).chain(alerts.map(Expect::Alert));
    all.map(|expect| Expectation { expect: Some(expect), step: STEP.to_owned() }).collect()
}

/// The fault that `caller` observes, once it is ordered, and whether it can still be ordered.
fn find(state: &State, key: &str, caller: &str) -> Option<(Option<FaultRecord>, bool)> {
    let day = state.game_days.get(key).filter(|day| day.actor == caller)?;
    let planned = day.plan.as_ref()?.steps.first()?.faults.first()?;
    planned.spec.as_ref().filter(|spec| spec.kind == commands::OBSERVED_KIND)?;
    let fault = state.faults.get(&planned.fault_id).cloned();
    let waiting = fault.is_none() && day.phase() != GameDayPhase::Ended;
    Some((fault, waiting))
}

impl OperatorService {
    pub(crate) async fn start_observed(
        &self,
        request: Request<StartGameDayRequest>,
        observation: Observation,
    ) -> Result<StartGameDayReply, Status> {
        let admitted = Admitted::of(&request)?;
        self.must_lead_or_hint().await?;
        let StartGameDayRequest { request_id, namespace, dry_run, .. } = request.into_inner();
        admitted.in_namespace(&namespace)?;
        let limits_errors = observation.errors_max_ppm.is_some();
        let look = move |state: &State, _: &Live<'_>| {
            plan(state, &namespace, &observation).map(|p| (api::plan_json(state, &p, &[]), p))
        };
        let (plan_json, plan) =
            self.node.query(look).await?.map_err(Status::failed_precondition)?;
        let mut reply = StartGameDayReply { plan_json, limits_errors, ..Default::default() };
        if !dry_run {
            let start = StartGameDay { plan: Some(plan), trace_id: probity_otel::new_trace_id() };
            let command = admitted.command(&request_id, Op::StartGameDay(start));
            reply.name = self.node.propose(command).await?.name;
        }
        Ok(reply)
    }

    pub(crate) async fn take_observed(
        &self,
        request: Request<ReportObservedRequest>,
    ) -> Result<ReportObservedReply, Status> {
        let admitted = Admitted::of(&request)?;
        self.must_lead_or_hint().await?;
        let ReportObservedRequest { namespace, name, report } = request.into_inner();
        admitted.in_namespace(&namespace)?;
        // A leader without a quorum must not keep a fault going.
        self.node.read_index().await?;
        let (key, caller) = (path_key([&namespace, &name]), admitted.caller.name.clone());
        let look = move |state: &State, _: &Live<'_>| find(state, &key, &caller);
        let (fault, waiting) = self.node.query(look).await?.ok_or_else(|| {
            Status::not_found(format!("you have not started {name:?} with gameday observe"))
        })?;
        let now_us = self.node.now_us();
        let wanted = fault.as_ref().is_some_and(|f| f.wanted) && !self.node.halt_latched();
        if let Some(fault) = fault.filter(|fault| fault.ended_at_us == 0)
            && (report.is_some() || fault.not_after_us + RENEWAL_US < now_us + OBSERVER_LEASE_US)
        {
            let report = Some(FaultReport { fault_id: fault.id, ..report.unwrap_or_default() });
            let reports = vec![ProberFaultReport { prober: fault.prober, report }];
            let op = Op::FaultReports(FaultReports { reports });
            self.node.propose(admitted.command("", op)).await?;
        }
        Ok(ReportObservedReply { wanted, waiting, now_us })
    }
}
