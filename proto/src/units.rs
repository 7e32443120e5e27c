//! Parses durations, percentages, ratios and sizes into integers, and formats those integers as
//! readable text.
//!
//! No library reads these texts exactly. jiff rejects `1.5d`, `.5s` and `30s1m`, which stored
//! resources can contain. bytesize reads the rate `10Mb` as megabytes, and hides an overflow.

/// One second.
pub const SECOND_US: u64 = 1_000_000;
/// One minute.
pub const MINUTE_US: u64 = 60 * SECOND_US;
/// One hour.
pub const HOUR_US: u64 = 60 * MINUTE_US;
/// One day.
pub const DAY_US: u64 = 24 * HOUR_US;

const UNITS: &[(&str, u64)] = &[
    ("us", 1),
    ("µs", 1),
    ("ms", 1_000),
    ("s", SECOND_US),
    ("m", MINUTE_US),
    ("h", HOUR_US),
    ("d", DAY_US),
    ("w", 7 * DAY_US),
];

/// Parses a duration such as `300ms`, `1h30m`, `1.5s` or `30d` into microseconds. Units: us, ms, s,
/// m, h, d, w.
pub fn parse_duration(text: &str) -> Result<u64, String> {
    let invalid =
        || format!("invalid duration {text:?}: expected for example 300ms, 30s, 1h30m, 30d");
    let mut rest = text.trim();
    if rest.is_empty() {
        return Err(invalid());
    }
    let mut total = 0u64;
    while !rest.is_empty() {
        let digits = rest.find(|c: char| !c.is_ascii_digit() && c != '.').ok_or_else(invalid)?;
        let (number, after) = rest.split_at(digits);
        let unit_end = after.find(|c: char| c.is_ascii_digit()).unwrap_or(after.len());
        let (unit, next) = after.split_at(unit_end);
        let (_, scale) = UNITS.iter().find(|(name, _)| *name == unit).ok_or_else(invalid)?;
        let part = scaled(number, *scale).ok_or_else(invalid)?;
        total = total.checked_add(part).ok_or_else(invalid)?;
        rest = next;
    }
    Ok(total)
}

/// Multiplies `number` (decimal digits, perhaps with a fraction) by `scale`. Never rounds: returns
/// `None` if the product is not a whole number.
fn scaled(number: &str, scale: u64) -> Option<u64> {
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    if whole.is_empty() && fraction.is_empty() || fraction.contains('.') || fraction.len() > 9 {
        return None;
    }
    let whole: u64 = if whole.is_empty() { 0 } else { whole.parse().ok()? };
    let part = if fraction.is_empty() {
        0
    } else {
        let value = fraction.parse::<u64>().ok()?.checked_mul(scale)?;
        let base = 10u64.pow(fraction.len() as u32);
        if value % base != 0 {
            return None;
        }
        value / base
    };
    whole.checked_mul(scale)?.checked_add(part)
}

/// The shortest exact text of a duration: 90 s is `1m30s`, 864 s is `14m24s`, 8.6 s is `8.6s`.
pub fn format_duration(us: u64) -> String {
    if us == 0 {
        return "0s".to_owned();
    }
    if us < MINUTE_US {
        let (unit, scale) = if us >= 1_000_000 {
            ("s", SECOND_US)
        } else if us >= 1_000 {
            ("ms", 1_000)
        } else {
            ("us", 1)
        };
        return format!("{}{unit}", decimal(us, scale));
    }
    let mut text = String::new();
    let mut rest = us;
    for (unit, scale) in [("d", DAY_US), ("h", HOUR_US), ("m", MINUTE_US)] {
        if rest >= scale {
            text.push_str(&format!("{}{unit}", rest / scale));
            rest %= scale;
        }
    }
    if rest > 0 {
        text.push_str(&format!("{}s", decimal(rest, 1_000_000)));
    }
    text
}

