//! Defines which probers run a probe, and how their results are combined.

use std::collections::BTreeMap;

use probity_proto::v1::*;
use probity_proto::zone::{self, ZONES_MAX};

use crate::define::shape::Shape;
use crate::define::*;
use crate::read::int_in;

/// Limit for the probers of one check.
const COUNT_MAX: u32 = 1_000;
/// Each check stores the names of its zones.
const ZONE_BYTES_MAX: usize = 1_024;

fields! {
    pub(super) struct PlacementFields {
        /// Selects the suitable probers. Without it, all probers are suitable.
        selector: Option<Selector> = selector(),
        /// The zones that run the probe: their names, or all. The probe runs on one prober in each
        /// zone, and on additional hosts until it has three probers. A listed zone counts for the
        /// verdict even if the probe has never succeeded there.
        zones: Vec<String> = list_of(1..=ZONES_MAX, "zones", text_like("frankfurt")),
        /// How many probers run the probe: a number, or all. Without count and zones, a probe that
        /// is not safe to repeat, such as a POST, runs on at most three probers.
        count: (bool, u32) = count().by_default("one in each zone, filled up to 3"),
        /// A prober label. The chosen probers are spread over as many of its values as possible.
        spread_by: String = text().by_default("zone"),
    }
}

fields! {
    struct SelectorFields {
        /// Labels that a prober must have.
        match_labels: BTreeMap<String, String> = text_map(),
        _match_expressions: () = unsupported(),
    }
}

pub(super) fn selector() -> Type<Selector> {
    object(|f: SelectorFields, _| Selector { match_labels: f.match_labels })
}

/// Whether all probers run the probe, and otherwise how many.
fn count() -> Type<(bool, u32)> {
    let all = Shape::Words(vec!["all"]);
    let shape = Shape::Either(Box::new(all), Box::new(Shape::Integer(1..=COUNT_MAX)));
    scalar(shape, |text| match int_in(&(1..=COUNT_MAX.into()), text) {
        Ok(count) => Ok((false, count as u32)),
        Err(_) if text == "all" => Ok((true, 0)),
        Err(_) => Err(format!("invalid count {text:?}: expected 1 to {COUNT_MAX}, or all")),
    })
}

pub(super) fn placement(f: PlacementFields, errors: &mut ValidationErrors) -> Placement {
    let PlacementFields { here, selector, mut zones, count: (all, count), spread_by } = f;
    let all_zones = zones == ["all"];
    if all_zones {
        zones.clear();
    }
    let placement =
        Placement { selector, all, count, spread_by, all_zones, zones, ..Placement::default() };
    if let Some((message, hint)) = contradiction(&placement) {
        here.reject(errors, "zones", message, hint);
    } else if let Some(name) = placement.zones.iter().find(|name| !zone::is_valid_name(name)) {
        // A prober's own configuration can still have such a label.
        let (path, place) = here.at().locate("zones");
        let message = format!("`probity invite` rejects the zone {name:?}");
        errors.warn(&path, place, &message, zone::NAME_HINT);
    }
    placement
}

/// The first error in `zones`, with its hint.
fn contradiction(placement: &Placement) -> Option<(String, &'static str)> {
    let Placement { zones, all_zones, .. } = placement;
    if *all_zones && (placement.all || placement.count > 0) {
        let hint = "remove count to run in each zone, or zones to run on that many probers";
        return Some(("zones: all cannot have a count".to_owned(), hint));
    }
    let selects_zone = placement.selector.iter().any(|s| s.match_labels.contains_key(zone::LABEL));
    if selects_zone && (*all_zones || !zones.is_empty()) {
        let hint = "remove the label zone from the selector";
        return Some(("both zones and the selector choose the zone".to_owned(), hint));
    }
    zones.iter().enumerate().find_map(|(i, name)| {
        if name == "all" {
            Some(("all cannot stand beside other zones".to_owned(), "write all, or only names"))
        } else if name.len() > ZONE_BYTES_MAX {
            Some(("the name of a zone is too long".to_owned(), zone::NAME_HINT))
        } else if name.trim().is_empty() {
            Some((format!("invalid zone {name:?}"), "expected a list such as [office, frankfurt]"))
        } else if zones[..i].contains(name) {
            Some((format!("the zone {name:?} is listed twice"), "remove one of them"))
        } else {
            None
        }
    })
}

fields! {
    pub(super) struct VerdictFields {
        /// How many probers must report the check as down. If it is set, the verdict counts probers
        /// instead of zones.
        quorum: u32 =
            int(1..=100).by_default("two zones, or half of them; in a single zone, 2 probers"),
        /// Consecutive bad runs after which a prober reports the check as down.
        down_after: u32 = int(1..=100).or("2"),
        /// Consecutive good runs after which a prober reports the check as up.
        recover_after: u32 = int(1..=100).or("2"),
    }
}

/// The quorum is 0 if it is not given. [`with_quorum`] completes it.
pub(super) fn verdict(f: VerdictFields, _: &mut ValidationErrors) -> VerdictRule {
    VerdictRule { quorum: f.quorum, down_after: f.down_after, recover_after: f.recover_after }
}

/// Completes and checks the quorum of a probe that runs on `count` probers.
pub(super) fn with_quorum(
    rule: VerdictRule,
    count: u32,
    probe: &Here,
    errors: &mut ValidationErrors,
) -> VerdictRule {
    let usual = if count == 1 { 1 } else { 2 };
    let quorum = if rule.quorum == 0 { usual } else { rule.quorum };
    if count > 0 && quorum > count {
        let message = format!("a quorum of {quorum} of {count} probers can never be reached");
        let hint = format!("at most placement.count, {count}");
        probe.reject(errors, "verdict.quorum", message, hint);
    }
    VerdictRule { quorum, ..rule }
}
