//! Creates, changes and removes checks when a probe or its targets change.
//!
//! Each check has a version number, called its generation. The number goes up when the check's
//! name, options, interval or latency thresholds change, and when a removed target comes back. When
//! a target is removed, the outcome counts of its check are kept, because the target may come back.

use std::collections::BTreeSet;

use probity_proto::ResourceKind;
use probity_proto::check::CheckName;
use probity_proto::v1::*;

use crate::alerting::conditions::probe_alerts;
use crate::checks::{self, pace, votes};
use crate::fleet::{blindness, closing, placement, push, rebalance};
use crate::state::{State, resource_key, shares};

/// Maximum number of retired checks, which are the checks of removed targets. Beyond that, the
/// oldest are deleted, and their counts move to the cluster's account.
pub(crate) const RETIRED_KEPT: usize = 20_000;

/// Updates the checks of a probe after its resource changed. Removes them if the resource is gone.
pub(crate) fn sync(state: &mut State, fleet: &placement::Fleet, namespace: &str, probe: &str) {
    let wanted = checks::wanted(state, namespace, probe);
    let names: BTreeSet<&String> = wanted.iter().map(|w| &w.check).collect();
    for check in checks::of_probe(state, namespace, probe) {
        if !names.contains(&check) {
            remove(state, &check);
        }
    }
    for new in wanted {
        put(state, fleet, new);
    }
    if state.resources.get(&resource_key(ResourceKind::Probe.name(), namespace, probe)).is_none() {
        forget_retired(state, namespace, probe);
    }
}

/// Updates the checks of some targets of a probe. The checks of its other targets do not change.
pub(crate) fn sync_targets(
    state: &mut State,
    namespace: &str,
    probe: &str,
    changed: &[Target],
    gone: &[String],
) {
    for target in gone {
        remove(state, &CheckName { namespace, probe, target }.to_string());
    }
    let fleet = placement::Fleet::of(state);
    let records: Vec<CheckRecord> = checks::of_targets(state, namespace, probe, changed);
    for new in records {
        put(state, &fleet, new);
    }
}

fn has_same_schedule(old: &CheckRecord, new: &CheckRecord) -> bool {
    old.spec == new.spec
        && old.interval_us == new.interval_us
        && old.thresholds_us == new.thresholds_us
}

/// Creates a check, or updates the existing one.
fn put(state: &mut State, fleet: &placement::Fleet, mut new: CheckRecord) {
    // A prober takes the namespace of its secrets and metrics from the name of the check.
    let changed = state.current.renamed.remove(&new.check)
        || state.checks.get(&new.check).is_some_and(|old| !has_same_schedule(old, &new));
    if changed {
        // End the assignments first: outcomes that are counted now belong to the old record's
        // account.
        closing::end_all(state, &new.check);
    }
    match state.checks.get(&new.check) {
        Some(old) => {
            checks::zones::record::inherit(state, &mut new, old);
            // A shorter interval must not make the newest result too old at once.
            let waits_anew =
                new.interval_us < old.interval_us && !blindness::is_blind(state, &new.check);
            new = CheckRecord {
                awaited_from_us: if waits_anew { 0 } else { old.awaited_from_us },
                generation: old.generation + u64::from(changed),
                created_at_us: old.created_at_us,
                verdict: old.verdict,
                verdict_before_edit: old.verdict_before_edit,
                verdict_since_us: old.verdict_since_us,
                failing_since_us: old.failing_since_us,
                verdict_seen_at_us: old.verdict_seen_at_us,
                verdict_clock_error_us: old.verdict_clock_error_us,
                closed: old.closed.clone(),
                late_runs: old.late_runs.clone(),
                paths: checks::paths::inherit(&new, old),
                ..new
            };
        }
        None => match state.retired_checks.remove(&new.check) {
            // The target was removed earlier and is back. Its account continues, with a new
            // generation of its schedule.
            Some(old) => {
                (new.generation, new.closed, new.created_at_us) =
                    (old.generation + 1, old.closed, old.created_at_us)
            }
            None => new.created_at_us = state.now(),
        },
    }
    let check = new.check.clone();
    let verdict = new.verdict();
    // The pace may have changed, even to none.
    pace::replan(state, &check);
    if let Some(old) = state.checks.get(&check) {
        state.index.grants.remove_check(old);
    }
    state.index.grants.add_check(&new);
    state.checks.put(new);
    pace::replan(state, &check);
    // A job keeps its vote, because its next run may be a day away.
    push::follow_check(state, &check);
    // Assignments may have ended above, and the rule for verdicts may have changed.
    votes::drop_unassigned(state, &check);
    if changed {
        // The verdict was about other runs, so the next probers must not inherit it.
        checks::verdict::update(state, &check, state.now(), 0);
    }
    if verdict != Verdict::Unknown
        && let Some(record) = state.checks.get_mut(&check)
        && record.verdict() == Verdict::Unknown
    {
        record.set_verdict_before_edit(verdict);
    }
    probe_alerts::follow_check(state, &check);
    rebalance::place_or_defer(state, fleet, &check);
}

fn remove(state: &mut State, check: &str) {
    blindness::forget(state, check);
    closing::end_all(state, check);
    // Outcomes that are still pending are counted when they arrive, or given up later.
    if let Some(record) = state.checks.remove(check) {
        state.index.grants.remove_check(&record);
        retire(state, record);
    }

    push::follow_check(state, check);
    votes::drop_unassigned(state, check);
    probe_alerts::forget(state, check);
}

/// Keeps a check's run counts after its target is removed, because the target may come back. If the
/// whole probe is gone, the counts are added to the cluster's totals instead.
fn retire(state: &mut State, record: CheckRecord) {
    if state
        .resources
        .get(&resource_key(ResourceKind::Probe.name(), &record.namespace, &record.probe))
        .is_none()
    {
        record.closed.iter().for_each(|closed| closing::fold_closed(state, closed));
        return;
    }
    let gone_at_us = state.now();
    state.retired_checks.put(RetiredCheckRecord {
        check: record.check,
        namespace: record.namespace,
        probe: record.probe,
        generation: record.generation,
        closed: record.closed,
        created_at_us: record.created_at_us,
        gone_at_us,
    });
    if state.retired_checks.len() > RETIRED_KEPT {
        // Forget many at once, so that the next removals do not have to sort again.
        let mut all = Vec::from_iter(state.retired_checks.iter());
        all.sort_by_key(|retired| retired.gone_at_us);
        let kept = all.len() - RETIRED_KEPT / 10;
        let checks = all.iter().map(|r| (r.namespace.as_str(), r.check.clone()));
        for check in shares::surplus(checks, kept) {
            forget_one(state, &check);
        }
    }
}

fn forget_retired(state: &mut State, namespace: &str, probe: &str) {
    let all: Vec<String> =
        checks::retired_of(state, namespace, probe).map(|r| r.check.clone()).collect();
    all.into_iter().for_each(|check| forget_one(state, &check));
}

fn forget_one(state: &mut State, check: &str) {
    if let Some(closed) = state.retired_checks.remove(check).and_then(|r| r.closed) {
        closing::fold_closed(state, &closed);
    }
}