/// Formats `value / scale` as a decimal number without trailing zeros.
pub fn decimal(value: u64, scale: u64) -> String {
    let digits = scale.ilog10() as usize;
    if digits == 0 {
        return value.to_string();
    }
    let text = format!("{}.{:0digits$}", value / scale, value % scale);
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

/// Parses a percentage such as `50%` or `0.5 %` into parts per million.
pub fn parse_percent_ppm(text: &str) -> Result<u32, String> {
    let invalid = || format!("invalid percentage {text:?}: expected for example 50%");
    let number = text.trim().strip_suffix('%').ok_or_else(invalid)?.trim_end();
    let ppm = scaled(number, 10_000).ok_or_else(invalid)?;
    u32::try_from(ppm).ok().filter(|p| *p <= 1_000_000).ok_or_else(invalid)
}

/// Parses a ratio such as `0.999` into parts per million.
pub fn parse_ratio_ppm(text: &str) -> Result<u32, String> {
    let invalid = || {
        format!(
            "invalid ratio {text:?}: expected a number between 0 and 1 with at most six decimals, \
             for example 0.999"
        )
    };
    let ppm = scaled(text.trim(), 1_000_000).ok_or_else(invalid)?;
    u32::try_from(ppm).ok().filter(|p| *p <= 1_000_000).ok_or_else(invalid)
}

/// Parses a number such as `14.4` into thousandths.
pub fn parse_milli(text: &str) -> Result<u64, String> {
    scaled(text.trim(), 1_000).ok_or_else(|| {
        format!("invalid number {text:?}: expected at most three decimals, for example 14.4")
    })
}

/// Parses a size such as `256MiB`, `10kB` or `512` into bytes.
pub fn parse_bytes(text: &str) -> Result<u64, String> {
    let invalid = || format!("invalid size {text:?}: expected for example 512, 64KiB, 256MiB");
    let text = text.trim();
    let digits = text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len());
    let (number, unit) = text.split_at(digits);
    let scale = match unit.trim() {
        "" | "B" => 1,
        "kB" | "KB" => 1_000,
        "MB" => 1_000_000,
        "GB" => 1_000_000_000,
        "KiB" => 1 << 10,
        "MiB" => 1 << 20,
        "GiB" => 1 << 30,
        _ => return Err(invalid()),
    };
    scaled(number, scale).ok_or_else(invalid)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_parsed_and_formatted() {
        let cases = [
            ("300ms", 300_000),
            ("8.6s", 8_600_000),
            ("1m30s", 90_000_000),
            ("14m24s", 864_000_000),
            ("30d", 2_592_000_000_000),
            ("1d12h", 129_600_000_000),
            ("45us", 45),
        ];
        for (text, us) in cases {
            assert_eq!(parse_duration(text), Ok(us), "{text}");
            assert_eq!(format_duration(us), text);
        }
        for (text, us) in [
            ("1.5h", 90 * MINUTE_US),
            ("1.5d", 36 * HOUR_US),
            (".5s", 500_000),
            ("30s1m", 90 * SECOND_US),
        ] {
            assert_eq!(parse_duration(text), Ok(us), "{text}");
        }
        for wrong in
            ["", "5", "s", "1x", "-1s", "1.s.", "0.0000001s", "99999999999999999999d", "5 s s"]
        {
            assert!(parse_duration(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn ratios_are_parsed_exactly() {
        assert_eq!(parse_ratio_ppm("0.999"), Ok(999_000));
        assert_eq!(parse_ratio_ppm("0.99999"), Ok(999_990));
        assert!(parse_ratio_ppm("99.9").is_err());
        assert_eq!(parse_percent_ppm("0.5%"), Ok(5_000));
        assert!(parse_percent_ppm("101%").is_err());
        assert_eq!(parse_milli("14.4"), Ok(14_400));
        assert_eq!(parse_bytes("256MiB"), Ok(256 << 20));
    }
}
