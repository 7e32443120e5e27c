//! Takes the copies of a drill through their stages.
//!
//! 1. Baseline: each prober passes one run without a fault.
//! 2. Sample: for each mode, each prober makes a few quick runs with the fault.
//! 3. Compute: the samples show whether and when the rules would page. A gap ends here.
//! 4. Measure: the copy runs at the probe's interval until it pages. A quick drill skips this.
//! 5. Deliver: the receivers get the page, if the drill notifies.
//!
//! For a journey, `journeys` replaces the first two stages, and nothing is measured.

use probity_proto::last_release::sentences;
use probity_proto::reason::Class;
use probity_proto::severity::is_urgent;
use probity_proto::times::SECOND_US;
use probity_proto::v1::drill_copy::Stage;
use probity_proto::v1::drill_doubt::Cause;
use probity_proto::v1::drill_finding::Outcome;
use probity_proto::v1::drill_told::Status;
use probity_proto::v1::*;
use probity_proto::{drill_mode, runner};

use super::assignments::{self, REPORT_US, is_sampled};
use super::journeys::{self, Sample};
use super::paging::Paging;
use super::records::{self, doubt};
use super::sandbox::Sandbox;
use super::{chance, forecast, notices, pings};
use crate::alerting::forecast::forwarding;
use crate::checks::{pace, prober_state};
use crate::pair_prefix;
use crate::state::State;

/// The time in which a prober must hear of a copy.
const LEAD_US: i64 = SECOND_US;
/// The interval of the baseline and of a sample, and the number of their slots.
const SAMPLE_INTERVAL_US: u64 = SECOND_US as u64;
const SAMPLE_SLOTS: u64 = 15;
/// A drill waits for a page that is due within this time. A later one stays computed.
const WAIT_US_MAX: u64 = 10 * 60 * SECOND_US as u64;
/// The time for a page to reach its receivers. A chat takes one message a second.
const DELIVER_US: i64 = 30 * 60 * SECOND_US;
/// The work of evaluating a sandbox once, in counted outcomes.
const STEP_WORK: usize = 10;

/// A drill while a command works on it.
pub(super) struct Turn<'a> {
    pub(super) state: &'a mut State,
    pub(super) drill: DrillRecord,
    pub(super) run: DrillRunRecord,
    /// The work on sandboxes that is left for this command.
    pub(super) work: &'a mut usize,
}

