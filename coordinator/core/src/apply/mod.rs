//! Applies one committed command to the replicated state. This is the only way to change that
//! state.
//!
//! [`apply`] checks the command, advances the state's clock, and calls the module that handles this
//! kind of command. Then `follow_up` does any work that has become due, such as evaluating alerts.

pub mod deadline;
pub mod invariants;
mod old_copy;
pub mod restore;
pub(crate) mod workload;

use probity_proto::calendar_time::CalendarTime;
use probity_proto::v1::command::Op;
use probity_proto::v1::*;

use crate::alerting;
use crate::alerting::built_in::{lost_pages, unrouted_pages};
use crate::alerting::conditions::{annotations, probe_alerts, slo_alerts};
use crate::alerting::forecast::forwarding;
use crate::alerting::incidents::news;
use crate::alerting::muting::{silences, stop};
use crate::alerting::outbox::undelivered;
use crate::alerting::pages::acknowledgements;
use crate::checks::recency;
use crate::cluster::{access, clocks, members, silent_members, state_differences};
use crate::fleet::{self, blindness, lost_slots, outliers, push, rebalance, rows};
use crate::gameday::launch;
use crate::refusal::refused;
use crate::resources::{self, discovery, windows};
use crate::state::{CurrentCommand, State, audit, desired_changes, events, log_gap, requests};
use crate::{bounds, drills, gameday, history, migrations, upgrade};

/// Applies the command at `index` of the log. It never fails: a refusal is a result, too.
pub fn apply(state: &mut State, index: u64, command: &Command) -> CommandResult {
    // A command with a newer version than the cluster's is refused without changing the state.
    // Members that understand that version return the same refusal, so all replicas stay equal.
    if let Some(refused) = upgrade::refuse_newer_version(state, command) {
        return CommandResult { result: Some(command_result::Result::Refused(refused)) };
    }
    // A command with an invalid name or a field that is too large changes nothing either. Its
    // request id is not remembered, because the id may be the field that is too large.
    let fitted = match bounds::fit_borrowed(command) {
        Ok(fitted) => fitted,
        Err(refused) => {
            return CommandResult { result: Some(command_result::Result::Refused(refused)) };
        }
    };
    let command = &*fitted;
    let before = state.now();
    let pass_goes_on = matches!(command.op, Some(Op::Tick(_)));
    let has_only_attempts = matches!(command.op, Some(Op::EffectsDone(_)));
    state.current = CurrentCommand { pass_goes_on, has_only_attempts, ..CurrentCommand::default() };
    migrations::convert(state);
    if command.time_us > before {
        state.meta_mut().time_us = command.time_us;
        log_gap::note(state, before);
    }
    recency::note_gap(state, before);
    // Maintenance windows begin and end first, because the command's rows may fall into them.
    windows::advance(state);
    if let Some(answered) = requests::find(state, &command.actor, &command.request_id) {
        follow_up(state, before);
        return answered;
    }
    let result = match run(state, index, command) {
        Ok(applied) => command_result::Result::Applied(applied),
        Err(refused) => command_result::Result::Refused(refused),
    };
    let result = CommandResult { result: Some(result) };
    requests::remember(state, command, &result);
    follow_up(state, before);
    result
}

/// Returns the operation of a command, if this build knows it and the cluster can take it.
fn admit<'c>(state: &State, command: &'c Command) -> Result<&'c Op, Refused> {
    let Some(op) = &command.op else {
        return Err(refused(
            RefusalCode::Version,
            "this build does not know the command: upgrade Probity",
        ));
    };
    let initialized = !state.meta().cluster_id.is_empty();
    let always =
        matches!(op, Op::InitCluster(_) | Op::LeaderStarted(_) | Op::PutMember(_) | Op::Tick(_));
    if !initialized && !always {
        return Err(refused(RefusalCode::NotInitialized, "the cluster is not initialised"));
    }
    Ok(op)
}

