//! Reads the points of one objective for a range of time.
//!
//! Counters are read as raw samples. For coarse steps, the server thins them out to the last sample
//! of each step, which gives the same sums unless a series was reset. The few steps with a reset or
//! a gap are then read as raw samples. A range that is over a limit is read in smaller pieces.

use std::collections::BTreeSet;
use std::fmt::Display;

use probity_core::slo::feed::COARSE_STEP_US;
use probity_proto::text::{printable, shorten};
use probity_proto::times::{DAY_US, HOUR_US, SECOND_US};
use probity_proto::v1::CountPoint;
use probity_resources::promql::{Counter, Selector};

use super::answer::{Failure, FailureKind, Series};
use super::cells::{self, Cell, Meaning, OFFSET_US};
use super::client::{Client, Purpose};
use super::counters::{self, LOOKBACK_US};
use super::grid::{Grid, ceil, floor};
use super::plan::{self, Input, Objective, Plan};
use crate::tasks::run_blocking;

const COARSE_US: i64 = COARSE_STEP_US as i64;
/// Coarse steps are made from steps of at least this length.
const FINE_US: i64 = 30 * SECOND_US;
/// Limit for the steps of one query. Prometheus refuses more than 11,000.
const STEPS_MAX: i64 = 7_200;
/// The longest range whose raw samples are asked for at once.
const RAW_US_MAX: i64 = 6 * HOUR_US;
/// How far back the earlier samples of a series that appears are searched.
const MEMORY_US: i64 = DAY_US;
/// That search is narrowed to the instances concerned, unless there are more of them.
const INSTANCES_MAX: usize = 32;
/// Limit for the part of a query that a message quotes.
const QUOTED_BYTES_MAX: usize = 200;

/// The points of a range.
#[derive(Debug, Default)]
pub(crate) struct Reading {
    /// One for each step.
    pub(crate) points: Vec<CountPoint>,
    /// Why the newest step has no data. Empty if it has some.
    pub(crate) missing: String,
}

/// Reads a range whose step is that of the objective, or the coarse one. All time slices that the
/// range touches must be over. The error is for people, and has no secrets.
pub(crate) async fn read(
    client: &Client,
    objective: &Objective,
    range: Grid,
    purpose: Purpose,
) -> Result<Reading, String> {
    let (plan, slices) = (objective.plan()?, objective.slices());
    let _turn = client.turn(&objective.namespace, plan.first_source(), purpose).await?;
    let fine_us = range.step_us.min(objective.step_us.max(FINE_US));
    let reader = Reader { client, namespace: &objective.namespace, plan: &plan, fine_us };
    let slice_us = slices.map_or(range.step_us, |slices| slices.length_us);
    let can_thin = range.step_us == COARSE_US && slice_us % COARSE_US == 0 && reader.can_thin();
    let whole = Grid {
        from_us: floor(range.from_us, slice_us),
        until_us: ceil(range.until_us, slice_us),
        step_us: if can_thin { COARSE_US } else { fine_us },
    };
    let Piece { mut cells, missing } = reader.pieces(whole).await.map_err(|f| match f.kind {
        FailureKind::TooLarge => format!("{}; select fewer series, or record their sum", f.text),
        FailureKind::Invalid | FailureKind::Unavailable => f.text,
    })?;
    if let Some(slices) = slices {
        cells::judge(&mut cells, whole.step_us, slices);
    }
    let index = |at_us: i64| ((at_us - whole.from_us) / whole.step_us) as usize;
    let cells = &cells[index(range.from_us)..index(range.until_us)];
    let counts_events = slices.is_none() && !matches!(plan, Plan::Values(..));
    let scale = if counts_events { 1_000.0 } else { 1.0 };
    let merged = cells::merge(cells, whole.step_us, range.step_us);
    Ok(Reading { points: merged.into_iter().map(|cell| cell.point(scale)).collect(), missing })
}

/// Like [`Reading`], before slices are judged.
#[derive(Default)]
struct Piece {
    cells: Vec<Cell>,
    missing: String,
}

struct Reader<'a> {
    client: &'a Client,
    namespace: &'a str,
    plan: &'a Plan,
    /// The step for raw samples.
    fine_us: i64,
}

