use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};

use opentelemetry_sdk::error::{OTelSdkError, OTelSdkResult};
use tracing_subscriber::layer::SubscriberExt;

use super::*;
use crate::{Span, SpanIds};

const AWAY: &str = "HTTP export failed: network error";
const LONG: Duration = Duration::from_secs(3_600);
const QUICK: Settings = Settings {
    spans_max: 1_000,
    batch_spans_max: 10,
    delay: Duration::from_millis(1),
    pause_min: Duration::from_millis(1),
    pause_max: Duration::from_millis(4),
    throttled_pause: Duration::from_millis(2),
    doubt_max: LONG,
};

fn span(trace: u128, parent_id: &str, error: Option<&str>) -> SpanData {
    let ids = SpanIds { trace, span: 1 }.child();
    let span = Span {
        trace_id: ids.trace_id(),
        span_id: ids.span_id(),
        parent_id: parent_id.to_owned(),
        name: "span".into(),
        client: false,
        start_us: 0,
        end_us: 1,
        attributes: Vec::new(),
        links: Vec::new(),
        error: error.map(str::to_owned),
    };
    span.into_data()
}

fn child(trace: u128) -> SpanData {
    span(trace, "1", None)
}

/// Three children without an error, and then the root.
fn bad_run(trace: u128) -> [SpanData; 4] {
    [child(trace), child(trace), child(trace), span(trace, "", Some("refused"))]
}

/// A run whose first attempt failed.
fn good_run(trace: u128) -> [SpanData; 4] {
    [child(trace), span(trace, "1", Some("refused")), child(trace), span(trace, "", None)]
}

fn count_by_trace<'a>(spans: impl Iterator<Item = &'a SpanData>) -> Vec<(u128, usize)> {
    let mut counts = BTreeMap::new();
    for span in spans {
        let trace = u128::from_be_bytes(span.span_context.trace_id().to_bytes());
        *counts.entry(trace).or_default() += 1;
    }
    counts.into_iter().collect()
}

fn take(backlog: &mut Backlog, spans_max: usize) -> Vec<(u128, usize)> {
    count_by_trace(backlog.take_batch(spans_max).iter().flat_map(Trace::spans))
}

fn fill(backlog: &mut Backlog, runs: impl IntoIterator<Item = [SpanData; 4]>) {
    runs.into_iter().flatten().for_each(|span| backlog.push(span));
}

fn whole(traces: impl IntoIterator<Item = u128>) -> Vec<(u128, usize)> {
    traces.into_iter().map(|trace| (trace, 4)).collect()
}

#[test]
fn good_runs_never_displace_a_bad_one() {
    let mut backlog = Backlog::new(32);

    fill(&mut backlog, (100..110).map(good_run));
    fill(&mut backlog, (1..=7).map(bad_run));
    fill(&mut backlog, (110..120).map(good_run));

    assert_eq!(take(&mut backlog, 99), whole((1..=7).chain([119])));
    assert_eq!(backlog.dropped, Dropped { failed: 0, other: 19 * 4 });
}

#[test]
fn too_many_bad_runs_drop_the_oldest_whole() {
    let mut backlog = Backlog::new(32);

    fill(&mut backlog, (1..=10).map(bad_run));

    assert_eq!(take(&mut backlog, 99), whole(4..=10));
    assert_eq!(backlog.dropped, Dropped { failed: 3 * 4, other: 0 });
}

#[test]
fn late_span_of_a_bad_run_is_kept_after_its_root_was_sent() {
    let mut backlog = Backlog::new(32);
    fill(&mut backlog, [bad_run(1)]);
    take(&mut backlog, 99);

    backlog.push(child(1));
    (100..200).for_each(|trace| backlog.push(child(trace)));

    assert_eq!(take(&mut backlog, 1), [(1, 1)]);
}

#[test]
fn children_in_a_failed_request_rejoin_their_root() {
    let mut backlog = Backlog::new(32);
    let [children @ .., root] = bad_run(1);
    children.into_iter().for_each(|span| backlog.push(span));
    let batch = backlog.take_batch(2);
    backlog.push(root);

    backlog.put_back(batch);
    (100..200).for_each(|trace| backlog.push(child(trace)));

    assert_eq!(take(&mut backlog, 4), [(1, 4)]);
}

#[test]
fn memory_stays_within_its_limit_with_small_and_large_spans() {
    for error_bytes in [1, 50_000] {
        let (mut backlog, error) = (Backlog::new(1_024), "x".repeat(error_bytes));

        let used = allocation_counter::measure(|| {
            for trace in 1..=2_000 {
                backlog.push(span(trace, "", Some(&error)));
                backlog.push(child(trace + 10_000));
            }
        });

        // The limit, the span that exceeds it, and the ids of 2,000 failed traces.
        assert!(used.bytes_max < (1_024 + 50 + 200) << 10, "{used:?}");
    }
}

#[test]
fn request_with_large_spans_stays_small() {
    let (mut backlog, error) = (Backlog::new(65_536), "x".repeat(400_000));
    (0..10).for_each(|_| backlog.push(span(1, "", Some(&error))));

    assert_eq!(take(&mut backlog, 512), [(1, 3)]);
    assert_eq!(backlog.count_spans(), 7);
}

