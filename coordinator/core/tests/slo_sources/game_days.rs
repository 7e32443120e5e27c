//! Game days that watch an SLO on metrics, or a PromQL condition.

use probity_proto::v1::expectation::Expect;

use super::*;
use crate::common::game_day::*;

/// Plays a game day. The fault `api` breaks the SLO's service. `traffic` is that without a fault,
/// and `None` stops the source when the fault begins.
fn play(plan: GameDayPlan, traffic: Option<Traffic>) -> (Stage, GameDayRecord) {
    let mut stage = Stage::new();
    let rules = vec![BurnRateRule { long_us: 600 * S as u64, ..paging_rule("fast", 50 * S) }];
    let policy = BurnRatePolicySpec { rules, ..BurnRatePolicySpec::default() };
    let web = named("web", SloSpec { policy: "quick".to_owned(), ..spec() });
    let policy = resource("BurnRatePolicy", "quick", Spec::BurnRatePolicy(policy));
    stage.world.put(vec![data_source(), policy, web]);
    read_past(&mut stage.world, "web", &healthy);
    stage.start(plan);
    let mut outage = i64::MAX..i64::MAX;
    for _ in 0..400 {
        if stage.active().iter().any(|proxy| proxy == "api") {
            outage = outage.start.min(stage.world.time_us)..stage.world.time_us + S;
        }
        stage.play(1);
        if let Some(usual) = traffic {
            let traffic =
                |at_us| if outage.contains(&at_us) { broken(at_us) } else { usual(at_us) };
            read_new(&mut stage.world, "web", &traffic);
        }
        if stage.day().phase() == GameDayPhase::Ended {
            break;
        }
    }
    let day = stage.day();
    (stage, day)
}

fn costs(at_most_ppm: u32) -> Expect {
    Expect::Budget(BudgetExpectation { slo: "web".to_owned(), at_most_ppm })
}

#[test]
fn alert_and_budget_of_metrics_are_judged() {
    let paged = AlertExpectation {
        alert: "web/fast".into(),
        fires_within_us: 20 * S as u64,
        ..Default::default()
    };
    let outage = |expect| plan(vec![step("outage", "api", 26)], expect);
    // 26 s are a hundredth of the budget.
    let cases = [
        (vec![Expect::Alert(paged), costs(11_000)], GameDayResult::Passed),
        (vec![costs(9_000)], GameDayResult::Failed),
        (vec![never("web/fast")], GameDayResult::Failed),
    ];
    for (expect, result) in cases {
        let (_, day) = play(outage(expect), Some(&healthy));
        assert_eq!(day.result(), result, "{}: {:?}", day.result_reason, day.measured);
    }
}

#[test]
fn service_that_stays_dead_does_not_pass() {
    let fires_within_us = 20 * S as u64;
    let paged =
        AlertExpectation { alert: "web/fast".into(), fires_within_us, ..Default::default() };
    let dies = |at_us| if at_us > START + 10 * S { broken(at_us) } else { healthy(at_us) };

    let (_, day) =
        play(plan(vec![step("kill", "api", 26)], vec![Expect::Alert(paged)]), Some(&dies));

    assert_eq!(day.result(), GameDayResult::Failed, "{:?}", day.measured);
    assert!(day.result_reason.contains("steady at the end"), "{}", day.result_reason);
}

#[test]
fn silence_of_metrics_proves_nothing() {
    let harmless = |expect| plan(vec![step("other", "cache", 20)], vec![expect]);
    let cases: [(Option<Traffic>, _); 3] = [
        (Some(&healthy), GameDayResult::Passed),
        (None, GameDayResult::Inconclusive),
        (Some(&|_| (0, 0)), GameDayResult::Inconclusive),
    ];
    for (traffic, result) in cases {
        for expect in [never("web/fast"), costs(1_000)] {
            let mut plan = harmless(expect);
            plan.steps[0].after_us = 6 * S as u64;
            let (_, day) = play(plan, traffic);
            assert_eq!(day.result(), result, "{}: {:?}", day.result_reason, day.measured);
        }
    }
}

#[test]
fn game_day_marks_the_alert_and_spares_the_budget() {
    let paged = AlertExpectation {
        alert: "web/fast".into(),
        fires_within_us: 20 * S as u64,
        resolves_within_us: 90 * S as u64,
        ..Default::default()
    };
    let mut plan = plan(vec![step("outage", "api", 26)], vec![Expect::Alert(paged)]);
    let mode = NotificationMode::Mark as i32;
    plan.notifications = Some(ScenarioNotifications { mode, ..ScenarioNotifications::default() });
    plan.exclude_budget = true;

    let (stage, day) = play(plan, Some(&healthy));

    assert_eq!(day.result(), GameDayResult::Passed, "{}", day.result_reason);
    assert!(stage.world.state.episodes.iter().all(|episode| episode.rehearsal.is_some()));
    assert_eq!(explain(&stage.world, "web").spent_ppm, 0);
}

#[test]
fn promql_guard_aborts_when_it_holds_or_is_unknown() {
    let answer = |holds| Some(PromqlAnswer { holds, value: "7".to_owned() });
    let cases = [
        (Some((answer(true), "")), "abortIf: lag is 7"),
        (Some((None, "refused")), "abortIf cannot be checked: lag has no data (refused)"),
        (
            None,
            "abortIf cannot be checked: lag has no data (no leader has asked its source recently)",
        ),
    ];
    for (later, reason) in cases {
        let mut stage = Stage::new();
        let promql = Some(PromqlCondition { query: "lag".into(), ..PromqlCondition::default() });
        let mut plan = plan(vec![step("outage", "api", 60)], vec![stays_up("shop")]);
        plan.abort_if = vec![Condition { promql, ..Condition::default() }];
        let record = |promql, error: &str| {
            Op::ExternalAlerts(ExternalAlertsRecord {
                namespace: plan.namespace.clone(),
                scenario: plan.scenario.clone(),
                generation: plan.scenario_generation,
                source: "promql:0".to_owned(),
                promql,
                error: error.to_owned(),
                ..ExternalAlertsRecord::default()
            })
        };
        stage.world.apply(record(answer(false), ""));
        stage.start(plan.clone());
        stage.play(3);
        assert_eq!(stage.active(), ["api"]);

        later
            .into_iter()
            .for_each(|(promql, error)| drop(stage.world.apply(record(promql, error))));

        assert_result(&stage.finish(), GameDayResult::Aborted, reason);
    }
}
