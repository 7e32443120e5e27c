//! A game day passes only with evidence, and each step has its own clock (rule R15).

use probity_core::gameday::{self, preview};
use probity_proto::v1::GameDayResult::{Aborted, Failed, Inconclusive, Passed};
use probity_proto::v1::command::Op;
use probity_proto::v1::expectation::Expect;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use crate::common::game_day::*;
use crate::common::{S, paging_rule, resource, slo};

/// Adds the SLO `sales` on `shop`, whose alert `sales/fast` cools down for 10 s.
pub(crate) fn stage_with_slo() -> Stage {
    let mut stage = Stage::new();
    let rules = vec![paging_rule("fast", 10 * S)];
    let policy = Spec::BurnRatePolicy(BurnRatePolicySpec { rules, ..Default::default() });
    let mut sales = slo("sales", "shop", 0);
    if let Some(Spec::Slo(spec)) = &mut sales.spec {
        spec.policy = "quick".to_owned();
    }
    stage.world.put(vec![resource("BurnRatePolicy", "quick", policy), sales]);
    stage.play(5);
    stage
}

fn cheap() -> Expect {
    Expect::Budget(BudgetExpectation { slo: "sales".to_owned(), at_most_ppm: 5_000 })
}

#[test]
fn guard_without_data_aborts() {
    let spent = Condition { budget_spent_ppm: Some(900_000), ..Condition::default() };
    for (guard, reason) in [
        (has_verdict("shop", Verdict::Down), "probe shop is unknown"),
        (
            Condition { alert: "shop/down".into(), ..Default::default() },
            "alert shop/down has no data",
        ),
        (Condition { slo: "sales".to_owned(), ..spent }, "slo sales has no data"),
    ] {
        // A prober can also send heartbeats, but no runs.
        for is_dead in [true, false] {
            let mut stage = stage_with_slo();
            let abort_if = vec![guard.clone()];
            stage.start(GameDayPlan { abort_if, ..plan(vec![step("a", "shop", 60)], vec![]) });
            stage.probers_report = false;
            if is_dead {
                stage.world.leave(&PROBERS);
            }
            let day = stage.finish();
            assert_result(&day, Aborted, &format!("abortIf cannot be checked: {reason}"));
            assert!(day.undone_at_us - day.injected_at_us < 20 * S, "{day:?}");
        }
    }
}

#[test]
fn nothing_is_proved_by_dead_probers() {
    for expect in [never("shop/down"), stays_up("shop"), cheap(), pages("shop/down")] {
        for (alive_s, reason) in [
            (0, "shop had no run during step a"),
            (2, "shop lacks 36 of 40 runs during step a"),
            (15, "shop had no data for a part of step a"),
        ] {
            let mut stage = stage_with_slo();
            stage.start(plan(vec![step("a", "other", 20)], vec![expect.clone()]));
            stage.play(alive_s);
            stage.probers_report = false;
            stage.world.leave(&PROBERS);
            assert_result(&stage.finish(), Inconclusive, reason);
        }
    }
}

#[test]
fn harmless_fault_passes() {
    let expect = vec![never("shop/down"), never("sales/fast"), stays_up("shop"), cheap()];
    let steady_state = vec![has_verdict("shop", Verdict::Up)];
    let harmless = GameDayPlan { steady_state, ..plan(vec![step("a", "other", 5)], expect) };
    let day = stage_with_slo().run(harmless);
    assert_result(&day, Passed, "");
    assert_eq!(
        day.measured[0].note,
        "runs during the fault: 10 good, 0 bad; error rates up to 30% may go undetected"
    );
}

#[test]
fn probe_stays_up_only_with_good_runs() {
    for (interval_us, hold_s, result, reason) in [
        (S, 3, Failed, "shop did not stay up in zone a"),
        (30 * S, 1, Inconclusive, "shop had no run during step a"),
    ] {
        let mut stage = Stage::new();
        stage.world.put(vec![alerting_probe("shop", interval_us, 5)]);
        stage.play(65);
        let day = stage.run(plan(vec![step("a", "shop", hold_s)], vec![stays_up("shop")]));
        assert_result(&day, result, reason);
    }
}

