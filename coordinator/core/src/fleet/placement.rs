//! Placement: starts and ends assignments, so that each check runs on the probers that match it
//! best. `choice.rs` chooses them. When a prober leaves, only its own checks are placed again.

use probity_proto::bugs::{self, Bug};
use probity_proto::v1::*;

use super::choice::{self, Choice};
use super::{closing, older_stores, service_names, standings, zone_renames};
use crate::checks::assign::{self, FirstRun};
use crate::checks::{verdict, votes, witnesses};
use crate::maintenance;
use crate::offers;
use crate::ranking::{Candidate, NODE_LABEL, Presence, selects};
pub use crate::state::hosts::is_one_host;
use crate::state::{Rule, State};

/// Explains to an operator why no known prober can ever run a check with this placement. Returns
/// `None` if a suitable prober exists, even one that is absent now.
pub fn explain_unplaceable(state: &State, placement: &Placement) -> Option<String> {
    let selected: Vec<_> = state.probers.iter().filter(|p| selects(placement, &p.labels)).collect();
    let candidates = selected.iter().map(|prober| Candidate::of(prober, state.now()));
    let mut fitting = candidates.filter(|prober| prober.fits(placement)).peekable();
    if fitting.peek().is_some() {
        if fitting.any(|prober| prober.is_wanted(placement)) {
            return None;
        }
        return Some(match placement.zones.as_slice() {
            [] => "all suitable probers are for faults only: select one by its labels".to_owned(),
            zones => format!("no suitable prober is in the zones {}", zones.join(", ")),
        });
    }
    let of_runner = placement.needs.iter().find_map(|need| offers::explain_unmet(&selected, need));
    match selected.len() {
        _ if state.probers.is_empty() => Some("no prober has joined the cluster yet".to_owned()),
        0 => {
            let labels: Vec<String> = placement
                .selector
                .iter()
                .flat_map(|s| &s.match_labels)
                .map(|(k, v)| format!("{k}={v}"))
                .collect();
            Some(format!("no prober has the labels {}", labels.join(", ")))
        }
        _ if of_runner.is_some() => of_runner,
        n => Some(format!(
            "none of the {n} selected probers supports {}: upgrade a prober to this release, \
             with --features full if you build it",
            placement.needs.join(", ")
        )),
    }
}

/// A snapshot of the probers, sorted by zone. A command computes it once and uses it for all checks
/// that it places.
#[derive(Debug, Default)]
pub(crate) struct Fleet(pub(super) Vec<Candidate>);

impl Fleet {
    pub(crate) fn of(state: &State) -> Fleet {
        let mut all = Vec::from_iter(state.probers.iter().map(|p| Candidate::of(p, state.now())));
        for prober in &mut all {
            prober.is_invited = state.invited.holds(&prober.name);
            prober.is_pod = state.follows(Rule::Pods) && !prober.label(NODE_LABEL).is_empty();
        }
        all.sort_by(|a, b| a.zone.cmp(&b.zone));
        Fleet(all)
    }

    /// The same probers, as if none were silent or sick.
    pub(crate) fn at_its_best(mut self) -> Fleet {
        for prober in &mut self.0 {
            prober.presence = Presence::Ready;
            prober.is_sick = false;
        }
        self
    }

    /// The probers that would get a check that none holds yet.
    pub(crate) fn would_run(&self, check: &CheckRecord) -> Vec<&Candidate> {
        choice::choose(&self.0, check, &[]).probers
    }

    /// How many probers are connected, and have not just come back.
    pub(crate) fn ready(&self) -> usize {
        self.0.iter().filter(|prober| prober.presence == Presence::Ready).count()
    }
}

/// Starts and ends assignments until the check runs on the probers that placement chooses. Returns
/// whether the check has moved.
pub(crate) fn place(state: &mut State, fleet: &Fleet, check: &str) -> bool {
    zone_renames::apply(state, &fleet.0, check);
    service_names::update(state, &fleet.0, check);
    let Some(record) = state.checks.get(check) else { return false };
    let open: Vec<_> = assign::of_check(state, check).filter(|a| a.until_us == 0).collect();
    let holders: Vec<&str> = open.iter().map(|a| a.prober.as_str()).collect();
    let mut choice = if maintenance::pause_of_check(state, record).is_some() {
        Choice::default()
    } else if state.follows(Rule::Zones) {
        choice::choose(&fleet.0, record, &holders)
    } else {
        let probers = older_stores::choose(&fleet.0, record, &holders);
        Choice { probers, ..Choice::default() }
    };
    bugs::shuffle(Bug::HashMapOrder, &mut choice.probers);
    let ended = open.iter().filter(|a| choice.probers.iter().all(|p| p.name != a.prober));
    let ended: Vec<u64> = ended.map(|a| a.id).collect();
    let mut started = choice.probers.clone();
    started.retain(|prober| !holders.contains(&prober.name.as_str()));
    let has_moved = !ended.is_empty() || !started.is_empty();
    if has_moved {
        let record = record.clone();
        witnesses::before_move(state, check, &ended);
        for id in ended {
            closing::end(state, id);
        }
        let first = if choice.is_urgent { FirstRun::Soon } else { FirstRun::InTurn };
        for prober in started {
            assign::start(state, &record, &prober.name, first);
        }
        votes::drop_unassigned(state, check);
    }
    if !standings::follow_choice(state, check, &fleet.0, &choice) && !has_moved {
        return false;
    }
    verdict::update(state, check, state.now(), 0);
    true
}
