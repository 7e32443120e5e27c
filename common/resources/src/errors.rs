//! Collects the errors in documents that are read together, and tracks the limits that these
//! documents share.
//!
//! A text of a few megabytes can contain a hundred thousand errors. The first ones are kept; the
//! others are only counted.

use probity_input::{Broken, Place};
use probity_proto::credentials::{Scope, hide_owned};
use probity_proto::lower::{ChecksSize, LowerError};

use super::patterns::Patterns;
use super::problem::Problem;
use super::stored_document::Readings;

/// Limit for the number of problems in one error report. Files that are applied together share one
/// report.
const PROBLEMS_MAX: usize = 100;
/// Limit for the errors that each of thousands of valid documents keeps. One suffices to reject it.
const IF_NEW_MAX: usize = 5;
/// Limit for the characters of a message or a hint. A message quotes the invalid value, which can
/// be megabytes long.
const MESSAGE_CHARS_MAX: usize = 1_000;

/// Collects errors, document by document.
#[derive(Debug, Default)]
pub(super) struct ValidationErrors {
    /// The regular expressions that were compiled so far.
    pub(super) patterns: Patterns,
    /// The total size of the checks built so far, in bytes when encoded as protobuf. The total
    /// covers all documents, because they share one size limit.
    pub(super) checks: ChecksSize,
    /// How the values of the current document were read.
    pub(super) readings: Readings,
    /// The `slo` of the current document, if that is a probe. No field of its message holds it.
    pub(super) owned_slo: Option<String>,
    /// The `sloPolicy` of that probe.
    pub(super) owned_slo_policy: Option<String>,
    /// Whether `null` is the empty text where text is expected, as it is for blackbox_exporter.
    pub(super) null_is_empty: bool,
    /// Spellings that are accepted, but may not mean what their author expects.
    pub(super) warnings: Vec<Problem>,
    /// The errors of the current document that a stored resource may keep.
    pub(super) if_new: Vec<Problem>,
    /// The file of the current document.
    file: String,
    in_document: usize,
    found: Vec<Problem>,
    not_shown: usize,
}

impl ValidationErrors {
    /// Starts collecting the errors of the next document, which is in `file`.
    pub(super) fn begin(&mut self, file: &str) {
        file.clone_into(&mut self.file);
        self.in_document = 0;
        self.readings.clear();
        self.if_new.clear();
        self.owned_slo = None;
        self.owned_slo_policy = None;
    }

    /// Whether the current document has no errors so far.
    pub(super) fn is_empty(&self) -> bool {
        self.in_document == 0
    }

    /// Whether the limit of reported problems is reached. Further errors are then only counted,
    /// so the caller need not create a message.
    pub(super) fn is_full(&self) -> bool {
        self.found.len() >= PROBLEMS_MAX
    }

    /// Counts an error without storing its message. Called when the report already holds
    /// `PROBLEMS_MAX` problems.
    pub(super) fn count(&mut self) {
        self.in_document += 1;
        self.not_shown += 1;
    }

    pub(super) fn add(
        &mut self,
        path: &str,
        place: Place,
        message: impl Into<String>,
        hint: impl Into<String>,
    ) {
        if self.is_full() {
            return self.count();
        }
        self.in_document += 1;
        self.found.push(self.problem(path, place, message.into(), hint.into()));
    }

    /// Adds an error, unless the current document already has one with this message.
    pub(super) fn add_once(&mut self, path: &str, place: Place, message: &str, hint: &str) {
        let mut own = self.found.iter().rev().take(self.in_document);
        if self.is_full() || !own.any(|problem| problem.message == message) {
            self.add(path, place, message, hint);
        }
    }

    /// Adds the error of a probe whose `$(target...)` references cannot be replaced.
    pub(super) fn unresolved(&mut self, path: &str, place: Place, error: LowerError) {
        let hint = match &error {
            LowerError::Undefined(name) if name.starts_with("params.") => {
                "give it a default in spec.parameters, or a value with --set"
            }
            LowerError::Undefined(_) => "a target has address, key and labels",
            LowerError::TooLong { .. } | LowerError::ForeignSecret | LowerError::Malformed(_) => "",
        };
        self.add(path, place, error, hint);
    }

    /// Calls `read`, and adds `hint` to the errors that it finds at `path`.
    pub(super) fn with_hint<T>(
        &mut self,
        path: &str,
        hint: &str,
        read: impl FnOnce(&mut ValidationErrors) -> T,
    ) -> T {
        let before = self.found.len();
        let value = read(self);
        for problem in self.found[before..].iter_mut().filter(|problem| problem.path == path) {
            let separator = if problem.hint.is_empty() { "" } else { "; " };
            problem.hint.extend([separator, hint]);
        }
        value
    }

    /// Adds an error that counts only in a new or changed resource, because earlier releases have
    /// stored such documents.
    pub(super) fn add_if_new(&mut self, path: &str, place: Place, message: &str, hint: &str) {
        if self.if_new.len() < IF_NEW_MAX {
            self.if_new.push(self.problem(path, place, message.to_owned(), hint.to_owned()));
        }
    }

    /// Adds a warning. Only the first warnings are kept.
    pub(super) fn warn(&mut self, path: &str, place: Place, message: &str, hint: &str) {
        if self.warnings.len() < PROBLEMS_MAX {
            self.warnings.push(self.problem(path, place, message.to_owned(), hint.to_owned()));
        }
    }

    pub(super) fn problem(
        &self,
        path: &str,
        (line, column): Place,
        message: String,
        hint: String,
    ) -> Problem {
        let (file, path) = (self.file.clone(), cut(path.to_owned()));
        Problem { file, line, column, path, message: cut(message), hint: cut(hint) }
    }

    /// Adds the error for a text that is not valid YAML.
    pub(super) fn broken(&mut self, broken: Broken) {
        self.add("", (broken.line, broken.column), format!("invalid YAML: {}", broken.message), "");
    }

    /// Returns the collected problems. If there were too many to keep, an extra problem at the end
    /// says how many are not shown.
    pub(super) fn into_problems(mut self) -> Vec<Problem> {
        if self.not_shown > 0
            && let Some(last) = self.found.last()
        {
            self.found.push(Problem {
                path: String::new(),
                message: format!("{} more problems are not shown", self.not_shown),
                hint: format!("correct the first {PROBLEMS_MAX}, then try again"),
                ..last.clone()
            });
        }
        self.found
    }
}

/// Makes a text fit for a message, which can quote any value of the file.
fn cut(text: String) -> String {
    let mut text = hide_owned(text, Scope::Urls);
    if let Some((end, _)) = text.char_indices().nth(MESSAGE_CHARS_MAX) {
        text.truncate(end);
        text.push_str("...");
    }
    text
}
