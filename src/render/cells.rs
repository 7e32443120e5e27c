//! Formats single values for people: texts, numbers, durations and times. In a table, an absent
//! value is a dash.

use std::fmt::Display;

use jiff::Timestamp;
use probity_api::{Health, HealthState, Verdict};
use probity_proto::percent;
pub(crate) use probity_proto::times::compact as seconds;
use serde_json::Value;

/// The text of a table cell: a dash if it is empty.
pub(crate) fn cell(value: impl Display) -> String {
    let text = value.to_string();
    if text.is_empty() { "-".to_owned() } else { text }
}

/// The cell of a value that can be absent.
pub(crate) fn optional(value: &Option<impl Display>) -> String {
    value.as_ref().map_or_else(|| "-".to_owned(), cell)
}

/// The zone of a prober. `pool` is the zone in which it votes, if that is not its `label`.
pub(crate) fn zone(label: &Option<String>, pool: &Option<String>) -> String {
    optional(if pool.is_some() { pool } else { label })
}

/// The cell of a list.
pub(crate) fn joined(parts: impl Iterator<Item = String>, separator: &str) -> String {
    cell(parts.collect::<Vec<_>>().join(separator))
}

/// The `key=value` pairs of a map, comma-separated.
pub(crate) fn pairs(map: impl IntoIterator<Item = (impl Display, impl Display)>) -> String {
    joined(map.into_iter().map(|(key, value)| format!("{key}={value}")), ",")
}

pub(crate) fn yes_no(value: bool) -> String {
    if value { "yes" } else { "no" }.to_owned()
}

/// A number with at least one decimal, as in the JSON: 6.0, 14.4.
pub(crate) fn decimal(value: f64) -> String {
    format!("{value:?}")
}

/// A value from a document that a person wrote: text without quotes, and anything else as JSON.
pub(crate) fn written(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

/// Converts parts per million to a percentage. For example, 999000 becomes `99.9%`.
pub(crate) fn percent(ppm: impl Into<i64>) -> String {
    format!("{}%", percent::number(ppm.into(), 3))
}

/// The cell of a number of seconds.
pub(crate) fn duration(s: impl Into<Option<f64>>) -> String {
    optional(&s.into().map(seconds))
}

fn whole_seconds_since(then: Timestamp) -> Option<f64> {
    Some(Timestamp::now().duration_since(then).as_secs_f64().floor()).filter(|s| *s >= 1.0)
}

/// The time that has passed since `then`, or `now` within the first second.
pub(crate) fn age(then: impl Into<Option<Timestamp>>) -> String {
    optional(&then.into().map(|then| whole_seconds_since(then).map_or("now".to_owned(), seconds)))
}

/// A verdict with its age. That of "down" is the age of the status, which an edit does not reset.
pub(crate) fn verdict_age(verdict: &Verdict, since: Option<Timestamp>, health: &Health) -> String {
    if *verdict != Verdict::Down {
        return format!("{verdict} for {}", age(since));
    }
    if *health.observed() != HealthState::Down {
        return "last voted down".to_owned();
    }
    format!("{verdict} for {}", age(health.since.or(since)))
}

/// Like [`age`], for a sentence that goes on with "ago": the first second is `0 s`.
pub(crate) fn time_since(then: Timestamp) -> String {
    whole_seconds_since(then).map_or("0 s".to_owned(), seconds)
}

/// Formats a time like `2 min ago`. A time older than 30 days is shown as a date.
pub(crate) fn ago(then: impl Into<Option<Timestamp>>) -> String {
    optional(&then.into().map(|then| time_ago(then, Timestamp::now())))
}

/// The time that is left until a deadline.
pub(crate) fn remaining(deadline: impl Into<Option<Timestamp>>) -> String {
    let left = |then: Timestamp| then.duration_since(Timestamp::now()).as_secs_f64();
    duration(deadline.into().map(|then| left(then).ceil().max(0.0)))
}

/// A time at least this old is shown as a date, and not as a number of days.
const DATE_AGE_S: i64 = 30 * 86_400;

fn time_ago(then: Timestamp, now: Timestamp) -> String {
    let passed = now.duration_since(then).as_secs();
    if !(0..DATE_AGE_S).contains(&passed) {
        return date(then);
    }
    let units = [(86_400, "d"), (3_600, "h"), (60, "min"), (1, "s")];
    match units.into_iter().find(|(size, _)| passed >= *size) {
        Some((size, unit)) => format!("{} {unit} ago", passed / size),
        None => "now".to_owned(),
    }
}

/// A date in UTC.
pub(crate) fn date(time: Timestamp) -> String {
    time.strftime("%Y-%m-%d").to_string()
}

/// Formats a time in UTC: `2026-12-17 06:12:40`. This format is used for future times, and for
/// lists that people compare with logs.
pub(crate) fn date_time(time: impl Into<Option<Timestamp>>) -> String {
    optional(&time.into().map(|time| time.strftime("%Y-%m-%d %H:%M:%S")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_formatted_for_people() {
        let cases = [
            (0.0000451, "45 us"),
            (0.0012, "1.2 ms"),
            (0.5, "500.0 ms"),
            (8.64, "8.6 s"),
            (30.0, "30 s"),
            (864.0, "14m24s"),
            (90_061.0, "1d1h"),
        ];
        for (value, text) in cases {
            assert_eq!(seconds(value), text);
        }
        assert_eq!(percent(990_000), "99%");
        assert_eq!(percent(999_500), "99.95%");
        assert_eq!(percent(34_722), "3.472%");
    }

    #[test]
    fn times_are_relative_or_dates() {
        let now: jiff::Timestamp = "2026-12-17T06:12:40.116939Z".parse().expect("a time");
        for (seconds, text) in [
            (0, "now"),
            (59, "59 s ago"),
            (130, "2 min ago"),
            (7_300, "2 h ago"),
            (5 * 86_400, "5 d ago"),
            (31 * 86_400, "2026-11-16"),
            (-86_400, "2026-12-18"),
        ] {
            let then = now - jiff::SignedDuration::from_secs(seconds);
            assert_eq!(time_ago(then, now), text);
        }
        assert_eq!(date_time(now), "2026-12-17 06:12:40");
    }
}
