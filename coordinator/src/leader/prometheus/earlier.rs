//! Searches the last day for samples of a series that has appeared. It may be back after a gap.
//!
//! If the search exceeds the server's limits, the first value of the series is not counted. Any
//! other failure makes the answer partial.

use std::collections::BTreeSet;
use std::sync::Arc;

use probity_core::slo::feed::COARSE_STEP_US;
use probity_proto::times::{DAY_US, HOUR_US, SECOND_US};
use probity_resources::promql::{Counter, Selector};

use super::answer::{Failure, FailureKind, Found};
use super::grid::{Grid, floor};
use super::server::Server;

/// How far back the earlier samples of a series that appears are searched.
const MEMORY_US: i64 = DAY_US;
/// If that search is over a limit, it is made in parts of this length.
const MEMORY_PART_US: i64 = 3 * HOUR_US;
/// That search is narrowed to the instances concerned, unless there are more of them.
const INSTANCES_MAX: usize = 32;

/// Returns thinned samples from before `until_us`. The newest answer comes first.
pub(super) async fn search(
    server: Arc<Server>,
    counter: &Counter,
    instances: &BTreeSet<String>,
    until_us: i64,
) -> Result<Vec<Found>, Failure> {
    let step_us = COARSE_STEP_US as i64;
    // Query frontends move a range that is not aligned to its step.
    let aligned_us = floor(until_us - 1, step_us);
    let day = Grid { from_us: aligned_us - MEMORY_US, until_us: aligned_us, step_us };
    let [of_rest, of_day, of_part] =
        [until_us - aligned_us, step_us, MEMORY_PART_US].map(|us| earlier(counter, instances, us));
    match tokio::try_join!(server.at(&of_rest, until_us), server.over(&of_day, day)) {
        Err(failure) if failure.kind == FailureKind::TooLarge => {}
        both => return both.map(|(rest, day)| vec![rest, day]),
    }
    let mut parts = Vec::new();
    for back_us in (0..MEMORY_US).step_by(MEMORY_PART_US as usize) {
        parts.push(server.at(&of_part, until_us - back_us).await?);
    }
    Ok(parts)
}

/// A query for the last sample of each step.
pub(super) fn thinned(selector: &Selector, step_us: i64) -> String {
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
