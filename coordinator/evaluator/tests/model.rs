//! A fleet of zones with two probers each, which calls the evaluator as the core does.
//!
//! In one step, any prober can take any other state. That covers all that runs, restarts and moves
//! can do, and some sequences that they cannot.

use std::collections::HashSet;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use probity_evaluator::Verdict::{self, Down, Unknown, Up};
use probity_evaluator::{Fleet, Unit, Vote, Zone};

const WALK_STEPS: u32 = 200;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(crate) enum Prober {
    #[default]
    Absent,
    /// Disconnected for less than a minute.
    Awaited,
    Reporting(Vote),
}

pub(crate) const UP: Prober = Prober::Reporting(Vote::Cast(Up));
pub(crate) const DOWN: Prober = Prober::Reporting(Vote::Cast(Down));
const ALL: [Prober; 6] = [
    Prober::Absent,
    Prober::Awaited,
    Prober::Reporting(Vote::New),
    Prober::Reporting(Vote::Cast(Unknown)),
    UP,
    DOWN,
];

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(crate) struct ModelZone {
    pub(crate) probers: [Prober; 2],
    pub(crate) state: Verdict,
}

impl ModelZone {
    pub(crate) fn is_present(&self) -> bool {
        self.probers != [Prober::Absent; 2]
    }

    pub(crate) fn votes(&self) -> impl Iterator<Item = Vote> + use<> {
        self.probers.into_iter().filter_map(|prober| match prober {
            Prober::Reporting(vote) => Some(vote),
            Prober::Absent | Prober::Awaited => None,
        })
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct State {
    pub(crate) zones: Vec<ModelZone>,
    pub(crate) verdict: Verdict,
}

impl State {
    /// States that differ only in the order of their zones and probers are explored once.
    fn sort(&mut self) {
        let rank = |prober: Prober| ALL.iter().position(|known| *known == prober);
        for zone in &mut self.zones {
            zone.probers.sort_by_key(|prober| rank(*prober));
        }
        self.zones.sort_by_key(|zone| (zone.probers.map(rank), zone.state as u8));
    }
}

/// What the user has written in the probe.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Setting {
    Default,
    AcceptsOneZone,
    Quorum(usize),
}

#[derive(Clone, Copy)]
pub(crate) struct Model {
    pub(crate) setting: Setting,
    /// Changes the evaluator's input, to reintroduce a bug.
    pub(crate) bug: fn(&mut Fleet),
}

impl Model {
    pub(crate) fn input(&self, state: &State) -> (Fleet, Vec<Vote>) {
        let (unit, quorum) = match self.setting {
            Setting::Quorum(quorum) => (Unit::Probers, quorum),
            Setting::Default | Setting::AcceptsOneZone => (Unit::Zones, 2),
        };
        let mut fleet = Fleet {
            zones: Vec::new(),
            probers: Vec::with_capacity(6),
            unit,
            quorum,
            probers_max: usize::MAX,
            awaits_first_runs: false,
        };
        let mut votes = Vec::with_capacity(6);
        for (place, zone) in state.zones.iter().enumerate() {
            let is_muted = self.setting == Setting::AcceptsOneZone;
            fleet.zones.push(Zone { state: zone.state, is_present: zone.is_present(), is_muted });
            fleet.probers.extend(zone.votes().map(|_| Some(place)));
            votes.extend(zone.votes());
        }
        (self.bug)(&mut fleet);
        (fleet, votes)
    }

    /// Updates the zones and the verdict after a change of the probers.
    pub(crate) fn evaluate(&self, mut state: State) -> State {
        let (mut fleet, votes) = self.input(&state);
        for (zone, input) in state.zones.iter_mut().zip(&mut fleet.zones) {
            input.state = input.next_state(zone.votes().map(|vote| match vote {
                Vote::Cast(verdict) => verdict,
                Vote::New => Unknown,
            }));
            zone.state = input.state;
        }
        state.verdict = fleet.verdict(state.verdict, &votes);
        state
    }

    /// Passes each reachable state after each change of a prober to `visit`, before its evaluation.
    /// Returns the number of reachable states, or the first error.
    pub(crate) fn explore<E>(
        &self,
        zones: usize,
        visit: impl Fn(&State) -> Result<(), E>,
    ) -> Result<usize, E> {
        let start = State { zones: vec![ModelZone::default(); zones], verdict: Unknown };
        let mut reached = HashSet::from([start.clone()]);
        let mut visited = HashSet::new();
        let mut queue = vec![start];
        while let Some(state) = queue.pop() {
            for (place, prober) in (0..2 * zones).flat_map(|place| ALL.map(|new| (place, new))) {
                let mut changed = state.clone();
                changed.zones[place / 2].probers[place % 2] = prober;
                changed.sort();
                if !visited.insert(changed.clone()) {
                    continue;
                }
                visit(&changed)?;
                let mut next = self.evaluate(changed);
                next.sort();
                if reached.insert(next.clone()) {
                    queue.push(next);
                }
            }
        }
        Ok(reached.len())
    }

    /// Like `explore`, but follows one random sequence of changes, so the fleet can be large.
    pub(crate) fn walk<E>(
        &self,
        zones: usize,
        seed: u64,
        visit: impl Fn(&State) -> Result<(), E>,
    ) -> Result<(), E> {
        let mut state = State { zones: vec![ModelZone::default(); zones], verdict: Unknown };
        // Each seed prefers one state of a prober, so that some fleets are mostly up, or absent.
        let usual = ALL[seed as usize % ALL.len()];
        for step in 0..WALK_STEPS {
            let draw = |what: &str, count: usize| {
                let hasher = BuildHasherDefault::<DefaultHasher>::default();
                hasher.hash_one((seed, step, what)) as usize % count
            };
            let prober = ALL.get(draw("state", 3 * ALL.len())).copied().unwrap_or(usual);
            state.zones[draw("zone", zones)].probers[draw("prober", 2)] = prober;
            visit(&state)?;
            state = self.evaluate(state);
        }
        Ok(())
    }
}
