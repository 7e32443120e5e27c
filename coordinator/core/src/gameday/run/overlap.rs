//! Finds a running game day that a new one would overlap with. If two game days disturb one object
//! or measure one probe, each takes the effects of the other for its own.

use std::collections::BTreeSet;

use probity_proto::commands::{self, Commands};
use probity_proto::credentials::{Scope, hide};
use probity_proto::footprint;
use probity_proto::v1::*;

use crate::gameday::result::judge;
use crate::state::State;

/// The parameters that name what a fault disturbs.
const OBJECTS: [&str; 7] = ["proxy", "to", "port", "name", "process", "unit", "path"];

/// Says why `plan` must wait for a running game day, or returns `None`.
pub(in crate::gameday) fn find(state: &State, plan: &GameDayPlan) -> Option<String> {
    let wanted = objects(plan);
    let running = state.game_days.iter().filter(|day| day.phase() != GameDayPhase::Ended);
    running.filter_map(|day| day.plan.as_ref()).find_map(|other| {
        let is_near = other.namespace == plan.namespace;
        let name = if is_near { &other.name } else { "a game day of another namespace" };
        if let Some(object) = objects(other).intersection(&wanted).next() {
            let object = hide(object, Scope::Text);
            return Some(format!("{name} already disturbs {object}: wait for its end"));
        }
        let (ours, theirs) = (probes(state, plan), probes(state, other));
        let clashes = |(probe, breaks): &&(&str, bool)| {
            is_near && theirs.iter().any(|(same, too)| same == probe && (*breaks || *too))
        };
        let (probe, _) = ours.iter().find(clashes)?;
        Some(format!("{name} already measures probe {probe}: wait for its end"))
    })
}

/// What the faults of a plan disturb, such as "shop on edge-1".
fn objects(plan: &GameDayPlan) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    for fault in plan.steps.iter().flat_map(|step| &step.faults) {
        let Some(FaultSpec { kind, params, .. }) = &fault.spec else { continue };
        if commands::is_command(kind) {
            let line = commands::join(&Commands::from_params(params).run);
            found.insert(format!("the object of `{line}` on {}", fault.prober));
            continue;
        }
        let inside = params.get("pod").or(params.get("container"));
        let inside = inside.map(|name| format!(" in {name}")).unwrap_or_default();
        let named = OBJECTS.iter().find_map(|name| params.get(*name)).unwrap_or(kind);
        found.extend(named.split(',').map(|o| format!("{}{inside} on {}", o.trim(), fault.prober)));
    }
    found
}

/// The probes that a plan has expectations about, and whether it expects an outage of each.
fn probes<'a>(state: &'a State, plan: &'a GameDayPlan) -> Vec<(&'a str, bool)> {
    let is_failover = |e| footprint::failover(e).is_some();
    let probe =
        |e| Some((judge::probe_of(state, plan, e)?, judge::expects_outage(e) || is_failover(e)));
    plan.expect.iter().filter_map(probe).collect()
}
