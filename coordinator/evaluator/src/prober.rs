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

/// What one prober currently observes. Code outside the evaluator reads this instead of streaks.
///
/// "Failing" and "passing" describe the latest run that was not missed. "Down" and "up" follow
/// only after `downAfter` or `recoverAfter` such runs, so a prober can be both up and failing.
#[derive(Debug, Clone, Copy)]
pub struct ProberState {
    vote: Verdict,
    streaks: Streaks,
}

impl ProberState {
    /// The state of a prober with this stored vote and these streaks.
    pub fn new(vote: Verdict, streaks: Streaks) -> ProberState {
        ProberState { vote, streaks }
    }

    /// Whether the prober has confirmed that the target works.
    pub fn is_up(self) -> bool {
        self.vote == Verdict::Up
    }

    /// Whether the prober has confirmed a failure, and no recovery yet.
    pub fn is_down(self) -> bool {
        self.vote == Verdict::Down
    }

    /// Whether the prober is either up or down.
    pub fn is_decided(self) -> bool {
        self.vote != Verdict::Unknown
    }

    /// Whether the latest run that tested the target is bad.
    pub fn is_failing(self) -> bool {
        self.has_failed(1)
    }

    /// Whether the latest run that tested the target is good.
    pub fn is_passing(self) -> bool {
        self.has_passed(1)
    }

    /// Whether the prober is either failing or passing.
    pub fn has_result(self) -> bool {
        self.is_failing() || self.is_passing()
    }

    /// Whether the latest run is missed.
    pub fn is_missing_runs(self) -> bool {
        self.has_missed(1)
    }

    /// Whether the prober has been failing for at least this many runs.
    pub fn has_failed(self, runs: u32) -> bool {
        self.streaks.bad >= runs
    }

    /// Whether the prober has been passing for at least this many runs.
    pub fn has_passed(self, runs: u32) -> bool {
        self.streaks.good >= runs
    }

    /// Whether at least this many of the latest runs are all missed.
    pub fn has_missed(self, runs: u32) -> bool {
        self.streaks.missed >= runs
    }

    /// The number of bad runs in the current failure.
    pub fn runs_in_failure(self) -> u32 {
        self.streaks.bad
    }

    /// The number of good runs since the latest failure.
    pub fn runs_since_failure(self) -> u32 {
        self.streaks.good
    }

    /// When the current failure began, if its runs were `gap_us` apart.
    pub fn estimate_start_us(self, latest_bad_us: i64, gap_us: i64) -> i64 {
        let earlier = i64::from(self.streaks.bad.saturating_sub(1));
        latest_bad_us.saturating_sub(earlier.saturating_mul(gap_us))
    }
}
