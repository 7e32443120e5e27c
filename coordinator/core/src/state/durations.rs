//! Converts between durations and the bins of a `LatencySketch`.

/// The history stores each duration as a small integer, called a code. This is the largest code,
/// and it stands for about 38 hours.
pub(crate) const CODE_MAX: i64 = 16 * 37;

/// Compresses a duration into a small integer, called its code. The code is the number of the
/// matching histogram bin in a `LatencySketch`. The code 0 means that nothing was measured.
pub(crate) fn code_of(us: i64) -> i64 {
    let Some(exponent) = us.checked_ilog2() else { return 0 };
    let fraction = ((i128::from(us) << 4) >> exponent) as i64 & 15;
    (16 * i64::from(exponent) + fraction).min(CODE_MAX)
}

/// Converts a code back to a duration. A code stands for a range of durations, and the result is
/// the middle of that range.
pub fn duration_us(code: i64) -> Option<u64> {
    (1..=CODE_MAX).contains(&code).then(|| ((33 + 2 * (code % 16) as u64) << (code / 16)) / 32)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn code_keeps_a_duration_within_4_percent() {
        for us in [40, 1_000, 1_024, 65_535, 5_000_000, 86_400_000_000] {
            let kept = duration_us(code_of(us)).expect("a duration") as i64;
            assert!((kept - us).abs() * 25 <= us, "{us} became {kept}");
        }
        assert_eq!(duration_us(code_of(0)), None);
    }
}
