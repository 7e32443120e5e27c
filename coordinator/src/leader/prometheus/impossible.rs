//! Recognises data that cannot be what the queries of a ratio claim, and says what was seen.
//!
//! These are guesses. They can warn, but must never make an event bad.
//!
//! A lasting surplus of good or bad events is counted as it is, so it can hide errors. A total that
//! moves like a gauge gives no data, and other frequent falls count as restarts. A total of all
//! buckets of a histogram counts only `le="+Inf"`. Falls show only in queries that are counted
//! exactly.

use std::collections::BTreeSet;

use probity_proto::text::printable;
use probity_proto::times::{HOUR_US, MINUTE_US, duration};
use probity_proto::v1::indicator_spec::Kind;
use probity_resources::promql::{Counter, Query, over_window};

use super::answer::{Failure, Series};
use super::cells::{Cell, OFFSET_US};
use super::client::Client;
use super::plan::{Input, Objective};
use super::workers;

/// A surplus counts if it lasts for so many steps and minutes. Late samples cause shorter ones.
const SURPLUS_STEPS_MIN: usize = 50;
const SURPLUS_US_MIN: i64 = 8 * MINUTE_US;
/// It must show in each of this many parts of that time.
const PARTS: usize = 5;
/// An idle counter takes turns between two or three values if it comes from several replicas.
const VALUES_MIN: usize = 5;
/// Rarer falls are ordinary restarts, however few events lie between them.
const FALL_EVERY_US_MAX: i64 = 5 * MINUTE_US;
/// The hours in which the start of a batch is searched. One of them begins between two batches.
const BATCH_HOURS: [u32; 5] = [1, 2, 5, 16, 60];

/// More good or bad events than events in all.
#[derive(Debug, PartialEq)]
pub(super) struct Surplus {
    events: f64,
    pub(super) text: String,
}

impl Surplus {
    /// Whether the total has counted most of these events earlier, as it does for a batch of jobs.
    pub(super) async fn may_repay(
        &self,
        client: &Client,
        objective: &Objective,
        at_us: i64,
    ) -> Result<bool, Failure> {
        let Some(Kind::Ratio(ratio)) = &objective.indicator else { return Ok(false) };
        let [(part_source, part), (total_source, total)] = &objective.queries()?[..] else {
            return Ok(false);
        };
        let texts = [total, part].map(|query| query.with_window("{{.window}}"));
        for hours in BATCH_HOURS {
            let rates = over_window([&texts[0], &texts[1]], ratio.counter, &format!("{hours}h"))?;
            let mut events = Vec::new();
            for (source, rate) in [total_source, part_source].into_iter().zip(rates) {
                let found =
                    client.open(&objective.namespace, source).await?.at(&rate, at_us).await?;
                let rates = found.series.iter().flat_map(|series| &series.samples);
                events.push(rates.map(|rate| rate.value).sum::<f64>() * f64::from(hours * 3_600));
            }
            // Bad events that are a difference fall below zero.
            if (events[1] - events[0]).max(-events[1]) < self.events / 2.0 {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// Finds more good or bad events than events in all, for a long stretch in the newest hour of
/// these steps. An outage at their end must not hide it.
pub(super) fn surplus(cells: &[Cell], step_us: i64) -> Option<Surplus> {
    let cells = &cells[cells.len().saturating_sub((HOUR_US / step_us) as usize)..];
    let steps = SURPLUS_STEPS_MIN.max((SURPLUS_US_MIN / step_us) as usize);
    cells
        .windows(steps)
        .rev()
        .step_by(steps / PARTS)
        .find_map(|stretch| throughout(stretch, step_us))
}

fn throughout(cells: &[Cell], step_us: i64) -> Option<Surplus> {
    let length_us = cells.len() as i64 * step_us;
    let whole = Cell::sum(cells);
    let is_good = whole.bad < 0.0;
    let excess = |sum: Cell| if is_good { -sum.bad } else { -sum.good };
    let mut parts = cells.rchunks_exact(cells.len() / PARTS).map(Cell::sum);
    if !parts.all(|part| excess(part) >= 1f64.max((part.good + part.bad) * 1e-5)) {
        return None;
    }
    // Good events that follow their total by a moment are more while the traffic falls.
    let mean = |part: &[Cell]| part.iter().map(|c| c.good + c.bad).sum::<f64>() / part.len() as f64;
    let steps = cells.len() / PARTS;
    let fall = mean(&cells[..steps]) - mean(&cells[cells.len() - steps..]);
    if excess(whole) <= fall * (OFFSET_US / step_us) as f64 {
        return None;
    }
    let total = whole.good + whole.bad;
    let text = format!(
        "{} stays above total: {:.0} of {total:.0} events in {}; let both select the same requests",
        if is_good { "good" } else { "bad" },
        total + excess(whole),
        duration(length_us as u64)
    );
    Some(Surplus { events: excess(whole), text })
}

pub(super) fn summed_buckets(query: &Query) -> Option<String> {
    let selector = query.sums_buckets()?;
    let metric = printable(selector.metric()?);
    Some(format!("the buckets of {metric} are added up, and overlap; select le=\"+Inf\""))
}

/// Finds counters that keep falling, and mends those of several workers.
pub(super) fn falls(inputs: &[Input<Counter>], found: &mut [Vec<Series>]) -> Option<String> {
    if let Some(place) = workers::separate(found) {
        let seen = "takes turns between several counters; let the workers of a target share one";
        return Some(inputs[place].about(seen));
    }
    let mut totals = inputs.iter().zip(&*found).filter(|(input, _)| input.in_total > 0);
    let (input, _) = totals.find(|(_, all)| are_most(all, falls_often))?;
    Some(input.about("keeps falling, as a gauge, several workers or a crashing process do"))
}

/// Whether most series that move are not counters. A process that keeps crashing falls often too,
/// but far and between whole numbers.
pub(super) fn are_gauges(found: &[Series]) -> bool {
    are_most(found, |series| {
        let values = || series.samples.iter().map(|sample| sample.value);
        let is_narrow = values().fold(f64::MAX, f64::min) * 2.0 > values().fold(0.0, f64::max);
        (is_narrow || values().any(|value| value.fract() != 0.0)) && keeps_falling(series)
    })
}

fn changes(series: &Series) -> impl Iterator<Item = f64> {
    series.samples.windows(2).map(|p| p[1].value - p[0].value).filter(|change| *change != 0.0)
}

fn are_most(found: &[Series], test: fn(&Series) -> bool) -> bool {
    let moving = found.iter().filter(|series| changes(series).next().is_some());
    2 * found.iter().filter(|series| test(series)).count() > moving.count()
}

fn falls_often(series: &Series) -> bool {
    let falls = changes(series).filter(|change| *change < 0.0).count() as i64;
    keeps_falling(series) && series.last_us() - series.samples[0].at_us <= falls * FALL_EVERY_US_MAX
}

/// A gauge repeats its value if it is scraped more often than it is set, so only changes count.
fn keeps_falling(series: &Series) -> bool {
    let falls = changes(series).filter(|change| *change < 0.0).count();
    if falls < 3 {
        return false;
    }
    let values: BTreeSet<u64> = series.samples.iter().map(|s| s.value.to_bits()).collect();
    let steps =
        if values.len() < VALUES_MIN { series.samples.len() } else { changes(series).count() };
    falls >= steps / 4
        && changes(series).sum::<f64>() < changes(series).map(f64::abs).sum::<f64>() / 4.0
}
