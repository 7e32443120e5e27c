//! Decides from consecutive traces whether a path has changed. It has no clock and no socket.
//!
//! A trace is *novel* if one of its hops has another router than all earlier traces. If a known
//! path follows, the novel ones were equal-cost paths, and become known. A streak of novel traces
//! is a change once it is too long for chance. The rule of succession estimates that chance from
//! the number of earlier traces, and from the number of alternatives among them.
//!
//! So a single path needs 2 novel traces after 24 earlier ones, 7 after 4, and never more than 12.
//! A change makes the former routers unknown, so a return to them is a change too.

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::v1::{PathChange, PathHop, TracedPath};

const CHANCE_MAX: f64 = 1.0 / 300.0;
/// A longer streak is a change if it shows one path, and otherwise a set of equal-cost paths.
const STREAK_MAX: usize = 12;
/// A router is forgotten after this many traces without it.
const MEMORY_TRACES: u32 = 200;
/// Enough for 16 equal-cost routers at each of 16 hops. The least recently seen one leaves.
const ROUTERS_MAX: usize = 256;
/// From this many traces on, a change of a single path needs only one confirmation.
const SETTLED_TRACES: u32 = 24;

/// The paths from one prober to one address.
#[derive(Debug, Default)]
pub(super) struct KnownPaths {
    /// By hop and address: the number of the last trace with this router.
    routers: BTreeMap<(u32, Vec<u8>), u32>,
    traces: u32,
    present: Option<TracedPath>,
    streak: Vec<TracedPath>,
}

/// How far a trace has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Reach {
    Target,
    Partway,
}

impl KnownPaths {
    /// The latest path that is not in doubt.
    pub(super) fn present(&self) -> Option<&TracedPath> {
        self.present.as_ref()
    }

    /// Whether additional traces would decide about a change sooner.
    pub(super) fn is_unsettled(&self) -> bool {
        !self.streak.is_empty() || self.traces < SETTLED_TRACES
    }

    /// Adds a trace, and returns the change that it confirms.
    pub(super) fn add(&mut self, trace: TracedPath, reach: Reach) -> Option<PathChange> {
        if !trace.hops.iter().any(|hop| self.is_novel(hop)) {
            // A trace that ends early may have ended before the new router.
            if reach == Reach::Target && !self.has_lost_end(&trace) {
                self.streak.push(trace);
                self.learn_streak();
            }
            return None;
        }
        self.streak.push(trace);
        let is_full = self.streak.len() >= STREAK_MAX;
        let is_one_path = self.streak.iter().all(|path| !path.differs_from(&self.streak[0]));
        let is_unlikely = self.streak.len() >= 2 && self.chance_of_streak() < CHANCE_MAX;
        if !(is_unlikely || is_full && is_one_path) {
            if is_full {
                self.learn_streak();
            }
            return None;
        }
        let at_us = self.streak[0].at_us;
        let before = self.present.take();
        self.routers.clear();
        self.traces = 0;
        self.learn_streak();
        let after = self.present.clone().map(|path| TracedPath { at_us, ..path });
        Some(PathChange { before, after, ..PathChange::default() })
    }

    /// Whether a trace has lost the target's first reply, and so shows the target too far away.
    fn has_lost_end(&self, trace: &TracedPath) -> bool {
        let known = self.present.as_ref().and_then(|path| path.hops.last());
        known.zip(trace.hops.last()).is_some_and(|(known, end)| {
            end.address == known.address
                && end.number > known.number
                && trace.hop(known.number).is_none()
        })
    }

    fn is_novel(&self, hop: &PathHop) -> bool {
        self.routers.keys().any(|(number, _)| *number == hop.number)
            && !self.routers.contains_key(&(hop.number, hop.address.clone()))
    }

    fn chance_of_streak(&self) -> f64 {
        let hops = BTreeSet::from_iter(self.routers.keys().map(|(number, _)| *number));
        let paths = (1 + self.routers.len() - hops.len()) as f64;
        let traces = f64::from(self.traces.min(MEMORY_TRACES));
        let chance = |earlier: usize| (paths + earlier as f64) / (traces + 1.0 + earlier as f64);
        (0..self.streak.len()).map(|earlier| chance(earlier).min(1.0)).product()
    }

