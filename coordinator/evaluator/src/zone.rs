//! Turns the votes of a zone's probers into the state of the zone.
//!
//! A zone fails if two of its probers do, or the only one that reports. It keeps failing until its
//! probers vote otherwise, so the loss of a zone never ends an outage (rule R10).

use crate::verdict::Verdict;

/// How many probers of a zone, and how many zones, must agree if there are as many.
pub(crate) const AGREEING: usize = 2;

/// How many of a zone's reporting probers must see a problem.
pub fn probers_needed(reporting: usize) -> usize {
    reporting.clamp(1, AGREEING)
}

/// A zone that counts for a check.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Zone {
    /// The latest result of [`Zone::next_state`].
    pub state: Verdict,
    /// Whether it has a reporting prober, or lost the last one less than a minute ago.
    pub is_present: bool,
    /// Whether a user has accepted failures that only this zone sees.
    pub is_muted: bool,
}

impl Zone {
    /// The state of the zone, given the votes of its reporting probers.
    pub fn next_state(&self, votes: impl IntoIterator<Item = Verdict>) -> Verdict {
        match Verdict::by_quorum(AGREEING, votes) {
            Verdict::Unknown if !self.is_absent() => self.state,
            state @ (Verdict::Unknown | Verdict::Up | Verdict::Down) => state,
        }
    }

    /// Whether the zone has stopped reporting, and was not failing then.
    pub fn is_absent(&self) -> bool {
        !self.is_present && self.state != Verdict::Down
    }
}
