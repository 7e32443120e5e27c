//! Tells whether a prober has followed the same history as this state.
//!
//! Probers know the cluster by an id, and drop their assignments, rows and fence when it changes.
//! A cluster that continues from an old copy of its data adds a time to that id. So probers of
//! each release start afresh, and no rule about fences needs an exception.

use probity_proto::v1::ProberHello;

use crate::state::State;

/// The id by which probers know the cluster.
pub fn id(state: &State) -> String {
    let meta = state.meta();
    match meta.fresh_start_us {
        0 => meta.cluster_id.clone(),
        at_us => format!("{}+{at_us:020}", meta.cluster_id),
    }
}

/// Whether a prober has last worked under another id.
pub(crate) fn is_of_other_history(state: &State, hello: &ProberHello) -> bool {
    !hello.cluster_id.is_empty() && hello.cluster_id != id(state)
}

/// Whether a prober has seen a commit that this state lacks.
///
/// Call this only while the hello is applied. All that the prober has seen was committed before
/// its hello, so neither a deposed leader nor a slow follower can cause a false answer.
pub(crate) fn is_ahead(state: &State, hello: &ProberHello) -> bool {
    let meta = state.meta();
    let own = id(state);
    if hello.cluster_id != own {
        // The ids of one cluster sort by their times.
        return hello.cluster_id > own
            && hello.cluster_id.starts_with(&format!("{}+", meta.cluster_id));
    }
    let known = state.probers.get(&hello.name).filter(|known| known.spool_id == hello.spool_id);
    hello.fence > meta.fence
        || hello.desired_revision > meta.desired_revision
        || known.is_some_and(|known| hello.acknowledged > known.last_sequence)
}