#[test]
fn outage_that_is_there_already_gets_no_fault() {
    for (expect, reason) in [
        (never("shop/down"), "alert shop/down fires already"),
        (pages("shop/down"), "alert shop/down fires already"),
        (goes_down("shop", 0), "probe shop is down already"),
        (never("shop/dwn"), "alert shop/dwn has no data"),
    ] {
        let mut stage = Stage { broken: Some("shop"), ..Stage::new() };
        stage.play(8);
        let day = stage.run(plan(vec![step("a", "shop", 5)], vec![expect]));
        assert_result(&day, Inconclusive, &format!("step a was not injected: {reason}"));
        assert!(stage.world.state.faults.is_empty(), "{reason}");
    }
}

#[test]
fn misspelt_alert_is_named_with_the_known_ones() {
    let spec = ScenarioSpec {
        abort_if: vec![Condition { alert: "shop/dwn".to_owned(), ..Condition::default() }],
        expect: plan(vec![], vec![never("shop/down"), never("sales/slow")]).expect,
        ..ScenarioSpec::default()
    };
    let scenario = resource("Scenario", "typo", Spec::Scenario(spec));
    let found =
        gameday::unknown_alerts(&stage_with_slo().world.state, &Default::default(), &scenario);
    assert_eq!(
        found.iter().map(|p| (&*p.path, &*p.hint)).collect::<Vec<_>>(),
        [
            ("spec.abortIf[0].alert", "known: shop/down"),
            ("spec.expect[1].alert", "known: sales/fast")
        ]
    );
}

#[test]
fn recovery_counts_from_the_undo_of_its_own_step() {
    for group in ["", "both"] {
        let steps = [step("a", "shop", 6), step("b", "other", 12)];
        let steps = steps.map(|step| PlannedStep { group: group.to_owned(), ..step }).into();
        let day = Stage::new().run_with_outage(plan(steps, vec![goes_down("shop", S / 5)]), 8);
        assert_result(&day, Failed, "shop did not recover within 200 ms");
        assert!((S..3 * S).contains(&day.measured[1].measured_us), "{:?}", day.measured);
    }
}

#[test]
fn each_outage_must_page() {
    for (receiver_works, result, reason) in
        [(true, Passed, ""), (false, Failed, "step b: shop/down did not page within 15 s")]
    {
        let mut stage = Stage::new();
        let steps = vec![step("a", "shop", 8), step("b", "shop", 8)];
        stage.start(plan(steps, vec![pages("shop/down")]));
        stage.play(8);
        stage.receiver_works = receiver_works;
        assert_result(&stage.finish(), result, reason);
    }
}

#[test]
fn expectation_without_a_step_is_for_the_steps_that_disturb_its_probe() {
    let steps = || vec![step("a", "shop", 6), step("b", "cart", 6)];
    let mut both = plan(steps(), vec![goes_down("shop", 5 * S), goes_down("cart", 0)]);
    assert_result(&Stage::new().run(both.clone()), Passed, "");

    both.expect[1].step = "a".to_owned();
    assert_result(&Stage::new().run(both), Failed, "cart was not detected as down within 5 s");

    let none = plan(vec![step("a", "other", 6)], vec![goes_down("shop", 0)]);
    assert_result(&Stage::new().run(none), Failed, "shop was not detected as down within 5 s");
}

#[test]
fn service_that_stays_dead_fails() {
    // After 1 s, the verdict is still "up".
    for hold_s in [1, 6] {
        let mut stage = Stage::new();
        let steady_state = vec![has_verdict("shop", Verdict::Up)];
        stage.start(GameDayPlan { steady_state, ..plan(vec![step("a", "shop", hold_s)], vec![]) });
        stage.broken = Some("shop");
        assert_result(&stage.finish(), Failed, "not steady at the end: probe shop is down");
    }
}

