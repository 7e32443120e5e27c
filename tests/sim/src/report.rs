//! The result of a simulation. It says how often each fault was injected, and holds a hash of all
//! events. If the cluster broke a rule, the result also names that rule.

use std::collections::BTreeMap;

/// Counts events by name.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Counts(BTreeMap<&'static str, u64>);

impl Counts {
    /// Counts one event.
    pub fn add(&mut self, name: &'static str) {
        self.add_n(name, 1);
    }

    /// Counts `n` events.
    pub fn add_n(&mut self, name: &'static str, n: u64) {
        if n > 0 {
            *self.0.entry(name).or_default() += n;
        }
    }

    /// Adds the counts of another simulation.
    pub fn merge(&mut self, other: &Counts) {
        for (name, n) in &other.0 {
            *self.0.entry(name).or_default() += n;
        }
    }

    /// How many times an event happened.
    pub fn get(&self, name: &str) -> u64 {
        self.0.get(name).copied().unwrap_or(0)
    }

    /// All events with their counts, sorted by name.
    pub fn iter(&self) -> impl Iterator<Item = (&'static str, u64)> + '_ {
        self.0.iter().map(|(name, n)| (*name, *n))
    }
}

/// A running hash over all events. It uses FNV-1a, which gives the same result on every machine.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Trace(u64);

impl Trace {
    pub(crate) fn new() -> Trace {
        Trace(0xcbf2_9ce4_8422_2325)
    }

    pub(crate) fn bytes(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.0 = (self.0 ^ u64::from(*byte)).wrapping_mul(0x0000_0100_0000_01b3);
        }
    }

    pub(crate) fn number(&mut self, n: u64) {
        self.bytes(&n.to_le_bytes());
    }

    pub(crate) fn hash(self) -> u64 {
        self.0
    }
}

/// A rule that was broken.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    /// The name of the rule: R1 to R14 of the design, a rule of raft, or "progress".
    pub rule: &'static str,
    /// What the check found.
    pub detail: String,
    /// The simulated time in microseconds.
    pub at_us: u64,
}

/// The result of one seed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Report {
    /// The seed.
    pub seed: u64,
    /// The hash of all events.
    pub trace: u64,
    /// The injected faults and other events.
    pub counts: Counts,
    /// The first broken rule.
    pub violation: Option<Violation>,
}
