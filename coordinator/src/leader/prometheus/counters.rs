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

/// For each counter and step, the sum over some of its series. `None`: no series has data.
pub(super) type Counted = Vec<Vec<Option<f64>>>;

/// The growth of several counters.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Growth {
    /// By the places of the groups. Place 0 has all series.
    pub(super) by_group: Vec<Counted>,
    /// The steps in which a series begins, or returns after a gap. If the samples were thinned out,
    /// all samples of these steps can give a better result.
    pub(super) irregular: BTreeSet<usize>,
    /// Each counter with the steps in which it reports the events of a gap.
    pub(super) returns: BTreeSet<(usize, usize)>,
    /// Each counter with the steps of its gaps that are within the lookback of a sample.
    pub(super) paused: BTreeSet<(usize, usize)>,
}

/// How careful the counting is.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Rules {
    /// The answers may lack samples, so no series is known to be new.
    pub(super) skips_first_values: bool,
    /// A series has data only until its next scrape is due. Otherwise it may miss two.
    pub(super) needs_each_scrape: bool,
}

impl Growth {
    /// No data for any series of these counters.
    pub(super) fn empty(counters: &[Vec<Series>], grid: Grid) -> Growth {
        let groups = counters.iter().flatten().map(|series| series.group).max().unwrap_or(0);
        let by_group = vec![vec![vec![None; grid.steps()]; counters.len()]; groups + 1];
        Growth { by_group, ..Growth::default() }
    }

    pub(super) fn add(&mut self, counter: usize, series: &Series, index: usize, events: f64) {
        *self.by_group[0][counter][index].get_or_insert(0.0) += events;
        if series.group != 0 {
            *self.by_group[series.group][counter][index].get_or_insert(0.0) += events;
        }
    }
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
pub(super) fn growth(counters: &[Vec<Series>], grid: Grid, rules: Rules) -> Growth {
    let mut counting = Counting {
        grid,
        targets: BTreeMap::new(),
        events: BTreeMap::new(),
        growth: Growth::empty(counters, grid),
        rules,
    };
    for series in counters.iter().flatten() {
        counting.targets.entry(series.target()).or_default().note_times(series);
    }
    for series in counters.iter().flatten() {
        counting.targets.entry(series.target()).or_default().note_values(series);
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
    rules: Rules,
    targets: BTreeMap<(&'a str, &'a str), Scrapes>,
    /// The growth of all counters without first samples, by the number of the step.
    events: BTreeMap<i64, f64>,
    growth: Growth,
}

impl<'a> Counting<'a> {
    fn later_samples(&mut self, counter: usize, series: &'a Series) {
        let (grid, of_target) = (self.grid, &self.targets[&series.target()]);
        let growth = &mut self.growth;
        if let Some(first) = series.samples.first() {
            let mut until_us = series.samples.get(1).map_or(i64::MAX, |next| next.at_us);
            if self.rules.needs_each_scrape {
                until_us = first.at_us;
            }
            let steps = covered(grid, first.at_us, until_us);
            steps.for_each(|index| growth.add(counter, series, index, 0.0));
        }
        let mut pause = |from_us, until_us| {
            growth.paused.extend(covered(grid, from_us, until_us).map(|index| (counter, index)));
        };
        for pair in series.samples.windows(2).filter(|p| p[1].at_us - p[0].at_us > grid.step_us) {
            pause(pair[0].at_us, pair[1].at_us);
        }
        pause(series.last_us(), i64::MAX);
        let mut gap_before_us = i64::MAX;
        for pair in series.samples.windows(2) {
            let (before, sample) = (pair[0], pair[1]);
            let is_reset = sample.value < before.value || of_target.restarted(before, sample);
            let grown = if is_reset { sample.value } else { sample.value - before.value };
            *self.events.entry(grid.number(sample.at_us)).or_default() += grown;
            let gap_us = sample.at_us - before.at_us;
            let held_us = if self.rules.needs_each_scrape {
                gap_us.min(gap_before_us) - 1
            } else {
                gap_us * 5 / 2
            };
            gap_before_us = gap_us;
            let steps = covered(grid, sample.at_us, sample.at_us + held_us);
            steps.for_each(|index| growth.add(counter, series, index, 0.0));
            let Some(index) = grid.index(sample.at_us) else { continue };
            growth.add(counter, series, index, grown);
            if grid.number(before.at_us) + 1 < index as i64 {
                growth.irregular.insert(index);
                growth.returns.insert((counter, index));
            }
        }
    }

    /// Counts the first value of a series if its target was scraped without it before: the first
    /// error creates the series with code 500. Otherwise the target is new too. The first values of
    /// new targets count if they are small beside the recent traffic, as those of a new pod are.
    fn first_samples(&mut self, counters: &'a [Vec<Series>]) {
        let grid = self.grid;
        let mut of_new_targets: BTreeMap<usize, Vec<(usize, &Series)>> = BTreeMap::new();
        for (counter, found) in counters.iter().enumerate() {
            for series in newcomers(found, grid) {
                let Sample { at_us, value } = series.samples[0];
                let Some(index) = grid.index(at_us) else { continue };
                self.growth.irregular.insert(index);
                if self.rules.skips_first_values || series.is_renamed {
                    continue;
                }
                if self.targets[&series.target()].by_time.contains_key(&at_us) {
                    self.growth.add(counter, series, index, value);
                } else {
                    of_new_targets.entry(index).or_default().push((counter, series));
                }
            }
        }
        for (index, firsts) in of_new_targets {
            let recent_steps = (LOOKBACK_US / grid.step_us).max(1);
            let recent = self.events.range(index as i64 - recent_steps..index as i64);
            let young_max = YOUNG_EVENTS_MIN + 2.0 * recent.map(|(_, sum)| sum).sum::<f64>();
            if firsts.iter().map(|(_, series)| series.samples[0].value).sum::<f64>() <= young_max {
                for (counter, series) in firsts {
                    self.growth.add(counter, series, index, series.samples[0].value);
                }
            }
        }
    }
}

/// The step of a sample, and the later steps that end by `until_us` and within the lookback.
fn covered(grid: Grid, at_us: i64, until_us: i64) -> std::ops::Range<usize> {
    let first = grid.number(at_us);
    let end = grid.number(until_us.min(at_us + LOOKBACK_US) + 1).max(first + 1);
    let within = |number: i64| number.clamp(0, grid.steps() as i64) as usize;
    within(first)..within(end)
}
