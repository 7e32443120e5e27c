//! Records the probers whose name two processes use, and keeps a ticket open for each.
//!
//! Only the leader sees the streams. It commits when a copy appears, takes over, or is gone.

use probity_proto::v1::ProberCopy;
use probity_proto::v1::alert_evidence::Problem;

use crate::alerting::built_in::{self, BuiltInAlert};
use crate::state::State;

/// Further copies are refused too, but get no ticket.
const COPIES_MAX: usize = 100;
/// A restart of a proxy cuts both processes off. The copy must not win the race that follows.
const AWAITED_US: i64 = 20 * 1_000_000;

/// The known copy of a prober.
pub fn find<'s>(state: &'s State, prober: &str) -> Option<&'s ProberCopy> {
    state.meta().prober_copies.iter().find(|copy| copy.prober == prober)
}

/// The only host that may connect as `prober`, if the prober has a copy, and is alive or has only
/// just fallen silent.
pub fn keeper(state: &State, prober: &str, now_us: i64) -> Option<String> {
    let record =
        state.probers.get(prober).filter(|p| p.alive || now_us - p.since_us < AWAITED_US)?;
    find(state, &record.name).map(|copy| copy.working.clone())
}

/// Whether a copy of `prober` would be new, and can be recorded.
pub fn can_add(state: &State, prober: &str) -> bool {
    state.meta().prober_copies.len() < COPIES_MAX && find(state, prober).is_none()
}

pub(crate) fn record(state: &mut State, copy: &ProberCopy) {
    let alert = BuiltInAlert::ProberCopied { prober: &copy.prober };
    state.meta_mut().prober_copies.retain(|known| known.prober != copy.prober);
    if copy.refused.is_empty() {
        built_in::resolve(state, alert);
    } else if can_add(state, &copy.prober) {
        state.meta_mut().prober_copies.push(copy.clone());
        built_in::open(state, alert, Problem::ProberCopy(copy.clone()));
    }
}
