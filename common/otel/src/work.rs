//! Traces Probity's own work: changes, notifications, discoveries and orders to inject faults.
//!
//! Code marks its work with `tracing` spans of the target [`WORK`], and `tracing-opentelemetry`
//! exports them. The header `traceparent` (W3C Trace Context) joins the spans of several processes.
//! Without an OTLP endpoint these spans are disabled: creating one costs a comparison, and no
//! allocation or lock. They never appear in the log.
//!
//! A span must not contain secrets or text from other systems (rule R11). Only these values may be
//! attributes:
//!
//! - counts
//! - resource names
//! - text that has passed through a `Redactor`

use std::collections::HashMap;
use std::io::IsTerminal;
use std::sync::Arc;
use std::time::Duration;

use opentelemetry::Context;
use opentelemetry::propagation::TextMapPropagator;
use opentelemetry::trace::{SpanContext, Status, TraceContextExt, TracerProvider};
use opentelemetry_sdk::error::OTelSdkResult;
use opentelemetry_sdk::propagation::TraceContextPropagator;
use opentelemetry_sdk::trace::{SdkTracerProvider, SpanData, SpanProcessor};
use tracing::Subscriber;
use tracing::level_filters::LevelFilter;
use tracing_opentelemetry::OpenTelemetrySpanExt;
use tracing_subscriber::filter::{EnvFilter, FilterExt, Targets, filter_fn};
use tracing_subscriber::fmt::writer::BoxMakeWriter;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{Layer, Registry, registry};

use crate::spans::SpanQueue;
use crate::{Otel, SpanIds, traceparent};

/// The `tracing` target of the spans that record Probity's own work.
pub const WORK: &str = "probity::work";
/// The name of the header that identifies a request's parent span.
pub const TRACEPARENT: &str = "traceparent";

/// A span processor that adds finished spans to the export queue. It never flushes the queue,
/// because the queue belongs to [`Otel`]. [`Otel::export`] also adds spans to this queue.
#[derive(Debug)]
struct Queue(Arc<SpanQueue>);

impl SpanProcessor for Queue {
    fn on_start(&self, _: &mut opentelemetry_sdk::trace::Span, _: &Context) {}

    fn on_end(&self, span: SpanData) {
        self.0.push(span);
    }

    fn force_flush(&self) -> OTelSdkResult {
        Ok(())
    }

    fn shutdown_with_timeout(&self, _: Duration) -> OTelSdkResult {
        Ok(())
    }
}

impl Otel {
    /// Starts the logging and tracing of this process. `stderr` must write to standard error.
    /// `RUST_LOG` selects the log lines. Without that variable, `default_filter` selects them.
    pub fn start_logging(&self, stderr: BoxMakeWriter, default_filter: &str) {
        let filter =
            EnvFilter::try_from_default_env().unwrap_or_else(|_| EnvFilter::new(default_filter));
        let format = tracing_subscriber::fmt::layer()
            .with_writer(stderr)
            .with_target(false)
            .with_ansi(std::io::stderr().is_terminal() && std::env::var_os("NO_COLOR").is_none());
        let _ = self.subscriber(format, filter).try_init();
        for problem in self.warnings.iter() {
            tracing::warn!(problem, "unsupported OpenTelemetry setting");
        }
    }

    /// Creates a `tracing` subscriber that passes log messages to `log`. The subscriber also
    /// exports spans for Probity's internal operations, such as sending a notification. The
    /// environment variables `OTEL_TRACES_SAMPLER` and `OTEL_TRACES_SAMPLER_ARG` choose which spans
    /// are sampled.
    pub fn subscriber<L>(&self, log: L, filter: EnvFilter) -> impl Subscriber + Send + Sync + use<L>
    where
        L: Layer<Registry> + Send + Sync,
    {
        let off = format!("{WORK}=off").parse().expect("a directive");
        // The SDK says of each failed request that its data is lost, although spans are kept. The
        // callers of the exporters log what really happens.
        let is_true = filter_fn(|line| !line.name().starts_with("Export.Failed."))
            .with_max_level_hint(LevelFilter::TRACE);
        // Without an exporter, the layer is left out of the list. A layer that is `None` would
        // enable all spans.
        let mut layers = vec![log.with_filter(filter.add_directive(off).and(is_true)).boxed()];
        layers.extend(self.layer());
        if self.enabled() {
            layers.push(crate::partial_success::layer());
        }
        registry().with(layers)
    }

    fn layer(&self) -> Option<Box<dyn Layer<Registry> + Send + Sync>> {
        let queue = Queue(self.spans.clone()?);
        let provider = SdkTracerProvider::builder().with_span_processor(queue).build();
        let exported = tracing_opentelemetry::layer()
            .with_tracer(provider.tracer_with_scope(crate::scope::of_spans()))
            .with_context_activation(false)
            .with_location(false)
            .with_target(false)
            .with_threads(false)
            .with_tracked_inactivity(false);
        let only_work = Targets::new().with_target(WORK, LevelFilter::INFO);
        Some(exported.with_filter(only_work).boxed())
    }
}

