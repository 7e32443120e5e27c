//! Checks discovered targets, using only the committed log.
//!
//! A probe may switch to a new set of targets in only two cases. Either discovery found the set and
//! it is not much smaller than the accepted set, or an operator accepted the set. A much smaller
//! set adds its new targets, and removes none. A failed discovery changes nothing.

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::v1::command::Op;
use probity_proto::v1::*;

use crate::report::Counts;

type Keys = Vec<String>;

/// A committed command that may change the set of discovered targets.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Step {
    Found(Keys),
    Accepted,
}

/// All committed commands about discovered targets.
#[derive(Debug, Default)]
pub(crate) struct Discovered {
    steps: BTreeMap<u64, Step>,
    found_sets: BTreeSet<Keys>,
    /// Targets that the probe had at some time.
    known: BTreeSet<String>,
    /// The highest log index that `check_change` has seen. Several members apply each change, and
    /// this index keeps the statistics from counting it twice.
    checked_to: u64,
    pub(crate) counts: Counts,
}

fn keys(targets: &[Target]) -> Keys {
    targets.iter().map(|t| t.key.clone()).collect()
}

/// The targets of a probe, and the size of the set that was last accepted.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Probed {
    keys: Keys,
    accepted: usize,
}

impl Probed {
    fn of(record: &DiscoveryRecord) -> Probed {
        let accepted = record.targets.len().saturating_sub(record.added_while_held as usize);
        Probed { keys: keys(&record.targets), accepted }
    }

    fn accept(found: &[String]) -> Probed {
        Probed { keys: found.to_vec(), accepted: found.len() }
    }

    fn after(&self, found: &[String]) -> Probed {
        // At most three in ten targets may disappear at once.
        if found.len() * 10 >= self.accepted * 7 {
            return Probed::accept(found);
        }
        let both: BTreeSet<&String> = self.keys.iter().chain(found).collect();
        Probed { keys: both.into_iter().cloned().collect(), accepted: self.accepted }
    }
}

impl Discovered {
    pub(crate) fn committed(&mut self, index: u64, op: Option<&Op>) {
        match op {
            Some(Op::DiscoverTargets(op)) if op.error.is_empty() => {
                self.counts.add_n("discovery without targets", u64::from(op.targets.is_empty()));
                self.found_sets.insert(keys(&op.targets));
                self.steps.insert(index, Step::Found(keys(&op.targets)));
            }
            Some(Op::DiscoverTargets(_)) => self.counts.add("discovery without targets"),
            Some(Op::AcceptTargets(_)) => {
                self.steps.insert(index, Step::Accepted);
            }
            _ => {}
        }
    }

    /// Verifies that the committed commands explain how a probe's discovered targets changed.
    /// `before` and `after` are one cluster member's state at two log indexes. Returns an error
    /// message if the commands between those indexes cannot explain the difference.
    ///
    /// A committed command may have taken effect, or it may have been refused. This function does
    /// not know which happened, so it accepts both results.
    pub(crate) fn check_change(
        &mut self,
        (from, before): (u64, &DiscoveryRecord),
        (to, after): (u64, &DiscoveryRecord),
    ) -> Option<String> {
        let (was, is) = (keys(&before.targets), keys(&after.targets));
        if to > self.checked_to {
            self.checked_to = to;
            self.counts.add_n(
                "targets held",
                u64::from(before.held_since_us == 0 && after.held_since_us != 0),
            );
            self.counts.add_n("targets changed", u64::from(was != is));
            let back =
                is.iter().filter(|key| !was.contains(key) && self.known.contains(*key)).count();
            self.counts.add_n("target came back", back as u64);
            self.known.extend(is.iter().cloned());
        }
        // A record has a source from command version 8 on.
        let must_add = !before.source.is_empty() && after.held_source == after.source;
        if must_add
            && after.held_revision > before.held_revision
            && let Some(target) = after.held.iter().find(|target| !is.contains(&target.key))
        {
            return Some(format!("the held target {} is not probed at index {to}", target.key));
        }
        let (was, is) = (Probed::of(before), Probed::of(after));
        let mut possible = BTreeSet::from([was.clone()]);
        for step in self.steps.range(from + 1..=to).map(|(_, step)| step) {
            let next: Vec<Probed> = match step {
                Step::Found(found) => possible.iter().map(|probed| probed.after(found)).collect(),
                Step::Accepted => self.found_sets.iter().map(|set| Probed::accept(set)).collect(),
            };
            possible.extend(next);
        }
        (!possible.contains(&is)).then(|| {
            format!(
                "the targets changed from {was:?} at index \
            {from} to {is:?} at index {to}, but no command in between explains that"
            )
        })
    }
}
