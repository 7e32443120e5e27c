//! Game days of a failover: the limit on the outage, targets by their role, load and checks.

use probity_proto::commands::{CHECK_KIND, LOAD_KIND};
use probity_proto::v1::GameDayResult::{Failed, Inconclusive, Passed};
use probity_proto::v1::command::Op;
use probity_proto::v1::expectation::Expect;
use probity_proto::v1::*;

use crate::common::game_day::*;
use crate::common::{S, probe_with, resource};

fn up(outage_max_s: u64, within_s: u64, recovers_within_s: u64) -> Expect {
    Expect::Verdict(VerdictExpectation {
        probe: "shop".to_owned(),
        verdict: Verdict::Up.into(),
        outage_max_us: outage_max_s * S as u64,
        within_us: within_s * S as u64,
        recovers_within_us: recovers_within_s * S as u64,
        ..Default::default()
    })
}

fn quiet(steps: Vec<PlannedStep>, expect: Expect) -> GameDayPlan {
    let mode = NotificationMode::Suppress.into();
    GameDayPlan {
        notifications: Some(ScenarioNotifications { mode, receiver: String::new() }),
        abort_if: vec![Condition { unexpected_page: true, ..Condition::default() }],
        ..plan(steps, vec![expect])
    }
}

fn fail_for(stage: &mut Stage, seconds: u32) {
    stage.broken = Some("shop");
    stage.play(seconds);
    stage.broken = None;
}

fn has_paged(stage: &Stage) -> bool {
    stage.world.state.outbox.iter().any(|row| row.delivered_revision > 0)
}

#[test]
fn outage_belongs_to_the_game_day_until_its_limit() {
    for (expect, down_s, result, pages) in [
        (up(15, 0, 0), 0, Passed, false),
        (up(15, 0, 0), 14, Passed, false),
        (up(15, 0, 0), 24, Failed, true),
        (up(0, 15, 0), 8, Passed, false),
        (up(0, 15, 0), 24, Failed, true),
        (up(0, 15, 30), 24, Failed, false),
    ] {
        let mut stage = Stage::new();
        stage.start(quiet(vec![step("cut", "db", 40)], expect));
        fail_for(&mut stage, down_s);

        let day = stage.finish();

        assert_eq!((day.result(), has_paged(&stage)), (result, pages), "{:#?}", day.measured);
        assert!(day.pages.iter().all(|page| page.expected != pages), "{:?}", day.pages);
        let measured_us = day.evidence.expect("evidence").outages[0].down_us;
        assert!(measured_us.abs_diff(u64::from(down_s) * S as u64) < S as u64, "{measured_us}");
    }
}

#[test]
fn undo_is_not_a_failover() {
    for expect in [up(30, 0, 0), up(0, 30, 0)] {
        let day = Stage::new().run(quiet(vec![step("cut", "shop", 8)], expect));
        assert_eq!(day.result(), Failed);
        assert!(day.result_reason.ends_with("not back while the fault was active"), "{day:?}");
    }
}

#[test]
fn outage_after_a_permanent_fault_may_outlast_its_step() {
    for (down_s, result) in [(20, Passed), (100, Failed)] {
        let mut kill = step("kill", "db", 5);
        kill.faults[0].spec.get_or_insert_default().set_undo(UndoClass::Permanent);
        let mut stage = Stage::new();
        stage.start(quiet(vec![kill], up(30, 0, 0)));
        fail_for(&mut stage, down_s);
        assert_eq!((stage.finish().result(), has_paged(&stage)), (result, result == Failed));
    }
}

#[test]
fn outage_is_unknown_without_runs() {
    let mut stage = Stage::new();
    stage.start(plan(vec![step("cut", "db", 40)], vec![up(15, 0, 0)]));
    stage.probers_report = false;
    assert_eq!(stage.finish().result(), Inconclusive);
    assert!(stage.day().evidence.expect("evidence").outages.iter().all(|one| !one.is_over));
}