impl Reader<'_> {
    /// `resets` fails for series that differ only in the name of their metric.
    fn can_thin(&self) -> bool {
        let is_plain = |input: &Input<Counter>| stored(input).and_then(Selector::metric).is_some();
        matches!(self.plan, Plan::Counters(inputs) if inputs.iter().all(is_plain))
    }

    /// Reads a range in pieces, and halves their length whenever one is too large.
    async fn pieces(&self, whole: Grid) -> Result<Piece, Failure> {
        let is_raw = matches!(self.plan, Plan::Counters(_)) && whole.step_us != COARSE_US;
        let mut steps = if is_raw { STEPS_MAX.min(RAW_US_MAX / whole.step_us) } else { STEPS_MAX };
        let mut all = Piece::default();
        while all.cells.len() < whole.steps() {
            let from_us = whole.start(all.cells.len());
            let until_us = whole.until_us.min(from_us + steps * whole.step_us);
            let grid = Grid { from_us, until_us, ..whole };
            let piece = match self.plan {
                Plan::Counters(inputs) if is_raw => self.count(inputs, grid).await.map(|c| c.0),
                Plan::Counters(inputs) => self.count_thinned(inputs, grid).await,
                Plan::Rates(inputs) => self.integrate(inputs, grid).await,
                Plan::Values(input, meaning) => self.evaluate(input, *meaning, grid).await,
            };
            match piece {
                Ok(piece) => {
                    all.cells.extend(piece.cells);
                    all.missing = piece.missing;
                }
                Err(failure) if failure.kind == FailureKind::TooLarge && grid.steps() > 1 => {
                    steps = grid.steps() as i64 / 2;
                }
                Err(failure) => return Err(failure),
            }
        }
        Ok(all)
    }

    async fn over<T>(
        &self,
        of: &Input<T>,
        query: &str,
        grid: Grid,
    ) -> Result<Vec<Series>, Failure> {
        self.client.open(self.namespace, &of.source).await?.over(query, grid).await
    }

    /// Reads the samples of a counter. With coarse steps, it reads the last one of each step.
    async fn samples(&self, input: &Input<Counter>, grid: Grid) -> Result<Vec<Series>, Failure> {
        let found = match &input.what {
            Counter::Computed(expression) => self.over(input, expression, grid).await?,
            Counter::Stored(selector) if grid.step_us == COARSE_US => {
                self.over(input, &thinned(selector, COARSE_US), grid).await?
            }
            Counter::Stored(selector) => {
                let query = format!("{selector}[{}s]", (grid.until_us - grid.from_us) / SECOND_US);
                let server = self.client.open(self.namespace, &input.source).await?;
                server.at(&query, grid.until_us).await?
            }
        };
        Ok(counters::clean(found))
    }

    /// Counts the events of counters. Also returns the ends of the irregular steps.
    async fn count(
        &self,
        inputs: &[Input<Counter>],
        asked: Grid,
    ) -> Result<(Piece, BTreeSet<i64>), Failure> {
        let grid = Grid { from_us: floor(asked.from_us - OFFSET_US, asked.step_us), ..asked };
        let sampled = Grid { from_us: floor(grid.from_us - LOOKBACK_US, grid.step_us), ..grid };
        let mut found = Vec::new();
        for input in inputs {
            found.push(self.samples(input, sampled).await?);
        }
        self.add_earlier(inputs, &mut found, grid, sampled.from_us).await?;
        let growth = run_blocking(move || counters::growth(&found, grid)).await;
        let growth = growth.map_err(|error| error.to_string())?;
        let mut piece = sum(inputs, &growth.by_counter, grid);
        let mut irregular = growth.irregular;
        for (index, pair) in piece.cells.windows(2).enumerate() {
            match (pair[0].covered_us > 0, pair[1].covered_us > 0) {
                (true, false) => irregular.extend([index, index + 1]),
                (false, true) => irregular.extend([index + 1]),
                (true, true) | (false, false) => {}
            }
        }
        piece.cells.drain(..grid.steps() - asked.steps());
        Ok((piece, irregular.into_iter().map(|index| grid.start(index + 1)).collect()))
    }

    /// If a series appears within the range, looks for samples from before `until_us`. The series
    /// may only be back after a gap.
    async fn add_earlier(
        &self,
        inputs: &[Input<Counter>],
        found: &mut [Vec<Series>],
        grid: Grid,
        until_us: i64,
    ) -> Result<(), Failure> {
        let mut instances = BTreeSet::new();
        for series in found.iter() {
            let new = counters::newcomers(series, grid);
            instances.extend(new.map(|series| series.label("instance").to_owned()));
        }
        if instances.is_empty() {
            return Ok(());
        }
        for (input, series) in inputs.iter().zip(found) {
            // No shorter piece makes this query smaller, so it must not stop the reading for good.
            for step_us in [COARSE_US, MEMORY_US] {
                let before = Grid { from_us: until_us - MEMORY_US, until_us, step_us };
                match self.over(input, &earlier(&input.what, &instances, step_us), before).await {
                    Err(failure) if failure.kind == FailureKind::TooLarge => {}
                    samples => {
                        counters::prepend(series, counters::clean(samples?));
                        break;
                    }
                }
            }
        }
        Ok(())
    }

    /// Counts coarse steps from thinned samples, and the irregular ones again from raw samples.
    async fn count_thinned(&self, inputs: &[Input<Counter>], grid: Grid) -> Result<Piece, Failure> {
        let (mut piece, mut irregular) = self.count(inputs, grid).await?;
        for input in inputs {
            // The range reaches back to the last sample of the step before.
            let query =
                format!("count(resets({}[{}s]) > 0)", input.what, 2 * COARSE_US / SECOND_US);
            let resets = self.over(input, &query, grid).await?;
            irregular.extend(resets.iter().flat_map(|series| &series.samples).map(|s| s.at_us));
        }
        let indexes: Vec<usize> = irregular.iter().filter_map(|end| grid.index(*end)).collect();
        let runs: Vec<&[usize]> = indexes.chunk_by(|a, b| a + 1 == *b).collect();
        for run in runs {
            let (first, end) = (run[0], run[0] + run.len());
            let (from_us, until_us) = (grid.start(first), grid.start(end));
            let raw = self.raw_pieces(Grid { from_us, until_us, step_us: self.fine_us }).await?;
            let merged = cells::merge(&raw.cells, self.fine_us, COARSE_US);
            piece.cells.splice(first..end, merged);
        }
        Ok(piece)
    }

    /// `pieces` calls itself through this function, which needs a box and a named type.
    fn raw_pieces(&self, grid: Grid) -> BoxedPiece<'_> {
        Box::pin(self.pieces(grid))
    }

    /// Counts events by multiplying rates with the length of the step.
    async fn integrate(&self, inputs: &[Input<String>], asked: Grid) -> Result<Piece, Failure> {
        let grid = Grid { from_us: floor(asked.from_us - OFFSET_US, asked.step_us), ..asked };
        let seconds = (grid.step_us / SECOND_US) as f64;
        let mut by_input = Vec::new();
        for input in inputs {
            let events = |rates: Vec<f64>| {
                let events = rates.iter().sum::<f64>() * seconds;
                (!rates.is_empty()).then_some(events)
            };
            let rates = by_step(&self.over(input, &input.what, grid).await?, grid);
            by_input.push(rates.into_iter().map(events).collect());
        }
        let mut piece = sum(inputs, &by_input, grid);
        piece.cells.drain(..grid.steps() - asked.steps());
        Ok(piece)
    }

    async fn evaluate(
        &self,
        input: &Input<String>,
        meaning: Meaning,
        grid: Grid,
    ) -> Result<Piece, Failure> {
        let (mut cells, mut why) = (Vec::new(), None);
        for values in by_step(&self.over(input, &input.what, grid).await?, grid) {
            let cell = cells::of_values(&values, meaning, grid.step_us);
            cells.push(cell.as_ref().copied().unwrap_or_default());
            why = cell.err();
        }
        Ok(Piece { cells, missing: why.map(|why| about(input, &why)).unwrap_or_default() })
    }
}

