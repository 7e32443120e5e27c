//! Finds the times at which Debian's cron starts a job.
//!
//! Two of its rules depend on whether a field begins with `*`. If one of the day fields does, a day
//! must match both, and otherwise either. If the minute or the hour does, the job follows the clock
//! through a change of summer time. Otherwise it runs once for a repeated time, and right after the
//! change for a skipped one.

use croner::{Cron, CronDateTime};
use jiff::civil::{Date, DateTime, Time};
use jiff::tz::{AmbiguousOffset, TimeZone};
use jiff::{Timestamp, ToSpan};

use super::cron::{self, SEARCHED_YEARS};

const NICKNAMES: [(&str, &str); 7] = [
    ("@hourly", "0 * * * *"),
    ("@daily", "0 0 * * *"),
    ("@midnight", "0 0 * * *"),
    ("@weekly", "0 0 * * 0"),
    ("@monthly", "0 0 1 * *"),
    ("@yearly", "0 0 1 1 *"),
    ("@annually", "0 0 1 1 *"),
];

/// The cron pattern of a job.
pub(crate) struct JobCron {
    cron: Cron,
    /// The times on each selected day, in order.
    pub(crate) times_of_day: Vec<Time>,
    follows_clock: bool,
}

impl JobCron {
    pub(crate) fn parse(text: &str) -> Result<JobCron, String> {
        let nickname = NICKNAMES.iter().find(|(name, _)| *name == text.trim());
        let text = nickname.map_or(text, |(_, pattern)| pattern);
        if text.starts_with('@') {
            let known = NICKNAMES.map(|(name, _)| name).join(", ");
            return Err(format!("invalid cron pattern {text:?}: the names are {known}"));
        }
        let has_star =
            |field| text.split_whitespace().nth(field).is_some_and(|f| f.starts_with('*'));
        let cron = cron::parse_with(text, has_star(2) || has_star(4))?;
        let mut times_of_day = Vec::new();
        for hour in (0..24).filter(|hour| cron.pattern.hour_match(*hour).unwrap_or(false)) {
            let minutes = (0..60).filter(|m| cron.pattern.minute_match(*m).unwrap_or(false));
            times_of_day.extend(minutes.map(|m| Time::constant(hour as i8, m as i8, 0, 0)));
        }
        Ok(JobCron { cron, times_of_day, follows_clock: has_star(0) || has_star(1) })
    }

    pub(crate) fn runs_on(&self, date: Date) -> bool {
        let pattern = &self.cron.pattern;
        let month = date.month() as u32;
        let weekday = DateTime::from(date).civil_weekday();
        pattern.month_match(month).unwrap_or(false)
            && pattern
                .day_match(date.year().into(), month, date.day() as u32, weekday)
                .unwrap_or(false)
    }

    /// Returns the starts after `after`, for [`SEARCHED_YEARS`].
    pub(crate) fn times_after(
        &self,
        after: Timestamp,
        zone: &TimeZone,
    ) -> impl Iterator<Item = Timestamp> {
        let dates = zone.to_datetime(after).date().series(1.day());
        let dates = dates.take(366 * SEARCHED_YEARS as usize).filter(|date| self.runs_on(*date));
        let mut last = after;
        dates.flat_map(|date| self.times_on(date, zone)).filter(move |time| {
            let is_new = *time > last;
            last = last.max(*time);
            is_new
        })
    }

    fn times_on(&self, date: Date, zone: &TimeZone) -> Vec<Timestamp> {
        let mut times = Vec::new();
        for time in &self.times_of_day {
            let local = zone.to_ambiguous_timestamp(date.to_datetime(*time));
            let Ok(earlier) = local.earlier() else { continue };
            match local.offset() {
                AmbiguousOffset::Gap { .. } if self.follows_clock => {}
                AmbiguousOffset::Gap { .. } => {
                    times.extend(zone.following(earlier).next().map(|change| change.timestamp()));
                }
                AmbiguousOffset::Fold { .. } if self.follows_clock => {
                    times.push(earlier);
                    times.extend(local.later());
                }
                AmbiguousOffset::Fold { .. } | AmbiguousOffset::Unambiguous { .. } => {
                    times.push(earlier);
                }
            }
        }
        times.sort_unstable();
        times
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The number of starts in 2025, and the sum of their seconds since 1970.
    fn year(pattern: &str, zone: &str) -> String {
        let at = |text: &str| text.parse::<Timestamp>().expect("a time");
        let end = at("2026-01-01T00:00Z");
        let cron = JobCron::parse(pattern).expect(pattern);
        let zone = cron::zone(zone).expect(zone);
        let times = cron.times_after(at("2025-01-01T00:00Z"), &zone).take_while(|t| *t < end);
        let seconds: Vec<i64> = times.map(Timestamp::as_second).collect();
        format!("{} {}", seconds.len(), seconds.iter().sum::<i64>())
    }

    #[test]
    fn a_year_of_starts_agrees_with_cronsim() {
        let differs = |line: &&str| {
            let fields: Vec<&str> = line.split(" | ").collect();
            year(fields[0], fields[1]) != fields[2]
        };
        let lines = include_str!("../../../tests/cron/years.txt").lines();
        assert_eq!(lines.filter(differs).collect::<Vec<_>>(), [""; 0]);
    }

    #[test]
    fn nicknames_stand_for_their_patterns() {
        for (name, count) in [("@hourly", "8759 "), ("@daily", "365 "), ("@weekly", "52 ")] {
            assert!(year(name, "Europe/Berlin").starts_with(count), "{name}");
        }
        assert!(JobCron::parse("@reboot").is_err_and(|why| why.contains("@daily")));
    }
}
