//! Decides whether a fault has met any traffic that is surely not the prober's own.
//!
//! The packets of a command probe have no tag. So packets without a tag prove something only if
//! they came while no command ran. For example, with a command that runs from 3.1 to 3.3 s, those
//! that are counted between 3 and 5 s prove nothing, and those between 5 and 6 s do.
//!
//! A count passes the worker and the injector, and arrives seconds late. So it is dated by the
//! fault's own clock, never by its arrival.

use std::time::{Duration, Instant};

/// The kernel closes the connections of a program after its end.
const CLOSING_TIME: Duration = Duration::from_secs(1);

pub(super) struct Senders {
    ordered_at: Instant,
    untagged: u64,
    /// The newest count is from this time, or later.
    counted_at: Instant,
    has_met_other: bool,
}

impl Senders {
    /// `ordered_at` is a time before the fault begins.
    pub(super) fn new(ordered_at: Instant) -> Senders {
        Senders { ordered_at, untagged: 0, counted_at: ordered_at, has_met_other: false }
    }

    /// Takes the total of packets without a tag, the fault's age at that count, and the last time
    /// at which a command ran.
    pub(super) fn count(&mut self, untagged: u64, age: Duration, command_at: Option<Instant>) {
        let was_quiet = command_at.is_none_or(|at| at + CLOSING_TIME <= self.counted_at);
        self.has_met_other |= was_quiet && untagged > self.untagged;
        self.untagged = untagged;
        self.counted_at = self.ordered_at.checked_add(age).unwrap_or(self.ordered_at);
    }

    /// Whether there were packets without a tag, which can all be those of commands.
    pub(super) fn may_be_commands(&self) -> bool {
        self.untagged > 0 && !self.has_met_other
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packets_prove_something_only_while_no_command_runs() {
        let start = Instant::now();
        let at = |second| start + Duration::from_secs(second);
        for (totals, command_at, may_be_commands) in [
            ([5, 5, 5], None, false),
            ([0, 0, 0], Some(at(1)), false),
            ([5, 6, 6], Some(at(1)), true),
            ([5, 6, 7], Some(at(1)), false),
        ] {
            let mut senders = Senders::new(start);
            for (second, total) in (1..).zip(totals) {
                senders.count(total, Duration::from_secs(second), command_at);
            }
            assert_eq!(senders.may_be_commands(), may_be_commands, "{totals:?}");
        }
    }

    #[test]
    fn count_that_arrives_late_is_still_that_of_the_command() {
        let start = Instant::now();
        let command_at = start + Duration::from_millis(5_500);
        for late_seconds in 0..4 {
            let mut senders = Senders::new(start);
            for second in 1..10 {
                let age = Duration::from_secs(second);
                let arrival = start + age + Duration::from_secs(late_seconds);
                let total = u64::from(start + age > command_at);
                senders.count(total, age, Some(command_at).filter(|at| *at < arrival));
            }
            assert!(senders.may_be_commands(), "{late_seconds} s late");
        }
    }

    #[test]
    fn counts_without_an_age_prove_nothing_once_a_command_has_run() {
        let start = Instant::now();
        let mut senders = Senders::new(start);
        for total in 1..10 {
            senders.count(total, Duration::ZERO, Some(start));
        }
        assert!(senders.may_be_commands());
    }
}
