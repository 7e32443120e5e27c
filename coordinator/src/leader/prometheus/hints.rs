//! What one read of the present passes on to the next. A new leader learns it again.

use std::collections::BTreeMap;

use probity_proto::times::MINUTE_US;
use probity_resources::promql::Selector;

use super::answer::{Failure, FailureKind, Found, Series};
use super::grid::Grid;
use super::idle::Pause;
use super::labels::LabelCheck;
use super::server::Server;

/// The seconds of `{{.window}}` in an evaluated query, unless its targets are scraped rarely. It
/// holds two samples that are a minute apart, and delays an alert less than Sloth's 5 minutes.
pub(super) const WINDOW_S: i64 = 150;
/// After this time, series that have vanished are taken to be deleted.
const EMPTY_DOUBTED_US: i64 = 10 * MINUTE_US;
/// How long a measured window is used.
pub(super) const WINDOW_KEPT_US: i64 = 10 * MINUTE_US;

#[derive(Debug, Clone, Default)]
pub(super) struct Hints {
    /// Late samples can still arrive for the time from here on.
    pub(super) open_from_us: Option<i64>,
    /// Until when `WINDOW_S` is known to be long enough.
    pub(super) usual_window_until_us: i64,
    /// Whether the ledger has any data. Otherwise missing series can be a misspelt name.
    pub(super) has_had_data: bool,
    /// Set while the series of the total are missing.
    pub(super) pause: Option<Pause>,
    pub(super) seen: SeenSamples,
    pub(super) labels: LabelCheck,
}

/// The time of the newest sample that each input of a plan has returned.
#[derive(Debug, Clone, Default)]
pub(super) struct SeenSamples(BTreeMap<usize, i64>);

impl SeenSamples {
    /// Marks an empty answer as partial if an earlier one had samples in its range. Some proxies
    /// answer so while their store is away, and that would look like the end of all errors.
    pub(super) fn check(&mut self, input: usize, range: Grid, found: &mut Found) {
        let seen_us = self.0.entry(input).or_default();
        let doubted_from_us = range.from_us.max(range.until_us - EMPTY_DOUBTED_US);
        if let Some(newest_us) = found.series.iter().map(Series::last_us).max() {
            *seen_us = newest_us.max(*seen_us);
        } else if (doubted_from_us + 1..=range.until_us).contains(seen_us) {
            "a query no longer returns its samples".clone_into(&mut found.partial);
        }
    }
}

/// The seconds of a window that holds two samples of each job of `selector`. `None`: it has no
/// series at either end of `range`.
pub(super) async fn measure_window(
    server: &Server,
    selector: &Selector,
    range: Grid,
) -> Result<Option<i64>, Failure> {
    // The fullest window of ten minutes is not misled by gaps, delays and young series.
    let samples = format!("max by (job) (count_over_time({selector}[{WINDOW_S}s]))");
    let query = format!("min(max_over_time(({samples})[10m:50s]))");
    for at_us in [range.until_us, range.from_us] {
        let found = match server.at(&query, at_us).await {
            Ok(found) => found.series,
            Err(failure) if failure.kind == FailureKind::Unavailable => return Err(failure),
            Err(_) => return Ok(Some(WINDOW_S)),
        };
        if let Some(sample) = found.first().and_then(|series| series.samples.first()) {
            return Ok(Some(match sample.value as u64 {
                0 | 1 => 5 * WINDOW_S,
                2 => 2 * WINDOW_S,
                _ => WINDOW_S,
            }));
        }
    }
    Ok(None)
}
