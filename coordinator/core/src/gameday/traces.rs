//! Ties the runs and faults of a game day to its trace.

use std::collections::BTreeSet;

use probity_proto::check::CheckName;
use probity_proto::v1::*;

use crate::alerting::conditions::watched;
use crate::checks::{self, assign};
use crate::state::State;
use crate::state::desired_changes::changed;

/// Records that a game day began or ended, by marking the assignments of `probes` as changed. The
/// probers then get these assignments again, and start or stop linking runs to the game day's
/// trace.
pub(crate) fn traces_changed(state: &mut State, namespace: &str, probes: &BTreeSet<String>) {
    let pairs: Vec<(String, u64)> = probes
        .iter()
        .flat_map(|probe| checks::of_probe(state, namespace, probe))
        .flat_map(|check| {
            assign::of_check(state, &check).map(|a| (a.prober.clone(), a.id)).collect::<Vec<_>>()
        })
        .collect();
    for (prober, id) in pairs {
        changed(state, &prober, id);
    }
}

/// Returns the trace id of the running game day that watches or disturbs a check, or an empty
/// string.
pub(crate) fn trace_of_check(state: &State, check: &str) -> String {
    let Some(name) = CheckName::parse(check) else { return String::new() };
    state
        .game_days
        .iter()
        .filter(|d| d.phase() != GameDayPhase::Ended)
        .find(|d| {
            d.plan.as_ref().is_some_and(|p| {
                p.namespace == name.namespace && watched::probes(state, p).contains(name.probe)
            })
        })
        .map(|d| d.trace_id.clone())
        .unwrap_or_default()
}

/// Returns a `traceparent` header (W3C Trace Context) that names the first span of a game day's
/// trace. The span id is the first half of the trace id. Returns an empty string if the game day
/// has no trace.
pub(crate) fn traceparent(state: &State, game_day: &str) -> String {
    let trace_id = state.game_days.get(game_day).map_or("", |day| &day.trace_id);
    match trace_id.get(..16) {
        Some(span_id) => format!("00-{trace_id}-{span_id}-01"),
        None => String::new(),
    }
}