fn run(state: &mut State, index: u64, command: &Command) -> Result<Applied, Refused> {
    let op = admit(state, command)?;
    let mut applied = Applied { index, ..Applied::default() };
    match op {
        Op::InitCluster(op) => init(state, command, op)?,
        Op::LeaderStarted(op) => leader_started(state, index, op),
        Op::Tick(_) => {}
        Op::SetClock(op) => set_clock(state, op),
        Op::ApplyResources(op) => applied.changes = resources::apply(state, command, op)?,
        Op::FleetChange(op) => change_fleet(state, op),
        Op::ProberCopy(op) => fleet::copies::record(state, op),
        Op::RepairCluster(_) => old_copy::repair(state, command),
        Op::AcceptRows(op) => rows::accept(state, &op.rows, drills::take_row),
        Op::PushReport(op) => push::report(state, op)?,
        Op::PlanPushChecks(op) => push::plan(state, &op.plans),
        Op::SwitchRoutes(op) => alerting::pages::opening::switch(state, op),
        Op::PutCounts(op) => put_counts(state, op),
        Op::PlanPeriods(op) => crate::slo::periods::plan(state, &op.plans),
        Op::AdvanceSchedule(op) => launch::advance_schedule(state, index, op)?,
        Op::ExternalAlerts(op) => gameday::on_external_alerts(state, op),
        Op::OnwardAnswer(op) => forwarding::on_answer(state, op),
        Op::DecideGameDay(op) => applied.name = launch::decide(state, command, op)?,
        Op::StartGameDay(op) => applied = launch::start_or_request(state, index, command, op)?,
        Op::NoteGameDay(op) => gameday::note(state, command, op)?,
        Op::AbortGameDay(op) => abort_game_day(state, command, op)?,
        Op::FaultReports(op) => gameday::on_reports(state, &clamp_times(state, &op.reports)),
        Op::SetHalt(op) => halt(state, command, &op.reason),
        Op::AnnounceStop(op) => stop::announce(state, command, op)?,
        Op::LiftHalt(_) => lift_halt(state, command),
        Op::EffectsDone(op) => effects_done(state, &op.done),
        Op::SentLate(op) => alerting::outbox::late_sends::correct(state, op),
        Op::SetClusterVersion(op) => upgrade::set_version(state, command, op.version)?,
        Op::StatesCompared(op) => state_differences::record(state, op),
        Op::MembersSilent(op) => silent_members::record(state, op),
        Op::PutMember(op) => members::put(state, command, op)?,
        Op::AddMember(op) => members::add(state, command, op)?,
        Op::PromoteMember(op) => members::promote(state, command, op.id)?,
        Op::RemoveMember(op) => members::remove(state, command, op.id)?,
        Op::RemoveProber(op) => remove_prober(state, command, &op.name)?,
        Op::CreateToken(op) => applied.token = Some(Box::new(access::create(state, command, op)?)),
        Op::UseToken(op) => applied = use_token(state, index, command, op)?,
        Op::Revoke(op) => applied.name = revoke(state, command, op)?,
        Op::RevokeGrants(op) => resources::grants::revoke(state, command, op)?,
        Op::DiscoverTargets(op) => discovery::apply_discovery(state, op)?,
        Op::AcceptTargets(op) => discovery::accept(state, command, op)?,
        Op::StartDrill(op) => applied.name = drills::start(state, command, op)?.to_string(),
        Op::AbortDrill(op) => drills::abort(state, command, op)?,
        Op::UnscheduleDrill(op) => drills::unschedule(state, command, op)?,
        Op::TestReceiver(op) => alerting::record_test(state, command, op)?,
        Op::PlanMaintenance(op) => windows::plan_all(state, &op.plans),
        Op::EndMaintenance(op) => windows::end_now(state, command, op)?,
        Op::RetryNotifications(op) => {
            undelivered::retry(state, &op.namespace, &op.receiver);
        }
        Op::AddSilence(op) => applied.name = silences::add(state, command, op)?,
        Op::EndSilence(op) => silences::end(state, command, op)?,
        Op::Acknowledge(op) => acknowledgements::change(state, command, op)?,
        Op::ReceiverEvent(op) => acknowledgements::on_event(state, command, op)?,
        Op::Annotate(op) => applied.name = annotations::add(state, command, op).to_string(),
        Op::PublishNews(op) => news::publish(state, command, op)?,
        Op::RecordTrial(op) => fleet::trials::record(state, command, op),
        Op::RecoverInvitation(op) => access::recover_invitation(state, command, op)?,
        Op::RecordIssue(op) => applied = record_issue(state, index, command, op)?,
    }
    Ok(applied)
}

