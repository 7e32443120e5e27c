//! Validates the cron pattern of a push check, and computes its times.

use std::collections::HashMap;

use jiff::civil::Date;
use jiff::{SignedDuration, Timestamp, ToSpan};
use probity_core::bounds::PLANNED_MAX;
use probity_proto::last_release::loose_cron;
use probity_proto::lower;
use probity_proto::v1::PushCheck;
use probity_proto::v1::resource::Spec;
use probity_resources::Parsed;

use crate::calendar::cron::{self, SEARCHED_YEARS};
use crate::calendar::job_cron::JobCron;

/// Validation stops when the parsed files have this many problems.
const PROBLEMS_MAX: usize = 100;
/// The average interval of a pattern is measured in this leap year, so that applying a probe again
/// never changes it.
const SAMPLE_YEAR: Date = Date::constant(2024, 1, 1);
const SAMPLE_DAYS: i32 = 366;
const DAY: SignedDuration = SignedDuration::from_hours(24);

/// Validates the cron pattern of each push check in `parsed`, and adds any mistakes to
/// `parsed.problems`. Sets the interval of the probe to the average time between two runs.
pub fn resolve_all(parsed: &mut Parsed, now: Timestamp) {
    let mut intervals = HashMap::new();
    for resource in &mut parsed.resources {
        let Some(Spec::Probe(spec)) = &mut resource.resource.spec else { continue };
        let Some(push) = lower::push(spec.kind.as_ref()).filter(|push| push.every_us == 0) else {
            continue;
        };
        match validate(push, now) {
            Ok(cron) => {
                let known = intervals.entry(push.cron.clone());
                spec.interval_us = *known.or_insert_with(|| average_interval_us(&cron));
            }
            Err((path, message, hint)) => {
                parsed.problems.push(resource.problem(path, message, hint))
            }
        }
        if parsed.problems.len() >= PROBLEMS_MAX {
            return;
        }
    }
}

/// Returns the pattern, or the path, the message and the hint of a mistake.
fn validate(
    push: &PushCheck,
    now: Timestamp,
) -> Result<JobCron, (&'static str, String, &'static str)> {
    let cron = JobCron::parse(&push.cron).map_err(|why| ("spec.push.cron", why, cron::HINT))?;
    let zone =
        cron::zone(&push.time_zone).map_err(|why| ("spec.push.timeZone", why, cron::ZONE_HINT))?;
    if cron.times_after(now, &zone).next().is_none() {
        let text = &push.cron;
        let message =
            format!("the time {text:?} does not occur in the next {SEARCHED_YEARS} years");
        return Err(("spec.push.cron", message, ""));
    }
    Ok(cron)
}

fn average_interval_us(cron: &JobCron) -> u64 {
    let year = SAMPLE_YEAR.series(1.day()).take(SAMPLE_DAYS as usize);
    let runs = year.filter(|date| cron.runs_on(*date)).count() * cron.times_of_day.len();
    (DAY * SAMPLE_DAYS).as_micros() as u64 / runs.max(1) as u64
}

/// Returns the next times after `after_us` at which a report is due.
pub(super) fn due_times_us(push: &PushCheck, after_us: i64) -> Result<Vec<i64>, String> {
    let cron = JobCron::parse(&loose_cron::strict(&push.cron))?;
    let zone = cron::zone(&push.time_zone)?;
    let after = Timestamp::from_second(after_us / 1_000_000).map_err(|e| e.to_string())?;
    let times = cron.times_after(after, &zone);
    Ok(times.take(PLANNED_MAX).map(Timestamp::as_microsecond).collect())
}

#[cfg(test)]
mod tests {
    use probity_resources::SourceFile;

    use super::*;

    #[test]
    fn interval_is_the_average_time_between_two_runs() {
        for (pattern, seconds) in [
            ("* * * * *", 60),
            ("0 0 * * *", 86_400),
            ("0 2,3 * * *", 43_200),
            // 2024 has 262 weekdays.
            ("0 9 * * MON-FRI", 366 * 86_400 / 262),
            ("59 23 31 12 *", 366 * 86_400),
        ] {
            let cron = JobCron::parse(pattern).expect("a pattern");
            assert_eq!(average_interval_us(&cron) / 1_000_000, seconds, "{pattern}");
        }
    }

    #[test]
    fn due_times_follow_daylight_saving_time() {
        let (cron, time_zone) = ("30 2 * * *".to_owned(), "Europe/Berlin".to_owned());
        let push = PushCheck { cron, time_zone, ..PushCheck::default() };
        let us = |text: &str| text.parse::<Timestamp>().expect("a time").as_microsecond();

        let due = due_times_us(&push, us("2027-03-26T01:30:00.5Z")).expect("times");

        let wanted = ["2027-03-27T01:30:00Z", "2027-03-28T01:00:00Z", "2027-03-29T00:30:00Z"];
        assert_eq!(due[..3], wanted.map(us));
    }

    #[test]
    fn mistake_in_a_push_check_names_its_field() {
        for (spec, path, message) in [
            ("push: {cron: 0 2 * *, timeZone: UTC, TOKEN}", "push.cron", "invalid cron pattern"),
            ("push: {cron: 0 2 30 2 *, timeZone: UTC, TOKEN}", "push.cron", "does not occur"),
            (
                "push: {cron: 0 2 * * *, timeZone: Mars, TOKEN}",
                "push.timeZone",
                "unknown time zone",
            ),
            ("push: {cron: 0 2 * * *, TOKEN}", "push.timeZone", "is missing"),
            ("push: {every: 1h, timeZone: UTC, TOKEN}", "push.timeZone", "needs cron"),
            ("push: {TOKEN}", "push", "exactly one schedule"),
            ("push: {every: 1h}", "push.token", "is missing"),
            ("push: {every: 1h, TOKEN}, interval: 1m", "push", "both interval and push"),
            (
                "push: {every: 1h, TOKEN}, alerts: [{slowerThan: 1m}]",
                "alerts[0].slowerThan",
                "cannot",
            ),
        ] {
            let spec = spec.replace("TOKEN", "token: {secretRef: t}");
            let text = format!(
                "apiVersion: probity/v1\nkind: Probe\nmetadata: {{name: a}}\nspec: {{{spec}}}"
            );
            let file = SourceFile { name: "a.yaml".to_owned(), text };
            let mut parsed = probity_resources::parse(&[file], "default");

            resolve_all(&mut parsed, Timestamp::UNIX_EPOCH);

            let [problem] = &parsed.problems[..] else { panic!("{spec}: {:?}", parsed.problems) };
            assert_eq!(problem.path, format!("spec.{path}"), "{spec}");
            assert!(problem.message.contains(message), "{spec}: {problem:?}");
        }
    }
}
