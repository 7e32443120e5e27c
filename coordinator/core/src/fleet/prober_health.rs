//! Detects sick probers. A sick prober has a broken network, so its outcomes say nothing about the
//! targets.
//!
//! A prober is sick while its self-check fails, which is its test of its own network.
//!
//! From the start of a sickness, the prober's runs count as missed, with the reason `prober_sick`
//! (rule R10). A sickness takes time to notice, so some runs are already counted by then. They are
//! corrected if they are still among the recent outcomes that each vote stores.
//!
//! A sick prober keeps its checks, because their outcomes show when it recovers.

use std::collections::BTreeSet;

use probity_proto::reason::{self, Class};
use probity_proto::v1::alert_evidence::{ProberSick, Problem};
use probity_proto::v1::*;

use super::{blindness, rebalance};
use crate::alerting::built_in::{self, BuiltInAlert};
use crate::alerting::conditions::probe_alerts;
use crate::checks::assign::{self, SlotSpan};
use crate::checks::{verdict, votes};
use crate::gameday::run_evidence;
use crate::gameday::sick_probers;
use crate::state::{Rule, State, events, hosts};
use crate::{history, pair_key, slo};

/// Stores the result of a self-check, in which a prober tests its own network. A prober is sick
/// while its self-check fails.
pub(crate) fn on_self_check(state: &mut State, op: &ProberSickness) {
    let Some(prober) = state.probers.get(&op.prober).filter(|p| p.self_sick != op.sick).cloned()
    else {
        return;
    };
    let since_us = if op.since_us == 0 { state.now() } else { op.since_us };
    let reason = if op.reason.is_empty() {
        "its self-check fails".to_owned()
    } else {
        format!("its self-check fails: {}", op.reason)
    };
    update_sickness(state, ProberRecord { self_sick: op.sick, ..prober }, since_us, reason);
}

/// Decides from the flags in `prober` whether the prober is sick, and stores the record.
///
/// If the prober has just become sick or recovered, records an event and updates the verdicts of
/// its checks. A new sickness also opens an alert, and changes the runs since `since_us` to missed.
/// A recovery resolves that alert.
pub(crate) fn update_sickness(
    state: &mut State,
    mut prober: ProberRecord,
    since_us: i64,
    reason: String,
) {
    let now = state.now();
    let guesses = !state.follows(Rule::Placement);
    let was = prober.sick;
    let is = prober.self_sick || guesses && (prober.lonely || prober.unanswered);
    prober.sick = is;
    if is == was {
        state.put_prober(prober);
        return;
    }
    let name = prober.name.clone();
    if is {
        // The new sickness must not overlap the previous one, whose runs already count as missed.
        // Neither may it overlap the spared runs of an outlier.
        let spared_us = if prober.lonely && !guesses { now } else { prober.lonely_changed_at_us };
        prober.sick_since_us = since_us.min(now).max(spared_us).max(prober.sick_until_us).max(1);
        prober.sick_until_us = 0;
        prober.sick_reason = reason.clone();
    } else {
        prober.sick_until_us = now;
        prober.sick_reason.clear();
        if prober.lonely {
            prober.sick_reason.push_str("most checks fail here but are up elsewhere");
        }
    }
    let onset = prober.sick_since_us;
    state.put_prober(prober);
    let message = if is { format!("is sick: {reason}") } else { "has recovered".to_owned() };
    events::record(state, "prober", "", &format!("Prober/{name}"), message);
    update_ticket(state, &name);
    let checks: BTreeSet<String> = assign::of_prober(state, &name)
        .filter(|a| a.until_us == 0)
        .map(|a| a.check.clone())
        .collect();
    let has_zones = hosts::has_zones(state);
    for check in checks {
        if is {
            recount_since_onset(state, &check, &name, onset);
        } else if has_zones {
            votes::forget_failure(state, &check, &name);
        }
        verdict::update(state, &check, now, 0);
        blindness::update(state, &check);
    }
    // Another prober of its zone stands in for a sick one.
    if has_zones {
        rebalance::place_all(state);
    }
}

/// Keeps one ticket open while a prober is sick, or is an outlier in its zone.
pub(super) fn update_ticket(state: &mut State, name: &str) {
    let ticket = BuiltInAlert::ProberSick { prober: name };
    let Some(prober) = state.probers.get(name).filter(|p| p.sick || p.lonely) else {
        return built_in::resolve(state, ticket);
    };
    let problem = Problem::ProberSick(ProberSick { reason: prober.sick_reason.clone() });
    if !sick_probers::is_ticket_deferred(state, name) {
        built_in::open(state, ticket, problem);
    }
}

/// Changes a sick prober's recent runs of `check` to missed, with the reason `prober_sick`. This
/// affects both good and bad runs, from the start of the sickness (`onset`).
pub(super) fn recount_since_onset(state: &mut State, check: &str, prober: &str, onset: i64) {
    let open =
        assign::of_check(state, check).find(|a| a.until_us == 0 && a.prober == prober).cloned();
    let (Some(a), Some(voter)) = (open, state.voters.get(&pair_key(check, prober))) else { return };
    // The runs of a cut may count as missed already.
    let onset = onset.max(state.probers.get(prober).map_or(0, |prober| prober.cut_until_us));
    let from = assign::schedule(&a).first_at_or_after(onset).max(a.first_n);
    let mut end = a.next_n;
    let mut pieces = Vec::new();
    for run in voter.recent.iter().rev() {
        if end <= from {
            break;
        }
        let first_n = end.saturating_sub(u64::from(run.count)).max(from);
        pieces.push((first_n, end - first_n, reason::from_number(run.reason), run.slower_than));
        end = end.saturating_sub(u64::from(run.count));
    }
    for (first_n, count, reason, slower_than) in pieces {
        if reason.class() == Class::Missed {
            continue;
        }
        let mut moved = 0;
        assign::update(state, a.id, |a| moved = move_to_sick(a, reason, count));
        let span = SlotSpan { assignment: &a, first_n, count: moved, reason, slower_than };
        slo::ledger::recount_as_missed(state, &span);
        history::recount_as_missed(state, &span);
        run_evidence::recount_as_missed(state, &span);
        probe_alerts::take_back(state, &span);
        assign::record_late_slots(state, &span, true);
    }
}

/// Moves up to `count` runs from the assignment's counter for `reason` to its counter for
/// `prober_sick`. These runs then count as missed.
///
/// Returns the number of moved runs. It is less than `count` if some of the runs belong to the
/// prober's previous assignment.
fn move_to_sick(a: &mut AssignmentRecord, reason: Reason, count: u64) -> u64 {
    let moved = match reason.class() {
        Class::Good => {
            let moved = count.min(a.good);
            a.good -= moved;
            moved
        }
        Class::Bad => {
            let counted = a.bad_by_reason.entry(reason as u32).or_default();
            let moved = count.min(*counted);
            *counted -= moved;
            a.bad -= moved;
            a.bad_by_reason.retain(|_, n| *n > 0);
            moved
        }
        Class::Missed => 0,
    };
    if moved > 0 {
        *a.missed.entry(Reason::ProberSick as u32).or_default() += moved;
    }
    moved
}
