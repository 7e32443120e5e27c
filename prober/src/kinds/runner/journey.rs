//! Turns the report about a journey into the result of a run.
//!
//! Each text of the report loses its secrets before it is cut. The message names the failed test
//! first, because a row and a pager show only its start.
//!
//! A run is missed if it never contacted its target. A failed run is also missed if it differs from
//! `playwright test` in a way that can explain the failure: it lacks a configuration or a file,
//! could not connect without the proxy, or replaced the `baseURL` of a separate site. But it is
//! always bad if a request to the target got no response, or a status of 500 or more.

use std::time::Duration;

use probity_otel::Reading;
use probity_proto::reason::Class;
use probity_proto::text::shorten;
use probity_proto::units::{decimal, format_duration};
use probity_proto::v1::{BrowserCheck, JourneyStep, Reason, Recording};
use probity_rpc::redact::Redactor;
use probity_runner::{JourneyReport, Step, TestFailure};

use super::failure_words;
use super::hosts::Hosts;
use crate::run::{Failure, Oddity, RunResult, oddities};

/// The three parts of a message must fit into a row.
const PART_BYTES_MAX: usize = 80;
/// Limits the unreachable hosts that a recording lists.
const UNREACHED_MAX: usize = 20;
/// Limits the hosts that a message names.
const NAMED_MAX: usize = 4;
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
    let excuse = find_excuse(&report, hosts).map(|text| hidden.text(text));
    let notes = report.differences.iter().chain(&report.notes);
    let notes: Vec<_> = notes.map(|note| hidden.text(note.clone())).collect();
    let mut lines = Vec::new();
    let seen = also_seen(&report, hosts).map(|text| first_line(&hidden.text(text)));
    let failure = report.failure.take().map(|failure| hide_in(failure, hidden));
    let mut recording = recording(report, hosts, hidden);
    let mut detail = hosts.list();
    detail.hosts = detail.hosts.into_iter().map(|host| hidden.text(host)).collect();
    if let Some(failure) = failure {
        detail.step = first_line(&failure.step);
        lines = failure_words::lines(&failure);
        result.reason =
            if failure.is_timeout { Reason::JourneyTimeout } else { Reason::JourneyFailed };
        let mut why = failure_words::cause(&failure.error);
        if let Some(unreached) = unreached_target(hosts) {
            // The browser only knows that its proxy gave no answer.
            if unreached.reason.class() == Class::Bad {
                result.reason = unreached.reason;
            }
            why = hidden.text(unreached.message.clone());
        } else if let Some(seen) = seen {
            why += &format!("; also seen: {seen}");
            lines.push(format!("also seen: {seen}"));
        }
        result.message = format!("{}: {why}", failure_words::place(&failure));
        recording.error = failure.error;
    } else if let Some(message) = result.readings.iter().find_map(|found| excess(check, found)) {
        result.reason = Reason::TooSlow;
        result.message = message;
    }
    if excuse.is_some() {
        result.reason = Reason::RunnerError;
        result.readings.clear();
    }
    let others = notes.iter().filter(|note| Some(*note) != excuse.as_ref());
    result.message = join(excuse.iter().chain([&result.message]).chain(others));
    if !lines.is_empty() {
        result.output = [lines, notes].concat().join("\n");
    }
    result.steps.clone_from(&recording.steps);
    result.journey = Some(Box::new(detail));
    result.recording = Some(Box::new(recording));
    result
}

fn join<'t>(parts: impl IntoIterator<Item = &'t String>) -> String {
    let parts = parts.into_iter().map(String::as_str).filter(|part| !part.is_empty());
    parts.collect::<Vec<_>>().join("; ")
}

fn hide_in(mut failure: TestFailure, hidden: &Redactor) -> TestFailure {
    for text in [&mut failure.project, &mut failure.test, &mut failure.step, &mut failure.error] {
        *text = hidden.text(std::mem::take(text));
    }
    failure
}

fn unreached_target<'h>(hosts: &'h Hosts<'_>) -> Option<&'h Failure> {
    let own = hosts.own()?;
    hosts.unreached().find(|(name, _)| **name == own).map(|(_, failure)| failure)
}

