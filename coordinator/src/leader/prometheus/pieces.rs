//! Reads the cells of one objective for a range of time.
//!
//! Counters are read as raw samples. For coarse steps, the server thins them out to the last sample
//! of each step, which gives the same sums unless a series was reset. The few steps with a reset or
//! a gap are then read as raw samples. A range that is over a limit is read in smaller pieces.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::time::Duration;

use probity_coordinator_node::tasks::run_blocking;
use probity_core::slo::LATE_US_MAX;
use probity_core::slo::feed::COARSE_STEP_US;
use probity_proto::times::{HOUR_US, SECOND_US};
use probity_proto::v1::Counting;
use probity_resources::promql::{Counter, Selector};

use super::answer::{Failure, FailureKind, Found, Series};
use super::cells::{self, Meaning};
use super::client::Client;
use super::counters::{self, Growth, LOOKBACK_US, Rules};
use super::earlier::{self, thinned};
use super::grid::{Grid, floor};
use super::groups::{self, Group, SharedRoster};
use super::hints::SeenSamples;
use super::plan::{Input, Objective, Plan};
use super::sums::{Piece, Sums};
use super::{impossible, mending, pairs};

pub(super) const COARSE_US: i64 = COARSE_STEP_US as i64;
/// Limit for the steps of one query. Prometheus refuses more than 11,000.
const STEPS_MAX: i64 = 7_200;
/// The longest range whose raw samples are asked for at once.
const RAW_US_MAX: i64 = 6 * HOUR_US;
/// How long a read of the present searches for the earlier samples of new series.
const SEARCH_PATIENCE: Duration = Duration::from_secs(22);

/// What the answers of a read have shown besides their counts.
#[derive(Debug, Default)]
pub(super) struct Remarks {
    /// Why an answer was partial.
    pub(super) partial: String,
    /// A sign that a query is wrong.
    pub(super) warning: String,
    pub(super) impossible: Option<String>,
    /// Whether the query for bad events has returned series.
    pub(super) has_bad_series: bool,
    /// In the last piece: the newest sample of the total, and the earliest recent end of a series.
    pub(super) total_end_us: Option<i64>,
    pub(super) series_end_us: Option<i64>,
}

pub(super) struct Reader<'a> {
    pub(super) client: &'a Client,
    pub(super) objective: &'a Objective,
    pub(super) roster: &'a SharedRoster,
    pub(super) plan: &'a Plan,
    pub(super) counting: Counting,
    /// The step for raw samples.
    pub(super) fine_us: i64,
    /// The end of the range, if it is the present. Samples before it can still arrive.
    pub(super) present_us: Option<i64>,
    pub(super) remarks: Remarks,
    pub(super) seen: SeenSamples,
}

