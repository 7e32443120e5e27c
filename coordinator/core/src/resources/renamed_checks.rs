//! Moves the checks of a renamed probe, with all that the state keeps by their names.
//!
//! `check_sync.rs` then treats each check as edited: it gets new assignments, and its alerts wait
//! for their first results. The ended assignments have the new name too, so late rows still count.

use probity_proto::key;
use probity_proto::v1::*;

use crate::alerting::built_in::blind;
use crate::checks::assign;
use crate::fleet::blindness;
use crate::state::renaming::{Renaming, check_keys};
use crate::state::{State, desired_changes};
use crate::table::{Record, number_key, pair_prefix, path_key};

/// Moves the records of a probe, except for its history and its alerts.
pub(super) fn follow(state: &mut State, renaming: Renaming<'_>) {
    let Renaming { from, to } = renaming;
    for check in check_keys(&state.checks, from) {
        move_check(state, renaming, &check);
    }
    for check in check_keys(&state.retired_checks, from) {
        state.retired_checks.rekey(&check, |retired| {
            retired.check = renaming.check(&check);
            retired.namespace.clone_from(&to.namespace);
            retired.probe.clone_from(&to.name);
        });
    }
    for mut a in Vec::from_iter(assign::of_probe(state, &from.namespace, &from.name).cloned()) {
        state.assignments.remove(&number_key(a.id));
        state.index.remove(&a);
        a.check = renaming.check(&a.check);
        state.index.add(&a);
        desired_changes::changed(state, &a.prober, a.id);
        state.assignments.put(a);
    }
    move_discovery(state, renaming);
    move_drills(state, renaming);
    if !renaming.leaves_namespace() {
        let news = state.news.prefix(&key::prefix(&[&from.namespace]));
        for item in Vec::from_iter(news.filter(|item| item.probe == from.name).cloned()) {
            state.news.put(NewsRecord { probe: to.name.clone(), ..item });
        }
    }
}

fn move_check(state: &mut State, renaming: Renaming<'_>, old: &str) {
    let new = renaming.check(old);
    if renaming.leaves_namespace() {
        // The next round notifies the new namespace if the check is still blind.
        blindness::forget(state, old);
    }
    state.blind_checks.rekey(old, |blind| blind.check.clone_from(&new));
    state.overloaded_checks.rekey(old, |overloaded| {
        overloaded.blind.iter_mut().for_each(|blind| blind.check.clone_from(&new));
    });
    state.push_checks.rekey(old, |job| job.check.clone_from(&new));
    for key in Vec::from_iter(state.voters.prefix(&pair_prefix(old)).map(Record::key)) {
        state.voters.rekey(&key, |voter| voter.check.clone_from(&new));
    }
    if let Some(mut alerts) = state.check_alerts.remove(old) {
        state.index.remove_check_alerts(&alerts);
        alerts.check.clone_from(&new);
        state.index.add_check_alerts(&alerts);
        state.check_alerts.put(alerts);
    }
    if let Some(mut check) = state.checks.remove(old) {
        state.index.grants.remove_check(&check);
        check.check.clone_from(&new);
        check.namespace.clone_from(&renaming.to.namespace);
        check.probe.clone_from(&renaming.to.name);
        state.index.grants.add_check(&check);
        state.checks.put(check);
    }
    state.current.renamed.insert(new);
}

fn move_discovery(state: &mut State, renaming: Renaming<'_>) {
    let Renaming { from, to } = renaming;
    let Some(mut found) = state.discoveries.remove(&path_key([&from.namespace, &from.name])) else {
        return;
    };
    found.namespace.clone_from(&to.namespace);
    found.probe.clone_from(&to.name);
    if let Some(record) = found.blind.take_if(|_| renaming.leaves_namespace()) {
        blind::leave(state, &record);
    }
    if let Some(record) = &mut found.blind {
        record.check = renaming.check(&record.check);
    }
    state.discoveries.put(found);
}

/// Moves the schedule and the latest result. A drill that is still running ends with the old name.
fn move_drills(state: &mut State, renaming: Renaming<'_>) {
    let Renaming { from, to } = renaming;
    let key = path_key([&from.namespace, &from.name]);
    state.drill_schedules.rekey(&key, |schedule| {
        schedule.namespace.clone_from(&to.namespace);
        schedule.probe.clone_from(&to.name);
    });
    if state.drills.get(&key).is_some_and(|drill| drill.ended_at_us != 0) {
        state.drills.rekey(&key, |drill| {
            drill.namespace.clone_from(&to.namespace);
            drill.probe.clone_from(&to.name);
            drill.check = renaming.check(&drill.check);
        });
    }
}
