//! The properties that hold in every reachable state of a small fleet, and in random larger ones.

use probity_evaluator::Verdict::{Down, Unknown, Up};
use probity_evaluator::{Fleet, Unit, Vote};

use crate::model::{DOWN, Model, ModelZone, Prober, Setting, State, UP};

/// Gets the state before and after an evaluation.
type Property = fn(&Model, &State, &State) -> bool;
type Bug = fn(&mut Fleet);

const PROPERTIES: [(&str, Property); 5] = [
    ("deadline", lasting_failure_is_reported),
    ("absence", absent_zone_is_like_no_zone),
    ("names", order_does_not_matter),
    ("claims", no_claim_lacks_runs),
    ("explanation", explanation_predicts_the_verdict),
];

fn has_only(zone: &ModelZone, vote: Vote) -> bool {
    zone.votes().next().is_some() && zone.votes().all(|own| own == vote)
}

/// `histories.rs` shows that each prober of a failing zone votes "down" after `downAfter` runs.
/// Whatever happened before, the zone then fails immediately, and so does the check.
fn lasting_failure_is_reported(model: &Model, _: &State, after: &State) -> bool {
    let failing = || after.zones.iter().filter(|zone| has_only(zone, Vote::Cast(Down)));
    let zones = failing().count();
    let present = after.zones.iter().filter(|zone| zone.is_present()).count();
    let is_enough = match model.setting {
        Setting::Default => zones >= 2 || 2 * zones >= present,
        Setting::AcceptsOneZone => zones >= 2,
        Setting::Quorum(quorum) => failing().flat_map(ModelZone::votes).count() >= quorum,
    };
    let must_page = zones > 0 && (is_enough || zones == present);
    failing().all(|zone| zone.state == Down) && (after.verdict == Down || !must_page)
}

fn absent_zone_is_like_no_zone(model: &Model, before: &State, after: &State) -> bool {
    let mut without = before.clone();
    without.zones.retain(|zone| zone.is_present() || zone.state == Down);
    model.evaluate(without).verdict == after.verdict
}

/// The core sorts zones by name, so a new name is a new order. Three zones have 48 orders.
fn order_does_not_matter(model: &Model, before: &State, after: &State) -> bool {
    let reordered = |state: &State, order: usize| {
        let mut zones = state.zones.clone();
        for (place, zone) in zones.iter_mut().enumerate() {
            zone.probers.rotate_left((order >> place) & 1);
        }
        if order & 8 != 0 {
            zones.reverse();
        }
        zones.rotate_left(order / 16 % state.zones.len());
        State { zones, verdict: state.verdict }
    };
    (1..48).all(|order| model.evaluate(reordered(before, order)) == reordered(after, order))
}

/// A zone starts and stops failing only by the votes of its own probers. A check goes down only
/// with a failure, and recovers only with a success.
fn no_claim_lacks_runs(_: &Model, before: &State, after: &State) -> bool {
    let zones_hold = before.zones.iter().zip(&after.zones).all(|(old, new)| match new.state {
        Down => old.state == Down || new.probers.contains(&DOWN),
        Up => old.state == Up || new.probers.contains(&UP),
        Unknown => old.state != Down,
    });
    let mut zones = after.zones.iter();
    let check_holds = match after.verdict {
        Down => zones.any(|zone| zone.state == Down || zone.probers.contains(&DOWN)),
        Up => zones.any(|zone| zone.probers.contains(&UP)),
        Unknown => true,
    };
    zones_hold && (check_holds || after.verdict == before.verdict)
}

/// Once all probers have a vote, the numbers alone give the verdict.
fn explanation_predicts_the_verdict(model: &Model, _: &State, after: &State) -> bool {
    let is_settled = |zone: &ModelZone| {
        zone.probers.iter().all(|prober| [UP, DOWN, Prober::Absent].contains(prober))
            && (zone.is_present() || zone.state != Down)
    };
    if !after.zones.iter().all(is_settled) {
        return true;
    }
    let (fleet, votes) = model.input(after);
    let explanation = fleet.explain(&votes);
    (explanation.failing >= explanation.needed) == (after.verdict == Down)
}

/// The name of a property, and the states before and after the evaluation that breaks it.
type Counterexample<'a> = (&'a str, State, State);

fn check_state<'a>(
    model: &Model,
    before: &State,
    properties: &[(&'a str, Property)],
) -> Result<(), Counterexample<'a>> {
    let after = model.evaluate(before.clone());
    match properties.iter().find(|(_, holds)| !holds(model, before, &after)) {
        Some((name, _)) => Err((*name, before.clone(), after)),
        None => Ok(()),
    }
}

/// Returns the number of states.
fn check<'a>(
    model: &Model,
    zones: usize,
    properties: &[(&'a str, Property)],
) -> Result<usize, Counterexample<'a>> {
    model.explore(zones, |before| check_state(model, before, properties))
}

fn settings() -> impl Iterator<Item = Setting> {
    [Setting::Default, Setting::AcceptsOneZone].into_iter().chain([1, 2, 3].map(Setting::Quorum))
}

#[test]
fn properties_hold_in_random_larger_fleets() {
    for setting in settings() {
        let model = Model { setting, bug: |_| {} };
        for seed in 0..30 {
            let zones = [4, 5, 6, 9, 16][seed as usize % 5];

            let result = model.walk(zones, seed, |state| check_state(&model, state, &PROPERTIES));

            assert_eq!(result, Ok(()), "{setting:?}, seed {seed}");
        }
    }
}

#[test]
fn properties_hold_in_every_reachable_state() {
    let mut states = 0;
    for setting in settings() {
        for zones in 1..=3 {
            match check(&Model { setting, bug: |_| {} }, zones, &PROPERTIES) {
                Ok(reached) => states += reached,
                Err((name, before, after)) => panic!("{name}, {setting:?}:\n{before:?}\n{after:?}"),
            }
        }
    }
    println!("{states} states");
    assert!(states > 100_000, "only {states} states were reached");
}

#[test]
fn reintroduced_bugs_are_found() {
    let forget_lost_zones: Bug = |fleet| {
        for zone in fleet.zones.iter_mut().filter(|zone| !zone.is_present) {
            zone.state = Unknown;
        }
    };
    let count_absent_zones: Bug = |fleet| {
        for zone in fleet.zones.iter_mut().filter(|zone| zone.is_absent()) {
            zone.is_present = true;
        }
    };
    let bugs: [(&str, Bug, &str); 5] = [
        ("an absent zone counts", count_absent_zones, "absence"),
        ("an absent zone costs a page", count_absent_zones, "deadline"),
        ("probers are counted, and not zones", |fleet| fleet.unit = Unit::Probers, "deadline"),
        ("the first zone cannot page", |fleet| fleet.zones[0].is_muted = true, "names"),
        ("the loss of a zone ends its failure", forget_lost_zones, "claims"),
    ];
    for (what, bug, expected) in bugs {
        let property = Vec::from_iter(PROPERTIES.into_iter().filter(|(name, _)| *name == expected));
        let result = check(&Model { setting: Setting::Default, bug }, 3, &property);
        assert!(result.is_err(), "the property {expected} does not notice that {what}");
    }
}
