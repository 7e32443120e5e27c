//! Defines which probers run a probe, and how their results are combined.

use std::collections::BTreeMap;

use probity_proto::v1::*;

use crate::define::shape::Shape;
use crate::define::*;
use crate::read::int_in;

/// Limit for the probers of one check.
const COUNT_MAX: u32 = 1_000;

fields! {
    pub(super) struct PlacementFields {
        /// Selects the suitable probers. Without it, all probers are suitable.
        selector: Option<Selector> =
            object(|f: SelectorFields, _| Selector { match_labels: f.match_labels }),
        /// How many probers run the probe: a number, or all.
        count: (bool, u32) = count().by_default("3, or all if there are fewer"),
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

/// Whether all probers run the probe, and otherwise how many.
fn count() -> Type<(bool, u32)> {
    let all = Shape::Words { words: vec!["all"], earlier: Vec::new() };
    let shape = Shape::Either(Box::new(all), Box::new(Shape::Integer(1..=COUNT_MAX)));
    scalar(shape, |text| match int_in(&(1..=COUNT_MAX.into()), text) {
        Ok(count) => Ok((false, count as u32)),
        Err(_) if text == "all" => Ok((true, 0)),
        Err(_) => Err(format!("invalid count {text:?}: expected 1 to {COUNT_MAX}, or all")),
    })
}

pub(super) fn placement(f: PlacementFields, _: &mut Mistakes) -> Placement {
    let ((all, count), selector, spread_by) = (f.count, f.selector, f.spread_by);
    Placement { selector, all, count, spread_by, ..Placement::default() }
}

fields! {
    pub(super) struct VerdictFields {
        /// How many probers must report the check as down.
        quorum: u32 = int(1..=100).by_default("2 (1 if count is 1)"),
        /// Consecutive bad runs after which a prober reports the check as down.
        down_after: u32 = int(1..=100).or("2"),
        /// Consecutive good runs after which a prober reports the check as up.
        recover_after: u32 = int(1..=100).or("2"),
    }
}

/// The quorum is 0 if it is not given. [`with_quorum`] completes it.
pub(super) fn verdict(f: VerdictFields, _: &mut Mistakes) -> VerdictRule {
    VerdictRule { quorum: f.quorum, down_after: f.down_after, recover_after: f.recover_after }
}

/// Completes and checks the quorum of a probe that runs on `count` probers.
pub(super) fn with_quorum(
    rule: VerdictRule,
    count: u32,
    probe: &Here,
    mistakes: &mut Mistakes,
) -> VerdictRule {
    let usual = if count == 1 { 1 } else { 2 };
    let quorum = if rule.quorum == 0 { usual } else { rule.quorum };
    if count > 0 && quorum > count {
        let message = format!("a quorum of {quorum} of {count} probers can never be reached");
        let hint = format!("at most placement.count, {count}");
        probe.mistake(mistakes, "verdict.quorum", message, hint);
    }
    VerdictRule { quorum, ..rule }
}
