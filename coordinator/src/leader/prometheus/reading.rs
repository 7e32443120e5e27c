//! Reads one objective for a range of time, and makes the counts for its ledger and its groups.

use probity_core::slo::LATE_US_MAX;
use probity_proto::times::{MINUTE_US, SECOND_US};
use probity_proto::v1::*;
use probity_resources::promql::Selector;

use super::answer::{Failure, FailureKind};
use super::cells::{self, Cell, OFFSET_US};
use super::client::{Client, Purpose};
use super::grid::{Grid, ceil, floor};
use super::groups::SharedRoster;
use super::hints::{self, Hints, WINDOW_KEPT_US, WINDOW_S};
use super::pieces::{COARSE_US, Reader, Remarks};
use super::plan::{Objective, Plan};
use super::sums::Piece;
use super::{idle, impossible};

/// Coarse steps are made from steps of at least this length.
const FINE_US: i64 = 30 * SECOND_US;
/// Limit for the selectors of a query that are looked at on their own.
const SELECTORS_MAX: usize = 4;

/// The result of a read.
#[derive(Debug)]
pub(super) struct Reading {
    /// Those of the groups, and then those of the whole objective.
    pub(super) counts: Vec<ObjectiveCounts>,
    pub(super) hints: Hints,
}

/// Counts for a range, without points.
pub(super) fn empty_counts(objective: &Objective, range: Grid) -> ObjectiveCounts {
    ObjectiveCounts {
        namespace: objective.namespace.clone(),
        slo: objective.name.clone(),
        revision: objective.revision,
        from_us: range.from_us,
        step_us: range.step_us as u64,
        ..ObjectiveCounts::default()
    }
}

/// Reads a range whose step is that of the objective, or the coarse one. All time slices that the
/// range touches must be over. The error is for people, and has no secrets.
pub(super) async fn read(
    client: &Client,
    objective: &Objective,
    roster: &SharedRoster,
    range: Grid,
    purpose: Purpose,
    mut hints: Hints,
) -> Result<Reading, String> {
    let mut plan = objective.plan(WINDOW_S)?;
    let _turn = client.turn(&objective.namespace, plan.first_source(), purpose).await?;
    let mut window_s = 0;
    if !matches!(plan, Plan::Counters(_)) {
        window_s = choose_window(client, objective, range, &mut hints).await.map_err(|f| f.text)?;
        plan = objective.plan(window_s.max(WINDOW_S))?;
    }
    let mut reader = Reader {
        client,
        objective,
        roster,
        plan: &plan,
        counting: objective.counting()?,
        fine_us: range.step_us.min(objective.step_us.max(FINE_US)),
        present_us: (purpose == Purpose::Present && range.step_us != COARSE_US)
            .then_some(range.until_us),
        remarks: Remarks::default(),
        seen: std::mem::take(&mut hints.seen),
    };
    let grid = grid_for(&reader, range);
    let mut piece = reader.pieces(grid).await.map_err(|f| match f.kind {
        FailureKind::TooLarge => {
            format!("{}; select fewer series, or set aggregate: true in the DataSource", f.text)
        }
        FailureKind::Invalid | FailureKind::Refused | FailureKind::Unavailable => f.text,
    })?;
    if reader.present_us.is_some() && reader.remarks.partial.is_empty() {
        find_surplus(&mut reader, &piece, grid).await;
        cover_idle_time(&mut reader, &mut piece, grid, &mut hints).await;
    }
    if purpose == Purpose::Present {
        hints.labels.update(client, objective, range.until_us).await;
        reader.remarks.impossible = hints.labels.error.clone().or(reader.remarks.impossible.take());
    }
    let mut shared = empty_counts(objective, range);
    describe(&reader, &piece, grid, &mut shared).await.map_err(|f| f.text)?;
    shared.is_rechecked = hints.labels.error.as_ref() == Some(&shared.impossible);
    // A rate is the mean of its window.
    shared.late_us += (window_s * SECOND_US / 2) as u64;
    hints.open_from_us = Some(reader.remarks.series_end_us.unwrap_or(range.until_us - LATE_US_MAX));
    let mut counts = Vec::new();
    for (labels, cells) in piece.cells.into_iter().rev() {
        let points = points(&reader, cells, grid, range);
        if labels.is_none() {
            let as_events = objective.as_events.clone().map(Box::new);
            counts.push(ObjectiveCounts { points, as_events, ..shared.clone() });
        } else if points.iter().any(|point| point.covered_us > 0) {
            let group = labels.map(|labels| SloGroup { labels });
            counts.push(ObjectiveCounts {
                points,
                group,
                warning: String::new(),
                ..shared.clone()
            });
        }
    }
    hints.seen = reader.seen;
    Ok(Reading { counts, hints })
}

