//! The timeline of a game day: what happened, and when.

use probity_proto::v1::*;

use crate::state::facts::Moment;

/// The kind of an entry in the timeline.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::gameday) enum Event {
    /// The conditions of the steady state were met.
    SteadyStateMet,
    /// The game day stops early, because of `abortIf`, `maxDuration`, a halt or an operator.
    Aborted,
    /// The game day stops early, because a fault did not begin.
    FaultMissing,
    /// The command of a step has started. It counts as injected when it exits with 0.
    CommandStarted,
    /// The command of a step did not start, or did not exit with 0.
    CommandFailed,
    /// The step of a command without an undo is over.
    CommandEnded,
    /// A prober injected a fault.
    Injected,
    /// A fault had an effect for the first time.
    EffectSeen,
    /// A prober verified that a fault is undone.
    Undone,
    /// A fault has ended, but its undo could not be verified.
    UndoUnknown,
    /// A prober refused a fault.
    FaultRefused,
    /// The first bad run of a probe after an injection.
    FirstBadRun,
    /// A check of a probe is down.
    Down,
    /// A check of a probe is up again.
    Recovered,
    /// An alert fires.
    Firing,
    /// An alert has stopped firing.
    Resolved,
    /// A receiver knows that an alert fires.
    FiringDelivered,
    /// A receiver knows that an alert is over.
    ResolvedDelivered,
    /// A receiver knows that a real alert replaces the alert of the game day.
    ReplacedDelivered,
    /// The game day waits for probes or alerts before it injects a fault.
    Waiting,
    /// The game day waits for a person's answer.
    Gate,
    /// A person has answered.
    Continued,
    /// A person's note.
    Note,
    /// A step has chosen its targets by `whereUp`.
    Chosen,
    /// A check has started or ended.
    Check,
    /// The extra runs of a probe are given up.
    ExtraRuns,
    /// An alert of another system is active there. Its delivery is not seen.
    Routed,
    /// A load has started or ended.
    Load,
}

impl Event {
    /// The name under which this kind of event is stored in the state. The name must never change.
    fn word(self) -> &'static str {
        match self {
            Event::SteadyStateMet => "steady",
            Event::Aborted => "aborted",
            Event::FaultMissing => "refused",
            Event::CommandStarted => "started",
            Event::CommandFailed => "failed",
            Event::CommandEnded => "ended",
            Event::Injected => "injected",
            Event::EffectSeen => "effect_seen",
            Event::Undone => "undone",
            Event::UndoUnknown => "undo_unknown",
            Event::FaultRefused => "fault_refused",
            Event::FirstBadRun => "first_bad",
            Event::Down => "down",
            Event::Recovered => "recovered",
            Event::Firing => "firing",
            Event::Resolved => "resolved",
            Event::FiringDelivered => "delivered",
            Event::ResolvedDelivered => "told_resolved",
            Event::ReplacedDelivered => "told_replaced",
            Event::Waiting => "waiting",
            Event::Gate => "gate",
            Event::Continued => "continued",
            Event::Note => "note",
            Event::Chosen => "chosen",
            Event::Check => "check",
            Event::Load => "load",
            Event::ExtraRuns => "extra_runs",
            Event::Routed => "routed",
        }
    }
}

impl std::fmt::Display for Event {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.word())
    }
}

/// Adds an event to the timeline of a game day. `at` says when the event happened. `now` says when
/// the coordinators record it.
pub(in crate::gameday) fn note(
    day: &mut GameDayRecord,
    now: i64,
    event: Event,
    at: Moment,
    detail: String,
) {
    day.timeline.push(TimelineEntry {
        at_us: at.at_us,
        clock_error_us: at.clock_error_us,
        log_time_us: now,
        what: event.word().to_owned(),
        detail,
    });
}

/// Returns the entries about one kind of event, oldest first.
pub(in crate::gameday) fn entries(
    day: &GameDayRecord,
    event: Event,
) -> impl Iterator<Item = &TimelineEntry> {
    day.timeline.iter().filter(move |entry| entry.what == event.word())
}
