//! Gives copies to probers, and takes their rows.
//!
//! The id of a copy's assignment is in a range of its own, and contains the id of its drill's run.
//! So a row finds its copy without an index, and a row that comes after the drill counts nowhere.
//! Each assignment has an end, so a prober that loses the coordinators stops by itself.

use probity_proto::check::CheckName;
use probity_proto::drill_mode::PARTIAL_ONE_IN;
use probity_proto::reason::{self, Class};
use probity_proto::slots::Schedule;
use probity_proto::times::SECOND_US;
use probity_proto::v1::check_kind::Kind;
use probity_proto::v1::drill_copy::Stage;
use probity_proto::v1::*;

use super::records::{self, zone_of};
use super::sandbox::{self, Sandbox};
use crate::fleet::rows;
use crate::number_key;
use crate::state::{Rule, State, desired_changes};

/// How long a row may take, for example during a change of the leader.
pub(super) const REPORT_US: i64 = 60 * SECOND_US;
const FIRST_ID: u64 = 1 << 62;
/// A run has at most 27 assignments for each of 100 probers.
const IDS_PER_RUN: u64 = 1 << 16;
/// This many equal outcomes in a row show what a steady fault does to a probe.
const STEADY_RUNS: usize = 3;

fn run_of(id: u64) -> Option<u64> {
    Some(id.checked_sub(FIRST_ID)? / IDS_PER_RUN)
}

/// Lets each prober of the drill run a copy, from the start of its stage. Only the first prober
/// runs a journey.
pub(super) fn assign(
    state: &mut State,
    (drill, run): (&DrillRecord, &mut DrillRunRecord),
    copy: &mut DrillCopy,
    interval_us: u64,
    until_us: i64,
) {
    withdraw(state, copy);
    copy.assignments.clear();
    let finding = drill.findings.get(copy.finding as usize);
    let finding = finding.filter(|_| copy.stage() != Stage::Baseline);
    let mut probers_max = usize::MAX;
    if let Some(CheckSpec { kind: Some(CheckKind { kind: Some(Kind::Browser(check)) }), .. }) =
        &mut run.spec
    {
        check.failing_host = finding.map(|finding| finding.host.clone()).unwrap_or_default();
        probers_max = 1;
    }
    for prober in drill.probers.iter().take(probers_max) {
        let zone = zone_of(state, &drill.check, prober);
        let faulty = finding.filter(|f| f.zone.is_none() || f.zone.as_ref() == zone);
        let id = FIRST_ID + run.id * IDS_PER_RUN + u64::from(run.assigned);
        run.assigned += 1;
        let phase_us = sandbox::phase_us(drill, copy, prober, interval_us);
        copy.assignments.push(DrillAssignment {
            id,
            prober: prober.clone(),
            mode: faulty.map_or(DrillMode::Baseline, DrillFinding::mode) as i32,
            interval_us,
            phase_us,
            from_us: copy.since_us,
            until_us,
            next_n: Schedule { interval_us, phase_us }.first_at_or_after(copy.since_us),
            ..DrillAssignment::default()
        });
        desired_changes::changed(state, prober, id);
    }
}

/// Takes a copy away from its probers. Their samples stay.
pub(super) fn withdraw(state: &mut State, copy: &mut DrillCopy) {
    for a in copy.assignments.iter_mut().filter(|a| a.id != 0) {
        desired_changes::changed(state, &a.prober, std::mem::take(&mut a.id));
    }
}

fn open(run: &DrillRunRecord) -> impl Iterator<Item = &DrillAssignment> {
    run.copies.iter().flat_map(|copy| &copy.assignments).filter(|a| a.id != 0)
}

/// The assignment of a copy with this id.
pub(crate) fn desired(state: &State, id: u64) -> Option<AssignmentSpec> {
    let run = state.drill_runs.get(&number_key(run_of(id)?))?;
    open(run).find(|a| a.id == id).map(|a| spec(run, a))
}

/// The copies that a prober should run.
pub(crate) fn desired_of(state: &State, prober: &str) -> Vec<AssignmentSpec> {
    let of_run = |run| open(run).filter(|a| a.prober == prober).map(move |a| spec(run, a));
    state.drill_runs.iter().flat_map(of_run).collect()
}