    fn learn_streak(&mut self) {
        for mut trace in std::mem::take(&mut self.streak) {
            self.traces = self.traces.saturating_add(1);
            for hop in &trace.hops {
                self.routers.insert((hop.number, hop.address.clone()), self.traces);
            }
            if let Some(present) = self.present.take().filter(|path| !path.differs_from(&trace)) {
                fill_silent_hops(&mut trace, present);
            }
            self.present = Some(trace);
        }
        let mut ages = Vec::from_iter(self.routers.values().map(|last| self.traces - last));
        ages.sort_unstable();
        let age_max = ages.get(ROUTERS_MAX).map_or(MEMORY_TRACES, |age| MEMORY_TRACES.min(*age));
        self.routers.retain(|_, last| self.traces - *last < age_max);
    }
}

fn fill_silent_hops(trace: &mut TracedPath, earlier: TracedPath) {
    let end = trace.hops.last().map_or(0, |hop| hop.number);
    for hop in earlier.hops {
        if hop.number < end && trace.hop(hop.number).is_none() && !trace.passes(&hop.address) {
            trace.hops.push(hop);
        }
    }
    trace.hops.sort_by_key(|hop| hop.number);
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each word is a trace, and each letter a router. `*` is silent, and `T` is the target.
    fn changes_at(traces: &str) -> Vec<usize> {
        let mut known = KnownPaths::default();
        let mut found = Vec::new();
        for (word, number) in traces.split_whitespace().zip(1..) {
            let hops = word.bytes().zip(1..).filter(|(router, _)| *router != b'*');
            let hops = hops.map(|(router, hop)| PathHop::new(hop, [10, 0, 0, router].into()));
            let reach = if word.ends_with('T') { Reach::Target } else { Reach::Partway };
            if known.add(TracedPath { hops: hops.collect(), at_us: 0 }, reach).is_some() {
                found.push(number);
            }
        }
        found
    }

    #[test]
    fn lost_reply_of_the_target_adds_no_hop() {
        let mut known = KnownPaths::default();

        for target_hop in [2, 3] {
            let hops = [(1, b'a'), (target_hop, b'T')];
            let hops = hops.map(|(hop, router)| PathHop::new(hop, [10, 0, 0, router].into()));
            known.add(TracedPath { hops: hops.into(), at_us: 0 }, Reach::Target);
        }

        assert_eq!(known.present().and_then(|path| Some(path.hops.last()?.number)), Some(2));
    }

    #[test]
    fn only_a_confirmed_new_router_is_a_change() {
        let settled = "abT ".repeat(30);
        let equal_cost = "abT acT ".repeat(15);
        for (name, traces, expected) in [
            ("reroute", format!("{settled} acT acT acT"), &[32][..]),
            ("shorter path", format!("{settled} aT aT"), &[32]),
            ("reroute into silence", format!("{settled} ac ac"), &[32]),
            ("young check", "abT ".repeat(4) + &"acT ".repeat(9), &[11]),
            ("one earlier trace", "abT ".to_owned() + &"acT ".repeat(14), &[13]),
            ("return", format!("{settled} {} abT abT", "acT ".repeat(30)), &[32, 62]),
            ("one odd trace", format!("{settled} acT abT"), &[]),
            ("silent hops", format!("{settled} a*T a*T **T ab*T ab*T a a"), &[]),
            ("router that begins to respond", "a*T ".repeat(30) + "abT abT abT", &[]),
            ("new equal-cost paths", "abT acT acT adT aeT aeT abT afT afT acT".to_owned(), &[]),
            ("known equal-cost path", equal_cost.clone() + &"acT ".repeat(20), &[]),
            ("reroute of equal-cost paths", equal_cost + "adT aeT adT aeT", &[33]),
        ] {
            assert_eq!(changes_at(&traces), expected, "{name}");
        }
    }

    #[test]
    fn routers_are_limited() {
        let mut known = KnownPaths::default();

        for last in 0..=255 {
            let hops = (1..=30).map(|hop| PathHop::new(hop, [10, 0, hop as u8, last].into()));
            known.add(TracedPath { hops: hops.collect(), at_us: 0 }, Reach::Target);
        }

        assert!((1..=ROUTERS_MAX).contains(&known.routers.len()), "{}", known.routers.len());
    }
}
