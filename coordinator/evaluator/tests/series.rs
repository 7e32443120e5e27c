//! Packs runs into a series, and reads them back.

use probity_evaluator::Outcome;
use probity_evaluator::series::{self, Origin, RUNS_MAX, Run};

fn good(at_us: i64, duration_us: Option<u64>) -> Run {
    Run { at_us, outcome: Outcome::Good, duration_us, origin: Origin::Scheduled }
}

fn pack(runs: impl IntoIterator<Item = Run>) -> Vec<u8> {
    let mut bytes = Vec::new();
    runs.into_iter().for_each(|run| series::push(&mut bytes, run));
    bytes
}

fn rounded(duration_us: u64) -> Option<u64> {
    series::runs(&pack([good(0, Some(duration_us))])).next()?.duration_us
}

#[test]
fn series_has_the_latest_runs_after_each_push() {
    let mut seed = 1_u64;
    let mut random = |below: u64| {
        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (seed >> 33) % below
    };
    for rarity in [1, 10, 200] {
        let mut bytes = Vec::new();
        let mut all = Vec::new();
        let mut at_us = 1_780_000_000_000_000;
        for _ in 0..5_000 {
            at_us += if random(rarity) == 0 { random(3) << random(40) } else { 30_000_000 } as i64;
            let mut run = good(at_us, rounded(random(1_000_000)));
            if random(rarity) == 0 {
                run.outcome = [Outcome::Good, Outcome::Bad, Outcome::Missed][random(3) as usize];
                run.origin =
                    [Origin::Scheduled, Origin::Extra, Origin::Repeats][random(3) as usize];
                run.duration_us = None;
            }
            all.insert(0, run);
            all.truncate(RUNS_MAX);

            series::push(&mut bytes, run);

            assert_eq!(Vec::from_iter(series::runs(&bytes)), all);
        }
    }
}

#[test]
fn healthy_series_takes_73_bytes() {
    let bytes = pack((0..500).map(|n| good(n * 30_000_000, Some(n as u64 * 999))));
    assert_eq!(bytes.capacity(), 73);
}

#[test]
fn durations_up_to_a_day_are_within_seven_percent() {
    let mut duration_us = 128;
    while duration_us <= 86_400_000_000 {
        let error_us = rounded(duration_us).expect("a duration").abs_diff(duration_us);
        assert!(error_us * 100 <= duration_us * 7, "{duration_us} is off by {error_us}");
        duration_us += duration_us / 100;
    }
    assert!(rounded(u64::MAX) > Some(86_400_000_000));
}

#[test]
fn stored_format_does_not_change() {
    let extra = Run { outcome: Outcome::Bad, origin: Origin::Extra, ..good(300, None) };
    let bytes = pack([good(100, Some(1_000)), extra]);
    assert_eq!(bytes, [44, 1, 0, 0, 0, 0, 0, 0, 250, 244, 246, 245, 200, 1, 31]);
}

#[test]
fn damaged_series_accepts_new_runs() {
    let whole = pack([i64::MIN, i64::MAX, 0].map(|at_us| good(at_us, None)));
    for length in 0..whole.len() {
        for byte in 0..=u8::MAX {
            let mut bytes = [&whole[..length], &[byte; 12], &[1]].concat();
            series::push(&mut bytes, good(7, None));
            assert_eq!(Vec::from_iter(series::runs(&bytes))[0], good(7, None));
        }
    }
}