impl Reader<'_> {
    /// `resets` fails for series that differ only in the name of their metric. Thinned samples hide
    /// the gaps of one counter, which matter if another one is subtracted from it.
    pub(super) fn can_thin(&self) -> bool {
        let is_plain = |input: &Input<Counter>| input.stored().and_then(Selector::metric).is_some();
        !self.is_apart()
            && matches!(self.plan, Plan::Counters(inputs) if inputs.iter().all(is_plain))
    }

    fn is_apart(&self) -> bool {
        self.counting == Counting::GoodApart
    }

    fn is_partial(&self) -> bool {
        !self.remarks.partial.is_empty()
    }

    /// Reads a range in pieces, and halves their length whenever one is too large.
    pub(super) async fn pieces(&mut self, whole: Grid) -> Result<Piece, Failure> {
        let is_raw = matches!(self.plan, Plan::Counters(_)) && whole.step_us != COARSE_US;
        let mut steps = if is_raw { STEPS_MAX.min(RAW_US_MAX / whole.step_us) } else { STEPS_MAX };
        let mut all = Piece::without_data(whole, String::new());
        let mut done = 0;
        while done < whole.steps() {
            let from_us = whole.start(done);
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
                    all.overwrite(done, piece);
                    done += grid.steps();
                }
                Err(failure) if failure.kind == FailureKind::TooLarge && grid.steps() > 1 => {
                    steps = grid.steps() as i64 / 2;
                }
                Err(failure) => return Err(failure),
            }
        }
        Ok(all)
    }

    async fn over<T>(&self, of: &Input<T>, query: &str, grid: Grid) -> Result<Found, Failure> {
        self.client.open(&self.objective.namespace, &of.source).await?.over(query, grid).await
    }

    async fn at<T>(&self, of: &Input<T>, query: &str, at_us: i64) -> Result<Found, Failure> {
        self.client.open(&self.objective.namespace, &of.source).await?.at(query, at_us).await
    }

    fn take(&mut self, found: Found) -> Vec<Series> {
        if !found.partial.is_empty() {
            self.remarks.partial = found.partial;
        }
        found.series
    }

    /// Takes the answers for all inputs. Unless their series can be paired, it refuses good events
    /// that come from fewer stores than their total.
    fn take_all<T>(
        &mut self,
        inputs: &[Input<T>],
        answers: Vec<Found>,
        grid: Grid,
        can_pair: bool,
    ) -> Result<Vec<Vec<Series>>, Failure> {
        let mut all = Vec::new();
        let is_total_whole = answers[0].partial.is_empty();
        for (place, (input, mut found)) in inputs.iter().zip(answers).enumerate() {
            if input.in_bad != 0 {
                self.seen.check(place, grid, &mut found);
            }
            if input.in_bad < 0 && !found.partial.is_empty() && is_total_whole && !can_pair {
                return Err(format!("good events may be missing: {}", found.partial).into());
            }
            self.remarks.has_bad_series |= input.in_bad > 0 && !found.series.is_empty();
            all.push(self.take(found));
        }
        // Only the total always has series.
        let totals = inputs.iter().zip(&all).filter(|(input, _)| input.in_total > 0);
        self.remarks.total_end_us = totals.flat_map(|(_, all)| all).map(Series::last_us).max();
        Ok(all)
    }

    /// Sorts the series into groups. There are none while an input lacks their labels.
    fn assign<T: Display>(
        &mut self,
        inputs: &[Input<T>],
        found: &mut [Vec<Series>],
        traffic: impl Fn(&Series) -> f64,
    ) -> Vec<Group> {
        let by = &self.objective.group_by;
        let in_use = groups::in_use(by, found);
        for (input, series) in inputs.iter().zip(&*found) {
            let Some(label) = groups::lacking(&in_use, series) else { continue };
            // The only errors can be those of requests without the label.
            if input.in_bad > 0
                && input.in_total == 0
                && found.iter().all(|all| all.iter().any(|s| s.label(label).is_empty()))
            {
                continue;
            }
            self.remarks.warning = input.about(&format!("returns no label {label} to group by"));
            return vec![None];
        }
        if by.is_empty() { vec![None] } else { self.roster.lock().assign(by, found, traffic) }
    }

    /// Reads the samples of a counter. With coarse steps, it reads the last one of each step.
    async fn samples_of(&self, input: &Input<Counter>, grid: Grid) -> Result<Found, Failure> {
        match &input.what {
            Counter::Computed(expression) => self.over(input, expression, grid).await,
            Counter::Stored(selector) if grid.step_us == COARSE_US => {
                self.over(input, &thinned(selector, COARSE_US), grid).await
            }
            Counter::Stored(selector) => {
                let seconds = (grid.until_us - grid.from_us) / SECOND_US;
                self.at(input, &format!("{selector}[{seconds}s]"), grid.until_us).await
            }
        }
    }

    /// Good events are read after their total, so that a scrape between the two adds no bad ones.
    async fn samples(
        &mut self,
        inputs: &[Input<Counter>],
        grid: Grid,
    ) -> Result<Vec<Vec<Series>>, Failure> {
        let queries = inputs.iter().map(|input| self.samples_of(input, grid)).collect();
        let answers = run_all(queries, self.counting != Counting::Bad).await?;
        let can_pair = self.can_pair(inputs);
        let found = self.take_all(inputs, answers, grid, can_pair)?;
        let ends = found.iter().flatten().map(Series::last_us);
        self.remarks.series_end_us = ends.filter(|us| *us > grid.until_us - 2 * LATE_US_MAX).min();
        let clean = move || found.into_iter().map(mending::clean).collect();
        Ok(run_blocking(clean).await.map_err(|error| error.to_string())?)
    }

    fn can_pair(&self, inputs: &[Input<Counter>]) -> bool {
        self.counting == Counting::GoodWithTotal && inputs.iter().all(|i| i.stored().is_some())
    }

    /// Drops the samples of the total whose good events may be missing.
    fn pair(&self, inputs: &[Input<Counter>], found: &mut [Vec<Series>]) {
        match (self.counting, self.is_partial(), self.present_us) {
            (Counting::GoodWithTotal, true, _) => pairs::match_series(inputs, found, 0),
            (Counting::GoodWithTotal, false, Some(present_us)) => {
                pairs::match_series(inputs, found, present_us - LATE_US_MAX);
            }
            (Counting::GoodApart, true, _) => pairs::match_targets(inputs, found),
            (Counting::Bad, ..) | (Counting::GoodWithTotal | Counting::GoodApart, false, _) => {}
        }
    }

    /// Counts the events of counters. Also returns the ends of the irregular steps.
    async fn count(
        &mut self,
        inputs: &[Input<Counter>],
        asked: Grid,
    ) -> Result<(Piece, BTreeSet<i64>), Failure> {
        let mut grid = Grid { from_us: asked.from_us - asked.step_us, ..asked };
        let mut counts = self.count_all(inputs, grid).await?;
        if counts.begins_in_gap {
            let longer = Grid { from_us: asked.from_us - HOUR_US, ..asked };
            match self.count_all(inputs, longer).await {
                Err(failure) if failure.kind == FailureKind::TooLarge => {}
                again => {
                    counts = again?;
                    grid = longer;
                }
            }
        }
        let Counts { mut piece, mut irregular, .. } = counts;
        for (index, pair) in piece.whole().windows(2).enumerate() {
            match (pair[0].covered_us > 0, pair[1].covered_us > 0) {
                (true, false) => irregular.extend([index, index + 1]),
                (false, true) => irregular.extend([index + 1]),
                (true, true) | (false, false) => {}
            }
        }
        for cells in piece.cells.values_mut() {
            cells.drain(..grid.steps() - asked.steps());
        }
        Ok((piece, irregular.into_iter().map(|index| grid.start(index + 1)).collect()))
    }

    async fn count_all(
        &mut self,
        inputs: &[Input<Counter>],
        grid: Grid,
    ) -> Result<Counts, Failure> {
        let sampled = Grid { from_us: floor(grid.from_us - LOOKBACK_US, grid.step_us), ..grid };
        let mut found = self.samples(inputs, sampled).await?;
        if grid.step_us != COARSE_US {
            self.remarks.impossible = impossible::falls(inputs, &mut found);
        }
        let is_gauge = |&i: &usize| inputs[i].in_total > 0 && impossible::are_gauges(&found[i]);
        if let Some(i) = (0..inputs.len()).find(is_gauge) {
            let why = inputs[i]
                .about("keeps falling, so it is not a counter; for a rate, write counter: false");
            self.remarks.impossible = Some(why.clone());
            return Ok(Counts { piece: Piece::without_data(grid, why), ..Counts::default() });
        }
        let knows_past = self.add_earlier(inputs, &mut found, grid, sampled.from_us).await?;
        self.pair(inputs, &mut found);
        let awaited_us = match self.present_us {
            Some(present_us) if self.is_apart() => pairs::awaited_us(inputs, &found, present_us),
            Some(_) | None => None,
        };
        let groups = self.assign(inputs, &mut found, |series| traffic(series, grid));
        let rules = Rules {
            skips_first_values: !knows_past || self.is_partial(),
            needs_each_scrape: self.is_apart(),
        };
        let count = move || {
            if grid.step_us != COARSE_US {
                mending::mend(&mut found);
            }
            counters::growth(&found, grid, rules)
        };
        let growth = run_blocking(count).await.map_err(|error| error.to_string())?;
        let doubts_good = self.is_partial() && !self.can_pair(inputs);
        let sums = Sums { inputs, growth: &growth, grid, counting: self.counting, doubts_good };
        let mut piece = sums.piece(groups);
        if let Some(awaited_us) = awaited_us {
            piece.cut(grid, awaited_us);
        }
        Ok(Counts { piece, begins_in_gap: sums.begins_in_gap(), irregular: growth.irregular })
    }

    /// If a series appears within the range, looks for samples from before `until_us`. The series
    /// may only be back after a gap. Returns whether the server allowed that search.
    async fn add_earlier(
        &mut self,
        inputs: &[Input<Counter>],
        found: &mut [Vec<Series>],
        grid: Grid,
        until_us: i64,
    ) -> Result<bool, Failure> {
        let mut instances = BTreeSet::new();
        for series in found.iter() {
            let new = counters::newcomers(series, grid);
            instances.extend(new.map(|series| series.label("instance").to_owned()));
        }
        if instances.is_empty() {
            return Ok(true);
        }
        let mut searches = Vec::new();
        for input in inputs {
            let server = self.client.open(&self.objective.namespace, &input.source).await?;
            searches.push(earlier::search(server, &input.what, &instances, until_us));
        }
        // An alert must not wait for the search. A partial range is read again later.
        let is_urgent = self.present_us.is_some() && !self.is_apart();
        let patience = if is_urgent { SEARCH_PATIENCE } else { Duration::MAX };
        let all = tokio::time::timeout(patience, run_all(searches, false)).await;
        let all = match all.unwrap_or_else(|_| Err("no response in time".to_owned().into())) {
            // No shorter piece makes the search smaller, so it must not stop the reading for good.
            Err(failure) if failure.kind == FailureKind::TooLarge => return Ok(false),
            Err(failure) if is_urgent => {
                self.remarks.partial =
                    format!("the past of a new series is not known: {}", failure.text);
                return Ok(false);
            }
            all => all?,
        };
        for (series, answers) in found.iter_mut().zip(all) {
            for answer in answers {
                counters::prepend(series, mending::clean(self.take(answer)));
            }
        }
        Ok(true)
    }

    /// Counts coarse steps from thinned samples, and the irregular ones again from raw samples.
    async fn count_thinned(
        &mut self,
        inputs: &[Input<Counter>],
        grid: Grid,
    ) -> Result<Piece, Failure> {
        let (mut piece, mut irregular) = self.count(inputs, grid).await?;
        for input in inputs {
            // The range reaches back to the last sample of the step before.
            let query =
                format!("count(resets({}[{}s]) > 0)", input.what, 2 * COARSE_US / SECOND_US);
            let resets = self.over(input, &query, grid).await?;
            irregular.extend(
                self.take(resets).iter().flat_map(|series| &series.samples).map(|s| s.at_us),
            );
        }
        let indexes: Vec<usize> = irregular.iter().filter_map(|end| grid.index(*end)).collect();
        let runs: Vec<&[usize]> = indexes.chunk_by(|a, b| a + 1 == *b).collect();
        for run in runs {
            let (from_us, until_us) = (grid.start(run[0]), grid.start(run[0] + run.len()));
            let mut raw =
                self.raw_pieces(Grid { from_us, until_us, step_us: self.fine_us }).await?;
            for own in raw.cells.values_mut() {
                *own = cells::merge(own, self.fine_us, COARSE_US);
            }
            piece.overwrite(run[0], raw);
        }
        Ok(piece)
    }

    /// `pieces` calls itself through this function, which needs a box and a named type.
    fn raw_pieces(&mut self, grid: Grid) -> BoxedPiece<'_> {
        Box::pin(self.pieces(grid))
    }

    /// Counts events by multiplying rates with the length of the step.
    async fn integrate(&mut self, inputs: &[Input<String>], grid: Grid) -> Result<Piece, Failure> {
        let queries = inputs.iter().map(|input| self.over(input, &input.what, grid)).collect();
        let answers = run_all(queries, self.counting != Counting::Bad).await?;
        let mut found = self.take_all(inputs, answers, grid, false)?;
        if self.is_apart() && self.is_partial() {
            return Err(format!("good events may be missing: {}", self.remarks.partial).into());
        }
        let groups = self.assign(inputs, &mut found, |series| {
            series.samples.iter().map(|s| s.value.max(0.0)).sum()
        });
        let mut growth = Growth::empty(&found, grid);
        let seconds = (grid.step_us / SECOND_US) as f64;
        for (input, all) in found.iter().enumerate() {
            for series in all {
                for (index, rate) in by_step(series, grid) {
                    growth.add(input, series, index, rate * seconds);
                }
            }
        }
        let doubts_good = self.is_partial();
        let mut piece =
            Sums { inputs, growth: &growth, grid, counting: self.counting, doubts_good }
                .piece(groups);
        if self.is_apart()
            && let Some(present_us) = self.present_us
        {
            // A rate does not show whether its newest samples have arrived.
            piece.cut(grid, present_us - pairs::WAIT_US / 2);
        }
        Ok(piece)
    }

    async fn evaluate(
        &mut self,
        input: &Input<String>,
        meaning: Meaning,
        grid: Grid,
    ) -> Result<Piece, Failure> {
        let inputs = std::slice::from_ref(input);
        let answer = self.over(input, &input.what, grid).await?;
        let mut found = self.take_all(inputs, vec![answer], grid, false)?;
        let numbers =
            |series: &Series| series.samples.iter().filter(|s| !s.value.is_nan()).count() as f64;
        let groups = self.assign(inputs, &mut found, numbers);
        let mut piece = Piece::default();
        for (place, group) in groups.into_iter().enumerate() {
            let mut steps = vec![Vec::new(); grid.steps()];
            for series in found[0].iter().filter(|series| place == 0 || series.group == place) {
                by_step(series, grid).for_each(|(index, value)| steps[index].push(value));
            }
            let own: Vec<_> = steps
                .iter()
                .map(|values| cells::of_values(values, meaning, grid.step_us))
                .collect();
            if place == 0
                && let Some(Err(why)) = own.last()
            {
                piece.missing = input.about(why);
            }
            piece.cells.insert(group, own.into_iter().map(Result::unwrap_or_default).collect());
        }
        Ok(piece)
    }
}

