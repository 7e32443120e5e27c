//! The threshold: whether the probers that see a problem are enough for its written severity.
//!
//! A zone fails if two of its probers do, or its only one. A check is down if two zones fail, or
//! half of them, or all that are heard. With one zone, or with a written quorum, probers are
//! counted.
//!
//! | Zones (x fails, . works, s silent for a minute) | Enough |
//! |---|---|
//! | `x .` | yes: half |
//! | `x . .`, `x . s` | no: the loss of a zone says nothing about the target |
//! | `x x . . . .` | yes: two |
//! | `x s s` | yes: all that are heard |
//!
//! Half is not enough for scattered failures, because one lossy line causes these.

use probity_proto::bugs::{self, Bug};
use probity_proto::reason::Class;
use probity_proto::v1::*;

use super::{excuses, record};
use crate::checks::electorate::{self, from_votes};
use crate::state::State;
use crate::{pair_key, ranking};

/// How many probers of a zone, and how many zones, must agree if there are as many.
const AGREEING: usize = 2;

/// How a problem shows in the runs of a prober.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Pattern {
    /// Each run fails. The failing votes that silent zones have left count too.
    Down,
    /// Another problem that lasts, such as slowness, or a failure at a past time.
    Lasting,
    /// Some runs fail.
    Scattered,
}

/// A zone that counts for a check.
pub(crate) struct Seat<'a> {
    pub(crate) zone: &'a ZoneRecord,
    /// Its probers that are connected and healthy, and have recent results.
    pub(crate) voters: Vec<&'a AssignmentRecord>,
    /// Whether it has such a prober, or had one less than a minute ago.
    pub(crate) is_heard: bool,
}

impl Seat<'_> {
    /// Whether enough of its probers see something.
    pub(crate) fn agrees(&self, sees: impl Fn(&AssignmentRecord) -> bool) -> bool {
        self.is_enough(self.voters.iter().filter(|a| sees(a)).count())
    }

    fn is_enough(&self, probers: usize) -> bool {
        probers >= self.voters.len().clamp(1, AGREEING)
    }

    /// Combines a vote of each of its probers.
    pub(crate) fn vote(&self, vote: impl Fn(&AssignmentRecord) -> Verdict) -> Verdict {
        from_votes(AGREEING as u32, &Vec::from_iter(self.voters.iter().map(|a| vote(a))))
    }

    pub(crate) fn fails(&self) -> bool {
        self.zone.vote() == ZoneVote::Fails
    }

    /// Whether the zone failed when it was last heard.
    pub(crate) fn has_left_vote(&self) -> bool {
        self.voters.is_empty() && self.fails()
    }
}

/// The zones and the probers that decide on one check.
pub(crate) struct Panel<'a> {
    state: &'a State,
    check: Option<&'a CheckRecord>,
    quorum: usize,
    pub(crate) voters: Vec<&'a AssignmentRecord>,
    pub(crate) seats: Vec<Seat<'a>>,
}

impl<'a> Panel<'a> {
    pub(crate) fn of(state: &'a State, name: &str) -> Panel<'a> {
        let check = state.checks.get(name);
        let mut seats = Vec::new();
        if let Some(check) = check {
            let placed = record::all(check).iter().filter(|zone| zone.is_placed);
            let counting = placed.filter(|zone| record::counts(check, &zone.name));
            seats.extend(counting.map(|zone| Seat { zone, voters: Vec::new(), is_heard: false }));
        }
        let mut voters: Vec<_> = electorate::deciding(state, name).collect();
        for a in &voters {
            let Some(prober) = state.probers.get(&a.prober) else { continue };
            let zone = probity_proto::zone::of(prober);
            let Some(seat) = seats.iter_mut().find(|seat| seat.zone.name == zone) else { continue };
            seat.is_heard |= prober.alive || state.now() < prober.awaited_until_us;
            if prober.alive {
                seat.voters.push(a);
            }
        }
        if seats.len() > 1 {
            voters = seats.iter().flat_map(|seat| seat.voters.iter().copied()).collect();
        }
        let quorum = electorate::rule(state, name).quorum as usize;
        Panel { state, check, quorum, voters, seats }
    }

    /// Leaves out the zones that were never as fast as `limit_us`.
    pub(crate) fn of_fast(mut self, limit_us: u64) -> Panel<'a> {
        if let Some(check) = self.check
            && self.has_zones()
        {
            self.seats.retain(|seat| record::counts_as_slow(check, &seat.zone.name, limit_us));
            self.voters = self.seats.iter().flat_map(|seat| seat.voters.iter().copied()).collect();
        }
        self
    }

    /// Whether several zones count.
    pub(crate) fn has_zones(&self) -> bool {
        self.seats.len() > 1
    }

    /// Whether the threshold counts zones, and not probers.
    pub(crate) fn counts_zones(&self) -> bool {
        self.has_zones() && self.check.and_then(|c| c.zones.as_ref()).is_some_and(|z| !z.has_quorum)
    }

