//! Checks `maxAge`: that a value of a response is a recent time.

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::Offset;
use probity_proto::times::duration;
use probity_proto::units::format_duration;

use super::step::unix_time;

/// Smaller numbers are counts or durations, not Unix times: this one is in 1973.
const UNIX_S_MIN: f64 = 1e8;
/// Clocks differ a little, so a time may be this far in the future even with a shorter limit.
const SKEW_US: u64 = 60_000_000;

/// Says what is wrong with the time in `text`. A time far in the future is wrong too, because it
/// would never get old.
pub(super) fn problem(text: &str, max_us: u64, now: Timestamp) -> Option<String> {
    let Some(at_us) = parse_us(text.trim()) else {
        return Some("want a time in RFC 3339, an HTTP date or Unix time".to_owned());
    };
    let distance_us = at_us.abs_diff(now.as_microsecond());
    if at_us > now.as_microsecond() {
        let is_wrong = distance_us > max_us.max(SKEW_US);
        return is_wrong.then(|| format!("{} in the future", duration(distance_us)));
    }
    (distance_us > max_us)
        .then(|| format!("{} old, want at most {}", duration(distance_us), format_duration(max_us)))
}

fn parse_us(text: &str) -> Option<i64> {
    if let Ok(number) = text.parse::<f64>() {
        // The unit is the one that gives a time between 1973 and the year 5000.
        let mut seconds = [1.0, 1e3, 1e6, 1e9].into_iter().map(|per_second| number / per_second);
        let seconds = seconds.find(|s| (UNIX_S_MIN..UNIX_S_MIN * 1e3).contains(s))?;
        return Some((seconds * 1e6) as i64);
    }
    let in_utc = || Offset::UTC.to_timestamp(text.parse::<DateTime>().ok()?).ok();
    let iso = text.parse::<Timestamp>().ok().or_else(in_utc);
    iso.map(Timestamp::as_microsecond).or_else(|| Some(unix_time(text)? * 1_000_000))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_is_read_in_each_usual_format() {
        let now = "2027-01-15T08:10:00Z".parse().expect("a time");
        for text in [
            "2027-01-15T08:00:00Z",
            "2027-01-15T09:00:00.000+01:00",
            "2027-01-15 08:00:00",
            "Fri, 15 Jan 2027 08:00:00 GMT",
            "1800000000",
            "1800000000.0",
            "1800000000000",
            "1800000000000000000",
        ] {
            assert_eq!(problem(text, 601_000_000, now), None, "{text}");
            let old = problem(text, 300_000_000, now);
            assert_eq!(old.as_deref(), Some("10 min old, want at most 5m"), "{text}");
        }
    }

    #[test]
    fn other_values_and_the_far_future_are_wrong() {
        let now = "2027-01-15T08:10:00Z".parse().expect("a time");
        for text in ["", "null", "3120", "NaN", "-1800000000", "2027-01-15T10:10:00Z"] {
            assert!(problem(text, 600_000_000, now).is_some(), "{text}");
        }
        assert_eq!(problem("2027-01-15T08:10:30Z", 1_000_000, now), None);
    }
}
