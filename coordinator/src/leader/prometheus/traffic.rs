//! Judges by the past traffic of a service for how long a pause is usual.
//!
//! A pause is usual while the service was quiet at about the same time one cycle earlier. The cycle
//! is a week, or for a shorter past a day or an hour. So an office's service may rest at night, but
//! not at noon.
//!
//! A service with about one request a minute may pause for a day, or for twice its longest pause,
//! but at most for a week.

use probity_proto::times::{DAY_US, HOUR_US, MINUTE_US};

use super::answer::Sample;

/// The time between two rates, and the window of each.
pub(super) const STEP_US: i64 = 15 * MINUTE_US;
/// Up to 20 events in a step are quiet: gaps of several minutes then come by chance.
const QUIET_RATE: f64 = 20.0 / 900.0;
/// Traffic can begin and end this much earlier or later than in the last cycle.
const SLACK_US: i64 = 2 * STEP_US;
/// The last cycle says nothing about a service that has become this many times as busy.
const GROWTH_MAX: f64 = 10.0;
const WEEK_US: i64 = 7 * DAY_US;

/// Until when the pause after the last of these rates is usual. `None` if it is not usual at all.
pub(super) fn usual_until_us(rates: &[Sample]) -> Option<i64> {
    let first_us = rates.first()?.at_us;
    let last = rates.last()?;
    // A renamed metric must not look idle for ever.
    let longest_us = rates.windows(2).map(|pair| pair[1].at_us - pair[0].at_us).max().unwrap_or(0);
    let limit_us = last.at_us + (2 * longest_us).clamp(DAY_US, WEEK_US);
    // Counters are flat before they expire, which is a part of the pause.
    let end_us = rates.iter().rfind(|rate| rate.value > 0.0).unwrap_or(last).at_us;
    let peak = |from_us: i64, until_us: i64| {
        let later = &rates[rates.partition_point(|rate| rate.at_us < from_us)..];
        later.iter().take_while(|r| r.at_us <= until_us).map(|r| r.value).fold(0.0, f64::max)
    };
    let recent = peak(end_us - SLACK_US, end_us);
    let cycles = [WEEK_US, DAY_US, HOUR_US];
    let Some(cycle_us) = cycles.into_iter().find(|us| end_us - us >= first_us) else {
        return (recent <= QUIET_RATE).then_some(limit_us);
    };
    if recent > QUIET_RATE.max(GROWTH_MAX * peak(first_us, end_us - cycle_us + SLACK_US)) {
        return None;
    }
    let steps = |from_us: i64, until_us: i64| (from_us..=until_us).step_by(STEP_US as usize);
    let was_quiet = |at_us: &i64| {
        let earlier_us = end_us - cycle_us + (at_us - end_us) % cycle_us;
        // The first and the last step have traffic for only a part of their time.
        steps(earlier_us - SLACK_US, earlier_us + SLACK_US)
            .any(|us| first_us < us && us < end_us && peak(us, us) <= QUIET_RATE)
    };
    steps(end_us, limit_us).take_while(was_quiet).last()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pause_is_usual_while_the_last_cycle_was_quiet() {
        type RateAt = fn(i64) -> Option<f64>;
        let office: RateAt = |h| (h / 24 % 7 < 5 && (8..18).contains(&(h % 24))).then_some(5.0);
        let cases: [(&str, RateAt, i64, Option<i64>); 9] = [
            ("busy", |_| Some(5.0), 200, None),
            ("busy, then flat", |h| Some(if h < 3 { 5.0 } else { 0.0 }), 4, None),
            ("quiet", |_| Some(0.01), 3, Some(23)),
            ("quiet and new", |_| Some(0.01), 1, Some(23)),
            ("quiet a week ago", |h| Some(if h < 100 { 0.01 } else { 5.0 }), 200, None),
            ("the second evening", office, 24 + 18, Some(14)),
            ("the second noon", office, 24 + 12, None),
            ("Monday noon", office, 7 * 24 + 12, None),
            ("Friday evening", office, 11 * 24 + 18, Some(62)),
        ];
        for (what, rate, hours, expected) in cases {
            let sample = |step| Some(Sample { at_us: step * STEP_US, value: rate(step / 4)? });
            let rates: Vec<Sample> = (0..4 * hours).filter_map(sample).collect();

            assert_eq!(usual_until_us(&rates).map(|us| us / HOUR_US - hours), expected, "{what}");
        }
    }
}