fn record_issue(
    state: &mut State,
    index: u64,
    command: &Command,
    op: &RecordIssue,
) -> Result<Applied, Refused> {
    access::record_issue(state, command, op)?;
    Ok(Applied {
        index,
        owed_since_us: state.now(),
        name_revoked_us: access::name_revoked_us(state, &op.name),
        revocation_id: access::revocation_id(state, &op.name),
        ..Applied::default()
    })
}

fn use_token(
    state: &mut State,
    index: u64,
    command: &Command,
    op: &UseToken,
) -> Result<Applied, Refused> {
    let token = access::use_token(state, command, op)?;
    Ok(Applied {
        index,
        owed_since_us: token.used_at_us,
        name_revoked_us: access::name_revoked_us(state, &token.name),
        revocation_id: access::revocation_id(state, &token.name),
        token: Some(Box::new(token)),
        ..Applied::default()
    })
}

fn change_fleet(state: &mut State, op: &FleetChange) {
    old_copy::check_hellos(state, op);
    fleet::change(state, op);
}

fn revoke(state: &mut State, command: &Command, op: &Revoke) -> Result<String, Refused> {
    let kind = access::revoke(state, command, op)?;
    fleet::remove_leavers(state);
    Ok(kind.to_owned())
}

fn remove_prober(state: &mut State, command: &Command, name: &str) -> Result<(), Refused> {
    fleet::remove(state, name)?;
    audit::record(state, command, "remove", &format!("Prober/{name}"), "", "");
    Ok(())
}

fn set_clock(state: &mut State, op: &SetClock) {
    if let Some(before) = clocks::set(state, op) {
        windows::on_dates_moved(state, CalendarTime(&before));
    }
}

fn abort_game_day(state: &mut State, command: &Command, op: &AbortGameDay) -> Result<(), Refused> {
    gameday::abort(state, op)?;
    let target = format!("GameDay/{}", op.name);
    audit::record_in(state, command, &op.namespace, "abort", &target, "", &op.reason);
    Ok(())
}

/// Runs the rules that react to the elapsed time and to the command's changes. `before` is the
/// state's time before the command.
fn follow_up(state: &mut State, before: i64) {
    fleet::apply_due_changes(state, before);
    resources::mesh::update_links(state);
    rebalance::follow_runs(state);
    rebalance::continue_rebalance(state);
    lost_slots::apply_deadlines(state);
    push::apply_deadlines(state, before);
    blindness::continue_round(state);
    let turned = std::mem::take(&mut state.current.turned);
    outliers::compare_suspects(state, &turned);
    fleet::extra_runs::recheck_hosts(state);
    slo_alerts::evaluate(state);
    probe_alerts::evaluate(state);
    probe_alerts::late::record_outages(state);
    state_differences::resolve_due(state);
    silent_members::alert_due(state);
    lost_pages::report_due(state);
    drills::advance(state);
    follow_alerts(state);
    // A game day that has just ended can have fired or resolved its ticket.
    if !state.current.facts.is_empty() {
        follow_alerts(state);
    }
    fleet::extra_runs::plan(state);
    alerting::outages::closing::advance(state, before);
    history::advance(state);
    history::archive::advance(state, before);
    launch::expire_requests(state);
    requests::prune(state);
}

/// Routes the alerts that have changed, and shows the facts so far to the game days.
fn follow_alerts(state: &mut State) {
    let planned = alerting::advance(state);
    let has_downgraded = lost_pages::downgrade(state, &planned);
    if unrouted_pages::update(state, &planned) || has_downgraded {
        alerting::advance(state);
    }
    gameday::advance(state);
}

