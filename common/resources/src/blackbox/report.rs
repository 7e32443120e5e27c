//! Sorts the problems of a `blackbox.yml` by their effect.
//!
//! A file that blackbox_exporter starts with must also start Probity. So a value that only fails at
//! a probe there, or that Probity does not support, is a problem of its module alone.

use super::super::Problem;
use super::super::errors::ValidationErrors;
use super::super::read::At;
use super::regexp::{is_well_formed, translated};

/// Limit for the patterns of a file that make only their module fail. Each costs a second attempt
/// to compile it, so further ones make the file invalid.
const UNSUPPORTED_PATTERNS_MAX: usize = 100;

/// The problems found so far.
pub(super) struct Report {
    /// Errors that make the file invalid.
    pub(super) file: ValidationErrors,
    /// Problems that make the current module fail.
    pub(super) module: ValidationErrors,
    file_name: String,
    unsupported_patterns: usize,
}

fn errors_in(file_name: &str) -> ValidationErrors {
    let mut errors = ValidationErrors::default();
    errors.null_is_empty = true;
    errors.begin(file_name);
    errors
}

impl Report {
    pub(super) fn new(file_name: &str) -> Report {
        Report {
            file: errors_in(file_name),
            module: errors_in(file_name),
            file_name: file_name.to_owned(),
            unsupported_patterns: 0,
        }
    }

    /// Returns the problems of the current module, and begins the next one.
    pub(super) fn take_module_problems(&mut self) -> Vec<Problem> {
        std::mem::replace(&mut self.module, errors_in(&self.file_name)).into_problems()
    }

    /// Makes the current module fail because of the value `at`.
    pub(super) fn unsupported(&mut self, at: &At<'_>, message: &str, hint: &str) {
        self.module.add(&at.path, at.place(), message, hint);
    }

    /// A problem without a message, for a value that the prober checks later.
    pub(super) fn place_of(&self, at: &At<'_>) -> Problem {
        let (line, column) = at.place();
        let (file, path) = (self.file_name.clone(), at.path.clone());
        Problem { file, line, column, path, message: String::new(), hint: String::new() }
    }

    /// Reads a regular expression, and translates it from Go's syntax. A wrong one makes the file
    /// invalid, and one that is too large makes its module fail.
    pub(super) fn pattern(&mut self, at: &At<'_>) -> Option<String> {
        self.read_pattern(at, is_well_formed)
    }

    /// Reads a regular expression that blackbox_exporter only compiles during a probe.
    pub(super) fn late_pattern(&mut self, at: &At<'_>) -> Option<String> {
        self.read_pattern(at, |_| true)
    }

    fn read_pattern(&mut self, at: &At<'_>, fails_alone: fn(&str) -> bool) -> Option<String> {
        let text = at.text(&mut self.file)?;
        let checked = translated(&text)
            .and_then(|pattern| self.file.patterns.check(&pattern, &text).map(|()| pattern));
        let message = match checked {
            Ok(pattern) => return Some(pattern),
            Err(message) => message,
        };
        self.unsupported_patterns += 1;
        if self.unsupported_patterns <= UNSUPPORTED_PATTERNS_MAX && fails_alone(&text) {
            self.unsupported(at, &message, "");
        } else {
            self.file.add(&at.path, at.place(), message, "");
        }
        None
    }
}
