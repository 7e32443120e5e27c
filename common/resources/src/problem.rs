//! A problem in a file that a person wrote.

use std::collections::BTreeMap;
use std::fmt;

/// A problem in a file.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Problem {
    /// Name of the file.
    pub file: String,
    /// Line, starting at 1.
    pub line: u32,
    /// Column, starting at 1.
    pub column: u32,
    /// Path of the field, such as `spec.steps[0].with.delay`.
    pub path: String,
    /// What is wrong.
    pub message: String,
    /// What is expected instead. Can be empty.
    pub hint: String,
}

impl Problem {
    /// Turns warnings into lines. A warning that stands at many places is one line with a count.
    pub fn fold_warnings<'a>(warnings: impl IntoIterator<Item = &'a Problem>) -> Vec<String> {
        const PLACES_MAX: usize = 3;
        let warnings: Vec<&Problem> = warnings.into_iter().collect();
        let key = |warning: &'a Problem| (&warning.path, &warning.message, &warning.hint);
        let mut counts: BTreeMap<_, usize> = BTreeMap::new();
        for warning in &warnings {
            *counts.entry(key(warning)).or_default() += 1;
        }
        let line = |warning: &'a Problem| {
            if *counts.get(&key(warning))? <= PLACES_MAX {
                return Some(format!("warning: {warning}"));
            }
            // The parser keeps only the first warnings.
            let more = counts.remove(&key(warning))? - 1;
            Some(format!("warning: {warning}; the same at {more} or more other locations"))
        };
        warnings.into_iter().filter_map(line).collect()
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}:{}: ", self.file, self.line, self.column)?;
        if !self.path.is_empty() {
            write!(f, "{}: ", self.path)?;
        }
        f.write_str(&self.message)?;
        if self.hint.is_empty() { Ok(()) } else { write!(f, " ({})", self.hint) }
    }
}
