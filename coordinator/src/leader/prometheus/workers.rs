//! Separates the counters of several workers that answer behind one scrape address.
//!
//! Each scrape then shows another worker, and each fall would count that worker's whole past. In
//! the order of their values, the samples of one worker stand together, and their times rise:
//!
//! | Value | 100 | 104 | 110 | 700 | 706 | 708 |
//! |---|---|---|---|---|---|---|
//! | Scrape | 1 | 3 | 6 | 2 | 4 | 5 |
//!
//! The samples of a gauge, or of a process that keeps crashing, have no such order. If a worker
//! counts nothing, as with its good events during an outage, its values are equal.

use std::collections::{BTreeMap, BTreeSet};

use super::answer::{Sample, Series};

/// Fewer samples can be in order by chance.
const SAMPLES_MIN: usize = 16;
const SAMPLES_PER_WORKER_MIN: usize = 4;
/// Smaller values repeat by chance after restarts.
const VALUE_MIN: f64 = 100.0;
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
    if sorted[0].value < VALUE_MIN {
        return None;
    }
    let slope = |a: &Sample, b: &Sample| (b.value - a.value) / (b.at_us - a.at_us) as f64;
    let mut slopes: Vec<f64> = sorted.windows(2).map(|pair| slope(&pair[0], &pair[1])).collect();
    slopes.retain(|slope| *slope > 0.0);
    slopes.sort_by(f64::total_cmp);
    let slope_max = if slopes.len() < 3 { 0.0 } else { JUMP * slopes[slopes.len() / 2] };
    let workers: Vec<&[Sample]> =
        sorted.chunk_by(|a, b| slope(a, b) >= 0.0 && slope(a, b) <= slope_max).collect();
    let evidence = if returns_to_values(series) { count } else { held_values(series).count() };
    // Each dip of a single counter begins one more such row, but workers fall again and again.
    if workers.len() * SAMPLES_PER_WORKER_MIN > evidence || workers.len() > falls {
        return None;
    }
    let numbered = workers.into_iter().enumerate();
    Some(numbered.flat_map(|(number, own)| own.iter().map(move |s| (s.at_us, number))).collect())
}

/// The values of a series without their immediate repeats. A gauge that is set once a minute shows
/// one value in several scrapes, which says nothing about workers.
fn held_values(series: &Series) -> impl Iterator<Item = u64> {
    series.samples.chunk_by(|a, b| a.value == b.value).map(|held| held[0].value.to_bits())
}

/// Whether a third of the held values have been seen before, as those of idle workers have.
fn returns_to_values(series: &Series) -> bool {
    let distinct: BTreeSet<u64> = held_values(series).collect();
    2 * held_values(series).count() >= 3 * distinct.len()
}

/// The lowest and the highest value in each third of a series.
fn thirds(series: &Series) -> Vec<(f64, f64)> {
    let extremes = |part: &[Sample]| {
        part.iter().fold((f64::MAX, 0.0f64), |(low, high), s| (low.min(s.value), high.max(s.value)))
    };
    series.samples.chunks(series.samples.len().div_ceil(3).max(1)).map(extremes).collect()
}

/// A process that crashes in a steady rhythm repeats its values too. But it does not rest on one,
/// its peaks do not keep rising, and an outage takes its good events to a new low.
fn may_be_crashing(witness: &Series, of_target: &[&Series]) -> bool {
    let rests = witness.samples.windows(2).any(|pair| pair[0].value == pair[1].value);
    let rises =
        |series: &&Series| matches!(thirds(series)[..], [a, b, c] if a.1 < b.1 && b.1 < c.1);
    let collapses = matches!(thirds(witness)[..], [a, _, c] if 4.0 * c.0 < a.0);
    collapses || !rests && !of_target.iter().any(rises)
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
            if targets.get(&target(series)).is_some_and(|known| known.len() >= workers.len()) {
                continue;
            }
            let own = counters.iter().flatten().filter(|other| other.target() == series.target());
            if may_be_crashing(series, &own.collect::<Vec<_>>()) {
                continue;
            }
            first.get_or_insert(place);
            targets.insert(target(series), workers);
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
