//! Exports spans and metrics to OpenTelemetry, for coordinators and probers.
//!
//! A run's outcome decides whether the run is traced. So the prober builds a run's spans only after
//! the run has ended, from the times that it measured. All other work opens a span when it starts
//! (see [`work`]).
//!
//! The export is off unless `OTEL_EXPORTER_OTLP_ENDPOINT` (or `..._TRACES_ENDPOINT`) is set.
//! `OTEL_EXPORTER_OTLP_PROTOCOL` is `grpc` (default) or `http/protobuf`. Spans wait in a bounded
//! queue. If the collector is down, spans are dropped, and nothing else is affected.

mod exporters;
pub mod work;

use std::borrow::Cow;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use opentelemetry::metrics::{BoundCounter, BoundHistogram, Counter, Histogram, MeterProvider};
use opentelemetry::trace::{
    Link, SpanContext, SpanId, SpanKind, Status, TraceFlags, TraceId, TraceState,
};
use opentelemetry::{InstrumentationScope, KeyValue};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::error::OTelSdkResult;
use opentelemetry_sdk::metrics::exporter::PushMetricExporter;
use opentelemetry_sdk::metrics::{
    Aggregation, Instrument, InstrumentKind, SdkMeterProvider, Stream,
};
use opentelemetry_sdk::trace::{
    BatchSpanProcessor, SpanData, SpanEvents, SpanLinks, SpanProcessor,
};

pub use exporters::{OtelError, is_configured};

/// The time limit for sending the remaining spans at shutdown. The metrics provider also receives
/// this limit, but the OpenTelemetry SDK ignores it there and waits up to 5 s.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(3);

/// An attribute of a span.
pub type Attribute = KeyValue;

/// A finished span.
#[derive(Debug, Clone)]
pub struct Span {
    /// The id of the trace: 32 hexadecimal digits.
    pub trace_id: String,
    /// The id of this span: 16 hexadecimal digits.
    pub span_id: String,
    /// The id of the parent span: 16 hexadecimal digits. Empty for a root span.
    pub parent_id: String,
    /// The name of the operation.
    pub name: Cow<'static, str>,
    /// Whether the span is a call to another system.
    pub client: bool,
    /// The start in Unix time, in microseconds.
    pub start_us: i64,
    /// The end in Unix time, in microseconds.
    pub end_us: i64,
    /// Key-value pairs that describe the operation. The keys follow OpenTelemetry's semantic
    /// conventions where possible.
    pub attributes: Vec<KeyValue>,
    /// Ids of related traces.
    pub links: Vec<String>,
    /// Why the operation failed.
    pub error: Option<String>,
}

/// A random trace id.
pub fn new_trace_id() -> String {
    format!("{:032x}", rand::random::<u128>().max(1))
}

/// The ids of a span, as numbers. They are formatted only when needed, because the span might never
/// be exported.
#[derive(Debug, Clone, Copy)]
pub struct SpanIds {
    /// The id of the trace.
    pub trace: u128,
    /// The id of the span.
    pub span: u64,
}

impl SpanIds {
    /// The first span of a new trace.
    pub fn root() -> SpanIds {
        SpanIds { trace: rand::random::<u128>().max(1), span: rand::random::<u64>().max(1) }
    }

    /// Returns the ids for a child span: the same trace id, and a new random span id.
    pub fn child(self) -> SpanIds {
        SpanIds { span: rand::random::<u64>().max(1), ..self }
    }

    /// Parses a `traceparent` header. Returns its ids, and whether its trace is sampled.
    pub fn parse(header: &str) -> Option<(SpanIds, bool)> {
        let mut parts = header.split('-');
        let mut part = |digits| parts.next().filter(|p| p.len() == digits);
        let (_version, trace, span, flags) = (part(2)?, part(32)?, part(16)?, part(2)?);
        let ids = SpanIds {
            trace: u128::from_str_radix(trace, 16).ok()?,
            span: u64::from_str_radix(span, 16).ok()?,
        };
        let sampled = u8::from_str_radix(flags, 16).ok()? & 1 == 1;
        (ids.trace != 0 && ids.span != 0).then_some((ids, sampled))
    }

