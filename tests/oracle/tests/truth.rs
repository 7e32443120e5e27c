//! What has really happened: the log of all requests, as the targets saw them.

use std::collections::BTreeMap;
use std::ops::Range;

use probity_proto::times::{MINUTE_US, SECOND_US};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::claims::Subject;
use crate::history::{Act, Errors, History, has};

/// The longest timeout of a probe, and a second for the report.
const REPORT_US: i64 = 6 * SECOND_US;

/// Which runs a statement counts as bad.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Measure {
    Failed,
    Slow,
    FailedOrSlow,
    /// The failed runs. Those of `Maintenance` are left out, as if they had not taken place.
    Downtime,
    /// The runs of a failure that began in a maintenance window, until that window ends.
    Maintenance,
}

impl Measure {
    fn includes(self, errors: Errors) -> bool {
        match self {
            Measure::Failed | Measure::Downtime | Measure::Maintenance => errors != Errors::Slow,
            Measure::Slow => errors == Errors::Slow,
            Measure::FailedOrSlow => true,
        }
    }
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Run {
    pub(crate) at_us: i64,
    pub(crate) is_bad: bool,
}

/// The runs of one prober for one target.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Lane<'a> {
    pub(crate) probe: usize,
    pub(crate) target: usize,
    pub(crate) zone: usize,
    pub(crate) interval_us: i64,
    pub(crate) measure: Measure,
    pub(crate) runs: &'a [Run],
    /// Whether its target was taken off the list.
    pub(crate) is_removed: bool,
}

/// Consecutive bad runs of one lane.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Streak {
    pub(crate) first_us: i64,
    pub(crate) last_us: i64,
    /// The next good run, or else the present.
    pub(crate) until_us: i64,
    pub(crate) runs: usize,
}

impl Lane<'_> {
    pub(crate) fn check(&self) -> (usize, usize) {
        (self.probe, self.target)
    }

    pub(crate) fn streaks(&self, now_us: i64) -> Vec<Streak> {
        let mut chunks = self.runs.chunk_by(|a, b| a.is_bad == b.is_bad).peekable();
        let mut all = Vec::new();
        while let Some(runs) = chunks.next() {
            if runs[0].is_bad {
                all.push(Streak {
                    first_us: runs[0].at_us,
                    last_us: runs[runs.len() - 1].at_us,
                    until_us: chunks.peek().map_or(now_us, |good| good[0].at_us),
                    runs: runs.len(),
                });
            }
        }
        all
    }

    /// The runs from `from_us` to `until_us`, both included.
    pub(crate) fn between(&self, from_us: i64, until_us: i64) -> impl Iterator<Item = &Run> {
        self.runs.iter().filter(move |run| (from_us..=until_us).contains(&run.at_us))
    }

    /// The runs of the last interval, and `earlier` runs before them.
    pub(crate) fn latest(&self, now_us: i64, earlier: usize) -> &[Run] {
        let older = self.runs.partition_point(|run| run.at_us <= now_us - self.interval_us);
        &self.runs[older.saturating_sub(earlier)..]
    }

    /// Only the runs that describe the present: those after the last gap, and none if the lane is
    /// silent. By rule R17, a result is recent for three intervals, and for at least a minute.
    pub(crate) fn present(&self, now_us: i64) -> Lane<'_> {
        let age_us_max = (3 * self.interval_us).max(MINUTE_US) + REPORT_US;
        let is_silent = self.runs.last().is_none_or(|run| now_us - run.at_us > age_us_max);
        let gap = self.runs.windows(2).rposition(|two| two[1].at_us - two[0].at_us > age_us_max);
        let first = if is_silent { self.runs.len() } else { gap.map_or(0, |before| before + 1) };
        Lane { runs: &self.runs[first..], ..*self }
    }

    pub(crate) fn has_worked_before(&self, at_us: i64) -> bool {
        self.between(0, at_us).any(|run| !run.is_bad)
    }
}

pub(crate) struct Truth<'a> {
    pub(crate) history: &'a History,
    pub(crate) now_us: i64,
    rng: ChaCha8Rng,
    /// The runs by measure, probe, target and prober, oldest first.
    lanes: BTreeMap<(Measure, usize, usize, usize), Vec<Run>>,
    /// When the pager got a page about a subject.
    pub(crate) pages: Vec<(i64, Subject)>,
}

