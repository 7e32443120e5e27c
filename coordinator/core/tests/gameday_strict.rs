//! A game day stops when it does unplanned harm, and passes only if all that it promises happened.

use probity_core::alerting::forwarding;
use probity_core::gameday::{self, preview};
use probity_proto::v1::GameDayResult::{Aborted, Failed, Inconclusive, Passed};
use probity_proto::v1::command::Op;
use probity_proto::v1::expectation::Expect;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use crate::common::game_day::*;
use crate::common::{HOUR, S, resource};
use crate::gameday_evidence::stage_with_slo;

fn guarded(plan: GameDayPlan) -> GameDayPlan {
    GameDayPlan {
        abort_if: vec![Condition { unexpected_page: true, ..Default::default() }],
        ..plan
    }
}

#[test]
fn only_a_page_outside_the_footprint_aborts() {
    for (broken, is_silenced, result, reason) in [
        (None, false, Passed, ""),
        (Some("cart"), false, Aborted, "abortIf: unexpected page cart/down"),
        (Some("cart"), true, Passed, ""),
    ] {
        let mut stage = stage_with_slo();
        if is_silenced {
            let silence = AddSilence {
                namespace: "default".into(),
                alert: "cart/down".into(),
                duration_us: HOUR as u64,
                ..Default::default()
            };
            stage.world.apply(Op::AddSilence(silence));
        }
        stage.start(guarded(plan(vec![step("a", "shop", 20)], vec![goes_down("shop", 5 * S)])));
        stage.broken = broken;
        assert_result(&stage.finish(), result, reason);
    }
}

#[test]
fn budget_guard_aborts_when_little_is_left() {
    for (below_ppm, result) in [(500_000, Passed), (995_000, Aborted)] {
        let guard = Condition {
            slo: "sales".into(),
            budget_below_ppm: Some(below_ppm),
            ..Default::default()
        };
        let outage = plan(vec![step("a", "shop", 10)], vec![goes_down("shop", 0)]);
        let day = stage_with_slo().run(GameDayPlan { abort_if: vec![guard], ..outage });
        assert_eq!(day.result(), result, "{}", day.result_reason);
        assert_ne!(day.injected_at_us, 0);
    }
}

fn add_receiver(stage: &mut Stage, name: &str, receiver: Option<receiver_spec::Receiver>) {
    let route = RouteSpec { receivers: vec![name.to_owned()], ..RouteSpec::default() };
    stage.world.put(vec![
        resource("Receiver", name, Spec::Receiver(ReceiverSpec { receiver, ..Default::default() })),
        resource("Route", name, Spec::Route(route)),
    ]);
}

#[test]
fn each_routed_receiver_must_accept_unless_one_is_named() {
    for (refusing, only, result, note) in [
        (None, "", Passed, "pager was the last to accept it"),
        (Some("pager"), "", Failed, "pager did not accept it: 400"),
        (Some("pager"), "pager", Failed, "pager did not accept it: 400"),
        (Some("chat"), "pager", Passed, "predicted"),
        (None, "mail", Failed, "no route gave shop/down to mail"),
    ] {
        let mut stage = Stage { refusing, ..Stage::new() };
        add_receiver(&mut stage, "chat", None);
        let Expect::Alert(page) = pages("shop/down") else { unreachable!() };
        let page = Expect::Alert(AlertExpectation { receiver: only.to_owned(), ..page });

        let day = stage.run(plan(vec![step("a", "shop", 8)], vec![page]));

        assert_eq!(day.result(), result, "{:?}", day.measured);
        assert!(day.measured[0].note.starts_with(note), "{:?}", day.measured);
    }
}

#[test]
fn alertmanager_must_pass_the_page_on() {
    for (to, result, note) in [
        (Some("oncall"), Passed, "am routes it to oncall"),
        (Some("null"), Failed, "am routes it to null, which notifies nobody"),
        (None, Passed, "the routes of am are unknown"),
    ] {
        let mut stage = Stage::new();
        add_receiver(
            &mut stage,
            "am",
            Some(receiver_spec::Receiver::Alertmanager(Default::default())),
        );
        stage.start(plan(vec![step("a", "shop", 6)], vec![pages("shop/down")]));
        stage.play(15);

        let id = forwarding::open(&stage.world.state).next().expect("the game day waits").id;
        let route = to.map(|to| OnwardRoute {
            receivers: to.into(),
            is_dead_end: to == "null",
            ..Default::default()
        });
        stage.world.apply(Op::OnwardAnswer(OnwardAnswer { id, route }));

        let day = stage.finish();
        assert_eq!(day.result(), result, "{:?}", day.measured);
        assert!(day.measured[0].note.starts_with(note), "{:?}", day.measured);
    }
}