    /// The trace id as 32 hexadecimal digits, as [`Span`] stores it.
    pub fn trace_id(self) -> String {
        format!("{:032x}", self.trace)
    }

    /// The span id as 16 hexadecimal digits, as [`Span`] stores it.
    pub fn span_id(self) -> String {
        format!("{:016x}", self.span)
    }
}

/// A random span id.
pub fn new_span_id() -> String {
    format!("{:016x}", rand::random::<u64>().max(1))
}

/// The `traceparent` header (W3C Trace Context) of a span.
pub fn traceparent(ids: SpanIds, sampled: bool) -> String {
    format!("00-{:032x}-{:016x}-{}", ids.trace, ids.span, if sampled { "01" } else { "00" })
}

/// The metrics of runs.
#[derive(Debug)]
struct Instruments {
    runs: Counter<u64>,
    duration: Histogram<f64>,
    lag: Histogram<f64>,
    provider: SdkMeterProvider,
}

impl Instruments {
    /// Creates the instruments. Without an exporter, they do nothing.
    fn new(exporter: Option<impl PushMetricExporter>, resource: Resource) -> Instruments {
        let mut provider = SdkMeterProvider::builder().with_resource(resource).with_view(
            |instrument: &Instrument| {
                let exponential = Aggregation::Base2ExponentialHistogram {
                    max_size: 160,
                    max_scale: 20,
                    record_min_max: true,
                };
                (instrument.kind() == InstrumentKind::Histogram)
                    .then(|| Stream::builder().with_aggregation(exponential).build().ok())?
            },
        );
        if let Some(exporter) = exporter {
            provider = provider.with_periodic_exporter(exporter);
        }
        let provider = provider.build();
        let meter = provider.meter("probity");
        Instruments {
            runs: meter
                .u64_counter("probity.runs")
                .with_description("Finished runs, by outcome and reason.")
                .build(),
            duration: meter
                .f64_histogram("probity.run.duration")
                .with_unit("s")
                .with_description("How long runs took.")
                .build(),
            lag: meter
                .f64_histogram("probity.run.lag")
                .with_unit("s")
                .with_description("How late runs started.")
                .build(),
            provider,
        }
    }

    fn count(&self, attributes: &[KeyValue], duration_seconds: Option<f64>) {
        self.runs.add(1, attributes);
        if let Some(seconds) = duration_seconds {
            self.duration.record(seconds, attributes);
        }
    }

    fn series(&self, attributes: &[KeyValue]) -> Series {
        Series(Some((self.runs.bind(attributes), self.duration.bind(attributes))))
    }
}

/// Handles to the run counter and the duration histogram for one set of attributes. Callers keep
/// these handles, because finding a metric by its attributes costs more than counting a run.
///
/// Do not create a `Series` for missed runs. They have no duration, so their histogram would stay
/// empty. That useless histogram would still be exported, because creating a `Series` starts the
/// export of both metrics.
///
/// The OpenTelemetry SDK calls such handles "bound instruments". They are experimental, and only
/// this type uses them.
#[derive(Debug)]
pub struct Series(Option<(BoundCounter<u64>, BoundHistogram<f64>)>);

impl Series {
    /// Counts a finished run.
    pub fn count(&self, duration_seconds: f64) {
        let Some((runs, duration)) = &self.0 else { return };
        runs.add(1);
        duration.record(duration_seconds);
    }
}

/// An exporter that drops all spans.
#[derive(Debug)]
struct NoSpans;

impl opentelemetry_sdk::trace::SpanExporter for NoSpans {
    async fn export(&self, _: Vec<SpanData>) -> OTelSdkResult {
        Ok(())
    }
}

