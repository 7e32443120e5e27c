//! Decides whether a fault has met any traffic that is surely not the prober's own.
//!
//! The packets of a command probe have no tag. So packets without a tag prove something only if
//! they came while no command ran. For example, with a command that runs from 3.1 to 3.3 s, those
//! that are counted between 3 and 5 s prove nothing, and those between 5 and 6 s do.

use std::time::{Duration, Instant};

/// The kernel closes the connections of a program after its end.
const CLOSING_TIME: Duration = Duration::from_secs(1);

pub(super) struct Senders {
    untagged: u64,
    counted_at: Instant,
    has_met_other: bool,
}

impl Senders {
    pub(super) fn new(now: Instant) -> Senders {
        Senders { untagged: 0, counted_at: now, has_met_other: false }
    }

    /// Takes the total of packets without a tag, and the last time at which a command ran.
    pub(super) fn count(&mut self, untagged: u64, command_at: Option<Instant>, now: Instant) {
        let was_quiet = command_at.is_none_or(|at| at + CLOSING_TIME <= self.counted_at);
        self.has_met_other |= was_quiet && untagged > self.untagged;
        self.untagged = untagged;
        self.counted_at = now;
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
                senders.count(total, command_at, at(second));
            }
            assert_eq!(senders.may_be_commands(), may_be_commands, "{totals:?}");
        }
    }
}
