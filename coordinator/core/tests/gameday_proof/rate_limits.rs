//! A game day whose own extra runs exhaust a rate limit.

use std::collections::BTreeMap;

use super::*;

/// Returns whether the target accepts a request at this time.
pub(super) type Limit = Box<dyn FnMut(i64) -> bool>;

/// As in nginx's `limit_req`.
fn token_bucket(request_us: i64, burst: i64) -> Limit {
    let mut full_at_us: i64 = 0;
    Box::new(move |now_us: i64| {
        let has_room = full_at_us - now_us <= burst * request_us;
        if has_room {
            full_at_us = full_at_us.max(now_us) + request_us;
        }
        has_room
    })
}

/// The first window begins with the first request.
fn fixed_window(length_us: i64, requests_max: u64) -> Limit {
    let mut first_us = None;
    let mut counts: BTreeMap<i64, u64> = BTreeMap::new();
    Box::new(move |now_us: i64| {
        let window = (now_us - *first_us.get_or_insert(now_us)) / length_us;
        let count = counts.entry(window).or_default();
        *count += 1;
        *count <= requests_max
    })
}

/// Rejects all requests for `length_us` after too many in one minute.
fn ban(length_us: i64, requests_max: u64) -> Limit {
    let mut accepted_us: Vec<i64> = Vec::new();
    let mut until_us = 0;
    Box::new(move |now_us: i64| {
        if now_us < until_us {
            return false;
        }
        accepted_us.retain(|at_us| now_us - at_us < 60 * S);
        accepted_us.push(now_us);
        if accepted_us.len() as u64 >= requests_max {
            accepted_us.clear();
            until_us = now_us + length_us;
        }
        true
    })
}

fn with_alert(truth: &Truth) -> Lab {
    let mut lab = Lab::new(truth);
    let mut probe = lab.stage.world.state.resources.iter().next().expect("the probe").clone();
    let Some(Spec::Probe(spec)) = &mut probe.spec else { unreachable!() };
    let condition = Some(probe_alert::Condition::DownForUs(60 * S as u64));
    spec.alerts = vec![ProbeAlert { name: "down".into(), severity: "page".into(), condition }];
    lab.stage.world.put(vec![probe]);
    lab
}

#[test]
fn rate_limit_is_inconclusive_and_fires_no_alert() {
    for seed in 0..18 {
        // The limit accepts a half to a tenth of the requests of one to three probers.
        let probers = 1 + seed as i64 % 3;
        let per_minute = probers * [30, 20, 6][seed as usize / 3 % 3];
        let expected = if seed < 9 { up() } else { short_outage() };
        let mut lab = with_alert(&Truth::new(seed, 0..1));
        lab.limit = Some(token_bucket(61 * S / per_minute, 10 * probers));

        let day = lab.run(expected);
        (0..120).for_each(|_| lab.pass(S));

        assert_eq!(day.result(), Inconclusive, "seed {seed}: {}", day.result_reason);
        assert!(day.result_reason.contains("rate limit"), "seed {seed}: {}", day.result_reason);
        assert!(lab.stage.world.state.episodes.is_empty(), "seed {seed}");
    }
}

#[test]
fn errors_of_the_target_still_fail_whenever_they_end() {
    for end_us in [FAULT_US, FAULT_US + 35 * S, 1_000 * S] {
        let truth = Truth { outage: 0..end_us, percent: 60, hangs: false, ..Truth::new(2, 0..1) };

        let day = with_alert(&truth).run(up());

        assert_eq!(day.result(), Failed, "{truth:?} {}", day.result_reason);
    }
}

#[test]
fn random_errors_are_not_blamed_on_a_rate_limit() {
    for seed in 0..18 {
        let percent = [15, 40][seed as usize % 2];
        let truth = Truth { outage: 0..1_000 * S, percent, hangs: false, ..Truth::new(seed, 0..1) };

        let day = with_alert(&truth).run(up());

        assert_eq!(day.result(), Failed, "{truth:?} {}", day.result_reason);
    }
}

#[test]
fn fixed_window_or_ban_is_inconclusive_and_fires_no_alert() {
    for seed in 0..3 {
        let probers = 1 + seed;
        for (name, limit, expected) in [
            ("30 s", fixed_window(30 * S, 15 * probers), up()),
            ("60 s", fixed_window(60 * S, 20 * probers), up()),
            ("60 s, failover", fixed_window(60 * S, 20 * probers), short_outage()),
            ("ban", ban(45 * S, 20 * probers), up()),
        ] {
            let mut lab = with_alert(&Truth::new(seed, 0..1));
            lab.limit = Some(limit);

            let day = lab.run(expected);
            (0..120).for_each(|_| lab.pass(S));

            let case = format!("{name}, seed {seed}: {}", day.result_reason);
            assert_eq!(day.result(), Inconclusive, "{case}");
            assert!(day.result_reason.contains("as with a rate limit"), "{case}");
            assert!(lab.stage.world.state.episodes.is_empty(), "{case}");
        }
    }
}