/// The exporter of spans and metrics. It is cheap to clone. Without an endpoint it does nothing.
#[derive(Debug, Clone, Default)]
pub struct Otel {
    inner: Option<Arc<Inner>>,
}

#[derive(Debug)]
struct Inner {
    spans: BatchSpanProcessor,
    metrics: Instruments,
}

fn is_set(name: &str) -> bool {
    std::env::var_os(name).is_some_and(|v| !v.is_empty())
}

impl Otel {
    /// Creates the exporter that the environment variables describe. `service` is used as
    /// `service.name` unless `OTEL_SERVICE_NAME` is set. Call it on a tokio runtime.
    pub fn from_env(
        service: &str,
        attributes: &[(&'static str, String)],
    ) -> Result<Otel, OtelError> {
        if !is_configured() {
            return Ok(Otel::default());
        }
        let mut resource = Resource::builder()
            .with_attributes(attributes.iter().map(|(k, v)| KeyValue::new(*k, v.clone())));
        if !is_set("OTEL_SERVICE_NAME") {
            resource = resource.with_service_name(service.to_owned());
        }
        let resource = resource.build();
        let (spans, metrics) = exporters::create()?;
        let mut spans = match spans {
            Some(exporter) => BatchSpanProcessor::builder(exporter).build(),
            None => BatchSpanProcessor::builder(NoSpans).build(),
        };
        spans.set_resource(&resource);
        let metrics = Instruments::new(metrics, resource);
        Ok(Otel { inner: Some(Arc::new(Inner { spans, metrics })) })
    }

    /// Whether anything is exported.
    pub fn enabled(&self) -> bool {
        self.inner.is_some()
    }

    /// Queues a span for export. A full queue drops it.
    pub fn export(&self, span: Span) {
        let Some(inner) = &self.inner else { return };
        let context = |trace: &str, span: &str| {
            let trace = TraceId::from_hex(trace).unwrap_or(TraceId::INVALID);
            let span = SpanId::from_hex(span).unwrap_or(SpanId::INVALID);
            SpanContext::new(trace, span, TraceFlags::SAMPLED, false, TraceState::default())
        };
        let time = |us: i64| SystemTime::UNIX_EPOCH + Duration::from_micros(us.max(0) as u64);
        let mut links = SpanLinks::default();
        // A link needs a span id. The id of a game day's first span is the first half of its trace
        // id.
        links.links = span
            .links
            .iter()
            .filter(|t| t.len() == 32)
            .map(|t| Link::with_context(context(t, &t[..16])))
            .collect();
        inner.spans.on_end(SpanData {
            span_context: context(&span.trace_id, &span.span_id),
            parent_span_id: SpanId::from_hex(&span.parent_id).unwrap_or(SpanId::INVALID),
            parent_span_is_remote: false,
            span_kind: if span.client { SpanKind::Client } else { SpanKind::Internal },
            name: span.name,
            start_time: time(span.start_us),
            end_time: time(span.end_us),
            attributes: span.attributes,
            dropped_attributes_count: 0,
            events: SpanEvents::default(),
            links,
            status: span.error.map_or(Status::Unset, Status::error),
            instrumentation_scope: InstrumentationScope::builder("probity")
                .with_version(env!("CARGO_PKG_VERSION"))
                .build(),
        });
    }

    /// Counts a finished run. A missed run has no duration.
    pub fn count(&self, attributes: &[KeyValue], duration_seconds: Option<f64>) {
        if let Some(inner) = &self.inner {
            inner.metrics.count(attributes, duration_seconds);
        }
    }

    /// Returns handles to the run counter and the duration histogram for these attributes. A caller
    /// that keeps the handles avoids a lookup for each run.
    pub fn series(&self, attributes: &[KeyValue]) -> Series {
        self.inner.as_ref().map_or(Series(None), |inner| inner.metrics.series(attributes))
    }

    /// Records how late a run started. The delay describes the prober and not the check, so the
    /// metric has no attributes.
    pub fn record_lag(&self, seconds: f64) {
        if let Some(inner) = &self.inner {
            inner.metrics.lag.record(seconds, &[]);
        }
    }

    /// Sends the remaining spans and metrics.
    pub async fn shutdown(&self) {
        let Some(inner) = self.inner.clone() else { return };
        let _ = tokio::task::spawn_blocking(move || {
            let _ = inner.spans.shutdown_with_timeout(SHUTDOWN_TIMEOUT);
            let _ = inner.metrics.provider.shutdown_with_timeout(SHUTDOWN_TIMEOUT);
        })
        .await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use opentelemetry_sdk::metrics::Temporality;
    use opentelemetry_sdk::metrics::data::{AggregatedMetrics, MetricData, ResourceMetrics};
    use std::sync::{Mutex, PoisonError};

    /// A test exporter that keeps the latest export. Each entry is one series: the metric's name,
    /// the value of the first attribute, and the count.
    #[derive(Debug, Clone, Default)]
    pub(crate) struct Exported(Arc<Mutex<Vec<(String, String, u64)>>>);

    impl PushMetricExporter for Exported {
        async fn export(&self, metrics: &ResourceMetrics) -> OTelSdkResult {
            let mut exported = self.0.lock().unwrap_or_else(PoisonError::into_inner);
            exported.clear();
            let outcome = |mut attributes: Box<dyn Iterator<Item = &KeyValue> + '_>| {
                attributes.next().map(|a| a.value.to_string()).unwrap_or_default()
            };
            for metric in metrics.scope_metrics().flat_map(|scope| scope.metrics()) {
                match metric.data() {
                    AggregatedMetrics::U64(MetricData::Sum(sum)) => {
                        exported.extend(sum.data_points().map(|p| {
                            (metric.name().to_owned(), outcome(Box::new(p.attributes())), p.value())
                        }));
                    }
                    AggregatedMetrics::F64(MetricData::ExponentialHistogram(histogram)) => {
                        exported.extend(histogram.data_points().map(|p| {
                            (
                                metric.name().to_owned(),
                                outcome(Box::new(p.attributes())),
                                p.count() as u64,
                            )
                        }));
                    }
                    other => panic!("{} is {other:?}", metric.name()),
                }
            }
            Ok(())
        }

        fn force_flush(&self) -> OTelSdkResult {
            Ok(())
        }

        fn shutdown_with_timeout(&self, _: Duration) -> OTelSdkResult {
            Ok(())
        }

        fn temporality(&self) -> Temporality {
            Temporality::Cumulative
        }
    }

    #[test]
    fn missed_run_has_no_duration() {
        let exported = Exported::default();
        let metrics = Instruments::new(Some(exported.clone()), Resource::builder_empty().build());
        let otel = Otel {
            inner: Some(Arc::new(Inner {
                spans: BatchSpanProcessor::builder(NoSpans).build(),
                metrics,
            })),
        };
        let outcome = |outcome: &'static str| [KeyValue::new("probity.outcome", outcome)];
        let good = otel.series(&outcome("good"));
        good.count(0.25);
        good.count(0.5);
        otel.count(&outcome("bad"), Some(1.0));
        otel.count(&outcome("missed"), None);
        otel.inner
            .as_ref()
            .expect("the exporter is on")
            .metrics
            .provider
            .force_flush()
            .expect("exported");
        let mut found = exported.0.lock().unwrap_or_else(PoisonError::into_inner).clone();
        found.sort();
        let found: Vec<(&str, &str, u64)> =
            found.iter().map(|(name, word, n)| (name.as_str(), word.as_str(), *n)).collect();
        let runs = [
            ("probity.runs", "bad", 1),
            ("probity.runs", "good", 2),
            ("probity.runs", "missed", 1),
        ];
        assert_eq!(
            found,
            [&[("probity.run.duration", "bad", 1), ("probity.run.duration", "good", 2)], &runs[..]]
                .concat()
        );
    }
}
