//! Drives the drills at the end of each command: gives waiting drills their turn, stops drills
//! that have lost their footing, and advances the others.

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::drill_mode;
use probity_proto::times::SECOND_US;
use probity_proto::v1::drill_copy::Stage;
use probity_proto::v1::drill_doubt::Cause;
use probity_proto::v1::*;

use super::records::{self, doubt};
use super::stages::Turn;
use super::{commands, ending, modes};
use crate::checks::{self, verdict};
use crate::state::State;
use crate::state::facts::Fact;
use crate::table::{Key, Record, path_key};

/// Maximum number of probes that are drilled at once. The others wait.
const RUNNING_MAX: usize = 100;
/// No drill begins while the copies ask this much of a prober, so that real runs keep their time.
const RUNS_PER_SECOND_MAX: u64 = 48;
/// Maximum number of probers of a drilled check. Each row loads a sandbox with all of them.
const PROBERS_MAX: usize = 100;
/// Limits the work on sandboxes in one command to a few milliseconds.
const WORK_PER_COMMAND: usize = 2_000;

pub(crate) fn next_deadline(state: &State) -> Option<i64> {
    Some(state.meta().drills_due_at_us).filter(|at| *at != 0)
}

pub(crate) fn advance(state: &mut State) {
    let now = state.now();
    if !state.drill_runs.is_empty() || state.meta().drills_may_begin {
        abort_for_people(state);
    }
    if next_deadline(state).is_none_or(|at| at > now) {
        return;
    }
    commands::start_scheduled(state);
    let mut work = WORK_PER_COMMAND;
    let due = state.drill_runs.iter().filter(|run| run.due_at_us <= now);
    for key in due.map(Record::key).collect::<Vec<Key>>() {
        if work > 0 {
            advance_run(state, &key, &mut work);
        }
    }
    if state.meta().drills_may_begin && has_room(state) {
        match next_waiting(state) {
            Some(drill) => begin(state, drill),
            None => state.meta_mut().drills_may_begin = false,
        }
    }
    let runs = state.drill_runs.iter().map(|run| run.due_at_us);
    let schedules = state.drill_schedules.iter().map(|schedule| schedule.next_at_us);
    let next = runs.chain(schedules).min().unwrap_or_default();
    let goes_on = state.meta().drills_may_begin && has_room(state);
    state.meta_mut().drills_due_at_us = if goes_on { now } else { next };
}

/// The first waiting drill of the namespace with the fewest running ones.
fn next_waiting(state: &State) -> Option<DrillRecord> {
    let mut running: BTreeMap<&str, usize> = BTreeMap::new();
    for run in state.drill_runs.iter() {
        *running.entry(&run.namespace).or_default() += 1;
    }
    let waiting = state.drills.iter().filter(|d| d.run == 0 && d.ended_at_us == 0);
    waiting.min_by_key(|drill| running.get(drill.namespace.as_str()).copied()).cloned()
}

/// Whether another drill may begin. A copy keeps its share until its rows have arrived and are
/// computed, so a slow cluster gets fewer copies.
fn has_room(state: &State) -> bool {
    let copies = state.drill_runs.iter().flat_map(|run| &run.copies);
    let milli_runs = copies.map(|copy| match copy.stage() {
        Stage::Baseline | Stage::Journey => 1_000 * DrillMode::FAULTS.len() as u64,
        Stage::Sample | Stage::Compute => 1_000,
        Stage::Measure => copy.assignments.first().map_or(0, |a| 1_000_000_000 / a.interval_us),
        Stage::Deliver => 0,
    });
    state.drill_runs.len() < RUNNING_MAX && milli_runs.sum::<u64>() < 1_000 * RUNS_PER_SECOND_MAX
}

