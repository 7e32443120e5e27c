//! Makes the good and bad amounts of each step from counts or values, judges time slices, and
//! rounds the result to the points of a ledger.

use probity_proto::times::MINUTE_US;
use probity_proto::v1::{Comparison, CountPoint, Counting};

/// How far a surplus reaches in `offset`.
pub(super) const OFFSET_US: i64 = 2 * MINUTE_US;
/// A quotient of two rates can leave the range from 0 to 1 by this much. More is not a ratio.
const RATIO_SLACK: f64 = 0.5;

/// The events, or the microseconds, of one step. The part that is the rest of the total can be
/// negative, because two counters can show one event in different steps.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub(super) struct Cell {
    pub(super) good: f64,
    pub(super) bad: f64,
    pub(super) covered_us: i64,
}

/// The events of one step, as the queries give them. `bad` can be negative, or above `total`.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub(super) struct Events {
    pub(super) total: f64,
    pub(super) bad: f64,
}

/// What a value of a query means.
#[derive(Debug, Clone, Copy)]
pub(super) enum Meaning {
    Ratio { is_failure: bool },
    Limit(Comparison, f64),
}

/// How a time slice is judged.
#[derive(Debug, Clone, Copy)]
pub(super) struct Slices {
    pub(super) length_us: i64,
    /// The ratio that makes a slice good. `None`: a slice is as good as its ratio.
    pub(super) target_ppm: Option<u32>,
}

impl Cell {
    pub(super) fn of_events(events: Events, counting: Counting, covered_us: i64) -> Cell {
        let total = events.total.max(0.0);
        let bad = match counting {
            Counting::Bad => events.bad.max(0.0),
            Counting::GoodWithTotal | Counting::GoodApart => events.bad.min(total),
        };
        Cell { good: total - bad, bad, covered_us }
    }

    pub(super) fn sum(cells: &[Cell]) -> Cell {
        cells.iter().fold(Cell::default(), |sum, cell| Cell {
            good: sum.good + cell.good,
            bad: sum.bad + cell.bad,
            covered_us: sum.covered_us + cell.covered_us,
        })
    }

    fn of_time(covered_us: i64, bad_share: f64) -> Cell {
        let bad = (covered_us as f64 * bad_share).round();
        Cell { good: covered_us as f64 - bad, bad, covered_us }
    }

    /// `scale` is the number of the ledger's units in one of this cell.
    pub(super) fn point(self, scale: f64) -> CountPoint {
        CountPoint {
            good: (self.good * scale).round() as u64,
            bad: (self.bad * scale).round() as u64,
            covered_us: self.covered_us as u64,
            surplus: (-self.good.min(self.bad) * scale).round() as u64,
            bad_minutes: 0,
        }
    }
}

/// Takes each negative amount from the steps around it, the earlier ones first. What they cannot
/// give is dropped. Time slices need this, because each is judged alone.
pub(super) fn offset(cells: &mut [Cell], step_us: i64) {
    let reach = (OFFSET_US / step_us) as usize;
    let parts: [fn(&mut Cell) -> &mut f64; 2] = [|cell| &mut cell.good, |cell| &mut cell.bad];
    for part in parts {
        for index in 0..cells.len() {
            let mut owed = -*part(&mut cells[index]);
            if owed <= 0.0 {
                continue;
            }
            *part(&mut cells[index]) = 0.0;
            let later = index + 1..cells.len().min(index + 1 + reach);
            for other in (index.saturating_sub(reach)..index).rev().chain(later) {
                let taken = part(&mut cells[other]).max(0.0).min(owed);
                *part(&mut cells[other]) -= taken;
                owed -= taken;
            }
        }
    }
}

/// Judges the values that the series of a query have in one step. NaN is the quotient of a service
/// without traffic, and is neither good nor bad. The error says why there is no data.
pub(super) fn of_values(values: &[f64], meaning: Meaning, step_us: i64) -> Result<Cell, String> {
    if values.is_empty() {
        return Err("returned nothing".to_owned());
    }
    let numbers: Vec<f64> = values.iter().copied().filter(|value| !value.is_nan()).collect();
    if numbers.is_empty() {
        return Ok(Cell { covered_us: step_us, ..Cell::default() });
    }
    let bad_share = match meaning {
        Meaning::Ratio { is_failure } => {
            let range = -RATIO_SLACK..=1.0 + RATIO_SLACK;
            if let Some(value) = numbers.iter().find(|value| !range.contains(*value)) {
                return Err(format!("returned {value}, and not a ratio from 0 to 1"));
            }
            let sum: f64 = numbers.iter().map(|value| value.clamp(0.0, 1.0)).sum();
            let mean = sum / numbers.len() as f64;
            if is_failure { mean } else { 1.0 - mean }
        }
        Meaning::Limit(comparison, limit) => {
            let meets = |&value: &f64| match comparison {
                Comparison::Lte => value <= limit,
                Comparison::Lt => value < limit,
                Comparison::Gte => value >= limit,
                Comparison::Gt => value > limit,
            };
            if numbers.iter().all(meets) { 0.0 } else { 1.0 }
        }
    };
    Ok(Cell::of_time(step_us, bad_share))
}

/// Replaces the amounts of whole slices by good and bad time. Time without data stays so.
pub(super) fn judge(cells: &mut [Cell], step_us: i64, slices: Slices) {
    for slice in cells.chunks_mut((slices.length_us / step_us).max(1) as usize) {
        let Cell { good, bad, .. } = Cell::sum(slice);
        let bad_share = match slices.target_ppm {
            _ if bad == 0.0 => 0.0,
            Some(target_ppm) if good * 1e6 >= f64::from(target_ppm) * (good + bad) => 0.0,
            Some(_) => 1.0,
            None => bad / (good + bad),
        };
        slice.iter_mut().for_each(|cell| *cell = Cell::of_time(cell.covered_us, bad_share));
    }
}

/// Adds up the cells of short steps to those of longer steps.
pub(super) fn merge(cells: &[Cell], step_us: i64, longer_us: i64) -> Vec<Cell> {
    cells.chunks((longer_us / step_us).max(1) as usize).map(Cell::sum).collect()
}
