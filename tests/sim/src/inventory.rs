//! The simulated inventory, from which the probe named `found` discovers its targets. The inventory
//! can grow, shrink, lose many targets, be empty, or fail to answer. The leader queries it and
//! proposes changes, as `coordinator/src/leader/discovery` does.

use probity_core::discovery::is_news;
use probity_core::resource_key;
use probity_proto::v1::command::Op;
use probity_proto::v1::*;

use crate::member::{Request, Waiter, command};
use crate::rng::Rng;
use crate::world::{Event, World};

/// The name of the probe that discovers its targets.
pub(crate) const PROBE: &str = "found";
/// How often the leader queries the inventory.
const REFRESH_US: u64 = 1_000_000;
/// The number of different targets.
const TARGETS: u64 = 8;

/// How the inventory currently answers a query.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum AnswerKind {
    All,
    Nothing,
    Error,
}

/// The simulated inventory.
#[derive(Debug)]
pub(crate) struct Inventory {
    targets: std::collections::BTreeSet<u64>,
    answers: AnswerKind,
}

/// The state of the leader's queries to the inventory: when the next one is due, and whether one is
/// running.
#[derive(Debug, Default)]
pub(crate) struct QueryState {
    due: u64,
    generation: u64,
    pub(crate) under_way: bool,
}

impl Inventory {
    pub(crate) fn new() -> Inventory {
        Inventory { targets: (0..TARGETS - 2).collect(), answers: AnswerKind::All }
    }

    /// Changes the inventory, in some cases only for a while. Returns a name for the change.
    pub(crate) fn disturb(&mut self, rng: &mut Rng) -> &'static str {
        let half = self.targets.len().div_ceil(2);
        match rng.below(6) {
            0 => {
                self.answers = AnswerKind::Nothing;
                "inventory is empty"
            }
            1 => {
                self.answers = AnswerKind::Error;
                "inventory does not answer"
            }
            2 if half > 1 => {
                self.targets = self.targets.iter().copied().skip(half / 2).take(half).collect();
                "inventory lost many targets"
            }
            3 if self.targets.len() > 3 => {
                self.targets.pop_first();
                "inventory lost a target"
            }
            _ => {
                self.targets.insert(rng.below(TARGETS));
                self.targets.insert(rng.below(TARGETS));
                "inventory grew"
            }
        }
    }

    pub(crate) fn mend(&mut self) {
        self.answers = AnswerKind::All;
    }

    fn found(&self) -> (Vec<Target>, &'static str) {
        let target = |n: &u64| Target {
            key: format!("t{n}"),
            address: format!("10.0.1.{n}:1"),
            ..Target::default()
        };
        match self.answers {
            AnswerKind::All => (self.targets.iter().map(target).collect(), ""),
            AnswerKind::Nothing => (Vec::new(), ""),
            AnswerKind::Error => (Vec::new(), "no answer within 20 s"),
        }
    }
}

/// The discovery settings of the probe.
pub(crate) fn discovery() -> Discovery {
    let http = HttpDiscovery {
        url: "http://inventory.example.com/".to_owned(),
        ..HttpDiscovery::default()
    };
    Discovery {
        source: Some(discovery::Source::Http(http)),
        refresh_us: REFRESH_US,
        key: "$(target.address)".to_owned(),
        max: 100,
        ..Discovery::default()
    }
}

impl World {
    /// Lets a leader query the inventory if the next query is due, or if the probe has changed
    /// since the last query.
    pub(crate) fn ask_inventory(&mut self, m: usize, life: u64) {
        let mono = self.members[m].clock.mono_us(self.now);
        let Some(node) = &mut self.members[m].node else { return };
        let state = node.driver.replica().state();
        let Some(probe) = state.resources.get(&resource_key("Probe", "default", PROBE)) else {
            return;
        };
        let changed = node.asked.generation != probe.generation;
        if node.asked.under_way || !changed && node.asked.due > mono {
            return;
        }
        node.asked =
            QueryState { due: mono + REFRESH_US, generation: probe.generation, under_way: true };
        let (targets, error) = self.inventory.found();
        let op = DiscoverTargets {
            namespace: "default".to_owned(),
            probe: PROBE.to_owned(),
            generation: probe.generation,
            targets,
            error: error.to_owned(),
            note: String::new(),
        };
        let took = self.rng.hosts.skewed(1_000, 3_000_000);
        self.after(took, Event::Found { m, life, found: Box::new(op) });
    }

    pub(crate) fn member_found(&mut self, m: usize, life: u64, found: DiscoverTargets) {
        if self.members[m].life != life {
            return;
        }
        let Some(node) = &mut self.members[m].node else { return };
        if !is_news(node.replica().state(), &found) {
            node.asked.under_way = false;
            return;
        }
        self.request(m, Request::Propose(command(Op::DiscoverTargets(found)), Waiter::Found));
    }

    /// Asks the leader whether a list of discovered targets is waiting for an operator's approval.
    /// If so, returns the list's revision number, which the approval must name.
    pub(crate) fn held_targets(&self) -> Option<u64> {
        let node = self.members[self.leader()?].node.as_ref()?;
        let record = probity_core::discovery::of_probe(node.replica().state(), "default", PROBE)?;
        (record.held_since_us != 0).then_some(record.held_revision)
    }

    /// Describes how the probe's targets differ from the inventory. Used at the end of a
    /// simulation.
    pub(crate) fn not_found(&self, state: &probity_core::State) -> Option<String> {
        state.resources.get(&resource_key("Probe", "default", PROBE))?;
        let known =
            probity_core::discovery::of_probe(state, "default", PROBE).cloned().unwrap_or_default();
        let settled = known.failing_since_us == 0
            && known.held_since_us == 0
            && known.targets == self.inventory.found().0;
        (!settled).then(|| {
            format!("the inventory has {:?}, but the probe has {known:?}", self.inventory.targets)
        })
    }
}