/// A halt aborts all drills, and a real page aborts those of its namespace.
fn abort_for_people(state: &mut State) {
    if let Some(halt) = &state.meta().halt {
        let stop = doubt(Cause::Halted, &halt.actor);
        ending::stop_all(state, None, |_| true, &stop);
    }
    let mut fired: BTreeMap<String, BTreeSet<Key>> = BTreeMap::new();
    for fact in &state.current.facts {
        if let Fact::AlertFired { namespace, alert, .. } = fact {
            fired.entry(namespace.clone()).or_default().insert(alert.clone());
        }
    }
    for (namespace, alerts) in fired {
        let page = commands::pages(state, &namespace).find(|page| alerts.contains(page));
        if let Some(page) = page {
            ending::stop_all(state, Some(&namespace), |_| true, &doubt(Cause::RealPage, &page));
        }
    }
}

/// Chooses the check, the probers and the modes of a drill, and starts its baseline.
fn begin(state: &mut State, mut drill: DrillRecord) {
    state.meta_mut().next_drill += 1;
    drill.run = state.meta().next_drill;
    drill.rules_stamp = records::rules_stamp(state, &drill);
    drill.routes_stamp = records::routes_stamp(state, &drill.namespace);
    let all = || checks::records_of_probe(state, &drill.namespace, &drill.probe);
    let check = all().find(|check| check.verdict() == Verdict::Up).or_else(|| all().next());
    let CheckRecord { check, spec, thresholds_us, .. } = check.cloned().unwrap_or_default();
    let open = verdict::counting(state, &check);
    drill.probers = open.take(PROBERS_MAX + 1).map(|a| a.prober.clone()).collect();
    drill.probers.sort();
    drill.check = check;
    if let Some(spec) = &spec {
        modes::choose(state, &mut drill, spec);
    }
    if let Err(stop) = check_footing(state, &drill) {
        return ending::end(state, drill, Some(stop));
    }
    let (id, namespace, probe) = (drill.run, drill.namespace.clone(), drill.probe.clone());
    let run = DrillRunRecord { id, namespace, probe, spec, thresholds_us, ..Default::default() };
    let mut turn = Turn { state, drill, run, work: &mut 1 };
    turn.add_copy(Stage::Baseline, 0);
    store(turn, None);
}

/// Checks that the copies still stand for the real check.
fn check_footing(state: &State, drill: &DrillRecord) -> Result<(), DrillDoubt> {
    if drill.probers.is_empty() {
        return Err(doubt(Cause::NoProber, ""));
    }
    if drill.probers.len() > PROBERS_MAX {
        return Err(doubt(Cause::TooManyProbers, ""));
    }
    for name in &drill.probers {
        if !verdict::is_trusted(state, name) {
            return Err(doubt(Cause::ProberLost, name));
        }
        let mut capabilities = state.probers.get(name).into_iter().flat_map(|p| &p.capabilities);
        if !capabilities.any(|c| c.available && c.name == drill_mode::CAPABILITY) {
            return Err(doubt(Cause::OldProber, name));
        }
    }
    let check = state.checks.get(&drill.check);
    match check.filter(|_| drill.rules_stamp == records::rules_stamp(state, drill)) {
        None => Err(doubt(Cause::RulesChanged, "")),
        Some(check) if check.verdict() == Verdict::Down => Err(doubt(Cause::OriginalFails, "")),
        Some(_) => Ok(()),
    }
}

fn advance_run(state: &mut State, key: &str, work: &mut usize) {
    let Some(run) = state.drill_runs.remove(key) else { return };
    let drill = state.drills.get(&path_key([&run.namespace, &run.probe]));
    let Some(drill) = drill.cloned() else { return };
    let mut turn = Turn { state, drill, run, work };
    let stop = check_footing(turn.state, &turn.drill).and_then(|()| turn.advance()).err();
    store(turn, stop);
}

fn store(Turn { state, drill, mut run, work }: Turn<'_>, stop: Option<DrillDoubt>) {
    // All drills are looked at on the full second, so that one tick serves them.
    let now = state.now();
    run.due_at_us = if *work == 0 { now } else { (now / SECOND_US + 1) * SECOND_US };
    let is_over = stop.is_some() || run.copies.is_empty();
    state.drill_runs.put(run);
    if is_over {
        ending::end(state, drill, stop);
    } else if state.drills.get(&drill.key()) != Some(&drill) {
        state.drills.put(drill);
    }
}
