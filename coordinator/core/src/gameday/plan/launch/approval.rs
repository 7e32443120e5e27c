//! Approval by a second person, in a namespace whose `GameDayPolicy` asks for it.
//!
//! A request stores the whole plan, with its hosts and parameters. An approval names the number of
//! the request and starts that plan, so what was approved is what runs.

use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use probity_proto::{ResourceKind, commands, key};

use super::obstacles;
use super::records::{self, attempt};
use crate::gameday::run::{engine, failure_ticket};
use crate::refusal::refused;
use crate::state::{State, audit, events};
use crate::table::{Record, path_key};

/// How many requests may wait in a namespace. Each holds a plan of up to 1 MiB.
const REQUESTS_MAX: usize = 16;

/// How long a request stays valid under the strictest policy. `None`: no approval is needed.
fn approve_within_us(state: &State, namespace: &str) -> Option<u64> {
    let prefix = key::prefix(&[ResourceKind::GameDayPolicy.name(), namespace]);
    let limits = state.resources.prefix(&prefix).filter_map(|resource| {
        let Some(Spec::GameDayPolicy(policy)) = &resource.spec else { return None };
        policy.requires_approval.then_some(policy.approve_within_us)
    });
    limits.min()
}

/// Whether a plan only measures a command that the caller runs, and could run without Probity.
fn only_observes(plan: &GameDayPlan) -> bool {
    let steps = plan.steps.iter().chain(&plan.load);
    let mut faults = steps.flat_map(|s| s.faults.iter().chain(&s.helpers)).flat_map(|f| &f.spec);
    faults.all(|fault| fault.kind == commands::OBSERVED_KIND)
}

/// Starts the game day that a person asks for, or stores a request for its approval.
pub(crate) fn start_or_request(
    state: &mut State,
    index: u64,
    command: &Command,
    op: &StartGameDay,
) -> Result<Applied, Refused> {
    submit(state, index, command, op, false)
}

pub(super) fn submit(
    state: &mut State,
    index: u64,
    command: &Command,
    op: &StartGameDay,
    scheduled: bool,
) -> Result<Applied, Refused> {
    refuse_if_halted(state)?;
    let disturbing = op.plan.as_ref().filter(|plan| !only_observes(plan));
    let within_us = disturbing.and_then(|plan| approve_within_us(state, &plan.namespace));
    let (Some(plan), Some(within_us)) = (&op.plan, within_us) else {
        let name = start(state, op, &command.actor, scheduled, "")?;
        audit_start(state, command, "start", op, &name);
        return Ok(Applied { index, name, ..Applied::default() });
    };
    let record = records::get_or_new(state, &plan.namespace, &plan.scenario);
    check_may_request(state, &record, plan)?;
    let request = Some(ApprovalRequest {
        number: index,
        plan: Some(plan.clone()),
        trace_id: op.trace_id.clone(),
        actor: command.actor.clone(),
        at_us: state.now(),
        expires_at_us: state.now().saturating_add_unsigned(within_us),
        scheduled,
    });
    state.scenarios.put(ScenarioRecord { request, generation: plan.scenario_generation, ..record });
    update_deadline(state);
    let (subject, number) = (format!("Scenario/{}", plan.scenario), format!("request {index}"));
    audit::record_in(state, command, &plan.namespace, "request", &subject, "", &number);
    let message = format!("{number} of {} waits for an approval", command.actor);
    events::record(state, "gameday", &plan.namespace, &subject, message);
    Ok(Applied { index, request: index, ..Applied::default() })
}

fn check_may_request(
    state: &State,
    record: &ScenarioRecord,
    plan: &GameDayPlan,
) -> Result<(), Refused> {
    let current = records::scenario(state, &plan.namespace, &plan.scenario);
    let neighbours = state.scenarios.prefix(&key::prefix(&[&plan.namespace]));
    let message = if current.is_none_or(|(generation, _)| generation != plan.scenario_generation) {
        "the scenario was changed meanwhile; try again".to_owned()
    } else if let Some(ApprovalRequest { number, actor, .. }) = &record.request {
        format!("request {number} of {actor} must be approved or rejected first")
    } else if neighbours.filter(|other| other.request.is_some()).count() >= REQUESTS_MAX {
        format!("{REQUESTS_MAX} requests already wait in this namespace, which is the limit")
    } else {
        return Ok(());
    };
    Err(refused(RefusalCode::Conflict, message))
}

