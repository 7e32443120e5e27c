//! Alerts of SLOs. This file schedules the evaluation of the rules, and follows changes of SLOs and
//! their policies. The rules are in `rules.rs`.

mod rules;

use std::collections::BTreeSet;

use probity_proto::ResourceKind;
use probity_proto::v1::*;

use crate::slo::{all, find, ledger};
use crate::state::State;
use crate::table::path_key;
pub(crate) use rules::labels_of;

/// Maximum number of SLOs that one command evaluates. The limit is needed because after an apply of
/// 10,000 SLOs, all of them are due at the same moment.
const EVALUATED_PER_COMMAND: usize = 500;

/// Updates the ledgers and alerts of each SLO that is in `changed`, or whose policy is in
/// `changed`. Unless a policy changed, the cost does not depend on the number of other SLOs.
pub(crate) fn on_resources_changed(state: &mut State, changed: &[&ResourceKey]) {
    let of_kind = |kind: &str| -> BTreeSet<(String, String)> {
        let keys = changed.iter().filter(|key| key.kind == kind);
        keys.map(|key| (key.namespace.clone(), key.name.clone())).collect()
    };
    let (mut slos, policies) =
        (of_kind(ResourceKind::Slo.name()), of_kind(ResourceKind::BurnRatePolicy.name()));
    if !policies.is_empty() {
        let of_policies = all(state)
            .filter(|(r, slo)| policies.contains(&(r.namespace.clone(), slo.policy.clone())))
            .map(|(r, _)| (r.namespace.clone(), r.name.clone()));
        slos.extend(of_policies);
    }
    for (namespace, name) in &slos {
        if let Some(spec) = find(state, namespace, name).map(|(_, spec)| spec.clone()) {
            ledger::ensure(state, namespace, name, &spec);
        }
        rules::drop_orphans(state, namespace, name);
    }
}

/// Handles a deleted SLO. With `purge`, its ledger is removed at once. Otherwise the ledger stays
/// for the length of the SLO's window, in case the SLO is created again.
pub(crate) fn on_deleted(state: &mut State, old: &Resource, purge: bool) {
    if old.kind != ResourceKind::Slo {
        return;
    }
    let now = state.now();
    let key = path_key([&old.namespace, &old.name]);
    if purge {
        ledger::forget(state, &key);
    } else {
        ledger::update(state, &key, |ledger| ledger.deleted_at_us = now);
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
            Some(ledger) if ledger.deleted_at_us == 0 => rules::evaluate_slo(state, &key),
            _ => ledger::forget(state, &key),
        }
    }
}

/// Returns the time of the next scheduled evaluation of an SLO. At that time an alert can change
/// even without new outcomes.
pub(crate) fn next_deadline(state: &State) -> Option<i64> {
    state.index.evaluations_due.first().map(|(at, _)| *at).filter(|at| *at != ledger::NEVER)
}
