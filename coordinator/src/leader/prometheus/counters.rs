//! Turns the samples of counters into their growth in each step, without extrapolation.
//!
//! The growth between two samples of a series belongs to the step of the later one, however long
//! the gap is. A value that falls was reset, and has grown from 0. The hard case is the first
//! sample of a series: its value is either new events, or the whole past of a process that was not
//! scraped under these labels before. `Counting::first_samples` decides.

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::times::MINUTE_US;

use super::answer::{Sample, Series};
use super::grid::Grid;

/// A series has data for at most this long after a sample, as in Prometheus. Callers pass the
/// samples of this time before the range too.
pub(super) const LOOKBACK_US: i64 = 5 * MINUTE_US;
/// New targets may begin with this many events, even if there was no traffic before them.
const YOUNG_EVENTS_MIN: f64 = 10.0;

/// The growth of several counters.
#[derive(Debug, PartialEq)]
pub(super) struct Growth {
    /// For each counter and step, the sum over its series. `None`: no series has data.
    pub(super) by_counter: Vec<Vec<Option<f64>>>,
    /// The steps in which a series returns after a gap, or a first value is not counted. If the
    /// samples were thinned out, all samples of these steps can give a better result.
    pub(super) irregular: BTreeSet<usize>,
}

/// The labels `job` and `instance`. One scrape gives all series of a target the same time.
type Target<'a> = (&'a str, &'a str);

fn target(series: &Series) -> Target<'_> {
    (series.label("job"), series.label("instance"))
}

/// Removes the samples that a counter cannot have, such as NaN.
pub(super) fn clean(mut found: Vec<Series>) -> Vec<Series> {
    for series in &mut found {
        series.samples.retain(|sample| sample.value.is_finite() && sample.value >= 0.0);
    }
    found.retain(|series| !series.samples.is_empty());
    found
}

/// The series whose first sample is within the range.
pub(super) fn newcomers(found: &[Series], grid: Grid) -> impl Iterator<Item = &Series> {
    found
        .iter()
        .filter(move |series| series.samples.first().is_some_and(|s| s.at_us > grid.from_us))
}

/// Puts earlier samples in front of those of the same series.
pub(super) fn prepend(found: &mut [Series], earlier: Vec<Series>) {
    let mut earlier: BTreeMap<_, _> = earlier.into_iter().map(|s| (s.labels, s.samples)).collect();
    for series in found {
        let Some(mut samples) = earlier.remove(&series.labels) else { continue };
        let first_us = series.samples.first().map_or(i64::MAX, |first| first.at_us);
        samples.retain(|sample| sample.at_us < first_us);
        samples.append(&mut series.samples);
        series.samples = samples;
    }
}

/// Counts the counters of one indicator together, because the series of one tell about the targets
/// of another.
pub(super) fn growth(counters: &[Vec<Series>], grid: Grid) -> Growth {
    let mut counting = Counting {
        grid,
        targets: BTreeMap::new(),
        events: BTreeMap::new(),
        growth: Growth {
            by_counter: vec![vec![None; grid.steps()]; counters.len()],
            irregular: BTreeSet::new(),
        },
    };
    for series in counters.iter().flatten() {
        counting.targets.entry(target(series)).or_default().note_times(series);
    }
    for series in counters.iter().flatten() {
        counting.targets.entry(target(series)).or_default().note_values(series);
    }
    for (counter, found) in counters.iter().enumerate() {
        found.iter().for_each(|series| counting.later_samples(counter, series));
    }
    counting.first_samples(counters);
    counting.growth
}

/// What the series of one target tell about it.
#[derive(Default)]
struct Scrapes {
    /// Only the scrapes in which a series continues.
    by_time: BTreeMap<i64, Scrape>,
    /// The times at which a series fell from one scrape to the next.
    resets: BTreeSet<i64>,
}

#[derive(Default)]
struct Scrape {
    /// The time of the scrape before.
    before_us: Option<i64>,
    /// The sums of the values that fell, and of those that did not.
    fallen: f64,
    others: f64,
}

impl Scrapes {
    fn note_times(&mut self, series: &Series) {
        for pair in series.samples.windows(2) {
            let scrape = self.by_time.entry(pair[1].at_us).or_default();
            scrape.before_us = scrape.before_us.max(Some(pair[0].at_us));
        }
    }

    /// A series that returns with a lower value does not say when its target restarted.
    fn note_values(&mut self, series: &Series) {
        for pair in series.samples.windows(2) {
            let (before, sample) = (pair[0], pair[1]);
            let scrape = self.by_time.entry(sample.at_us).or_default();
            if scrape.before_us != Some(before.at_us) {
                continue;
            }
            if sample.value < before.value {
                scrape.fallen += sample.value;
                self.resets.insert(sample.at_us);
            } else {
                scrape.others += sample.value;
            }
        }
    }

