//! Explains a verdict in numbers, such as "1 of 3 zones fails, and 2 are needed".

use crate::check::Vote;
use crate::threshold::{Fleet, Unit};
use crate::verdict::Verdict;

/// How the failures of a check compare with its threshold.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Explanation {
    /// What the numbers count.
    pub unit: Unit,
    /// How many take part in the verdict.
    pub counted: usize,
    /// How many of these fail.
    pub failing: usize,
    /// How many must fail for the verdict "down".
    pub needed: usize,
}

impl Fleet {
    /// Explains the result of [`Fleet::verdict`] for these votes.
    pub fn explain(&self, votes: &[Vote]) -> Explanation {
        let zones = self.zones_where(|zone| !zone.is_absent()).count();
        let failing = Vec::from_iter(self.zones_where(|zone| zone.state == Verdict::Down));
        if zones > 1 && self.unit == Unit::Zones {
            let is_muted = failing.iter().any(|zone| self.zones[*zone].is_muted)
                || self.zones.iter().all(|zone| zone.is_muted);
            let needed = self.zones_needed(zones).max(1 + usize::from(is_muted));
            return Explanation {
                unit: Unit::Zones,
                counted: zones,
                failing: failing.len(),
                needed,
            };
        }
        // A zone that stopped reporting while it failed stands for one failing prober.
        let is_lost = |zone: &&usize| zones > 1 && !self.probers.contains(&Some(**zone));
        let lost = failing.iter().filter(is_lost).count();
        let counted = votes.len() + lost;
        let down = votes.iter().filter(|vote| **vote == Vote::Cast(Verdict::Down)).count();
        let needed = self.quorum.min(counted).max(1);
        Explanation { unit: Unit::Probers, counted, failing: down + lost, needed }
    }
}
