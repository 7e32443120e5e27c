//! Lists the placements of a probe, for the note that no prober runs it.

use std::collections::BTreeSet;

use probity_core::checks;
use probity_proto::lower;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use prost::Message;

/// Returns the distinct placements of a probe's targets. A `Placement` is a rule for choosing
/// probers, and many targets share one. Each placement is paired with `number`, the probe's index
/// in the change.
pub(crate) fn placements((number, resource): (usize, &Resource)) -> Vec<(usize, Placement)> {
    let Some(Spec::Probe(probe)) = &resource.spec else { return Vec::new() };
    let placed = |target: &Target| {
        checks::placement_of(&resource.namespace, probe, &lower::check_spec(probe, target)?, target)
    };
    let targets = probe.targets.iter().filter(|_| lower::push(probe.kind.as_ref()).is_none());
    let distinct: BTreeSet<Vec<u8>> =
        targets.filter_map(|t| placed(t).ok()).map(|p| p.encode_to_vec()).collect();
    let decoded = distinct.iter().filter_map(|p| Placement::decode(p.as_slice()).ok());
    decoded.map(|placement| (number, placement)).collect()
}
