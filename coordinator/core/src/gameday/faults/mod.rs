//! The faults of a game day: requests them, withdraws them, and applies what probers report about
//! them.

pub(super) mod commands;
pub(super) mod helpers;
pub(super) mod own_checks;
pub mod ramps;
pub mod roles;
pub(super) mod senders;
pub(super) mod services;
pub(super) mod undo;

use probity_proto::footprint;
use probity_proto::v1::*;

use crate::gameday::record::{LEASE_US, end_of_steps_us, key};
use crate::gameday::timeline::{Event, note};
use crate::state::facts::Moment;
use crate::state::{Rule, State, desired_changes, events};
use commands::OBSERVER_LEASE_US;

/// A prober must confirm a fault within this time after the order.
pub(in crate::gameday) const CONFIRM_US: i64 = 15 * 1_000_000;
/// Extra time in a fault's deadline, on top of its planned duration and the time to confirm it. The
/// margin is needed because the leader's messages take time to reach the prober.
const MARGIN_US: i64 = 5 * 1_000_000;
/// A fault may end this much earlier than planned and still count as complete. The prober's clock
/// error is allowed on top, because the prober's clock may differ from the leader's.
const EARLY_TOLERANCE_US: u64 = 500_000;

/// A load also runs while its game day waits, which does not count towards `maxDuration`.
const LOAD_WAITS_US: i64 = 3_600 * 1_000_000;

/// Returns the faults of a game day.
pub(in crate::gameday) fn of_game_day<'a>(
    state: &'a State,
    game_day: &str,
) -> impl Iterator<Item = &'a FaultRecord> {
    state.faults.iter().filter(move |f| f.game_day == game_day)
}

/// The name of a fault's kind as shown to people, such as `proxy.reset`.
pub(in crate::gameday) fn kind_of(fault: &FaultRecord) -> &str {
    fault.spec.as_ref().map_or("?", |s| s.kind.as_str())
}

/// Whether a fault ended before its planned time: because its lease ended, or because its prober
/// stopped or died.
pub(in crate::gameday) fn ended_early(fault: &FaultRecord) -> bool {
    let tolerance_us = EARLY_TOLERANCE_US.saturating_add(fault.clock_error_us);
    fault.in_force_us.saturating_add(tolerance_us) < fault.hold_us
}

/// Whether a fault of this step was active without any traffic, while another one of it met some.
pub(in crate::gameday) fn is_idle(state: &State, step: &PlannedStep, fault: &FaultRecord) -> bool {
    let mut others = step.faults.iter().filter_map(|other| state.faults.get(&other.fault_id));
    state.follows(Rule::Reach)
        && fault.active_at_us != 0
        && fault.seen_at_us == 0
        && footprint::needs_traffic(kind_of(fault))
        && step.faults.iter().any(|own| own.fault_id == fault.id)
        && others.any(|other| other.seen_at_us != 0)
}

/// Asks the probers to inject the faults of a step.
pub(in crate::gameday) fn request(state: &mut State, day: &GameDayRecord, step: &PlannedStep) {
    let now = state.now();
    let end_of_day = match day.closing_since_us {
        0 => end_of_steps_us(day),
        // A closing check gets its timeout even if `maxDuration` caused the abort.
        _ => now + CONFIRM_US + step.hold_us as i64,
    };
    let not_after_us =
        (now + CONFIRM_US + step.hold_us as i64 + MARGIN_US).min(end_of_day + MARGIN_US);
    let fence = state.meta().fence;
    for fault in step.faults.iter().chain(&step.helpers) {
        let mut record = FaultRecord {
            id: fault.fault_id.clone(),
            game_day: key(day),
            prober: fault.prober.clone(),
            spec: fault.spec.clone(),
            fence,
            not_after_us,
            wanted: true,
            state: FaultState::Wanted as i32,
            created_at_us: now,
            hold_us: step.hold_us,
            ..FaultRecord::default()
        };
        if step.may_fail
            && let Some(plan) = &day.plan
        {
            let own = own_checks::of_fault(state, plan, step, fault);
            record.own_checks = own.iter().map(|check| check.check.clone()).collect();
        }
        if commands::is_observed(&record) {
            record.not_after_us = now + OBSERVER_LEASE_US;
        } else if helpers::is_load(&record) {
            record.not_after_us = end_of_day + LOAD_WAITS_US;
        } else if commands::takes_time(&record) {
            record.not_after_us = end_of_day + MARGIN_US;
        }
        state.faults.put(record);
    }
    desired_changes::mark_all_changed(state);
}

