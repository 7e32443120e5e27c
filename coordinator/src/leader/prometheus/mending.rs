//! Mends the samples of counters before they are counted.
//!
//! Two things look like a counter that began at 0, and would count its whole past again: a series
//! that goes on under other labels, and a small dip when a server switches between replicas.

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::times::MINUTE_US;

use super::answer::{Sample, Series};
use super::counters::LOOKBACK_US;

/// A fall is a dip if the series keeps half of its value, and its target this share of all.
const DIP_KEPT: f64 = 0.9;
/// A series that is still below its peak after this time counts from its new level.
const DIP_US_MAX: i64 = 3 * MINUTE_US;
/// If more series of a target end at once, their successors count as those of a new target.
const ENDED_MAX: usize = 2_000;

/// Removes the samples that a counter cannot have, such as NaN. Joins the series whose bucket
/// bounds differ only in their spelling.
pub(super) fn clean(found: Vec<Series>) -> Vec<Series> {
    let mut joined: BTreeMap<_, Vec<Sample>> = BTreeMap::new();
    for Series { mut labels, mut samples, .. } in found {
        samples.retain(|sample| sample.value.is_finite() && sample.value >= 0.0);
        if let Some(bound) = labels.get_mut("le")
            && let Ok(number) = bound.parse::<f64>()
        {
            *bound = number.to_string();
        }
        let known = joined.entry(labels).or_default();
        known.append(&mut samples);
        known.sort_by(|a, b| a.at_us.cmp(&b.at_us).then(b.value.total_cmp(&a.value)));
        known.dedup_by_key(|sample| sample.at_us);
    }
    let series = joined.into_iter().map(|(labels, samples)| Series {
        group: 0,
        is_renamed: false,
        labels,
        samples,
    });
    series.filter(|series| !series.samples.is_empty()).collect()
}

/// Mends the counters of one indicator, target by target.
pub(super) fn mend(counters: &mut [Vec<Series>]) {
    let mut targets: BTreeMap<_, Vec<(usize, &mut Series)>> = BTreeMap::new();
    for (counter, found) in counters.iter_mut().enumerate() {
        for series in found {
            let (job, instance) = series.target();
            targets
                .entry((job.to_owned(), instance.to_owned()))
                .or_default()
                .push((counter, series));
        }
    }
    for all in targets.values_mut() {
        let times = all.iter().flat_map(|(_, series)| &series.samples).map(|sample| sample.at_us);
        let scrapes: BTreeSet<i64> = times.collect();
        continue_renamed(all, &scrapes);
        level_dips(all, &scrapes);
    }
}

/// Gives a new series the last sample of the most similar one that ended in the scrape before.
fn continue_renamed(all: &mut [(usize, &mut Series)], scrapes: &BTreeSet<i64>) {
    let mut ended: BTreeMap<(usize, i64), Vec<usize>> = BTreeMap::new();
    for (place, (counter, series)) in all.iter().enumerate() {
        ended.entry((*counter, series.last_us())).or_default().push(place);
    }
    for place in 0..all.len() {
        let (counter, new) = &all[place];
        let Some(first) = new.samples.first() else { continue };
        let Some(before_us) = scrapes.range(..first.at_us).next_back() else { continue };
        let Some(candidates) = ended.get(&(*counter, *before_us)) else { continue };
        let differences = |old: &&Series| {
            let changed = old.labels.iter().filter(|(name, value)| new.label(name) != *value);
            changed.count()
                + new.labels.keys().filter(|name| !old.labels.contains_key(*name)).count()
        };
        if candidates.len() > ENDED_MAX {
            continue;
        }
        let old = candidates.iter().map(|old| &*all[*old].1).min_by_key(differences);
        if let Some(&last) = old.and_then(|old| old.samples.last())
            && last.value <= first.value
        {
            all[place].1.samples.insert(0, last);
            all[place].1.is_renamed = true;
        }
    }
}

fn level_dips(all: &mut [(usize, &mut Series)], scrapes: &BTreeSet<i64>) {
    let falls = |series: &Series| series.samples.windows(2).any(|p| p[1].value < p[0].value);
    if !all.iter().any(|(_, series)| falls(series)) {
        return;
    }
    // For each scrape, by how much the target is above the least sum that a dip leaves.
    let mut margins: BTreeMap<i64, f64> = BTreeMap::new();
    for pair in all.iter().flat_map(|(_, series)| series.samples.windows(2)) {
        *margins.entry(pair[1].at_us).or_insert(1.0) += pair[1].value - DIP_KEPT * pair[0].value;
    }
    let is_dip = |before: Sample, sample: Sample| {
        2.0 * sample.value >= before.value
            && margins[&sample.at_us] >= 0.0
            && sample.at_us - before.at_us <= LOOKBACK_US
            && scrapes.range(..sample.at_us).next_back() == Some(&before.at_us)
    };
    for (_, series) in all {
        let Some((&mut mut before, later)) = series.samples.split_first_mut() else { continue };
        let mut peak = before;
        let mut raised_by = 0.0;
        for sample in later {
            if sample.value < before.value && !is_dip(before, *sample) {
                raised_by = 0.0;
                peak = *sample;
            } else if before.at_us - peak.at_us > DIP_US_MAX {
                raised_by = peak.value - before.value;
            }
            before = *sample;
            if sample.value + raised_by >= peak.value {
                peak = Sample { value: sample.value + raised_by, ..*sample };
            }
            sample.value = peak.value;
        }
    }
}
