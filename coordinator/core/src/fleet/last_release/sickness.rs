//! Makes a prober sick if no host responds to it, and ends such guesses at the upgrade.

use probity_proto::v1::*;

use super::unanswered;
use crate::fleet::prober_health::update_sickness;
use crate::state::State;

/// Decides whether a prober is sick because no host answers it.
pub(crate) fn follow_answers(state: &mut State, name: &str) {
    let Some(prober) = state.probers.get(name).filter(|p| p.alive).cloned() else { return };
    if prober.unanswered {
        if unanswered::has_ended(state, &prober) {
            update_sickness(state, ProberRecord { unanswered: false, ..prober }, 0, String::new());
        }
    } else if let Some(found) = unanswered::find(state, &prober) {
        update_sickness(
            state,
            ProberRecord { unanswered: true, ..prober },
            found.since_us,
            found.to_string(),
        );
    }
}

/// Lets each prober vote again whose self-check passes. Call this under the new rules.
pub(crate) fn migrate(state: &mut State) {
    let suspected = state.probers.iter().filter(|prober| prober.lonely || prober.unanswered);
    for prober in Vec::from_iter(suspected.cloned()) {
        let lonely_changed_at_us = state.now();
        let prober = ProberRecord { unanswered: false, lonely_changed_at_us, ..prober };
        update_sickness(state, prober, 0, String::new());
    }
}
