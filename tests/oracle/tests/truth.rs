//! What has really happened: the log of all requests, as the targets saw them.

use std::collections::BTreeMap;

use probity_proto::times::MINUTE_US;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::claims::Subject;
use crate::history::{Act, Errors, History, has};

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

    pub(crate) fn has_worked_before(&self, at_us: i64) -> bool {
        self.between(0, at_us).any(|run| !run.is_bad)
    }
}

pub(crate) struct Truth<'a> {
    pub(crate) history: &'a History,
    pub(crate) now_us: i64,
    rng: ChaCha8Rng,
    /// The runs by probe, target and prober, oldest first.
    lanes: BTreeMap<(usize, usize, usize), Vec<Run>>,
    /// When the pager got a page about a subject.
    pub(crate) pages: Vec<(i64, Subject)>,
}

impl<'a> Truth<'a> {
    pub(crate) fn new(history: &'a History) -> Truth<'a> {
        let rng = ChaCha8Rng::seed_from_u64(!history.seed);
        Truth { history, now_us: 0, rng, lanes: BTreeMap::new(), pages: Vec::new() }
    }

    /// Logs a request, and returns why it fails.
    pub(crate) fn request(&mut self, probe: usize, target: usize, prober: usize) -> Option<Errors> {
        let (at_us, zone) = (self.now_us, self.history.probers[prober]);
        let runs = self.lanes.entry((probe, target, prober)).or_default();
        let mut current = self.history.failures.iter().filter(|failure| {
            let is_meant = has(failure.targets, target) && has(failure.zones, zone);
            failure.probe == probe && is_meant && failure.time.contains(&at_us)
        });
        let cause = current.find(|failure| match failure.errors {
            Errors::All | Errors::Silence => true,
            Errors::Percent(percent) => self.rng.random_ratio(percent, 100),
            Errors::Once => runs.last().is_none_or(|run| run.at_us < failure.time.start),
        });
        runs.push(Run { at_us, is_bad: cause.is_some() });
        cause.map(|failure| failure.errors)
    }

    pub(crate) fn lanes(&self, subject: Subject) -> Vec<Lane<'_>> {
        let own = self.lanes.iter().filter(|((probe, target, _), _)| {
            has(subject.probes, *probe) && has(subject.targets, *target)
        });
        let lanes = own.map(|(&(probe, target, prober), runs)| Lane {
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
            failure.probe == lane.probe && is_meant && time.contains(&self.now_us)
        })
    }

    /// Whether a prober is stopped, or has yet to repeat its runs.
    pub(crate) fn is_unsettled(&self) -> bool {
        let is_prober = |act| matches!(act, Act::StopProber { .. } | Act::StartProber { .. });
        self.past_acts().filter(|(_, act)| is_prober(*act)).last().is_some_and(|(at_us, act)| {
            matches!(act, Act::StopProber { .. }) || self.now_us - at_us < 2 * MINUTE_US
        })
    }

    /// For how long a prober or the coordinator was stopped.
    pub(crate) fn stopped_us(&self) -> i64 {
        let is_stop = |act| matches!(act, Act::StopProber { .. } | Act::StopCoordinator);
        let is_start = |act| matches!(act, Act::StartProber { .. } | Act::StartCoordinator);
        let Some((from_us, _)) = self.past_acts().find(|(_, act)| is_stop(*act)) else { return 0 };
        self.past_acts().find(|(_, act)| is_start(*act)).map_or(self.now_us, |(at, _)| at) - from_us
    }
}