    /// Whether a series began again at 0 between two of its samples, although it did not fall.
    /// Either the target restarted while the series was absent. Or it has just restarted, and all
    /// its values are young; an exporter for many processes would still have old ones.
    fn restarted(&self, last: Sample, again: Sample) -> bool {
        let (last_us, again_us) = (last.at_us, again.at_us);
        if self.resets.range(last_us..=again_us).next().is_none() {
            return false;
        }
        let Scrape { before_us, fallen, others } = self.by_time[&again_us];
        let was_absent = before_us > Some(last_us);
        if was_absent && self.resets.range(last_us..again_us).next().is_some() {
            return true;
        }
        // An expression or a recording rule can repeat the last value of a series that has ended.
        let is_young = again.value > last.value && others <= YOUNG_EVENTS_MIN + 4.0 * fallen;
        is_young && self.resets.contains(&again_us)
    }
}

struct Counting<'a> {
    grid: Grid,
    targets: BTreeMap<Target<'a>, Scrapes>,
    /// The growth of all counters without first samples, by the number of the step.
    events: BTreeMap<i64, f64>,
    growth: Growth,
}

impl<'a> Counting<'a> {
    fn later_samples(&mut self, counter: usize, series: &'a Series) {
        let (grid, of_target) = (self.grid, &self.targets[&target(series)]);
        let steps = &mut self.growth.by_counter[counter];
        if let Some(first) = series.samples.first() {
            let next_us = series.samples.get(1).map_or(i64::MAX, |next| next.at_us);
            cover(steps, grid, first.at_us, next_us.min(first.at_us + LOOKBACK_US));
        }
        for pair in series.samples.windows(2) {
            let (before, sample) = (pair[0], pair[1]);
            let is_reset = sample.value < before.value || of_target.restarted(before, sample);
            let grown = if is_reset { sample.value } else { sample.value - before.value };
            *self.events.entry(grid.number(sample.at_us)).or_default() += grown;
            // A series has data until it has missed two scrapes.
            let held_us = ((sample.at_us - before.at_us) * 5 / 2).min(LOOKBACK_US);
            cover(steps, grid, sample.at_us, sample.at_us + held_us);
            let Some(index) = grid.index(sample.at_us) else { continue };
            *steps[index].get_or_insert(0.0) += grown;
            if grid.number(before.at_us) + 1 < index as i64 {
                self.growth.irregular.insert(index);
            }
        }
    }

    /// Counts the first value of a series if its target was scraped without it before: the first
    /// error creates the series with code 500. Otherwise the target is new too. The first values of
    /// new targets count if they are small beside the recent traffic, as those of a new pod are.
    fn first_samples(&mut self, counters: &'a [Vec<Series>]) {
        let grid = self.grid;
        let mut of_new_targets: BTreeMap<usize, Vec<(usize, f64)>> = BTreeMap::new();
        for (counter, found) in counters.iter().enumerate() {
            for series in newcomers(found, grid) {
                let Sample { at_us, value } = series.samples[0];
                let Some(index) = grid.index(at_us) else { continue };
                if self.targets[&target(series)].by_time.contains_key(&at_us) {
                    self.add(counter, index, value);
                } else {
                    of_new_targets.entry(index).or_default().push((counter, value));
                }
            }
        }
        for (index, firsts) in of_new_targets {
            let recent_steps = (LOOKBACK_US / grid.step_us).max(1);
            let recent = self.events.range(index as i64 - recent_steps..index as i64);
            let young_max = YOUNG_EVENTS_MIN + 2.0 * recent.map(|(_, sum)| sum).sum::<f64>();
            if firsts.iter().map(|(_, value)| value).sum::<f64>() <= young_max {
                firsts.into_iter().for_each(|(counter, value)| self.add(counter, index, value));
            } else {
                self.growth.irregular.insert(index);
            }
        }
    }

    fn add(&mut self, counter: usize, index: usize, events: f64) {
        *self.growth.by_counter[counter][index].get_or_insert(0.0) += events;
    }
}

/// Marks the step of a sample as having data, and the later steps that end by `until_us`.
fn cover(steps: &mut [Option<f64>], grid: Grid, at_us: i64, until_us: i64) {
    let first = grid.number(at_us);
    let end = grid.number(until_us + 1).max(first + 1);
    let within = |number: i64| number.clamp(0, grid.steps() as i64) as usize;
    for step in &mut steps[within(first)..within(end)] {
        step.get_or_insert(0.0);
    }
}
