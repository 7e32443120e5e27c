//! Runs each monitor in each chosen weather, in parallel, and collects the judge's scores.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};

use clap::ValueEnum;
use probity_core::{COMMAND_VERSION, LAST_RELEASE_VERSION};
use probity_proto::v1::Resource;

use super::cluster::Pace;
use super::files::{self, Setup};
use super::log::Log;
use super::score::Score;
use super::script::{Climate, Kind, Weather};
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
    /// The kinds of event. Empty: all.
    pub kinds: Vec<Kind>,
    /// How quiet times are spent.
    pub pace: Pace,
}

impl Period {
    pub(super) fn weather(&self, seed: u64, climate: Climate) -> Weather {
        let kinds = if self.kinds.is_empty() { Kind::value_variants() } else { &self.kinds };
        Weather::new(seed, climate, kinds, self.spells)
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
        let load = |setup: &Setup| Ok((*setup, files::resources(program, *setup)?));
        let loaded: Vec<io::Result<_>> = in_parallel(setups, setups.len(), load);
        Ok(Benchmark { resources: loaded.into_iter().collect::<io::Result<_>>()? })
    }

    pub(super) fn observe(
        &self,
        weather: &Weather,
        setup: Setup,
        monitor: Monitor,
        pace: Pace,
    ) -> Log {
        let run = |version| cluster::run(weather, setup, &self.resources[&setup], version, pace);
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
            let weather = period.weather(seed, climate);
            let log = self.observe(&weather, setup, monitor, period.pace);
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
