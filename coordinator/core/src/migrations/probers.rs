//! Converts the records of the probers of a release up to 0.5.0.
//!
//! These releases did not store when a prober first joined. They also called a prober sick if no
//! host responded to it, or if it disagreed with its zone. Today only a failed self-check does so.

use probity_proto::v1::ProberRecord;

use crate::fleet::prober_health::update_sickness;
use crate::state::{State, invited};

/// Lets each prober vote again whose self-check passes.
pub(super) fn end_suspicions(state: &mut State) {
    let is_suspected = |p: &&ProberRecord| p.lonely || p.unanswered;
    for prober in Vec::from_iter(state.probers.iter().filter(is_suspected).cloned()) {
        let lonely_changed_at_us = state.now();
        let prober = ProberRecord { unanswered: false, lonely_changed_at_us, ..prober };
        update_sickness(state, prober, 0, String::new());
    }
}

/// Dates the known probers. An installation's own probers are older than the invited ones.
pub(super) fn date_joins(state: &mut State) {
    for prober in Vec::from_iter(state.probers.iter().filter(|p| p.joined_at_us == 0).cloned()) {
        let joined_at_us = state.now() - i64::from(invited::terms(state, &prober.name).is_none());
        state.put_prober(ProberRecord { joined_at_us, ..prober });
    }
}
