//! Converts game days, their plans and their faults to the objects of the read API.
//!
//! A plan lists the steps, with their durations and targets. A target is a host or a pod. Each
//! target shows how the fault would be injected, or why the fault is refused.

use std::collections::BTreeSet;

use probity_api::{self as wire, Object};
use probity_core::{State, gameday, lanes, path_key};
use probity_proto::commands::{Commands, is_command, is_helper};
use probity_proto::credentials::{HIDDEN, replace_in_arguments};
use probity_proto::shortfall;
use probity_proto::v1::*;
use probity_proto::verdict_line::VerdictLine;
use probity_scenario::Candidate;

use super::{exploration, findings};
use crate::read::convert::{milli, seconds, seconds_u, text, time, timestamp, undo};
use crate::read::item::named;

/// A game day's plan lists, for each step, all targets that get the fault. It also lists candidates
/// that were not chosen, up to this many.
const UNCHOSEN_MAX: usize = 100;
/// The parameters that name what a fault disturbs.
const OBJECTS: [&str; 7] = ["proxy", "to", "port", "name", "process", "unit", "path"];

fn target(candidate: &Candidate) -> wire::PlannedTarget {
    wire::PlannedTarget {
        name: candidate.name().to_string(),
        chosen: candidate.is_chosen,
        mechanism: candidate.mechanism.clone().ok(),
        refusal: candidate.mechanism.clone().err(),
    }
}

/// The commands of a fault, without their credentials. Other kinds of fault have empty commands.
fn shown_commands(spec: &FaultSpec) -> Commands {
    let hide = |words: &[String]| {
        replace_in_arguments(&Vec::from_iter(words.iter().map(String::as_str)), HIDDEN)
    };
    let Commands { run, undo_by } = Commands::from_params(&spec.params);
    Commands { run: hide(&run), undo_by: hide(&undo_by) }
}

fn step(step: &PlannedStep, candidates: &[Candidate]) -> wire::PlannedStep {
    let faults = if step.helpers.is_empty() { &step.faults } else { &step.helpers };
    let mut spec = faults.first().and_then(|f| f.spec.clone()).unwrap_or_default();
    let Commands { run, undo_by } = shown_commands(&spec);
    if is_command(&spec.kind) {
        spec.params.clear();
    }
    let pod_of = |fault: &PlannedFault| fault.spec.as_ref()?.params.get("pod").cloned();
    let has_several_pods = step.faults.iter().any(|f| pod_of(f).as_ref() != spec.params.get("pod"));
    if has_several_pods || candidates.iter().any(|candidate| candidate.pod.is_some()) {
        // Each fault of the step has a different pod.
        spec.params.remove("pod");
    }
    let mut listed: Vec<&Candidate> = candidates.iter().collect();
    listed.sort_by_key(|candidate| (!candidate.is_chosen, candidate.mechanism.is_ok()));
    listed.truncate(faults.len() + UNCHOSEN_MAX);
    let hosts: BTreeSet<&String> = faults.iter().map(|f| &f.prober).collect();
    wire::PlannedStep {
        name: step.name.clone(),
        group: text(&step.group),
        level: Some(step.level).filter(|level| *level > 0),
        gate: text(&step.gate),
        dependency: text(&step.dependency),
        run,
        undo_by,
        undo: undo(spec.undo()),
        fault: spec.kind,
        object: OBJECTS.iter().find_map(|name| spec.params.get(*name)).cloned(),
        params: spec.params,
        after_seconds: seconds_u(step.after_us),
        hold_seconds: seconds_u(step.hold_us),
        every_seconds: (step.every_us > 0).then(|| seconds_u(step.every_us)),
        one_of: text(&step.one_of),
        hosts: hosts.into_iter().cloned().collect(),
        where_up: step.role.as_ref().map(|role| role.probe.clone()),
        max: step.role.as_ref().map(|role| role.max),
        targets_omitted: candidates.len() - listed.len(),
        targets: listed.into_iter().map(target).collect(),
        shortfalls: shortfall::describe(step, "reached").collect(),
    }
}