type BoxedPiece<'a> = std::pin::Pin<Box<dyn Future<Output = Result<Piece, Failure>> + Send + 'a>>;

fn stored(input: &Input<Counter>) -> Option<&Selector> {
    match &input.what {
        Counter::Stored(selector) => Some(selector),
        Counter::Computed(_) => None,
    }
}

fn thinned(selector: &Selector, step_us: i64) -> String {
    format!("last_over_time({selector}[{}s])", step_us / SECOND_US)
}

/// Like `thinned`, for any counter, and for at least the series of these instances.
fn earlier(counter: &Counter, instances: &BTreeSet<String>, step_us: i64) -> String {
    match counter {
        Counter::Computed(expression) => {
            format!("last_over_time(({expression})[{}s:1m])", step_us / SECOND_US)
        }
        Counter::Stored(selector) if instances.len() > INSTANCES_MAX => thinned(selector, step_us),
        Counter::Stored(selector) => {
            thinned(&selector.with_any("instance", instances.iter().map(String::as_str)), step_us)
        }
    }
}

/// The values of all series in each step.
fn by_step(found: &[Series], grid: Grid) -> Vec<Vec<f64>> {
    let mut steps = vec![Vec::new(); grid.steps()];
    for sample in found.iter().flat_map(|series| &series.samples) {
        if let Some(index) = grid.index(sample.at_us) {
            steps[index].push(sample.value);
        }
    }
    steps
}

/// Makes cells from the events of each input in each step.
fn sum<T: Display>(inputs: &[Input<T>], counted: &[Vec<Option<f64>>], grid: Grid) -> Piece {
    let events = |step: usize| {
        let is_odd = |input: &usize| counted[*input][step].is_some_and(|sum| !sum.is_finite());
        if let Some(input) = (0..inputs.len()).find(is_odd) {
            return Err((&inputs[input], "did not return a number"));
        }
        plan::events(inputs, |input| counted[input][step]).map_err(|i| (i, "returned nothing"))
    };
    let steps: Vec<_> = (0..grid.steps()).map(|step| events(step).ok()).collect();
    let newest = steps.len().checked_sub(1).and_then(|step| events(step).err());
    let missing = newest.map(|(input, why)| about(input, why)).unwrap_or_default();
    Piece { cells: cells::of_events(&steps, grid), missing }
}

fn about<T: Display>(input: &Input<T>, what: &str) -> String {
    format!("the query {} {what}", shorten(&printable(&input.what.to_string()), QUOTED_BYTES_MAX))
}