#[test]
fn each_turn_of_a_step_has_its_own_limit() {
    let mut plan = quiet(vec![step("cut #1", "db", 20), step("cut #2", "db", 25)], up(10, 0, 0));
    plan.expect[0].step = "cut".to_owned();
    let mut stage = Stage::new();
    stage.start(plan);
    fail_for(&mut stage, 8);
    stage.play(27);
    fail_for(&mut stage, 8);

    let day = stage.finish();

    assert_result(&day, Passed, "");
    assert_eq!(day.measured.iter().filter(|m| m.measured_us > 7 * S).count(), 2);
    assert!(!has_paged(&stage));
}

#[test]
fn runs_of_a_sick_prober_are_missed_in_a_step_too() {
    let Expect::Verdict(mut flawless) = up(0, 0, 0) else { unreachable!() };
    flawless.errors_max_ppm = Some(0);
    let mut stage = Stage::new();
    stage.start(plan(vec![step("cut", "db", 40)], vec![Expect::Verdict(flawless)]));
    stage.play(5);
    let since_us = stage.world.time_us;
    stage.world.pass(2 * S);
    stage.world.report("default/shop", "p1", Reason::ConnectTimeout);
    let sickness = vec![ProberSickness {
        prober: "p1".to_owned(),
        sick: true,
        since_us,
        reason: String::new(),
    }];
    stage.world.apply(Op::FleetChange(FleetChange { sickness, ..FleetChange::default() }));

    assert_result(&stage.finish(), Passed, "");
    let mut drawn = stage.world.state.game_day_lanes.iter().flat_map(|lane| &lane.runs);
    assert!(drawn.all(|runs| runs.reason() != Reason::ConnectTimeout));
}

/// The probe `primary` has the targets `injector`, `p0`, `p1` and `stranger`.
fn play_roles(stage: &mut Stage, primaries: &[&str], seconds: u32) {
    let hosts = ["injector", "p0", "p1", "stranger"].map(|host| format!("{host}.test:1"));
    let targets = hosts.each_ref().map(|address| (&**address, &**address));
    stage.world.put(vec![probe_with("primary", S, Placement::default(), &targets)]);
    for _ in 0..seconds {
        stage.play(1);
        for host in &hosts {
            let check = format!("default/primary/{host}");
            let is_up = primaries.iter().any(|name| host.starts_with(name));
            let reason = if is_up { Reason::Good } else { Reason::StatusMismatch };
            for prober in stage.world.runners(&check) {
                stage.world.report(&check, &prober, reason);
            }
        }
    }
}

#[test]
fn target_is_chosen_by_its_role_when_the_step_begins() {
    for (primaries, hit, reason) in [
        (&["injector"][..], "injector", ""),
        (&[], "", "is up for no host"),
        (&["injector", "p0"], "", "is up for p0, injector, but max is 1"),
        (&["injector", "p1"], "", "is up for p1, which would reject the fault: not allowed"),
        (&["injector", "stranger"], "", "stranger.test, which is not the name of a prober"),
    ] {
        let mut cut = PlannedStep { after_us: 10 * S as u64, ..step("cut", "db", 5) };
        let other =
            PlannedFault { fault_id: "p0".into(), prober: "p0".into(), ..cut.faults[0].clone() };
        cut.faults.insert(0, other);
        let refusals = [("p1".to_owned(), "not allowed".to_owned())].into();
        cut.role =
            Some(RoleChoice { probe: "primary".into(), max: 1, refusals, ..Default::default() });
        let mut stage = Stage::new();
        play_roles(&mut stage, &["p0"], 5);
        stage.start(plan(vec![cut], vec![up(5, 0, 0)]));

        play_roles(&mut stage, primaries, 70);

        let day = stage.day();
        assert_eq!(String::from_iter(stage.world.state.faults.iter().map(|f| &*f.prober)), hit);
        assert_eq!(day.result(), if hit.is_empty() { Inconclusive } else { Passed });
        assert!(day.result_reason.contains(reason), "{}", day.result_reason);
    }
}

