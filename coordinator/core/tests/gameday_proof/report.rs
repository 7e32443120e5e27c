//! The report shows the runs that decided the result.

use super::*;

/// An outage that is too short for the verdict of a default probe.
fn brief_outage() -> Truth {
    Truth { outage: S..15 * S, hangs: false, ..Truth::new(0, 0..1) }
}

#[test]
fn chart_totals_and_timeline_include_extra_runs() {
    let mut lab = Lab::new(&brief_outage());

    let day = lab.run(short_outage());

    let drawn = lab.stage.world.state.game_day_lanes.iter().flat_map(|lane| &lane.runs);
    let bad = drawn.filter(|runs| runs.is_extra && runs.reason() == Reason::ConnectRefused);
    assert_eq!(Vec::from_iter(bad.map(|runs| runs.count)), [14]);
    assert_eq!(day.accounts[0].extra_bad, 14);
    let first = day.timeline.iter().find(|entry| entry.what == "first_bad").expect("an entry");
    assert!(first.at_us - day.injected_at_us <= 2 * S, "{:?}", day.timeline);
}

#[test]
fn recovery_of_an_undetected_outage_is_measured() {
    let truth = Truth { outage: FAULT_US - 19 * S..FAULT_US, ..brief_outage() };

    let day = Lab::new(&truth).run(VerdictExpectation { within_us: 10 * S as u64, ..recovers() });

    assert_eq!(day.result_reason, "web was not detected as down within 10 s");
    let outages = &day.evidence.as_ref().expect("evidence").outages;
    assert!(outages[0].is_over, "{outages:?}");
}

#[test]
fn reason_distinguishes_partial_errors_from_an_outage() {
    for (percent, start) in [(40, "web had "), (100, "web was down for ")] {
        let truth = Truth { outage: 0..50 * S, percent, ..brief_outage() };

        let day = Lab::new(&truth).run(VerdictExpectation { outage_max_us: 5 * S as u64, ..up() });

        assert!(day.result_reason.starts_with(start), "{}", day.result_reason);
    }
}

#[test]
fn outage_without_a_bad_run_is_a_delay() {
    let healthy = Truth::new(0, 0..1);
    let frozen = Truth { outage: 5 * S..13 * S, hangs: true, ..healthy.clone() };
    for (truth, delay, start) in [
        (Truth { latency_us: 8 * S, ..healthy }, Delay::Steady, "web gave no response for "),
        (frozen, Delay::NoResponse, "web gave no response for "),
        (brief_outage(), Delay::None, "web was down for "),
    ] {
        let expected = VerdictExpectation { outage_max_us: 2 * S as u64, ..up() };

        let day = Lab::new(&truth).run(expected);

        assert_ne!(day.result(), Passed, "{truth:?}");
        assert!(day.result() != Failed || day.result_reason.starts_with(start), "{day:?}");
        assert_eq!(day.evidence.expect("evidence").outages[0].delay(), delay, "{truth:?}");
    }
}

#[test]
fn members_of_a_parallel_step_count_their_runs_separately() {
    let member = |name| PlannedStep { group: "both".to_owned(), ..step(name, name, 10) };

    let day = Stage::new().run(plan(vec![member("db"), member("dns")], vec![stays_up("shop")]));

    let note = &day.measured[0].note;
    assert!(note.starts_with("runs during db: 20 good, 0 bad; during dns: 20 good"), "{note}");
}
