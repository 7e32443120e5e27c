//! Writes shares as percentages. Only the whole is shown as 100: a reader takes that for "no
//! failure". The functions use integers, so the core may call them.

use crate::units::decimal;

const WHOLE_PPM: u64 = 1_000_000;
const PERCENT_PPM: u64 = 10_000;

/// A share with all its digits: `99.9996%`.
pub fn exact(ppm: u64) -> String {
    format!("{}%", decimal(ppm, PERCENT_PPM))
}

/// The number of a percentage, with up to `decimals` decimals and without the unit.
pub fn number(ppm: i64, decimals: u32) -> String {
    let rounded = round(ppm.unsigned_abs(), decimals);
    let sign = if ppm < 0 && rounded > 0 { "-" } else { "" };
    format!("{sign}{}", decimal(rounded, PERCENT_PPM))
}

/// Rounds a share to `decimals` decimals of a percent. A part never becomes the whole.
pub fn round(ppm: u64, decimals: u32) -> u64 {
    let step = 10u64.pow(4u32.saturating_sub(decimals));
    let rounded = ppm.saturating_add(step / 2) / step * step;
    if ppm < WHOLE_PPM { rounded.min(WHOLE_PPM - step) } else { rounded }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_whole_is_a_hundred() {
        for (ppm, decimals, text) in [
            (1_000_000, 3, "100"),
            (999_996, 4, "99.9996"),
            (999_996, 3, "99.999"),
            (999_996, 0, "99"),
            (34_726, 3, "3.473"),
            (2_500_000, 1, "250"),
            (-125_000, 1, "-12.5"),
            (-1, 3, "0"),
        ] {
            assert_eq!(number(ppm, decimals), text, "{ppm} with {decimals} decimals");
        }
    }
}
