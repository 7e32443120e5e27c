//! The evidence about one probe or alert in one step, and the line of the report that it leads to.

use std::borrow::Cow;

use probity_proto::bugs::{self, Bug};
use probity_proto::v1::*;
use probity_proto::verdict_line::VerdictLine;

use crate::checks;
use crate::gameday::clocks::Clock;
use crate::gameday::faults::{commands, ramps};
use crate::gameday::measure::sightings::{self, reading_of};
use crate::gameday::measure::{extra_runs, step_runs};
use crate::gameday::readings::metrics::Metric;
use crate::gameday::{clocks, faults, readings};
use crate::state::State;

/// How long a game day keeps waiting after a time limit. An event may have happened in time, while
/// the message about it is still on its way.
pub(super) const MARGIN_US: i64 = 1_000_000;

/// A line of the report, as far as it is known now.
pub(super) struct Line {
    pub(super) measured: Measured,
    /// Whether further evidence can change the line.
    pub(super) is_open: bool,
    /// The index of its step in the plan.
    pub(super) position: usize,
    /// Whether its step ran as planned, and the line does not depend on later steps.
    pub(super) stands_alone: bool,
}

impl Line {
    /// A line about the whole game day.
    pub(super) fn new(kind: MeasuredKind, subject: &str, what: String) -> Line {
        let (kind, subject) = (kind as i32, subject.to_owned());
        let measured = Measured { what, kind, subject, ..Measured::default() };
        Line { measured, is_open: false, position: usize::MAX, stands_alone: false }
    }

    pub(super) fn judged(mut self, ok: bool, text: &str, note: String) -> Line {
        self.measured = Measured { ok, text: text.to_owned(), note, ..self.measured };
        self.with_miss(Miss::Unspecified)
    }

    pub(super) fn with_miss(mut self, miss: Miss) -> Line {
        self.measured.set_miss(miss);
        self
    }

    pub(super) fn expecting(mut self, expectation: VerdictLine) -> Line {
        expectation.store(&mut self.measured);
        self
    }

    pub(super) fn unknown(mut self, why: String) -> Line {
        self.measured.unknown = true;
        self.judged(false, "unknown", why)
    }

    pub(super) fn open_if(self, is_open: bool) -> Line {
        Line { is_open, ..self }
    }
}

pub(super) struct Case<'a> {
    pub(super) state: &'a State,
    pub(super) day: &'a GameDayRecord,
    pub(super) plan: &'a GameDayPlan,
    pub(super) clock: Clock<'a>,
    /// The name of the probe or the alert.
    pub(super) subject: &'a str,
    /// The probe whose runs the subject depends on.
    pub(super) probe: Option<&'a str>,
    /// Whether the expectation is about the probe itself. Only then do extra runs count.
    pub(super) is_about_runs: bool,
    /// Whether the expectation is that the service keeps working, or works again in time.
    pub(super) expects_up: bool,
}

