//! Opens a ticket for a prober that keeps missing runs because it is overloaded.
//!
//! The ticket names the namespace that has missed the most runs. That is the one to look at: a full
//! pool rejects its largest namespace, and a lack of CPU affects each in proportion to its runs.
//! The ticket resolves after 10 minutes without an overload.

use std::ops::Range;

use probity_proto::check::CheckName;
use probity_proto::times::SECOND_US;
use probity_proto::v1::alert_evidence::Problem;
use probity_proto::v1::{ProberOverload, ProberRecord, ReportRow};

use crate::alerting::built_in::{self, BuiltInAlert};
use crate::checks::assign;
use crate::number_key;
use crate::state::State;

/// A missed run begins a new period if it was due this long after the report of the previous one.
/// So one stall of the host is one period, however long it lasts.
const PERIOD_US: i64 = 30 * SECOND_US;
const PERIODS_MIN: u32 = 3;
/// A few missed runs need no action, and a check without results has its own alert.
const MISSED_MIN: u64 = 100;
/// An additional namespace replaces the one with the lowest count.
const NAMESPACES_MAX: usize = 16;

/// Counts the slots of a valid row that were missed because of an overload.
pub(super) fn on_slots(state: &mut State, row: &ReportRow, slots: Range<u64>) {
    if slots.is_empty() {
        return;
    }
    let now = state.now();
    let assignment = state.assignments.get(&number_key(row.assignment));
    let Some(a) = assignment.filter(|a| a.prober == row.prober) else { return };
    let due_us = assign::schedule(a).due(slots.end - 1);
    let namespace = CheckName::parse(&a.check).map_or("", |name| name.namespace).to_owned();
    let Some(prober) = state.probers.get_mut(&row.prober) else { return };
    if let Some(overload) = &mut prober.overload
        && due_us < overload.period_at_us + PERIOD_US
    {
        add_missed(overload, namespace, slots.end - slots.start);
        return;
    }
    // A new period moves a timer of the prober, so it needs `put_prober`.
    let mut prober = prober.clone();
    let overload = prober.overload.get_or_insert_default();
    add_missed(overload, namespace, slots.end - slots.start);
    overload.periods = overload.periods.saturating_add(1);
    overload.period_at_us = now;
    if overload.periods >= PERIODS_MIN && overload.missed.values().sum::<u64>() >= MISSED_MIN {
        let ticket = BuiltInAlert::ProberOverloaded { prober: &row.prober };
        built_in::open(state, ticket, Problem::ProberOverload(overload.clone()));
    }
    state.put_prober(prober);
}

fn add_missed(overload: &mut ProberOverload, namespace: String, count: u64) {
    let missed = &mut overload.missed;
    if missed.len() >= NAMESPACES_MAX && !missed.contains_key(&namespace) {
        let lowest = missed.iter().min_by_key(|(_, runs)| **runs).map(|(name, _)| name.clone());
        missed.remove(&lowest.unwrap_or_default());
    }
    *missed.entry(namespace).or_default() += count;
}

/// Ends the count and the ticket of a prober.
pub(super) fn on_relief(state: &mut State, name: &str) {
    built_in::resolve(state, BuiltInAlert::ProberOverloaded { prober: name });
    if let Some(prober) = state.probers.get(name).cloned() {
        state.put_prober(ProberRecord { overload: None, ..prober });
    }
}
