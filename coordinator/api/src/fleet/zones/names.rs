//! Names zones for people.
//!
//! The probers of `up` have three labels, but vote as one zone. Fields that hold a label keep it,
//! and the API adds the voting zone as `pool`.

use std::collections::BTreeMap;

use probity_core::checks::zones::view::{Condition, ZoneView};
use probity_core::{State, history};
use probity_proto::v1::{CheckRecord, ProberRecord};
use probity_proto::zone;

pub(crate) fn label(prober: &ProberRecord) -> &str {
    prober.labels.get(zone::LABEL).map_or("", String::as_str)
}

/// The zone of a prober, if that is not its label.
pub(crate) fn pool(prober: &ProberRecord) -> Option<String> {
    Some(zone::of(prober)).filter(|zone| *zone != label(prober)).map(str::to_owned)
}

/// The zone behind each label that only the probers of `up` have.
pub fn pools_by_label(state: &State) -> BTreeMap<String, String> {
    let pooled = state.probers.iter().filter_map(|p| pool(p).map(|z| (label(p).to_owned(), z)));
    let mut all: BTreeMap<String, String> = pooled.collect();
    all.retain(|name, pool| state.probers.iter().all(|p| label(p) != name || zone::of(p) == pool));
    all
}

/// The zones of a broken path, if the labels of its failing `probers` would misname them.
pub fn failing_pools(
    state: &State,
    check: &CheckRecord,
    probers: &[String],
) -> Option<Vec<String>> {
    check.zones.as_ref()?;
    probers.iter().find_map(|name| pool(state.probers.get(name)?))?;
    Some(failing(&history::current_zones(state, check)))
}

fn failing(zones: &[ZoneView<'_>]) -> Vec<String> {
    let failing = zones.iter().filter(|zone| zone.counts && zone.condition == Condition::Down);
    failing.map(|zone| zone.zone.to_owned()).collect()
}
