//! Facts: short-lived notes about what happened while a command was applied, such as "this alert
//! fired".
//!
//! Facts come from the code that handles rows, verdicts, alerts and notifications. That code never
//! has to call the game day code. Instead, game days read the facts at the end of the command (see
//! [`crate::gameday`]). Facts are never stored.

use probity_proto::v1::*;

use super::slots::SlotSpan;
use crate::table::Key;

/// When something happened, by the clock of the prober or leader that saw it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Moment {
    pub(crate) at_us: i64,
    /// The maximum error of that clock.
    pub(crate) clock_error_us: u64,
}

impl Moment {
    /// Creates a moment with a clock error of zero. Use it for times from the leader's clock, which
    /// counts as exact.
    pub(crate) fn exact(at_us: i64) -> Moment {
        Moment { at_us, clock_error_us: 0 }
    }
}

/// Something that happened while the current command was applied.
#[derive(Debug, Clone)]
pub(crate) enum Fact {
    /// A run failed.
    BadRun { check: String, prober: String, ended: Moment, reason: Reason },
    /// A check has a new verdict. `probers` is the number of votes, and `down` is how many of them
    /// say that the check is down.
    VerdictChanged { check: String, verdict: Verdict, seen: Moment, down: usize, probers: usize },
    /// An alert fired. `alert` has the form `SLO/RULE` or `PROBE/RULE`.
    AlertFired { namespace: String, alert: Key },
    /// An alert stopped firing.
    AlertResolved { namespace: String, alert: Key },
    /// A receiver accepted the news that an alert has fired or resolved. Repeats of the same
    /// notification do not produce this fact.
    Notified {
        namespace: String,
        alert: Key,
        receiver: String,
        /// The status code of the receiver's answer.
        status: u32,
        /// True if the notification said "resolved", false if it said "firing".
        resolved: bool,
        at_us: i64,
        /// When the alert began to fire.
        fired_at_us: i64,
        /// If the alert got no message of its own: when the message that stands for it arrived.
        covered_at_us: Option<i64>,
    },
    /// The outcome of some slots arrived late or was changed. These slots may belong to a game day.
    LateSlots(Box<LateSlots>),
}

/// Consecutive slots whose outcome arrived late or was changed later. A game day may already have
/// counted the outcomes for that period, so its totals may need a correction.
#[derive(Debug, Clone)]
pub(crate) struct LateSlots {
    pub(crate) assignment: AssignmentRecord,
    pub(crate) first_n: u64,
    pub(crate) count: u64,
    pub(crate) reason: Reason,
    pub(crate) slower_than: u32,
    /// True if these slots were already counted, but must now count as missed because their prober
    /// was sick. False if the slots are counted for the first time.
    pub(crate) became_missed: bool,
}

impl LateSlots {
    pub(crate) fn span(&self) -> SlotSpan<'_> {
        let LateSlots { assignment, first_n, count, reason, slower_than, .. } = self;
        SlotSpan {
            assignment,
            first_n: *first_n,
            count: *count,
            reason: *reason,
            slower_than: *slower_than,
        }
    }
}