    pub(crate) fn voter(&self, a: &AssignmentRecord) -> Option<&'a VoterRecord> {
        self.state.voters.get(&pair_key(&a.check, &a.prober))
    }

    /// Whether each of a prober's planned runs is bad or slower than `limit_us`, with the number of
    /// such runs in a row. The newest come first, and the limit 0 means none.
    pub(crate) fn results(
        &self,
        a: &AssignmentRecord,
        limit_us: u64,
    ) -> impl Iterator<Item = (bool, u32)> {
        let limit = a.thresholds_us.iter().position(|known| *known == limit_us);
        let kept = self.voter(a).into_iter().flat_map(|voter| voter.recent.iter().rev());
        kept.filter(|run| run.reason().class() != Class::Missed).map(move |run| {
            let is_slow = limit.is_some_and(|limit| run.slower_than as usize > limit);
            (is_slow || run.reason().class() == Class::Bad, run.count)
        })
    }

    /// How many of a prober's newest runs in a row are bad, or slower than `limit_us`.
    pub(crate) fn newest_failures(&self, a: &AssignmentRecord, limit_us: u64) -> u32 {
        if let Some(voter) = self.voter(a).filter(|v| limit_us == 0 && v.extra_results.is_some()) {
            return voter.bad_streak;
        }
        self.results(a, limit_us).take_while(|(fails, _)| *fails).map(|(_, count)| count).sum()
    }

    /// Whether enough of the present probers see a problem.
    pub(crate) fn agrees(
        &self,
        pattern: Pattern,
        sees: impl Fn(&AssignmentRecord) -> bool,
    ) -> bool {
        let seeing = self.voters.iter().filter(|a| sees(a));
        let probers: Vec<&str> = seeing.map(|a| a.prober.as_str()).collect();
        let are_all = if self.counts_zones() {
            self.seats.iter().all(|seat| !seat.is_heard || seat.agrees(&sees))
        } else {
            probers.len() == self.voters.len()
        };
        !probers.is_empty() && (are_all || self.is_enough(pattern, &probers))
    }

    /// Whether these probers are enough, even if all others see no problem. They may have lost the
    /// check since.
    pub(crate) fn is_enough(&self, pattern: Pattern, probers: &[&str]) -> bool {
        let has_left_vote = |seat: &Seat<'_>| pattern == Pattern::Down && seat.has_left_vote();
        if !self.counts_zones() {
            let left = self.seats.iter().filter(|seat| self.has_zones() && has_left_vote(seat));
            return probers.len() + left.count() >= self.quorum;
        }
        let zones: Vec<&str> = probers.iter().map(|p| record::zone_of(self.state, p)).collect();
        let failing = self.seats.iter().filter(|seat| {
            let own = zones.iter().filter(|zone| **zone == seat.zone.name).count();
            seat.is_enough(own) || has_left_vote(seat)
        });
        self.are_enough_zones(pattern, &Vec::from_iter(failing))
    }

    /// Whether these are two zones, or half of all.
    pub(crate) fn are_enough_zones(&self, pattern: Pattern, failing: &[&Seat<'_>]) -> bool {
        let Some(check) = self.check else { return false };
        // A target that has worked nowhere may be private to the zone whose turn comes last.
        let has_run = |a: &&AssignmentRecord| {
            a.next_n > a.first_n || self.voter(a).is_some_and(|v| v.extra_results.is_some())
        };
        if !record::has_worked(check)
            && !record::is_chosen(check)
            && !self.voters.iter().all(has_run)
        {
            return false;
        }
        let [only] = failing else { return failing.len() >= AGREEING };
        let count = check.placement.as_ref().map_or(usize::MAX, ranking::prober_count);
        let is_half = self.seats.len().min(count) <= AGREEING;
        is_half && pattern != Pattern::Scattered && !self.is_excused(only)
    }

    /// Whether a problem in this zone alone raises no alert.
    pub(crate) fn is_excused(&self, seat: &Seat<'_>) -> bool {
        self.check.is_some_and(|check| excuses::is_excused(self.state, check, &seat.voters))
            || bugs::is_active(Bug::OneZoneIsNoise)
    }

    /// When enough of these probers had begun to fail. `None` if they are too few.
    pub(crate) fn reached_us(&self, pattern: Pattern, starts: &[(&str, i64)]) -> Option<i64> {
        let mut starts = starts.to_vec();
        starts.sort_unstable_by_key(|(_, at_us)| *at_us);
        let probers: Vec<&str> = starts.iter().map(|(prober, _)| *prober).collect();
        let last = (0..starts.len()).find(|last| self.is_enough(pattern, &probers[..=*last]))?;
        Some(starts[last].1)
    }

    /// When the check went down, by the time that `start_us` gives to each vote for "down".
    pub(crate) fn down_since_us(
        &self,
        start_us: impl Fn(&AssignmentRecord, &VoterRecord) -> i64,
    ) -> Option<i64> {
        let down = electorate::probers_down(self.state, &self.check?.check);
        let starts: Vec<_> = down.map(|(a, v)| (a.prober.as_str(), start_us(a, v))).collect();
        self.reached_us(Pattern::Down, &starts).or(starts.iter().map(|(_, at_us)| *at_us).max())
    }

    /// Combines a vote of each present prober.
    pub(crate) fn tally(&self, vote: impl Fn(&AssignmentRecord) -> Verdict) -> Verdict {
        if !self.counts_zones() {
            let votes = Vec::from_iter(self.voters.iter().map(|a| vote(a)));
            return from_votes(self.quorum as u32, &votes);
        }
        if self.agrees(Pattern::Lasting, |a| vote(a) == Verdict::Down) {
            return Verdict::Down;
        }
        let present = self.seats.iter().filter(|seat| !seat.voters.is_empty());
        let votes: Vec<Verdict> = present.map(|seat| seat.vote(&vote)).collect();
        let known = votes.iter().filter(|vote| **vote != Verdict::Unknown).count();
        if votes.contains(&Verdict::Up) && known >= votes.len().min(AGREEING) {
            return Verdict::Up;
        }
        Verdict::Unknown
    }

    /// The zones that have had a good run after `since_us`, and no failure since that run.
    pub(crate) fn working_after(&self, since_us: i64) -> impl Iterator<Item = &Seat<'a>> {
        self.seats.iter().filter(move |seat| {
            let mut voters = seat.voters.iter().filter_map(|a| self.voter(a));
            !seat.fails()
                && voters.any(|v| v.last_reason() == Reason::Good && v.last_at_us > since_us)
        })
    }
}
