//! Makes the cells of an objective and of its groups from what each input counted in each step.

use std::collections::BTreeMap;
use std::fmt::Display;

use probity_proto::v1::Counting;

use super::cells::{Cell, Events};
use super::counters::{Counted, Growth};
use super::grid::Grid;
use super::groups::Group;
use super::plan::Input;

/// The cells of a range, before slices are judged.
#[derive(Debug, Default)]
pub(super) struct Piece {
    pub(super) cells: BTreeMap<Group, Vec<Cell>>,
    /// Why the newest step has no data. Empty if it has some.
    pub(super) missing: String,
}

impl Piece {
    pub(super) fn without_data(grid: Grid, missing: String) -> Piece {
        Piece { cells: [(None, vec![Cell::default(); grid.steps()])].into(), missing }
    }

    /// The cells of the whole objective.
    pub(super) fn whole(&self) -> &[Cell] {
        self.cells.get(&None).map_or(&[], Vec::as_slice)
    }

    /// Replaces the steps from `first` on by those of `part`.
    pub(super) fn overwrite(&mut self, first: usize, part: Piece) {
        let steps = self.whole().len();
        let replaced = first..first + part.whole().len();
        self.cells.values_mut().for_each(|cells| cells[replaced.clone()].fill(Cell::default()));
        for (group, new) in part.cells {
            let cells = self.cells.entry(group).or_insert_with(|| vec![Cell::default(); steps]);
            cells[replaced.clone()].copy_from_slice(&new);
        }
        if replaced.end == steps {
            self.missing = part.missing;
        }
    }

    /// Takes the data from the steps that end at or after `at_us`.
    pub(super) fn cut(&mut self, grid: Grid, at_us: i64) {
        let first = grid.number(at_us).clamp(0, grid.steps() as i64) as usize;
        self.cells.values_mut().for_each(|cells| cells[first..].fill(Cell::default()));
    }
}

/// The counts of the inputs of one range.
pub(super) struct Sums<'a, T> {
    pub(super) inputs: &'a [Input<T>],
    pub(super) growth: &'a Growth,
    pub(super) grid: Grid,
    pub(super) counting: Counting,
    /// Whether good events without series may only be missing from the answer.
    pub(super) doubts_good: bool,
}

impl<T: Display> Sums<'_, T> {
    /// `groups` are in the order of their places.
    pub(super) fn piece(&self, groups: Vec<Group>) -> Piece {
        let cells = groups.into_iter().zip(self.growth.by_group.iter().map(|own| self.cells(own)));
        let newest = self.grid.steps().checked_sub(1);
        let lacking = newest.and_then(|step| self.lacking(&self.growth.by_group[0], step));
        let missing = lacking.map(|(input, why)| self.inputs[input].about(why));
        Piece { cells: cells.collect(), missing: missing.unwrap_or_default() }
    }

    /// Whether the range begins within a gap of one input, and that gap ends in the range.
    pub(super) fn begins_in_gap(&self) -> bool {
        let whole = &self.growth.by_group[0];
        let Some((input, _)) = self.lacking(whole, 0) else { return false };
        whole.iter().any(|steps| steps[0].is_some())
            && self.growth.returns.iter().any(|(counter, _)| *counter == input)
    }

    /// The input for whose lack a step has no data, and what is wrong with it.
    fn lacking(&self, own: &Counted, step: usize) -> Option<(usize, &'static str)> {
        let all = || 0..self.inputs.len();
        if let Some(input) = all().find(|i| own[*i][step].is_some_and(|sum| !sum.is_finite())) {
            return Some((input, "did not return a number"));
        }
        let mut totals = all().filter(|i| self.inputs[*i].in_total > 0);
        // Counted errors do not wait for a total that is late, as they do not in Prometheus.
        let has_errors = self.counting == Counting::Bad && all().any(|i| own[i][step] > Some(0.0));
        let is_late = |i| has_errors && self.growth.paused.contains(&(i, step));
        if totals.clone().all(|i| own[i][step].is_none() && !is_late(i)) {
            return Some((totals.next()?, "returned nothing"));
        }
        // If other groups have good events, the query works, and this group has none.
        let lacks = |&i: &usize| match self.doubts_good && self.inputs[i].in_bad < 0 {
            true => own[i][step].is_none(),
            false => self.inputs[i].is_needed && self.growth.by_group[0][i][step].is_none(),
        };
        Some((all().find(lacks)?, "returned nothing"))
    }

    /// A counter reports the events of its gap after it. So the other counters' events of that gap
    /// move to the same step.
    fn cells(&self, own: &Counted) -> Vec<Cell> {
        let mut cells = vec![Cell::default(); self.grid.steps()];
        let mut gap: Option<Gap> = None;
        for (step, cell) in cells.iter_mut().enumerate() {
            if let Some((input, _)) = self.lacking(own, step) {
                let gap = gap.get_or_insert(Gap { first: step, input });
                gap.input = input;
                continue;
            }
            let mut first = step;
            if let Some(gap) = gap.take() {
                if gap.first > 0 && self.growth.returns.contains(&(gap.input, step)) {
                    first = gap.first;
                } else if self.counting == Counting::GoodApart {
                    // The counters have not counted the same time.
                    continue;
                }
            }
            let mut sum = Events::default();
            for (input, steps) in self.inputs.iter().zip(own) {
                let events: f64 = steps[first..=step].iter().flatten().sum();
                sum.total += f64::from(input.in_total) * events;
                sum.bad += f64::from(input.in_bad) * events;
            }
            *cell = Cell::of_events(sum, self.counting, self.grid.step_us);
        }
        cells
    }
}

/// Steps without data: the first of them, and the input that the last one lacks.
struct Gap {
    first: usize,
    input: usize,
}
