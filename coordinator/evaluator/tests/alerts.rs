//! When consecutive or recurring failures meet `downFor`.

use probity_evaluator::alert::{DownFor, Failure, Pending};
use probity_evaluator::recurrence::{Run, recurs};

const S: i64 = 1_000_000;

/// The second at which an alert fires, if each run from second 0 on fails. The repeats of a run
/// take 5 s.
fn fires_at_s(for_s: i64, gap_s: i64, has_blip: bool) -> Option<i64> {
    let condition = DownFor { for_us: (for_s * S) as u64, down_after: 2 };
    let pending = Pending { condition, since_us: gap_s * S, due_us: for_s * S };
    (for_s.max(gap_s)..10_000).find(|now_s| {
        let latest_s = now_s / gap_s * gap_s;
        let failure = Failure {
            runs: (now_s / gap_s + 1) as u32,
            first_us: Some(0),
            latest_us: latest_s * S,
            duration_us: 0,
            next_us: (latest_s + gap_s) * S,
            has_blip,
            awaits_repeats: now_s - latest_s < 5,
        };
        pending.is_confirmed_by(&failure, now_s * S)
    })
}

#[test]
fn lasting_failure_fires_within_two_minutes_after_it_is_due() {
    for for_s in 0..=300 {
        for gap_s in 1..=300 {
            for (has_blip, delay_max_s) in [(false, 65), (true, 120)] {
                let fired_s = fires_at_s(for_s, gap_s, has_blip).expect("it fires");
                let deadline_s = for_s.max(gap_s) + delay_max_s;
                assert!(fired_s <= deadline_s, "{for_s}, {gap_s}, {has_blip}: {fired_s}");
            }
        }
    }
}

#[test]
fn alert_waits_for_a_run_that_is_due_soon() {
    for (for_s, gap_s, has_blip, expected_s) in
        [(60, 30, false, 65), (45, 30, false, 65), (60, 30, true, 90), (400, 300, true, 400)]
    {
        assert_eq!(fires_at_s(for_s, gap_s, has_blip), Some(expected_s), "{for_s}, {gap_s}");
    }
}

#[test]
fn three_failures_with_four_bad_runs_recur() {
    for (history, blips, expected) in [
        ("....xx......xx", 0, false),
        ("..x....x.....x", 0, false),
        ("..x...xx.....x", 0, true),
        ("..b...bb.....b", 9, false),
        ("..b...bb.....b", 10, true),
        ("..........FFFF", 0, true),
    ] {
        let runs = history.chars().rev().map(|run| match run {
            'x' => Run::Bad,
            'b' => Run::Blip,
            'F' => Run::Partial,
            _ => Run::Good,
        });
        assert_eq!(recurs(runs, 3, blips), expected, "{history} with {blips} blips");
    }
}
