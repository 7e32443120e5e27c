//! `verdict: up` and `maxErrors`, and all expectations with three zones.

use super::*;

fn max_errors(percent: u32) -> VerdictExpectation {
    VerdictExpectation { errors_max_ppm: Some(percent * 10_000), ..up() }
}

fn in_zones(truth: Truth) -> Truth {
    Truth { failing_zones: Some(draw((truth.seed, "zones"), 1..4) as usize), ..truth }
}

#[test]
fn errors_or_hanging_requests_in_any_zone_fail() {
    for expected in [up(), max_errors(0)] {
        let make =
            |seed| Truth { hangs: seed % 2 == 0, ..in_zones(Truth::new(seed, 4 * S..15 * S)) };
        for (truth, day) in play("short outages in zones", 4, &expected, make) {
            assert_eq!(day.result(), Failed, "{truth:?} {:?}", day.measured);
        }
    }
}

#[test]
fn healthy_service_stays_up_at_any_pace() {
    let make = |seed| with_any_interval(in_zones(Truth::new(seed, 0..1)));
    for (truth, day) in play("no outages", 4, &up(), make) {
        assert_eq!(day.result(), Passed, "{truth:?} {}", day.result_reason);
    }
}

#[test]
fn no_outage_beyond_a_limit_passes_in_any_zone() {
    let back = VerdictExpectation { within_us: LIMIT_US as u64, ..up() };
    for (expected, from_us) in [(short_outage(), 0), (back, 0), (recovers(), FAULT_US + S)] {
        let make = |seed| {
            let truth = in_zones(too_long(seed));
            Truth { outage: 0..from_us + truth.outage.end - truth.outage.start, ..truth }
        };
        for (truth, day) in play("long outages in zones", 2, &expected, make) {
            assert_ne!(day.result(), Passed, "{truth:?} {:?}", day.measured);
        }
    }
}

#[test]
fn max_errors_permits_errors_only_during_the_fault() {
    for (from_us, result) in [(10 * S, Passed), (FAULT_US + S, Failed)] {
        let truth = Truth { outage: from_us..from_us + 6 * S, hangs: false, ..Truth::new(0, 0..1) };

        let day = Lab::new(&truth).run(max_errors(20));

        assert_eq!(day.result(), result, "{:?}", day.measured);
    }
}

#[test]
fn max_errors_counts_errors_that_outlast_the_fault() {
    for (failing_zones, length_s, result) in
        [(None, 4, Passed), (None, 25, Failed), (Some(1), 10, Passed), (Some(1), 60, Failed)]
    {
        let from_us = FAULT_US - 2 * S;
        let outage = from_us..from_us + length_s * S;
        let truth = Truth { outage, failing_zones, hangs: false, ..Truth::new(0, 0..1) };

        let day = Lab::new(&truth).run(max_errors(10));

        assert_eq!(day.result(), result, "{length_s} s: {:?}", day.measured);
    }
}

#[test]
fn zone_that_does_not_recover_is_inconclusive_within_max_errors() {
    let (outage, failing_zones) = (FAULT_US - 2 * S..3_600 * S, Some(1));
    let truth = Truth { outage, failing_zones, hangs: false, ..Truth::new(0, 0..1) };

    let day = Lab::new(&truth).run(max_errors(40));

    assert_eq!(day.result(), Inconclusive, "{:?}", day.measured);
}

#[test]
fn pause_for_retry_after_is_inconclusive_and_named() {
    let outage = 15 * S..16 * S;
    let truth = Truth { outage, hangs: false, pause_us: 120 * S as u64, ..Truth::new(0, 0..1) };

    let day = Lab::new(&truth).run(up());

    assert_eq!(day.result(), Inconclusive, "{:?}", day.measured);
    assert!(day.result_reason.contains("Retry-After"), "{}", day.result_reason);
}

#[test]
fn lower_limit_or_another_expectation_never_turns_a_failure_into_a_pass() {
    let with_limit = |seed: u64, limit: u32| {
        let limit_us = u64::from(limit) * S as u64;
        match seed % 4 {
            0 => max_errors(limit),
            1 => VerdictExpectation { outage_max_us: limit_us, ..up() },
            2 => VerdictExpectation { within_us: limit_us, ..up() },
            _ => VerdictExpectation { recovers_within_us: limit_us, ..recovers() },
        }
    };
    let count = std::env::var("PROBITY_OUTAGES").map_or(4, |n| n.parse().expect("a number"));
    let mut compared = 0;
    for seed in 0..count {
        let percent = [100, 33][draw((seed, "share"), 0..2) as usize];
        let truth = with_any_interval(in_zones(Truth { percent, ..Truth::new(seed, 0..90 * S) }));
        let passes = |expected| Lab::new(&truth).run_all(expected).result() == Passed;
        let limit = draw((seed, "limit"), 2..30) as u32;
        if !passes(vec![with_limit(seed, limit)]) {
            let other = with_limit(draw((seed, "other"), 0..4) as u64, 60);
            assert!(!passes(vec![with_limit(seed, limit / 2)]), "{truth:?}");
            assert!(!passes(vec![with_limit(seed, limit), other]), "{truth:?}");
            compared += 1;
        }
    }
    assert!(compared > 0, "each game day has passed");
}

#[test]
fn slow_service_stays_up() {
    for seed in 0..3 {
        let day = Lab::new(&Truth { latency_us: 3 * S, ..Truth::new(seed, 0..1) }).run(up());

        assert_eq!(day.result(), Passed, "{:?}", day.measured);
    }
}

#[test]
fn reason_names_the_failing_zone() {
    let truth = Truth { failing_zones: Some(1), ..Truth::new(0, 20 * S..21 * S) };

    let day = Lab::new(&truth).run(up());

    assert_eq!(day.result_reason, "web did not stay up in zone z0");
}
