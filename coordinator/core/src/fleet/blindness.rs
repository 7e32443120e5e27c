//! Finds the blind checks, and pages about them (rule R15). A check is blind if all its probers are
//! silent or sick: an outage of its target would alert nobody.
//!
//! Each namespace with blind checks has one record and one timer, so 1,000 blind checks make one
//! page. While the page fires, the leader sends no heartbeats to dead man's switches.
//!
//! A check that no known prober suits is a mistake in its probe, which `apply` and `status` report.
//! It does not become blind, so a misspelt selector cannot stop the heartbeats of the cluster.

use probity_proto::bugs::{self, Bug};
use probity_proto::v1::alert_evidence::Problem;
use probity_proto::v1::*;

use super::placement;
use crate::alerting::evidence;
use crate::alerting::tickets::{self, Ticket};
use crate::checks::{assign, verdict};
use crate::maintenance;
use crate::state::{Rule, State};

/// How long a namespace must have blind checks before the page fires. A restart or an upgrade of a
/// prober takes less time.
const PAGE_AFTER_US: i64 = 60 * 1_000_000;
/// The time that probers get to find a new leader. They could not connect while there was none.
const RECONNECT_US: i64 = 30 * 1_000_000;

/// Whether no working prober runs `check`.
pub fn is_blind(state: &State, check: &str) -> bool {
    state.blind_checks.get(check).is_some()
}

/// Returns the namespaces whose checks have been blind for so long that the page fires.
pub fn paged(state: &State) -> impl Iterator<Item = &BlindnessRecord> {
    state.blindness.iter().filter(|blindness| !blindness.paged_in.is_empty())
}

/// Decides again whether a check is blind. Call this after a change of its assignments, or of the
/// health of its probers.
pub(crate) fn update(state: &mut State, check: &str) {
    let Some(record) = state.checks.get(check).filter(|_| state.follows(Rule::BlindWithoutProbers))
    else {
        return;
    };
    match (is_blind(state, check), lacks_probers(state, record)) {
        (false, true) => add(state, check, record.namespace.clone()),
        (true, false) => forget(state, check),
        (true, true) | (false, false) => {}
    }
}

/// Decides again for the checks of a prober that has come back.
pub(crate) fn on_return(state: &mut State, prober: &str) {
    if state.blind_checks.is_empty() {
        return;
    }
    let checks: Vec<String> = assign::of_prober(state, prober).map(|a| a.check.clone()).collect();
    checks.iter().for_each(|check| update(state, check));
}

fn lacks_probers(state: &State, check: &CheckRecord) -> bool {
    let mut open = assign::of_check(state, &check.check).filter(|a| a.until_us == 0).peekable();
    if open.peek().is_some() {
        return !open.any(|a| verdict::is_trusted(state, &a.prober))
            && !bugs::is_active(Bug::SilentProberRunsChecks);
    }
    if maintenance::pause_of(state, &check.namespace, &check.probe).is_some() {
        return false;
    }
    // The removal of its dead probers does not end the blindness of a check.
    let is_placeable = |wanted| placement::explain_unplaceable(state, wanted).is_none();
    is_blind(state, &check.check) || check.placement.as_ref().is_some_and(is_placeable)
}

fn add(state: &mut State, check: &str, namespace: String) {
    state.blind_checks.put(BlindCheckRecord { check: check.to_owned() });
    if let Some(blindness) = state.blindness.get_mut(&namespace) {
        blindness.checks += 1;
        return;
    }
    let since_us = state.now();
    state.blindness.put(BlindnessRecord {
        namespace,
        checks: 1,
        since_us,
        page_at_us: since_us.saturating_add(PAGE_AFTER_US),
        paged_in: String::new(),
    });
}

/// Records that a check is not blind any more. Call this before the check is removed.
pub(crate) fn forget(state: &mut State, check: &str) {
    if state.blind_checks.remove(check).is_none() {
        return;
    }
    let Some(namespace) = state.checks.get(check).map(|c| c.namespace.clone()) else { return };
    let Some(blindness) = state.blindness.get_mut(&namespace) else { return };
    blindness.checks = blindness.checks.saturating_sub(1);
    if blindness.checks > 0 {
        return;
    }
    let paged_in = std::mem::take(&mut blindness.paged_in);
    state.blindness.remove(&namespace);
    if !paged_in.is_empty() && paged(state).all(|other| other.paged_in != paged_in) {
        tickets::resolve(state, Ticket::Blind { namespace: &paged_in });
    }
}

fn waiting(state: &State) -> impl Iterator<Item = &BlindnessRecord> {
    state.blindness.iter().filter(|blindness| blindness.paged_in.is_empty())
}

/// Delays the pages that have not fired, so that the probers can connect to the new leader first.
pub(crate) fn on_new_leader(state: &mut State) {
    let earliest = state.now().saturating_add(RECONNECT_US);
    let early = waiting(state).filter(|blindness| blindness.page_at_us < earliest);
    for blindness in early.cloned().collect::<Vec<_>>() {
        state.blindness.put(BlindnessRecord { page_at_us: earliest, ..blindness });
    }
}

/// Returns the time at which the next page fires.
pub(crate) fn next_deadline(state: &State) -> Option<i64> {
    waiting(state).map(|blindness| blindness.page_at_us).min()
}

/// Fires the pages that are due.
pub(crate) fn page_due(state: &mut State) {
    let now = state.now();
    let due = waiting(state).filter(|blindness| blindness.page_at_us <= now);
    let mut namespaces = Vec::new();
    for blindness in due.cloned().collect::<Vec<_>>() {
        let namespace = &blindness.namespace;
        let paged_in = tickets::namespace_to_page(state, Ticket::Blind { namespace }, namespace);
        namespaces.push(paged_in.to_owned());
        state.blindness.put(BlindnessRecord { paged_in: paged_in.to_owned(), ..blindness.clone() });
    }
    for namespace in &namespaces {
        let problem = Problem::Blind(evidence::of_blindness(state, namespace));
        tickets::open(state, Ticket::Blind { namespace }, problem);
    }
}
