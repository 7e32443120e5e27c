//! The last release has not stored when a prober first joined.

use probity_proto::v1::ProberRecord;

use crate::state::{State, invited};

/// Dates the known probers. An installation's own probers are older than the invited ones.
pub(crate) fn migrate(state: &mut State) {
    for prober in Vec::from_iter(state.probers.iter().filter(|p| p.joined_at_us == 0).cloned()) {
        let joined_at_us = state.now() - i64::from(invited::terms(state, &prober.name).is_none());
        state.put_prober(ProberRecord { joined_at_us, ..prober });
    }
}
