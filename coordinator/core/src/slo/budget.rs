//! Error budgets: the share of runs that may be bad, 1 - objective.

use std::ops::Range;

use probity_proto::v1::{Bucket, CountUnit, SloSpec};

use super::buckets::scaled;

/// The share of runs that an objective allows to be bad, in parts per million.
pub fn allowed_ppm(target_ppm: u32) -> u64 {
    u64::from(1_000_000u32.saturating_sub(target_ppm))
}

/// The part of `whole` that an objective allows to be bad.
pub(crate) fn allowed_of(whole: u64, target_ppm: u32) -> u64 {
    (u128::from(whole) * u128::from(allowed_ppm(target_ppm)) / 1_000_000) as u64
}

/// The share of the budget that `bad` spends, in parts per million, if the window has `whole`.
pub(crate) fn share_ppm(bad: u64, whole: u64, target_ppm: u32) -> u64 {
    let allowed = u128::from(whole) * u128::from(allowed_ppm(target_ppm).max(1));
    let share = (u128::from(bad) * 1_000_000 * 1_000_000).checked_div(allowed).unwrap_or(0);
    u64::try_from(share).unwrap_or(u64::MAX)
}

/// The counts of which a budget is a share: all of the time, or the counts so far together with
/// those that the same rate brings until the end. The counts took `took_us` to arise.
pub(super) fn expected(
    unit: CountUnit,
    counts: &Bucket,
    took_us: u64,
    time: &Range<i64>,
    end_us: i64,
) -> u64 {
    let (so_far, left_us) = (counts.good.saturating_add(counts.bad), time.end - end_us);
    match unit {
        CountUnit::Time => time.end.abs_diff(time.start),
        CountUnit::Runs | CountUnit::MilliEvents => {
            so_far.saturating_add(scaled(so_far, left_us.max(0) as u64, took_us))
        }
    }
}

/// Returns how long a full outage takes to use up the SLO's error budget. For example, 99.9% over
/// 30 days allows about 43 minutes.
pub(crate) fn full_outage_us(slo: &SloSpec) -> u64 {
    allowed_of(slo.window_us, slo.target_ppm)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn budget_is_the_rest_of_the_objective() {
        assert_eq!(allowed_ppm(999_000), 1_000);
        assert_eq!(allowed_of(30 * 24 * 3_600, 999_000), 2_592);
        assert_eq!(allowed_ppm(1_000_001), 0, "an invalid objective allows nothing");
    }
}
