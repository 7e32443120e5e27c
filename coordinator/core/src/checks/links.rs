//! Reads the checks of a mesh as links between zones.
//!
//! A link has one zone that observes it, so its first failure cannot be compared with other zones.
//! A link that fails before it has ever worked may lead to a zone behind NAT. Its runs then count
//! as missed, and it is not blind. From its first good run on, it is a check like any other.

use probity_proto::v1::*;

use super::zones::record;
pub use super::zones::record::{is_unreached_link as has_never_worked, link as of};
use crate::state::State;

/// The links of a check's mesh that have worked at some time.
pub(crate) fn proven<'a>(
    state: &'a State,
    check: &'a CheckRecord,
) -> impl Iterator<Item = (&'a MeshLink, &'a CheckRecord)> {
    let all = super::records_of_probe(state, &check.namespace, &check.probe);
    all.filter(|other| record::has_worked(other)).filter_map(|other| Some((of(other)?, other)))
}

/// Whether a link is blind because its zone has lost its probers, while the mesh has results from
/// other zones. The tickets about these probers report that, so the link needs no alert.
pub(crate) fn lacks_only_own_zone(state: &State, blind: &BlindCheckRecord) -> bool {
    let Some(check) = state.checks.get(&blind.check) else { return false };
    blind.cause() == BlindCause::NoProber
        && of(check).is_some()
        && proven(state, check).any(|(_, other)| !state.blind_checks.holds(&other.check))
}
