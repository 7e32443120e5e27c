//! Combines the zones and the votes of a check into its verdict.
//!
//! Moving a check to another prober says nothing about the target. So a new prober upholds the
//! state of its zone until it has a vote, and only votes end the verdict "down".

use crate::threshold::{Fleet, Pattern};
use crate::verdict::Verdict;
use crate::zone::AGREEING;

/// What a prober contributes to a verdict.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Vote {
    /// The prober has had the check too briefly for a vote.
    New,
    /// The vote that follows from the prober's runs.
    Cast(Verdict),
}

impl Fleet {
    /// The next verdict, given one vote for each prober. Update the states of the zones first.
    pub fn verdict(&self, previous: Verdict, votes: &[Vote]) -> Verdict {
        let has_zones = self.zones_where(|zone| !zone.is_absent()).count() > 1;
        let vote = |prober: usize| {
            if let Vote::Cast(vote) = votes[prober] {
                return vote;
            }
            let of_zone = self.probers[prober].map_or(Verdict::Unknown, |z| self.zones[z].state);
            match (previous, of_zone) {
                _ if !has_zones => previous,
                (Verdict::Unknown, _) | (_, Verdict::Unknown) => previous,
                (Verdict::Down, Verdict::Up) => Verdict::Unknown,
                (Verdict::Down | Verdict::Up, _) => of_zone,
            }
        };
        if !has_zones {
            return Verdict::by_quorum(self.quorum, (0..votes.len()).map(vote));
        }
        if self.agrees(Pattern::Down, |prober| vote(prober) == Verdict::Down) {
            return Verdict::Down;
        }
        let has_votes = (0..votes.len()).any(|prober| vote(prober) != Verdict::Unknown);
        let some_zone_works = || self.zone_votes(&vote).any(|vote| vote == Verdict::Up);
        match previous {
            Verdict::Down if has_votes && self.still_fails() => Verdict::Down,
            Verdict::Down | Verdict::Unknown if self.still_fails() => Verdict::Unknown,
            Verdict::Up if self.counts_zones() && some_zone_works() => Verdict::Up,
            Verdict::Down | Verdict::Unknown | Verdict::Up => self.tally(vote),
        }
    }

    /// Combines one vote of each prober, without regard to earlier states.
    pub fn tally(&self, vote: impl Fn(usize) -> Verdict) -> Verdict {
        if !self.counts_zones() {
            return Verdict::by_quorum(self.quorum, (0..self.probers.len()).map(vote));
        }
        if self.agrees(Pattern::Lasting, |prober| vote(prober) == Verdict::Down) {
            return Verdict::Down;
        }
        let votes: Vec<Verdict> = self.zone_votes(&vote).collect();
        let known = votes.iter().filter(|vote| **vote != Verdict::Unknown).count();
        if votes.contains(&Verdict::Up) && known >= votes.len().min(AGREEING) {
            return Verdict::Up;
        }
        Verdict::Unknown
    }

    /// The combined vote of each zone that has a prober.
    fn zone_votes(&self, vote: &impl Fn(usize) -> Verdict) -> impl Iterator<Item = Verdict> {
        let reporting = (0..self.zones.len()).filter(|zone| self.probers.contains(&Some(*zone)));
        reporting.map(move |zone| Verdict::by_quorum(AGREEING, self.probers_in(zone).map(vote)))
    }

    /// Whether the failing zones rule out the verdict "up". A zone that has just returned outvotes
    /// them only once its runs succeed.
    fn still_fails(&self) -> bool {
        if !self.counts_zones() {
            return self.is_enough(Pattern::Down, &[]);
        }
        let failing = Vec::from_iter(self.zones_where(|zone| zone.state == Verdict::Down));
        self.are_enough_zones(Pattern::Down, &failing, |zone| zone.state != Verdict::Unknown)
    }
}
