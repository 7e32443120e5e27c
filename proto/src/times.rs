//! Writes times and durations for people.

const SECOND_US: u64 = 1_000_000;
const DAY_US: u64 = 86_400 * SECOND_US;
/// A time that is at least this far from now is shown with its date.
const DATE_AFTER_US: u64 = 2 * DAY_US;
const MONTHS: [&str; 12] =
    ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];

/// Formats a time for display as the time of day in UTC. Adds the date if the time is two days or
/// more from `now`.
pub fn moment(at_us: i64, now: i64) -> String {
    let at = at_us.max(0) as u64;
    let minutes = at / (60 * SECOND_US) % (24 * 60);
    let time = format!("{:02}:{:02} UTC", minutes / 60, minutes % 60);
    if now.abs_diff(at_us) < DATE_AFTER_US {
        return time;
    }
    let (month, day) = month_and_day(at / DAY_US);
    format!("{day} {} {time}", MONTHS[month])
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
    if us < SECOND_US {
        return format!("{} ms", us / 1_000);
    }
    let seconds = us / SECOND_US;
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
            assert_eq!(duration(seconds * SECOND_US), text);
        }
        assert_eq!(duration(800_000), "800 ms");
    }

    #[test]
    fn time_has_a_date_after_two_days() {
        let day = DAY_US as i64;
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
