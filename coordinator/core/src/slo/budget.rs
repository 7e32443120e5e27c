//! Error budgets: the share of runs that may be bad, 1 - objective.

use probity_proto::v1::SloSpec;

/// The share of runs that an objective allows to be bad, in parts per million.
pub fn allowed_ppm(target_ppm: u32) -> u64 {
    u64::from(1_000_000u32.saturating_sub(target_ppm))
}

/// The part of `whole` that an objective allows to be bad.
pub(crate) fn allowed_of(whole: u64, target_ppm: u32) -> u64 {
    (u128::from(whole) * u128::from(allowed_ppm(target_ppm)) / 1_000_000) as u64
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
