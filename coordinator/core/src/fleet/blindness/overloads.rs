//! Keeps a check in its blind alerts for as long as an overload lasts.
//!
//! In a queue that is too long, checks take turns. Each is blind until its next turn, so its alert
//! would fire and resolve again and again. Its results count as usual meanwhile.

use probity_proto::v1::*;

use crate::alerting::built_in::blind;
use crate::checks::{assign, recency};
use crate::pair_key;
use crate::state::State;

/// Takes over the alerts of a check that is not blind any more, or ends them when that is due.
pub(super) fn on_sight(state: &mut State, check: &str) {
    let Some(record) = state.checks.get(check) else { return };
    let now = recency::now(state);
    let until_us = recency::expiry_us(record, now);
    if let Some(known) = state.blind_checks.get_mut(check) {
        if known.reason() == Reason::Overloaded && !known.alerts.is_empty() {
            let alerts = std::mem::take(&mut known.alerts);
            let blind = Some(BlindCheckRecord { alerts, ..known.clone() });
            state.overloaded_checks.put(OverloadedCheckRecord { blind, until_us });
        }
    } else if let Some(known) = state.overloaded_checks.get(check).cloned() {
        if is_overloaded(state, check) {
            state.overloaded_checks.put(OverloadedCheckRecord { until_us, ..known });
        } else if known.until_us <= now {
            forget(state, check);
        }
    }
}

/// Gives a check that is blind again its alerts back. Another cause is news, and ends them.
pub(super) fn on_blindness(state: &mut State, found: &mut BlindCheckRecord) {
    if found.reason() != Reason::Overloaded {
        forget(state, &found.check);
    } else if let Some(known) = take(state, &found.check) {
        found.alerts = known.alerts;
    }
}

pub(super) fn forget(state: &mut State, check: &str) {
    if let Some(known) = take(state, check) {
        blind::leave(state, &known);
    }
}

fn take(state: &mut State, check: &str) -> Option<BlindCheckRecord> {
    state.overloaded_checks.remove(check)?.blind
}

fn is_overloaded(state: &State, check: &str) -> bool {
    let open = assign::of_check(state, check).filter(|a| a.until_us == 0);
    let mut voters = open.filter_map(|a| state.voters.get(&pair_key(check, &a.prober)));
    voters.any(|voter| voter.last_reason() == Reason::Overloaded)
}
