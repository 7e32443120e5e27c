//! Runs a range of seeds on all cores.

use std::ops::Range;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

use probity_sim::{Bug, Counts, Report};

pub(crate) type Simulation = fn(u64, Option<Bug>) -> Report;

/// The number in an environment variable.
pub(crate) fn number(name: &str) -> Option<u64> {
    Some(std::env::var(name).ok()?.parse().expect(name))
}

/// `count` seeds from `PROBITY_FIRST_SEED`.
pub(crate) fn seeds(count: u64) -> Range<u64> {
    let first = number("PROBITY_FIRST_SEED").unwrap_or(0);
    first..first + count
}

/// Runs seeds until a report is wanted. Returns the summed counts, and that report.
pub(crate) fn run_seeds(
    seeds: Range<u64>,
    run: impl Fn(u64) -> Report + Sync,
    is_wanted: impl Fn(&Report) -> bool + Sync,
) -> (Counts, Option<Report>) {
    let next = AtomicU64::new(seeds.start);
    let all: Mutex<(Counts, Option<Report>)> = Mutex::default();
    let threads = std::thread::available_parallelism().map_or(1, |n| n.get());
    std::thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(|| {
                loop {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if seed >= seeds.end {
                        break;
                    }
                    let report = run(seed);
                    let mut all = all.lock().expect("no panic");
                    all.0.merge(&report.counts);
                    if is_wanted(&report) {
                        next.store(seeds.end, Ordering::Relaxed);
                        all.1.get_or_insert(report);
                    }
                }
            });
        }
    });
    all.into_inner().expect("no panic")
}
