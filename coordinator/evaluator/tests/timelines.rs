//! Combines the failures of probers into the failing periods of their zone.

use probity_evaluator::timeline::{Period, ProberTimeline, ZoneTimeline};

/// `x` is a time of failure. A failure at the end is still open.
fn periods(history: &str) -> Vec<Period> {
    let starts = history.match_indices(".x").map(|(at, _)| at + 1);
    let period = |start: usize| Period {
        start_us: start as i64,
        end_us: history[start..].find('.').map(|length| (start + length) as i64),
    };
    starts.map(period).collect()
}

/// `_` is a time before the prober got the check.
fn prober(history: &str) -> ProberTimeline {
    let since_us = Some(history.matches('_').count() as i64);
    ProberTimeline { since_us, runs: Vec::new(), failures: periods(history) }
}

#[test]
fn zone_fails_while_two_probers_do_or_its_only_one() {
    for (histories, failing_since_us, expected) in [
        (&[".xx..xx."][..], None, ".xx..xx."),
        (&[".xxxx...", "..xxxx.."], None, "..xxx..."),
        (&[".xx.....", "...xxxxx"], None, "........"),
        (&[".xx..xx.", "____...."], None, ".xx....."),
        (&[".xxx....", ".xxxxxx.", "...xxxx."], None, ".xxxxxx."),
        (&[".xx..xxx"], Some(5), ".xx..xxx"),
        // One good run is not a recovery yet.
        (&[".xxxxxx."], Some(1), ".xxxxxxx"),
        // The zone has stopped reporting.
        (&[], Some(3), "...xxxxx"),
    ] {
        let probers = Vec::from_iter(histories.iter().copied().map(prober));
        let zone = ZoneTimeline::of(&probers, failing_since_us);
        assert_eq!(zone.failing_periods, periods(expected), "{histories:?}");
    }
}
