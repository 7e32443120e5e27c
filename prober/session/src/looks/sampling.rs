//! Decides how often a look repeats a run.
//!
//! The repeats start at a steady pace and overlap, so time-outs do not add up. The look stops early
//! if the first five fail, or if ten are good and none fails. Otherwise it makes twenty,
//! and up to three more.

use probity_proto::reason::Class;
use probity_proto::repeats::REPEATS_MAX;
use probity_proto::v1::Repeats;

const ALL_FAIL_AFTER: u32 = 5;
const ALL_GOOD_AFTER: u32 = 10;
/// No repeat starts later than this. In a quick look, that is after 8 s.
const TICKS_MAX: u32 = 40;

/// How fast the requests of a look follow each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Pace {
    /// For a new failure, whose alert may wait for the result.
    Quick,
    /// For a share of failures that a quick look has found. A server that limits a client to one
    /// request a second can cause such a share, but not at this pace.
    Slow,
}

impl Pace {
    /// The time between two ticks.
    pub fn gap_us(self) -> u64 {
        match self {
            Pace::Quick => 200_000,
            Pace::Slow => 1_250_000,
        }
    }
}

/// The repeats of one look.
#[derive(Debug, Default)]
pub struct Sampling {
    extra: u32,
    ticks: u32,
    started: u32,
    ended: u32,
    repeats: Repeats,
}

impl Sampling {
    /// `chance` is any random number. Each repeat turns a DNS server's list of addresses, so a
    /// fixed number of them could lead all runs to one address.
    pub fn new(chance: u32) -> Sampling {
        Sampling { extra: chance % 4, ..Sampling::default() }
    }

    /// Call this at the look's pace. Returns whether to start a repeat now.
    pub fn tick(&mut self) -> bool {
        let starts = self.wants_more();
        self.ticks += 1;
        self.started += u32::from(starts);
        starts
    }

    /// Counts a repeat that has ended. A missed one says nothing about the target.
    pub fn count(&mut self, outcome: Class) {
        self.ended += 1;
        match outcome {
            Class::Good => self.repeats.good += 1,
            Class::Bad => self.repeats.failed += 1,
            Class::Missed => {}
        }
    }

    /// Starts no further repeat.
    pub fn stop(&mut self) {
        self.ticks = TICKS_MAX;
    }

    /// Whether all repeats have ended, and no more will start.
    pub fn is_over(&self) -> bool {
        self.ended == self.started && !self.wants_more()
    }

    /// The outcomes so far.
    pub fn repeats(&self) -> Repeats {
        self.repeats
    }

    fn wants_more(&self) -> bool {
        let Repeats { good, failed } = self.repeats;
        let all_fail = good == 0 && self.started >= ALL_FAIL_AFTER;
        let all_work = failed == 0 && good >= ALL_GOOD_AFTER;
        self.ticks < TICKS_MAX && self.started < REPEATS_MAX + self.extra && !all_fail && !all_work
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_mixed_answers_need_all_repeats() {
        for (answers, expected) in [("x", (0, 5)), (".", (10, 0)), ("...x", (15, 5))] {
            let mut sampling = Sampling::default();
            let mut answers = answers.chars().cycle();

            while !sampling.is_over() {
                assert!(sampling.tick());
                sampling.count(if answers.next() == Some('x') { Class::Bad } else { Class::Good });
            }

            assert_eq!((sampling.repeats().good, sampling.repeats().failed), expected);
        }
    }

    #[test]
    fn target_that_hangs_gets_five_repeats() {
        let mut sampling = Sampling::default();

        let started = (0..100).filter(|_| sampling.tick()).count();

        assert_eq!(started, 5);
        assert!(!sampling.is_over());
    }
}
