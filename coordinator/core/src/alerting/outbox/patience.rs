//! How long a sender waits for a receiver that answers late.
//!
//! A time-out is not a refusal: the receiver may have acted, and each retry is then a copy. So each
//! time-out doubles the time limit, until the receiver answers within the usual limit again.
//!
//! | Attempt at a chat that never answers | Time limit | Pause after it |
//! |---|---|---|
//! | 1 | 30 s | 1 s |
//! | 2 | 60 s | 2 s |
//! | 3 and later | 120 s | 10 min |

use probity_proto::bugs::{self, Bug};
use probity_proto::receiver_kind::Audience;

/// How often a time limit is doubled at most.
pub const DOUBLINGS_MAX: u32 = 2;
/// People get this many copies of a message without a long pause.
const COPIES_MAX: u32 = 3;
const PAUSE_US: u64 = 600_000_000;

/// What a sender has learnt about the speed of one receiver.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Patience {
    /// The time-outs since the last answer within the usual limit.
    timeouts: u32,
}

impl Patience {
    /// How often the usual time limit is doubled for the next attempt.
    pub fn doublings(self) -> u32 {
        self.timeouts.min(DOUBLINGS_MAX)
    }

    /// Takes an answer, which may also be a refusal.
    pub fn on_answer(&mut self, took_us: u64, usual_limit_us: u64) {
        if took_us < usual_limit_us {
            self.timeouts = 0;
        }
    }

    /// Takes a time-out of the attempt number `attempt` of one message, counted from 1. Returns the
    /// shortest pause before the next. Only people need one: other receivers merge copies.
    pub fn on_timeout(&mut self, audience: Audience, attempt: u32) -> u64 {
        if !bugs::is_active(Bug::TimeoutIsRefusal) {
            self.timeouts = self.timeouts.saturating_add(1);
        }
        let copies = self.timeouts.min(attempt);
        if audience == Audience::Readers && copies >= COPIES_MAX { PAUSE_US } else { 0 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limit_doubles_twice_and_stays_while_answers_are_slow() {
        let mut patience = Patience::default();
        let doublings = [1, 2, 3].map(|attempt| {
            patience.on_timeout(Audience::Pager, attempt);
            patience.doublings()
        });
        assert_eq!(doublings, [1, 2, 2]);
        patience.on_answer(12, 10);
        assert_eq!(patience.doublings(), 2);
        patience.on_answer(1, 10);
        assert_eq!(patience.doublings(), 0);
    }

    #[test]
    fn only_the_third_copy_of_one_message_to_people_begins_a_pause() {
        for (audience, attempts, last_pause_us) in [
            (Audience::Readers, [1, 2, 3], PAUSE_US),
            (Audience::Pager, [1, 2, 3], 0),
            // Three messages time out at once.
            (Audience::Readers, [1, 1, 1], 0),
            // Refusals have come first.
            (Audience::Readers, [8, 9, 10], PAUSE_US),
        ] {
            let mut patience = Patience::default();
            let pauses = attempts.map(|attempt| patience.on_timeout(audience, attempt));
            assert_eq!(pauses, [0, 0, last_pause_us], "{audience:?} {attempts:?}");
        }
    }
}
