//! Writes times and durations for people.
//!
//! The constants are signed, like times. [`units`] has them unsigned, like the lengths in a spec.

use crate::units;

/// One second.
pub const SECOND_US: i64 = 1_000_000;
/// One minute.
pub const MINUTE_US: i64 = 60 * SECOND_US;
/// One hour.
pub const HOUR_US: i64 = 60 * MINUTE_US;
/// One day.
pub const DAY_US: i64 = 24 * HOUR_US;

/// A time that is at least this far from now is shown with its date.
const DATE_AFTER_US: u64 = 2 * units::DAY_US;
const MONTHS: [&str; 12] =
    ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];

/// Formats a time for display as the time of day in UTC. Adds the date if the time is two days or
/// more from `now`.
pub fn moment(at_us: i64, now: i64) -> String {
    LocalTime::UTC.moment(at_us, now)
}

/// The time zone of a reader. For a time, the function returns the offset from UTC in seconds, and
/// a name such as `CET`. A pure crate cannot read the rules of zones itself.
#[derive(Clone, Copy)]
pub struct LocalTime<'a>(pub &'a dyn Fn(i64) -> (i32, String));

impl LocalTime<'_> {
    /// The zone for a reader who has set none.
    pub const UTC: LocalTime<'static> = LocalTime(&|_| (0, "UTC".to_owned()));

    /// Like [`moment`], in this zone.
    pub fn moment(self, at_us: i64, now: i64) -> String {
        let (offset_s, name) = self.0(at_us);
        let at = at_us.saturating_add(i64::from(offset_s) * SECOND_US).max(0) as u64;
        let minutes = at / (60 * units::SECOND_US) % (24 * 60);
        let time = format!("{:02}:{:02} {name}", minutes / 60, minutes % 60);
        if now.abs_diff(at_us) < DATE_AFTER_US {
            return time;
        }
        let (month, day) = month_and_day(at / units::DAY_US);
        format!("{day} {} {time}", MONTHS[month])
    }
}

/// Converts a number of days since 1 January 1970 to the month (0 to 11) and the day of the month
/// (from 1).
fn month_and_day(mut days: u64) -> (usize, u64) {
    let is_leap = |year: u64| {
        year.is_multiple_of(4) && (!year.is_multiple_of(100) || year.is_multiple_of(400))
    };
    let mut year = 1970;
    while days >= 365 + u64::from(is_leap(year)) {
        days -= 365 + u64::from(is_leap(year));
        year += 1;
    }
    let february = 28 + u64::from(is_leap(year));
    let lengths = [31, february, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31];
    let mut month = 0;
    while days >= lengths[month] {
        days -= lengths[month];
        month += 1;
    }
    (month, days + 1)
}

/// Formats a duration for display in the largest unit that fits, such as `12 h`. If the number is
/// less than 10, the next smaller unit is added, as in `3 h 20 min`. Seconds are never followed by
/// a smaller unit.
pub fn duration(us: u64) -> String {
    if us < units::SECOND_US {
        return format!("{} ms", us / 1_000);
    }
    let seconds = us / units::SECOND_US;
    let units = [("d", 86_400), ("h", 3_600), ("min", 60), ("s", 1)];
    let at = units.iter().position(|(_, size)| seconds >= *size).unwrap_or(3);
    let (unit, size) = units[at];
    let count = seconds / size;
    match units.get(at + 1) {
        Some((smaller, part)) if count < 10 && seconds % size >= *part => {
            format!("{count} {unit} {} {smaller}", seconds % size / part)
        }
        _ => format!("{count} {unit}"),
    }
}

/// Like [`duration`], from seconds, and with the fractions that a short measurement needs.
pub fn measured(seconds: f64) -> String {
    let us = (seconds.max(0.0) * 1e6) as u64;
    match seconds {
        s if s < 0.001 => format!("{us} µs"),
        s if s < 0.01 => format!("{:.1} ms", s * 1e3),
        s if (1.0..10.0).contains(&s) => format!("{s:.1} s").replace(".0", ""),
        _ => duration(us),
    }
}

/// A length of which only bounds are known, in seconds: `up to 20 s`, `at least 5 s`, `5 s to 9 s`.
pub fn between(least: f64, greatest: Option<f64>) -> String {
    match (least > 0.0, greatest) {
        (true, Some(greatest)) => format!("{} to {}", measured(least), measured(greatest)),
        (true, None) => format!("at least {}", measured(least)),
        (false, Some(greatest)) => format!("up to {}", measured(greatest)),
        (false, None) => "an unknown time".to_owned(),
    }
}

/// A duration for a narrow column, from seconds: 1.2 ms, 3.4 s, 14m24s, 2d3h.
pub fn compact(s: f64) -> String {
    let magnitude = s.abs();
    if magnitude < 0.0005 {
        format!("{:.0} us", s * 1e6)
    } else if magnitude < 1.0 {
        format!("{:.1} ms", s * 1e3)
    } else if magnitude < 100.0 {
        let text = format!("{s:.1}");
        format!("{} s", text.strip_suffix(".0").unwrap_or(&text))
    } else {
        let mut rest = magnitude.round() as u64;
        let mut parts = Vec::new();
        for (unit, size) in [("d", 86_400), ("h", 3_600), ("m", 60), ("s", 1)] {
            if rest >= size {
                parts.push(format!("{}{unit}", rest / size));
                rest %= size;
            }
        }
        parts.truncate(2);
        format!("{}{}", if s < 0.0 { "-" } else { "" }, parts.concat())
    }
}

/// A duration that a person has set, with all its digits: `100 ms`, `1m30s`.
pub fn exact(us: u64) -> String {
    let text = units::format_duration(us);
    match text.find(|c: char| c.is_ascii_alphabetic()) {
        Some(unit) if text[unit..].chars().all(char::is_alphabetic) => {
            format!("{} {}", &text[..unit], &text[unit..])
        }
        _ => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_as_exact_as_people_need() {
        for (seconds, text) in [
            (52, "52 s"),
            (259, "4 min 19 s"),
            (300, "5 min"),
            (754, "12 min"),
            (3_600 + 59, "1 h"),
            (9_000, "2 h 30 min"),
            (30 * 86_400, "30 d"),
        ] {
            assert_eq!(duration(seconds * units::SECOND_US), text);
        }
        assert_eq!(duration(800_000), "800 ms");
    }

    #[test]
    fn time_has_a_date_after_two_days() {
        let day = DAY_US;
        let at = 3 * 3_600_000_000 + 120_000_000;
        for (days, later, text) in [
            (0, 0, "03:02 UTC"),
            (20_000, 1, "03:02 UTC"),
            (20_000, 2, "4 Oct 03:02 UTC"),
            (19_782, 3, "29 Feb 03:02 UTC"),
            (20_453, 9, "31 Dec 03:02 UTC"),
        ] {
            assert_eq!(moment(at + days * day, at + (days + later) * day), text);
        }
    }
}
