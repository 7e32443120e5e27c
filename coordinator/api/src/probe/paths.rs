//! Converts the network paths of a check for the read API.

use probity_api as wire;
use probity_core::State;
use probity_core::alerting::words::paths::loss_finding;
use probity_core::checks::paths;
use probity_proto::v1::{CheckRecord, PathChange, ProberLook, SecondLook, TracedPath};
use probity_proto::zone;

use crate::read::convert::{time, timestamp};

pub(super) fn of_check(state: &State, check: &CheckRecord) -> Vec<wire::ZonePath> {
    let zones = paths::all(check).map(|(zone, known)| wire::ZonePath {
        zone: zone.to_owned(),
        hops: known.path.as_ref().map(TracedPath::addresses).unwrap_or_default(),
        traced_at: known.path.as_ref().and_then(|path| time(path.at_us)),
        changes: known.changes.iter().rev().filter_map(change).collect(),
        loss_finding: loss_finding(state, check, zone),
    });
    let has_content = |path: &wire::ZonePath| {
        !path.hops.is_empty() || !path.changes.is_empty() || path.loss_finding.is_some()
    };
    zones.filter(has_content).collect()
}

/// Whether a look only counts failed repeats, while the origin of the loss is known.
pub(super) fn supersedes(state: &State, check: &CheckRecord, look: &ProberLook) -> bool {
    let from = state.probers.get(&look.prober).map_or("", zone::of);
    look.look.as_ref().is_some_and(SecondLook::finds_share)
        && paths::present_loss(state, check, from).is_some()
}

fn change(change: &PathChange) -> Option<wire::PathChange> {
    let (before, after) = change.paths()?;
    let at = timestamp(after.at_us);
    Some(wire::PathChange { at, before: before.addresses(), after: after.addresses() })
}
