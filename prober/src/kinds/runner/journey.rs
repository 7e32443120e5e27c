//! Turns the report about a journey into the result of a run.
//!
//! Each text of the report loses its secrets before it is cut. The message names the failed step
//! first, because a row and a pager show only its start.

use std::time::Duration;

use probity_otel::Reading;
use probity_proto::reason::Class;
use probity_proto::text::shorten;
use probity_proto::units::{decimal, format_duration};
use probity_proto::v1::{BrowserCheck, JourneyStep, Reason, Recording};
use probity_rpc::redact::Redactor;
use probity_runner::{JourneyReport, Step};

use super::hosts::Hosts;
use crate::run::{Oddity, RunResult, oddities};

/// The three parts of a message must fit into a row.
const PART_BYTES_MAX: usize = 80;
/// Limits the unreachable hosts that a recording lists.
const UNREACHED_MAX: usize = 20;
/// The only web vital that is not a time.
const LAYOUT_SHIFT: &str = "cls";

pub(super) fn result(
    check: &BrowserCheck,
    mut report: JourneyReport,
    hosts: &Hosts<'_>,
    hidden: &Redactor,
) -> RunResult {
    let mut result = RunResult {
        duration: Duration::from_micros(report.duration_us),
        readings: report.vitals.iter().map(|(name, value)| vital(name, *value)).collect(),
        ..RunResult::default()
    };
    let failure = report.failure.take();
    let mut recording = recording(report, hosts, hidden);
    let mut detail = hosts.list();
    detail.hosts = detail.hosts.into_iter().map(|host| hidden.text(host)).collect();
    if let Some(failure) = failure {
        detail.step = first_line(&hidden.text(failure.step));
        recording.error = hidden.text(failure.error);
        result.reason =
            if failure.is_timeout { Reason::JourneyTimeout } else { Reason::JourneyFailed };
        let own = hosts.own();
        let why = match hosts.unreached().find(|(name, _)| Some(*name) == own.as_ref()) {
            // The browser only knows that its proxy gave no answer.
            Some((_, failure)) => {
                if failure.reason.class() == Class::Bad {
                    result.reason = failure.reason;
                }
                hidden.text(failure.message.clone())
            }
            None => describe_error(&recording),
        };
        result.message = format!("step \"{}\": {why}", detail.step);
    } else if let Some(message) = result.readings.iter().find_map(|found| excess(check, found)) {
        result.reason = Reason::TooSlow;
        result.message = message;
    }
    result.steps.clone_from(&recording.steps);
    result.journey = Some(Box::new(detail));
    result.recording = Some(Box::new(recording));
    result
}

/// Marks a run in which some tests proved nothing about the target.
pub(super) fn note_excused(
    result: &mut RunResult,
    titles: &[String],
    fail_on: &[String],
    hidden: &Redactor,
) {
    let Some((first, others)) = titles.split_first() else { return };
    result.oddities.insert(Oddity::JourneySkip);
    oddities::set_fact(&mut result.facts, &result.oddities);
    if result.reason != Reason::Good {
        return;
    }
    let title = first_line(&hidden.text(first.clone()));
    let more =
        if others.is_empty() { String::new() } else { format!(" and {} more", others.len()) };
    result.message = format!("skipped, or expected to fail: \"{title}\"{more}");
    if oddities::apply_fail_on(fail_on, &result.oddities).is_err() {
        result.reason = Reason::Oddity;
    }
}

fn first_line(text: &str) -> String {
    shorten(text.trim().lines().next().unwrap_or_default(), PART_BYTES_MAX)
}

/// Playwright's error, and the newest thing that went wrong in the page.
fn describe_error(recording: &Recording) -> String {
    let error = first_line(recording.error.trim_start_matches("Error: "));
    let is_of_script = |line: &&String| !line.starts_with("Failed to load resource");
    let of_script = recording.console_errors.iter().rfind(is_of_script);
    match of_script.or(recording.failed_requests.last()) {
        Some(seen) => format!("{}; also seen: {}", error.trim_end_matches('.'), first_line(seen)),
        None => error,
    }
}

