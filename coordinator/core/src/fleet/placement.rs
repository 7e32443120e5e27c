//! Placement: starts and ends assignments, so that each check runs on the probers that match it
//! best. A score says how well a prober matches a check (`ranking.rs`).
//!
//! The cost of a command depends on how many checks move, not on how many exist:
//!
//! - When a prober leaves, only its own checks need new probers.
//! - When a prober joins, most checks can be skipped. A cache holds the scores of each check's
//!   current probers (`CachedScores`). These scores show quickly whether the new prober could be
//!   chosen instead.

use std::ops::Bound;

use probity_proto::bugs::{self, Bug};
use probity_proto::v1::*;

use super::closing;
use crate::checks::{assign, verdict, votes, witnesses};
use crate::maintenance;
use crate::offers;
use crate::ranking::{CachedScores, Candidate, choose, choose_ranked, prober_count, selects};
pub use crate::state::hosts::is_one_host;
use crate::state::{State, presence};

/// Explains to an operator why no known prober can ever run a check with this placement. Returns
/// `None` if a suitable prober exists, even one that is absent now.
pub fn explain_unplaceable(state: &State, placement: &Placement) -> Option<String> {
    let selected: Vec<_> = state.probers.iter().filter(|p| selects(placement, &p.labels)).collect();
    if selected.iter().any(|p| placement.needs.is_empty() || Candidate::of(p).fits(placement)) {
        return None;
    }
    let of_runner = placement.needs.iter().find_map(|need| offers::explain_unmet(&selected, need));
    match selected.len() {
        _ if state.probers.is_empty() => Some("no prober has joined the cluster yet".to_owned()),
        0 => {
            let labels: Vec<String> = placement
                .selector
                .iter()
                .flat_map(|s| &s.match_labels)
                .map(|(k, v)| format!("{k}={v}"))
                .collect();
            Some(format!("no prober has the labels {}", labels.join(", ")))
        }
        _ if of_runner.is_some() => of_runner,
        n => Some(format!(
            "none of the {n} selected probers supports {}: use a current build with \
             --features full",
            placement.needs.join(", ")
        )),
    }
}

/// A snapshot of the probers that are alive. A command computes it once and uses it for all checks
/// that it places.
#[derive(Debug, Default)]
pub(crate) struct Fleet {
    /// Probers that may be given checks.
    eligible: Vec<Candidate>,
    /// Probers that have just come back after being absent. They get checks only after they have
    /// stayed alive for a waiting period.
    waiting: Vec<Candidate>,
}

impl Fleet {
    pub(crate) fn of(state: &State) -> Fleet {
        let now = state.now();
        let mut all = Fleet::default();
        for prober in state.probers.iter().filter(|p| p.alive) {
            let list =
                if presence::eligible(prober, now) { &mut all.eligible } else { &mut all.waiting };
            list.push(Candidate::of(prober));
        }
        all.eligible.sort_by_key(|c| c.zone);
        all
    }

    /// How many probers may be given checks.
    pub(crate) fn len(&self) -> usize {
        self.eligible.len()
    }

    /// The eligible probers among `names`, which must be sorted.
    pub(crate) fn eligible_among(&self, names: &[String]) -> Vec<&Candidate> {
        self.eligible.iter().filter(|c| names.binary_search(&c.name).is_ok()).collect()
    }
}

