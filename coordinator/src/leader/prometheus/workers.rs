//! Separates the counters of several workers that answer behind one scrape address.
//!
//! Each scrape then shows another worker, and each fall would count that worker's whole past. In
//! the order of their values, the samples of one worker stand together, and their times rise:
//!
//! | Value | 100 | 104 | 110 | 700 | 706 | 708 |
//! |---|---|---|---|---|---|---|
//! | Scrape | 1 | 3 | 6 | 2 | 4 | 5 |
//!
//! The samples of a gauge, or of a process that keeps crashing, have no such order.

use std::collections::BTreeMap;

use super::answer::{Sample, Series};

/// Fewer samples can be in order by chance.
const SAMPLES_MIN: usize = 16;
const SAMPLES_PER_WORKER_MIN: usize = 4;
/// A step that is this many times steeper than the median leads to another worker.
const JUMP: f64 = 50.0;

/// The number of the worker that has answered each scrape, if the series has several.
fn workers_of(series: &Series) -> Option<BTreeMap<i64, usize>> {
    let count = series.samples.len();
    let falls = series.samples.windows(2).filter(|pair| pair[1].value < pair[0].value).count();
    if count < SAMPLES_MIN || falls < 3.max(count / 8) {
        return None;
    }
    let mut sorted = series.samples.clone();
    sorted.sort_by(|a, b| a.value.total_cmp(&b.value));
    let slope = |a: &Sample, b: &Sample| (b.value - a.value) / (b.at_us - a.at_us) as f64;
    let mut slopes: Vec<f64> = sorted.windows(2).map(|pair| slope(&pair[0], &pair[1])).collect();
    slopes.sort_by(f64::total_cmp);
    let slope_max = JUMP * slopes[slopes.len() / 2];
    let workers: Vec<&[Sample]> =
        sorted.chunk_by(|a, b| slope(a, b) > 0.0 && slope(a, b) <= slope_max).collect();
    // Each dip of a single counter begins one more such row, but workers fall again and again.
    if workers.len() * SAMPLES_PER_WORKER_MIN > count || workers.len() > falls {
        return None;
    }
    let numbered = workers.into_iter().enumerate();
    Some(numbered.flat_map(|(number, own)| own.iter().map(move |s| (s.at_us, number))).collect())
}

/// Makes each series of such a target grow by what its workers have counted. Returns the place of
/// the first counter that shows workers.
pub(super) fn separate(counters: &mut [Vec<Series>]) -> Option<usize> {
    let target = |series: &Series| <[&str; 2]>::from(series.target()).map(str::to_owned);
    let mut first = None;
    let mut targets: BTreeMap<_, BTreeMap<i64, usize>> = BTreeMap::new();
    for (place, found) in counters.iter().enumerate() {
        for series in found {
            let Some(workers) = workers_of(series) else { continue };
            first.get_or_insert(place);
            let known = targets.entry(target(series)).or_default();
            if workers.len() > known.len() {
                *known = workers;
            }
        }
    }
    first?;
    for series in counters.iter_mut().flatten() {
        let Some(workers) = targets.get(&target(series)) else { continue };
        let mut last_values = BTreeMap::new();
        let mut sum = series.samples.first().map_or(0.0, |sample| sample.value);
        for sample in &mut series.samples {
            let worker = workers.get(&sample.at_us);
            let before = worker.and_then(|worker| last_values.insert(worker, sample.value));
            sum += before.map_or(0.0, |before| (sample.value - before).max(0.0));
            sample.value = sum;
        }
    }
    first
}
