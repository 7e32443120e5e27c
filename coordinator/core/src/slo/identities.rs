//! Keeps the ledgers of renamed and deleted SLOs.
//!
//! A rename moves the ledgers of all objectives. A deletion stores the totals of each period, so
//! that reports can still show them. The buckets stay for a window and until the last period ends,
//! in case the SLO is created again. The periods stay for as long as the hourly history.

use std::collections::BTreeMap;

use probity_proto::v1::*;
use probity_proto::{ResourceKind, key};

use super::{ledger, periods};
use crate::history::Tier;
use crate::state::renaming::{Renaming, name_aside, shown_name};
use crate::state::slos::{self, SEPARATOR};
use crate::state::{Rule, State, resource_key, shares};
use crate::table::{Key, Record, path_key};

/// A ledger remembers this many times in which its objective was deleted.
const ABSENCES_KEPT: usize = 32;

/// The cluster can have this many ledgers more than resources and objectives. Beyond that, the
/// namespace with the most deleted objectives loses the oldest of them.
const DELETED_MAX: usize = 10_000;

/// Whether the buckets of a deleted objective have expired.
pub(super) fn has_only_periods(ledger: &LedgerRecord) -> bool {
    ledger.expires_at_us != 0 && ledger.series.is_empty()
}

/// The labels by which reports select an objective: those of its SLO, and then those of its probe.
pub fn report_labels(state: &State, slo: &Resource) -> BTreeMap<String, String> {
    let name = slos::spec_of(slo).map_or("", |spec| spec.probe.as_str());
    let probe =
        state.resources.get(&resource_key(ResourceKind::Probe.name(), &slo.namespace, name));
    let deleted = state.identities.get(&path_key([&slo.namespace, name]));
    let inherited = probe.map(|probe| &probe.labels).or(deleted.map(|probe| &probe.labels));
    let mut labels = inherited.cloned().unwrap_or_default();
    labels.extend(slo.labels.clone());
    labels
}

/// Marks the ledger of an objective as deleted. `removed` is its SLO, if that has left the state.
pub(crate) fn retire(state: &mut State, key: &str, removed: Option<&Resource>) {
    let now = state.now();
    if !state.follows(Rule::Identities) {
        return ledger::update(state, key, |ledger| ledger.deleted_at_us = now);
    }
    let Some(old) = state.ledgers.get(key).filter(|old| old.deleted_at_us == 0) else { return };
    let own = slos::find(state, &old.namespace, &old.slo);
    let display_name = own.map(|(_, spec)| spec.objective.clone()).unwrap_or_default();
    let whole = slos::find(state, &old.namespace, slos::slo_name(&old.slo));
    let slo = own.or(whole).map(|(slo, _)| slo).or(removed);
    let labels = slo.map(|slo| report_labels(state, slo)).unwrap_or_default();
    periods::freeze(state, key);
    ledger::update(state, key, |ledger| {
        let period_end_us = ledger.periods.last().map_or(0, |period| period.end_us);
        ledger.deleted_at_us = now;
        ledger.labels.clone_from(&labels);
        ledger.display_name.clone_from(&display_name);
        ledger.expires_at_us = now.saturating_add_unsigned(ledger.window_us).max(period_end_us);
    });
}

/// Opens the periods of a deleted objective that exists again, as far as it has their buckets.
pub(super) fn revive(state: &mut State, key: &str) {
    let now = state.now();
    if state.ledgers.get(key).is_none_or(|ledger| ledger.expires_at_us == 0) {
        return;
    }
    ledger::update(state, key, |ledger| {
        ledger.labels.clear();
        ledger.display_name.clear();
        if has_only_periods(ledger) {
            ledger.created_at_us = now;
            ledger.planned_through_us = now;
        }
        ledger.absences_us.insert(ledger.deleted_at_us, now);
        if ledger.absences_us.len() > ABSENCES_KEPT {
            ledger.absences_us.pop_first();
        }
        let final_until_us = (ledger.deleted_at_us - periods::SETTLE_US).max(ledger.created_at_us);
        for period in ledger.periods.iter_mut().filter(|period| period.end_us > final_until_us) {
            period.totals = None;
        }
    });
}

/// Removes the buckets of a deleted objective. Removes its ledger if no period is left to report.
pub(crate) fn expire(state: &mut State, key: &str) {
    let has_buckets = state.ledgers.get(key).is_some_and(|ledger| !has_only_periods(ledger));
    if !has_buckets || !state.follows(Rule::Identities) {
        return ledger::forget(state, key);
    }
    periods::freeze(state, key);
    ledger::update(state, key, |ledger| {
        let old = std::mem::take(ledger);
        *ledger = LedgerRecord {
            namespace: old.namespace,
            slo: old.slo,
            created_at_us: old.created_at_us,
            deleted_at_us: old.deleted_at_us,
            expires_at_us: old.deleted_at_us.saturating_add(Tier::HOURS.kept_us),
            labels: old.labels,
            display_name: old.display_name,
            window_us: old.window_us,
            periods: old.periods,
            calendar: old.calendar,
            ..LedgerRecord::default()
        };
    });
}

/// The ledgers of the objectives and groups of an SLO.
fn ledgers_of(state: &State, slo: &ResourceKey) -> Vec<LedgerRecord> {
    let first = state.ledgers.get(&path_key([&slo.namespace, &slo.name]));
    let prefix = key::joined(&[&slo.namespace, &format!("{}{SEPARATOR}", slo.name)]);
    let others = state.ledgers.prefix(&prefix).filter(|one| shown_name(&one.slo) == one.slo);
    first.into_iter().chain(others).cloned().collect()
}

fn replace(state: &mut State, old_key: &str, new: LedgerRecord) {
    ledger::forget(state, old_key);
    state.index.add_ledger(&new);
    state.ledgers.put(new);
}

/// Gives the ledgers of an SLO to its new name. Returns the new names of its present objectives.
pub(crate) fn rename(state: &mut State, renaming: Renaming<'_>) -> Vec<String> {
    for mut deleted in ledgers_of(state, renaming.to) {
        let key = deleted.key();
        deleted.slo = name_aside(state, &deleted.slo);
        replace(state, &key, deleted);
    }
    let mut objectives = Vec::new();
    for mut ledger in ledgers_of(state, renaming.from) {
        let key = ledger.key();
        ledger.namespace.clone_from(&renaming.to.namespace);
        ledger.slo = renaming.name(&ledger.slo);
        if let Some(feed) = &mut ledger.feed {
            let groups = std::mem::take(&mut feed.groups).into_iter();
            feed.groups = groups.map(|(name, group)| (renaming.name(&name), group)).collect();
        }
        if ledger.deleted_at_us == 0 {
            objectives.push(ledger.slo.clone());
        }
        replace(state, &key, ledger);
    }
    objectives
}

/// Keeps the ledgers of deleted objectives within their limit.
pub(crate) fn trim(state: &mut State) {
    let limit = state.resources.len() + state.objectives.len() + DELETED_MAX;
    if state.ledgers.len() <= limit || !state.follows(Rule::Identities) {
        return;
    }
    let mut deleted = Vec::from_iter(state.ledgers.iter().filter(|one| one.deleted_at_us != 0));
    deleted.sort_by_key(|ledger| ledger.deleted_at_us);
    let keys = deleted.into_iter().map(|ledger| (ledger.namespace.as_str(), ledger.key()));
    // Removing many at once spares the next changes this scan.
    let surplus: Vec<Key> = shares::surplus(keys, DELETED_MAX / 10 * 9);
    for key in surplus {
        ledger::forget(state, &key);
    }
}
