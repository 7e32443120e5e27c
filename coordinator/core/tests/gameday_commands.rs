//! Game days whose fault is a command. The tests play the prober or the observer that runs it.

use probity_proto::commands::{API_SERVER, KIND, OBSERVED_KIND, PERMANENT_KIND};
use probity_proto::v1::FaultState::{Active, Refused, Seen, Undone, Unknown, Unspecified};
use probity_proto::v1::GameDayResult::{Failed, Inconclusive, Passed};
use probity_proto::v1::command::Op;
use probity_proto::v1::*;

use crate::common::S;
use crate::common::game_day::*;

/// Starts a game day whose first step has started a command, and lasts for 10 s.
fn started(mut stage: Stage, kind: &str, prober: &str, later_steps: &[PlannedStep]) -> Stage {
    let mut first = step("a", "other", 10);
    first.faults[0].prober = prober.to_owned();
    let spec = first.faults[0].spec.get_or_insert_default();
    spec.kind = kind.to_owned();
    spec.params.insert("undoBy[0]".to_owned(), "mend".to_owned());
    stage.start(plan([&[first], later_steps].concat(), vec![stays_up("shop")]));
    report(&mut stage, Active);
    stage
}

fn fault(stage: &Stage) -> FaultRecord {
    stage.world.state.faults.iter().next().expect("a fault").clone()
}

fn report(stage: &mut Stage, state: FaultState) {
    let FaultRecord { id: fault_id, prober, .. } = fault(stage);
    let (state, at_us, detail) = (state.into(), stage.world.time_us, "detail".to_owned());
    let report = Some(FaultReport { fault_id, state, at_us, detail, ..FaultReport::default() });
    let reports = vec![ProberFaultReport { prober, report }];
    stage.world.apply(Op::FaultReports(FaultReports { reports }));
}

fn play_with_renewals(stage: &mut Stage, seconds: u32) {
    for _ in 0..seconds {
        stage.play(1);
        report(stage, Unspecified);
    }
}

#[test]
fn slow_commands_have_time_and_the_step_lasts_from_the_exit() {
    for (kind, prober) in [(KIND, "p0"), (OBSERVED_KIND, "laptop (observe)")] {
        let mut stage = started(Stage::new(), kind, prober, &[]);
        play_with_renewals(&mut stage, 50);
        report(&mut stage, Seen);

        play_with_renewals(&mut stage, 9);
        assert!(fault(&stage).wanted, "{kind}");
        play_with_renewals(&mut stage, 2);
        assert!(!fault(&stage).wanted, "{kind}");

        play_with_renewals(&mut stage, 50);
        report(&mut stage, Undone);
        assert_result(&stage.finish(), Passed, "");
    }
}

#[test]
fn no_step_follows_a_failed_command_or_undo() {
    for (states, unsaid) in [(&[Refused][..], "injected"), (&[Seen, Unknown], "undone")] {
        let mut stage = started(Stage::new(), KIND, "p0", &[step("b", "cart", 5)]);
        states.iter().for_each(|state| report(&mut stage, *state));

        let day = stage.finish();

        assert_result(&day, Inconclusive, "on p0: detail");
        assert!(day.timeline.iter().all(|entry| entry.what != unsaid), "{:?}", day.timeline);
        assert_eq!(stage.world.state.faults.len(), 1);
    }
}

#[test]
fn observer_that_vanishes_leaves_its_undo_in_the_report() {
    for last in [Active, Seen] {
        let mut stage = started(Stage::new(), OBSERVED_KIND, "laptop (observe)", &[]);
        report(&mut stage, last);

        stage.play(22);

        let reason = "on laptop (observe): gameday observe stopped reporting, so the fault may \
            still be active: run `mend`";
        assert_result(&stage.day(), Inconclusive, reason);
    }
}

#[test]
fn runs_before_the_exit_of_a_command_prove_nothing() {
    let mut stage = Stage::new();
    stage.world.put(vec![alerting_probe("shop", 20 * S, 2)]);
    stage.play(60);
    let mut stage = started(stage, KIND, "p0", &[]);
    stage.play(60);
    report(&mut stage, Seen);
    stage.play(10);
    report(&mut stage, Undone);

    let reason = "step a was active for less than an interval of shop";
    assert_result(&stage.finish(), Inconclusive, reason);
}

#[test]
fn runs_count_until_the_end_of_the_step_of_a_slow_command() {
    for (kind, prober) in [(KIND, "p0"), (OBSERVED_KIND, "laptop (observe)")] {
        let mut stage = started(Stage::new(), kind, prober, &[]);
        play_with_renewals(&mut stage, 30);
        report(&mut stage, Seen);
        stage.broken = Some("shop");
        play_with_renewals(&mut stage, 1);
        stage.broken = None;
        play_with_renewals(&mut stage, 9);
        report(&mut stage, Undone);

        let day = stage.finish();

        let note = "runs during the fault: 78 good, 2 bad; error rates up to 4% may go undetected";
        assert_eq!(day.measured[0].note, note, "{kind}");
    }
}

#[test]
fn outage_after_the_grace_period_of_a_pod_fails_the_game_day() {
    let mut stage = started(Stage::new(), "pod.evict", API_SERVER, &[]);
    stage.play(60);
    assert!(fault(&stage).wanted, "the pod still runs");

    report(&mut stage, Seen);
    stage.broken = Some("shop");
    stage.play(8);
    stage.broken = None;
    stage.play(3);

    assert!(!fault(&stage).wanted);
    report(&mut stage, Undone);
    assert_result(&stage.finish(), Failed, "shop did not stay up");
}

#[test]
fn command_without_an_undo_outlasts_the_failure_of_another_but_not_a_halt() {
    for is_halted in [false, true] {
        let mut steps = vec![step("a", "other", 10), step("b", "forbidden", 10)];
        steps.iter_mut().for_each(|step| step.group = "both".to_owned());
        steps[0].faults[0].prober = "p0".to_owned();
        steps[0].faults[0].spec.get_or_insert_default().kind = PERMANENT_KIND.to_owned();
        let mut stage = Stage::new();
        stage.start(plan(steps, vec![stays_up("shop")]));
        report(&mut stage, Active);
        stage.play(30);
        assert!(stage.day().abort_asked && fault(&stage).wanted);

        if is_halted {
            stage.world.apply(Op::SetHalt(SetHalt::default()));
        } else {
            report(&mut stage, Seen);
        }

        assert!(!fault(&stage).wanted);
        report(&mut stage, Undone);
        assert_eq!(stage.finish().result(), Inconclusive);
    }
}
