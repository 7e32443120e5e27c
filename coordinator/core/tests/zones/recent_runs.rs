//! The latest runs and failing periods of a check and its zones.

use probity_core::COMMAND_VERSION;
use probity_core::checks::recent_runs::{self, Outcome, Run};
use probity_core::history;
use probity_proto::v1::command::Op;
use probity_proto::v1::{LatencySketch, Reason, RunDetail, SetClusterVersion};

use super::places::*;
use crate::common::{S, World};

/// The runs of the first zone.
fn runs(world: &World) -> Vec<Run> {
    let check = world.state.checks.get(SHOP).expect("a check");
    recent_runs::of_zones(&world.state, check)[0].runs.iter().map(|(_, run)| *run).collect()
}

/// The periods of the check, and then those of each zone.
fn periods(world: &World) -> Vec<Vec<std::ops::Range<i64>>> {
    let check = world.state.checks.get(SHOP).expect("a check");
    let zones = recent_runs::of_zones(&world.state, check).into_iter();
    let down = history::down_times(&world.state, check);
    let mut all = vec![down.check];
    all.extend(zones.map(|zone| down.zones.get(zone.zone).cloned().unwrap_or_default()));
    all
}

#[test]
fn outage_that_is_longer_than_the_series_keeps_its_start_and_end() {
    let mut places = Places::healthy(&["fra", "sin"], shop());
    let first_us = |world: &World, outcome: Outcome| {
        runs(world).into_iter().find(|run| run.outcome == outcome).map(|run| run.at_us)
    };
    places.fail(&["fra"]);
    places.run(60);
    let start_us = first_us(&places.world, Outcome::Bad).expect("a bad run");
    places.run(600);
    let open = start_us..i64::MAX;
    assert_eq!(periods(&places.world), [vec![open.clone()], vec![open], vec![]]);

    places.fail(&[]);
    places.run(60);

    let ended = start_us..first_us(&places.world, Outcome::Good).expect("a good run");
    assert_eq!(periods(&places.world), [vec![ended.clone()], vec![ended], vec![]]);
    assert_eq!(runs(&places.world).len(), 60);
}

#[test]
fn run_without_details_gets_the_median_duration_of_its_row() {
    let mut world = Places::healthy(&["fra"], shop()).world;
    world.pass(30 * S);
    let a = world.open(SHOP, "fra").expect("an assignment");
    let mut row = world.next_row("fra", a.id, a.next_n, &[(3, Reason::Good)]);
    row.latency = Some(LatencySketch { index: vec![16 * 10, 16 * 13], count: vec![2, 1] });
    row.details = vec![RunDetail { n: a.next_n + 2, duration_us: 8_200, ..RunDetail::default() }];

    world.rows(vec![row]);

    let latest = runs(&world).into_iter().rev().take(3);
    let durations_us: Vec<u64> = latest.filter_map(|run| run.duration_us).collect();
    assert_eq!(durations_us, [8_704, 1_088, 1_088]);
}

#[test]
fn runs_from_before_the_upgrade_begin_the_series() {
    let mut places = Places::of(World::at_version(5), &["fra"], shop());
    places.run(60);
    let voters = &mut places.world.state.voters;
    for voter in Vec::from_iter(voters.iter().cloned()) {
        voters.put(probity_proto::v1::VoterRecord { series: Vec::new(), ..voter });
    }
    let before = runs(&places.world);
    assert!(before.len() > 3, "{before:?}");

    places.world.apply(Op::SetClusterVersion(SetClusterVersion { version: COMMAND_VERSION }));
    places.run(20);

    assert_eq!(runs(&places.world)[..before.len()], before);
    assert!(places.world.state.voters.iter().all(|voter| !voter.series.is_empty()));
}
