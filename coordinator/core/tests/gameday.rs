//! Checks what a game day reports: its timeline, and whether faults that ended early make it
//! inconclusive.

use probity_core::assign;
use probity_core::gameday::tested_ppm;
use probity_proto::v1::command::Op;
use probity_proto::v1::expectation::Expect;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use crate::common::*;

const HOLD: i64 = 300 * S;
const FAULT: &str = "default/outage-1/f1";

/// Starts a game day with one fault on `p0`, which the prober confirms at once.
fn world_with_active_fault() -> World {
    let mut world = world_with_unseen_fault();
    report_state(&mut world, FaultState::Seen, "", 0);
    world
}

/// Starts a game day with one fault on `p0`. The fault is active, but has not affected any traffic
/// yet.
fn world_with_unseen_fault() -> World {
    let mut world = World::new();
    world.join("p0", "a");
    let fault = PlannedFault {
        fault_id: "f1".to_owned(),
        prober: "p0".to_owned(),
        spec: Some(FaultSpec { kind: "proxy.reset".to_owned(), ..FaultSpec::default() }),
    };
    let plan = GameDayPlan {
        namespace: "default".to_owned(),
        scenario: "outage".to_owned(),
        max_duration_us: 2 * HOLD as u64,
        steps: vec![PlannedStep {
            hold_us: HOLD as u64,
            faults: vec![fault],
            ..PlannedStep::default()
        }],
        ..GameDayPlan::default()
    };
    world.apply(Op::StartGameDay(StartGameDay { plan: Some(plan), trace_id: String::new() }));
    report_state(&mut world, FaultState::Active, "", 0);
    world
}

/// Sends a report from the prober `p0`. The report says that the fault entered `state` a while ago,
/// and `ago_us` says how long ago.
fn report_state(world: &mut World, state: FaultState, detail: &str, ago_us: i64) {
    let report = FaultReport {
        fault_id: FAULT.to_owned(),
        state: state as i32,
        at_us: world.time_us - ago_us,
        detail: detail.to_owned(),
        ..FaultReport::default()
    };
    let reports = vec![ProberFaultReport { prober: "p0".to_owned(), report: Some(report) }];
    world.apply(Op::FaultReports(FaultReports { reports }));
}

/// Waits until the game day has ended. Returns its result, the reason for the result, and the share
/// of the planned time for which the faults were in force (in parts per million).
fn wait_for_result(world: &mut World) -> (GameDayResult, String, Option<u32>) {
    world.pass(3 * HOLD);
    let day = world.state.game_days.get("default/outage-1").expect("there").clone();
    assert_eq!(day.phase(), GameDayPhase::Ended, "{day:?}");
    (day.result(), day.result_reason, tested_ppm(world.state.faults.iter()))
}

#[test]
fn game_day_is_inconclusive_when_nothing_met_its_fault() {
    let mut world = world_with_unseen_fault();
    world.pass(HOLD);
    report_state(&mut world, FaultState::Undone, "no traffic matched", 0);
    let (result, reason, _) = wait_for_result(&mut world);
    assert_eq!(result, GameDayResult::Inconclusive);
    assert_eq!(reason, "proxy.reset on p0 had no effect, so it tested nothing: no traffic matched");
}

#[test]
fn game_day_is_inconclusive_when_its_fault_ended_early() {
    for (held_us, result, reason, ppm) in [
        (HOLD, GameDayResult::Inconclusive, game_day::NOTHING_MEASURED, 1_000_000),
        (HOLD - S / 4, GameDayResult::Inconclusive, game_day::NOTHING_MEASURED, 999_166),
        (
            104 * S,
            GameDayResult::Inconclusive,
            "proxy.reset on p0 was active for 1m44s of 5m (35%): the proxy passes (its lease \
             ended)",
            346_666,
        ),
        (
            HOLD - S,
            GameDayResult::Inconclusive,
            "proxy.reset on p0 was active for 4m59s of 5m (99%): the proxy passes (its lease \
             ended)",
            996_666,
        ),
        (
            2 * S + S / 2,
            GameDayResult::Inconclusive,
            "proxy.reset on p0 was active for 2.5s of 5m (1%): the proxy passes (its lease \
             ended)",
            8_333,
        ),
    ] {
        let mut world = world_with_active_fault();
        world.pass(held_us);
        report_state(&mut world, FaultState::Undone, "the proxy passes (its lease ended)", 0);
        assert_eq!(
            wait_for_result(&mut world),
            (result, reason.to_owned(), Some(ppm)),
            "{held_us}"
        );
    }
}

