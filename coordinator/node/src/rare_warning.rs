//! Limits how often a warning is logged.

use std::time::{Duration, Instant};

/// Warnings that could repeat endlessly are logged at most once per interval.
const WARN_EVERY: Duration = Duration::from_secs(10);

/// Allows a warning at most once per [`WARN_EVERY`].
#[derive(Default)]
pub(crate) struct RareWarning(Option<Instant>);

impl RareWarning {
    pub(crate) fn is_due(&mut self) -> bool {
        let due = self.0.is_none_or(|at| at.elapsed() > WARN_EVERY);
        if due {
            self.0 = Some(Instant::now());
        }
        due
    }
}