fn refuse_if_halted(state: &State) -> Result<(), Refused> {
    let Some(Halt { actor, reason, .. }) = &state.meta().halt else { return Ok(()) };
    let message = format!("halted by {actor}: {reason} (`probity halt lift` ends it)");
    Err(refused(RefusalCode::Halted, message))
}

fn start(
    state: &mut State,
    op: &StartGameDay,
    actor: &str,
    scheduled: bool,
    approved_by: &str,
) -> Result<String, Refused> {
    let name = engine::start(state, op, actor)?;
    let namespace = op.plan.as_ref().map_or("", |plan| &plan.namespace);
    if let Some(day) = state.game_days.get_mut(&path_key([namespace, &name])) {
        day.scheduled = scheduled;
        day.approved_by = approved_by.to_owned();
        // Without its steady state, the game day has ended already.
        let day = day.clone();
        failure_ticket::update(state, &day);
    }
    Ok(name)
}

fn audit_start(state: &mut State, command: &Command, action: &str, op: &StartGameDay, name: &str) {
    let Some(plan) = &op.plan else { return };
    let (subject, scenario) = (format!("GameDay/{name}"), format!("Scenario/{}", plan.scenario));
    audit::record_in(state, command, &plan.namespace, action, &subject, "", &scenario);
}

/// Approves or rejects a request. Returns the name of the game day that an approval starts.
pub(crate) fn decide(
    state: &mut State,
    command: &Command,
    op: &DecideGameDay,
) -> Result<String, Refused> {
    expire_requests(state);
    let key = path_key([&op.namespace, &op.scenario]);
    let request = find_request(state, &key, op)?.clone();
    if op.reject {
        let (subject, what) =
            (format!("Scenario/{}", op.scenario), format!("request {}", op.request));
        audit::record_in(state, command, &op.namespace, "reject", &subject, &what, "");
        records::end_request(state, &key, attempt(LaunchOutcome::Rejected, &command.actor));
        return Ok(String::new());
    }
    if request.actor == command.actor {
        let deed = if request.scheduled { "applied the schedule" } else { "made the request" };
        let message = format!("{} {deed}, so another user must approve it", request.actor);
        return Err(refused(RefusalCode::Conflict, message));
    }
    refuse_if_halted(state)?;
    let scheduled = request.plan.as_ref().filter(|_| request.scheduled);
    let obstacle = obstacles::revoked(state, &request.actor, request.at_us)
        .or_else(|| obstacles::bad_moment(state, scheduled?));
    if let Some(obstacle) = obstacle {
        let message = records::describe(&obstacle);
        records::end_request(state, &key, obstacle);
        return Err(refused(RefusalCode::Conflict, message));
    }
    let approved = StartGameDay { plan: request.plan, trace_id: request.trace_id };
    let name = start(state, &approved, &request.actor, request.scheduled, &command.actor)?;
    audit_start(state, command, "approve", &approved, &name);
    records::end_request(state, &key, attempt(LaunchOutcome::Started, &name));
    Ok(name)
}

fn find_request<'a>(
    state: &'a State,
    key: &str,
    op: &DecideGameDay,
) -> Result<&'a ApprovalRequest, Refused> {
    let request = state.scenarios.get(key).and_then(|record| record.request.as_ref());
    request.filter(|request| request.number == op.request).ok_or_else(|| {
        let message = format!("request {} of scenario {:?} does not wait", op.request, op.scenario);
        refused(RefusalCode::NotFound, message)
    })
}

/// No request expires before this time.
pub(crate) fn next_deadline(state: &State) -> Option<i64> {
    Some(state.meta().approvals_due_at_us).filter(|at| *at != 0)
}

fn expires_at_us(record: &ScenarioRecord) -> Option<i64> {
    record.request.as_ref().map(|request| request.expires_at_us)
}

fn update_deadline(state: &mut State) {
    let next_us = state.scenarios.iter().filter_map(expires_at_us).min();
    state.meta_mut().approvals_due_at_us = next_us.unwrap_or(0);
}

/// Ends the requests whose time is over.
pub(crate) fn expire_requests(state: &mut State) {
    let now = state.now();
    if next_deadline(state).is_none_or(|at| at > now) {
        return;
    }
    let expired = state.scenarios.iter().filter(|r| expires_at_us(r).is_some_and(|at| at <= now));
    for key in expired.map(Record::key).collect::<Vec<_>>() {
        records::end_request(state, &key, attempt(LaunchOutcome::Expired, ""));
    }
    update_deadline(state);
}
