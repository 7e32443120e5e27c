//! Tells whether the zones of the probers are separate places.

use probity_proto::names::HOST_LABEL;
use probity_proto::zone;

use super::{Rule, State};

/// Whether all probers run on one machine, as those of `probity up` do. Their zones then cannot
/// fail separately.
pub fn is_one_host(state: &State) -> bool {
    let mut hosts = state.probers.iter().map(|p| p.labels.get(HOST_LABEL));
    hosts.next().flatten().is_some_and(|first| hosts.all(|host| host == Some(first)))
}

/// Whether the probers stand in several zones, and the cluster follows the rules for that.
pub(crate) fn has_zones(state: &State) -> bool {
    let mut zones = state.probers.iter().map(zone::of);
    state.follows(Rule::Zones) && zones.next().is_some_and(|first| zones.any(|zone| zone != first))
}
