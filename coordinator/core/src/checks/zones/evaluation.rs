//! Collects the zones and probers of one check from the state, and passes them to the evaluator.
//! Verdicts, alerts, drills and game days all apply the evaluator's threshold through this file.

pub(crate) use probity_evaluator::Pattern;
use probity_evaluator::{Explanation, Fleet, Unit, Vote, Zone, probers_needed};
use probity_proto::bugs::{self, Bug};
use probity_proto::reason::Class;
use probity_proto::v1::*;

use super::{excuses, record};
use crate::checks::conversions::{load_verdict, load_zone_state, store_verdict};
use crate::checks::electorate;
use crate::state::State;
use crate::{pair_key, ranking};

/// A zone that counts for a check.
pub(crate) struct CountedZone<'a> {
    pub(crate) zone: &'a ZoneRecord,
    /// Its probers that are connected and healthy, and have recent results.
    pub(crate) voters: Vec<&'a AssignmentRecord>,
    /// Whether it has such a prober, or had one less than a minute ago.
    pub(crate) is_heard: bool,
}

impl CountedZone<'_> {
    /// Whether enough of its probers see something.
    pub(crate) fn agrees(&self, sees: impl Fn(&AssignmentRecord) -> bool) -> bool {
        self.voters.iter().filter(|a| sees(a)).count() >= probers_needed(self.voters.len())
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
pub(crate) struct Evaluation<'a> {
    state: &'a State,
    check: Option<&'a CheckRecord>,
    quorum: usize,
    pub(crate) voters: Vec<&'a AssignmentRecord>,
    pub(crate) counted_zones: Vec<CountedZone<'a>>,
}

impl<'a> Evaluation<'a> {
    pub(crate) fn of(state: &'a State, name: &str) -> Evaluation<'a> {
        let check = state.checks.get(name);
        let mut counted_zones = Vec::new();
        if let Some(check) = check {
            let placed = record::all(check).iter().filter(|zone| zone.is_placed);
            let counting = placed.filter(|zone| record::counts(check, &zone.name));
            counted_zones.extend(counting.map(|zone| CountedZone {
                zone,
                voters: Vec::new(),
                is_heard: false,
            }));
        }
        let mut voters: Vec<_> = electorate::deciding(state, name).collect();
        for a in &voters {
            let Some(prober) = state.probers.get(&a.prober) else { continue };
            let zone = probity_proto::zone::of(prober);
            let Some(counted) = counted_zones.iter_mut().find(|counted| counted.zone.name == zone)
            else {
                continue;
            };
            counted.is_heard |= prober.alive || state.now() < prober.awaited_until_us;
            if prober.alive {
                counted.voters.push(a);
            }
        }
        if counted_zones.len() > 1 {
            voters =
                counted_zones.iter().flat_map(|counted| counted.voters.iter().copied()).collect();
        }
        let quorum = electorate::rule(state, name).quorum as usize;
        Evaluation { state, check, quorum, voters, counted_zones }
    }

    /// Leaves out the zones that were never as fast as `limit_us`.
    pub(crate) fn of_fast(mut self, limit_us: u64) -> Evaluation<'a> {
        if let Some(check) = self.check
            && self.has_zones()
        {
            self.counted_zones
                .retain(|counted| record::counts_as_slow(check, &counted.zone.name, limit_us));
            self.voters = self
                .counted_zones
                .iter()
                .flat_map(|counted| counted.voters.iter().copied())
                .collect();
        }
        self
    }

    /// Whether several zones count.
    pub(crate) fn has_zones(&self) -> bool {
        self.counted_zones.len() > 1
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
        self.fleet().agrees(pattern, |prober| sees(self.voters[prober]))
    }

    /// Whether these probers are enough, even if all others see no problem. They may have lost the
    /// check since.
    pub(crate) fn is_enough(&self, pattern: Pattern, probers: &[&str]) -> bool {
        let zones = probers.iter().map(|prober| record::zone_of(self.state, prober));
        let places = zones
            .map(|zone| self.counted_zones.iter().position(|counted| counted.zone.name == zone));
        self.fleet().is_enough(pattern, &Vec::from_iter(places))
    }

    /// The verdict that follows `previous`.
    pub(crate) fn verdict(&self, previous: Verdict) -> Verdict {
        store_verdict(self.fleet().verdict(load_verdict(previous), &self.votes()))
    }

    /// How the current failures compare with the threshold.
    pub(crate) fn explain(&self) -> Explanation {
        self.fleet().explain(&self.votes())
    }

    fn votes(&self) -> Vec<Vote> {
        self.voters.iter().map(|a| electorate::vote_for_verdict(self.state, a)).collect()
    }

    fn fleet(&self) -> Fleet {
        let zones = self.counted_zones.iter().map(|counted| Zone {
            state: load_zone_state(counted.zone.vote()),
            is_present: counted.is_heard,
            is_muted: self.counts_zones() && self.is_excused(counted),
        });
        // With several zones, the probers are in the order of their zones.
        let places = self.counted_zones.iter().enumerate();
        let places =
            places.flat_map(|(place, counted)| counted.voters.iter().map(move |_| Some(place)));
        let placement = self.check.and_then(|check| check.placement.as_ref());
        Fleet {
            zones: zones.collect(),
            probers: if self.has_zones() {
                places.collect()
            } else {
                vec![None; self.voters.len()]
            },
            unit: if self.counts_zones() { Unit::Zones } else { Unit::Probers },
            quorum: self.quorum,
            probers_max: placement.map_or(usize::MAX, ranking::prober_count),
            awaits_first_runs: self.awaits_first_runs(),
        }
    }

    fn awaits_first_runs(&self) -> bool {
        let has_run = |a: &&AssignmentRecord| {
            a.next_n > a.first_n || self.voter(a).is_some_and(|v| v.extra_results.is_some())
        };
        self.check.is_some_and(|check| !record::has_worked(check) && !record::is_chosen(check))
            && !self.voters.iter().all(has_run)
    }

    /// Whether a problem in this zone alone raises no alert.
    pub(crate) fn is_excused(&self, counted: &CountedZone<'_>) -> bool {
        self.check.is_some_and(|check| excuses::is_excused(self.state, check, &counted.voters))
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
        store_verdict(self.fleet().tally(|prober| load_verdict(vote(self.voters[prober]))))
    }

    /// The zones that have had a good run after `since_us`, and no failure since that run.
    pub(crate) fn working_after(&self, since_us: i64) -> impl Iterator<Item = &CountedZone<'a>> {
        self.counted_zones.iter().filter(move |counted| {
            let mut voters = counted.voters.iter().filter_map(|a| self.voter(a));
            !counted.fails()
                && voters.any(|v| v.last_reason() == Reason::Good && v.last_at_us > since_us)
        })
    }
}