fn spec(run: &DrillRunRecord, a: &DrillAssignment) -> AssignmentSpec {
    let target = &format!("drill:{}", a.mode().label());
    AssignmentSpec {
        id: a.id,
        check: CheckName { namespace: &run.namespace, probe: &run.probe, target }.to_string(),
        generation: a.id - FIRST_ID,
        spec: run.spec.clone().map(|spec| CheckSpec { drill_mode: a.mode, ..spec }),
        interval_us: a.interval_us,
        phase_us: a.phase_us,
        from_us: a.from_us,
        until_us: a.until_us,
        next_n: a.next_n,
        thresholds_us: run.thresholds_us.clone(),
        ..AssignmentSpec::default()
    }
}

/// Takes a valid row of a copy. Returns false for any other row.
pub(crate) fn take_row(state: &mut State, row: &ReportRow) -> bool {
    let Some(run) = run_of(row.assignment) else { return false };
    if run == 0 || run > state.meta().next_drill || rows::malformed(row).is_some() {
        return false;
    }
    let now = state.now();
    let has_typed_facts = state.follows(Rule::TypedFacts);
    let Some(run) = state.drill_runs.get_mut(&number_key(run)) else { return true };
    for copy in &mut run.copies {
        let is_it = |a: &DrillAssignment| a.id == row.assignment && a.prober == row.prober;
        let Some(place) = copy.assignments.iter().position(is_it) else { continue };
        if copy.stage() == Stage::Measure {
            let mut sandbox = Sandbox::load(copy);
            sandbox.step(now, &[ReportRow { assignment: place as u64 + 1, ..row.clone() }]);
            sandbox.store(copy);
            copy.evaluate_at_us = now;
        } else {
            add_to_sample(&mut copy.assignments[place], row);
            if !has_typed_facts {
                copy.assignments[place].unnoticing_requests.clear();
            }
        }
    }
    run.due_at_us = now;
    records::wake(state);
    true
}

fn add_to_sample(a: &mut DrillAssignment, row: &ReportRow) {
    if is_sampled(a) {
        return;
    }
    for detail in &row.details {
        (a.duration_us, a.message) = (detail.duration_us, detail.message.clone());
        a.certificate_expires_s = detail.certificate_expires_s;
        a.unnoticing_requests.clone_from(&detail.unnoticing_requests);
        a.journey.clone_from(&detail.journey);
    }
    let runs = row.outcomes.iter().flat_map(|run| std::iter::repeat_n(run, run.count as usize));
    for (n, run) in (row.first_n..end_n(a)).zip(runs) {
        if n < a.next_n || is_sampled(a) {
            continue;
        }
        if n > a.next_n {
            a.sample.clear();
        } else if a.sample.len() == runs_needed(a) {
            a.sample.remove(0);
        }
        let reason = reason::from_number(run.reason) as i32;
        a.sample.push(OutcomeRun { count: 1, reason, ..*run });
        a.next_n = n + 1;
    }
}

/// The number that follows the assignment's last slot.
pub(super) fn end_n(a: &DrillAssignment) -> u64 {
    Schedule { interval_us: a.interval_us, phase_us: a.phase_us }.first_at_or_after(a.until_us)
}

fn runs_needed(a: &DrillAssignment) -> usize {
    if a.mode() == DrillMode::Baseline {
        1
    } else if a.mode() == DrillMode::PartialErrors {
        PARTIAL_ONE_IN as usize
    } else {
        STEADY_RUNS
    }
}

/// Whether no rule counts a run against the target.
pub(super) fn is_clean(run: &OutcomeRun) -> bool {
    run.reason().class() == Class::Good && run.slower_than == 0
}

/// Whether the sample can stand for all later runs. A stray failure must not: repeated for an
/// hour, it would page.
pub(super) fn is_sampled(a: &DrillAssignment) -> bool {
    if a.mode() == DrillMode::PacketLoss {
        return true;
    }
    let kind = |run: &OutcomeRun| (run.reason().class(), run.slower_than);
    if a.sample.len() < runs_needed(a) || a.sample.iter().any(|run| kind(run).0 == Class::Missed) {
        return false;
    }
    let noticed = a.sample.iter().filter(|run| !is_clean(run)).count();
    if a.mode() == DrillMode::Baseline {
        noticed == 0
    } else if a.mode() == DrillMode::PartialErrors {
        noticed <= 1
    } else {
        a.sample.windows(2).all(|pair| kind(&pair[0]) == kind(&pair[1]))
    }
}