#[test]
fn scattered_errors_fail_unless_max_errors_allows_them() {
    for (errors_max_ppm, result, bad_runs) in
        [(None, Failed, 0), (Some(250_000), Passed, 0), (Some(240_000), Failed, 0)]
    {
        let Expect::Verdict(up) = stays_up("shop") else { unreachable!() };
        let up = Expect::Verdict(VerdictExpectation { errors_max_ppm, ..up });
        let mut stage = Stage::new();
        stage.start(plan(vec![step("a", "other", 20)], vec![up]));
        for second in 0..20 {
            stage.broken = (second % 4 == 1).then_some("shop");
            stage.play(1);
        }
        let day = stage.finish();
        assert_eq!(
            (day.result(), day.measured[0].bad_runs),
            (result, bad_runs),
            "{:?}",
            day.measured
        );
    }
}

fn with_max_errors(max_ppm: u32, hold_s: u64) -> GameDayPlan {
    let Expect::Verdict(up) = stays_up("shop") else { unreachable!() };
    let up = Expect::Verdict(VerdictExpectation { errors_max_ppm: Some(max_ppm), ..up });
    guarded(plan(vec![step("a", "other", hold_s)], vec![up]))
}

#[test]
fn chosen_duration_has_enough_runs_for_max_errors() {
    let mut stage = Stage::new();
    let mut plan = with_max_errors(10_000, 0);

    let hold_us = gameday::hold_for_max_errors_us(&stage.world.state, &plan, "shop");
    plan.steps[0].hold_us = hold_us.expect("a probe");

    assert_eq!(hold_us, Some(6 * S as u64));
    assert_result(&stage.run(plan), Passed, "");
}

#[test]
fn plan_warns_of_the_error_rate_that_its_runs_can_miss() {
    let missed = "about 40 runs of shop can miss an error rate of 7.5%";
    for (max_ppm, hold_s, expected) in [
        (50_000, 4, "maxErrors needs 10 runs, and shop gets about 8".to_owned()),
        (50_000, 20, format!("maxErrors is 5%, but {missed}: the limit needs a fault of 30s")),
        (0, 20, format!("maxErrors is 0%, but {missed}")),
        (50_000, 30, String::new()),
    ] {
        let plan = with_max_errors(max_ppm, hold_s);
        let warnings = preview::warnings(&Stage::new().world.state, &plan).join("; ");
        assert_eq!(warnings.trim_start_matches("step a: "), expected);
    }
}

#[test]
fn observed_command_fails_on_an_unexpected_page() {
    let mut deploy = step("command", "cart", 8);
    deploy.faults[0].spec.as_mut().expect("a spec").kind =
        probity_proto::commands::OBSERVED_KIND.to_owned();
    let day = Stage::new().run(plan(vec![deploy], vec![stays_up("shop")]));
    assert_result(&day, Failed, "cart/down fired");
}

#[test]
fn refused_step_erases_no_proved_failure_and_proves_none() {
    for (proxy, expect, result) in [
        ("shop", stays_up("shop"), Failed),
        ("shop", goes_down("shop", S / 5), Failed),
        ("other", stays_up("shop"), Inconclusive),
        ("other", goes_down("shop", 0), Inconclusive),
    ] {
        let steps = vec![step("a", proxy, 8), step("b", "forbidden", 8)];
        let down_s = if proxy == "shop" { 10 } else { 0 };
        let day = Stage::new().run_with_outage(plan(steps, vec![expect]), down_s);
        assert_eq!(day.result(), result, "{:?}", day.measured);
        assert!(day.result_reason.contains("rejected by injector"), "{}", day.result_reason);
    }
}

#[test]
fn plan_calls_only_an_expected_outage_excluded() {
    for (expect, is_excluded) in [(stays_up("shop"), false), (goes_down("shop", 0), true)] {
        let plan =
            GameDayPlan { exclude_budget: true, ..plan(vec![step("a", "shop", 5)], vec![expect]) };
        assert_eq!(
            preview::costs(&stage_with_slo().world.state, &plan)[0].is_excluded,
            is_excluded
        );
    }
}

#[test]
fn ramp_names_the_level_at_which_the_service_broke() {
    let levels = (1..)
        .zip(["low", "shop", "high"])
        .map(|(level, proxy)| PlannedStep { level, ..step("slow", proxy, 4) });
    let day = Stage::new().run(plan(levels.collect(), vec![stays_up("shop")]));
    let level = "level 2 of slow (proxy=shop)";
    assert!(day.measured[0].note.starts_with(&format!("broke at {level};")), "{:?}", day.measured);
    assert!(day.timeline.iter().any(|entry| entry.detail.starts_with(level)), "{:?}", day.timeline);
}