#[test]
fn pod_is_chosen_by_the_first_label_of_its_address() {
    let mut cut = step("cut", "db", 5);
    cut.faults = Vec::from(["p0", "p1"].map(|pod| {
        let mut fault = PlannedFault { fault_id: pod.to_owned(), ..cut.faults[0].clone() };
        fault.spec.get_or_insert_default().params.insert("pod".into(), format!("shop/{pod},a/b=c"));
        fault
    }));
    cut.role = Some(RoleChoice { probe: "primary".into(), max: 1, ..Default::default() });
    let mut stage = Stage::new();
    play_roles(&mut stage, &["p1", "stranger"], 5);

    stage.start(plan(vec![cut], vec![up(5, 0, 0)]));

    let ordered = Vec::from_iter(stage.world.state.faults.iter().map(|fault| &fault.id));
    assert_eq!(ordered, ["default/outage-1/p1"]);
}

pub(crate) fn helper(name: &str, kind: &str) -> PlannedStep {
    let spec = Some(FaultSpec { kind: kind.to_owned(), ..FaultSpec::default() });
    let helpers = vec![PlannedFault { fault_id: name.to_owned(), prober: "p0".to_owned(), spec }];
    PlannedStep { name: name.to_owned(), hold_us: 20 * S as u64, helpers, ..Default::default() }
}

/// Plays a game day with a load and two checks, of which those in `exits` exit at once. Returns it
/// with the order in which the helpers and the fault began and ended.
fn with_helpers(exits: &[(&str, i32)], after_us: u64) -> (GameDayRecord, String) {
    let cut = PlannedStep { after_us, ..step("cut", "db", 10) };
    let steps = vec![helper("before", CHECK_KIND), cut, helper("after", CHECK_KIND)];
    let mut stage = Stage::new();
    stage.start(GameDayPlan {
        load: vec![helper("writes", LOAD_KIND)],
        ..quiet(steps, up(5, 0, 0))
    });
    for _ in 0..60 {
        stage.play(1);
        let report = |helper: &FaultRecord| {
            let exit_code = exits.iter().find(|(name, _)| helper.id.ends_with(name)).map(|e| e.1);
            let ends = helper.active_at_us != 0 && (exit_code.is_some() || !helper.wanted);
            let report = Some(FaultReport {
                fault_id: helper.id.clone(),
                state: if ends { FaultState::Undone } else { FaultState::Active }.into(),
                at_us: stage.world.time_us,
                helper_end: Some(HelperEnd {
                    exit_code,
                    last_lines: "counting\n15 lost".into(),
                    stop_code: 0,
                }),
                ..FaultReport::default()
            });
            ProberFaultReport { prober: "p0".to_owned(), report }
        };
        let reports = stage.world.state.faults.iter().map(report).collect();
        stage.world.apply(Op::FaultReports(FaultReports { reports }));
    }
    let day = stage.day();
    let events = day.timeline.iter().map(|entry| &*entry.what);
    let order =
        Vec::from_iter(events.filter(|what| ["check", "load", "undone"].contains(what))).join(" ");
    (day, order)
}

#[test]
fn exit_code_of_a_check_decides_and_a_crashed_load_prevents_a_pass() {
    let whole = "check check load undone load check check";
    let early = "check check load load undone check check";
    let blocked =
        "15 lost (check before); step cut did not begin, because check before did not pass";
    let crash = "load writes on p0 failed during the game day: exit code 2";
    let late = "check after on p0: did not exit within its timeout of 20 s";
    for (exits, result, reason, order) in [
        (&[("before", 0), ("after", 0)][..], Passed, "", whole),
        (&[("before", 0), ("after", 1)], Failed, "15 lost (check after)", whole),
        (&[("before", 0), ("after", 0), ("writes", 0)], Passed, "", early),
        (&[("before", 0), ("after", 0), ("writes", 2)], Inconclusive, crash, early),
        (&[("before", 0), ("after", 1), ("writes", 2)], Failed, "15 lost (check after)", early),
        (&[("before", 1)], Failed, blocked, "check check"),
        (&[("before", 0)], Inconclusive, late, whole),
    ] {
        let (day, seen) = with_helpers(exits, 0);
        assert_result(&day, result, reason);
        assert_eq!(seen, order);
    }
}

