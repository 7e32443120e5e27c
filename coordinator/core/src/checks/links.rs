//! Reads the checks of a mesh as links between zones.
//!
//! A link has one zone that observes it, so its first failure cannot be compared with other zones.
//! A link that fails before it has ever worked may lead to a zone behind NAT. Its runs then count
//! as missed, and it is not blind. From its first good run on, it is a check like any other.

use probity_proto::v1::*;

use super::zones::record;
pub use super::zones::record::{is_unreached_link as has_never_worked, link as of};
use super::{assign, recency};
use crate::state::State;

/// The links of a check's mesh that have worked at some time.
pub(crate) fn proven<'a>(
    state: &'a State,
    check: &'a CheckRecord,
) -> impl Iterator<Item = (&'a MeshLink, &'a CheckRecord)> {
    let all = super::records_of_probe(state, &check.namespace, &check.probe);
    all.filter(|other| record::has_worked(other)).filter_map(|other| Some((of(other)?, other)))
}

/// Whether a link is blind because its zone has lost its probers, or has just got them back, while
/// the mesh has results from other zones. The tickets about these probers report that, so the link
/// needs no alert.
pub(crate) fn lacks_only_own_zone(state: &State, blind: &BlindCheckRecord) -> bool {
    let Some(check) = state.checks.get(&blind.check).filter(|check| of(check).is_some()) else {
        return false;
    };
    let probers =
        assign::of_check(state, &check.check).filter_map(|a| state.probers.get(&a.prober));
    let back_us = probers.map(|prober| prober.since_us.max(prober.sick_until_us)).max();
    let is_just_back = back_us.is_some_and(|at_us| state.now() < recency::expiry_us(check, at_us));
    (blind.cause() == BlindCause::NoProber || is_just_back)
        && proven(state, check).any(|(_, other)| !state.blind_checks.holds(&other.check))
}