/// Notes a lasting surplus. It changes no count.
async fn find_surplus(reader: &mut Reader<'_>, piece: &Piece, grid: Grid) {
    let seen = piece.cells.values().find_map(|cells| impossible::surplus(cells, grid.step_us));
    let Some(seen) = seen else { return };
    if reader.counting == Counting::GoodWithTotal
        || seen.may_repay(reader.client, reader.objective, grid.until_us).await == Ok(false)
    {
        reader.remarks.impossible.get_or_insert(seen.text);
    }
}

/// Gives the newest steps data without events, if their series are missing for lack of traffic.
async fn cover_idle_time(
    reader: &mut Reader<'_>,
    piece: &mut Piece,
    grid: Grid,
    hints: &mut Hints,
) {
    if reader.remarks.total_end_us >= Some(grid.until_us - LATE_US_MAX) || !hints.has_had_data {
        hints.pause = None;
        return;
    }
    if idle::is_idle(reader.client, reader.objective, grid.until_us, &mut hints.pause).await
        != Ok(true)
    {
        return;
    }
    let whole = piece.cells.entry(None).or_default();
    for cell in whole.iter_mut().rev().take_while(|cell| cell.covered_us == 0) {
        cell.covered_us = grid.step_us;
    }
    reader.remarks.total_end_us = None;
    "the total has no series now, which is taken for a time without traffic"
        .clone_into(&mut reader.remarks.warning);
}

/// The seconds of `{{.window}}`, which must suit the slowest scrapes. 0: no query has a window.
async fn choose_window(
    client: &Client,
    objective: &Objective,
    range: Grid,
    hints: &mut Hints,
) -> Result<i64, Failure> {
    if range.until_us < hints.usual_window_until_us {
        return Ok(WINDOW_S);
    }
    let mut longest = None;
    let mut has_window = false;
    let mut measured: Vec<Selector> = Vec::new();
    // The total comes first. A series of errors in its metric can be too young to show an interval.
    for (source, query) in objective.queries()?.into_iter().rev() {
        if query.has_window() || source.aggregate {
            has_window = true;
            let server = client.open(&objective.namespace, &source).await?;
            for selector in query.selectors().into_iter().rev().take(SELECTORS_MAX) {
                if !measured.iter().any(|total| selector.is_part_of(total)) {
                    longest = longest.max(hints::measure_window(&server, &selector, range).await?);
                    measured.push(selector);
                }
            }
        }
    }
    // A longer window may only be that of a new target, and is measured again.
    if longest == Some(WINDOW_S) {
        hints.usual_window_until_us = range.until_us + WINDOW_KEPT_US;
    }
    Ok(if has_window { longest.unwrap_or(WINDOW_S) } else { 0 })
}

/// Whether the ledger cannot take a surplus, so that nearby steps must offset it.
fn needs_offset(objective: &Objective) -> bool {
    objective.slices().is_some()
}

/// The steps that are read for a range: whole slices, and the time that offsets them.
fn grid_for(reader: &Reader<'_>, range: Grid) -> Grid {
    let slice_us = reader.objective.slices().map_or(range.step_us, |slices| slices.length_us);
    let can_thin = range.step_us == COARSE_US && slice_us % COARSE_US == 0 && reader.can_thin();
    let step_us = if can_thin { COARSE_US } else { reader.fine_us };
    let lead_us = if needs_offset(reader.objective) { floor(2 * OFFSET_US, step_us) } else { 0 };
    Grid {
        from_us: floor(range.from_us, slice_us) - lead_us,
        until_us: ceil(range.until_us, slice_us),
        step_us,
    }
}

