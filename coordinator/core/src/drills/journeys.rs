//! Takes the samples for the drill of a journey: which host breaks which step?
//!
//! A run of a journey is slow, and can place an order. So one prober makes one run at a time. The
//! baseline lists the hosts, and then each of them fails in turn. A failure counts when it has
//! happened twice. Its sample then stands for all probers, and the page is computed.

use probity_proto::reason::Class;
use probity_proto::runner::{DRILLED_HOSTS_MAX, GRACE_US, WAIT_US_MAX};
use probity_proto::times::SECOND_US;
use probity_proto::v1::drill_copy::Stage;
use probity_proto::v1::drill_doubt::Cause;
use probity_proto::v1::drill_finding::Outcome;
use probity_proto::v1::*;

use super::assignments::{self, REPORT_US, is_clean};
use super::modes;
use super::records::doubt;
use crate::state::State;

/// The time in which the prober must hear of a run.
const LEAD_US: i64 = 2 * SECOND_US;
/// After this many missed runs, the drill gives up a mode.
const MISSES_MAX: usize = 3;

/// What the runs of a copy show so far.
pub(super) enum Sample {
    /// The run has not ended.
    Awaited,
    /// Another run is needed.
    Again,
    /// The copy's assignment has the run that stands for all.
    Taken,
    /// The mode has an outcome without a forecast.
    Decided(Outcome),
}

/// Orders the next run of a copy.
pub(super) fn order(
    state: &mut State,
    of: (&DrillRecord, &mut DrillRunRecord),
    copy: &mut DrillCopy,
) {
    let timeout_us = of.1.spec.as_ref().map_or(0, |spec| spec.timeout_us);
    copy.set_stage(Stage::Journey);
    copy.since_us = state.now() + LEAD_US;
    copy.deadline_us = copy.since_us + (WAIT_US_MAX + timeout_us + GRACE_US) as i64 + REPORT_US;
    assignments::assign(state, of, copy, SECOND_US as u64, copy.since_us + SECOND_US);
}

/// Reads the newest run of a copy.
pub(super) fn sample(state: &State, drill: &DrillRecord, copy: &mut DrillCopy) -> Sample {
    let Some(a) = copy.assignments.first() else { return Sample::Again };
    let run = a.sample.last().copied();
    let unknown = |cause| {
        let reason = run.map(|run| run.reason);
        Sample::Decided(Outcome::Unknown(DrillDoubt { reason, ..doubt(cause, &a.prober) }))
    };
    let Some(run) = run else {
        let is_late = state.now() >= copy.deadline_us;
        return if is_late { unknown(Cause::RunsMissing) } else { Sample::Awaited };
    };
    copy.tries.push(run);
    let is_missed = |run: &&OutcomeRun| run.reason().class() == Class::Missed;
    let (misses, results): (Vec<&OutcomeRun>, Vec<_>) = copy.tries.iter().partition(is_missed);
    let is_quick = drill.options.as_ref().is_some_and(|options| options.quick);
    match drill.findings.get(copy.finding as usize) {
        Some(_) if run.reason() == Reason::Unsupported && results.is_empty() => {
            Sample::Decided(Outcome::Unsupported(a.message.clone()))
        }
        _ if misses.len() >= MISSES_MAX => unknown(Cause::RunsMissing),
        _ if is_missed(&&run) => Sample::Again,
        None if is_clean(&run) => Sample::Taken,
        None => unknown(Cause::BaselineFailed),
        Some(_) if is_clean(&run) && results.len() > 1 => unknown(Cause::RunsErratic),
        Some(finding) if is_clean(&run) && finding.host == drill.findings[0].host => {
            Sample::Decided(Outcome::Gap(DrillGap::Unseen as i32))
        }
        Some(_) if is_clean(&run) => Sample::Decided(Outcome::Survived(DrillSurvived {})),
        Some(_) if results.len() == 1 && !is_quick => Sample::Again,
        Some(_) => Sample::Taken,
    }
}

/// Gives a drill its findings, from the hosts of its baseline.
pub(super) fn choose_modes(state: &State, drill: &mut DrillRecord, baseline: &DrillCopy) {
    let Some(a) = baseline.assignments.first() else { return };
    let detail = a.journey.clone().unwrap_or_default();
    drill.usual_us = a.duration_us;
    for host in detail.hosts.iter().take(DRILLED_HOSTS_MAX) {
        for mode in [DrillMode::Refused, DrillMode::Hangs] {
            let finding =
                DrillFinding { mode: mode as i32, host: host.clone(), ..DrillFinding::default() };
            drill.findings.push(finding);
        }
    }
    if detail.hosts_left_out > 0 {
        let why = format!("a drill fails at most {DRILLED_HOSTS_MAX} hosts");
        drill.findings.push(DrillFinding {
            host: format!("{} further hosts", detail.hosts_left_out),
            outcome: Some(Outcome::Unsupported(why)),
            ..DrillFinding::default()
        });
    }
    modes::add_goals(state, drill);
}

/// Notes the step that broke, and gives the sample of a withdrawn copy to all probers of the drill.
pub(super) fn spread_sample(drill: &mut DrillRecord, copy: &mut DrillCopy) {
    let Some(mut sampled) = copy.assignments.pop() else { return };
    drill.findings[copy.finding as usize].step = sampled.journey.take().unwrap_or_default().step;
    let of_prober = |name: &String| DrillAssignment { prober: name.clone(), ..sampled.clone() };
    copy.assignments = drill.probers.iter().map(of_prober).collect();
}