#[derive(Default)]
struct Counts {
    piece: Piece,
    irregular: BTreeSet<usize>,
    begins_in_gap: bool,
}

type BoxedPiece<'a> = std::pin::Pin<Box<dyn Future<Output = Result<Piece, Failure>> + Send + 'a>>;

/// Roughly the events of a counter's series in a range. Its first value may be its past.
fn traffic(series: &Series, grid: Grid) -> f64 {
    let is_new = series.samples.first().is_some_and(|s| s.at_us > grid.from_us && s.value > 0.0);
    let pairs = series.samples.windows(2).filter(|pair| pair[1].at_us > grid.from_us);
    let grown = pairs.map(|pair| (pair[1].value - pair[0].value).abs().min(pair[1].value));
    grown.sum::<f64>() + f64::from(is_new)
}

/// Runs queries two at a time, so that a slow source delays an alert less. With `in_order`, each
/// waits for the one before.
async fn run_all<T>(
    queries: Vec<impl Future<Output = Result<T, Failure>>>,
    in_order: bool,
) -> Result<Vec<T>, Failure> {
    let mut answers = Vec::new();
    let mut queries = queries.into_iter();
    while let Some(first) = queries.next() {
        if !in_order && let Some(second) = queries.next() {
            answers.extend(<[T; 2]>::from(tokio::try_join!(first, second)?));
        } else {
            answers.push(first.await?);
        }
    }
    Ok(answers)
}

/// The values of a series, each with the index of its step.
fn by_step(series: &Series, grid: Grid) -> impl Iterator<Item = (usize, f64)> {
    series.samples.iter().filter_map(move |sample| Some((grid.index(sample.at_us)?, sample.value)))
}