#[test]
fn prober_that_comes_back_says_when_its_fault_really_ended() {
    let mut world = world_with_active_fault();
    world.pass(60 * S);
    world.leave(&["p0"]);
    world.pass(HOLD);
    world.join("p0", "a");
    // The prober was killed after 60 s and returns after the planned time. Its journal tells when
    // it was killed.
    report_state(
        &mut world,
        FaultState::Undone,
        "the fault ended with the process that injected it",
        HOLD,
    );
    let (result, reason, ppm) = wait_for_result(&mut world);
    assert_eq!((result, ppm), (GameDayResult::Inconclusive, Some(200_000)), "{reason}");
    assert!(reason.contains("was active for 1m of 5m (20%)"), "{reason}");
}

#[test]
fn fault_of_a_lost_prober_counts_until_that_prober_fell_silent() {
    let mut world = world_with_active_fault();
    world.pass(150 * S);
    world.leave(&["p0"]);
    let (result, reason, ppm) = wait_for_result(&mut world);
    assert_eq!((result, ppm), (GameDayResult::Inconclusive, Some(500_000)), "{reason}");
    assert!(reason.starts_with("an undo was not verified: check the host; "), "{reason}");
    assert!(reason.contains("was active for 2m30s of 5m (50%)"), "{reason}");
}

#[test]
fn every_fault_that_ended_early_is_counted_and_some_are_named() {
    let mut world = world_with_active_fault();
    world.pass(10 * S);
    for n in 2..=6 {
        let first = world.state.faults.get(FAULT).expect("there").clone();
        world.state.faults.put(FaultRecord { id: format!("{FAULT}-{n}"), ..first });
    }
    let ids: Vec<String> = world.state.faults.iter().map(|f| f.id.clone()).collect();
    let reports = ids.into_iter().map(|fault_id| ProberFaultReport {
        prober: "p0".to_owned(),
        report: Some(FaultReport {
            fault_id,
            state: FaultState::Undone as i32,
            at_us: world.time_us,
            ..FaultReport::default()
        }),
    });
    let reports = reports.collect();
    world.apply(Op::FaultReports(FaultReports { reports }));
    let (_, reason, _) = wait_for_result(&mut world);
    assert_eq!(reason.matches("was active for 10s of 5m (3%)").count(), 3, "{reason}");
    assert!(reason.ends_with("; 3 more faults ended early"), "{reason}");
}

/// The numbers of planned, good, bad and missed slots during the game day `default/steady-1`. They
/// are read from the first entry of the game day's `accounts`.
fn counted(world: &World) -> [u64; 4] {
    let day = world.state.game_days.get("default/steady-1").expect("there");
    let account = &day.accounts[0];
    let (start, end) = (account.start.as_ref().expect("set"), account.end.as_ref().expect("set"));
    let missed = |a: &Account| a.missed.values().sum::<u64>();
    [
        end.planned - start.planned,
        end.good - start.good,
        end.bad - start.bad,
        missed(end) - missed(start),
    ]
}

#[test]
fn numbers_of_a_game_day_cover_only_the_slots_planned_within_its_time() {
    let mut world = World::new();
    world.join("p0", "a");
    world.put(vec![probe("web", S)]);
    world.put(vec![slo("web-slo", "web", 0)]);
    world.pass(10 * S);
    world.report("default/web", "p0", Reason::Good);
    // The prober does not report the outcomes of these 120 slots before the game day begins.
    world.pass(120 * S);
    let fault = PlannedFault {
        fault_id: "f1".to_owned(),
        prober: "p0".to_owned(),
        spec: Some(FaultSpec { kind: "proxy.reset".to_owned(), ..FaultSpec::default() }),
    };
    let stays_up = VerdictExpectation { probe: "web".to_owned(), ..VerdictExpectation::default() };
    let cheap = BudgetExpectation { slo: "web-slo".to_owned(), at_most_ppm: 1_000_000 };
    let expectation = |expect| Expectation { expect: Some(expect), step: String::new() };
    let plan = GameDayPlan {
        namespace: "default".to_owned(),
        scenario: "steady".to_owned(),
        max_duration_us: 60 * S as u64,
        steps: vec![PlannedStep {
            after_us: 600 * S as u64,
            faults: vec![fault],
            ..PlannedStep::default()
        }],
        expect: vec![
            expectation(expectation::Expect::Verdict(stays_up)),
            expectation(expectation::Expect::Budget(cheap)),
        ],
        ..GameDayPlan::default()
    };
    world.apply(Op::StartGameDay(StartGameDay { plan: Some(plan), trace_id: String::new() }));

    let a = world.open("default/web", "p0").expect("it runs");
    let early = (assign::end_n(&a, world.time_us) - a.next_n) as u32;
    assert!(early >= 119, "{early}");
    let row = world.next_row("p0", a.id, a.next_n, &[(early, Reason::ConnectRefused)]);
    world.rows(vec![row]);
    world.pass(30 * S);
    world.report("default/web", "p0", Reason::Good);
    // The game day ends by its longest duration, and the last 30 outcomes arrive after that.
    world.pass(60 * S);
    let day = world.state.game_days.get("default/steady-1").expect("there").clone();
    assert_eq!((day.phase(), day.ended_at_us - day.started_at_us), (GameDayPhase::Ended, 60 * S));
    let at_end = counted(&world);
    world.report("default/web", "p0", Reason::ConnectRefused);

    assert_eq!((at_end, counted(&world)), ([60, 30, 0, 0], [60, 30, 30, 0]));
    let day = world.state.game_days.get("default/steady-1").expect("there");
    let budget = &day.budgets[0];
    assert_eq!(budget.bad_end - budget.bad_start, 30, "{budget:?}");
}