/// `candidates` lists the possible targets of each step. For a stored plan, it is empty.
pub(crate) fn plan(cluster: &str, plan: &GameDayPlan, candidates: &[Vec<Candidate>]) -> wire::Plan {
    let explain =
        |(number, planned)| step(planned, candidates.get(number).map_or(&[], Vec::as_slice));
    wire::Plan {
        cluster: cluster.to_owned(),
        namespace: plan.namespace.clone(),
        scenario: plan.scenario.clone(),
        parameters: plan.parameters.clone(),
        seed: plan.seed,
        random: plan.is_random,
        unread_services: text(&plan.unread_services),
        unconfirmed_labels: text(&plan.unconfirmed_labels),
        owner: text(&plan.owner),
        notifications: plan.notifications.as_ref().and_then(|n| match n.mode() {
            NotificationMode::Deliver => None,
            NotificationMode::Mark => Some(wire::GameDayNotifications::Mark),
            NotificationMode::Divert => Some(wire::GameDayNotifications::Divert),
            NotificationMode::Suppress => Some(wire::GameDayNotifications::Suppress),
        }),
        diverted_to: plan.notifications.as_ref().and_then(|n| text(&n.receiver)),
        max_duration_seconds: seconds_u(plan.max_duration_us),
        steps: plan.steps.iter().enumerate().map(explain).collect(),
        load: plan.load.iter().map(|load| step(load, &[])).collect(),
        ..wire::Plan::default()
    }
}

/// A plan with the targets that `whereUp` would choose now.
fn with_present_roles(
    state: &State,
    of: &GameDayPlan,
    candidates: &[Vec<Candidate>],
) -> wire::Plan {
    let mut shown = plan(&state.meta().cluster_name, of, candidates);
    let all = of.steps.iter().chain(&of.load).zip(shown.steps.iter_mut().chain(&mut shown.load));
    for (index, (planned, shown)) in all.enumerate() {
        let Some(role) = &planned.role else { continue };
        let chosen = gameday::roles::choose(state, of, planned).unwrap_or_default();
        let mut candidates = candidates.get(index).cloned().unwrap_or_default();
        for (position, able) in candidates.iter_mut().filter(|c| c.is_chosen).enumerate() {
            able.is_chosen = chosen.contains(&position);
        }
        let hosts = gameday::roles::hosts_of(state, &of.namespace, &role.probe);
        candidates.retain(|c| c.mechanism.is_ok() || c.pod.is_some() || hosts.contains(&c.prober));
        let mut narrowed = planned.clone();
        gameday::roles::narrow(&mut narrowed, &chosen);
        *shown =
            wire::PlannedStep { hosts: step(&narrowed, &[]).hosts, ..step(planned, &candidates) };
    }
    shown
}

/// The JSON of a plan, for `gameday plan`.
pub fn plan_json(state: &State, of: &GameDayPlan, candidates: &[Vec<Candidate>]) -> String {
    let cost = |cost: gameday::preview::Cost| wire::PlannedCost {
        slo: cost.slo,
        full_outage_ppm: cost.full_outage_ppm,
        left_ppm: cost.left_ppm,
        estimated: cost.is_estimated,
        excluded: cost.is_excluded,
    };
    let mut warnings = gameday::preview::warnings(state, of);
    warnings.extend(super::spared::warnings(state, of));
    warnings.extend(super::spared::bare_groups(state, of));
    warnings.extend(super::spared::shortfalls(of));
    warnings.extend(super::spared::own_probers(state, of));
    let mut notes = gameday::preview::notes(state, of);
    notes.extend(super::spared::multicast(of));
    let previewed = wire::Plan {
        notes,
        warnings,
        costs: gameday::preview::costs(state, of).into_iter().map(cost).collect(),
        ..with_present_roles(state, of, candidates)
    };
    serde_json::to_value(previewed).unwrap_or_default().to_string()
}

