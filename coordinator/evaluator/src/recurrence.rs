//! Finds a failure that recurs, although none of its parts lasts for `downFor`.
//!
//! A target that flaps, or fails a third of its requests, is broken for its users. So `downFor` is
//! also met if three separate failures have more bad runs together than it needs in a row.
//! With `downFor: 1m` and a run every 30 s, that is four bad runs:
//!
//! | Runs (`x` bad, `b` blip, `F` its repeats fail in part) | Recurs |
//! |---|---|
//! | `....xx......xx` | no: these are two restarts |
//! | `..x...xx.....x` | yes |
//! | `..b...bb.....b` | no: 2 % of the requests fail at random |
//! | `..........FFFF` | yes: 30 % fail |

/// How many of a prober's latest runs are evaluated.
pub const WINDOW_RUNS: usize = 20;
const FAILURES_MIN: usize = 3;
const BAD_RUNS_MIN: u64 = 4;
/// With 2 % of random failures, twenty checks exceed this about once a year.
const BLIPS_MAX: usize = 9;

/// A run, as its second look classifies it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Run {
    /// Neither the run nor its repeats failed.
    Good,
    /// The run failed, and its repeats succeeded.
    Blip,
    /// The run failed, or its repeats did.
    Bad,
    /// A part of the repeats failed. Each such run is a separate failure.
    Partial,
}

/// Whether the failures among `runs` recur. The latest run comes first.
///
/// `runs_needed` consecutive bad runs meet `downFor`. `blips` is the number of blips in the latest
/// 60 runs: from ten on they count as bad, so that repeats cannot hide runs that keep failing.
pub fn recurs(runs: impl IntoIterator<Item = Run>, runs_needed: u64, blips: usize) -> bool {
    let mut bad_runs = 0;
    let mut failures = 0;
    let mut is_in_failure = false;
    for run in runs {
        let is_bad = match run {
            Run::Good => false,
            Run::Blip => blips > BLIPS_MAX,
            Run::Bad | Run::Partial => true,
        };
        bad_runs += u64::from(is_bad);
        failures += usize::from(is_bad && (!is_in_failure || run == Run::Partial));
        is_in_failure = is_bad;
    }
    failures >= FAILURES_MIN && bad_runs >= BAD_RUNS_MIN.max(runs_needed + 1)
}