/// Makes `span` a child of the span that a `traceparent` header names. An invalid header is
/// ignored. Call this before `span` gets children of its own.
pub fn join(span: &tracing::Span, header: &str) {
    if span.is_disabled() {
        return;
    }
    let carrier = HashMap::from([(TRACEPARENT.to_owned(), header.to_owned())]);
    let parent = TraceContextPropagator::new().extract_with_context(&Context::new(), &carrier);
    // This fails only if the span has already started, and then it keeps its parent.
    let _ = span.set_parent(parent);
}

fn context(span: &tracing::Span) -> Option<SpanContext> {
    if span.is_disabled() {
        return None;
    }
    Some(span.context().span().span_context().clone()).filter(SpanContext::is_valid)
}

fn ids(context: &SpanContext) -> SpanIds {
    SpanIds {
        trace: u128::from_be_bytes(context.trace_id().to_bytes()),
        span: u64::from_be_bytes(context.span_id().to_bytes()),
    }
}

/// The `traceparent` header for requests that belong to a span. `None` if the span is disabled.
pub fn header_of(span: &tracing::Span) -> Option<String> {
    context(span).map(|context| traceparent(ids(&context), context.is_sampled()))
}

/// The ids of a `tracing` span, if it is exported. The caller can use them to export a
/// [`Span`](crate::Span) as a child of that span.
pub fn exported_ids(span: &tracing::Span) -> Option<SpanIds> {
    context(span).filter(SpanContext::is_sampled).map(|context| ids(&context))
}

/// Marks a span as failed. The error must not contain a secret.
pub fn fail(span: &tracing::Span, error: &str) {
    if !span.is_disabled() {
        span.set_status(Status::error(error.to_owned()));
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Mutex, PoisonError};

    use opentelemetry_sdk::trace::SpanExporter;
    use tracing::{Span, info_span};
    use tracing_subscriber::fmt;

    use super::*;
    use crate::failure::Hints;
    use crate::spans::Settings;

    /// Remembers the exported spans.
    #[derive(Debug, Clone, Default)]
    struct Spans(Arc<Mutex<Vec<SpanData>>>);

    impl SpanExporter for Spans {
        async fn export(&self, batch: Vec<SpanData>) -> OTelSdkResult {
            self.0.lock().unwrap_or_else(PoisonError::into_inner).extend(batch);
            Ok(())
        }
    }

    /// Each test holds this lock, so that only one `tracing` subscriber exists at a time, as in a
    /// server.
    ///
    /// One test asserts that disabled spans allocate no memory. If a second subscriber existed,
    /// `tracing` would create even these spans before filtering them out, and that test would fail.
    static ONLY_SUBSCRIBER: Mutex<()> = Mutex::new(());

    fn subscriber(otel: &Otel) -> impl Subscriber + Send + Sync + use<> {
        otel.subscriber(fmt::layer().with_writer(std::io::sink), EnvFilter::new("info"))
    }

    #[test]
    fn spans_join_the_work_of_another_process() {
        let _only = ONLY_SUBSCRIBER.lock().unwrap_or_else(PoisonError::into_inner);
        let exported = Spans::default();
        let spans = SpanQueue::start(exported.clone(), Hints::default(), Settings::default());
        let otel = Otel { spans: Some(Arc::new(spans.expect("a thread"))), ..Otel::default() };
        let remote = SpanIds::root();

        let header = tracing::subscriber::with_default(subscriber(&otel), || {
            let request = info_span!(target: WORK, "request", otel.name = "Operator/Apply");
            join(&request, &traceparent(remote, true));
            tracing::info!("an event is only for the log");
            info_span!(target: "elsewhere", "not exported").in_scope(|| ());
            info_span!(target: WORK, parent: &request, "parse", probity.files = 2).in_scope(|| ());
            fail(&request, "gRPC status 9");
            header_of(&request)
        });
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build();
        runtime.expect("a runtime").block_on(otel.shutdown());

        let spans = exported.0.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let names: Vec<&str> = spans.iter().map(|s| s.name.as_ref()).collect();
        assert_eq!(names, ["parse", "Operator/Apply"]);
        let (parse, request) = (&spans[0], &spans[1]);
        assert_eq!(
            ids(&request.span_context).trace,
            remote.trace,
            "the trace of the other process"
        );
        assert_eq!(request.parent_span_id.to_bytes(), remote.span.to_be_bytes());
        assert_eq!(parse.parent_span_id, request.span_context.span_id());
        assert_eq!(request.status, Status::error("gRPC status 9"));
        assert_eq!(header, Some(traceparent(ids(&request.span_context), true)));
    }

    #[test]
    fn work_costs_nothing_without_an_endpoint() {
        let _only = ONLY_SUBSCRIBER.lock().unwrap_or_else(PoisonError::into_inner);
        let used = tracing::subscriber::with_default(subscriber(&Otel::default()), || {
            allocation_counter::measure(|| {
                for files in 0..1_000 {
                    let request = info_span!(target: WORK, "request", probity.files = files);
                    assert!(request.is_disabled() && header_of(&request).is_none());
                    join(&request, "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01");
                    request.in_scope(|| assert!(Span::current().is_disabled()));
                }
            })
        });
        assert_eq!(used.count_total, 0, "allocations");
    }
}