/// Says why a run proves nothing about its target. Such a run is missed, so its check becomes blind
/// and alerts. A target that was seen to fail has no excuse.
fn find_excuse(report: &JourneyReport, hosts: &Hosts<'_>) -> Option<String> {
    if report.failure.is_some() {
        let mut errors = report.failed_requests.iter().filter(|r| hosts.is_of_target(&r.url));
        if hosts.has_fault()
            || unreached_target(hosts).is_some()
            || errors.any(|request| !request.error.starts_with('4'))
        {
            return None;
        }
        if !report.differences.is_empty() || hosts.has_asked_own_host() {
            return report.differences.first().cloned();
        }
    }
    let target = hosts.unasked_target()?;
    let asked: Vec<_> = hosts.asked().collect();
    let instead = match asked.len() {
        0 => "nor any other host".to_owned(),
        1..=NAMED_MAX => format!("only {}", asked.join(", ")),
        count => format!("only {} and {} more", asked[..NAMED_MAX].join(", "), count - NAMED_MAX),
    };
    let advice = match report.failure {
        Some(_) if asked.is_empty() => "",
        Some(_) => ": if the site needs that host, list it in browser.ownHosts",
        None => ": use baseURL or BASE_URL, or list their variable in targetEnv of runner.yaml",
    };
    Some(format!("the tests never asked the target {target}, {instead}{advice}"))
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
    let skipped = format!("skipped, or expected to fail: \"{title}\"{more}");
    result.message = join([&skipped, &result.message]);
    if oddities::apply_fail_on(fail_on, &result.oddities).is_err() {
        result.reason = Reason::Oddity;
    }
}

fn first_line(text: &str) -> String {
    shorten(text.trim().lines().next().unwrap_or_default(), PART_BYTES_MAX)
}

/// The newest thing that went wrong besides the test. The target comes before third parties.
fn also_seen(report: &JourneyReport, hosts: &Hosts<'_>) -> Option<String> {
    let is_of_script = |line: &&String| !line.starts_with("Failed to load resource");
    let of_script = report.console_errors.iter().rfind(is_of_script).cloned();
    let request = report.failed_requests.iter().max_by_key(|r| hosts.is_of_target(&r.url));
    let request = request.map(|r| format!("{} {}: {}", r.method, r.url, r.error));
    let unreached = hosts.unreached().last();
    of_script.or(request).or(unreached.map(describe_unreached))
}

fn describe_unreached((name, Failure { message, .. }): (&String, &Failure)) -> String {
    if message.starts_with(name) { message.clone() } else { format!("{name}: {message}") }
}

fn vital(name: &str, value: f64) -> Reading {
    let (unit, value) = if name == LAYOUT_SHIFT { ("", value) } else { ("s", value / 1e3) };
    Reading {
        name: name.to_owned(),
        unit: unit.to_owned(),
        value: (value * 1e4).round() / 1e4,
        limits: Vec::new(),
    }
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
    let unreached = unreached.map(describe_unreached);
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
    use probity_runner::{DirectHost, FailedRequest};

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
                project: long.clone(),
                test: "buys".into(),
            }),
            console_errors: vec![long.clone()],
            failed_requests: vec![FailedRequest { url, ..FailedRequest::default() }],
            notes: vec![long.clone()],
            omissions: vec![long],
            ..JourneyReport::default()
        };

        let found = result(&check, report, &Hosts::new(&check, DrillMode::None), &hidden);

        assert_eq!(found.reason, Reason::JourneyTimeout);
        assert!(found.message.starts_with("test \"buys\", step \"pay\": xxx"), "{}", found.message);
        assert!(!format!("{found:?}").contains("hunt"), "{found:?}");
    }

    #[test]
    fn run_is_missed_unless_it_says_something_about_its_target() {
        use Reason::{Good, JourneyFailed, RunnerError};
        let check = BrowserCheck {
            base_url: "https://shop/".into(),
            own_hosts: vec!["login".into()],
            ..BrowserCheck::default()
        };
        for (asked, failure, difference, expected) in [
            ("shop", None, Some("no config"), Good),
            ("staging", None, None, RunnerError),
            ("login", None, None, RunnerError),
            ("staging", Some("503"), None, RunnerError),
            ("login", Some("503"), None, JourneyFailed),
            ("shop", Some("401"), None, JourneyFailed),
            ("shop", Some("401"), Some("no config"), RunnerError),
            ("shop", Some("503"), Some("no config"), JourneyFailed),
        ] {
            let request = |status: &str| FailedRequest {
                method: "GET".into(),
                url: format!("https://{asked}/"),
                error: status.into(),
            };
            let report = JourneyReport {
                direct_hosts: vec![DirectHost { host: asked.into(), port: 443, is_of_file: true }],
                failure: failure.map(|_| TestFailure::default()),
                failed_requests: Vec::from_iter(failure.map(request)),
                differences: Vec::from_iter(difference.map(str::to_owned)),
                ..JourneyReport::default()
            };
            let mut hosts = Hosts::new(&check, DrillMode::None);
            hosts.note_report(&report);

            let found = result(&check, report, &hosts, &Redactor::default());

            assert_eq!(found.reason, expected, "{}", found.message);
            assert!(found.message.contains(difference.unwrap_or(asked)), "{}", found.message);
        }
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
