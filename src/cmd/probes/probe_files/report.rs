//! Prints the results as they come, and a summary. If the output is a document, the lines for
//! people go to standard error, where the log of a CI job shows them.

use std::time::Instant;

use jiff::Timestamp;
use serde_json::{Value, json};

use super::results::{CheckResult, word};
use crate::Fail;
use crate::args::Output;
use crate::render::cells::seconds;
use crate::render::junit::CaseResult::{self, Failed, Passed, Skipped, Unknown};
use crate::render::junit::{Case, Suite};
use crate::render::output::{
    Line, paint, print_error, print_json, print_lines, print_text, yaml_text,
};

const RESULTS: [CaseResult; 4] = [Passed, Failed, Unknown, Skipped];

pub(super) struct Report {
    output: Output,
    started: Timestamp,
    clock: Instant,
    checks: Vec<CheckResult>,
}

impl Report {
    pub(super) fn begin(output: Output) -> Report {
        Report { output, started: Timestamp::now(), clock: Instant::now(), checks: Vec::new() }
    }

    /// Reports that nothing was run. A CI system can take an empty JUnit file for a success.
    pub(super) fn refuse(&self, fail: &Fail) {
        if self.output != Output::Junit {
            return;
        }
        let mut lines = fail.message.lines().map(str::to_owned);
        let case = Case {
            class: "probity".to_owned(),
            name: "read the files".to_owned(),
            seconds: 0.0,
            result: Unknown,
            message: lines.next().unwrap_or_default(),
            details: lines.collect(),
        };
        self.print_junit(vec![case]);
    }

    pub(super) fn add(&mut self, check: CheckResult) {
        self.tell(check.line());
        if self.output == Output::Wide {
            print_lines(&check.details());
        }
        self.checks.push(check);
    }

    /// Prints the rest, and returns whether the checks have passed.
    pub(super) fn finish(self) -> bool {
        match self.output {
            Output::Junit => self.print_junit(self.checks.iter().map(CheckResult::case).collect()),
            Output::Json => print_json(&self.json()),
            Output::Yaml => print_text(&yaml_text(&self.json())),
            Output::Table | Output::Wide | Output::Markdown | Output::Csv | Output::Name => {}
        }
        let present = RESULTS.into_iter().filter(|result| self.count(*result) > 0);
        let counts: Vec<_> = present.map(|r| format!("{} {}", self.count(r), word(r))).collect();
        let took = seconds(self.clock.elapsed().as_secs_f64());
        let verdict = paint(if self.has_passed() { "PASSED" } else { "FAILED" });
        self.tell(verdict.then(format!(": {} in {took}", counts.join(", "))));
        self.has_passed()
    }

    fn count(&self, wanted: CaseResult) -> usize {
        self.checks.iter().filter(|check| check.result() == wanted).count()
    }

    fn has_passed(&self) -> bool {
        self.count(Failed) + self.count(Unknown) == 0
    }

    fn tell(&self, line: Line) {
        if matches!(self.output, Output::Table | Output::Wide) {
            print_lines(&[line]);
        } else {
            print_error(line);
        }
    }

    fn json(&self) -> Value {
        let summary: Value = RESULTS.into_iter().map(|r| (word(r), self.count(r))).collect();
        let items: Value = self.checks.iter().map(CheckResult::json).collect();
        json!({"passed": self.has_passed(), "summary": summary, "items": items})
    }

    fn print_junit(&self, cases: Vec<Case>) {
        let suite = Suite {
            name: "probes",
            started: self.started,
            seconds: self.clock.elapsed().as_secs_f64(),
            properties: vec![("probity", env!("CARGO_PKG_VERSION").to_owned())],
            cases,
            log: Vec::new(),
        };
        print_text(&suite.xml());
    }
}
