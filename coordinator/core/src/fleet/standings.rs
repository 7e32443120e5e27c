//! Keeps the zones of a check, and the standing of its assignments, in step with its placement and
//! its runs.

use probity_proto::v1::*;
use probity_proto::zone::ZONES_MAX;

use super::choice::Choice;
use super::service_names;
use crate::checks::assign::{self, SlotSpan};
use crate::checks::zones::{learning, record};
use crate::ranking::Candidate;
use crate::slo::ledger;
use crate::state::State;
use crate::{number_key, pair_key};

/// A check remembers this many zones beside those that run it.
const FORMER_ZONES_MAX: usize = 2 * ZONES_MAX;

/// Learns from runs, before they are counted.
pub(super) fn on_slots(state: &mut State, span: &SlotSpan<'_>) {
    if service_names::is_foreign(state, span) {
        return;
    }
    let has_new_cluster = service_names::learn(state, span);
    if learning::learn(state, span) || has_new_cluster {
        update(state, &span.assignment.check);
        state.current.misplaced.insert(span.assignment.check.clone());
    }
}

/// Notes which zones run a check now. Returns whether anything has changed.
pub(super) fn follow_choice(
    state: &mut State,
    check: &str,
    fleet: &[Candidate],
    choice: &Choice<'_>,
) -> bool {
    let Some(old) = state.checks.get(check).and_then(|c| c.zones.as_ref()) else { return false };
    let mut zones = old.clone();
    for zone in &mut zones.all {
        zone.is_placed &= choice.absent_zones.contains(zone.name.as_str());
    }
    for prober in &choice.probers {
        record::entry(&mut zones.all, &prober.zone).is_placed = true;
    }
    // The ticket ends now, so a zone that gets the check again needs a new one.
    for zone in zones.all.iter_mut().filter(|zone| !zone.is_placed && zone.worked_at_us == 0) {
        zone.is_told = false;
    }
    zones.hosts.retain(|host, _| fleet.iter().any(|prober| prober.host == *host));
    forget_former(&mut zones.all);
    let has_changed = zones != *old;
    if has_changed && let Some(record) = state.checks.get_mut(check) {
        record.zones = Some(zones);
    }
    update(state, check) || has_changed
}

/// Drops the zones that no longer run a check, and of which little or nothing is known.
fn forget_former(all: &mut Vec<ZoneRecord>) {
    all.retain(|zone| {
        zone.is_placed
            || zone.worked_at_us != 0
            || zone.obstacle() != Reason::Good
            || zone.vote() == ZoneVote::Fails
            || zone.removed_at_us != 0
    });
    let mut former: Vec<&ZoneRecord> = all.iter().filter(|zone| !zone.is_placed).collect();
    former.sort_by_key(|zone| zone.worked_at_us);
    let surplus = former.len().saturating_sub(FORMER_ZONES_MAX);
    let gone: Vec<String> = former[..surplus].iter().map(|zone| zone.name.clone()).collect();
    all.retain(|zone| !gone.contains(&zone.name));
}

/// Corrects the standing of each assignment. Returns whether any has changed.
fn update(state: &mut State, check: &str) -> bool {
    let Some(record) = state.checks.get(check) else { return false };
    let changed = learning::new_standings(state, record);
    for (id, new) in changed.iter().copied() {
        let Some(a) = state.assignments.get(&number_key(id)) else { continue };
        let voter = pair_key(check, &a.prober);
        if [a.standing(), new].contains(&Standing::Excluded) {
            // Ledgers plan no runs for an excluded assignment.
            ledger::materialize_check(state, check);
        }
        if new == Standing::Untried {
            // These bad runs counted only while the check had worked nowhere.
            state.voters.remove(&voter);
        }
        assign::update(state, id, |a| a.set_standing(new));
    }
    !changed.is_empty()
}