impl Turn<'_> {
    fn interval_us(&self) -> u64 {
        self.state.checks.get(&self.drill.check).map_or(1, |check| check.interval_us.max(1))
    }

    fn delivery(&self) -> DrillDelivery {
        self.drill.options.as_ref().map_or(DrillDelivery::None, DrillOptions::delivery)
    }

    fn is_journey(&self) -> bool {
        self.run.spec.as_ref().is_some_and(|spec| runner::browser(spec.kind.as_ref()).is_some())
    }

    /// Adds the baseline, or a copy that takes a sample.
    pub(super) fn add_copy(&mut self, stage: Stage, finding: u32) {
        if self.is_journey() {
            let mut copy = DrillCopy { finding, ..DrillCopy::default() };
            journeys::order(self.state, (&self.drill, &mut self.run), &mut copy);
            return self.run.copies.push(copy);
        }
        let interval_us = SAMPLE_INTERVAL_US;
        let since_us = self.state.now() + LEAD_US;
        let until_us = since_us + (SAMPLE_SLOTS * interval_us) as i64;
        let timeout_us = self.run.spec.as_ref().map_or(0, |spec| spec.timeout_us as i64);
        let (stage, deadline_us) = (stage as i32, until_us + timeout_us + REPORT_US);
        let mut copy = DrillCopy { finding, stage, since_us, deadline_us, ..DrillCopy::default() };
        let of = (&self.drill, &mut self.run);
        assignments::assign(self.state, of, &mut copy, interval_us, until_us);
        if pings::is_lossy(&copy) {
            assignments::withdraw(self.state, &mut copy);
            pings::assume_sample(&mut copy, self.run.spec.as_ref(), self.drill.usual_us);
        }
        self.run.copies.push(copy);
    }

    /// Advances each copy, and removes those that have an outcome. An error ends the drill.
    pub(super) fn advance(&mut self) -> Result<(), DrillDoubt> {
        for mut copy in std::mem::take(&mut self.run.copies) {
            let outcome = match copy.stage() {
                Stage::Baseline => return self.baseline(copy),
                Stage::Journey if self.drill.findings.is_empty() => return self.find_hosts(copy),
                Stage::Journey => self.fail_host(&mut copy),
                Stage::Sample => self.sample(&mut copy),
                Stage::Compute => self.compute(&mut copy),
                Stage::Measure => self.measure(&mut copy),
                Stage::Deliver => self.delivered(&copy),
            };
            if outcome.is_some() {
                assignments::withdraw(self.state, &mut copy);
                self.drill.findings[copy.finding as usize].outcome = outcome;
                if let Some(spec) = &self.run.spec {
                    pings::accept_gap(self.state, &mut self.drill, &copy, spec);
                }
            } else {
                self.run.copies.push(copy);
            }
        }
        Ok(())
    }

    fn voters(&self) -> impl Iterator<Item = &VoterRecord> {
        self.state.voters.prefix(&pair_prefix(&self.drill.check))
    }

    /// Whether each prober has delivered its sample. An error means that one never will.
    fn has_samples(&self, copy: &DrillCopy) -> Result<bool, DrillDoubt> {
        let is_late = self.state.now() >= copy.deadline_us;
        let mut lacking = copy.assignments.iter().filter(|a| !is_sampled(a));
        let Some(a) = lacking.find(|a| is_late || a.next_n >= assignments::end_n(a)) else {
            return Ok(copy.assignments.iter().all(is_sampled));
        };
        let missed = a.sample.iter().find(|run| run.reason().class() == Class::Missed);
        let (cause, run) = if missed.is_some() || a.next_n < assignments::end_n(a) {
            (Cause::RunsMissing, missed)
        } else if a.mode() == DrillMode::Baseline {
            (Cause::BaselineFailed, a.sample.last())
        } else {
            (Cause::RunsErratic, None)
        };
        Err(DrillDoubt { reason: run.map(|run| run.reason), ..doubt(cause, &a.prober) })
    }

    fn baseline(&mut self, mut copy: DrillCopy) -> Result<(), DrillDoubt> {
        let mut passed = self.has_samples(&copy);
        if passed == Ok(true) {
            assignments::withdraw(self.state, &mut copy);
            // Such a copy never contacts the target, so only a real run shows that it works.
            if self.run.spec.as_ref().is_some_and(drill_mode::changes_target)
                && !self.voters().any(|voter| prober_state::of(voter).is_passing())
            {
                let until_us = copy.deadline_us + self.interval_us().min(WAIT_US_MAX) as i64;
                let is_late = self.state.now() >= until_us;
                passed = if is_late { Err(doubt(Cause::OriginalFails, "")) } else { Ok(false) };
            }
        }
        if passed != Ok(true) {
            self.run.copies.push(copy);
            return passed.map(drop);
        }
        let durations = copy.assignments.iter().map(|a| a.duration_us);
        let real = self.voters().map(|voter| voter.last_duration_us);
        self.drill.usual_us = durations.chain(real).max().unwrap_or_default();
        for index in 0..self.drill.findings.len() {
            if self.drill.findings[index].of_resolver {
                let stage = Stage::Compute as i32;
                self.run.copies.push(DrillCopy {
                    finding: index as u32,
                    stage,
                    ..Default::default()
                });
            } else if self.drill.findings[index].outcome.is_none() {
                self.add_copy(Stage::Sample, index as u32);
            }
        }
        Ok(())
    }

    /// Reads the run of a journey, and orders another one if it is needed.
    fn sample_journey(&mut self, copy: &mut DrillCopy) -> Sample {
        let sample = journeys::sample(self.state, &self.drill, copy);
        match sample {
            Sample::Awaited => {}
            Sample::Again => journeys::order(self.state, (&self.drill, &mut self.run), copy),
            Sample::Taken | Sample::Decided(_) => assignments::withdraw(self.state, copy),
        }
        sample
    }

    fn begin_host(&mut self, finding: u32) {
        if self.drill.findings.get(finding as usize).is_some_and(|next| next.outcome.is_none()) {
            self.add_copy(Stage::Journey, finding);
        }
    }

    fn find_hosts(&mut self, mut baseline: DrillCopy) -> Result<(), DrillDoubt> {
        match self.sample_journey(&mut baseline) {
            Sample::Awaited | Sample::Again => self.run.copies.push(baseline),
            Sample::Decided(Outcome::Unknown(doubt)) => return Err(doubt),
            Sample::Taken | Sample::Decided(_) => {
                journeys::choose_modes(self.state, &mut self.drill, &baseline);
                self.begin_host(0);
            }
        }
        Ok(())
    }

    fn fail_host(&mut self, copy: &mut DrillCopy) -> Option<Outcome> {
        let outcome = match self.sample_journey(copy) {
            Sample::Awaited | Sample::Again => return None,
            Sample::Decided(outcome) => Some(outcome),
            // Real runs are rare, so the newest one counts whatever its age.
            Sample::Taken if self.voters().any(|voter| prober_state::of(voter).is_failing()) => {
                Some(Outcome::Unknown(doubt(Cause::OriginalFails, "")))
            }
            Sample::Taken => {
                journeys::spread_sample(&mut self.drill, copy);
                self.begin_forecast(copy)
            }
        };
        self.begin_host(copy.finding + 1);
        outcome
    }

    fn sample(&mut self, copy: &mut DrillCopy) -> Option<Outcome> {
        let is_unsupported = |run: &OutcomeRun| run.reason() == Reason::Unsupported;
        if let Some(a) = copy.assignments.iter().find(|a| a.sample.iter().any(is_unsupported)) {
            return Some(Outcome::Unsupported(a.message.clone()));
        }
        match self.has_samples(copy) {
            Ok(true) => {}
            Ok(false) => return None,
            Err(doubt) => return Some(Outcome::Unknown(doubt)),
        }
        let is_unseen = |a: &DrillAssignment| {
            a.certificate_expires_s == 0 && a.sample.iter().all(assignments::is_clean)
        };
        if copy.assignments.iter().all(is_unseen) {
            let requests = copy.assignments.iter().find_map(sentences::unnoticing_requests);
            self.drill.findings[copy.finding as usize].requests.extend(requests);
            return Some(Outcome::Gap(DrillGap::Unseen as i32));
        }
        self.begin_forecast(copy)
    }

    fn begin_forecast(&mut self, copy: &mut DrillCopy) -> Option<Outcome> {
        // The copy may have seen a real failure, and not the drill's.
        if self.voters().any(|voter| voter.last_bad_at_us >= copy.since_us) {
            return Some(Outcome::Unknown(doubt(Cause::OriginalFails, "")));
        }
        assignments::withdraw(self.state, copy);
        copy.ping = copy.ping.or_else(|| pings::of_watched(self.state, &self.drill.check));
        let sandbox = Sandbox::new(self.state, &self.drill, copy);
        copy.deadline_us = forecast::deadline_us(&sandbox, copy, self.interval_us());
        copy.set_stage(Stage::Compute);
        sandbox.store(copy);
        self.drill.findings[copy.finding as usize].computed = true;
        self.compute(copy)
    }

    fn note_seen(&mut self, sandbox: &Sandbox, copy: &DrillCopy) {
        let finding = &mut self.drill.findings[copy.finding as usize];
        if finding.seen_us.is_none() && sandbox.has_seen() {
            finding.seen_us = Some((sandbox.0.now() - copy.since_us).max(0) as u64);
        }
    }

    fn paging(&mut self, copy: &DrillCopy) -> Paging<'_> {
        Paging {
            delivery: self.delivery(),
            real: self.state,
            within_us: self.drill.page_within_us,
            questions: &mut self.run.questions,
            finding: &mut self.drill.findings[copy.finding as usize],
        }
    }

    /// Whether the leader has yet to say where an Alertmanager passes an alert on.
    fn awaits_route(&self) -> bool {
        self.run.questions.iter().any(|question| forwarding::is_open(self.state, question))
    }

    fn compute_blindness(&mut self, copy: &mut DrillCopy) -> Option<Outcome> {
        let check = self.drill.check.clone();
        let has_alert = records::rules(self.state, &self.drill).iter().any(|rules| {
            let Some(resource::Spec::Probe(probe)) = &rules.spec else { return true };
            probe.alerts.iter().any(|alert| is_urgent(&alert.severity))
        });
        match self.paging(copy).find_blind_page(&check, has_alert) {
            _ if self.awaits_route() => None,
            Ok(page) => self.deliver(copy, page),
            Err(gap) => Some(Outcome::Gap(gap as i32)),
        }
    }

    fn compute(&mut self, copy: &mut DrillCopy) -> Option<Outcome> {
        if *self.work == 0 || self.awaits_route() {
            return None;
        }
        if self.drill.findings[copy.finding as usize].of_resolver {
            return self.compute_blindness(copy);
        }
        let mut may_have_answer = !self.run.questions.is_empty();
        let mut sandbox = Sandbox::load(copy);
        while *self.work > 0 {
            let known = sandbox.fired().len();
            *self.work = self.work.saturating_sub(STEP_WORK + forecast::jump(&mut sandbox, copy));
            self.note_seen(&sandbox, copy);
            let is_over = sandbox.0.now() >= copy.deadline_us;
            if !std::mem::take(&mut may_have_answer) && !is_over && sandbox.fired().len() == known {
                continue;
            }
            let is_cut = forecast::horizon_us(&sandbox) > (copy.deadline_us - copy.since_us) as u64;
            let found = self.paging(copy).find_page(&sandbox, copy.since_us);
            match found {
                _ if self.awaits_route() => break,
                Err(_) if !is_over => {}
                Err(_) if is_cut => return Some(Outcome::Unknown(doubt(Cause::WindowTooLong, ""))),
                _ if chance::decides(copy) => {
                    copy.trials += 1;
                    if pings::is_lossy(copy) && !sandbox.fired().is_empty() {
                        copy.trials_alerted += 1;
                    }
                    let fired_us = found.iter().map(|page| page.fired_at_us - copy.since_us);
                    copy.trials_fired_us.extend(fired_us.map(i64::unsigned_abs));
                    if copy.trials == chance::TRIALS {
                        return self.after_trials(copy, found);
                    }
                    sandbox = Sandbox::new(self.state, &self.drill, copy);
                }
                Ok(page) => return self.on_computed(copy, page),
                Err(gap) => return Some(Outcome::Gap(gap as i32)),
            }
        }
        sandbox.store(copy);
        None
    }

    /// Judges partial errors. One real try would say less than the trials, so none is measured.
    fn after_trials(
        &mut self,
        copy: &mut DrillCopy,
        last: Result<EpisodeRecord, DrillGap>,
    ) -> Option<Outcome> {
        let finding = &mut self.drill.findings[copy.finding as usize];
        let fired_us = std::mem::take(&mut copy.trials_fired_us);
        let wait_us = finding.told.iter().map(records::wait_us).max().unwrap_or(0);
        finding.fired_us = chance::median_us(&fired_us).or(finding.fired_us);
        let limit_us = self.drill.page_within_us.saturating_sub(wait_us);
        let gap = match last {
            Ok(page) if chance::is_sure(&fired_us, limit_us) => return self.deliver(copy, page),
            // An earlier trial has fired, but too late or for no receiver.
            Err(DrillGap::NoAlert) if fired_us.is_empty() && is_urgent(&finding.severity) => {
                finding.alert.clear();
                DrillGap::NoAlert
            }
            Err(gap) if fired_us.is_empty() => gap,
            Ok(_) | Err(_) => DrillGap::Sometimes,
        };
        Some(Outcome::Gap(gap as i32))
    }

    /// Whether the real check makes extra runs, which a measured copy would lack.
    fn has_extra_runs(&self) -> bool {
        let check = self.state.checks.get(&self.drill.check);
        check.is_some_and(|check| pace::of_check(check).is_some())
    }

    fn on_computed(&mut self, copy: &mut DrillCopy, page: EpisodeRecord) -> Option<Outcome> {
        let fired_us = (page.fired_at_us - copy.since_us).max(0) as u64;
        // The rows of a measured copy have no packets.
        let problem = page.evidence.as_ref().and_then(|evidence| evidence.problem.as_ref());
        if fired_us.max(self.interval_us()) > WAIT_US_MAX
            || matches!(problem, Some(alert_evidence::Problem::Packets(_)))
            || self.is_journey()
            || self.has_extra_runs()
            || self.drill.options.as_ref().is_some_and(|o| o.quick)
        {
            return self.deliver(copy, page);
        }
        // The fault begins at another point of the interval, and of the round of partial errors.
        let interval_us = self.interval_us();
        let wait_us = 2 * fired_us + drill_mode::PARTIAL_ONE_IN * interval_us;
        copy.set_stage(Stage::Measure);
        copy.since_us = self.state.now() + LEAD_US;
        copy.deadline_us = copy.since_us + wait_us as i64 + REPORT_US;
        let (of, until_us) = ((&self.drill, &mut self.run), copy.deadline_us);
        assignments::assign(self.state, of, copy, interval_us, until_us);
        Sandbox::new(self.state, &self.drill, copy).store(copy);
        let finding = &mut self.drill.findings[copy.finding as usize];
        let DrillFinding { mode, zone, accepted, .. } = std::mem::take(finding);
        *finding = DrillFinding { mode, zone, accepted, ..DrillFinding::default() };
        None
    }

    fn measure(&mut self, copy: &mut DrillCopy) -> Option<Outcome> {
        let now = self.state.now();
        if *self.work == 0 || now < copy.evaluate_at_us.min(copy.deadline_us) {
            return None;
        }
        *self.work = self.work.saturating_sub(3 * STEP_WORK);
        let mut sandbox = Sandbox::load(copy);
        sandbox.step(now, &[]);
        self.note_seen(&sandbox, copy);
        match self.paging(copy).find_page(&sandbox, copy.since_us) {
            _ if self.awaits_route() => None,
            Ok(page) => self.deliver(copy, page),
            Err(_) if now < copy.deadline_us => {
                sandbox.store(copy);
                None
            }
            Err(gap) if gap >= DrillGap::NoRoute => Some(Outcome::Gap(gap as i32)),
            Err(_) => Some(Outcome::Unknown(doubt(Cause::PageOverdue, ""))),
        }
    }

    fn deliver(&mut self, copy: &mut DrillCopy, page: EpisodeRecord) -> Option<Outcome> {
        if self.delivery() == DrillDelivery::None {
            return Some(Outcome::Paged(DrillPaged {}));
        }
        if !notices::send(self.state, &mut self.drill, copy.finding, page) {
            return Some(Outcome::Unknown(doubt(Cause::NotDelivered, "")));
        }
        assignments::withdraw(self.state, copy);
        copy.set_stage(Stage::Deliver);
        copy.sandbox.clear();
        copy.deadline_us = self.state.now() + DELIVER_US;
        None
    }

    fn delivered(&self, copy: &DrillCopy) -> Option<Outcome> {
        let notified = &self.drill.findings[copy.finding as usize].told;
        let any = |status| notified.iter().any(|notified| notified.status() == status);
        let lacks_one = any(Status::Broken) || any(Status::Sending);
        if any(Status::Sending) && self.state.now() < copy.deadline_us {
            None
        } else if any(Status::Accepted) && !lacks_one {
            Some(Outcome::Paged(DrillPaged {}))
        } else if any(Status::Sending) || self.delivery() == DrillDelivery::Diverted {
            Some(Outcome::Unknown(doubt(Cause::NotDelivered, "")))
        } else {
            Some(Outcome::Gap(DrillGap::BrokenReceiver as i32))
        }
    }
}