fn effects_done(state: &mut State, done: &[EffectDone]) {
    migrations::on_effects_done(state, done);
    alerting::outbox::on_effects_done(state, done);
    lost_pages::on_effects_done(state, done);
    drills::notices::on_effects_done(state, done);
}

fn init(state: &mut State, command: &Command, op: &InitCluster) -> Result<(), Refused> {
    if !state.meta().cluster_id.is_empty() {
        return Err(refused(
            RefusalCode::AlreadyExists,
            format!("already initialised as cluster {}", state.meta().cluster_id),
        ));
    }
    if op.cluster_id.is_empty() {
        return Err(refused(RefusalCode::Invalid, "a cluster needs an id"));
    }
    let now = state.now();
    let meta = state.meta_mut();
    meta.cluster_id = op.cluster_id.clone();
    meta.cluster_name = op.cluster_name.clone();
    meta.version = op.version;
    meta.initialized_at_us = now;
    for member in &op.members {
        state.members.put(member.clone());
    }
    let members: Vec<&str> = op.members.iter().map(|m| m.name.as_str()).collect();
    audit::record(state, command, "init", "Cluster/cluster", "", &members.join(", "));
    events::record(
        state,
        "cluster",
        "",
        "Cluster/cluster",
        format!("cluster {} formed", op.cluster_id),
    );
    Ok(())
}

/// Records a new leader. The log index of this command becomes the fence. Probers reject orders
/// that have an older fence.
fn leader_started(state: &mut State, index: u64, op: &LeaderStarted) {
    if op.command_version > state.meta().version {
        gameday::mark_cut_by_upgrade(state);
    }
    restore::make_up_for_lost_time(state);
    silent_members::on_new_leader(state, op.member);
    blindness::on_new_leader(state);
    push::on_new_leader(state);
    let meta = state.meta_mut();
    meta.fence = index;
    meta.leader_id = op.member;
    desired_changes::mark_all_changed(state);
    let name = state
        .members
        .get(&crate::number_key(op.member))
        .map_or_else(|| format!("{:x}", op.member), |m| m.name.clone());
    events::record(
        state,
        "leader",
        "",
        &format!("Member/{name}"),
        format!("became leader in term {}", op.term),
    );
}

fn halt(state: &mut State, command: &Command, reason: &str) {
    let now = state.now();
    let before = state.meta().halt.as_ref().map(|h| h.reason.clone()).unwrap_or_default();
    state.meta_mut().halt =
        Some(Halt { reason: reason.to_owned(), actor: command.actor.clone(), at_us: now });
    desired_changes::mark_all_changed(state);
    audit::record(state, command, "halt", "Halt/cluster", &before, reason);
    events::record(
        state,
        "halt",
        "",
        "Halt/cluster",
        format!("{} halted every fault: {reason}", command.actor),
    );
    gameday::on_halt(state);
}

fn lift_halt(state: &mut State, command: &Command) {
    if let Some(halt) = state.meta_mut().halt.take() {
        desired_changes::mark_all_changed(state);
        audit::record(state, command, "lift halt", "Halt/cluster", &halt.reason, "");
        events::record(state, "halt", "", "Halt/cluster", format!("lifted by {}", command.actor));
    }
}

/// Clamps the times in fault reports to a range in which arithmetic cannot overflow.
fn clamp_times(state: &State, reports: &[ProberFaultReport]) -> Vec<ProberFaultReport> {
    let mut reports = reports.to_vec();
    for report in reports.iter_mut().filter_map(|r| r.report.as_mut()) {
        report.at_us = report.at_us.clamp(0, state.now().saturating_add(rows::AHEAD_US));
        report.clock_error_us = report.clock_error_us.min(rows::LONGEST_US);
    }
    reports
}

fn put_counts(state: &mut State, op: &PutCounts) {
    resources::quotients::correct(state, op);
    slo_alerts::on_counts(state, op);
}
