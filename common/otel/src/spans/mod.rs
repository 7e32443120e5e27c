//! Sends spans to the collector, and keeps them while it is away.
//!
//! The SDK's batch processor drops a batch after three quick retries, and drops the newest spans
//! when its queue is full. This queue retries until the collector answers, and its `backlog` drops
//! the traces of good runs first. One thread sends, so a caller never waits for the network.

mod backlog;
#[cfg(test)]
mod tests;

use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use opentelemetry_sdk::trace::{SpanData, SpanExporter};
use tokio::sync::watch;

use crate::exporters::{OtelError, count, duration, variable};
use crate::failure::{Failure, Hints, Retry, THROTTLED_PAUSE};
use crate::partial_success;
pub use backlog::Dropped;
use backlog::{Backlog, Trace};

/// A full queue is logged at most this often.
const DROP_LOG_INTERVAL: Duration = Duration::from_secs(60);

/// The sizes and times of a queue.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Settings {
    /// The limit of waiting spans. Their memory is limited to 1 KiB times this number.
    spans_max: usize,
    batch_spans_max: usize,
    /// How long spans wait for a batch to fill.
    delay: Duration,
    /// The pause after the first failure. It doubles with each further one, up to `pause_max`.
    pause_min: Duration,
    pause_max: Duration,
    /// The shortest pause for a collector that throttles over gRPC.
    throttled_pause: Duration,
    /// How long an answer is retried that can also be final.
    doubt_max: Duration,
}

impl Default for Settings {
    fn default() -> Settings {
        Settings {
            // A minute of 150 bad HTTP runs a second, in 64 MiB.
            spans_max: 65_536,
            batch_spans_max: 512,
            delay: Duration::from_secs(5),
            pause_min: Duration::from_secs(1),
            pause_max: Duration::from_secs(10),
            throttled_pause: THROTTLED_PAUSE,
            doubt_max: Duration::from_secs(300),
        }
    }
}

impl Settings {
    /// Reads the variables that OpenTelemetry defines for a batch processor.
    pub(crate) fn from_env(warnings: &mut Vec<String>) -> Settings {
        let default = Settings::default();
        let spans_max = count(variable("OTEL_BSP_MAX_QUEUE_SIZE"), warnings);
        let spans_max = spans_max.unwrap_or(default.spans_max);
        let batch = count(variable("OTEL_BSP_MAX_EXPORT_BATCH_SIZE"), warnings);
        // A batch must be due well before the queue is full.
        let batch_spans_max = batch.unwrap_or(default.batch_spans_max).min(spans_max.div_ceil(2));
        let delay = duration(variable("OTEL_BSP_SCHEDULE_DELAY"), warnings);
        Settings { spans_max, batch_spans_max, delay: delay.unwrap_or(default.delay), ..default }
    }
}

/// How the export of spans has fared since the process started.
#[derive(Debug, Clone, Default)]
pub struct SpanReport {
    /// The spans that the collector has not accepted yet.
    pub waiting: u64,
    /// The spans for which the queue had no room.
    pub overflowed: Dropped,
    /// The spans that the collector has rejected for good.
    pub rejected: Dropped,
    /// The time since a span was last dropped.
    pub since_drop: Option<Duration>,
    /// Why the last request failed. `None` if it succeeded.
    pub error: Option<String>,
}

