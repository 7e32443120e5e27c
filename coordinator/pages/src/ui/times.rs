//! Writes times in the zone of the viewer.
//!
//! In a template, a [`Time`] becomes a `time` element with UTC in its title, so that people in
//! different zones can compare. In `format!` and with `to_string` it is plain text, for drawings.

use std::fmt;

use jiff::tz::TimeZone;
use jiff::{Timestamp, ZonedDateTime};
use maud::{Html, Output, ToHtml, html};

use super::words::between;

/// The time zone of a viewer. The default is UTC.
#[derive(Debug, Clone)]
pub struct Zone(TimeZone);

impl Default for Zone {
    fn default() -> Zone {
        Zone(TimeZone::UTC)
    }
}

impl From<TimeZone> for Zone {
    fn from(zone: TimeZone) -> Zone {
        Zone(zone)
    }
}

impl Zone {
    /// The name, such as `Europe/Berlin`.
    pub fn name(&self) -> &str {
        self.0.iana_name().unwrap_or("UTC")
    }
}

/// The moment that a web page treats as "now", and the time zone in which the page shows times.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Now<'a> {
    pub(crate) at: Timestamp,
    pub(crate) zone: &'a Zone,
}

impl From<Now<'_>> for Timestamp {
    fn from(now: Now<'_>) -> Timestamp {
        now.at
    }
}

impl Now<'_> {
    /// Converts a time to the viewer's time zone.
    pub(crate) fn local(self, at: Timestamp) -> ZonedDateTime {
        at.to_zoned_datetime(self.zone.0.clone())
    }

    /// Formats a time in the viewer's time zone, with a `strftime` pattern.
    pub(crate) fn format(self, at: Timestamp, pattern: &str) -> Time {
        Time { at, text: self.local(at).strftime(pattern).to_string() }
    }

    pub(crate) fn is_today(self, at: Timestamp) -> bool {
        self.local(at).date() == self.local(self.at).date()
    }

    /// Whether `at` is more than two days before or after now. A page shows such a time as a date,
    /// instead of a text like `8 min ago`.
    fn is_far(self, at: Timestamp) -> bool {
        self.at.as_second().abs_diff(at.as_second()) > 2 * 86_400
    }
}

/// A time with its formatted text.
#[derive(Debug, Clone)]
pub(crate) struct Time {
    at: Timestamp,
    text: String,
}

impl fmt::Display for Time {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl ToHtml for Time {
    fn append_html_to(&self, output: &mut Output) {
        output.push(html! { time title=(self.at.strftime("%F %T UTC")) { (self.text) } });
    }
}

/// A relative time: `8 min ago`, `in 47 min` or `now`. A time over two days away is a date.
pub(crate) fn ago(at: Timestamp, now: Now<'_>) -> Time {
    let text = match now.at.as_millisecond() - at.as_millisecond() {
        _ if now.is_far(at) => return date(at, now),
        -999..=999 => "now".to_owned(),
        ..=-1_000 => format!("in {}", between(now.at, at)),
        _ => format!("{} ago", between(at, now)),
    };
    Time { at, text }
}

/// The time of day with seconds.
pub(crate) fn clock(at: Timestamp, now: Now<'_>) -> Time {
    now.format(at, "%T")
}

/// The time of day with seconds, and the date if it is not today.
pub(crate) fn dated_clock(at: Timestamp, now: Now<'_>) -> Time {
    now.format(at, if now.is_today(at) { "%T" } else { "%-d\u{a0}%b, %T" })
}

/// The day: `16 Dec`.
pub(crate) fn date(at: Timestamp, now: Now<'_>) -> Time {
    now.format(at, "%-d\u{a0}%b")
}

/// The time of day, and the date if it is not today.
pub(crate) fn moment(at: Timestamp, now: Now<'_>) -> Time {
    now.format(at, if now.is_today(at) { "%R" } else { "%-d\u{a0}%b, %R" })
}

/// A [`moment`], followed by its relative time unless that would repeat the date.
pub(crate) fn moment_with_age(at: Timestamp, now: Now<'_>) -> Html {
    html! { (moment(at, now)) @if !now.is_far(at) { " " small { (ago(at, now)) } } }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(text: &str) -> Timestamp {
        text.parse().expect("a time")
    }

    #[test]
    fn time_is_local_and_has_utc_in_its_title() {
        let zone = Zone::from(TimeZone::fixed(jiff::tz::offset(9)));
        let now = Now { at: at("2026-12-23T16:00:00Z"), zone: &zone };
        let today = html! { (moment(at("2026-12-23T15:04:05Z"), now)) }.into_string();
        assert_eq!(today, "<time title=\"2026-12-23 15:04:05 UTC\">00:04</time>");
        assert_eq!(moment(at("2026-12-23T14:59:00Z"), now).to_string(), "23\u{a0}Dec, 23:59");
    }

    #[test]
    fn time_of_another_day_has_its_date_once() {
        let now = Now { at: at("2026-12-23T12:00:00Z"), zone: &Zone::default() };
        for (time, with_seconds, dates, has_age) in [
            ("2026-12-23T09:20:13Z", "09:20:13", 0, true),
            ("2026-12-22T23:59:59Z", "22\u{a0}Dec, 23:59:59", 1, true),
            ("2026-12-08T09:20:13Z", "8\u{a0}Dec, 09:20:13", 1, false),
        ] {
            let with_age = moment_with_age(at(time), now).into_string();

            assert_eq!(dated_clock(at(time), now).to_string(), with_seconds);
            assert_eq!(with_age.matches("Dec").count(), dates, "{with_age}");
            assert_eq!(with_age.contains("ago"), has_age, "{with_age}");
        }
    }

    #[test]
    fn ages_have_no_fractions_of_a_second() {
        let now = Now { at: at("2026-12-23T12:00:00Z"), zone: &Zone::default() };
        for (time, text) in [
            ("2026-12-23T11:59:59.7Z", "now"),
            ("2026-12-23T11:59:58Z", "2 s ago"),
            ("2026-12-23T12:08:00Z", "in 8 min"),
            ("2026-12-27T12:00:00Z", "27 Dec"),
        ] {
            assert_eq!(ago(at(time), now).to_string().replace('\u{a0}', " "), text);
        }
        assert_eq!(between(at("2026-12-23T11:59:59.7Z"), now), "1\u{a0}s");
    }
}