/// Marks faults as unwanted, so that their probers undo them.
pub(in crate::gameday) fn withdraw<'f>(
    state: &mut State,
    faults: impl IntoIterator<Item = &'f FaultRecord>,
) {
    let now = state.now();
    for fault in faults.into_iter().filter(|f| f.wanted) {
        if let Some(fault) = state.faults.get_mut(&fault.id) {
            fault.wanted = false;
            if helpers::is_helper(fault) {
                fault.not_after_us = fault.not_after_us.min(now + MARGIN_US);
            }
        }
    }
    desired_changes::mark_all_changed(state);
}

/// Like [`withdraw`], but lets each command without an undo finish first.
pub(in crate::gameday) fn withdraw_finished(state: &mut State, faults: &[FaultRecord]) {
    let due =
        Vec::from_iter(faults.iter().filter(|f| f.wanted && !commands::must_finish(state, f)));
    if !due.is_empty() {
        withdraw(state, due);
    }
}

/// Ends the overdue faults whose end was never reported. Their leases have expired by now, but no
/// prober has verified the undo. So each counts as "unknown", never as "undone" (R6).
pub(in crate::gameday) fn end_unreported(state: &mut State, faults: &[FaultRecord]) {
    let now = state.now();
    for fault in faults.iter().filter(|f| f.ended_at_us == 0) {
        if !fault.wanted
            && commands::has_done_its_work(fault)
            && (fault.is_left || heard_until_us(state, &fault.prober) < now)
        {
            end_without_prober(state, fault.clone());
            continue;
        }
        let may_report = if commands::is_command(fault) {
            commands::may_report(state, fault, LEASE_US + MARGIN_US)
        } else {
            now < fault.not_after_us + LEASE_US + MARGIN_US
        };
        if may_report {
            continue;
        }
        let heard_until_us = heard_until_us(state, &fault.prober);
        if let Some(fault) = state.faults.get_mut(&fault.id) {
            fault.wanted = false;
            fault.state = FaultState::Unknown as i32;
            fault.ended_at_us = now;
            fault.ended_unasked = helpers::is_helper(fault);
            fault.in_force_us = in_force_us(fault, heard_until_us);
            fault.detail =
                "the prober did not report how the fault ended; its lease has expired, but the \
                 undo was not verified"
                    .to_owned();
            if commands::is_command(fault) {
                fault.detail = commands::describe_unreported(fault);
            }
        }
        desired_changes::mark_all_changed(state);
    }
}

/// Ends the step of a command that has taken its own prober away, as a reboot does.
fn end_without_prober(state: &mut State, mut fault: FaultRecord) {
    fault.state = FaultState::Undone as i32;
    fault.ended_at_us = state.now().min(commands::hold_ends_us(&fault, fault.hold_us));
    fault.in_force_us = in_force_us(&fault, fault.ended_at_us);
    fault.detail = "the command has no undo, and its prober stopped after it".to_owned();
    state.faults.put(fault);
    desired_changes::mark_all_changed(state);
}

/// Returns the last time at which a prober is believed to have been running. For a live prober,
/// that is the current time. For a prober that stopped sending heartbeats, it is the time when the
/// leader noticed. The prober's faults count as active only up to the returned time.
fn heard_until_us(state: &State, prober: &str) -> i64 {
    match state.probers.get(prober) {
        Some(prober) if prober.alive => state.now(),
        Some(prober) => prober.since_us,
        None => 0,
    }
}

/// How long a fault was in force, if it ended at `until_us`.
fn in_force_us(fault: &FaultRecord, until_us: i64) -> u64 {
    let since_us = commands::in_force_since_us(fault);
    if since_us == 0 {
        return 0;
    }
    u64::try_from(until_us.saturating_sub(since_us)).unwrap_or(0)
}

