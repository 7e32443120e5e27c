//! The random choices of a plan: `random` and `oneOf`.
//!
//! All follow from the seed of the game day, so the same seed repeats them. Each group and each
//! repetition has a choice of its own, which all steps share. A group that is a peer in one step
//! and a target in another therefore has the same members in both.

use std::collections::BTreeSet;
use std::hash::Hasher;

use probity_proto::v1::*;
use siphasher::sip::SipHasher13;

use crate::any_kind::AnyKind;
use crate::host::PodSelector;
use crate::steps;
use crate::targets::{FleetHost, allows_fault};

/// The seed of a game day that needs no chance, unless its user gives another one.
pub const DEFAULT_SEED: u64 = 1;

/// Whether a scenario needs a new seed for each run.
pub fn is_random(spec: &ScenarioSpec) -> bool {
    spec.targets.iter().any(|group| group.random || !group.one_of.is_empty())
}

/// The seed with which a step by itself gets the random choices of its repetition number `turn`.
pub fn seed_of_turn(seed: u64, turn: u32) -> u64 {
    if turn <= 1 { seed } else { mix(seed, &[&turn.to_string()]) }
}

fn mix(seed: u64, texts: &[&str]) -> u64 {
    let mut hasher = SipHasher13::new();
    hasher.write(&seed.to_le_bytes());
    hasher.write(texts.join("\n").as_bytes());
    hasher.finish()
}

/// The seeds of one repetition.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Seeds {
    random: u64,
    /// For the groups without `random`, whose members must not change with each run.
    fixed: u64,
}

impl Seeds {
    pub(crate) fn new(spec: &ScenarioSpec, seed: u64) -> Seeds {
        Seeds { random: seed, fixed: if is_random(spec) { DEFAULT_SEED } else { seed } }
    }

    pub(crate) fn in_turn(self, turn: u32) -> Seeds {
        Seeds { random: seed_of_turn(self.random, turn), ..self }
    }

    /// The seed that orders the members of a group.
    pub(crate) fn of(self, group: &TargetGroup) -> u64 {
        if group.random { mix(self.random, &[&group.name]) } else { self.fixed }
    }
}

/// `oneOf` has no value to choose.
#[derive(Debug, thiserror::Error)]
#[error(
    "no host of target group {group:?} both allows its faults and has the label {label:?}: see \
     `probity get probers`"
)]
pub(crate) struct NoValue {
    group: String,
    label: String,
}

/// Adds the value that `oneOf` chooses to the selector of a group. A value counts even if its hosts
/// are unavailable now, so that a broken zone is not spared silently.
pub(crate) fn narrow(
    spec: &ScenarioSpec,
    group: &TargetGroup,
    fleet: &[FleetHost],
    seeds: Seeds,
) -> Result<TargetGroup, NoValue> {
    let mut narrowed = group.clone();
    if group.one_of.is_empty() {
        return Ok(narrowed);
    }
    let all = spec.steps.iter().flat_map(steps::members).chain(&spec.load);
    let own = all.filter(|step| step.target == group.name);
    let kinds = Vec::from_iter(own.filter_map(|step| AnyKind::find(&step.fault)));
    let labels = &mut narrowed.selector.get_or_insert_default().match_labels;
    let pods = group.pods.as_ref().map(PodSelector::of_group);
    let is_selected = |FleetHost { prober, pods: running }: &&FleetHost| {
        (group.hosts.is_empty() || group.hosts.contains(&prober.name))
            && labels.iter().all(|(key, value)| prober.labels.get(key) == Some(value))
            && pods.as_ref().is_none_or(|pods| running.iter().any(|pod| pods.matches(pod)))
            && kinds.iter().all(|kind| allows_fault(prober, *kind))
    };
    let hosts = fleet.iter().filter(is_selected);
    let values = BTreeSet::from_iter(hosts.filter_map(|h| h.prober.labels.get(&group.one_of)));
    let value = values.into_iter().min_by_key(|value| mix(seeds.random, &[&group.name, value]));
    let no_value = || NoValue { group: group.name.clone(), label: group.one_of.clone() };
    labels.insert(group.one_of.clone(), value.ok_or_else(no_value)?.clone());
    Ok(narrowed)
}

/// The label that [`narrow`] has chosen, such as `zone=b`.
pub(crate) fn chosen_label(narrowed: &TargetGroup) -> Option<String> {
    let value = narrowed.selector.as_ref()?.match_labels.get(&narrowed.one_of)?;
    Some(format!("{}={value}", narrowed.one_of))
}
