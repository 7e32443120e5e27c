//! `readyWithin`, `promql` in `expect`, `every`, and Services that bypass a fault.

use probity_core::gameday::{preview, promql_conditions, ready_groups};
use probity_proto::v1::GameDayResult::{Failed, Inconclusive, Passed};
use probity_proto::v1::command::Op;
use probity_proto::v1::expectation::Expect;
use probity_proto::v1::*;

use crate::common::game_day::*;
use crate::common::*;

fn ready_within(seconds: u64) -> Expect {
    let (target, pods) = ("api".to_owned(), Some(PodTargets::default()));
    Expect::Ready(ReadyExpectation { target, within_us: seconds * S as u64, pods })
}

fn queue_below_100() -> Expect {
    let (query, below) = ("queue".to_owned(), "100".to_owned());
    Expect::Promql(PromqlCondition { query, below, ..PromqlCondition::default() })
}

/// The leader commits no result in this second.
const SILENT: Option<u32> = Some(u32::MAX);

/// Plays the leader, which reads `value` of the seconds since the first injection (-1 before it).
fn run(plan: GameDayPlan, value: impl Fn(i64) -> Option<u32>) -> (Stage, GameDayRecord) {
    let mut stage = Stage::new();
    stage.start(plan);
    while stage.day().phase() != GameDayPhase::Ended {
        let day = stage.day();
        let plan = day.plan.as_ref().expect("a plan");
        let since_us = stage.world.time_us - day.injected_at_us;
        let value = value(if day.injected_at_us == 0 { -1 } else { since_us / S });
        if value == SILENT {
            stage.play(1);
            continue;
        }
        let answer = |source| ExternalAlertsRecord {
            namespace: plan.namespace.clone(),
            scenario: plan.scenario.clone(),
            source,
            error: if value.is_none() { "refused".to_owned() } else { String::new() },
            ..ExternalAlertsRecord::default()
        };
        for (source, _) in ready_groups(plan) {
            let answer = ExternalAlertsRecord { ready_pods: value, ..answer(source) };
            stage.world.apply(Op::ExternalAlerts(answer));
        }
        for (source, _) in promql_conditions(plan) {
            let promql = value.map(|n| PromqlAnswer { holds: n < 100, value: n.to_string() });
            stage
                .world
                .apply(Op::ExternalAlerts(ExternalAlertsRecord { promql, ..answer(source) }));
        }
        stage.follow_orders();
        stage.play(1);
    }
    let day = stage.day();
    (stage, day)
}

fn permanent(mut step: PlannedStep) -> PlannedStep {
    step.faults[0].spec.as_mut().expect("a spec").undo = UndoClass::Permanent.into();
    step
}

#[test]
fn pods_must_be_ready_again_in_time() {
    let unknown = "the ready pods of api are unknown (refused)";
    for (missing, then, result, reason) in [
        (0..0, Some(3), Passed, ""),
        (0..15, Some(3), Passed, ""),
        (0..25, Some(3), Failed, "the pods of api were not ready within 20 s"),
        (0..999, Some(3), Failed, "only 2 of 3 pods of api were ready after 20 s"),
        (0..5, None, Inconclusive, unknown),
        (0..0, None, Inconclusive, unknown),
    ] {
        let kill = permanent(step("kill", "api", 30));
        let ready = |second| match second {
            -1 => Some(3),
            _ if missing.contains(&second) => Some(2),
            _ => then,
        };

        let (_, day) = run(plan(vec![kill], vec![ready_within(20)]), ready);

        assert_result(&day, result, reason);
    }
}

#[test]
fn readiness_counts_from_the_undo() {
    let plan = plan(vec![step("hang", "api", 30)], vec![ready_within(20)]);

    let (_, day) = run(plan, |second| Some(if (0..40).contains(&second) { 0 } else { 3 }));

    assert_result(&day, Passed, "");
    assert_eq!((&*day.measured[0].what, day.measured[0].measured_us), ("ready after undo", 10 * S));
}

#[test]
fn step_is_not_injected_without_a_usable_result() {
    for (expect, value, why) in [
        (ready_within(20), None, "the ready pods of api are unknown (refused)"),
        (ready_within(20), Some(0), "api has no ready pod"),
        (queue_below_100(), None, "queue has no data (refused)"),
        (queue_below_100(), Some(120), "queue is 120 already"),
    ] {
        let (_, day) = run(plan(vec![step("a", "api", 10)], vec![expect]), |_| value);

        assert_result(&day, Inconclusive, &format!("step a was not injected: {why}"));
    }
}

#[test]
fn query_must_hold_at_each_reading_of_the_step() {
    for (odd, result, reason) in [
        (Some(99), Passed, ""),
        (Some(120), Failed, "queue was 120 (expected below 100)"),
        (None, Inconclusive, "queue has no data (refused)"),
    ] {
        let plan = plan(vec![step("slow", "api", 10)], vec![queue_below_100()]);

        let (_, day) = run(plan, |second| if second == 5 { odd } else { Some(7) });

        assert_result(&day, result, reason);
    }
}

#[test]
fn query_is_unknown_if_its_results_have_a_gap() {
    let unknown = "queue has no data (no result for 5 s)";
    for (silent, result, reason) in [(3..4, Passed, ""), (3..7, Inconclusive, unknown)] {
        let plan = plan(vec![step("slow", "api", 10)], vec![queue_below_100()]);

        let (_, day) = run(plan, |second| if silent.contains(&second) { SILENT } else { Some(7) });

        assert_result(&day, result, reason);
    }
}

#[test]
fn paced_repetitions_do_not_wait_for_their_pods() {
    let turn = |number: u64| PlannedStep {
        every_us: if number > 1 { 10 * S as u64 } else { 0 },
        ..permanent(step(&format!("kill #{number}"), "api", 5))
    };
    let plan = plan((1..=3).map(turn).collect(), vec![stays_up("shop"), ready_within(20)]);

    let (stage, day) = run(plan, |second| Some(if (0..35).contains(&second) { 2 } else { 3 }));

    assert_result(&day, Passed, "");
    let orders = stage.world.state.faults.iter().map(|f| f.created_at_us - day.injected_at_us);
    assert_eq!(Vec::from_iter(orders), [0, 10 * S, 20 * S]);
    let ready = day.measured.iter().filter(|line| line.kind() == MeasuredKind::Ready);
    assert_eq!(Vec::from_iter(ready.map(|m| (&*m.step, m.measured_us))), [("kill #3", 15 * S)]);
}

#[test]
fn service_that_bypasses_the_fault_prevents_a_pass_but_not_a_failure() {
    for (proxy, result) in [("api", Inconclusive), ("shop", Failed)] {
        let bypassing_services = vec!["shop/api".to_owned()];
        let cut = PlannedStep { bypassing_services, ..step("cut", proxy, 15) };
        let plan = plan(vec![cut], vec![stays_up("shop")]);
        let mut stage = Stage::new();

        let warnings = preview::warnings(&stage.world.state, &plan);
        let day = stage.run(plan);

        let text = "calls through the Service shop/api bypass step cut";
        assert!(warnings.iter().any(|warning| warning.starts_with(text)), "{warnings:?}");
        assert_eq!(day.result(), result, "{}", day.result_reason);
        assert_eq!(day.result_reason.starts_with(text), result == Inconclusive);
    }
}