fn fault_status(f: &FaultRecord) -> wire::Fault {
    let mut spec = f.spec.clone().unwrap_or_default();
    let shown = shown_commands(&spec).to_params();
    spec.params.extend(shown);
    wire::Fault {
        id: f.id.clone(),
        game_day: f.game_day.clone(),
        prober: f.prober.clone(),
        undo: undo(spec.undo()),
        kind: spec.kind,
        params: spec.params,
        state: match f.state() {
            FaultState::Wanted => wire::FaultState::Wanted,
            FaultState::Active => wire::FaultState::Active,
            FaultState::Seen => wire::FaultState::Seen,
            FaultState::Undone => wire::FaultState::Undone,
            FaultState::Refused => wire::FaultState::Refused,
            FaultState::Unknown => wire::FaultState::Unknown,
            FaultState::Unspecified => "unspecified".into(),
        },
        wanted: f.wanted,
        detail: text(&f.detail),
        contacts: f.contacts.iter().map(exploration::contact).collect(),
        fence: f.fence,
        level: None,
        not_after: time(f.not_after_us),
        active_at: time(f.active_at_us),
        seen_at: time(f.seen_at_us),
        ended_at: time(f.ended_at_us),
        hold_seconds: seconds_u(f.hold_us),
        in_force_seconds: (f.ended_at_us != 0).then(|| seconds_u(f.in_force_us)),
    }
}

pub(crate) fn fault(f: &FaultRecord) -> Object<wire::Fault> {
    named("Fault", f.game_day.split('/').next().unwrap_or_default(), &f.id).with(fault_status(f))
}

fn phase(d: &GameDayRecord) -> wire::GameDayPhase {
    match d.phase() {
        GameDayPhase::Steady => wire::GameDayPhase::Steady,
        GameDayPhase::Steps => wire::GameDayPhase::Steps,
        GameDayPhase::Undoing => wire::GameDayPhase::Undoing,
        GameDayPhase::Settling => wire::GameDayPhase::Settling,
        GameDayPhase::Ended => wire::GameDayPhase::Ended,
        GameDayPhase::Unspecified => "unspecified".into(),
    }
}

pub(crate) fn result(d: &GameDayRecord) -> Option<wire::GameDayResult> {
    match d.result() {
        GameDayResult::None => None,
        GameDayResult::Passed => Some(wire::GameDayResult::Passed),
        GameDayResult::Failed => Some(wire::GameDayResult::Failed),
        GameDayResult::Aborted => Some(wire::GameDayResult::Aborted),
        GameDayResult::Inconclusive => Some(wire::GameDayResult::Inconclusive),
    }
}