/// Three probers run the probe `web`. Its SLO has one alert, `web/fast`, which notifies `pager`.
fn world_with_alert() -> World {
    let mut world = World::new();
    for (prober, zone) in [("p0", "a"), ("p1", "b"), ("p2", "c")] {
        world.join(prober, zone);
    }
    let fast = BurnRateRule {
        name: "fast".to_owned(),
        severity_text: "page".to_owned(),
        burn_rate_milli: 2_000,
        long_us: 60 * S as u64,
        short_us: 5 * S as u64,
        ..BurnRateRule::default()
    };
    let policy = BurnRatePolicySpec { rules: vec![fast], ..BurnRatePolicySpec::default() };
    let route = RouteSpec { receivers: vec!["pager".to_owned()], ..RouteSpec::default() };
    let mut slo = slo("web", "web", 0);
    if let Some(Spec::Slo(spec)) = &mut slo.spec {
        spec.policy = "quick".to_owned();
    }
    world.put(vec![
        probe("web", S),
        slo,
        resource("BurnRatePolicy", "quick", Spec::BurnRatePolicy(policy)),
        resource("Route", "all", Spec::Route(route)),
    ]);
    world
}

/// Every prober reports the same outcome each second.
fn report_for(world: &mut World, seconds: i64, reason: Reason) {
    for _ in 0..seconds {
        world.pass(S);
        for prober in ["p0", "p1", "p2"] {
            world.report("default/web", prober, reason);
        }
    }
}

/// The receivers answer all notifications with this status.
fn deliver_notifications(world: &mut World, status: u32) {
    let delivered = |row: &OutboxRecord| EffectDone {
        episode: row.episode.clone(),
        receiver: row.receiver.clone(),
        revision: row.revision,
        delivered: status == 200,
        status,
        error: if status == 200 { String::new() } else { format!("HTTP {status}") },
        at_us: world.time_us,
        ..EffectDone::default()
    };
    let done = world.state.outbox.iter().map(delivered).collect();
    world.apply(Op::EffectsDone(EffectsDone { done }));
}

/// Runs a game day with an outage of 10 s, and with the expectation that `alert` fires. The
/// receivers answer each notification with `status`.
fn run_outage(world: &mut World, alert: &str, status: u32) -> GameDayRecord {
    report_for(world, 5, Reason::Good);
    let outage = Expect::Verdict(VerdictExpectation {
        errors_max_ppm: None,
        probe: "web".to_owned(),
        verdict: Verdict::Down as i32,
        within_us: 30 * S as u64,
        recovers_within_us: 30 * S as u64,
        ..Default::default()
    });
    let page = Expect::Alert(AlertExpectation {
        alert: alert.to_owned(),
        fires_within_us: 30 * S as u64,
        resolves_within_us: 90 * S as u64,
        ..AlertExpectation::default()
    });
    let fault = PlannedFault {
        fault_id: "f1".to_owned(),
        prober: "p0".to_owned(),
        spec: Some(FaultSpec { kind: "proxy.reset".to_owned(), ..FaultSpec::default() }),
    };
    let plan = GameDayPlan {
        namespace: "default".to_owned(),
        scenario: "outage".to_owned(),
        max_duration_us: HOLD as u64,
        steps: vec![PlannedStep {
            hold_us: 10 * S as u64,
            faults: vec![fault],
            ..PlannedStep::default()
        }],
        expect: [outage, page].map(|e| Expectation { expect: Some(e), step: String::new() }).into(),
        ..GameDayPlan::default()
    };
    world.apply(Op::StartGameDay(StartGameDay { plan: Some(plan), trace_id: String::new() }));
    report_state(world, FaultState::Active, "", 0);
    report_state(world, FaultState::Seen, "", 0);

    report_for(world, 10, Reason::ConnectRefused);
    deliver_notifications(world, status);
    report_state(world, FaultState::Undone, "the proxy passes", 0);
    report_for(world, 20, Reason::Good);
    world.state.game_days.get("default/outage-1").expect("there").clone()
}

