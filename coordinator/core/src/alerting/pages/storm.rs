//! Limits how often the pages of a storm are planned.
//!
//! A plan reads all rows of its namespace, because any of them can belong to the same page. In a
//! storm, alerts arrive with each command. So a large namespace is planned in rounds, which delays
//! its messages to people by at most half a second. Programs get each alert without a plan.

use probity_proto::key;

use crate::state::{Rule, State};

/// More episodes are a storm. A quiet cluster keeps half as many.
const EPISODES_MAX: usize = 1_000;
const ROUND_US: i64 = 500_000;

/// Whether the cluster has so many episodes that no command should read all of them.
pub(crate) fn is_in_cluster(state: &State) -> bool {
    state.follows(Rule::OnlyWhatChanged) && state.episodes.len() > EPISODES_MAX
}

/// Like [`is_in_cluster`], for one namespace.
pub(crate) fn is_in_namespace(state: &State, namespace: &str) -> bool {
    is_in_cluster(state)
        && state.episodes.prefix(&key::prefix(&[namespace])).nth(EPISODES_MAX).is_some()
}

/// The earliest time for a new timer. Each timer plans all namespaces.
pub(crate) fn next_round_us(state: &State) -> i64 {
    state.now() + if is_in_cluster(state) { ROUND_US } else { 0 }
}