/// A game day without its lanes.
pub fn game_day(state: &State, d: &GameDayRecord) -> Object<wire::GameDay> {
    let stored = d.plan.clone().unwrap_or_default();
    let key = path_key([&stored.namespace, &stored.name]);
    let timeline = d.timeline.iter().map(|t| wire::Happening {
        at: timestamp(t.at_us),
        offset_seconds: seconds(t.at_us - d.started_at_us),
        error_seconds: seconds_u(t.clock_error_us),
        what: t.what.as_str().into(),
        detail: t.detail.clone(),
    });
    let budgets = d.budgets.iter().map(|b| wire::BudgetSpent {
        slo: b.slo.clone(),
        start_ppm: b.start_ppm,
        end_ppm: b.end_ppm,
        bad: b.bad_end.saturating_sub(b.bad_start),
    });
    let is_fault = |f: &&FaultRecord| !f.spec.as_ref().is_some_and(|spec| is_helper(&spec.kind));
    let faults = || state.faults.iter().filter(|f| f.game_day == key).filter(is_fault);
    let with_level = |f: &FaultRecord| wire::Fault {
        level: gameday::ramps::of_fault(&stored, &f.id),
        ..fault_status(f)
    };
    let by_command = |f: &FaultRecord| f.spec.as_ref().is_some_and(|spec| is_command(&spec.kind));
    let is_injected = faults().any(|f| !by_command(f) || f.seen_at_us != 0);
    let is_left = faults().any(|f| by_command(f) && f.state() == FaultState::Unknown);
    named("GameDay", &stored.namespace, &stored.name).with(wire::GameDay {
        plan: plan(&state.meta().cluster_name, &stored, &[]),
        phase: phase(d),
        step: d.step,
        at_gate: d.at_gate,
        result: result(d),
        reason: text(&d.result_reason),
        actor: d.actor.clone(),
        scheduled: d.scheduled,
        approved_by: text(&d.approved_by),
        started_at: timestamp(d.started_at_us),
        injected_at: time(d.injected_at_us).filter(|_| is_injected),
        undone_at: time(d.undone_at_us).filter(|_| !is_left),
        ended_at: time(d.ended_at_us),
        trace_id: text(&d.trace_id),
        trace_url: None,
        timeline: timeline.collect(),
        measured: d.measured.iter().map(measured).collect(),
        pages: d
            .evidence
            .as_ref()
            .map(|_| d.pages.iter().map(|p| page(state, &stored, p)).collect()),
        outages: findings::outages(d),
        moves: findings::moves(d),
        unread_sources: findings::unread_sources(d),
        responses: findings::responses(d),
        checks: findings::commands(state, d, &stored.steps),
        load_runs: findings::commands(state, d, &stored.load),
        impacts: exploration::impacts(d),
        pages_omitted: d.pages_dropped,
        accounts: d.accounts.iter().filter_map(account).collect(),
        budgets: budgets.collect(),
        faults: faults().map(with_level).collect(),
        tested_ppm: gameday::tested_ppm(faults()),
        lanes: None,
    })
}

/// A game day with its lanes.
pub(crate) fn with_lanes(state: &State, day: &GameDayRecord) -> Object<wire::GameDay> {
    let mut object = game_day(state, day);
    object.status.lanes = Some(lanes(state, day));
    object
}

fn page(state: &State, plan: &GameDayPlan, page: &GameDayPage) -> wire::GameDayPage {
    let is_its =
        |s: &&PlannedStep| page.step == *if s.group.is_empty() { &s.name } else { &s.group };
    let faults = plan.steps.iter().filter(is_its).flat_map(|step| &step.faults);
    let starts = faults.filter_map(|f| Some(state.faults.get(&f.fault_id)?.active_at_us));
    let injected_us = starts.filter(|at_us| (1..=page.fired_at_us).contains(at_us)).min();
    let after = |at_us: i64| injected_us.filter(|_| at_us != 0).map(|from| seconds(at_us - from));
    wire::GameDayPage {
        alert: text(&page.alert),
        severity: text(&page.severity),
        expected: page.expected,
        outside_footprint: page.outside_footprint,
        step: text(&page.step),
        fired_at: timestamp(page.fired_at_us),
        fired_after_seconds: after(page.fired_at_us),
        told_at: time(page.told_at_us),
        told_after_seconds: after(page.told_at_us),
        receivers: page.receivers.clone(),
    }
}

