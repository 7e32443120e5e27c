//! Builds the report of a journey from the events of the scripts in `playwright/`.
//!
//! The journey's clock runs while a step is open and no browser is starting. The first failed test
//! or broken part decides the outcome, because later ones may only follow from it.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use serde::Deserialize;

use crate::messages::{DirectHost, FailedRequest, JourneyReport, Step, TestFailure};
use crate::text::cut_again;

const STEPS_MAX: usize = 200;
/// The limit for console errors, for failed requests, and for each kind of remark.
const ERRORS_MAX: usize = 20;
const TITLE_BYTES_MAX: usize = 200;
const LINE_BYTES_MAX: usize = 1000;
const ERROR_BYTES_MAX: usize = 4000;
const VITALS: [&str; 5] = ["cls", "fcp", "inp", "lcp", "ttfb"];

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub(super) enum Event {
    /// The number of tests that will run, with those of setup projects.
    Planned(usize),
    Begin {
        id: u64,
        parent: Option<u64>,
        title: String,
        kind: Kind,
    },
    End {
        id: u64,
        has_failed: bool,
    },
    /// A test has passed or is excused. It counts if it is in the journey's file, and has passed.
    Passed {
        counts: bool,
    },
    /// The title of a test that was skipped, or has failed as expected.
    Excused(String),
    Failed {
        project: String,
        test: String,
        step: String,
        error: String,
        is_timeout: bool,
        files: Files,
    },
    Difference(String),
    Note(String),
    DirectHost(DirectHost),
    FilePeriod(u64, u64),
    Broken(String),
    Starting(bool),
    Vital(String, f64),
    ConsoleError(String),
    FailedRequest(FailedRequest),
}

/// Ordered by how well the title tells where a journey is.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Kind {
    Test,
    Action,
    Step,
}

#[derive(Debug, Default, Deserialize)]
pub(super) struct Files {
    pub screenshot: Option<PathBuf>,
    pub trace: Option<PathBuf>,
}

struct OpenStep {
    title: String,
    kind: Kind,
    /// Its place in the report, unless that is full.
    index: Option<usize>,
}

enum Outcome {
    Undecided,
    /// The time is up, and Playwright may still add its error and its files.
    Expired(TestFailure),
    Failed(TestFailure, Files),
    Broken(String),
}

pub(super) struct Timeline<'j> {
    secrets: &'j BTreeMap<String, String>,
    timeout: Duration,
    report: JourneyReport,
    /// The kind of each step in the report.
    kinds: Vec<Kind>,
    open: BTreeMap<u64, OpenStep>,
    last_event_us: u64,
    is_starting: bool,
    has_expired: bool,
    tests_left: Option<usize>,
    has_counted_test: bool,
    outcome: Outcome,
}

fn add_once<T: PartialEq>(item: T, list: &mut Vec<T>) {
    if list.len() < ERRORS_MAX && !list.contains(&item) {
        list.push(item);
    }
}