fn vital(name: &str, value: f64) -> Reading {
    let (unit, value) = if name == LAYOUT_SHIFT { ("", value) } else { ("s", value / 1e3) };
    Reading { name: name.to_owned(), unit: unit.to_owned(), value: (value * 1e4).round() / 1e4 }
}

/// Says by how much a web vital is above its limit.
fn excess(check: &BrowserCheck, Reading { name, value, .. }: &Reading) -> Option<String> {
    let found = (value * 1e6).round() as u64;
    let limit = *check.vital_limits.get(name).filter(|limit| found > **limit)?;
    let show = |n| if name == LAYOUT_SHIFT { decimal(n, 1_000_000) } else { format_duration(n) };
    Some(format!("{} is {}, want at most {}", name.to_uppercase(), show(found), show(limit)))
}

fn recording(report: JourneyReport, hosts: &Hosts<'_>, hidden: &Redactor) -> Recording {
    let hide = |text| hidden.text(text);
    let step = |step: Step| JourneyStep {
        title: first_line(&hide(step.title)),
        parent: step.parent.map(|index| index as u32),
        start_us: step.start_us,
        duration_us: step.duration_us,
        has_failed: step.has_failed,
    };
    let requests = report.failed_requests.iter();
    let requests = requests.map(|r| format!("{} {}: {}", r.method, r.url, r.error));
    let unreached = hosts.unreached().take(UNREACHED_MAX);
    let unreached = unreached.map(|(name, failure)| format!("{name}: {}", failure.message));
    Recording {
        steps: report.steps.into_iter().map(step).collect(),
        console_errors: report.console_errors.into_iter().map(hide).collect(),
        failed_requests: requests.chain(unreached).map(hide).collect(),
        omissions: report.omissions.into_iter().map(hide).collect(),
        screenshot: report.screenshot,
        has_trace: !report.trace.is_empty(),
        trace: report.trace,
        ..Recording::default()
    }
}

#[cfg(test)]
mod tests {
    use probity_proto::v1::DrillMode;
    use probity_runner::{FailedRequest, TestFailure};

    use super::*;

    #[test]
    fn message_names_the_step_and_no_text_has_the_password() {
        let check = BrowserCheck::default();
        let hidden = Redactor::default();
        hidden.add("hunter two!");
        let long = format!("{} hunter two!", "x".repeat(70));
        let url = "http://shop/hunter%20two!".to_owned();
        let report = JourneyReport {
            steps: vec![Step { title: long.clone(), ..Step::default() }],
            failure: Some(TestFailure {
                step: "pay".into(),
                error: long.clone(),
                is_timeout: true,
            }),
            console_errors: vec![long.clone()],
            failed_requests: vec![FailedRequest { url, ..FailedRequest::default() }],
            omissions: vec![long],
            ..JourneyReport::default()
        };

        let found = result(&check, report, &Hosts::new(&check, DrillMode::None), &hidden);

        assert_eq!(found.reason, Reason::JourneyTimeout);
        assert!(found.message.starts_with("step \"pay\": xxx"), "{}", found.message);
        assert!(!format!("{found:?}").contains("hunt"), "{found:?}");
    }

    #[test]
    fn vital_above_its_limit_is_bad() {
        let limits = [("lcp".to_owned(), 2_000_000), ("cls".to_owned(), 100_000)];
        let check = BrowserCheck { vital_limits: limits.into(), ..BrowserCheck::default() };
        for (name, value, reason, message) in [
            ("lcp", 2_000.0, Reason::Good, ""),
            ("fcp", 9_000.0, Reason::Good, ""),
            ("lcp", 3_000.0, Reason::TooSlow, "LCP is 3s, want at most 2s"),
            ("cls", 0.25, Reason::TooSlow, "CLS is 0.25, want at most 0.1"),
        ] {
            let vitals = [(name.to_owned(), value)].into();
            let report = JourneyReport { vitals, ..JourneyReport::default() };
            let hosts = Hosts::new(&check, DrillMode::None);
            let found = result(&check, report, &hosts, &Redactor::default());
            assert_eq!((found.reason, found.message.as_str()), (reason, message));
        }
    }
}