#[test]
fn member_gets_no_credit_for_the_outage_of_its_sibling() {
    for (after_s, credited, result, reason) in [
        (4, "idle", Inconclusive, "the failures of shop began with step cut, not with idle"),
        (0, "idle", Inconclusive, "the failures of shop ended with step cut, not with idle"),
        (4, "cut", Passed, ""),
        (0, "cut", Passed, ""),
    ] {
        let cut = PlannedStep { after_us: after_s * S as u64, ..step("cut", "shop", 6) };
        let steps =
            [step("idle", "other", 12), cut].map(|s| PlannedStep { group: "both".into(), ..s });
        let mut both = plan(steps.into(), vec![pages("shop/down")]);
        both.expect[0].step = credited.to_owned();
        assert_result(&Stage::new().run(both), result, reason);
    }
}

#[test]
fn alert_that_fires_again_names_the_receivers_that_have_it() {
    let steps = vec![
        step("a", "shop", 14),
        PlannedStep { after_us: 12 * S as u64, ..step("b", "shop", 8) },
    ];
    let day = stage_with_slo().run(plan(steps, vec![goes_down("shop", 0)]));
    let again = day.pages.iter().find(|page| page.alert == "sales/fast" && page.step == "b");
    let again = again.map(|page| (page.told_at_us, page.receivers.join(" ")));
    assert_eq!(again, Some((0, "pager".to_owned())), "{:?}", day.pages);
}

#[test]
fn fault_on_pods_needs_confirmed_labels_all_the_time() {
    let guard = Condition { chosen_pods: vec![ChosenPod::default()], ..Condition::default() };
    let plan = GameDayPlan { abort_if: vec![guard], ..plan(vec![step("a", "other", 60)], vec![]) };
    for (relabelled, result, faults) in [
        (&[][..], Inconclusive, 0),
        (&[true], Aborted, 0),
        (&[false, true], Aborted, 1),
        (&[false], Aborted, 1),
    ] {
        let mut stage = Stage::new();
        stage.start(plan.clone());
        for holds in relabelled {
            stage.world.apply(Op::ExternalAlerts(ExternalAlertsRecord {
                namespace: plan.namespace.clone(),
                scenario: plan.scenario.clone(),
                source: gameday::pod_labels_source(&stage.day().plan.expect("a plan")),
                promql: Some(PromqlAnswer { holds: *holds, value: String::new() }),
                ..Default::default()
            }));
            stage.play(2);
        }
        assert_eq!(
            (stage.finish().result(), stage.world.state.faults.len()),
            (result, faults),
            "{relabelled:?}"
        );
    }
}

#[test]
fn scheduled_game_day_has_a_ticket_until_one_passes() {
    let mut stage = Stage::new();
    let schedule = Some(ScenarioSchedule { start_within_us: HOUR as u64, ..Default::default() });
    stage.world.put(vec![resource(
        "Scenario",
        "outage",
        Spec::Scenario(ScenarioSpec { schedule, ..Default::default() }),
    )]);
    let advance = |stage: &mut Stage, plan| {
        let record = stage.world.state.scenarios.get("default/outage").expect("a record").clone();
        stage.world.apply(Op::AdvanceSchedule(AdvanceSchedule {
            namespace: record.namespace,
            scenario: record.scenario,
            generation: record.generation,
            due_at_us: record.schedule.expect("a schedule").next_at_us,
            next_at_us: stage.world.time_us,
            plan,
            ..Default::default()
        }));
    };
    let is_notified =
        |stage: &Stage| {
            stage.world.state.outbox.iter().any(|row| {
                row.episode.starts_with("default/scenario:outage/failed") && !row.resolved
            })
        };
    let harmless = |expect| plan(vec![step("a", "other", 3)], vec![expect]);
    let unsteady = GameDayPlan {
        steady_state: vec![has_verdict("shop", Verdict::Down)],
        ..harmless(stays_up("shop"))
    };
    advance(&mut stage, None);
    stage.run(harmless(goes_down("shop", 0)));
    assert!(!is_notified(&stage), "a person has started this one");

    for (plan, result) in [
        (harmless(goes_down("shop", 0)), Failed),
        (harmless(stays_up("shop")), Passed),
        (unsteady, Inconclusive),
    ] {
        advance(&mut stage, Some(plan));
        assert_eq!(stage.finish().result(), result);
        assert_eq!(is_notified(&stage), result != Passed, "{result:?}");
    }
    stage.world.delete("Scenario", "outage");
    assert!(!is_notified(&stage), "the scenario is gone");
}
