//! Runs each monitor in each chosen weather, in parallel, and collects the judge's scores.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};

use clap::ValueEnum;
use probity_core::{COMMAND_VERSION, LAST_RELEASE_VERSION};
use probity_proto::bugs::{self, Bug};
use probity_proto::v1::Resource;

use super::cluster::Pace;
use super::event::Kind;
use super::files::{Files, Setup};
use super::log::Log;
use super::score::Score;
use super::script::{Climate, Weather};
use super::{cluster, judge, prometheus};

/// A column of the table.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum Monitor {
    /// The core with the rules of the last release
    LastRelease,
    /// The core with its newest rules
    ThisBuild,
    /// A model of Prometheus and Alertmanager
    PrometheusModel,
}

/// What a score is about.
pub type Case = (Setup, Climate, Monitor);

/// The weather to simulate.
#[derive(Debug, Clone)]
pub struct Period {
    /// Each seed is a weather of its own.
    pub seeds: std::ops::Range<u64>,
    /// The length of each weather, in spells of 80 minutes.
    pub spells: usize,
    /// The kinds of event. Empty: all that the fleet can have.
    pub kinds: Vec<Kind>,
    /// Replaces the interval that `add` writes for the sites.
    pub long_interval_us: Option<u64>,
    /// How quiet times are spent.
    pub pace: Pace,
    /// A known bug to switch on in the core.
    pub bug: Option<Bug>,
}

impl Period {
    /// The chosen kinds that can happen in a set-up.
    pub fn kinds_in(&self, setup: Setup) -> Vec<Kind> {
        let kinds = if self.kinds.is_empty() { Kind::value_variants() } else { &self.kinds };
        kinds.iter().copied().filter(|kind| kind.can_happen_in(setup.fleet())).collect()
    }

    pub(super) fn weather(&self, seed: u64, setup: Setup, climate: Climate) -> Weather {
        let mut weather =
            Weather::new(seed, setup.fleet(), climate, &self.kinds_in(setup), self.spells);
        weather.long_interval_us = self.long_interval_us;
        weather
    }
}

/// The resources that `probity add` has written for each set-up.
#[derive(Debug)]
pub struct Benchmark {
    resources: BTreeMap<Setup, Vec<Resource>>,
}

impl Benchmark {
    /// Runs `add` of this program for each set-up, which takes about ten seconds.
    pub fn prepare(program: &Path, setups: &[Setup]) -> io::Result<Benchmark> {
        let written = in_parallel(setups, setups.len(), |setup| Files::write(program, *setup));
        let mut resources = BTreeMap::new();
        for (setup, files) in setups.iter().zip(written) {
            resources.insert(*setup, files?.resources(*setup)?);
        }
        Ok(Benchmark { resources })
    }

    pub(super) fn observe(
        &self,
        weather: &Weather,
        setup: Setup,
        monitor: Monitor,
        period: &Period,
    ) -> Log {
        let run = |version| {
            bugs::set(period.bug);
            let log = cluster::run(weather, &self.resources[&setup], version, period.pace);
            bugs::set(None);
            log
        };
        match monitor {
            Monitor::LastRelease => run(LAST_RELEASE_VERSION),
            Monitor::ThisBuild => run(COMMAND_VERSION),
            Monitor::PrometheusModel => prometheus::run(weather),
        }
    }

    /// Returns the score of each case, summed over the seeds. Its set-up must have been prepared.
    pub fn run(&self, cases: &[Case], period: &Period, threads: usize) -> BTreeMap<Case, Score> {
        let with_seeds = |case: &Case| period.seeds.clone().zip(std::iter::repeat(*case));
        let runs: Vec<(u64, Case)> = cases.iter().flat_map(with_seeds).collect();
        let scores = in_parallel(&runs, threads, |&(seed, (setup, climate, monitor))| {
            let weather = period.weather(seed, setup, climate);
            let log = self.observe(&weather, setup, monitor, period);
            judge::score(seed, &weather, &log, setup.budget_ppm())
        });
        let mut sums: BTreeMap<Case, Score> = BTreeMap::new();
        for ((_, case), score) in runs.into_iter().zip(scores) {
            sums.entry(case).or_default().add(score);
        }
        sums
    }
}

/// Returns the results in the order of `items`.
fn in_parallel<T: Sync, R: Send>(
    items: &[T],
    threads: usize,
    work: impl Fn(&T) -> R + Sync,
) -> Vec<R> {
    let next = AtomicUsize::new(0);
    let take = || {
        let position = next.fetch_add(1, Ordering::Relaxed);
        Some((position, work(items.get(position)?)))
    };
    let results: BTreeMap<usize, R> = std::thread::scope(|scope| {
        let spawn = |_| scope.spawn(|| std::iter::from_fn(&take).collect::<Vec<_>>());
        let workers: Vec<_> = (0..threads.max(1)).map(spawn).collect();
        workers.into_iter().flat_map(|worker| worker.join().expect("a run has panicked")).collect()
    });
    results.into_values().collect()
}
