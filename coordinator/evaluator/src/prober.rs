//! Turns the runs of one prober into its vote.
//!
//! A vote changes after several consecutive runs with the same outcome. A missed run says nothing
//! about the target, so it does not interrupt a streak of good or bad runs.

use crate::verdict::Verdict;

/// A prober loses its vote after this many consecutive missed runs.
pub const MISSED_RUNS_MAX: u32 = 3;

/// The result of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// The target met its expectations.
    Good,
    /// The target failed, for any reason.
    Bad,
    /// The prober could not test the target.
    Missed,
}

/// How many consecutive runs change a vote.
#[derive(Debug, Clone, Copy)]
pub struct VoteRule {
    /// The probe's `verdict.downAfter`.
    pub down_after: u32,
    /// The probe's `verdict.recoverAfter`.
    pub recover_after: u32,
}

/// The numbers of consecutive runs that end with a prober's latest run.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Streaks {
    /// Good runs since the latest bad one.
    pub good: u32,
    /// Bad runs since the latest good one.
    pub bad: u32,
    /// Missed runs since the latest good or bad one.
    pub missed: u32,
}

impl Streaks {
    /// Adds `count` runs with one outcome. If their streak is long enough for a vote, returns the
    /// vote and the run that completed the streak: 2 is the second of these runs.
    pub fn add(&mut self, rule: VoteRule, outcome: Outcome, count: u32) -> Option<(Verdict, u32)> {
        let (streak, needed, vote) = match outcome {
            Outcome::Good => {
                *self = Streaks { good: self.good, ..Streaks::default() };
                (&mut self.good, rule.recover_after, Verdict::Up)
            }
            Outcome::Bad => {
                *self = Streaks { bad: self.bad, ..Streaks::default() };
                (&mut self.bad, rule.down_after, Verdict::Down)
            }
            Outcome::Missed => (&mut self.missed, MISSED_RUNS_MAX, Verdict::Unknown),
        };
        let position = needed.saturating_sub(*streak).max(1);
        *streak = streak.saturating_add(count);
        if *streak < needed {
            return None;
        }
        Some((vote, position))
    }
}
