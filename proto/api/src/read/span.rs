//! The time that `since` and `until` select, in the API and on the command line.

use std::fmt;
use std::str::FromStr;

use jiff::Timestamp;
use probity_proto::units::parse_duration;

/// One end of a span of time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SpanEnd {
    /// A time. A date means its start in UTC.
    At(Timestamp),
    /// This many microseconds back.
    Back(i64),
}

/// The text is not a [`SpanEnd`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct InvalidSpanEnd;

impl fmt::Display for InvalidSpanEnd {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("expected a duration such as 7d, or a time such as 2026-12-17")?;
        f.write_str(" or 2026-12-17T03:00:00Z")
    }
}

impl std::error::Error for InvalidSpanEnd {}

impl FromStr for SpanEnd {
    type Err = InvalidSpanEnd;

    fn from_str(text: &str) -> Result<SpanEnd, InvalidSpanEnd> {
        if let Ok(us) = parse_duration(text) {
            return i64::try_from(us).map(SpanEnd::Back).map_err(|_| InvalidSpanEnd);
        }
        let time = text.parse::<Timestamp>().or_else(|_| format!("{text}T00:00:00Z").parse());
        time.map(SpanEnd::At).map_err(|_| InvalidSpanEnd)
    }
}

impl fmt::Display for SpanEnd {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SpanEnd::At(time) => write!(f, "{time}"),
            SpanEnd::Back(us) => write!(f, "{}s", us.unsigned_abs().div_ceil(1_000_000)),
        }
    }
}

impl SpanEnd {
    /// Microseconds since the Unix epoch. A duration counts back from `from_us`.
    pub fn date_us(self, from_us: i64) -> i64 {
        match self {
            SpanEnd::At(time) => time.as_microsecond(),
            SpanEnd::Back(us) => from_us.saturating_sub(us).max(0),
        }
    }
}

/// A span of time. It includes its start, but not its end.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TimeSpan {
    /// A duration counts back from `until`.
    pub since: Option<SpanEnd>,
    /// A duration counts back from now.
    pub until: Option<SpanEnd>,
}

impl TimeSpan {
    /// The start and the end, in microseconds since the Unix epoch.
    pub fn dates_us(self, now_us: i64) -> [Option<i64>; 2] {
        let until_us = self.until.map(|until| until.date_us(now_us));
        [self.since.map(|since| since.date_us(until_us.unwrap_or(now_us))), until_us]
    }

    /// The length in microseconds, which is negative if the start is after the end.
    pub fn length_us(self, now_us: i64) -> Option<i64> {
        let [since_us, until_us] = self.dates_us(now_us);
        Some(until_us.unwrap_or(now_us).saturating_sub(since_us?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY_US: i64 = 86_400_000_000;

    #[test]
    fn ends_are_dates_times_or_durations() {
        for (since, until, days) in [
            ("1970-01-03", "1970-01-05T01:00:00+01:00", [2, 4]),
            ("2d", "1970-01-06", [3, 5]),
            ("2d", "1d", [7, 9]),
        ] {
            let span = TimeSpan { since: since.parse().ok(), until: until.parse().ok() };

            assert_eq!(span.dates_us(10 * DAY_US), days.map(|n| Some(n * DAY_US)), "{span:?}");
        }
    }

    #[test]
    fn time_without_an_offset_is_rejected() {
        for text in ["2026-12-17T03:00:00", "2026-12-17T03", "2026-13-01", "yesterday"] {
            assert_eq!(text.parse::<SpanEnd>(), Err(InvalidSpanEnd), "{text}");
        }
    }
}
