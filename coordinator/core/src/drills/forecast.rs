//! Computes when a copy would page, by repeating its sampled runs in a sandbox whose clock jumps.
//!
//! No formula stands beside the rules, so the forecast cannot drift away from them. Once the fault
//! fills the longest window of the rules, nothing changes any more: an alert that has not fired by
//! then never does. The sandbox orders extra runs as the cluster does, and gets them.

use probity_proto::packets::ROW_ENTRIES_MAX;
use probity_proto::v1::probe_alert::Condition;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use probity_proto::{drill_mode, severity, slots};

use super::sandbox::Sandbox;
use super::{chance, pings};
use crate::alerting::conditions::probe_alerts;
use crate::checks::{assign, pace};
use crate::slo::policy;
use crate::state::State;

/// The clock jumps by this fraction of the elapsed time, so a time is at most 2 % too long.
const JUMP_DIVISOR: i64 = 50;
/// Limits the work of one jump, in intervals.
const JUMP_RUNS_MAX: i64 = 300;
/// Limits a whole forecast, in intervals. Six hours at the shortest interval fit.
const RUNS_MAX: u64 = 250_000;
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
                Some(Condition::Packets(rule)) => rule.window_us,
                Some(
                    Condition::CertificateExpiresWithinUs(_)
                    | Condition::OverdueRenewal(_)
                    | Condition::WarningForUs(_),
                )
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

/// When a forecast ends. Chance can still fire an alert after the rules have had their windows.
pub(super) fn deadline_us(sandbox: &Sandbox, copy: &DrillCopy, interval_us: u64) -> i64 {
    let least_us = if chance::decides(copy) { drill_mode::PAGE_WITHIN_US } else { 0 };
    copy.since_us + horizon_us(sandbox).max(least_us).min(RUNS_MAX * interval_us) as i64
}

/// Moves the sandbox's clock once, and reports the runs that have ended by then. Returns the
/// number of outcomes, as a measure of the work.
pub(super) fn jump(sandbox: &mut Sandbox, copy: &DrillCopy) -> usize {
    let (state, now) = (&sandbox.0, sandbox.0.now());
    let pairs = || state.assignments.iter().zip(&copy.assignments);
    let next = pairs().map(|(a, sampled)| {
        let run_ends = assign::schedule(a).due(a.next_n) + sampled.duration_us as i64 + 1;
        let jump = ((now - copy.since_us) / JUMP_DIVISOR).min(JUMP_RUNS_MAX * a.interval_us as i64);
        let extra_us = extra_start_us(a, copy, now).map(|us| us + sampled.duration_us as i64 + 1);
        run_ends.max(now + jump).min(extra_us.unwrap_or(i64::MAX))
    });
    let to = next.chain(probe_alerts::next_deadline(state)).min().unwrap_or(copy.deadline_us);
    let to = to.max(now + 1);
    let row = |(a, sampled)| {
        let runs = Runs { state, copy, a, sampled };
        runs.planned(to).or_else(|| runs.extra(to))
    };
    let rows: Vec<ReportRow> = pairs().filter_map(row).collect();
    sandbox.step(to, &rows);
    rows.iter().map(|row| row.outcomes.len()).sum()
}

/// When the ordered extra run starts. In a long failure they thin out, like the jumps of the clock.
fn extra_start_us(a: &AssignmentRecord, copy: &DrillCopy, now: i64) -> Option<i64> {
    let order = pace::order_of(a).filter(|order| now < order.until_us)?;
    let failed_us = order.due_us - copy.since_us - a.interval_us as i64;
    let delay_us = if order.need() == ExtraNeed::Outage { failed_us / JUMP_DIVISOR } else { 0 };
    Some(order.due_us + delay_us.max(0)).filter(|start_us| *start_us < order.until_us)
}

/// Makes the rows of one prober from its sample.
struct Runs<'a> {
    state: &'a State,
    copy: &'a DrillCopy,
    a: &'a AssignmentRecord,
    sampled: &'a DrillAssignment,
}

impl Runs<'_> {
    fn outcome(&self, n: u64) -> Option<OutcomeRun> {
        let DrillAssignment { sample, next_n, .. } = self.sampled;
        if chance::decides(self.copy) {
            let fails = chance::fails(self.copy, self.a, assign::schedule(self.a).time_of(n));
            let drawn = sample.iter().find(|run| fails == (run.reason() != Reason::Good));
            return drawn.or(sample.first()).copied();
        }
        let period = sample.len().max(1) as u64;
        sample.get(((n + period - next_n % period) % period) as usize).copied()
    }

    fn detail(&self, n: u64) -> Option<RunDetail> {
        Some(RunDetail {
            n,
            reason: self.outcome(n)?.reason,
            started_at_us: assign::schedule(self.a).time_of(n),
            certificate_expires_s: self.sampled.certificate_expires_s,
            ..RunDetail::default()
        })
    }

    /// A row that has only the look at the run `n`.
    fn row(&self, n: u64) -> Option<ReportRow> {
        let Runs { state, copy, a, .. } = *self;
        let mut row = ReportRow {
            prober: a.prober.clone(),
            assignment: a.id,
            first_n: a.next_n,
            ..ReportRow::default()
        };
        if chance::decides(copy) {
            row.look = chance::look(state, copy, a, &self.detail(n)?).map(Box::new);
        }
        Some(row)
    }

    fn planned(&self, to: i64) -> Option<ReportRow> {
        let ended = self.a.next_n..assign::end_n(self.a, to - self.sampled.duration_us as i64);
        let mut row = self.row(ended.clone().next_back()?)?;
        row.details.push(self.detail(ended.start)?);
        for n in ended {
            let run = self.outcome(n)?;
            if let Some(ping) = self.copy.ping {
                let seed = chance::seed(self.copy, self.a, assign::schedule(self.a).time_of(n));
                let mode = self.sampled.mode();
                row.packets.extend(pings::packets_of(ping, mode, seed, n, run.reason()));
            }
            match row.outcomes.last_mut() {
                Some(last) if OutcomeRun { count: 1, ..*last } == run => last.count += 1,
                Some(_) | None => row.outcomes.push(run),
            }
        }
        row.packets.drain(..row.packets.len().saturating_sub(ROW_ENTRIES_MAX));
        Some(row)
    }

    fn extra(&self, to: i64) -> Option<ReportRow> {
        let start_us = to - self.sampled.duration_us as i64 - 1;
        if start_us < extra_start_us(self.a, self.copy, self.state.now())? {
            return None;
        }
        let n = slots::extra_n(start_us);
        let run = ExtraRun { detail: self.detail(n), slower_than: self.outcome(n)?.slower_than };
        Some(ReportRow { extra_run: Some(Box::new(run)), ..self.row(n)? })
    }
}
