//! What the repeats of a second look say about a check. Probers and the core judge them alike.

use crate::v1::Repeats;

/// A look with mixed answers has this many repeats, or a few more.
pub const REPEATS_MAX: u32 = 20;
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
