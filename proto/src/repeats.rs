//! What the repeats of a second look say about a check. Probers and the core judge them alike.

use crate::v1::Repeats;

/// A look with mixed answers has this many repeats, or a few more.
pub const REPEATS_MAX: u32 = 20;
/// A look ends after this many good repeats, if none has failed.
pub const ALL_GOOD_AFTER: u32 = 10;
/// Two looks at a check begin at least this far apart.
pub const LOOK_PAUSE_US: i64 = 10_000_000;
/// After this many good runs, a prober no longer follows up on a share of failures.
pub const FOLLOW_UP_RUNS_MAX: u32 = 20;
/// With 2 % of random failures, about one look in 200 has this many. With 30 %, 19 in 20 do.
const FAILED_MIN: u32 = 3;
/// Fewer good answers do not show that the target works.
const GOOD_MIN: u32 = 5;

impl Repeats {
    /// Whether more repeats failed than chance explains.
    pub fn fails(self) -> bool {
        self.failed >= FAILED_MIN
    }

    /// Whether the target fails for a share of its requests, and answers the others.
    pub fn fails_partly(self) -> bool {
        self.fails() && self.good > 0
    }

    /// Whether the target works, although the run before the repeats may have failed.
    pub fn works(self) -> bool {
        !self.fails() && self.good >= GOOD_MIN
    }
}