/// Makes the points of `range` from the cells of `grid`.
fn points(reader: &Reader<'_>, mut cells: Vec<Cell>, grid: Grid, range: Grid) -> Vec<CountPoint> {
    let index = |at_us: i64| ((at_us - grid.from_us) / grid.step_us) as usize;
    let slices = reader.objective.slices();
    if needs_offset(reader.objective) {
        cells::offset(&mut cells, grid.step_us);
    }
    if let Some(slices) = slices {
        cells::judge(
            &mut cells[index(floor(range.from_us, slices.length_us))..],
            grid.step_us,
            slices,
        );
    }
    let counts_events = slices.is_none() && !matches!(reader.plan, Plan::Values(..));
    let has_minutes = slices.is_some() && range.step_us > MINUTE_US;
    let point = |cells: &[Cell]| {
        let mut point = Cell::sum(cells).point(if counts_events { 1_000.0 } else { 1.0 });
        if has_minutes {
            let is_bad =
                |minute: &i64| cells[(minute * MINUTE_US / grid.step_us) as usize].bad > 0.0;
            point.bad_minutes = (0..range.step_us / MINUTE_US).filter(is_bad).map(|m| 1 << m).sum();
        }
        point
    };
    let cells = &cells[index(range.from_us)..index(range.until_us)];
    cells.chunks((range.step_us / grid.step_us) as usize).map(point).collect()
}

/// Adds what a read has shown about the source and the queries.
async fn describe(
    reader: &Reader<'_>,
    piece: &Piece,
    grid: Grid,
    counts: &mut ObjectiveCounts,
) -> Result<(), Failure> {
    let Reader { client, objective, remarks, .. } = reader;
    counts.set_counting(reader.counting);
    counts.was_miscounted = objective.ask_ratio(|ratio| ratio.was_scaled_apart()) == Some(true);
    counts.partial.clone_from(&remarks.partial);
    counts.warning.clone_from(&remarks.warning);
    let newest = piece.whole().iter().rposition(|cell| cell.covered_us > 0);
    let data_end_us = newest.map(|index| grid.start(index + 1));
    if let Some(end_us) = data_end_us.min(remarks.total_end_us) {
        counts.late_us = (grid.until_us - end_us).max(0) as u64;
    }
    if data_end_us.is_none_or(|end_us| grid.until_us - end_us > LATE_US_MAX) {
        counts.error.clone_from(&piece.missing);
        if newest.is_some() && !counts.error.is_empty() {
            let minutes = LATE_US_MAX / MINUTE_US;
            counts.error +=
                &format!(" for over {minutes} min: its samples are late, or have ended");
        }
    }
    let queries = objective.queries()?;
    if let [_, (_, total)] = &queries[..] {
        let seen = impossible::summed_buckets(total).or(remarks.impossible.clone());
        counts.impossible = seen.unwrap_or_default();
    }
    if let [(_, bad), (_, total)] = &queries[..]
        && !remarks.has_bad_series
        && newest.is_some()
        && remarks.total_end_us.is_some()
    {
        let of_total = total.selectors();
        let is_own = |s: &Selector| of_total.iter().all(|total| total.metric() != s.metric());
        if let Some(metric) = bad.selectors().into_iter().find(is_own) {
            counts.warning =
                format!("{metric} has no series: either nothing has failed, or it is misspelt");
        }
    }
    // A ratio has no value while its errors have no series, and an outage would give it one.
    if let [(source, query)] = &queries[..]
        && reader.present_us.is_some()
        && remarks.total_end_us < Some(grid.until_us)
    {
        let server = client.open(&objective.namespace, source).await?;
        for selector in query.selectors().iter().take(SELECTORS_MAX) {
            let found = server.at(&format!("count({selector})"), grid.until_us).await;
            counts.has_series |= found.is_ok_and(|found| !found.series.is_empty());
        }
    }
    Ok(())
}
