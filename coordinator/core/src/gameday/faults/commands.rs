//! The rules in which a fault that another tool makes differs from Probity's own faults.
//!
//! Its command takes time, and can fail. The fault is `Active` when the command starts, and `Seen`
//! when it exits with 0. Detection counts from the start, and the step's duration from the exit.
//! No lease ends such a fault on its host: only the undo does.

use probity_proto::commands::{self, API_SERVER, Commands, OBSERVED_KIND, UNDO_TIMEOUT_US};
use probity_proto::credentials::{Scope, hide_owned};
use probity_proto::v1::*;

use crate::gameday::timeline::Event;
use crate::state::State;

/// `gameday observe` counts as gone if it reports nothing for this long.
pub const OBSERVER_LEASE_US: i64 = 20 * 1_000_000;

pub(in crate::gameday) fn is_command(fault: &FaultRecord) -> bool {
    fault.spec.as_ref().is_some_and(|spec| commands::is_command(&spec.kind))
}

/// Whether a fault is fully in force only when it is `Seen`: its command has exited, or its pod has
/// stopped. A terminating pod can still answer.
pub(in crate::gameday) fn takes_time(fault: &FaultRecord) -> bool {
    is_command(fault) || fault.prober == API_SERVER
}

pub(in crate::gameday) fn is_observed(fault: &FaultRecord) -> bool {
    fault.spec.as_ref().is_some_and(|spec| spec.kind == OBSERVED_KIND)
}

fn commands_of(fault: &FaultRecord) -> Commands {
    fault.spec.as_ref().map(|spec| Commands::from_params(&spec.params)).unwrap_or_default()
}

/// Whether a command without an undo is under way. Nothing could repair the half of its work.
pub(in crate::gameday) fn must_finish(state: &State, fault: &FaultRecord) -> bool {
    fault.spec.as_ref().is_some_and(|spec| spec.kind == commands::PERMANENT_KIND)
&& fault.wanted && fault.seen_at_us == 0
&& state.now() < fault.not_after_us
&& state.probers.get(&fault.prober).is_some_and(|prober| prober.alive)
// It can have started before its report arrives.
&& (fault.active_at_us != 0 || state.now() < fault.created_at_us + crate::gameday::record::LEASE_US)
}

/// When a fault of any kind was fully in force. 0: not yet.
pub(in crate::gameday) fn in_force_since_us(fault: &FaultRecord) -> i64 {
    if takes_time(fault) { fault.seen_at_us } else { fault.active_at_us }
}

/// When an active fault of any kind must be withdrawn, if its step lasts for `hold_us`.
pub(in crate::gameday) fn hold_ends_us(fault: &FaultRecord, hold_us: u64) -> i64 {
    let end_us = in_force_since_us(fault).saturating_add_unsigned(hold_us);
    match (takes_time(fault), fault.seen_at_us) {
        (false, _) => end_us,
        (true, 0) => fault.not_after_us,
        (true, _) => end_us.min(fault.not_after_us),
    }
}

/// Whether the report of a withdrawn command's undo can still come. A prober that is gone has
/// `patience_us` to return.
pub(in crate::gameday) fn may_report(state: &State, fault: &FaultRecord, patience_us: i64) -> bool {
    let until_us = match state.probers.get(&fault.prober) {
        _ if is_observed(fault) => fault.not_after_us,
        Some(prober) if prober.alive => fault.not_after_us + UNDO_TIMEOUT_US as i64 + patience_us,
        Some(prober) => prober.since_us + patience_us,
        None => 0,
    };
    state.now() < until_us
}

/// Says what a person must know about a command whose end was never reported.
pub(in crate::gameday) fn describe_unreported(fault: &FaultRecord) -> String {
    let undo = hide_owned(commands::join(&commands_of(fault).undo_by), Scope::Text);
    let (who, advice) = if is_observed(fault) {
        ("gameday observe", format!("run `{undo}`"))
    } else {
        ("the prober", format!("if the prober is dead, `{undo}` runs at its next start"))
    };
    if undo.is_empty() {
        return format!("{who} stopped reporting");
    }
    format!("{who} stopped reporting, so the fault may still be active: {advice}")
}

/// The entry in the timeline for a report about a command. `event` is that of any other fault.
pub(in crate::gameday) fn entry(fault: &FaultRecord, event: Event) -> (Event, String) {
    let instead = [
        (Event::Injected, Event::CommandStarted),
        (Event::EffectSeen, Event::Injected),
        (Event::FaultRefused, Event::CommandFailed),
    ];
    let mut event = instead.iter().find(|(usual, _)| *usual == event).map_or(event, |pair| pair.1);
    if event == Event::Undone && commands_of(fault).undo_by.is_empty() {
        event = Event::CommandEnded;
    }
    (event, format!("on {}: {}", fault.prober, fault.detail))
}

/// Says why no step may follow this fault: its command or its undo has failed.
pub(in crate::gameday) fn failure(fault: &FaultRecord) -> Option<String> {
    let has_failed = [FaultState::Refused, FaultState::Unknown].contains(&fault.state());
    if !has_failed || !is_command(fault) {
        return None;
    }
    Some(format!("on {}: {}", fault.prober, fault.detail))
}

/// Whether a step ended so soon after its command that a probe with this interval may have had no
/// run in between. Earlier runs prove nothing, because a command can do its work at its very end.
pub(in crate::gameday) fn is_too_short(fault: &FaultRecord, interval_us: u64) -> bool {
    takes_time(fault) && fault.ended_at_us != 0 && fault.in_force_us < interval_us
}

/// Whether a command without an undo has exited with 0. Its step no longer needs its prober.
pub(in crate::gameday) fn has_done_its_work(fault: &FaultRecord) -> bool {
    fault.seen_at_us != 0
        && fault.spec.as_ref().is_some_and(|spec| spec.kind == commands::PERMANENT_KIND)
}