#[test]
fn load_holds_back_no_page() {
    let cut = PlannedStep { after_us: 30 * S as u64, ..step("cut", "db", 10) };
    let mut stage = Stage::new();
    stage.start(GameDayPlan {
        load: vec![helper("writes", LOAD_KIND)],
        ..quiet(vec![cut], up(20, 0, 0))
    });
    fail_for(&mut stage, 8);
    assert!(has_paged(&stage));
}

#[test]
fn plan_names_a_prober_inside_the_fault() {
    let mut cut = step("cut", "db", 10);
    cut.faults[0].prober = "p1".to_owned();
    cut.faults[0].spec.get_or_insert_default().kind = "network.partition".to_owned();
    let plan = quiet(vec![cut], up(5, 0, 0));
    let warnings = probity_core::gameday::preview::warnings(&Stage::new().world.state, &plan);
    assert!(warnings[0].starts_with("prober p1 stands inside a fault"), "{warnings:?}");
}

#[test]
fn load_that_fails_before_the_fault_proves_nothing() {
    let (day, _) = with_helpers(&[("before", 0), ("after", 0), ("writes", 2)], 5 * S as u64);
    let reason = "load writes failed before the first fault, so it tested nothing";
    assert_result(&day, Inconclusive, reason);
}

#[test]
fn replica_is_not_a_problem_while_there_is_a_primary() {
    for (primaries, is_standby) in [(&["p0"][..], true), (&[], false)] {
        let mut stage = Stage::new();
        play_roles(&mut stage, primaries, 5);
        let targets = vec![TargetGroup { where_up: "primary".into(), ..Default::default() }];
        let spec = probity_proto::v1::resource::Spec::Scenario(ScenarioSpec {
            targets,
            ..Default::default()
        });
        stage.world.put(vec![resource("Scenario", "outage", spec)]);
        let state = &stage.world.state;
        let replica = state.checks.get("default/primary/p1.test:1").expect("a check");
        assert_eq!(probity_core::alerting::is_standby(state, replica), is_standby);
    }
}

#[test]
fn second_outage_after_the_undo_counts() {
    for (down_s, result) in [(6, Passed), (13, Failed)] {
        let mut stage = Stage::new();
        stage.start(quiet(vec![step("cut", "db", 14)], up(10, 0, 0)));
        fail_for(&mut stage, 2);
        stage.play(19);
        fail_for(&mut stage, down_s);
        assert_eq!((stage.finish().result(), has_paged(&stage)), (result, result == Failed));
    }
}

#[test]
fn silent_probers_do_not_prolong_the_hold_on_a_page() {
    let mut stage = Stage::new();
    stage.start(quiet(vec![step("cut", "db", 100)], up(10, 0, 0)));
    fail_for(&mut stage, 6);
    stage.probers_report = false;
    stage.play(22);
    let pages = stage.day().pages;
    assert!(
        pages.iter().any(|page| page.alert == "shop/down" && page.told_at_us != 0),
        "{pages:?}"
    );
}

#[test]
fn abort_leaves_an_outage_the_rest_of_its_limit() {
    for (down_s, pages) in [(12, false), (19, true)] {
        let mut stage = Stage::new();
        stage.start(quiet(vec![step("cut", "db", 40)], up(15, 0, 0)));
        fail_for(&mut stage, 7);
        let GameDayPlan { namespace, name, .. } = stage.day().plan.expect("a plan");

        stage.world.apply(Op::AbortGameDay(AbortGameDay { namespace, name, ..Default::default() }));
        fail_for(&mut stage, down_s - 7);
        stage.play(10);

        assert_eq!((stage.day().result(), has_paged(&stage)), (GameDayResult::Aborted, pages));
    }
}

