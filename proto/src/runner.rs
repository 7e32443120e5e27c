//! What coordinators and probers must agree on for the checks that a runner carries out: the names
//! of their capabilities, and how late their outcomes can be.

use crate::units::SECOND_US;
use crate::v1::check_kind::Kind;
use crate::v1::{BrowserCheck, CheckKind, CheckSpec};

/// The capability of a prober that has a runner. Its detail is the isolation, or the error.
pub const CAPABILITY: &str = "probe/runner";
/// The capability of a prober whose runner can choose tests by their project and title.
pub const CHOSEN_TESTS: &str = "probe/chosen-tests";
/// The capability of a prober that marks the runs in which a plugin reports WARNING.
pub const WARNINGS: &str = "probe/warnings";
/// The limit for `RunDetail::output`. The details of a run must stay below 4 KiB.
pub const OUTPUT_BYTES_MAX: usize = 1_024;
/// Begins the capability for a command. Its name follows.
pub const COMMAND: &str = "command/";
/// Begins the capability for the WARNING of a command, which only `format: nagios` has.
pub const WARNING_OF: &str = "warning/";
/// Begins the capability for a Playwright project. Its name follows.
pub const JOURNEY: &str = "journey/";
/// A planned run waits for its turn until the next one is due, and at most this long.
pub const WAIT_US_MAX: u64 = 300 * SECOND_US;
/// The time beyond its timeout that the runner may take to start and to end a run.
pub const GRACE_US: u64 = 45 * SECOND_US;
/// A drill fails at most this many hosts of a journey. Each costs up to four runs.
pub const DRILLED_HOSTS_MAX: usize = 24;

/// The capability that offers the command or the project of a check.
pub fn capability(kind: Option<&CheckKind>) -> Option<String> {
    if let Kind::Command(check) = kind?.kind.as_ref()? {
        return Some(format!("{COMMAND}{}", check.name));
    }
    Some(format!("{JOURNEY}{}", browser(kind)?.journey.split('/').next()?))
}

/// The options of a check of the kind `browser`.
pub fn browser(kind: Option<&CheckKind>) -> Option<&BrowserCheck> {
    if let Kind::Browser(check) = kind?.kind.as_ref()? { Some(check) } else { None }
}

/// How long a run may wait for its turn. `None` for the kinds that need no runner.
pub fn wait_us(kind: Option<&CheckKind>) -> Option<u64> {
    if let Kind::Command(check) = kind?.kind.as_ref()? {
        return Some(check.wait_us);
    }
    browser(kind).map(|check| check.wait_us)
}

impl BrowserCheck {
    /// Whether the check runs only some tests of its file.
    pub fn chooses_tests(&self) -> bool {
        [&self.project, &self.grep, &self.grep_invert].iter().any(|text| !text.is_empty())
    }
}

impl CheckSpec {
    /// The longest time from a slot to the end of its run.
    pub fn longest_us(&self) -> u64 {
        let extra_us = wait_us(self.kind.as_ref()).map_or(0, |us| us.min(WAIT_US_MAX) + GRACE_US);
        self.timeout_us.saturating_add(extra_us)
    }
}
