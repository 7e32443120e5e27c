//! Compares the votes of a prober with those of the others in its zone. If most of its checks fail
//! only there, the prober is an outlier (`outliers.rs`).

use probity_proto::v1::*;

use crate::checks::results;
use crate::checks::zones::record;
use crate::checks::{assign, prober_state, verdict};
use crate::pair_key;
use crate::state::{State, hosts};

/// Minimum number of checks that must fail on one prober, while they are up elsewhere, to mark that
/// prober as sick. One check is not enough, because only the route to its target may be broken.
pub(super) const ALONE_MIN: usize = 2;
/// A prober's vote on a check is compared with the other votes only if at least this many other
/// probers have a vote.
pub(super) const OTHERS_MIN: usize = 2;

/// How a prober's votes compare with those of other probers.
#[derive(Debug, Default)]
pub(super) struct Compared {
    /// The number of checks that can be compared: this prober and at least two other probers have a
    /// vote on them.
    pub(super) comparable: usize,
    /// The number of checks that this prober finds down while most other probers find them up. Only
    /// the checks counted in `comparable` are included.
    pub(super) down_alone: usize,
    /// One entry for each check that fails on this prober and is up elsewhere: the time at which
    /// its failures began. Includes checks that have not failed often enough for a down vote.
    pub(super) failing_since: Vec<i64>,
    /// Each check has an interval between its runs. This is the longest interval of any check that
    /// fails on this prober but is up elsewhere.
    interval_us: i64,
}

impl Compared {
    pub(super) fn most_fail_alone(&self) -> bool {
        self.down_alone >= ALONE_MIN && 2 * self.down_alone > self.comparable
    }

    /// Whether a sick prober agrees with the other probers again. A disagreement is a check that
    /// this prober finds down while most others find it up.
    ///
    /// A prober recovers when it disagrees on at most a quarter of the comparable checks. It
    /// becomes sick only above half (`most_fail_alone`). The gap between the two limits prevents
    /// flapping.
    pub(super) fn has_recovered(&self) -> bool {
        4 * self.down_alone <= self.comparable
    }

    /// Estimates the time at which the prober became sick.
    ///
    /// A broken network makes all checks fail within one `interval_us`. So this function finds the
    /// moment when most checks had begun to fail, and looks back by one interval. It returns the
    /// earliest start of a failure in that period. Older failures probably have another cause.
    pub(super) fn onset(&self) -> i64 {
        let mut since = self.failing_since.clone();
        since.sort_unstable();
        let most_failed_at = since.get(self.comparable / 2).or(since.last()).copied().unwrap_or(0);
        since
            .into_iter()
            .find(|s| *s >= most_failed_at - self.interval_us)
            .unwrap_or(most_failed_at)
    }
}

pub(super) fn compare_votes(state: &State, prober: &str) -> Compared {
    // In each outage, some prober has its vote before the others.
    let may_be_first = state.probers.get(prober).is_some_and(|prober| !prober.lonely);
    let has_just_failed = |other: &AssignmentRecord| {
        state
            .voters
            .get(&pair_key(&other.check, &other.prober))
            .is_some_and(|v| prober_state::of(v).is_failing())
    };
    let zone = record::zone_of(state, prober);
    let is_peer = |other: &AssignmentRecord| record::zone_of(state, &other.prober) == zone;
    // With several zones, a zone has at most two of a check's usual three probers.
    let others_min = if hosts::has_zones(state) { 1 } else { OTHERS_MIN };
    let mut found = Compared::default();
    for a in assign::of_prober(state, prober).filter(|a| a.until_us == 0) {
        let Some(vote) = state
            .voters
            .get(&pair_key(&a.check, prober))
            .filter(|v| prober_state::of(v).is_decided())
        else {
            continue;
        };
        let others: Vec<Verdict> = assign::of_check(state, &a.check)
            .filter(|o| o.until_us == 0 && o.prober != prober && is_peer(o))
            .map(|o| match verdict::effective_vote(state, &a.check, &o.prober) {
                Verdict::Up if may_be_first && has_just_failed(o) => Verdict::Down,
                vote => vote,
            })
            .filter(|v| *v != Verdict::Unknown)
            .collect();
        if others.len() < others_min {
            continue;
        }
        found.comparable += 1;
        let up = others.iter().filter(|v| **v == Verdict::Up).count();
        if 2 * up <= others.len() {
            continue;
        }
        found.down_alone += usize::from(prober_state::of(vote).is_down());
        if prober_state::of(vote).is_failing() {
            found.failing_since.push(results::first_bad_us(a, vote));
            found.interval_us = found.interval_us.max(a.interval_us as i64);
        }
    }
    found
}

/// Whether the bad runs of an outlier cost no budget now.
pub(super) fn is_spared(state: &State, a: &AssignmentRecord) -> bool {
    let Some(prober) = state.probers.get(&a.prober).filter(|p| p.lonely && !p.sick) else {
        return false;
    };
    let passes = |peer: &AssignmentRecord| {
        let voter = state.voters.get(&pair_key(&peer.check, &peer.prober));
        peer.prober != a.prober
            && record::zone_of(state, &peer.prober) == record::zone_of(state, &prober.name)
            && verdict::is_trusted(state, &peer.prober)
            && voter.is_some_and(|voter| voter.last_reason() == Reason::Good)
    };
    verdict::deciding(state, &a.check).any(passes)
}
