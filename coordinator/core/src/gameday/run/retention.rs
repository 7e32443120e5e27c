//! Removes old game days. A scenario that runs often must not push out the results of the others.
//! The namespace with the most results loses first.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use probity_proto::v1::*;

use crate::gameday::faults;
use crate::gameday::measure::lanes;
use crate::gameday::record::key;
use crate::state::{State, shares};

/// How many game days are usually kept.
const KEPT: usize = 100;
/// A scenario keeps this many even beyond that number.
const OF_SCENARIO: usize = 5;
/// Beyond this number, the scenarios with the most results lose their oldest too.
const KEPT_MAX: usize = 500;

/// Removes the ended game days that exceed the limits, with their faults.
pub(in crate::gameday) fn trim(state: &mut State) {
    let ended = state.game_days.iter().filter(|day| day.phase() == GameDayPhase::Ended);
    let mut ended = Vec::from_iter(ended);
    ended.sort_by_key(|day| day.ended_at_us);
    let mut counts = BTreeMap::new();
    let mut ranked = Vec::new();
    for day in ended.into_iter().rev() {
        let count =
            counts.entry(day.plan.as_ref().map(|p| (&p.namespace, &p.scenario))).or_insert(0);
        let namespace = day.plan.as_ref().map_or("", |plan| plan.namespace.as_str());
        ranked.push((Reverse(*count), day.ended_at_us, key(day), namespace));
        *count += 1;
    }
    ranked.sort();
    let ranked = ranked.into_iter().map(|(Reverse(newer), _, old, share)| (share, (newer, old)));
    for (newer, old) in shares::surplus(ranked, 0) {
        if state.game_days.len() <= if newer < OF_SCENARIO { KEPT_MAX } else { KEPT } {
            return;
        }
        let faults: Vec<String> = faults::of_game_day(state, &old).map(|f| f.id.clone()).collect();
        for fault in faults {
            state.faults.remove(&fault);
        }
        if let Some(plan) = state.game_days.remove(&old).and_then(|day| day.plan) {
            lanes::remove(state, &plan);
        }
    }
}
