//! Faults that miss a host, meet no traffic on one, or cut off a prober.

use probity_proto::v1::command::Op;

use super::*;

fn on_half_of_the_zone(step: PlannedStep) -> PlannedStep {
    let missing = vec!["web-2 has no injector".to_owned()];
    let shortfall =
        Shortfall { group: "zone".into(), reached: 1, intended: 2, missing, ..Default::default() };
    PlannedStep { shortfalls: vec![shortfall], ..step }
}

const HALF: &str = "the fault reached only 1 of 2 hosts of \"zone\": web-2 has no injector";

#[test]
fn fault_that_misses_a_host_never_passes_and_hides_no_outage() {
    let count = std::env::var("PROBITY_OUTAGES").map_or(4, |n| n.parse().expect("a number"));
    for seed in 0..count {
        let (lengths_us, result) =
            if seed % 2 == 0 { (0..25 * S, Inconclusive) } else { (35 * S..45 * S, Failed) };
        let truth = Truth { hangs: false, ..Truth::new(seed, lengths_us) };
        let cut = on_half_of_the_zone(step("cut", "db", (FAULT_US / S) as u64));

        let day = Lab::new(&truth).run_plan(plan(vec![cut], vec![Expect::Verdict(short_outage())]));

        assert_eq!(day.result(), result, "{truth:?} {}", day.result_reason);
        assert!(day.result_reason.ends_with(HALF), "{}", day.result_reason);
    }
}

#[test]
fn outage_that_half_of_a_fault_does_not_cause_is_not_a_failure() {
    let cut = on_half_of_the_zone(step("cut", "db", 10));

    let day = Stage::new().run(plan(vec![cut], vec![goes_down("shop", 10 * S)]));

    assert_result(&day, Inconclusive, HALF);
}

/// Plays a prober that holds a fault until it is withdrawn. `active` is the fault's last state.
fn follow_order(world: &mut World, prober: &str, active: FaultState) {
    let Some(fault) = world.state.faults.iter().find(|f| f.prober == prober).cloned() else {
        return;
    };
    let states =
        if fault.wanted { vec![FaultState::Active, active] } else { vec![FaultState::Undone] };
    for state in states {
        let (fault_id, at_us) = (fault.id.clone(), world.time_us);
        let report = FaultReport { fault_id, state: state.into(), at_us, ..Default::default() };
        let reports = vec![ProberFaultReport { prober: prober.to_owned(), report: Some(report) }];
        world.apply(Op::FaultReports(FaultReports { reports }));
    }
}

fn fault_on(prober: &str, kind: &str) -> PlannedFault {
    let params = [("proxy".to_owned(), "db".to_owned())].into();
    let spec = Some(FaultSpec { kind: kind.to_owned(), params, undo: 0 });
    PlannedFault { fault_id: format!("cut/{prober}"), prober: prober.to_owned(), spec }
}

#[test]
fn only_a_fault_on_traffic_may_be_idle_on_one_host() {
    for (kind, has_traffic, result) in [
        ("network.partition", true, Passed),
        ("network.partition", false, Inconclusive),
        ("cpu.load", true, Inconclusive),
    ] {
        let day = run_with_idle_host(Stage { has_traffic, ..Stage::new() }, kind);

        assert_eq!(day.result(), result, "{kind}: {}", day.result_reason);
    }
}

#[test]
fn end_of_an_older_log_does_not_pass_a_game_day_with_an_idle_host() {
    let mut stage = Stage::new();
    stage.world.state.meta_mut().version = 6;

    let day = run_with_idle_host(stage, "network.partition");

    assert_eq!(day.result(), Inconclusive, "{}", day.result_reason);
}

fn run_with_idle_host(mut stage: Stage, kind: &str) -> GameDayRecord {
    stage.world.join("idle", "b");
    let faults = vec![fault_on("injector", kind), fault_on("idle", kind)];
    stage.start(plan(vec![PlannedStep { faults, ..step("cut", "db", 5) }], vec![stays_up("shop")]));
    for _ in 0..20 {
        follow_order(&mut stage.world, "idle", FaultState::Active);
        stage.play(1);
    }
    stage.finish()
}

#[test]
fn no_expectation_of_a_working_service_counts_a_prober_inside_the_fault() {
    let with_max_errors = |e| VerdictExpectation { errors_max_ppm: Some(20_000), ..e };
    for expected in [up(), with_max_errors(up()), with_max_errors(short_outage())] {
        let truth = Truth { outage: 0..FAULT_US, hangs: false, ..Truth::new(0, 0..1) };
        let mut lab = Lab::new(&Truth { failing_zones: Some(1), ..truth });
        let faults = vec![fault_on("z0-0", "network.partition")];
        let cut = PlannedStep { faults, ..step("cut", "db", (FAULT_US / S) as u64) };
        lab.stage.start(plan(vec![cut], vec![Expect::Verdict(expected.clone())]));

        for _ in 0..400 {
            follow_order(&mut lab.stage.world, "z0-0", FaultState::Seen);
            lab.pass(S);
        }

        let day = lab.stage.day();
        assert_eq!(day.result(), Passed, "{expected:?}: {}", day.result_reason);
        assert!(day.measured.iter().all(|line| line.bad_runs == 0), "{:?}", day.measured);
    }
}

#[test]
fn halted_game_day_names_the_reason_and_the_host_of_each_undo() {
    let mut stage = Stage::new();
    stage.start(plan(vec![step("cut", "db", 60)], vec![stays_up("shop")]));
    stage.play(3);

    stage.world.apply(Op::SetHalt(SetHalt { reason: "real incident".to_owned() }));

    let day = stage.finish();
    assert_result(&day, GameDayResult::Aborted, "halted: real incident");
    let undone = day.timeline.iter().find(|entry| entry.what == "undone").expect("an undo");
    assert!(undone.detail.ends_with("; proxy.reset by injector"), "{}", undone.detail);
}
