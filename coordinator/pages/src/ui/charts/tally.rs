//! Decides the colour of a bar that stands for several runs. Each colour also has its own height.

use probity_api::{RecentRun, RunOutcome};

/// What a bar shows. Later variants are drawn over earlier ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Level {
    Empty,
    Good,
    Mixed,
    Bad,
}

impl Level {
    pub(crate) const ALL: [Level; 4] = [Level::Empty, Level::Good, Level::Mixed, Level::Bad];

    pub(crate) fn class(self) -> &'static str {
        match self {
            Level::Empty => "r-empty",
            Level::Good => "r-good",
            Level::Mixed => "r-mixed",
            Level::Bad => "r-bad",
        }
    }

    /// The height of the bar, out of 24.
    pub(crate) fn height(self) -> usize {
        match self {
            Level::Empty => 8,
            Level::Good => 16,
            Level::Mixed => 20,
            Level::Bad => 24,
        }
    }
}

/// The runs behind a bar.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Tally {
    pub(crate) good: u64,
    pub(crate) bad: u64,
    /// Whether the target was down at the time. Any failed run then makes the bar red.
    pub(crate) is_in_outage: bool,
    timed: u64,
    sum_seconds: f64,
}

impl Tally {
    pub(crate) fn add_run(&mut self, run: &RecentRun) {
        match run.outcome {
            RunOutcome::Good => self.add_good(1, run.duration_seconds),
            RunOutcome::Bad => self.bad += 1,
            RunOutcome::Missed | RunOutcome::Other(_) => {}
        }
    }

    pub(crate) fn add_good(&mut self, runs: u64, seconds: Option<f64>) {
        self.good += runs;
        if let Some(seconds) = seconds {
            self.timed += runs;
            self.sum_seconds += seconds * runs as f64;
        }
    }

    /// The mean duration of the successful runs.
    pub(crate) fn latency(&self) -> Option<f64> {
        (self.timed > 0).then(|| self.sum_seconds / self.timed as f64)
    }

    pub(crate) fn level(&self) -> Level {
        match (self.good, self.bad) {
            (0, 0) => Level::Empty,
            (_, 0) => Level::Good,
            (1.., _) if !self.is_in_outage => Level::Mixed,
            (_, _) => Level::Bad,
        }
    }
}
