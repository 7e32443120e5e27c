//! Knows which history belongs to a renamed or a deleted probe.
//!
//! A rename moves the latest buckets to the new name, but segments never change. So the probe
//! remembers the numbers of the segments in which it has a former name, and a reader translates.
//! The old name remembers where its own segments begin, so a new probe of that name starts empty.
//!
//! A deleted probe keeps its record for as long as the hourly history, so that reports can list it.
//! A new probe of the same name continues that history.

use probity_proto::ResourceKind;
use probity_proto::times::DAY_US;
use probity_proto::v1::*;

use super::tier::Tier;
use crate::checks;
use crate::state::renaming::{Renaming, check_keys, name_aside};
use crate::state::{Rule, State, resource_key, shares};
use crate::table::{Key, Record, path_key};

/// A probe keeps the history of this many former names.
const FORMER_NAMES_MAX: usize = 100;
/// The table can have this many records more than the cluster has resources. Beyond that, the
/// namespace with the most names that no probe has loses the oldest of them.
const UNUSED_NAMES_MAX: usize = 50_000;
/// The latest runs of a name are in a segment this long after its change.
const SWEPT_US: i64 = 2 * DAY_US;

/// Whether a deleted probe had this name.
pub(crate) fn is_deleted(state: &State, probe: &ResourceKey) -> bool {
    let identity = state.identities.get(&path_key([&probe.namespace, &probe.name]));
    identity.is_some_and(|identity| identity.deleted_at_us != 0)
}

/// Remembers a deleted probe. Call this before its checks are removed.
pub(crate) fn on_deleted(state: &mut State, old: &Resource, display_name_json: &str) {
    if old.kind != ResourceKind::Probe || !state.follows(Rule::Identities) {
        return;
    }
    let Resource { namespace, name, .. } = old;
    let mut identity = state.identities.remove(&path_key([namespace, name])).unwrap_or_default();
    identity.namespace.clone_from(namespace);
    identity.probe.clone_from(name);
    if identity.created_at_us == 0 {
        identity.created_at_us = old.created_at_us;
    }
    identity.targets = checks::records_of_probe(state, namespace, name).count() as u32;
    identity.labels.clone_from(&old.labels);
    display_name_json.clone_into(&mut identity.display_name_json);
    identity.deleted_at_us = state.now();
    identity.changed_at_us = state.now();
    state.identities.put(identity);
}

/// Lets a new probe continue the history of a deleted one that had its name.
pub(crate) fn on_created(state: &mut State, new: &Resource) {
    if new.kind == ResourceKind::Probe
        && let Some(identity) = state.identities.get_mut(&path_key([&new.namespace, &new.name]))
    {
        identity.deleted_at_us = 0;
        identity.labels.clear();
        identity.display_name_json.clear();
    }
}

/// Gives the history of a probe to its new name.
pub(crate) fn rename(state: &mut State, renaming: Renaming<'_>) {
    let to = renaming.to;
    if is_deleted(state, to) || !check_keys(&state.open_history, to).is_empty() {
        let aside = ResourceKey { name: name_aside(state, &to.name), ..to.clone() };
        transfer(state, Renaming { from: to, to: &aside });
    }
    transfer(state, renaming);
}

fn transfer(state: &mut State, renaming: Renaming<'_>) {
    let next = |tier: Tier| state.history_sweeps.get(tier.key()).map_or(0, |s| s.next_number);
    let until = SegmentNumbers { minutes: next(Tier::MINUTES), hours: next(Tier::HOURS) };
    let changed_at_us = state.now();
    let named = |key: &ResourceKey, identity: IdentityRecord| IdentityRecord {
        namespace: key.namespace.clone(),
        probe: key.name.clone(),
        since: Some(until),
        changed_at_us,
        ..identity
    };
    let vacated = named(renaming.from, IdentityRecord::default());
    let probe = vacated.key().to_string();
    let mut identity = state.identities.put(vacated).unwrap_or_default();
    if identity.since.unwrap_or_default() != until {
        identity.former_names.push(FormerName { probe, since: identity.since, until: Some(until) });
    }
    let surplus = identity.former_names.len().saturating_sub(FORMER_NAMES_MAX);
    identity.former_names.drain(..surplus);
    state.identities.put(named(renaming.to, identity));
    for check in check_keys(&state.open_history, renaming.from) {
        state.open_history.rekey(&check, |record| record.check = renaming.check(&check));
    }
    for check in check_keys(&state.past_runs, renaming.from) {
        state.past_runs.rekey(&check, |record| record.check = renaming.check(&check));
    }
}

/// Removes the records whose segments have expired.
pub(super) fn expire(state: &mut State, is_expired: fn(&State, Tier, i64) -> bool) {
    let is_old =
        |one: &&IdentityRecord| is_expired(state, Tier::HOURS, one.changed_at_us + SWEPT_US);
    let old = state.identities.iter().filter(is_old);
    for key in Vec::from_iter(old.map(Record::key)) {
        state.identities.remove(&key);
    }
}

/// Keeps the table within its limit.
pub(crate) fn trim(state: &mut State) {
    if state.identities.len() <= state.resources.len() + UNUSED_NAMES_MAX {
        return;
    }
    let is_unused = |identity: &&IdentityRecord| {
        let key = resource_key(ResourceKind::Probe.name(), &identity.namespace, &identity.probe);
        !state.resources.holds(&key)
    };
    let mut unused = Vec::from_iter(state.identities.iter().filter(is_unused));
    unused.sort_by_key(|identity| identity.changed_at_us);
    let keys = unused.into_iter().map(|identity| (identity.namespace.as_str(), identity.key()));
    // Removing many at once spares the next changes this scan.
    let surplus: Vec<Key> = shares::surplus(keys, UNUSED_NAMES_MAX / 10 * 9);
    for key in surplus {
        state.identities.remove(&key);
    }
}
