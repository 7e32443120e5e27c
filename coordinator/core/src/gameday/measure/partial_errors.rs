//! Distinguishes partial errors from an outage, for the words of a report. Limits count both alike,
//! but a service that fails one request in ten is not "down". No result depends on this module.

use std::ops::Range;

use probity_proto::check::CheckName;
use probity_proto::v1::*;

use super::tracks::Times;
use crate::gameday::clocks::Clock;

/// Partial errors need this many separate failures of one prober. A failover and its undo make two.
const FAILURES_MIN: usize = 3;
/// A target was down if at least half of its bad runs are in streaks of this length.
const OUTAGE_RUNS_MIN: u64 = 5;

/// Describes the target that failed longest. `None` if it was down, or had only isolated failures.
pub(in crate::gameday) fn of_step(
    day: &GameDayRecord,
    probe: &str,
    clock: &Clock<'_>,
) -> Option<PartialErrors> {
    let time = clock.ordered_us..clock.until_us;
    let mut streaks = Vec::from_iter(&day.evidence.as_ref()?.streaks);
    streaks.retain(|s| CheckName::parse(&s.check).is_some_and(|name| name.probe == probe));
    streaks.sort_by(|a, b| (&a.check, &a.prober).cmp(&(&b.check, &b.prober)));
    let targets = streaks.chunk_by(|a, b| a.check == b.check);
    let worst = targets.max_by_key(|own| total_us(own, &time, |s| s.is_bad || s.is_wait))?;
    of_target(worst, &time)
}

fn of_target(streaks: &[&RunStreak], time: &Range<i64>) -> Option<PartialErrors> {
    let failures = by_prober(streaks, time, |s| s.is_bad);
    let bad_us = total_us(streaks, time, |s| s.is_bad);
    let down_us = total_us(streaks, time, |s| {
        s.is_wait || s.is_bad && s.until_us.abs_diff(s.from_us) >= OUTAGE_RUNS_MIN * s.step_us
    });
    if failures.iter().all(|own| own.len() < FAILURES_MIN) || 2 * down_us >= bad_us {
        return None;
    }
    let start_us = failures.iter().flatten().map(|failure| failure.start).min()?;
    let end_us = failures.iter().flatten().map(|failure| failure.end).max()?;
    let all_us = total_us(streaks, &(start_us..end_us), |s| !s.is_wait);
    let percent = (100 * bad_us).div_ceil(all_us.max(1)) as u32;
    // Missed runs can also separate failures.
    if percent >= 100 {
        return None;
    }
    Some(PartialErrors { percent, length_us: end_us.abs_diff(start_us) })
}

/// For each prober, the parts of `time` that its selected streaks cover.
fn by_prober(
    streaks: &[&RunStreak],
    time: &Range<i64>,
    is_selected: fn(&RunStreak) -> bool,
) -> Vec<Vec<Range<i64>>> {
    let mut all = Vec::new();
    for own in streaks.chunk_by(|a, b| a.prober == b.prober) {
        let selected = own.iter().filter(|s| is_selected(s));
        let parts = selected.map(|s| s.from_us.max(time.start)..s.until_us.min(time.end));
        all.push(Times::of(parts.filter(|part| part.start < part.end)).0);
    }
    all
}

fn total_us(streaks: &[&RunStreak], time: &Range<i64>, is_selected: fn(&RunStreak) -> bool) -> u64 {
    let parts = by_prober(streaks, time, is_selected).into_iter().flatten();
    parts.map(|part| part.end.abs_diff(part.start)).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_recurring_short_failures_are_partial() {
        for (runs, expected) in [
            ("........", None),
            (".xxx....xx.", None),
            (".xxxxxx..x..x.", None),
            (".xx xx xx.", None),
            (".x...x....x.", Some((30, 10))),
        ] {
            let mut streaks = Vec::new();
            let mut from_us = 0;
            for same in runs.as_bytes().chunk_by(|a, b| a == b) {
                let until_us = from_us + same.len() as i64;
                let is_bad = same[0] == b'x';
                if same[0] != b' ' {
                    streaks.push(RunStreak {
                        from_us,
                        until_us,
                        is_bad,
                        step_us: 1,
                        ..RunStreak::default()
                    });
                }
                from_us = until_us;
            }

            let found = of_target(&Vec::from_iter(&streaks), &(0..i64::MAX));

            assert_eq!(found.map(|errors| (errors.percent, errors.length_us)), expected, "{runs}");
        }
    }
}
