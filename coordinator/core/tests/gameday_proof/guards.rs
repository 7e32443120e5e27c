//! The guard `{probe, downFor}`, on a probe that no expectation names.

use probity_core::gameday::preview;

use super::*;

const DOWN_FOR_US: i64 = 5 * S;
const NO_GOOD_RUN: &str = "abortIf: no good run of web was reported for 5 s";

fn guarded(step: PlannedStep) -> GameDayPlan {
    let down_for_us = DOWN_FOR_US as u64;
    let guard = Condition { probe: "web".to_owned(), down_for_us, ..Condition::default() };
    GameDayPlan { abort_if: vec![guard], ..plan(vec![step], vec![]) }
}

/// The reason for the abort, and its time since the injection.
fn abort(lab: &mut Lab) -> Option<(String, i64)> {
    for _ in 0..400 {
        lab.pass(S / 5);
        let day = lab.stage.day();
        if day.abort_asked {
            return Some((day.result_reason, lab.stage.world.time_us - day.injected_at_us));
        }
    }
    None
}

fn abort_in(truth: &Truth) -> Option<(String, i64)> {
    let mut lab = Lab::new(truth);
    lab.stage.start(guarded(step("cut", "db", 60)));
    abort(&mut lab)
}

#[test]
fn total_outage_is_ended_soon_after_down_for_even_if_requests_hang() {
    for seed in 0..6 {
        let truth = Truth { hangs: seed % 2 == 0, ..Truth::new(seed, 50 * S..51 * S) };

        let (reason, after_us) = abort_in(&truth).expect("an abort");

        assert_eq!(reason, if truth.hangs { NO_GOOD_RUN } else { "abortIf: web was down for 5 s" });
        let late_us = after_us - truth.outage.start - DOWN_FOR_US;
        assert!((0..3 * S / 2).contains(&late_us), "{late_us} us late: {truth:?}");
    }
}

#[test]
fn short_outage_slow_responses_and_single_hanging_requests_do_not_abort() {
    let healthy = Truth::new(0, 0..1);
    for truth in [
        Truth { hangs: false, ..Truth::new(0, 3 * S..4 * S) },
        Truth { latency_us: 3 * S, ..healthy.clone() },
        Truth { outage: 0..60 * S, percent: 10, hangs: true, ..healthy.clone() },
        Truth { pace_us: Some(0), ..healthy },
    ] {
        assert_eq!(abort_in(&truth), None, "{truth:?}");
    }
}

#[test]
fn probe_without_extra_runs_is_guarded_at_its_interval() {
    let truth = Truth { pace_us: Some(0), interval_us: 10 * S, ..Truth::new(1, 50 * S..51 * S) };

    let (_, after_us) = abort_in(&truth).expect("an abort");

    let late_us = after_us - truth.outage.start - DOWN_FOR_US;
    assert!((0..11 * S).contains(&late_us), "{late_us} us late: {truth:?}");
}

#[test]
fn no_fault_is_injected_if_the_guard_has_lost_its_extra_runs() {
    let mut lab = Lab::new(&Truth { is_fragile: true, ..Truth::new(0, 0..1) });

    let day = lab.run_plan(guarded(step("cut", "db", 60)));

    let reason = "step cut was not injected: web failed under the extra runs that its guard needs: \
                  set a longer extraRuns in the probe";
    assert_result(&day, Inconclusive, reason);
}

#[test]
fn pause_of_the_extra_runs_is_not_called_down() {
    let pause_us = 60 * S as u64;
    let truth = Truth { hangs: false, pause_us, ..Truth::new(0, 2 * S..3 * S) };

    let (reason, _) = abort_in(&truth).expect("an abort");

    assert_eq!(reason, NO_GOOD_RUN);
}

#[test]
fn healthy_target_is_not_blamed_for_reports_that_cannot_be_committed() {
    let mut lab = Lab::new(&Truth::new(0, 0..1));
    lab.stage.start(guarded(step("cut", "db", 60)));
    for _ in 0..20 {
        lab.pass(S);
    }
    assert!(!lab.stage.day().abort_asked);

    lab.stage.world.pass(DOWN_FOR_US + 2 * S);

    assert_eq!(lab.stage.day().result_reason, NO_GOOD_RUN);
}

#[test]
fn failing_zone_aborts_unless_its_prober_is_inside_the_fault() {
    let truth =
        Truth { failing_zones: Some(1), outage: 0..60 * S, hangs: false, ..Truth::new(0, 0..1) };
    for (host, expected) in [("z0-0", None), ("z1-0", Some("web was down for 5 s in zone z0"))] {
        let mut cut = step("cut", "db", 60);
        cut.faults[0].prober = host.to_owned();
        cut.faults[0].spec.as_mut().expect("a spec").kind = "network.partition".to_owned();
        let mut lab = Lab::new(&truth);
        lab.stage.start(guarded(cut));
        while lab.stage.world.state.faults.is_empty() {
            lab.pass(S);
        }
        let fault_id = lab.stage.world.state.faults.iter().next().expect("one").id.clone();
        let (state, at_us) = (FaultState::Active.into(), lab.stage.world.time_us);
        let report = Some(FaultReport { fault_id, state, at_us, ..FaultReport::default() });
        let reports = vec![ProberFaultReport { prober: host.to_owned(), report }];
        lab.stage.world.apply(command::Op::FaultReports(FaultReports { reports }));

        let reason = abort(&mut lab).map(|(reason, _)| reason);

        assert_eq!(reason, expected.map(|text| format!("abortIf: {text}")), "fault on {host}");
    }
}

#[test]
fn plan_states_the_delay_of_each_guard() {
    let lab = Lab::new(&Truth::new(0, 0..1));
    let mut plan = guarded(step("cut", "db", 60));
    plan.abort_if.push(has_verdict("web", Verdict::Down));

    let notes = preview::notes(&lab.stage.world.state, &plan);

    assert!(notes[0].starts_with("extra runs: web runs every 1s"), "{notes:?}");
    assert_eq!(notes[1], "guard: aborts at most 7 s into an outage of web");
    assert!(notes[2].ends_with("into an outage of web; downFor is faster"), "{notes:?}");
}
