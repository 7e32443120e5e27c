//! Continues after all coordinators have returned to an old copy of their data, such as an image.
//!
//! The first prober that knows a later state shows it. Monitoring must not wait for a person (rule
//! R17), so the probers start afresh at once. But only a person knows what was revoked, halted or
//! changed since the copy. So faults stay halted, and a page stays open, until `cluster repair`.
//!
//! No number is taken from a prober, and the cluster reacts once until the repair. A prober that
//! lies therefore causes one page, which names it.

use probity_proto::v1::alert_evidence::Problem;
use probity_proto::v1::*;

use super::restore::{EPISODE_JUMP, INDEX_JUMP, end_open_faults};
use crate::alerting::built_in::{self, BuiltInAlert, zone_notices};
use crate::alerting::pages::reminders;
use crate::fleet::lineage;
use crate::gameday;
use crate::state::{Rule, State, audit, desired_changes, events};

const REASON: &str = "the cluster continues from an old copy of its data";

/// Looks for a prober that knows a later state. Runs before the hellos change the fleet.
pub(super) fn check_hellos(state: &mut State, op: &FleetChange) {
    let mut hellos = op.joined.iter().flat_map(|joined| &joined.hello);
    if hellos.clone().any(|hello| lineage::is_of_other_history(state, hello)) {
        zone_notices::prolong_doubt(state);
    }
    if !state.follows(Rule::Copies) || state.meta().went_back.is_some() {
        return;
    }
    let Some(hello) = hellos.find(|hello| lineage::is_ahead(state, hello)) else { return };
    start_afresh(state);
    make_up_for_lost_time(state);
    let found = WentBack { witness: hello.name.clone() };
    for namespace in &built_in::namespaces_to_page(state, BuiltInAlert::WentBack { namespace: "" })
    {
        built_in::open(
            state,
            BuiltInAlert::WentBack { namespace },
            Problem::WentBack(found.clone()),
        );
    }
    state.meta_mut().went_back = Some(found);
}

/// Ends the page and its halt. Also starts afresh, because a return can go unnoticed: the probers
/// may be in the same image.
pub(super) fn repair(state: &mut State, command: &Command) {
    start_afresh(state);
    if state.meta().went_back.is_none() {
        make_up_for_lost_time(state);
    }
    let meta = state.meta_mut();
    meta.went_back = None;
    meta.halt.take_if(|halt| halt.reason == REASON);
    let rule = BuiltInAlert::WentBack { namespace: "" }.row().rule;
    let pages = state.alerts.iter().filter(|alert| alert.rule == rule);
    for namespace in &pages.map(|alert| alert.namespace.clone()).collect::<Vec<_>>() {
        built_in::resolve(state, BuiltInAlert::WentBack { namespace });
    }
    audit::record(state, command, "repair", "Cluster/cluster", "", "");
}

fn make_up_for_lost_time(state: &mut State) {
    reminders::repeat_all(state);
    zone_notices::begin_doubt(state);
}

/// Leaves behind the ids that the lost history may have used, and ends all faults.
fn start_afresh(state: &mut State) {
    let at_us = state.now();
    let meta = state.meta_mut();
    // The age makes the ids differ after a second return to the same copy.
    let age_ms = at_us.abs_diff(meta.initialized_at_us) / 1_000;
    meta.next_episode += EPISODE_JUMP + age_ms;
    meta.next_assignment += INDEX_JUMP;
    meta.resource_revision += INDEX_JUMP;
    meta.fresh_start_us = at_us.max(meta.fresh_start_us + 1);
    meta.halt.get_or_insert(Halt { reason: REASON.to_owned(), actor: "probity".to_owned(), at_us });
    desired_changes::mark_all_changed(state);
    gameday::on_halt(state);
    end_open_faults(state, REASON);
    events::record(state, "cluster", "", "Cluster/cluster", REASON.to_owned());
}