#[test]
fn outage_fails_and_alerts_whether_or_not_it_ends_during_the_test() {
    for end_us in [FAULT_US + 50 * S, 1_000 * S] {
        for (seed, expected) in [(0, up()), (1, short_outage()), (2, recovers())] {
            let truth = Truth {
                outage: 0..end_us,
                hangs: false,
                reason: Reason::StatusMismatch,
                ..Truth::new(seed, 0..1)
            };
            let mut lab = with_alert(&truth);

            let day = lab.run(expected);

            assert_eq!(day.result(), Failed, "{truth:?} {}", day.result_reason);
            assert!(!lab.stage.world.state.episodes.is_empty(), "{truth:?}");
        }
    }
}

#[test]
fn slow_recovery_within_its_limit_passes_without_a_pause() {
    let patient = VerdictExpectation { recovers_within_us: 90 * S as u64, ..recovers() };
    for (end_us, expected) in [(25 * S, short_outage()), (FAULT_US + 50 * S, patient)] {
        let truth = Truth {
            outage: 0..end_us,
            hangs: false,
            reason: Reason::StatusMismatch,
            ..Truth::new(0, 0..1)
        };

        let day = with_alert(&truth).run(expected);

        assert_eq!(day.result(), Passed, "{truth:?} {}", day.result_reason);
        assert!(day.timeline.iter().all(|entry| entry.what != "extra_runs"), "{:?}", day.timeline);
    }
}

#[test]
fn refused_connections_are_measured_without_a_pause() {
    let truth = Truth { outage: 0..FAULT_US, hangs: false, ..Truth::new(0, 0..1) };

    let day = with_alert(&truth).run(short_outage());

    let down_us = day.evidence.expect("evidence").outages[0].down_us;
    assert!(down_us.abs_diff(FAULT_US as u64) <= 2 * S as u64, "{down_us}");
}

/// The length in the reason of a result, and whether it is only a lower bound.
fn stated_length(reason: &str) -> (i64, bool) {
    let text = reason.strip_prefix("web was down for ").expect(reason);
    let (text, is_bound) = text.strip_prefix("at least ").map_or((text, false), |t| (t, true));
    let words = Vec::from_iter(text.split([' ', ',']));
    let parts = words.chunks(2).map_while(|pair| {
        let unit = [("min", 60), ("s", 1)].into_iter().find(|(name, _)| pair.get(1) == Some(name));
        Some(pair[0].parse::<f64>().ok()? as i64 * unit?.1)
    });
    (parts.sum::<i64>() * S, is_bound)
}

#[test]
fn headline_has_the_true_length_of_an_outage_with_an_error_status() {
    let count = std::env::var("PROBITY_OUTAGES").map_or(4, |n| n.parse().expect("a number"));
    for seed in 0..count {
        let truth = Truth::new(seed, 35 * S..90 * S);
        let truth = Truth { hangs: false, reason: Reason::StatusMismatch, ..truth };

        let day = with_alert(&truth).run(short_outage());

        assert_eq!(day.result(), Failed, "{truth:?} {}", day.result_reason);
        let (length_us, is_bound) = stated_length(&day.result_reason);
        let error_us = length_us - (truth.outage.end - truth.outage.start);
        assert!(error_us.abs() <= 2 * S, "{truth:?} {}", day.result_reason);
        assert_eq!(day.evidence.expect("evidence").outages[0].is_over, !is_bound, "{truth:?}");
    }
}

#[test]
fn outage_that_lasts_as_long_as_the_fault_needs_no_pause() {
    let reason = Reason::StatusMismatch;
    let truth = Truth { outage: 0..FAULT_US, hangs: false, reason, ..Truth::new(0, 0..1) };

    let day = with_alert(&truth).run(short_outage());

    let (length_us, is_bound) = stated_length(&day.result_reason);
    assert!((length_us - FAULT_US).abs() <= 2 * S && !is_bound, "{}", day.result_reason);
    assert!(day.timeline.iter().all(|entry| entry.what != "extra_runs"), "{:?}", day.timeline);
}

#[test]
fn errors_that_begin_with_the_undo_show_no_rate_limit() {
    for (seed, delay_us) in [(0, 0), (1, 5 * S), (2, 10 * S)] {
        let truth = Truth {
            outage: 0..35 * S,
            second_outage: FAULT_US + delay_us..FAULT_US + delay_us + 8 * S,
            hangs: false,
            reason: Reason::StatusMismatch,
            ..Truth::new(seed, 0..1)
        };

        let day = with_alert(&truth).run(short_outage());

        assert_eq!(day.result(), Failed, "{truth:?} {}", day.result_reason);
    }
}