/// Applies the fault reports of probers.
pub(crate) fn on_reports(state: &mut State, reports: &[ProberFaultReport]) {
    for ProberFaultReport { prober, report } in reports {
        let Some(report) = report else { continue };
        let mut known = state
            .faults
            .get(&report.fault_id)
            .filter(|f| &f.prober == prober && f.ended_at_us == 0)
            .cloned();
        if let Some(fault) = known.as_mut().filter(|fault| commands::is_observed(fault)) {
            fault.not_after_us = state.now() + OBSERVER_LEASE_US;
            state.faults.put(fault.clone());
        }
        if let Some(fault) = known.take_if(|fault| is_left(state, fault, report)) {
            state.faults.put(FaultRecord { is_left: true, ..fault });
        }
        if let Some(mut fault) = known
            && let Some((event, detail)) = update(&mut fault, report)
        {
            fault.met_only_prober = report.met_only_prober;
            if fault.ended_at_us != 0 {
                desired_changes::mark_all_changed(state);
            }
            state.faults.put(fault.clone());
            tell_game_day(state, &fault, event, report.at_us, detail);
        }
    }
}

/// Whether a prober reports an early end of a command whose effect stays without that prober.
fn is_left(state: &State, fault: &FaultRecord, report: &FaultReport) -> bool {
    let end_us = commands::hold_ends_us(fault, fault.hold_us);
    let is_early = report.at_us.saturating_add_unsigned(EARLY_TOLERANCE_US) < end_us;
    commands::has_done_its_work(fault)
        && has_ended(report.state())
        && (fault.wanted || is_early && state.now() >= end_us)
}

/// Applies a report to the record of its fault. Returns the entry for the timeline, or `None` if
/// the report contains nothing new.
fn update(fault: &mut FaultRecord, report: &FaultReport) -> Option<(Event, String)> {
    let pod = fault.spec.as_ref().and_then(|spec| spec.params.get("pod"));
    let place = pod.map(|pod| format!(" in pod {pod}")).unwrap_or_default();
    let by_whom = format!("{}{place} by {}", kind_of(fault), fault.prober);
    let entry = match report.state() {
        FaultState::Active if fault.active_at_us == 0 => {
            fault.active_at_us = report.at_us;
            (Event::Injected, by_whom)
        }
        FaultState::Seen if fault.seen_at_us == 0 => {
            fault.seen_at_us = report.at_us;
            (Event::EffectSeen, format!("{by_whom}: {}", report.detail))
        }
        FaultState::Undone => (Event::Undone, format!("verified: {}; {by_whom}", report.detail)),
        FaultState::Unknown => (Event::UndoUnknown, format!("{by_whom}: {}", report.detail)),
        FaultState::Refused => (Event::FaultRefused, format!("{by_whom}: {}", report.detail)),
        FaultState::Unspecified | FaultState::Wanted | FaultState::Active | FaultState::Seen => {
            return None;
        }
    };
    fault.state = report.state;
    fault.clock_error_us = report.clock_error_us;
    fault.detail.clone_from(&report.detail);
    if has_ended(report.state()) {
        fault.ended_at_us = report.at_us.max(1);
        fault.contacts.clone_from(&report.contacts);
        if helpers::is_helper(fault) {
            fault.helper_end.clone_from(&report.helper_end);
            fault.ended_unasked = fault.wanted;
        }
        fault.wanted = false;
        fault.in_force_us = in_force_us(fault, fault.ended_at_us);
    }
    Some(if commands::is_command(fault) { commands::entry(fault, entry.0) } else { entry })
}

fn has_ended(state: FaultState) -> bool {
    match state {
        FaultState::Undone | FaultState::Unknown | FaultState::Refused => true,
        FaultState::Unspecified | FaultState::Wanted | FaultState::Active | FaultState::Seen => {
            false
        }
    }
}

/// Adds an entry about a fault to the timeline of its game day, and records a cluster event for it.
fn tell_game_day(state: &mut State, fault: &FaultRecord, event: Event, at_us: i64, detail: String) {
    let Some(mut day) = state.game_days.get(&fault.game_day).cloned() else { return };
    let at = Moment { at_us, clock_error_us: fault.clock_error_us };
    let detail = match day.plan.as_ref().and_then(|plan| ramps::of_fault(plan, &fault.id)) {
        Some(level) => format!("{level}: {detail}"),
        None => detail,
    };
    let of_helper = day.plan.as_ref().and_then(|plan| helpers::entry(plan, fault));
    let (shown, detail) = of_helper.unwrap_or((event, detail));
    note(&mut day, state.now(), shown, at, detail);
    let namespace = day.plan.as_ref().map(|p| p.namespace.clone()).unwrap_or_default();
    state.game_days.put(day);
    let name = fault.game_day.rsplit('/').next().unwrap_or(&fault.game_day);
    let message = format!("{event} {} on {}", kind_of(fault), fault.prober);
    events::record(state, "fault", &namespace, &format!("GameDay/{name}"), message);
}