impl<'j> Timeline<'j> {
    pub(super) fn new(secrets: &'j BTreeMap<String, String>, timeout: Duration) -> Timeline<'j> {
        Timeline {
            secrets,
            timeout,
            report: JourneyReport::default(),
            kinds: Vec::new(),
            open: BTreeMap::new(),
            last_event_us: 0,
            is_starting: false,
            has_expired: false,
            tests_left: None,
            has_counted_test: false,
            outcome: Outcome::Undecided,
        }
    }

    fn is_clock_running(&self) -> bool {
        !self.open.is_empty() && !self.is_starting
    }

    fn cut(&self, text: &str, bytes_max: usize) -> String {
        cut_again(text, bytes_max, self.secrets)
    }

    pub(super) fn record(&mut self, time_us: u64, event: Event) {
        if self.is_clock_running() {
            self.report.duration_us += time_us.saturating_sub(self.last_event_us);
        }
        self.last_event_us = self.last_event_us.max(time_us);
        match event {
            Event::Planned(tests) => self.tests_left = Some(tests),
            Event::Begin { id, parent, title, kind } => self.begin(id, parent, &title, kind),
            Event::End { id, has_failed } => self.end(id, has_failed),
            Event::Passed { counts } => {
                self.tests_left = self.tests_left.map(|left| left.saturating_sub(1));
                self.has_counted_test |= counts;
            }
            Event::Excused(title) => {
                if self.report.excused.len() < STEPS_MAX {
                    self.report.excused.push(self.cut(&title, TITLE_BYTES_MAX));
                }
            }
            Event::Failed { project, test, step, error, is_timeout, files } => {
                let [project, test, step] =
                    [project, test, step].map(|title| self.cut(&title, TITLE_BYTES_MAX));
                let error = self.cut(&error, ERROR_BYTES_MAX);
                self.fail(TestFailure { project, test, step, error, is_timeout }, files);
            }
            Event::Broken(problem) => {
                if let Outcome::Undecided = self.outcome {
                    self.outcome = Outcome::Broken(self.cut(&problem, ERROR_BYTES_MAX));
                }
            }
            Event::Difference(text) => {
                // What differs after a failure has not caused it.
                if !matches!(self.outcome, Outcome::Failed(..)) {
                    add_once(self.cut(&text, LINE_BYTES_MAX), &mut self.report.differences);
                }
            }
            Event::Note(text) => add_once(self.cut(&text, LINE_BYTES_MAX), &mut self.report.notes),
            Event::DirectHost(mut asked) => {
                asked.host = self.cut(&asked.host, LINE_BYTES_MAX);
                add_once(asked, &mut self.report.direct_hosts);
            }
            Event::FilePeriod(from, until) => self.report.file_period_ms = Some((from, until)),
            Event::Starting(is_starting) => self.is_starting = is_starting,
            Event::Vital(name, value) => {
                if VITALS.contains(&name.as_str()) {
                    let worst = self.report.vitals.entry(name).or_default();
                    *worst = worst.max(value);
                }
            }
            Event::ConsoleError(error) => {
                self.report.console_errors.push(self.cut(&error, LINE_BYTES_MAX));
                if self.report.console_errors.len() > ERRORS_MAX {
                    self.report.console_errors.remove(0);
                    self.omit(format!("only the last {ERRORS_MAX} console errors are kept"));
                }
            }
            Event::FailedRequest(request) => self.add_request(&request),
        }
    }

    fn add_request(&mut self, request: &FailedRequest) {
        self.report.failed_requests.push(FailedRequest {
            method: self.cut(&request.method, 32),
            url: self.cut(&request.url, LINE_BYTES_MAX),
            error: self.cut(&request.error, TITLE_BYTES_MAX),
        });
        if self.report.failed_requests.len() > ERRORS_MAX {
            self.report.failed_requests.remove(0);
            self.omit(format!("only the last {ERRORS_MAX} failed requests are kept"));
        }
    }

    fn omit(&mut self, omission: String) {
        add_once(omission, &mut self.report.omissions);
    }

    fn begin(&mut self, id: u64, parent: Option<u64>, title: &str, kind: Kind) {
        if self.has_expired {
            return;
        }
        let title = self.cut(title, TITLE_BYTES_MAX);
        let mut index = None;
        if self.report.steps.len() < STEPS_MAX {
            index = Some(self.report.steps.len());
            self.kinds.push(kind);
            self.report.steps.push(Step {
                title: title.clone(),
                parent: parent.and_then(|parent| self.open.get(&parent)?.index),
                start_us: self.report.duration_us,
                ..Step::default()
            });
        } else {
            self.omit(format!("only the first {STEPS_MAX} steps are kept"));
        }
        self.open.insert(id, OpenStep { title, kind, index });
    }

    fn end(&mut self, id: u64, has_failed: bool) {
        let Some(open) = self.open.remove(&id) else { return };
        if let Some(index) = open.index {
            let step = &mut self.report.steps[index];
            step.duration_us = self.report.duration_us - step.start_us;
            step.has_failed = has_failed;
        }
        if open.kind == Kind::Test {
            self.end_all(has_failed);
        }
    }

    fn end_all(&mut self, has_failed: bool) {
        while let Some(&id) = self.open.keys().next_back() {
            self.end(id, has_failed);
        }
    }

    fn fail(&mut self, mut failure: TestFailure, files: Files) {
        match &self.outcome {
            Outcome::Expired(expiry) if failure.is_timeout => {
                let error = format!("{}\n{}", expiry.error, failure.error).trim_end().to_owned();
                failure = TestFailure { error, project: failure.project, ..expiry.clone() };
            }
            // The time can run out while a test that has already failed saves its evidence.
            Outcome::Undecided | Outcome::Expired(_) => {}
            Outcome::Failed(..) | Outcome::Broken(_) => return,
        }
        self.outcome = Outcome::Failed(failure, files);
    }

    /// Fails the open steps if the time is up, `silence` after the last event. Returns true once.
    pub(super) fn expire(&mut self, silence: Duration) -> bool {
        let used = Duration::from_micros(self.report.duration_us) + silence;
        if !self.is_clock_running() || used < self.timeout {
            return false;
        }
        if let Outcome::Undecided = self.outcome {
            let innermost = self.open.values().max_by_key(|step| step.kind);
            let test = self.open.values().find(|step| step.kind == Kind::Test);
            self.outcome = Outcome::Expired(TestFailure {
                project: String::new(),
                test: test.map(|step| step.title.clone()).unwrap_or_default(),
                step: innermost.map(|step| step.title.clone()).unwrap_or_default(),
                error: format!("The journey has exceeded its timeout of {:?}.", self.timeout),
                is_timeout: true,
            });
        }
        self.report.duration_us = used.as_micros() as u64;
        self.has_expired = true;
        self.end_all(true);
        true
    }

    /// `early_end` is the error for the case that Playwright has not finished its tests.
    pub(super) fn conclude(mut self, early_end: String) -> Result<(JourneyReport, Files), String> {
        self.end_all(true);
        self.drop_actions_beside_steps();
        let (failure, files) = match self.outcome {
            Outcome::Broken(problem) => {
                self.report.differences.push(problem);
                return Err(self.report.differences.join("; "));
            }
            Outcome::Undecided if self.tests_left != Some(0) => return Err(early_end),
            Outcome::Undecided if !self.has_counted_test => {
                let titles = self.cut(&self.report.excused.join(", "), LINE_BYTES_MAX);
                return Err(format!("no test ran: each is skipped, or expected to fail: {titles}"));
            }
            Outcome::Undecided => (None, Files::default()),
            Outcome::Expired(failure) => (Some(failure), Files::default()),
            Outcome::Failed(failure, files) => (Some(failure), files),
        };
        Ok((JourneyReport { failure, ..self.report }, files))
    }

    /// A test with a `test.step` lists an action only if that has failed.
    fn drop_actions_beside_steps(&mut self) {
        let steps = std::mem::take(&mut self.report.steps);
        let named = steps.iter().zip(&self.kinds).filter(|(_, kind)| **kind == Kind::Step);
        let parents_of_steps: Vec<_> = named.map(|(step, _)| step.parent).collect();
        let mut new_indexes = Vec::new();
        for (step, kind) in steps.into_iter().zip(&self.kinds) {
            new_indexes.push(self.report.steps.len());
            if *kind != Kind::Action || step.has_failed || !parents_of_steps.contains(&step.parent)
            {
                let parent = step.parent.map(|index| new_indexes[index]);
                self.report.steps.push(Step { parent, ..step });
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    static NO_SECRETS: BTreeMap<String, String> = BTreeMap::new();

    fn begin(id: u64, title: &str, kind: Kind) -> Event {
        Event::Begin { id, parent: Some(1), title: title.into(), kind }
    }

    /// One test has begun, and then one event happens each second.
    fn after(events: impl IntoIterator<Item = Event>) -> Timeline<'static> {
        let mut timeline = Timeline::new(&NO_SECRETS, Duration::from_secs(1000));
        let all = [Event::Planned(1), begin(1, "buy", Kind::Test)].into_iter().chain(events);
        for (second, event) in (0..).zip(all) {
            timeline.record(second * 1_000_000, event);
        }
        timeline
    }

    #[test]
    fn start_of_the_browser_does_not_count() {
        let end = Event::End { id: 1, has_failed: false };
        let passed = Event::Passed { counts: true };
        let timeline = after([Event::Starting(true), Event::Starting(false), end, passed]);

        let (report, _) = timeline.conclude(String::new()).expect("a report");

        assert_eq!(report.duration_us, 2_000_000);
        assert!(!after([Event::Starting(true)]).expire(Duration::from_secs(2000)));
    }

    #[test]
    fn hang_names_its_step_even_if_the_list_is_full() {
        let steps = (2..300).map(|id| begin(id, &format!("step {id}"), Kind::Step));
        let mut timeline = after(steps);

        assert!(timeline.expire(Duration::from_secs(1000)));
        timeline.record(0, Event::Broken("the browser has ended".into()));
        let (report, _) = timeline.conclude(String::new()).expect("a report");

        assert_eq!(report.failure.expect("a failure").step, "step 299");
        assert_eq!(report.steps.len(), STEPS_MAX);
        assert_eq!(report.omissions.len(), 1);
    }

    #[test]
    fn unfinished_or_skipped_tests_give_no_report() {
        let skipped = after([Event::Passed { counts: false }]).conclude(String::new());

        assert_eq!(after([]).conclude("killed".into()).err(), Some("killed".into()));
        assert!(skipped.is_err_and(|problem| problem.contains("no test ran")));
    }
}