#[test]
fn timeline_shows_what_the_plan_expects() {
    let day = run_outage(&mut world_with_alert(), "web/fast", 200);
    let timeline: Vec<&str> = day.timeline.iter().map(|t| t.what.as_str()).collect();
    let expected = [
        "steady",
        "injected",
        "effect_seen",
        "first_bad",
        "down",
        "firing",
        "delivered",
        "undone",
        "recovered",
        "resolved",
    ];
    assert_eq!(timeline, expected, "{day:?}");
    assert_eq!(day.measured.iter().filter(|m| m.ok).count(), 4, "{:?}", day.measured);
}

#[test]
fn alert_of_a_probe_is_expected_like_that_of_an_slo() {
    let mut world = world_with_alert();
    world.delete("SLO", "web");
    let mut watched = probe("web", S);
    if let Some(Spec::Probe(spec)) = &mut watched.spec {
        let condition = Some(probe_alert::Condition::DownForUs(5 * S as u64));
        let alert = ProbeAlert { name: "down".to_owned(), condition, ..ProbeAlert::default() };
        spec.alerts.push(alert);
    }
    world.put(vec![watched]);
    let day = run_outage(&mut world, "web/down", 200);
    let timeline: Vec<&str> = day.timeline.iter().map(|t| t.what.as_str()).collect();
    assert!(timeline.contains(&"firing") && timeline.contains(&"delivered"), "{timeline:?}");
    let paged = day.measured.iter().find(|m| m.what == "paged after injection").expect("a page");
    assert!(paged.ok && paged.note.starts_with("predicted 5.5 s"), "{paged:?}");
    assert!(day.budgets.is_empty(), "{:?}", day.budgets);
}

#[test]
fn alert_counts_as_paged_only_if_a_receiver_accepted_it() {
    let receiver = Spec::Receiver(ReceiverSpec::default());
    for (has_route, reason) in [
        (true, "receiver pager did not accept the last notification: HTTP 404"),
        (false, "namespace default has no Route"),
    ] {
        let mut world = world_with_alert();
        world.put(vec![resource("Receiver", "pager", receiver.clone())]);
        if !has_route {
            world.delete("Route", "all");
        }
        run_outage(&mut world, "web/fast", 404);
        report_for(&mut world, 120, Reason::Good);

        let day = world.state.game_days.get("default/outage-1").expect("there");
        assert_eq!(day.result(), GameDayResult::Failed, "{day:?}");
        let paged = day.measured.iter().find(|m| m.what == "paged after injection");
        let paged = paged.expect("a line about the page");
        let note = format!("web/fast fired, but no receiver accepted it: {reason}");
        assert!(!paged.ok && paged.note.starts_with(&note), "{paged:?}");
    }
}

#[test]
fn aborted_game_day_says_never_only_of_an_event_whose_time_had_passed() {
    for (held_us, lines) in [(2 * S, &[][..]), (20 * S, &["detected after injection: never"])] {
        let mut stage = game_day::Stage::new();
        let (harmless, outage) = (game_day::step("a", "other", 60), game_day::goes_down("shop", 0));
        stage.start(game_day::plan(vec![harmless], vec![outage]));
        stage.play((held_us / S) as u32);
        stage.world.apply(Op::SetHalt(SetHalt::default()));

        let measured = stage.finish().measured;
        let said: Vec<String> =
            measured.iter().map(|m| format!("{}: {}", m.what, m.text)).collect();
        assert_eq!(said, lines, "aborted after {held_us} us");
    }
}

#[test]
fn one_namespace_can_run_only_half_of_all_game_days() {
    let mut world = World::new();
    world.join("p0", "a");
    let mut started = Vec::new();

    for namespace in ["shop", "pay", "search"] {
        let before = probity_core::gameday::running(&world.state).len();
        for n in 0..20 {
            let name = format!("{namespace}-{n}");
            let plan = GameDayPlan {
                namespace: namespace.to_owned(),
                scenario: name.clone(),
                ..game_day::plan(vec![game_day::step("cut", &name, 60)], Vec::new())
            };
            let start = StartGameDay { plan: Some(plan), ..StartGameDay::default() };
            world.apply(Op::StartGameDay(start));
        }
        started.push(probity_core::gameday::running(&world.state).len() - before);
    }

    assert_eq!(started, [16, 16, 0]);
}
