//! Exports the metrics of a prober's runs.
//!
//! The OpenTelemetry SDK aggregates, encodes and sends them. But one of its providers has a fixed
//! limit of series, never drops a histogram, and sends everything in one request, which gRPC
//! servers refuse above 4 MiB. An exporter cannot split that request, because only the SDK can
//! construct its data. So this module spreads the series over many small providers. One thread
//! reads them in turn, because the SDK's periodic reader would need a thread for each.

mod gauges;
mod group;
mod packets;
mod provider;
mod store;
#[cfg(test)]
mod tests;

use std::collections::HashSet;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use opentelemetry::metrics::Histogram;
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::metrics::exporter::PushMetricExporter;
use tokio::sync::oneshot;

use crate::exporters::OtelError;
use crate::failure::{Failure, Hints, Retry, THROTTLED_PAUSE};
use gauges::seconds;
pub use gauges::{Measured, Reading};
use group::lock;
pub use packets::Packets;
use provider::{Origin, Provider};
pub use store::Run;
use store::Store;

/// The time between exports, unless `OTEL_METRIC_EXPORT_INTERVAL` is set.
pub(crate) const INTERVAL_DEFAULT: Duration = Duration::from_secs(60);
/// Every so many exports, the series of removed checks end. That restarts the histograms of other
/// checks, which must stay rare when targets change all the time.
const EXPORTS_PER_REMOVAL: u64 = 10;
/// An export ends after so many failed requests in a row, because each may last until its timeout.
const FAILURES_MAX: usize = 3;

/// The metrics of a prober. The export ends when this value is dropped.
#[derive(Debug)]
pub struct Metrics {
    store: Arc<Mutex<Store>>,
    lag: Histogram<f64>,
    /// Asks for an export. The thread drops the inner sender when it is done.
    flushes: mpsc::Sender<oneshot::Sender<()>>,
}

impl Metrics {
    pub(crate) fn start(
        exporter: impl PushMetricExporter,
        hints: Hints,
        resource: Resource,
        interval: Duration,
    ) -> Result<Metrics, OtelError> {
        let origin = Origin { resource, temporality: exporter.temporality() };
        let store = Arc::new(Mutex::new(Store::new(origin.clone())));
        let lag_provider = Provider::new(&origin);
        // The delay describes the prober and not the check, so the metric has no labels.
        let lag = lag_provider
            .meter()
            .f64_histogram("probity.run.lag")
            .with_unit("s")
            .with_description("How late runs started.")
            .build();
        let (flushes, requests) = mpsc::channel();
        let reader = Reader { exporter, hints, origin, store: store.clone(), lag_provider };
        let thread = std::thread::Builder::new().name("otlp-metrics".to_owned());
        thread.spawn(move || reader.run(interval, &requests)).map_err(OtelError::new)?;
        Ok(Metrics { store, lag, flushes })
    }

    /// Says which assignments the prober has now. The series of all others end.
    pub fn set_assignments(&self, assignments: HashSet<u64>) {
        lock(&self.store).set_assignments(assignments);
    }

    /// Counts a finished run.
    pub fn record(&self, run: Run<'_>) {
        if let Some(lag_us) = run.lag_us {
            self.lag.record(seconds(lag_us), &[]);
        }
        lock(&self.store).record(run);
    }

    /// Starts an export. The result becomes ready when that export has ended.
    pub(crate) fn flush(&self) -> oneshot::Receiver<()> {
        let (done, ended) = oneshot::channel();
        let _ = self.flushes.send(done);
        ended
    }
}

/// The thread that reads the providers, and passes their points to the exporter.
struct Reader<E> {
    exporter: E,
    hints: Hints,
    origin: Origin,
    store: Arc<Mutex<Store>>,
    lag_provider: Arc<Provider>,
}

impl<E: PushMetricExporter> Reader<E> {
    fn run(self, interval: Duration, flushes: &mpsc::Receiver<oneshot::Sender<()>>) {
        let mut last = Instant::now();
        let mut pause = Duration::ZERO;
        for number in 1_u64.. {
            let flush = flushes.recv_timeout(interval.saturating_sub(last.elapsed()).max(pause));
            if matches!(flush, Err(RecvTimeoutError::Disconnected)) {
                return;
            }
            last = Instant::now();
            pause = self.export(number.is_multiple_of(EXPORTS_PER_REMOVAL));
        }
    }

    /// Returns the shortest time until the next export.
    fn export(&self, ends_removed_checks: bool) -> Duration {
        let mut store = lock(&self.store);
        let (providers, names) = (store.providers(), store.check_names());
        // These checks are exported for the last time.
        let _removed = if ends_removed_checks { store.take_removed() } else { Vec::new() };
        drop(store);
        // The lock is held for one check at a time, so that an export does not delay runs.
        let last_runs = names.iter().filter_map(|name| lock(&self.store).last_run(name));
        let mut last_runs = last_runs.flat_map(gauges::split);
        let gauges = std::iter::from_fn(|| gauges::next_request(&self.origin, &mut last_runs));
        let providers = providers.into_iter().chain([self.lag_provider.clone()]).chain(gauges);
        let (mut failures, mut last_error) = (0, None::<Failure>);
        for request in providers.filter_map(|provider| provider.collect()) {
            match futures_executor::block_on(self.exporter.export(&request)) {
                Ok(()) => failures = 0,
                Err(error) => {
                    failures += 1;
                    last_error = Some(self.hints.explain(&error));
                }
            }
            // `RESOURCE_EXHAUSTED` can also mean that only this request was too large.
            let must_pause = last_error.as_ref().is_some_and(|e| e.retry == Retry::AfterPause);
            if failures == FAILURES_MAX || must_pause {
                break;
            }
        }
        let Some(failure) = last_error else { return Duration::ZERO };
        tracing::warn!(error = %failure.message, "could not export metrics");
        if failure.retry.is_throttled() { THROTTLED_PAUSE } else { Duration::ZERO }
    }
}
