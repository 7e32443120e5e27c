//! Computes when a copy would page, by repeating its sampled runs in a sandbox whose clock jumps.
//!
//! No formula stands beside the rules, so the forecast cannot drift away from them. Once the fault
//! fills the longest window of the rules, nothing changes any more: an alert that has not fired by
//! then never does.

use probity_proto::severity;
use probity_proto::v1::probe_alert::Condition;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use super::sandbox::Sandbox;
use crate::alerting::conditions::probe_alerts;
use crate::checks::assign;
use crate::slo::policy;

/// The clock jumps by this fraction of the elapsed time, so a time is at most 2 % too long.
const JUMP_DIVISOR: i64 = 50;
/// Limits the work of one jump, in intervals.
const JUMP_RUNS_MAX: i64 = 300;
/// Limits a whole forecast, in intervals. Six hours at the shortest interval fit.
pub(super) const RUNS_MAX: u64 = 250_000;
/// Added to the runs that a rule asks for: two rounds of partial errors, and the time-out.
const SPARE_RUNS: u64 = 12;

/// How long a fault must last until each alert of the probe, and each urgent alert of its SLOs,
/// has had its chance.
pub(super) fn horizon_us(Sandbox(state): &Sandbox) -> u64 {
    let mut windows = Vec::new();
    for resource in state.resources.iter() {
        if let Some(Spec::Probe(probe)) = &resource.spec {
            windows.extend(probe.alerts.iter().map(|alert| match alert.condition {
                Some(Condition::DownForUs(for_us)) => for_us,
                Some(Condition::SlowerThan(slow)) => slow.window_us,
                Some(Condition::CertificateExpiresWithinUs(_) | Condition::WarningForUs(_))
                | None => 0,
            }));
        } else if let Some(Spec::Slo(slo)) = &resource.spec {
            let rules = policy::of(state, &resource.namespace, slo).unwrap_or_default().rules;
            let urgent = rules.iter().filter(|rule| severity::is_urgent(rule.severity_text()));
            windows.extend(urgent.map(|rule| rule.long_us));
        }
    }
    let votes_us = state.checks.iter().map(|check| {
        check.interval_us * (u64::from(check.rule.unwrap_or_default().down_after) + SPARE_RUNS)
    });
    windows.into_iter().max().unwrap_or_default().saturating_add(votes_us.sum())
}

/// Moves the sandbox's clock once, and reports the runs that have ended by then. Returns the
/// number of outcomes, as a measure of the work.
pub(super) fn jump(sandbox: &mut Sandbox, copy: &DrillCopy) -> usize {
    let (state, now) = (&sandbox.0, sandbox.0.now());
    let pairs = || state.assignments.iter().zip(&copy.assignments);
    let next = pairs().map(|(a, sampled)| {
        let run_ends = assign::schedule(a).due(a.next_n) + sampled.duration_us as i64 + 1;
        let jump = ((now - copy.since_us) / JUMP_DIVISOR).min(JUMP_RUNS_MAX * a.interval_us as i64);
        run_ends.max(now + jump)
    });
    let to = next.chain(probe_alerts::next_deadline(state)).min().unwrap_or(copy.deadline_us);
    let to = to.max(now + 1);
    let rows: Vec<ReportRow> = pairs().filter_map(|(a, sampled)| row(a, sampled, to)).collect();
    sandbox.step(to, &rows);
    rows.iter().map(|row| row.outcomes.len()).sum()
}

fn row(a: &AssignmentRecord, sampled: &DrillAssignment, to: i64) -> Option<ReportRow> {
    let mut outcomes: Vec<OutcomeRun> = Vec::new();
    let period = sampled.sample.len().max(1) as u64;
    for n in a.next_n..assign::end_n(a, to - sampled.duration_us as i64) {
        let run = sampled.sample.get(((n + period - sampled.next_n % period) % period) as usize)?;
        match outcomes.last_mut() {
            Some(last) if OutcomeRun { count: 1, ..*last } == *run => last.count += 1,
            Some(_) | None => outcomes.push(*run),
        }
    }
    let detail = RunDetail {
        n: a.next_n,
        reason: outcomes.first()?.reason,
        started_at_us: assign::schedule(a).due(a.next_n),
        certificate_expires_s: sampled.certificate_expires_s,
        ..RunDetail::default()
    };
    let (prober, assignment, first_n, details) = (a.prober.clone(), a.id, a.next_n, vec![detail]);
    Some(ReportRow { prober, assignment, first_n, outcomes, details, ..ReportRow::default() })
}
