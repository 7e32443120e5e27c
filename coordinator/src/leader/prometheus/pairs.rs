//! Keeps good events and their total in step, where bad events are the difference of the two.
//!
//! A sample of the total whose good events are late or missing would look like an outage.

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::times::MINUTE_US;
use probity_resources::promql::Counter;

use super::answer::Series;
use super::plan::Input;

/// How long the samples of good events are awaited after those of the total.
pub(super) const WAIT_US: i64 = 2 * MINUTE_US;

/// The labels that a bucket shares with the count of its histogram.
fn shared_labels(series: &Series) -> Vec<(String, String)> {
    let shared =
        series.labels.iter().filter(|(name, _)| !["__name__", "le"].contains(&name.as_str()));
    shared.map(|(name, value)| (name.clone(), value.clone())).collect()
}

/// For good events that enter both counters at once: drops the samples after `doubted_from_us` that
/// only one of two such series has.
pub(super) fn match_series(
    inputs: &[Input<Counter>],
    found: &mut [Vec<Series>],
    doubted_from_us: i64,
) {
    let mut tests = Vec::new();
    for (input, series) in inputs.iter().zip(&*found) {
        let Some(selector) = input.stored() else { return };
        if series.is_empty() && input.is_needed {
            return;
        }
        if input.in_bad < 0 {
            tests.push(selector.without("__name__").without("le").test());
        }
    }
    // The times of the total's samples, and of those of the good events.
    let mut times: BTreeMap<_, [BTreeSet<i64>; 2]> = BTreeMap::new();
    for (input, all) in inputs.iter().zip(&*found).filter(|(input, _)| input.in_bad != 0) {
        for series in all.iter().filter(|series| tests.iter().any(|test| test(&series.labels))) {
            let own = series.samples.iter().map(|s| s.at_us).filter(|us| *us > doubted_from_us);
            times.entry(shared_labels(series)).or_default()[usize::from(input.in_bad < 0)]
                .extend(own);
        }
    }
    for (_, all) in inputs.iter().zip(found).filter(|(input, _)| input.in_bad != 0) {
        for series in all.iter_mut() {
            let Some([total, good]) = times.get(&shared_labels(series)) else { continue };
            series.samples.retain(|s| total.contains(&s.at_us) == good.contains(&s.at_us));
        }
        all.retain(|series| !series.samples.is_empty());
    }
}

/// The time of each target's newest sample: in the total, and in the good events.
fn newest(
    inputs: &[Input<Counter>],
    found: &[Vec<Series>],
) -> BTreeMap<(String, String), [i64; 2]> {
    let mut newest: BTreeMap<_, [i64; 2]> = BTreeMap::new();
    for (input, all) in inputs.iter().zip(found) {
        for series in all {
            let own = &mut newest.entry(target(series)).or_default()[usize::from(input.in_bad < 0)];
            *own = series.last_us().max(*own);
        }
    }
    newest
}

fn target(series: &Series) -> (String, String) {
    let (job, instance) = series.target();
    (job.to_owned(), instance.to_owned())
}

/// For separate counters in a partial answer: keeps each target while it has both.
pub(super) fn match_targets(inputs: &[Input<Counter>], found: &mut [Vec<Series>]) {
    let newest = newest(inputs, found);
    for all in found {
        for series in all.iter_mut() {
            let [total_us, good_us] = newest[&target(series)];
            series.samples.retain(|sample| sample.at_us <= total_us.min(good_us));
        }
        all.retain(|series| !series.samples.is_empty());
    }
}

/// For separate counters: when the first sample of good events was due that can still come.
pub(super) fn awaited_us(
    inputs: &[Input<Counter>],
    found: &[Vec<Series>],
    until_us: i64,
) -> Option<i64> {
    let newest = newest(inputs, found);
    let good = inputs.iter().zip(found).filter(|(input, _)| input.in_bad < 0);
    let due_us = |series: &Series| {
        let interval_us = series.samples.windows(2).map(|p| p[1].at_us - p[0].at_us).min()?;
        let [total_us, _] = newest[&target(series)];
        (total_us != series.last_us()).then_some(series.last_us() + interval_us)
    };
    good.flat_map(|(_, all)| all).filter_map(due_us).filter(|us| *us > until_us - WAIT_US).min()
}
