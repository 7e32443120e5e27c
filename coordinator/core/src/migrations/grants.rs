//! Keeps the uses of secrets that were stored before command version 8, as grants (rule R22).

use probity_proto::secret_uses::source_digest;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::{GrantRecord, ProbeSpec};

use crate::cluster::secret_uses::{grant_for, needed_grants};
use crate::state::State;
use crate::table::path_key;

/// Gives each namespace its stored uses, and notes the source of each discovery.
pub(super) fn keep_stored_uses(state: &mut State) {
    let mut kept = Vec::new();
    let mut sources = Vec::new();
    for resource in state.resources.iter() {
        kept.extend(
            needed_grants(resource).into_iter().map(|one| grant_for(&resource.namespace, one)),
        );
        if let Some(Spec::Probe(ProbeSpec { discovery: Some(discovery), .. })) = &resource.spec {
            sources
                .push((path_key([&resource.namespace, &resource.name]), source_digest(discovery)));
        }
    }
    for grant in kept {
        let at_us = state.now();
        state.put_grant(GrantRecord { is_kept: true, at_us, ..grant });
    }
    for (key, source) in sources {
        if let Some(record) = state.discoveries.get_mut(&key) {
            if record.held_since_us != 0 {
                record.held_source = source.clone();
            }
            record.source = source;
        }
    }
    state.meta_mut().grant_revision += 1;
}