#[test]
fn each_probe_that_the_scenario_names_must_come_back() {
    let outage = |expect| plan(vec![step("a", "shop", 6)], expect);
    let quiet = Condition { alert: "sales/fast".into(), not_firing: true, ..Default::default() };
    let mut first_step_only = outage(vec![goes_down("shop", 5 * S)]);
    first_step_only.expect[0].step = "a".to_owned();
    first_step_only.steps.push(step("b", "shop", 6));
    for plan in [
        outage(vec![pages("shop/down")]),
        outage(vec![goes_down("shop", 0)]),
        GameDayPlan { steady_state: vec![quiet], ..outage(vec![]) },
        first_step_only,
    ] {
        assert_result(&stage_with_slo().run(plan.clone()), Passed, "");

        let mut stage = stage_with_slo();
        stage.start(plan.clone());
        while stage.world.state.faults.len() < plan.steps.len() {
            stage.play(1);
        }
        stage.broken = Some("shop");
        let day = stage.finish();
        assert_eq!(day.result(), Failed, "{:#?}", day.measured);
        let reason = &day.result_reason;
        assert!(reason.ends_with("not steady at the end: probe shop is down"), "{reason}");
    }
}

#[test]
fn probe_that_was_down_before_need_not_come_back() {
    let mut stage = Stage { broken: Some("cart"), ..Stage::new() };
    stage.play(5);
    let abort_if = vec![has_verdict("cart", Verdict::Up)];
    let harmless = plan(vec![step("a", "other", 5)], vec![stays_up("shop")]);
    assert_result(&stage.run(GameDayPlan { abort_if, ..harmless }), Passed, "");
}

#[test]
fn scenario_that_measures_nothing_does_not_pass() {
    let (mut stage, blind) = (Stage::new(), plan(vec![step("a", "shop", 5)], vec![]));
    let warnings = preview::warnings(&stage.world.state, &blind);
    assert_eq!(warnings, [UNGUARDED, "the scenario measures nothing, so it cannot pass"]);
    assert_result(&stage.run(blind), Inconclusive, NOTHING_MEASURED);
}

#[test]
fn outage_that_begins_after_the_undo_proves_nothing() {
    let mut stage = Stage::new();
    stage.start(plan(vec![step("a", "other", 3)], vec![pages("shop/down")]));
    stage.play(6);
    stage.broken = Some("shop");
    stage.play(6);
    stage.broken = None;
    assert_result(&stage.finish(), Inconclusive, "shop failed only after the undo of step a");
}

#[test]
fn outage_that_returns_is_named() {
    let mut stage = Stage::new();
    let gate = PlannedStep { gate: "Done?".to_owned(), ..PlannedStep::default() };
    stage.start(plan(vec![step("a", "shop", 6), gate], vec![goes_down("shop", 5 * S)]));
    stage.play(12);
    stage.broken = Some("shop");
    let note = &stage.finish().measured[1].note;
    assert!(note.ends_with("; it ended, but began again"), "{note}");
}

#[test]
fn alert_after_an_abort_is_reported_if_its_outage_began_before() {
    let mut stage = Stage::new();
    let abort_if = vec![has_verdict("shop", Verdict::Down)];
    stage.start(GameDayPlan { abort_if, ..plan(vec![step("a", "shop", 20)], vec![]) });
    stage.broken = Some("shop");
    let day = stage.finish();
    assert_eq!((day.result(), day.pages.len()), (Aborted, 0));

    stage.play(5);
    stage.broken = Some("cart");
    stage.play(10);

    let day = stage.day();
    let [page] = &day.pages[..] else { panic!("{:?}", day.pages) };
    assert_eq!((&*page.alert, &*page.step), ("shop/down", "a"));
    assert_eq!(page.receivers, ["pager"]);
}

#[test]
fn replaced_alert_is_not_called_resolved() {
    let mut stage = Stage::new();
    let mark = ScenarioNotifications { mode: NotificationMode::Mark.into(), ..Default::default() };
    let outage = plan(vec![step("a", "shop", 8)], vec![pages("shop/down")]);
    stage.start(GameDayPlan { notifications: Some(mark), ..outage });
    stage.broken = Some("shop");

    let day = stage.finish();

    let notified = day.timeline.iter().map(|entry| &*entry.what).filter(|w| w.starts_with("told"));
    assert_eq!(notified.collect::<Vec<_>>(), ["told_replaced"]);
}