/// Starts and ends assignments until the check runs on the probers that placement chooses. Returns
/// whether the check has moved.
pub(crate) fn place(state: &mut State, fleet: &Fleet, check: &str) -> bool {
    let Some(record) = state.checks.get(check) else {
        state.placed.remove(check);
        return false;
    };
    let placement = record.placement.clone().unwrap_or_default();
    let open: Vec<(u64, String)> = assign::of_check(state, check)
        .filter(|a| a.until_us == 0)
        .map(|a| (a.id, a.prober.clone()))
        .collect();
    let (mut chosen, scores) = match maintenance::pause_of(state, &record.namespace, &record.probe)
    {
        Some(_) => (Vec::new(), None),
        None => choose_probers(state, fleet, check, &placement, &open),
    };
    match scores {
        Some(chosen) => {
            let scores = CachedScores::new(check, placement, chosen);
            drop(state.placed.insert(check.to_owned(), scores));
        }
        None => drop(state.placed.remove(check)),
    }
    bugs::shuffle(Bug::HashMapOrder, &mut chosen);
    let ended: Vec<u64> =
        open.iter().filter(|(_, p)| !chosen.contains(p)).map(|(id, _)| *id).collect();
    let started: Vec<&String> =
        chosen.iter().filter(|p| !open.iter().any(|(_, o)| o == *p)).collect();
    if ended.is_empty() && started.is_empty() {
        return false;
    }
    let Some(record) = state.checks.get(check).cloned() else { return false };
    witnesses::before_move(state, check, &ended);
    for id in ended {
        closing::end(state, id);
    }
    for prober in started {
        assign::start(state, &record, prober);
    }
    votes::drop_unassigned(state, check);
    verdict::update(state, check, state.now(), 0);
    true
}

/// Chooses the probers that should run a check. Uses the first of these groups that has a suitable
/// prober:
///
/// 1. Live probers that may get checks. After an outage of all probers, the check's current probers
///    count as live for a grace period.
/// 2. Probers that have just come back, and would normally have to wait before they get checks.
/// 3. As a last resort, the check's current probers, although they are disconnected. They may still
///    be running the check (rule R9). If not, they report the gap when they come back.
///
/// If group 1 has enough suitable probers, also returns the scores of the chosen probers. A score
/// says how well a prober matches the check.
fn choose_probers(
    state: &State,
    fleet: &Fleet,
    check: &str,
    placement: &Placement,
    open: &[(u64, String)],
) -> (Vec<String>, Option<Vec<(u64, u64)>>) {
    let now = state.now();
    let absent = |may: fn(&ProberRecord, i64) -> bool| -> Vec<Candidate> {
        let holders = open.iter().filter_map(|(_, name)| state.probers.get(name));
        holders.filter(|p| !p.alive && may(p, now)).map(Candidate::of).collect()
    };
    let kept = absent(presence::keeps_checks);
    let chosen = choose_ranked(check, placement, fleet.eligible.iter().chain(&kept));
    if !chosen.is_empty() {
        let full = chosen.len() >= prober_count(placement);
        let scores = full.then(|| chosen.iter().map(|r| (r.zone, r.score)).collect());
        return (chosen.into_iter().map(|r| r.name.to_owned()).collect(), scores);
    }
    let waiting = choose(check, placement, &fleet.waiting);
    if waiting.is_empty() {
        (choose(check, placement, &absent(|_, _| true)), None)
    } else {
        (waiting, None)
    }
}

/// A cursor over the cached scores, which say how well each check matches its current probers. The
/// caller must look up checks in name order. The cursor then only moves forward, and never has to
/// search.
pub(crate) struct ScoreCursor<'a>(
    std::iter::Peekable<std::collections::btree_map::Range<'a, String, CachedScores>>,
);

/// Returns a cursor over the cache of placement scores. Placement gives a check to the probers with
/// the best scores. The cache is sorted by check name, and the cursor starts after `check`.
pub(crate) fn scores_after<'a>(state: &'a State, check: &str) -> ScoreCursor<'a> {
    ScoreCursor(state.placed.range::<str, _>((Bound::Excluded(check), Bound::Unbounded)).peekable())
}

impl ScoreCursor<'_> {
    /// Whether `check` might move to one of `newcomers`, the probers that have just become
    /// available. If true, the caller must choose the probers for `check` again. If false, the
    /// caller can skip it.
    pub(crate) fn may_want(&mut self, check: &str, newcomers: &[&Candidate]) -> bool {
        while self.0.next_if(|(other, _)| other.as_str() < check).is_some() {}
        let numbers = self.0.next_if(|(other, _)| *other == check);
        numbers.is_none_or(|(_, placed)| newcomers.iter().any(|new| placed.wants(new)))
    }
}