impl Case<'_> {
    pub(super) fn line(&self, kind: MeasuredKind, what: impl Into<String>) -> Line {
        let mut line = Line::new(kind, self.subject, what.into());
        line.measured.step = self.clock.name.to_owned();
        line.stands_alone = self.ran_as_planned();
        line.position = self.clock.entries.start;
        line.measured.interval_us = self.interval_us();
        line
    }

    pub(super) fn verdict_line(&self, expectation: VerdictLine) -> Line {
        self.line(MeasuredKind::Verdict, expectation.what(self.subject)).expecting(expectation)
    }

    /// Whether each fault of the step had an effect, lasted for its time, and was undone.
    fn ran_as_planned(&self) -> bool {
        self.plan.steps[self.clock.entries.clone()].iter().all(|step| {
            let is_whole = |fault: &FaultRecord| {
                fault.state() == FaultState::Undone
                    && (fault.seen_at_us != 0 || faults::is_idle(self.state, step, fault))
                    && !faults::ended_early(fault)
            };
            let mut records = step.faults.iter().map(|f| self.state.faults.get(&f.fault_id));
            // A service that fails under a part of the fault would also fail under all of it.
            (step.shortfalls.is_empty() || self.expects_up)
                && records.all(|record| record.is_some_and(is_whole))
        })
    }

    /// The bad runs and all runs during one entry of the plan.
    pub(super) fn errors_in(&self, entry: usize) -> (u64, u64) {
        let own = self.runs().filter(|runs| runs.step as usize == entry);
        own.fold((0, 0), |(bad, all), runs| (bad + runs.bad, all + runs.bad + runs.good))
    }

    /// The level of a ramp at which the subject turned bad. A verdict takes some runs, so the
    /// failures can have begun at an earlier level.
    pub(super) fn breaking_level(&self) -> Option<String> {
        let turned_us = self.first(Reading::Bad).map(|sighting| sighting.at_us);
        let ordered_us =
            |entry: usize| clocks::ordered_at_us(self.state, &self.plan.steps[entry..=entry]);
        let mut levels =
            self.clock.entries.clone().filter(|entry| self.plan.steps[*entry].level > 0);
        let mostly_bad = |entry: &usize| {
            self.runs().any(|runs| runs.step as usize == *entry && runs.bad > runs.good)
        };
        let by_runs = levels.clone().find(mostly_bad);
        let by_verdict =
            levels.rfind(|entry| ordered_us(*entry).is_some_and(|at| Some(at) < turned_us));
        let entry = by_runs.into_iter().chain(by_verdict).min()?;
        ramps::describe(self.plan, &self.plan.steps[entry])
    }

    /// The interval of the probe, or 0 without one.
    pub(super) fn interval_us(&self) -> u64 {
        let check = |name| checks::records_of_probe(self.state, &self.plan.namespace, name).next();
        self.probe.and_then(check).map_or(0, |check| check.interval_us)
    }

    /// Whether the next step has not begun yet.
    pub(super) fn is_current(&self) -> bool {
        self.clock.until_us == i64::MAX
    }

    fn all_sightings(&self) -> impl DoubleEndedIterator<Item = &Sighting> {
        let all = self.day.evidence.iter().flat_map(|evidence| &evidence.sightings);
        all.filter(|sighting| sighting.subject == self.subject)
    }

    /// Whether something at this log time belongs to the step.
    pub(super) fn covers(&self, log_time_us: i64) -> bool {
        (log_time_us > self.clock.ordered_us || bugs::is_active(Bug::StepsShareEvidence))
            && log_time_us <= self.clock.until_us
    }

    pub(super) fn sightings(&self) -> impl DoubleEndedIterator<Item = &Sighting> {
        self.all_sightings().filter(|sighting| self.covers(sighting.log_time_us))
    }

    pub(super) fn first(&self, reading: Reading) -> Option<&Sighting> {
        self.sightings().find(|sighting| reading_of(sighting) == Some(reading))
    }

    pub(super) fn reading_at(&self, log_time_us: i64) -> Reading {
        sightings::reading_at(self.day, self.subject, log_time_us)
    }

    /// Whether the subject had this reading at any time of the step.
    pub(super) fn was(&self, reading: Reading) -> bool {
        self.reading_at(self.clock.ordered_us) == reading || self.first(reading).is_some()
    }

    /// The sighting with which the step's last outage ended.
    pub(super) fn recovery(&self) -> Option<&Sighting> {
        let since = self.sightings().rev().take_while(|s| reading_of(s) != Some(Reading::Bad));
        let first_good = since.filter(|s| reading_of(s) == Some(Reading::Good)).last();
        first_good.filter(|_| self.was(Reading::Bad))
    }

    pub(super) fn runs(&self) -> impl Iterator<Item = Cow<'_, StepRuns>> + Clone {
        step_runs::of_probe(self.day, self.probe.unwrap_or(""), self.clock.entries.clone())
            .map(|runs| self.counted(runs))
            .chain(self.extra_runs())
    }

    pub(super) fn extra_runs(&self) -> impl Iterator<Item = Cow<'_, StepRuns>> + Clone {
        let probe = if self.is_about_runs { self.subject } else { "" };
        let all = step_runs::extra_of_probe(self.day, probe, self.clock.entries.clone());
        all.map(|runs| self.counted(runs))
    }

    /// A prober inside the fault fails whether or not the service works.
    fn counted<'r>(&self, runs: &'r StepRuns) -> Cow<'r, StepRuns> {
        if self.expects_up { step_runs::outside(runs) } else { Cow::Borrowed(runs) }
    }

    fn extra_pace_us(&self) -> Option<u64> {
        if self.is_about_runs { extra_runs::pace_us(self.day, self.subject) } else { None }
    }

    /// The time between the runs that count.
    pub(super) fn step_us(&self) -> u64 {
        self.extra_pace_us().unwrap_or_else(|| self.interval_us())
    }

    /// Says why the runs during the faults are too few, or returns `None`.
    fn gap(&self, probe: &str) -> Option<String> {
        let (entries, step) = (self.clock.entries.clone(), self.clock.name);
        if self.extra_pace_us().is_none() {
            step_runs::gap(self.state, self.day, probe, entries)
        } else if step_runs::has_extra_runs(self.state, self.day, probe, entries) {
            None
        } else if self.was(Reading::Bad) {
            // A target that is down can ask for a pause, which only the extra runs obey.
            step_runs::gap(self.state, self.day, probe, self.clock.entries.clone())
        } else {
            Some(format!("{probe} lacks most of its extra runs during step {step}"))
        }
    }

    /// Whether the runs of the probe are reported up to this time.
    pub(super) fn is_reported(&self, until_us: i64) -> bool {
        let namespace = &self.plan.namespace;
        self.probe.is_none_or(|probe| readings::is_reported(self.state, namespace, probe, until_us))
            && self.metric().is_none_or(|metric| metric.is_read(until_us))
            && (self.extra_pace_us().is_none()
                || extra_runs::is_reported(self.state, self.day, self.subject, until_us))
    }

    /// The SLO of the subject, if it has no probe.
    fn metric(&self) -> Option<Metric<'_>> {
        Metric::of_subject(self.state, &self.plan.namespace, self.subject)
    }

    /// Says why the lack of an event proves nothing, or returns `None`.
    pub(super) fn doubt(&self) -> Option<String> {
        let name = self.probe.unwrap_or(self.subject).trim_end_matches('/');
        let (from_us, until_us) = (self.clock.ordered_us, self.clock.undone.at_us);
        let mut faults =
            clocks::faults_of(self.state, &self.plan.steps[self.clock.entries.clone()]);
        if let Some(gap) = self.probe.and_then(|probe| self.gap(probe)) {
            Some(gap)
        } else if faults.any(|fault| commands::is_too_short(fault, self.step_us()))
            && !self.was(Reading::Bad)
        {
            Some(format!("step {} was active for less than an interval of {name}", self.clock.name))
        } else if self.was(Reading::Unknown) {
            Some(format!("{name} had no data for a part of step {}", self.clock.name))
        } else if !self.is_reported(self.clock.undone.at_us) {
            let counts = if self.metric().is_some() { "events" } else { "runs" };
            Some(format!("{counts} of {name} during step {} are not reported", self.clock.name))
        } else if self.metric().is_some_and(|metric| !metric.has_counts(from_us, until_us)) {
            Some(format!("{name} counted no event during step {}", self.clock.name))
        } else {
            None
        }
    }

    /// Whether an outage began only after the undo, while each run during the faults was good.
    /// Nothing ties such an outage to the step. A permanent fault has no undo.
    pub(super) fn is_outage_unrelated(&self) -> bool {
        let mut faults =
            clocks::faults_of(self.state, &self.plan.steps[self.clock.entries.clone()]);
        self.first(Reading::Bad).is_some_and(|bad| bad.at_us > self.clock.undone.at_us)
            && self.runs().any(|runs| runs.good > 0)
            && self.runs().all(|runs| runs.bad + runs.slow + runs.missed == 0)
            && faults.all(|fault| fault.spec.iter().all(|s| s.undo() != UndoClass::Permanent))
    }

    /// Whether the runs prove that the step did not disturb the probe.
    pub(super) fn is_undisturbed(&self) -> bool {
        let is_alert = readings::is_alert(self.subject);
        self.probe.is_some()
            && self.runs().all(|runs| runs.bad == 0 && (runs.slow == 0 || !is_alert))
            && !self.was(Reading::Bad)
            && self.doubt().is_none()
    }
}