#[derive(Debug, Clone, Default)]
struct Collector {
    error: Arc<Mutex<Option<&'static str>>>,
    requests: Arc<AtomicUsize>,
    spans: Arc<Mutex<Vec<SpanData>>>,
}

impl SpanExporter for Collector {
    async fn export(&self, batch: Vec<SpanData>) -> OTelSdkResult {
        self.requests.fetch_add(1, Ordering::SeqCst);
        if let Some(error) = *self.error.lock().expect("a lock") {
            return Err(OTelSdkError::InternalFailure(error.to_owned()));
        }
        self.spans.lock().expect("a lock").extend(batch);
        Ok(())
    }
}

impl Collector {
    /// Starts a queue with five bad runs, for a collector that answers with an error.
    fn start(error: &'static str, settings: Settings) -> (Collector, SpanQueue) {
        let collector = Collector { error: Arc::new(Mutex::new(Some(error))), ..Self::default() };
        let queue = SpanQueue::start(collector.clone(), Hints::default(), settings);
        let queue = queue.expect("a thread");
        (1..=5).flat_map(bad_run).for_each(|span| queue.push(span));
        (collector, queue)
    }

    fn recover(&self) {
        *self.error.lock().expect("a lock") = None;
    }

    fn received(&self) -> Vec<(u128, usize)> {
        count_by_trace(self.spans.lock().expect("a lock").iter())
    }
}

fn wait_until(is_met: impl Fn() -> bool) {
    let began = Instant::now();
    while !is_met() {
        assert!(began.elapsed() < Duration::from_secs(60), "the condition is never met");
        std::thread::sleep(Duration::from_millis(1));
    }
}

#[test]
fn each_span_arrives_once_after_many_failed_requests() {
    let (collector, queue) = Collector::start(AWAY, QUICK);
    wait_until(|| collector.requests.load(Ordering::SeqCst) > 20);
    let away = queue.report();

    collector.recover();
    wait_until(|| queue.report().waiting == 0);

    assert_eq!((away.waiting, away.error.as_deref()), (20, Some(AWAY)));
    assert_eq!(collector.received(), whole(1..=5));
    assert_eq!((queue.report().dropped().total(), queue.report().error), (0, None));
}

#[test]
fn rejected_spans_are_counted_and_do_not_block_the_queue() {
    for error in ["failed with status code: 400", "failed with gRPC code: ResourceExhausted"] {
        let (_, queue) = Collector::start(error, Settings { doubt_max: QUICK.pause_max, ..QUICK });

        wait_until(|| queue.report().waiting == 0);

        assert_eq!(queue.report().rejected.total(), 20, "{error}");
        assert!(queue.report().since_drop.is_some(), "{error}");
    }
}

/// Rejects this many spans of each request, and reports that as the SDK does.
#[derive(Debug)]
struct PartialCollector(i64);

impl SpanExporter for PartialCollector {
    async fn export(&self, _: Vec<SpanData>) -> OTelSdkResult {
        let subscriber = tracing_subscriber::registry().with(partial_success::layer());
        tracing::subscriber::with_default(subscriber, || {
            tracing::warn!(name: "HttpTraceClient.PartialSuccess", rejected_spans = self.0);
        });
        Ok(())
    }
}

#[test]
fn partial_success_counts_the_rejected_spans() {
    for (rejected, failed, other) in [(0, 0, 0), (-1, 0, 0), (3, 3, 0), (5, 4, 1), (99, 4, 4)] {
        let settings = Settings { batch_spans_max: 8, delay: LONG, ..QUICK };
        let queue = SpanQueue::start(PartialCollector(rejected), Hints::default(), settings);
        let queue = queue.expect("a thread");

        bad_run(1).into_iter().chain(good_run(2)).for_each(|span| queue.push(span));
        wait_until(|| queue.report().waiting == 0);

        assert_eq!(queue.report().rejected, Dropped { failed, other }, "{rejected}");
        assert_eq!(queue.report().since_drop.is_some(), failed > 0, "{rejected}");
    }
}

#[test]
fn pause_doubles_up_to_its_limit() {
    let settings = Settings::default();
    let shared = Arc::new(Shared { settings, state: Mutex::default(), changed: Condvar::new() });
    let (exporter, hints) = (Collector::default(), Hints::default());
    let mut sender = Sender { exporter, hints, shared, outage: None, logged: None };

    let pauses = [(); 6].map(|()| {
        sender.outage = sender.next_outage(Retry::Soon);
        sender.outage.map(|outage| outage.pause.as_secs())
    });

    assert_eq!(pauses, [1, 2, 4, 8, 10, 10].map(Some));
}

#[tokio::test]
async fn shutdown_ends_the_pause_and_tries_once_more() {
    for (is_back, expected) in [(true, whole(1..=5)), (false, Vec::new())] {
        let settings = Settings { pause_min: LONG, ..QUICK };
        let (collector, queue) = Collector::start(AWAY, settings);
        wait_until(|| queue.report().error.is_some());
        if is_back {
            collector.recover();
        }

        queue.shutdown(Duration::from_secs(60)).await;

        assert!(queue.ended.has_changed().is_err(), "the thread still runs");
        assert_eq!(collector.received(), expected);
    }
}