#[test]
fn other_probe_through_a_proxy_does_not_prove_that_the_service_uses_it() {
    for (listen, result) in [
        ("127.0.0.1:6379", Inconclusive),
        ("0.0.0.0:6379", Inconclusive),
        ("10.0.0.7:6379", Passed),
        ("127.0.0.1:6380", Passed),
        // The judged probe itself goes through this one.
        ("127.0.0.1:1", Passed),
    ] {
        let mut stage = Stage::new();
        let targets = [("", "localhost:6379")];
        stage.world.put(vec![probe_with("db", 600 * S, Placement::default(), &targets)]);
        let proxy = ProxyInfo { name: "db".into(), listen: listen.into(), upstream: "db:1".into() };
        stage.world.state.probers.get_mut("injector").expect("a prober").proxies = vec![proxy];

        let day = stage.run(plan(vec![step("cut", "db", 10)], vec![up(0, 0, 0)]));

        assert_eq!(day.result(), result, "{listen}: {}", day.result_reason);
    }
}

#[test]
fn role_must_move_in_time_and_stay_moved() {
    for (stays_s, new, later, result) in [
        (3, &["p0"][..], &["p0"][..], Passed),
        (3, &["injector", "p0"], &["injector", "p0"], Passed),
        (14, &["p0"], &["p0"], Failed),
        (3, &["injector"], &["injector"], Failed),
        (3, &["p0"], &[], Failed),
    ] {
        let mut cut = step("cut", "db", 25);
        cut.role = Some(RoleChoice {
            probe: "primary".into(),
            group: "lead".into(),
            max: 1,
            ..Default::default()
        });
        let moves =
            Expect::Move(MoveExpectation { target: "lead".into(), within_us: 10 * S as u64 });
        let mut stage = Stage::new();
        play_roles(&mut stage, &["injector"], 5);
        stage.start(plan(vec![cut], vec![moves]));

        play_roles(&mut stage, &["injector"], stays_s);
        play_roles(&mut stage, new, 5);
        play_roles(&mut stage, later, 25);

        let day = stage.day();
        assert_eq!(day.result(), result, "{new:?} {:?}", day.measured);
        assert_eq!(day.evidence.expect("evidence").moves[0].has_stayed, !new.contains(&"p0"));
    }
}

#[test]
fn probe_of_the_chosen_host_may_fail_only_if_its_target_says_so() {
    for (may_fail, host, down_s, pages) in [
        (true, "injector", 25, false),
        (false, "injector", 25, true),
        (true, "other", 25, true),
        (true, "injector", 90, true),
    ] {
        let mut stage = Stage::new();
        let mut cart = alerting_probe("cart", S, 2);
        let Some(probity_proto::v1::resource::Spec::Probe(spec)) = &mut cart.spec else {
            unreachable!()
        };
        spec.targets[0].address = format!("{host}.example:80");
        cart.document_json = host.to_owned();
        stage.world.put(vec![cart]);
        stage.play(5);
        stage.start(quiet(vec![PlannedStep { may_fail, ..step("cut", "db", 20) }], up(10, 0, 0)));

        stage.broken = Some("cart");
        stage.play(down_s);

        assert_eq!(has_paged(&stage), pages, "{may_fail} {host} {down_s}");
    }
}

#[test]
fn prober_inside_the_fault_gets_its_ticket_only_if_it_stays_sick() {
    for stays_sick in [false, true] {
        let mut cut = step("cut", "db", 10);
        cut.faults[0].spec.get_or_insert_default().kind = "network.partition".to_owned();
        let mut stage = Stage::new();
        stage.start(quiet(vec![cut], up(5, 0, 0)));
        stage.world.sick("injector", true);
        stage.play(11);
        assert!(stage.world.state.episodes.is_empty());

        stage.world.sick("injector", stays_sick);
        stage.finish();

        assert_eq!(stage.world.state.episodes.len(), usize::from(stays_sick));
    }
}