impl<'a> Truth<'a> {
    pub(crate) fn new(history: &'a History) -> Truth<'a> {
        let rng = ChaCha8Rng::seed_from_u64(!history.seed);
        Truth { history, now_us: 0, rng, lanes: BTreeMap::new(), pages: Vec::new() }
    }

    /// Logs a request, and returns why it fails or is slow.
    pub(crate) fn request(&mut self, probe: usize, target: usize, prober: usize) -> Option<Errors> {
        let (at_us, zone) = (self.now_us, self.history.probers[prober]);
        let runs = self.lanes.get(&(Measure::Failed, probe, target, prober));
        let last_us = runs.and_then(|runs| runs.last()).map(|run| run.at_us);
        let history = self.history;
        let mut current = history.failures.iter().filter(|failure| {
            let is_meant = has(failure.targets, target) && has(failure.zones, zone);
            failure.probe == probe && is_meant && failure.time.contains(&at_us)
        });
        let cause = current.find(|failure| match failure.errors {
            Errors::All | Errors::Silence | Errors::Slow => true,
            Errors::Percent(percent) => self.rng.random_ratio(percent, 100),
            Errors::Once => last_us.is_none_or(|last_us| last_us < failure.time.start),
        });
        let is_planned = cause.is_some_and(|failure| self.is_planned(probe, failure.time.start));
        let errors = cause.map(|failure| failure.errors);
        let mut log = |measure: Measure, is_bad: bool| {
            let runs = self.lanes.entry((measure, probe, target, prober)).or_default();
            runs.push(Run { at_us, is_bad });
        };
        let is_bad = |measure: Measure| errors.is_some_and(|errors| measure.includes(errors));
        for measure in [Measure::Failed, Measure::Slow, Measure::FailedOrSlow] {
            log(measure, is_bad(measure));
        }
        log(Measure::Maintenance, is_planned);
        if !is_planned {
            log(Measure::Downtime, is_bad(Measure::Downtime));
        }
        errors
    }

    /// The maintenance windows that have begun, with their probes. Pauses are not among them.
    pub(crate) fn windows(&self) -> impl Iterator<Item = (usize, Range<i64>)> {
        self.past_acts().filter_map(|(at_us, act)| {
            let Act::StartWindow { probe, length_us } = act else { return None };
            Some((probe, at_us..at_us + length_us))
        })
    }

    /// The pauses that have begun, with their probes.
    pub(crate) fn pauses(&self) -> impl Iterator<Item = (usize, Range<i64>)> {
        self.past_acts().filter_map(|(at_us, act)| {
            let Act::Pause { probe, length_us } = act else { return None };
            Some((probe, at_us..at_us + length_us))
        })
    }

    /// Whether a failure that began at `start_us` is maintenance now.
    pub(crate) fn is_planned(&self, probe: usize, start_us: i64) -> bool {
        self.windows()
            .any(|(of, time)| of == probe && time.contains(&start_us) && self.now_us < time.end)
    }

    pub(crate) fn lanes(&self, subject: Subject, measure: Measure) -> Vec<Lane<'_>> {
        let own = self.lanes.iter().filter(|((of, probe, target, _), _)| {
            *of == measure && has(subject.probes, *probe) && has(subject.targets, *target)
        });
        let lanes = own.map(|(&(_, probe, target, prober), runs)| Lane {
            measure,
            probe,
            target,
            zone: self.history.probers[prober],
            interval_us: self.history.probes[probe].interval_us,
            runs,
            is_removed: self.past_acts().any(|(_, act)| act == Act::RemoveTarget { probe, target }),
        });
        lanes.collect()
    }

    pub(crate) fn past_acts(&self) -> impl Iterator<Item = (i64, Act)> {
        self.history.acts.iter().copied().filter(|(at_us, _)| *at_us <= self.now_us)
    }

    /// Whether requests of a lane could have failed in the last interval.
    pub(crate) fn is_at_risk(&self, lane: &Lane<'_>) -> bool {
        self.history.failures.iter().any(|failure| {
            let is_meant = has(failure.targets, lane.target) && has(failure.zones, lane.zone);
            let time = failure.time.start..failure.time.end + lane.interval_us;
            failure.probe == lane.probe
                && is_meant
                && lane.measure.includes(failure.errors)
                && time.contains(&self.now_us)
        })
    }

    /// Whether a prober is stopped, or has yet to repeat its runs.
    pub(crate) fn is_unsettled(&self) -> bool {
        let is_prober = |act| matches!(act, Act::StopProber { .. } | Act::StartProber { .. });
        self.past_acts().filter(|(_, act)| is_prober(*act)).last().is_some_and(|(at_us, act)| {
            matches!(act, Act::StopProber { .. }) || self.now_us - at_us < 2 * MINUTE_US
        })
    }

    /// For how long a prober or the coordinator was stopped, or a probe was paused.
    pub(crate) fn stopped_us(&self) -> i64 {
        let paused = self.pauses().map(|(_, time)| time.end.min(self.now_us) - time.start);
        self.restart_us() + paused.sum::<i64>()
    }

    fn restart_us(&self) -> i64 {
        let is_stop = |act| matches!(act, Act::StopProber { .. } | Act::StopCoordinator);
        let is_start = |act| matches!(act, Act::StartProber { .. } | Act::StartCoordinator);
        let Some((from_us, _)) = self.past_acts().find(|(_, act)| is_stop(*act)) else { return 0 };
        self.past_acts().find(|(_, act)| is_start(*act)).map_or(self.now_us, |(at, _)| at) - from_us
    }
}
