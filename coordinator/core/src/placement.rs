//! Placement: starts and ends assignments, so that each check runs on the probers that match it
//! best (`ranking.rs`).
//!
//! The cost of a command depends on how many checks move, not on how many exist. When a prober
//! leaves, only its own checks are placed again. When a prober joins, its score for each check is
//! compared with the cached scores of the check's present probers (`CachedScores`). A check is
//! placed again only if the new prober could be chosen for it.

use std::ops::Bound;

use probity_proto::bugs::{self, Bug};
use probity_proto::v1::*;

use crate::ranking::{
    CachedScores, Candidate, choose, choose_ranked, needed_capabilities, prober_count, selects,
};
use crate::state::State;
use crate::{assign, closing, maintenance, presence, verdict, votes};

/// Explains to an operator why no known prober can ever run a check with this placement. Returns
/// `None` if a suitable prober exists, even one that is absent now.
pub fn explain_unplaceable(state: &State, placement: &Placement) -> Option<String> {
    let all_able = |p: &ProberRecord| {
        placement.needs.is_empty()
            || placement
                .needs
                .iter()
                .all(|need| needed_capabilities(&p.capabilities).contains(&need.as_str()))
    };
    let (mut selected, mut fit) = (0, 0);
    for prober in state.probers.iter().filter(|p| selects(placement, &p.labels)) {
        selected += 1;
        fit += usize::from(all_able(prober));
    }
    match (selected, fit) {
        _ if state.probers.is_empty() => Some("no prober has joined the cluster yet".to_owned()),
        (0, _) => {
            let labels: Vec<String> = placement
                .selector
                .iter()
                .flat_map(|s| &s.match_labels)
                .map(|(k, v)| format!("{k}={v}"))
                .collect();
            Some(format!("no prober has the labels {}", labels.join(", ")))
        }
        (n, 0) => Some(format!(
            "none of the {n} selected probers supports {}: use a current build with \
             --features full",
            placement.needs.join(", ")
        )),
        _ => None,
    }
}

/// A snapshot of the probers that are alive. A command computes it once and uses it for all checks
/// that it places.
#[derive(Debug, Default)]
pub(crate) struct Fleet {
    /// Probers that may be given checks.
    eligible: Vec<Candidate>,
    /// Probers that returned a short time ago and must stay alive for longer before they get
    /// checks.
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

/// Starts and ends assignments until the check runs on the probers that placement chooses.
pub(crate) fn place(state: &mut State, fleet: &Fleet, check: &str) {
    let Some(record) = state.checks.get(check) else {
        state.placed.remove(check);
        return;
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
        return;
    }
    let Some(record) = state.checks.get(check).cloned() else { return };
    for id in ended {
        closing::end(state, id);
    }
    for prober in started {
        assign::start(state, &record, prober);
    }
    votes::drop_unassigned(state, check);
    verdict::update(state, check, state.now(), 0);
}

/// Returns the probers that should run a check. Also returns their scores if the check got as many
/// probers as it asks for.
///
/// The first of these groups that has a suitable prober is used:
///
/// 1. The eligible probers, together with absent probers that still keep their checks.
/// 2. Probers that have returned and are still in their waiting period.
/// 3. The absent probers that the check is assigned to. They may still be running it (rule R9), or
///    will report that they were not running.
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

/// A cursor over the cached placement scores of all checks. The caller looks up checks in the order
/// of their names, which avoids one search per check.
pub(crate) struct ScoreCursor<'a>(
    std::iter::Peekable<std::collections::btree_map::Range<'a, String, CachedScores>>,
);

/// Returns a cursor over the cached scores that starts at the first check after `check`.
pub(crate) fn scores_after<'a>(state: &'a State, check: &str) -> ScoreCursor<'a> {
    ScoreCursor(state.placed.range::<str, _>((Bound::Excluded(check), Bound::Unbounded)).peekable())
}

impl ScoreCursor<'_> {
    /// Whether placement might choose one of the new probers (`newcomers`) for a check. If false,
    /// the caller can skip the check. If true, the caller must place the check again.
    pub(crate) fn may_want(&mut self, check: &str, newcomers: &[&Candidate]) -> bool {
        while self.0.next_if(|(other, _)| other.as_str() < check).is_some() {}
        let numbers = self.0.next_if(|(other, _)| *other == check);
        numbers.is_none_or(|(_, placed)| newcomers.iter().any(|new| placed.wants(new)))
    }
}