fn measured(m: &Measured) -> wire::Measured {
    wire::Measured {
        what: m.what.clone(),
        ok: m.ok,
        unknown: m.unknown,
        proved: m.proved,
        expects_up: VerdictLine::of(m) == Some(VerdictLine::Stays(Verdict::Up)),
        bad_runs: (m.bad_runs > 0).then_some(m.bad_runs),
        runs: (m.bad_runs > 0).then_some(m.runs),
        kind: match m.kind() {
            MeasuredKind::Unspecified => None,
            MeasuredKind::Detection => Some(wire::MeasuredKind::Detection),
            MeasuredKind::Paged => Some(wire::MeasuredKind::Paged),
            MeasuredKind::Recovery => Some(wire::MeasuredKind::Recovery),
            MeasuredKind::Resolution => Some(wire::MeasuredKind::Resolution),
            MeasuredKind::Undisturbed => Some(wire::MeasuredKind::Undisturbed),
            MeasuredKind::Verdict => Some(wire::MeasuredKind::Verdict),
            MeasuredKind::NeverFires => Some(wire::MeasuredKind::NeverFires),
            MeasuredKind::Outage => Some(wire::MeasuredKind::Outage),
            MeasuredKind::Move => Some(wire::MeasuredKind::Move),
            MeasuredKind::Ready => Some(wire::MeasuredKind::Ready),
            MeasuredKind::Promql => Some(wire::MeasuredKind::Promql),
            MeasuredKind::Check => Some(wire::MeasuredKind::Check),
            MeasuredKind::Budget => Some(wire::MeasuredKind::Budget),
            MeasuredKind::SteadyState => Some(wire::MeasuredKind::SteadyState),
        },
        step: text(&m.step),
        subject: text(&m.subject),
        interval_seconds: (m.interval_us > 0).then(|| seconds_u(m.interval_us)),
        within_seconds: (m.within_us > 0).then(|| seconds_u(m.within_us)),
        measured_seconds: m.text.is_empty().then(|| seconds(m.measured_us)),
        error_seconds: m.text.is_empty().then(|| seconds_u(m.error_us)),
        limit: text(&m.limit),
        least_seconds: m.bounds.map(|bounds| seconds_u(bounds.least_us)),
        greatest_seconds: m.bounds.map(|bounds| seconds_u(bounds.greatest_us)),
        text: text(&m.text),
        note: text(&m.note),
    }
}

/// How many runs of a probe were planned, good, bad, missed and pending during a game day.
fn account(a: &ProbeAccount) -> Option<wire::Account> {
    let (start, end) = (a.start.as_ref()?, a.end.as_ref()?);
    let growth = |of: fn(&Account) -> u64| of(end).saturating_sub(of(start));
    let (planned, good, bad) = (growth(|a| a.planned), growth(|a| a.good), growth(|a| a.bad));
    let missed = growth(|a| a.missed.values().sum());
    let pending = planned.saturating_sub(good + bad + missed);
    Some(wire::Account {
        probe: a.probe.clone(),
        planned,
        good,
        bad,
        missed,
        pending,
        extra_good: a.extra_good,
        extra_bad: a.extra_bad,
    })
}

/// The chart data of a game day. A lane shows the runs of one probe, or the burn rates of one
/// alert.
pub(crate) fn lanes(state: &State, day: &GameDayRecord) -> Vec<wire::Lane> {
    let runs = |runs: &LaneRuns| wire::LaneRuns {
        prober: runs.prober.clone(),
        from: timestamp(runs.from_us),
        interval_seconds: seconds_u(runs.interval_us),
        count: runs.count,
        reason: runs.reason().into(),
    };
    let burn = |sample: &BurnSample| wire::BurnSample {
        at: timestamp(sample.at_us),
        long: milli(sample.long_milli),
        short: milli(sample.short_milli),
    };
    let lane = |lane: &GameDayLaneRecord| wire::Lane {
        subject: lane.subject.clone(),
        runs: lane.runs.iter().map(runs).collect(),
        left_out: lane.dropped_slots,
        burns: lane.burns.iter().map(burn).collect(),
        limit: milli(lane.limit_milli),
    };
    day.plan.iter().flat_map(|plan| lanes::of_game_day(state, plan)).map(lane).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plan_and_fault_hide_the_password_of_a_command() {
        let run = ["curl", "-u", "anna:hush", "a.test"].map(str::to_owned).to_vec();
        let commands = Commands { undo_by: run.clone(), run };
        let params = commands.to_params();
        let spec = Some(FaultSpec { kind: commands.kind().to_owned(), params, undo: 0 });
        let faults = vec![PlannedFault { spec: spec.clone(), ..PlannedFault::default() }];

        let planned = step(&PlannedStep { faults, ..PlannedStep::default() }, &[]);
        let reported = fault_status(&FaultRecord { spec, ..FaultRecord::default() });

        assert_eq!(planned.run, ["curl", "-u", "anna:[secret]", "a.test"]);
        assert_eq!(planned.undo_by, planned.run);
        assert_eq!(reported.params["undoBy[2]"], "anna:[secret]");
    }
}
