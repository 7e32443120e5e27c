//! The checks after the last fault, in a game day that is stopped early.

use probity_proto::commands::CHECK_KIND;
use probity_proto::v1::GameDayResult::Aborted;
use probity_proto::v1::command::Op;
use probity_proto::v1::*;

use crate::common::S;
use crate::common::game_day::*;
use crate::gameday_failover::helper;

const CHECK: &str = "default/outage-1/count";

/// A game day in the third second of a fault of 40 s.
fn started(max_duration_s: u64) -> Stage {
    let steps = vec![step("cut", "db", 40), helper("count", CHECK_KIND)];
    let max_duration_us = max_duration_s * S as u64;
    let mut stage = Stage::new();
    stage.start(GameDayPlan { max_duration_us, ..plan(steps, vec![stays_up("shop")]) });
    stage.play(3);
    stage
}

fn abort() -> Op {
    Op::AbortGameDay(AbortGameDay {
        namespace: "default".into(),
        name: "outage-1".into(),
        reason: "enough".into(),
    })
}

fn halt() -> Op {
    Op::SetHalt(SetHalt::default())
}

fn check(stage: &Stage) -> Option<&FaultRecord> {
    stage.world.state.faults.get(CHECK)
}

fn exit_with(stage: &mut Stage, code: i32) {
    for state in [FaultState::Active, FaultState::Undone] {
        let last_lines = "15 lost".to_owned();
        let report = Some(FaultReport {
            fault_id: CHECK.to_owned(),
            state: state.into(),
            at_us: stage.world.time_us,
            helper_end: Some(HelperEnd { exit_code: Some(code), last_lines, stop_code: 0 }),
            ..FaultReport::default()
        });
        let reports = vec![ProberFaultReport { prober: "p0".to_owned(), report }];
        stage.world.apply(Op::FaultReports(FaultReports { reports }));
    }
}

fn check_lines(day: &GameDayRecord) -> Vec<&str> {
    let lines = day.measured.iter().filter(|line| line.kind() == MeasuredKind::Check);
    lines.map(|line| line.text.as_str()).collect()
}

#[test]
fn closing_check_runs_after_an_abort() {
    for (code, reason) in [(0, "enough"), (1, "enough; 15 lost (check count)")] {
        let mut stage = started(120);
        stage.world.apply(abort());
        assert!(check(&stage).is_none(), "the fault is not undone yet");

        stage.play(8);
        exit_with(&mut stage, code);

        let day = stage.finish();
        assert_result(&day, Aborted, reason);
        assert_eq!(check_lines(&day).concat(), format!("exit code {code}"));
    }
}

#[test]
fn closing_check_gets_its_timeout_after_max_duration() {
    let mut stage = started(5);
    stage.play(10);
    let check = check(&stage).expect("an order");
    assert!(check.wanted && check.not_after_us > check.created_at_us + 20 * S, "{check:?}");
}

#[test]
fn closing_check_waits_a_limited_time_for_the_service() {
    let mut stage = started(120);
    stage.broken = Some("shop");
    stage.world.apply(abort());

    stage.play(25);
    assert!(check(&stage).is_none(), "the service is down");

    stage.play(10);
    assert!(check(&stage).is_some(), "the wait limit has passed");
}

#[test]
fn halt_skips_the_closing_check_and_lists_it() {
    let mut stage = started(120);
    stage.world.apply(halt());

    let day = stage.finish();

    assert_eq!(check(&stage), None);
    assert_eq!(check_lines(&day), ["unknown"]);
}

#[test]
fn halt_or_another_abort_stops_the_closing_check() {
    for op in [halt(), abort()] {
        let mut stage = started(120);
        stage.world.apply(abort());
        stage.play(8);

        stage.world.apply(op);

        assert!(!check(&stage).expect("an order").wanted);
        assert_eq!(check_lines(&stage.finish()), ["unknown"]);
    }
}
