//! Alerts of SLOs. This file schedules the evaluation of the rules, and follows changes of SLOs and
//! their policies. The rules are in `rules.rs`.

pub(crate) mod burn_zones;
mod conditions;
pub(crate) mod failures;
mod rules;

use std::collections::BTreeSet;

use probity_proto::ResourceKind;
use probity_proto::units::HOUR_US;
use probity_proto::v1::*;

use crate::slo::buckets::floor;
use crate::slo::{
    feed, find, groups, identities, layout, ledger, objectives_of, periods, slices, slo_name,
};
use crate::state::{Rule, State};
use crate::table::path_key;

/// Maximum number of SLOs that one command evaluates. The limit is needed because after an apply of
/// 10,000 SLOs, all of them are due at the same moment.
const EVALUATED_PER_COMMAND: usize = 500;

/// Updates the ledgers and alerts of changed objectives, given by namespace and name. With `purge`,
/// the ledger of one that is gone is removed at once. Otherwise it stays for the reports.
pub(crate) fn on_changed(state: &mut State, changed: &BTreeSet<(String, String)>, purge: bool) {
    // A group sorts after its objective, which makes it again.
    let mut changed = changed.clone();
    while let Some((namespace, name)) = &changed.pop_first() {
        let key = path_key([namespace, name]);
        match find(state, namespace, name).map(|(_, spec)| spec.clone()) {
            Some(spec) => layout::ensure(state, namespace, name, &spec),
            None if purge => ledger::forget(state, &key),
            None => identities::retire(state, &key, None),
        }
        rules::drop_orphans(state, namespace, name);
        let groups = groups::restore(state, namespace, name);
        changed.extend(groups.into_iter().map(|group| (namespace.clone(), group)));
    }
}

/// Handles a deleted SLO at once, because the same change may create it again. The totals of its
/// periods also need its objectives, which still exist.
pub(crate) fn on_deleted(state: &mut State, old: &Resource, purge: bool) {
    if old.kind != ResourceKind::Slo {
        return;
    }
    let objectives = objectives_of(state, &old.namespace, &old.name).map(|(slo, _)| &slo.name);
    for name in objectives.chain([&old.name]).cloned().collect::<Vec<_>>() {
        let key = path_key([&old.namespace, &name]);
        if purge {
            ledger::forget(state, &key);
        } else if state.follows(Rule::Identities) {
            identities::retire(state, &key, Some(old));
        }
    }
}

/// Gives the ledgers of an older store the layout that today's rules need, such as periods.
pub(crate) fn migrate(state: &mut State) {
    let live = state.ledgers.iter().filter(|ledger| ledger.deleted_at_us == 0);
    let names = live.map(|ledger| (ledger.namespace.clone(), ledger.slo.clone())).collect();
    on_changed(state, &names, false);
}

/// Takes the points that the leader has read, and has the rules evaluated on them.
pub(crate) fn on_counts(state: &mut State, op: &PutCounts) {
    let now = state.now();
    for counts in &op.objectives {
        let ObjectiveCounts { namespace, slo, .. } = counts;
        let is_accepted = feed::accepts(state, counts);
        if let Some(group) = &counts.group {
            if is_accepted && let Some(key) = groups::admit(state, namespace, slo, group) {
                feed::put(state, &key, counts);
            }
            continue;
        }
        if is_accepted {
            feed::put(state, &path_key([namespace, slo]), counts);
            groups::follow(state, namespace, slo);
        }
        for name in [&counts.slo, slo_name(&counts.slo)] {
            let key = path_key([&counts.namespace, name]);
            ledger::update(state, &key, |ledger| ledger.judge_at_us = ledger.judge_at_us.min(now));
        }
    }
}

/// Evaluates the SLOs that are due. An SLO is due if it has new bad or missed slots, if one of its
/// windows has advanced, or if it has not been evaluated for a while. The cost depends on the due
/// SLOs only. If more than [`EVALUATED_PER_COMMAND`] are due, the next commands evaluate the rest.
pub(crate) fn evaluate(state: &mut State) {
    for _ in 0..EVALUATED_PER_COMMAND {
        let Some((at, key)) = state.index.evaluations_due.first().cloned() else { return };
        if at > state.now() {
            return;
        }
        match state.ledgers.get(&key) {
            Some(ledger) if ledger.deleted_at_us == 0 => {
                keep_up(state, &key);
                rules::evaluate_slo(state, &key);
            }
            _ => identities::expire(state, &key),
        }
    }
}

/// Does the work that a ledger needs even without alerts: it judges finished time slices, and once
/// an hour it drops old buckets and idle groups, and settles periods.
fn keep_up(state: &mut State, key: &str) {
    let Some(record) = state.ledgers.get(key) else {
        return;
    };
    let is_new_hour = floor(state.now(), HOUR_US) > record.judged_at_us;
    let probe = find(state, &record.namespace, &record.slo).map(|(_, spec)| &spec.probe);
    let hourly = probe.filter(|_| is_new_hour).map(|p| (record.namespace.clone(), p.clone()));
    if record.feed.is_some() {
        slices::close(state, key);
    }
    if let Some((namespace, probe)) = hourly {
        ledger::materialize(state, key, &namespace, &probe);
        periods::advance(state, key);
        if let Some((namespace, name)) = groups::expire(state, key) {
            rules::drop_orphans(state, &namespace, &name);
        }
    }
}

/// Returns the time of the next scheduled evaluation of an SLO. At that time an alert can change
/// even without new outcomes.
pub(crate) fn next_deadline(state: &State) -> Option<i64> {
    state.index.evaluations_due.first().map(|(at, _)| *at).filter(|at| *at != ledger::NEVER)
}