#[test]
fn page_that_the_scenario_does_not_name_is_reported() {
    let day = Stage::new().run(plan(vec![step("a", "cart", 8)], vec![stays_up("shop")]));
    let [page] = &day.pages[..] else { panic!("{:?}", day.pages) };
    assert_eq!((&*page.alert, &*page.step, page.expected), ("cart/down", "a", false));
    assert_eq!(page.receivers, ["pager"]);
}

#[test]
fn second_run_waits_until_the_alert_can_page_again() {
    let mut stage = stage_with_slo();
    let outage =
        plan(vec![step("a", "shop", 14)], vec![pages("sales/fast"), goes_down("shop", 5 * S)]);
    assert_result(&stage.run(outage.clone()), Passed, "");

    let second = stage.run(outage);
    assert_result(&second, Passed, "");
    let wait = "alert sales/fast is cooling down, and would not page again yet";
    assert!(second.timeline.iter().any(|entry| entry.detail == wait), "{:?}", second.timeline);
}

#[test]
fn second_game_day_on_one_object_is_refused() {
    for (proxy, probe, refusal) in [
        ("shop", "cart", "outage-1 already disturbs shop on injector: wait for its end"),
        ("other", "shop", "outage-1 already measures probe shop: wait for its end"),
        ("other", "cart", ""),
    ] {
        let mut stage = Stage::new();
        stage.start(plan(vec![step("a", "shop", 8)], vec![pages("shop/down")]));
        let second = plan(vec![step("a", proxy, 8)], vec![stays_up(probe)]);
        let said = match stage.start(GameDayPlan { scenario: "second".to_owned(), ..second }) {
            command_result::Result::Refused(refused) => refused.message,
            command_result::Result::Applied(_) => String::new(),
        };
        assert_eq!(said, refusal);
    }
}

#[test]
fn members_run_side_by_side_and_levels_in_turn() {
    let member = |step, level| PlannedStep { group: "both".to_owned(), level, ..step };
    let late = PlannedStep { after_us: S as u64, ..step("z", "late", 4) };
    let (low, high) = (step("ramp", "low", 2), step("ramp", "high", 2));
    let steps = vec![member(low, 1), member(high, 2), member(late, 0), step("next", "next", 1)];
    let mut stage = Stage::new();
    stage.start(plan(steps, vec![stays_up("shop")]));
    // The next step waits for the runs that follow the undo.
    for active in ["low", "low late", "high late", "high late", "late", "", "", "", "next", ""] {
        assert_eq!(stage.active().join(" "), active);
        stage.play(1);
    }
    assert_result(&stage.finish(), Passed, "");
}

#[test]
fn gate_waits_for_a_person() {
    let gate = PlannedStep { gate: "Drained?".to_owned(), ..PlannedStep::default() };
    let gated = plan(vec![gate, step("a", "other", 2)], vec![stays_up("shop")]);
    assert_result(&Stage::new().run(gated.clone()), Aborted, "its maxDuration has passed");

    let mut stage = Stage::new();
    stage.start(gated);
    for (opens_gate, is_refused, faults) in [(false, false, 0), (true, false, 1), (true, true, 1)] {
        let (namespace, name, text) = ("default".into(), "outage-1".into(), "yes".into());
        let note = NoteGameDay { namespace, name, text, opens_gate };
        let result = stage.world.apply(Op::NoteGameDay(note));
        assert_eq!(matches!(result, command_result::Result::Refused(_)), is_refused);
        assert_eq!(stage.world.state.faults.len(), faults);
    }
    assert_result(&stage.finish(), Passed, "");
}

#[test]
fn preview_names_what_cannot_be_met_and_the_cost() {
    let expect = vec![goes_down("shop", S / 5), pages("sales/fast"), cheap()];
    let (stage, short) = (stage_with_slo(), plan(vec![step("a", "shop", 5)], expect));
    let warnings = [
        UNGUARDED,
        "step a: recoversWithin is 200ms, but two runs of shop take 2s",
        "step a: the fault lasts 5s, but a full outage fires sales/fast after about 8.64s",
        "expect allows 0.5% of the budget of sales, but a full outage costs 0.5787%",
    ];
    assert_eq!(preview::warnings(&stage.world.state, &short), warnings);
}
