//! An exploration finds out what each fault does, and holds back only the pages that it has caused.

use probity_proto::v1::expectation::Expect;
use probity_proto::v1::*;

use crate::common::game_day::*;
use crate::common::*;

/// Cuts `shop` and then `cart`, for up to a minute each. The probe `cart` must survive `survives`.
fn exploration(survives: &[&str]) -> GameDayPlan {
    let explored = |probe: &str, survives: &[&str]| {
        Expect::Verdict(VerdictExpectation {
            probe: probe.to_owned(),
            verdict: Verdict::Down as i32,
            within_us: 8 * S as u64,
            recovers_within_us: 20 * S as u64,
            explores: true,
            survives: survives.iter().map(|name| (*name).to_owned()).collect(),
            ..VerdictExpectation::default()
        })
    };
    let cut = |name: &str| PlannedStep { dependency: name.to_owned(), ..step(name, name, 60) };
    let mode = NotificationMode::Suppress as i32;
    GameDayPlan {
        notifications: Some(ScenarioNotifications { mode, ..Default::default() }),
        ..plan(
            vec![cut("shop"), cut("cart")],
            vec![explored("shop", &[]), explored("cart", survives)],
        )
    }
}

fn impacts(day: &GameDayRecord) -> &[Impact] {
    &day.evidence.as_ref().unwrap().impacts
}

fn fates(day: &GameDayRecord) -> Vec<Fate> {
    impacts(day).iter().map(Impact::fate).collect()
}

fn has_paged(stage: &Stage) -> bool {
    stage.world.state.outbox.iter().any(|row| row.offered)
}

#[test]
fn each_fault_ends_with_its_answer_and_pages_nobody() {
    let mut stage = Stage::new();

    let day = stage.run(exploration(&["shop"]));

    assert_result(&day, GameDayResult::Passed, "");
    assert_eq!(fates(&day), [Fate::Down, Fate::Survives, Fate::Survives, Fate::Down]);
    assert_eq!(impacts(&day)[0].receivers, ["pager"]);
    assert!(stage.world.state.faults.iter().all(|fault| fault.in_force_us < 10 * S as u64));
    assert!(!stage.world.state.episodes.is_empty() && !has_paged(&stage));
}

#[test]
fn optional_dependency_that_has_become_required_fails() {
    let day = Stage::new().run(exploration(&["cart"]));

    assert_result(&day, GameDayResult::Failed, "cart did not survive");
}

#[test]
fn next_fault_waits_for_the_recovery() {
    let mut stage = Stage::new();
    stage.start(exploration(&[]));
    stage.broken = Some("shop");
    stage.play(23);
    assert_eq!(stage.world.state.faults.len(), 1);
    stage.broken = None;

    let day = stage.finish();

    assert_result(&day, GameDayResult::Passed, "");
    assert_eq!(impacts(&day)[0].back_us.map(|us| us / S as u64), Some(15));
    assert!(!has_paged(&stage));
}

#[test]
fn real_outage_during_a_fault_is_not_blamed_on_it() {
    let mut stage = Stage::new();
    let mut plan = exploration(&["shop"]);
    plan.steps.truncate(1);
    stage.start(plan);
    stage.broken = Some("cart");
    stage.play(18);
    stage.broken = None;

    let day = stage.finish();

    assert_eq!(day.result(), GameDayResult::Aborted);
    assert!(day.result_reason.contains("survived its second try"), "{}", day.result_reason);
    assert_eq!(fates(&day)[2..], [Fate::Down, Fate::Survives]);
}

#[test]
fn blips_with_another_cause_are_no_dependency() {
    for (every_s, result) in [(10, GameDayResult::Aborted), (100, GameDayResult::Passed)] {
        let mut stage = Stage::new();
        stage.start(exploration(&["shop"]));
        for second in 0..60 {
            stage.broken = (second % every_s == 3).then_some("cart");
            stage.play(1);
        }

        assert_eq!(stage.finish().result(), result);
    }
}

#[test]
fn outage_that_outlasts_the_limit_pages_and_ends_it() {
    for broken in ["shop", "cart"] {
        let mut stage = Stage::new();
        stage.start(exploration(&[]));
        stage.play(9);
        stage.broken = Some(broken);

        let day = stage.finish();
        stage.play(1);

        let reason = format!("{broken} was not seen to recover within 20s after step shop");
        assert!(day.abort_asked && day.result_reason.contains(&reason), "{}", day.result_reason);
        assert!(has_paged(&stage) && stage.world.state.faults.len() == 1);
    }
}

#[test]
fn outage_from_before_gets_no_fault_and_pages() {
    let mut stage = Stage::new();
    stage.broken = Some("cart");
    stage.play(1);

    let day = stage.run(exploration(&[]));
    stage.play(5);

    assert_eq!(day.result(), GameDayResult::Inconclusive);
    assert!(has_paged(&stage) && stage.world.state.faults.is_empty());
}

#[test]
fn nothing_survives_without_runs() {
    let mut stage = Stage::new();
    stage.probers_report = false;

    let day = stage.run(exploration(&[]));

    assert_ne!(day.result(), GameDayResult::Passed);
    assert_eq!(fates(&day), [Fate::Unknown; 2]);
}

#[test]
fn nothing_survives_a_fault_that_no_traffic_meets() {
    let mut stage = Stage::new();
    stage.has_traffic = false;

    let day = stage.run(GameDayPlan { max_duration_us: 300 * S as u64, ..exploration(&["shop"]) });

    assert_eq!(day.result(), GameDayResult::Inconclusive);
    assert_eq!(fates(&day), [Fate::Unknown; 4]);
}

#[test]
fn first_try_that_failed_is_a_caveat_of_the_pass() {
    let mut stage = Stage::new();
    stage.start(exploration(&["shop"]));
    for second in 0..60 {
        stage.broken = (second == 3).then_some("cart");
        stage.play(1);
    }

    let day = stage.finish();

    let first = impacts(&day).iter().filter_map(|one| probity_core::gameday::first_try(&day, one));
    assert!(first.filter(|one| one.probe == "cart").any(|one| one.failed_us >= S as u64));
    assert_eq!(day.measured[0].bad_runs, 2, "{:?}", day.measured);
}
