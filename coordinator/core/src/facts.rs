//! Facts: the things that happened during a command, recorded for modules that only observe them.
//!
//! Rows, verdicts, alerts and the outbox record facts while a command is applied. At the end of the
//! command, game days read them (see [`crate::gameday`]). So the parts that record facts do not
//! depend on game days. Facts are never stored.

use probity_proto::v1::*;

use crate::Key;
use crate::assign::{self, SlotSpan};
use crate::state::State;

/// When something happened, by the clock of the prober or leader that saw it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Moment {
    pub(crate) at_us: i64,
    /// The maximum error of that clock.
    pub(crate) clock_error_us: u64,
}

impl Moment {
    /// A moment in log time, which has no error by definition.
    pub(crate) fn exact(at_us: i64) -> Moment {
        Moment { at_us, clock_error_us: 0 }
    }
}

/// Something that happened while the current command was applied.
#[derive(Debug, Clone)]
pub(crate) enum Fact {
    /// A run failed.
    BadRun { check: String, prober: String, ended: Moment, reason: Reason },
    /// A check has a new verdict. `down` of `probers` votes say that it is down.
    VerdictChanged { check: String, verdict: Verdict, seen: Moment, down: usize, probers: usize },
    /// An alert fired. `alert` has the form `SLO/RULE` or `PROBE/RULE`.
    AlertFired { namespace: String, alert: Key },
    /// An alert stopped firing.
    AlertResolved { namespace: String, alert: Key },
    /// A receiver got the newest state of an episode for the first time.
    Notified {
        namespace: String,
        alert: Key,
        receiver: String,
        /// The status code of the receiver's answer.
        status: u32,
        /// Whether the notification said that the alert is over.
        resolved: bool,
        at_us: i64,
    },
    /// The outcome of some slots arrived late or was changed. These slots may belong to a game day.
    LateSlots(Box<LateSlots>),
}

/// Slots whose outcome arrived late: they were due before the latest start or end of a game day.
#[derive(Debug, Clone)]
pub(crate) struct LateSlots {
    assignment: AssignmentRecord,
    first_n: u64,
    count: u64,
    reason: Reason,
    slower_than: u32,
    /// Whether these slots were already counted, and are now reclassified as missed(prober_sick).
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

/// Records a fact for the end of the current command.
pub(crate) fn record(state: &mut State, fact: Fact) {
    state.current.facts.push(fact);
}

/// Records a `LateSlots` fact if the slots were due before the latest start or end of a game day.
/// The outcomes of such slots can still change the game day's results. Such slots are rare, because
/// most outcomes arrive on time.
pub(crate) fn record_late_slots(state: &mut State, span: &SlotSpan<'_>, became_missed: bool) {
    let SlotSpan { assignment, first_n, count, reason, slower_than } = *span;
    if assign::schedule(assignment).due(first_n) < state.index.game_days_until_us {
        let assignment = assignment.clone();
        let slots = LateSlots { assignment, first_n, count, reason, slower_than, became_missed };
        record(state, Fact::LateSlots(Box::new(slots)));
    }
}
