//! The budget by which a schedule starts a game day: its worse bound, and never an unknown one.

use probity_core::gameday::launch::describe;
use probity_proto::v1::expectation::Expect;

use super::*;
use crate::common::game_day::{plan, step};

/// Lets a schedule that watches the SLO `web` become due, and returns the result.
fn launch(world: &mut World, budget_left_ppm: u32) -> String {
    let start_within_us = 600 * S as u64;
    let schedule =
        Some(ScenarioSchedule { budget_left_ppm, start_within_us, ..Default::default() });
    let scenario = ScenarioSpec { schedule, ..Default::default() };
    world.put(vec![resource("Scenario", "outage", Spec::Scenario(scenario))]);
    let due_at_us = world.time_us;
    let first = AdvanceSchedule {
        namespace: "default".to_owned(),
        scenario: "outage".to_owned(),
        generation: 1,
        next_at_us: due_at_us,
        ..AdvanceSchedule::default()
    };
    world.apply(Op::AdvanceSchedule(first.clone()));
    let costs = Expect::Budget(BudgetExpectation { slo: "web".to_owned(), at_most_ppm: 1 });
    let due = AdvanceSchedule {
        due_at_us,
        next_at_us: due_at_us + HOUR,
        plan: Some(plan(vec![step("outage", "api", 5)], vec![costs])),
        ..first
    };
    world.apply(Op::AdvanceSchedule(due));
    let record = world.state.scenarios.get("default/outage").expect("a record");
    describe(record.attempts.last().expect("an attempt"))
}

/// An SLO on runs, whose window of a day begins at half past an hour. Ten runs of that hour have
/// failed after this time, which is about 70 % of the budget.
fn outage_in_the_first_hour(version: u32) -> World {
    let mut world = World::at_version(version);
    world.pass(floor(world.time_us, HOUR) + HOUR - world.time_us);
    world.join("p0", "eu");
    world.put(vec![probe("site", MINUTE), crate::common::slo("web", "site", 0)]);
    for minute in 0..24 * 60 + 30 {
        world.pass(MINUTE);
        let reason = if (40..50).contains(&minute) { Reason::ConnectRefused } else { Reason::Good };
        world.report("default/site", "p0", reason);
    }
    world
}

#[test]
fn worst_case_of_runs_counts_the_hour_in_which_the_window_begins() {
    let world = outage_in_the_first_hour(probity_core::COMMAND_VERSION);

    let spent = slo::budget_spent_at_most(&world.state, "default", "web").expect("a budget");

    assert_eq!(slo::budget_spent_ppm(&world.state, "default", "web"), Some(0));
    assert!((600_000..800_000).contains(&spent.ppm), "{spent:?}");
    assert!(spent.is_estimated);
}

#[test]
fn forecast_starts_from_the_worse_bound() {
    let mut world = outage_in_the_first_hour(probity_core::COMMAND_VERSION);
    let mut fail_for = |minutes: u32| {
        for _ in 0..minutes {
            world.pass(MINUTE);
            world.report("default/site", "p0", Reason::ConnectRefused);
        }
        slo::budget_gone_at_us(&world.state, "default", "web").map(|at_us| at_us - world.time_us)
    };

    // The budget is 14.4 minutes, of which the first hour may have spent 10.
    let left_us = fail_for(3).expect("a forecast");

    assert!(left_us < 3 * MINUTE, "{left_us}");
    assert_eq!(fail_for(3), None, "the budget may be spent");
}

#[test]
fn schedule_decides_by_the_worse_bound_from_command_version_8() {
    for (version, is_skipped) in [(7, false), (8, true)] {
        let mut world = outage_in_the_first_hour(version);

        let result = launch(&mut world, 500_000);

        assert_eq!(result.contains("had at least"), is_skipped, "{version}: {result}");
    }
}

#[test]
fn unknown_budget_skips_a_schedule_that_needs_any() {
    let cases = [(8, 250_000, true), (8, 0, false), (7, 250_000, false)];
    for (version, needed_ppm, is_skipped) in cases {
        let mut world = World::at_version(version);
        world.put(vec![data_source(), named("web", spec())]);

        let result = launch(&mut world, needed_ppm);

        assert_eq!(result.contains("SLO web was unknown"), is_skipped, "{version}: {result}");
    }
}

#[test]
fn known_budget_does_not_skip_a_schedule() {
    let mut world = healthy_world(spec());

    let result = launch(&mut world, 250_000);

    assert!(!result.contains("budget"), "{result}");
}
