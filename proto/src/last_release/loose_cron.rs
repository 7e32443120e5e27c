//! Rewrites the loose cron patterns that releases up to 0.6 accept, and the croner crate rejects.
//!
//! A stored job or maintenance may have such a pattern, and must keep its times.

const WEEKDAYS: [&str; 7] = ["SUN", "MON", "TUE", "WED", "THU", "FRI", "SAT"];
const MONTHS: [&str; 12] =
    ["JAN", "FEB", "MAR", "APR", "MAY", "JUN", "JUL", "AUG", "SEP", "OCT", "NOV", "DEC"];

/// Returns the strict pattern with the same times.
pub(super) fn tidy(pattern: &str) -> String {
    // A name stands for its number wherever it is. At the end of a range, Sunday is 7.
    let names = (0..).zip(WEEKDAYS).chain((1..).zip(MONTHS));
    let text = pattern.to_ascii_uppercase().replace("-SUN", "-7");
    let text = names.fold(text, |text, (number, name)| text.replace(name, &number.to_string()));
    let [minute, hour, day, month, weekday] = Vec::from_iter(text.split_ascii_whitespace())[..]
    else {
        return text;
    };
    let day = Vec::from_iter(day.split(',').map(tidy_day)).join(",");
    // Without a weekday before it, `L` selects no day.
    let weekdays = weekday.split(',').filter(|item| *item != "L");
    let weekday = match Vec::from_iter(weekdays.map(tidy_weekday)).join(",") {
        none if none.is_empty() && day != "*" => "*".to_owned(),
        some => some,
    };
    format!("{minute} {hour} {day} {month} {weekday}")
}

/// Drops the text after `W`, as in `15W5`.
fn tidy_day(item: &str) -> &str {
    item.find('W').filter(|_| !item.contains(['-', '/'])).map_or(item, |at| &item[..=at])
}

/// Drops the text between the weekday and a final `L`, as in `5#2L`.
fn tidy_weekday(item: &str) -> String {
    match item.split_once(['#', 'L']) {
        Some((weekday, rest)) if rest.ends_with('L') => format!("{weekday}#L"),
        _ => item.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use crate::calendar::cron::{parse, times_after};

    fn times(pattern: &str) -> Vec<jiff::Timestamp> {
        let from = "2027-01-01T00:00Z[UTC]".parse().expect("a time");
        times_after(&parse(pattern).expect(pattern), from).take(30).collect()
    }

    #[test]
    fn loose_patterns_keep_the_times_that_they_had_in_a_release() {
        for (loose, strict) in [
            ("0 0 mon * *", "0 0 1 * *"),
            ("0 0 * SAT-SUN *", "0 0 * 6-7 *"),
            ("0 0 * * */FRI", "0 0 * * 0,5"),
            ("0 0 15W5 * *", "0 0 15W * *"),
            ("0 0 * * 5#2L", "0 0 * * 5L"),
            ("0 0 * * 1,L", "0 0 * * 1"),
            ("0 0 13 * L", "0 0 13 * *"),
        ] {
            assert_eq!(times(loose), times(strict), "{loose}");
        }
    }

    #[test]
    fn a_pattern_without_times_stays_invalid() {
        for pattern in ["0 0 * * L", "0 0 * * MONDAY", "0 0 SUN * *", "0 0 * *"] {
            assert!(parse(pattern).is_err(), "{pattern}");
        }
    }
}