impl SpanReport {
    /// The dropped spans, with the values of the metrics' labels `trace` and `reason`.
    pub fn dropped_by_label(&self) -> [([&'static str; 2], u64); 4] {
        [
            (["failed", "queue_full"], self.overflowed.failed),
            (["other", "queue_full"], self.overflowed.other),
            (["failed", "rejected"], self.rejected.failed),
            (["other", "rejected"], self.rejected.other),
        ]
    }

    /// The dropped spans, for both reasons together.
    pub fn dropped(&self) -> Dropped {
        Dropped {
            failed: self.overflowed.failed + self.rejected.failed,
            other: self.overflowed.other + self.rejected.other,
        }
    }
}

#[derive(Debug, Default)]
struct State {
    backlog: Backlog,
    /// The number of spans in the current request.
    sending: usize,
    rejected: Dropped,
    dropped_at: Option<Instant>,
    error: Option<String>,
    is_closing: bool,
}

impl State {
    /// Changes the backlog, and notes the time if that drops spans.
    fn change_backlog(&mut self, change: impl FnOnce(&mut Backlog)) {
        let before = self.backlog.dropped;
        change(&mut self.backlog);
        if self.backlog.dropped != before {
            self.dropped_at = Some(Instant::now());
        }
    }
}

#[derive(Debug)]
struct Shared {
    settings: Settings,
    state: Mutex<State>,
    /// Signals a full batch, or the shutdown.
    changed: Condvar,
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits until `is_due`, the shutdown, or the end of `limit`.
    fn wait(&self, limit: Duration, is_due: impl Fn(&State) -> bool) {
        let goes_on = |state: &mut State| !state.is_closing && !is_due(state);
        drop(self.changed.wait_timeout_while(self.lock(), limit, goes_on));
    }

    fn has_full_batch(&self, state: &State) -> bool {
        state.backlog.count_spans() >= self.settings.batch_spans_max
    }
}

/// The queue of finished spans. The export ends when this value is dropped.
#[derive(Debug)]
pub(crate) struct SpanQueue {
    shared: Arc<Shared>,
    /// The thread drops the sender when it ends.
    ended: watch::Receiver<()>,
}

impl SpanQueue {
    pub(crate) fn start(
        exporter: impl SpanExporter + 'static,
        hints: Hints,
        settings: Settings,
    ) -> Result<SpanQueue, OtelError> {
        let state = State { backlog: Backlog::new(settings.spans_max), ..State::default() };
        let shared =
            Arc::new(Shared { settings, state: Mutex::new(state), changed: Condvar::new() });
        let (running, ended) = watch::channel(());
        let sender = Sender { exporter, hints, shared: shared.clone(), outage: None, logged: None };
        let run = move || {
            sender.run();
            drop(running);
        };
        let thread = std::thread::Builder::new().name("otlp-spans".to_owned());
        thread.spawn(run).map_err(OtelError::new)?;
        Ok(SpanQueue { shared, ended })
    }

    pub(crate) fn push(&self, span: SpanData) {
        let mut state = self.shared.lock();
        let was_full = self.shared.has_full_batch(&state);
        state.change_backlog(|backlog| backlog.push(span));
        if !was_full && self.shared.has_full_batch(&state) {
            self.shared.changed.notify_one();
        }
    }

    pub(crate) fn report(&self) -> SpanReport {
        let state = self.shared.lock();
        SpanReport {
            waiting: (state.backlog.count_spans() + state.sending) as u64,
            overflowed: state.backlog.dropped,
            rejected: state.rejected,
            since_drop: state.dropped_at.map(|at| at.elapsed()),
            error: state.error.clone(),
        }
    }

    /// Sends the remaining spans, until a request fails or `limit` has passed.
    pub(crate) async fn shutdown(&self, limit: Duration) {
        self.close();
        let _ = tokio::time::timeout(limit, self.ended.clone().changed()).await;
        let SpanReport { waiting: spans, error, .. } = self.report();
        if spans > 0 {
            tracing::warn!(spans, error, "dropped unsent spans at shutdown");
        }
    }

    fn close(&self) {
        self.shared.lock().is_closing = true;
        self.shared.changed.notify_one();
    }
}

impl Drop for SpanQueue {
    fn drop(&mut self) {
        self.close();
    }
}

/// A series of failed requests whose spans are kept.
#[derive(Debug, Clone, Copy)]
struct Outage {
    pause: Duration,
    /// When the collector began to give an answer that can also be final.
    doubted_at: Option<Instant>,
}

/// The thread that passes batches to the exporter.
struct Sender<E> {
    exporter: E,
    hints: Hints,
    shared: Arc<Shared>,
    outage: Option<Outage>,
    /// When a full queue was last logged, and the counts at that time.
    logged: Option<(Instant, Dropped)>,
}

impl<E: SpanExporter> Sender<E> {
    fn run(mut self) {
        let shared = self.shared.clone();
        loop {
            match self.outage {
                // The jitter keeps the probers from returning to the collector all at once.
                Some(outage) => {
                    shared.wait(outage.pause.mul_f64(rand::random_range(0.5..1.0)), |_| false);
                }
                None => shared.wait(shared.settings.delay, |state| shared.has_full_batch(state)),
            }
            let was_closing = shared.lock().is_closing;
            self.send_waiting();
            self.log_overflow();
            if was_closing {
                return;
            }
        }
    }

    /// Sends the spans that wait now, unless the collector is away.
    fn send_waiting(&mut self) {
        let mut left = self.shared.lock().backlog.count_spans();
        while left > 0 {
            let mut state = self.shared.lock();
            let batch = state.backlog.take_batch(self.shared.settings.batch_spans_max);
            state.sending = batch.iter().flat_map(Trace::spans).count();
            if state.sending == 0 {
                return;
            }
            left = left.saturating_sub(state.sending);
            drop(state);
            let spans = batch.iter().flat_map(Trace::spans).cloned().collect();
            match futures_executor::block_on(self.exporter.export(spans)) {
                Ok(()) => self.on_accepted(&batch, partial_success::take_rejected()),
                Err(error) => self.on_failed(batch, self.hints.explain(&error)),
            }
            if self.outage.is_some() {
                return;
            }
        }
    }

    /// The collector has accepted all but `rejected` spans, which OTLP forbids sending again.
    fn on_accepted(&mut self, batch: &[Trace], rejected: u64) {
        self.outage = None;
        let mut state = self.shared.lock();
        state.sending = 0;
        if rejected > 0 {
            let mut sent = Dropped::default();
            batch.iter().for_each(|trace| sent.add(trace));
            // The collector does not name the spans, so the count assumes the worse case.
            let failed = rejected.min(sent.failed);
            state.rejected.failed += failed;
            state.rejected.other += (rejected - failed).min(sent.other);
            state.dropped_at = Some(Instant::now());
        }
        let had_failed = state.error.take().is_some();
        drop(state);
        if had_failed {
            tracing::info!("the collector accepts spans again");
        }
    }

    fn on_failed(&mut self, batch: Vec<Trace>, Failure { retry, message }: Failure) {
        self.outage = self.next_outage(retry);
        let mut state = self.shared.lock();
        state.sending = 0;
        if self.outage.is_some() {
            state.change_backlog(|backlog| backlog.put_back(batch));
        } else {
            batch.iter().for_each(|trace| state.rejected.add(trace));
            state.dropped_at = Some(Instant::now());
        }
        let is_news = state.error.replace(message.clone()).is_none_or(|last| last != message);
        drop(state);
        if is_news && self.outage.is_some() {
            tracing::warn!(error = message, "could not export spans: they wait for a retry");
        } else if is_news {
            tracing::warn!(error = message, "the collector rejects spans: they are dropped");
        }
    }

    /// Returns `None` if the batch must not be sent again.
    fn next_outage(&self, retry: Retry) -> Option<Outage> {
        let Settings { pause_min, pause_max, doubt_max, .. } = self.shared.settings;
        let pause = self.outage.map_or(pause_min, |outage| (outage.pause * 2).min(pause_max));
        // The jitter takes up to half of a pause.
        let throttled = 2 * self.shared.settings.throttled_pause;
        match retry {
            Retry::Soon => Some(Outage { pause, doubted_at: None }),
            Retry::Slowly => Some(Outage { pause: pause_max, doubted_at: None }),
            Retry::AfterPause => Some(Outage { pause: throttled, doubted_at: None }),
            Retry::ForSomeTime => {
                let since = self.outage.and_then(|o| o.doubted_at).unwrap_or_else(Instant::now);
                let outage = Outage { pause: throttled, doubted_at: Some(since) };
                (since.elapsed() < doubt_max).then_some(outage)
            }
            Retry::Never => None,
        }
    }

    fn log_overflow(&mut self) {
        let dropped = self.shared.lock().backlog.dropped;
        let is_due = match self.logged {
            Some((at, before)) => dropped != before && at.elapsed() >= DROP_LOG_INTERVAL,
            None => dropped.total() > 0,
        };
        if is_due {
            self.logged = Some((Instant::now(), dropped));
            let (total, of_failures) = (dropped.total(), dropped.failed);
            tracing::warn!(total, of_failures, "dropped spans, because their queue is full");
        }
    }
}
