//! Reads cron patterns and finds their times, for maintenances and schedules.
//!
//! Daylight saving time can skip or repeat a local time. If the clocks jump from 02:00 to 03:00,
//! then 02:30 means 03:00. If 02:30 occurs twice, a pattern with one time a day takes the
//! first, and others take both. Jobs follow Debian's rules instead: see `job_cron.rs`.

use std::cmp::Ordering;

use croner::errors::CronError;
use croner::parser::{CronParser, Seconds, Year};
use croner::{CivilDateTime, Cron, CronDateTime, Resolution, Weekday};
use jiff::tz::TimeZone;
use jiff::{Timestamp, ZonedDateTime};
use probity_proto::last_release::loose_cron;

/// How many years ahead the search for the next occurrence of a cron pattern goes. This is enough
/// for the 29th of February, which occurs at least once in eight years.
pub(crate) const SEARCHED_YEARS: i32 = 10;
/// The hint for an invalid pattern.
pub(crate) const HINT: &str =
    "expected minute, hour, day of the month, month and day of the week, for example 0 2 * * SUN";
/// The hint for an unknown time zone.
pub(crate) const ZONE_HINT: &str = "expected a name such as Europe/Berlin or UTC";

/// Reads a pattern with five fields.
pub(crate) fn parse(text: &str) -> Result<Cron, String> {
    parse_with(text, false)
}

/// Like [`parse`]. With `needs_both_days`, the day of the month and that of the week must match.
pub(super) fn parse_with(text: &str, needs_both_days: bool) -> Result<Cron, String> {
    let invalid = |why: &str| format!("invalid cron pattern {text:?}: {why}");
    if !is_usual(text) {
        return Err(invalid("a field is empty, or has an unusual character"));
    }
    let parser = CronParser::builder().seconds(Seconds::Disallowed).year(Year::Disallowed);
    let parser = parser.dom_and_dow(needs_both_days).build();
    parser.parse(text).map_err(|error| {
        let strict = loose_cron::strict(text);
        match parser.parse(&strict) {
            Ok(_) => invalid(&format!(
                "a name is in the wrong field, or a part has no effect; it would mean {strict:?}"
            )),
            Err(_) => invalid(&error.to_string()),
        }
    })
}

/// Finds a time zone in the files of this host.
pub(crate) fn zone(name: &str) -> Result<TimeZone, String> {
    TimeZone::get(name).map_err(|_| format!("unknown time zone {name:?}"))
}

/// Returns the times of a pattern after `from`, in the zone of `from`, for [`SEARCHED_YEARS`].
pub(crate) fn times_after(cron: &Cron, from: ZonedDateTime) -> impl Iterator<Item = Timestamp> {
    let mut last = SearchTime::new(from);
    std::iter::from_fn(move || {
        last = cron.find_next_occurrence(&last, false).ok()?;
        Some(last.time.timestamp())
    })
}

/// A date and time that cannot advance past the year `year_max`.
///
/// The croner crate advances this value until it matches a cron pattern. Without the limit, croner
/// could search until the year 5000, which takes seconds.
#[derive(Debug, Clone)]
struct SearchTime {
    time: ZonedDateTime,
    year_max: i32,
}

impl SearchTime {
    fn new(time: ZonedDateTime) -> SearchTime {
        let year_max = i32::from(time.year()) + SEARCHED_YEARS;
        SearchTime { time, year_max }
    }

    fn with(&self, time: ZonedDateTime) -> SearchTime {
        SearchTime { time, ..*self }
    }
}

impl CronDateTime for SearchTime {
    fn to_civil(&self) -> CivilDateTime {
        self.time.to_civil()
    }

    fn civil_weekday(&self) -> Weekday {
        self.time.civil_weekday()
    }

    fn resolve_civil(&self, civil: CivilDateTime) -> Result<Resolution<Self>, CronError> {
        if civil.year() > self.year_max {
            return Err(CronError::TimeSearchLimitExceeded);
        }
        Ok(match self.time.resolve_civil(civil)? {
            Resolution::Single(time) => Resolution::Single(self.with(time)),
            Resolution::Ambiguous(first, second) => {
                Resolution::Ambiguous(self.with(first), self.with(second))
            }
            Resolution::Gap => Resolution::Gap,
        })
    }

    fn checked_add_seconds(&self, seconds: i64) -> Option<Self> {
        self.time.checked_add_seconds(seconds).map(|time| self.with(time))
    }

    fn cmp_instant(&self, other: &Self) -> Ordering {
        self.time.cmp_instant(&other.time)
    }
}

/// Whether a pattern has only the usual cron characters, and no empty item in a list. The croner
/// crate accepts other patterns too, but its search takes seconds for some of them.
fn is_usual(pattern: &str) -> bool {
    let usual = |c: char| c.is_ascii_alphanumeric() || "*-/#".contains(c);
    let is_item = |item: &str| !item.is_empty() && item.chars().all(usual);
    pattern.split_ascii_whitespace().all(|field| field.split(',').all(is_item))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn times(pattern: &str) -> Vec<Timestamp> {
        let from = "2027-01-01T00:00Z[UTC]".parse().expect("a time");
        times_after(&parse(pattern).expect(pattern), from).take(30).collect()
    }

    #[test]
    fn loose_patterns_are_rejected_and_stored_ones_keep_their_times() {
        for (loose, strict) in [
            ("0 0 mon * *", "0 0 1 * *"),
            ("0 0 * SAT-SUN *", "0 0 * 6-7 *"),
            ("0 0 * * */FRI", "0 0 * * 0,5"),
            ("0 0 * * FRI#TUE", "0 0 * * 5#2"),
            ("0 0 * * MAR", "0 0 * * 3"),
            ("0 0 15W5 * *", "0 0 15W * *"),
            ("0 0 * * 5#2L", "0 0 * * 5L"),
            ("0 0 * * 1,L", "0 0 * * 1"),
            ("0 0 13 * L", "0 0 13 * *"),
        ] {
            let error = parse(loose).expect_err(loose);
            assert!(error.ends_with(&format!("{:?}", loose_cron::strict(loose))), "{error}");
            assert_eq!(times(&loose_cron::strict(loose)), times(strict), "{loose}");
        }
    }

    #[test]
    fn stored_strict_patterns_stay_as_written() {
        for pattern in
            ["0 2 * * sun", "*/5  8-18 * jan-Mar/2 MON-SUN", "0 0 L,15W * FRI#2,5L", "@daily"]
        {
            assert_eq!(loose_cron::strict(pattern), pattern);
        }
    }

    #[test]
    fn stored_pattern_without_times_stays_invalid() {
        for pattern in ["0 0 * * L", "0 0 * * MONDAY", "0 0 SUN * *", "0 0 * *"] {
            assert!(parse(&loose_cron::strict(pattern)).is_err(), "{pattern}");
        }
    }
}
