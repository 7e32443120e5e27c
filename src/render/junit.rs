//! Writes JUnit XML, which CI systems show as test results.
//!
//! An unknown result is an error and not a skipped test, because CI systems show skipped tests as a
//! success (rule R15).

use std::time::Duration;

use jiff::Timestamp;
use jiff::tz::Offset;
use probity_proto::text::printable;
use quick_junit::{NonSuccessKind, Report, Rfc3339Timestamp, TestCase, TestCaseStatus, TestSuite};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CaseResult {
    Passed,
    Failed,
    Unknown,
    /// There is nothing to test.
    Skipped,
}

pub(crate) struct Case {
    /// The class is the same in each run, so that a CI system can follow a case over time.
    pub(crate) class: String,
    pub(crate) name: String,
    pub(crate) seconds: f64,
    pub(crate) result: CaseResult,
    pub(crate) message: String,
    /// Lines that follow the message.
    pub(crate) details: Vec<String>,
}

impl From<&Case> for TestCase {
    fn from(case: &Case) -> TestCase {
        let mut status = match case.result {
            CaseResult::Passed => TestCaseStatus::success(),
            CaseResult::Failed => TestCaseStatus::non_success(NonSuccessKind::Failure),
            CaseResult::Unknown => TestCaseStatus::non_success(NonSuccessKind::Error),
            CaseResult::Skipped => TestCaseStatus::skipped(),
        };
        let text = clean_lines(std::iter::once(&case.message).chain(&case.details));
        status.set_message(clean(&case.message)).set_description(&text);
        let mut test = TestCase::new(clean(&case.name), status);
        test.set_classname(clean(&case.class)).set_time(duration(case.seconds));
        if case.result == CaseResult::Passed {
            test.set_system_out(text);
        }
        test
    }
}

pub(crate) struct Suite<'s> {
    pub(crate) name: &'s str,
    pub(crate) started: Timestamp,
    pub(crate) seconds: f64,
    pub(crate) properties: Vec<(&'s str, String)>,
    pub(crate) cases: Vec<Case>,
    /// The lines of the report that are not tests.
    pub(crate) log: Vec<String>,
}

impl Suite<'_> {
    pub(crate) fn xml(&self) -> String {
        let mut suite = TestSuite::new(clean(self.name));
        suite.timestamp = Rfc3339Timestamp::new(self.started, Offset::UTC).ok();
        suite
            .set_time(duration(self.seconds))
            .add_properties(
                self.properties.iter().map(|(name, text)| (name.to_string(), clean(text))),
            )
            .add_test_cases(self.cases.iter().map(TestCase::from))
            .set_system_out(clean_lines(&self.log));
        let mut report = Report::new(clean(self.name));
        report.set_time(duration(self.seconds)).add_test_suite(suite);
        report.to_string().expect("writing into memory cannot fail")
    }
}

/// A negative time, which the clocks of two hosts can give, counts as 0.
fn duration(seconds: f64) -> Duration {
    Duration::try_from_secs_f64(seconds).unwrap_or_default()
}

/// Shows the characters that XML cannot contain, or that a terminal would interpret.
fn clean(text: &str) -> String {
    printable(text).replace(['\u{fffe}', '\u{ffff}'], "\u{fffd}")
}

fn clean_lines<'a>(lines: impl IntoIterator<Item = &'a String>) -> String {
    Vec::from_iter(lines.into_iter().map(|line| clean(line))).join("\n")
}
