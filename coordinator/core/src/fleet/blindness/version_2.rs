//! The page about blind checks under command version 2. Each namespace with blind checks has one
//! timer, and only the labels of the page decide who gets it.

use probity_proto::v1::alert_evidence::Problem;
use probity_proto::v1::*;

use crate::alerting::evidence;
use crate::alerting::tickets::{self, Ticket};
use crate::state::{Rule, State};

fn waiting(state: &State) -> impl Iterator<Item = &BlindnessRecord> {
    let has_timers = !state.follows(Rule::BlindWithoutResults);
    state.blindness.iter().filter(move |blindness| has_timers && blindness.paged_in.is_empty())
}

/// Resolves the page in `namespace`, unless it still stands for blind checks.
pub(super) fn resolve(state: &mut State, namespace: &str) {
    if !namespace.is_empty() && state.blindness.iter().all(|other| other.paged_in != namespace) {
        tickets::resolve(state, Ticket::Blind { namespace });
    }
}

/// Delays the pages that have not fired until `earliest`.
pub(super) fn put_off(state: &mut State, earliest: i64) {
    let early = waiting(state).filter(|blindness| blindness.page_at_us < earliest);
    for blindness in early.cloned().collect::<Vec<_>>() {
        state.blindness.put(BlindnessRecord { page_at_us: earliest, ..blindness });
    }
}

/// Returns the time at which the next page fires.
pub(super) fn next_deadline(state: &State) -> Option<i64> {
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
