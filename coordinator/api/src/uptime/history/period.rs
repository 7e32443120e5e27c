//! The period that a history request asks for, and how it is divided into steps.

use probity_core::history::Tier;

/// The default number of time steps in a history, used if the request gives no step length. The
/// actual number can be lower, because each step is rounded up to whole time buckets.
const STEPS_USUAL: i64 = 360;

/// The period that a reader asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Period {
    /// How far the period reaches back.
    pub length_us: i64,
    /// A date plus the present difference to calendar time. `None`: until now.
    pub until_us: Option<i64>,
    /// The length of a step, rounded up to whole buckets. `None`: a step that suits a chart.
    pub step_us: Option<i64>,
}

/// A period that is divided into steps of equal length. Each step begins at a multiple of that
/// length, so a step of one day is a calendar day in UTC.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Steps {
    pub(super) tier: Tier,
    pub(super) from_us: i64,
    pub(super) step_us: i64,
    pub(super) count: usize,
}

impl Period {
    /// Returns the period that covers the last `length_s` seconds, in steps of `step_s` seconds.
    /// The last step contains the current time.
    pub fn newest(length_s: i64, step_s: i64) -> Period {
        let (length_us, step_us) = (length_s * 1_000_000, Some(step_s * 1_000_000));
        Period { length_us, until_us: None, step_us }
    }

    pub(super) fn steps(self, now_us: i64) -> Steps {
        let (fine, coarse) = (Tier::MINUTES, Tier::HOURS);
        let length_us = self.length_us.clamp(1, coarse.span_us_max);
        let until_us = self.until_us.unwrap_or(now_us).min(now_us).max(0);
        let wanted_us =
            self.step_us.unwrap_or(length_us / STEPS_USUAL).clamp(1, coarse.span_us_max);
        let is_fine = wanted_us < coarse.width_us && until_us - length_us >= now_us - fine.kept_us;
        let tier = if is_fine { fine } else { coarse };
        let step_us = parts_of(wanted_us, tier.width_us) * tier.width_us;
        let count = parts_of(length_us, step_us);
        let from_us = (parts_of(until_us, step_us) - count) * step_us;
        Steps { tier, from_us, step_us, count: count as usize }
    }
}

/// Returns `whole / part`, rounded up: the number of parts that are needed to cover the whole.
fn parts_of(whole: i64, part: i64) -> i64 {
    (whole + part - 1) / part
}

impl Steps {
    pub(super) fn buckets_per_step(self) -> usize {
        (self.step_us / self.tier.width_us) as usize
    }

    pub(super) fn time_us(self) -> std::ops::Range<i64> {
        self.from_us..self.from_us + self.step_us * self.count as i64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steps_are_whole_buckets_of_a_tier_that_reaches_back_far_enough() {
        let (now_us, day) = (1_780_000_123_000_000, 86_400);
        for (length_s, step_s, expected) in [
            (day, 1, (Tier::MINUTES, 300, 288)),
            (2 * day, 400, (Tier::MINUTES, 600, 288)),
            (3 * day, 300, (Tier::HOURS, 3_600, 72)),
            (900 * day, day, (Tier::HOURS, day, 90)),
        ] {
            let steps = Period::newest(length_s, step_s).steps(now_us);
            assert_eq!((steps.tier, steps.step_us / 1_000_000, steps.count), expected);
            assert!(steps.time_us().contains(&now_us), "{steps:?}");
        }
    }
}
