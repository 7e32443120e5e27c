//! Exports spans and metrics to OpenTelemetry, for coordinators and probers.
//!
//! A run's outcome decides whether the run is traced. So the prober builds a run's spans only after
//! the run has ended, from the times that it measured. All other work opens a span when it starts
//! (see [`work`]).
//!
//! A signal is exported only if the environment has an endpoint for it. Spans wait in a bounded
//! queue, also while the collector is away. Nothing else waits for the collector.

mod endpoint;
mod exporters;
mod failure;
mod metrics;
mod partial_success;
mod pausing_client;
mod resource;
mod scope;
mod spans;
pub mod work;

use std::borrow::Cow;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use opentelemetry::trace::{
    Link, SpanContext, SpanId, SpanKind, Status, TraceFlags, TraceId, TraceState,
};
use opentelemetry::{KeyValue, Value};
use opentelemetry_sdk::trace::{SpanData, SpanEvents, SpanExporter, SpanLinks};
use probity_proto::credentials::{self, Scope};

pub use exporters::OtelError;
use exporters::{Signal, duration, variable};
pub use metrics::{Measured, Metrics, Packets, Reading, Run};
pub use spans::{Dropped, SpanReport};
use spans::{Settings, SpanQueue};

/// The time limit for sending the remaining spans and metrics at shutdown.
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

impl Span {
    fn into_data(mut self) -> SpanData {
        for attribute in &mut self.attributes {
            if let Value::String(text) = &attribute.value
                && let Some(redacted) = redact(text.as_str())
            {
                attribute.value = redacted.into();
            }
        }
        if let Some(redacted) = redact(&self.name) {
            self.name = redacted.into();
        }
        let error = self.error.map(|text| redact(&text).unwrap_or(text));
        let context = |trace: &str, span: &str| {
            let trace = TraceId::from_hex(trace).unwrap_or(TraceId::INVALID);
            let span = SpanId::from_hex(span).unwrap_or(SpanId::INVALID);
            SpanContext::new(trace, span, TraceFlags::SAMPLED, false, TraceState::default())
        };
        let time = |us: i64| SystemTime::UNIX_EPOCH + Duration::from_micros(us.max(0) as u64);
        let mut links = SpanLinks::default();
        // A link needs a span id. The id of a game day's first span is the first half of its trace
        // id.
        links.links = self
            .links
            .iter()
            .filter(|t| t.len() == 32)
            .map(|t| Link::with_context(context(t, &t[..16])))
            .collect();
        SpanData {
            span_context: context(&self.trace_id, &self.span_id),
            parent_span_id: SpanId::from_hex(&self.parent_id).unwrap_or(SpanId::INVALID),
            parent_span_is_remote: false,
            span_kind: if self.client { SpanKind::Client } else { SpanKind::Internal },
            name: self.name,
            start_time: time(self.start_us),
            end_time: time(self.end_us),
            attributes: self.attributes,
            dropped_attributes_count: 0,
            events: SpanEvents::default(),
            links,
            status: error.map_or(Status::Unset, Status::error),
            instrumentation_scope: scope::of_spans(),
        }
    }
}

/// Hides the credentials in URLs with the marker of the semantic conventions for `url.full`.
/// Returns `None` if the text has none.
fn redact(text: &str) -> Option<String> {
    match credentials::replace(text, Scope::Urls, "REDACTED") {
        Cow::Borrowed(_) => None,
        Cow::Owned(redacted) => Some(redacted),
    }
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

/// Whether the environment has an endpoint for spans, and does not turn them off.
pub fn is_configured() -> bool {
    Signal::Traces.is_on()
}

/// The exporter of spans and metrics. It is cheap to clone. Without an endpoint it does nothing.
#[derive(Debug, Clone, Default)]
pub struct Otel {
    spans: Option<Arc<SpanQueue>>,
    metrics: Option<Arc<Metrics>>,
    /// Describes the variables that have no effect. Logging starts later than the export.
    warnings: Arc<[String]>,
}

impl Otel {
    /// Creates the exporter that the environment variables describe. `service` and `attributes`
    /// describe the process, unless the variables give other values. Call it on a tokio runtime.
    pub fn from_env(
        service: &str,
        attributes: &[(&'static str, String)],
    ) -> Result<Otel, OtelError> {
        let (mut otel, mut warnings) = (Otel::default(), Vec::new());
        let resource = resource::from_env(service, attributes, &mut warnings);
        if let Some((mut exporter, hints)) = exporters::of_spans(&mut warnings)? {
            exporter.set_resource(&resource);
            let settings = Settings::from_env(&mut warnings);
            otel.spans = Some(Arc::new(SpanQueue::start(exporter, hints, settings)?));
        }
        if let Some((exporter, hints)) = exporters::of_metrics(&mut warnings)? {
            let interval = duration(variable("OTEL_METRIC_EXPORT_INTERVAL"), &mut warnings);
            let interval = interval.unwrap_or(metrics::INTERVAL_DEFAULT);
            otel.metrics = Some(Arc::new(Metrics::start(exporter, hints, resource, interval)?));
        }
        warnings.sort();
        warnings.dedup();
        Ok(Otel { warnings: warnings.into(), ..otel })
    }

    /// Whether spans are exported.
    pub fn enabled(&self) -> bool {
        self.spans.is_some()
    }

    /// The metrics of runs, if they are exported.
    pub fn metrics(&self) -> Option<&Metrics> {
        self.metrics.as_deref()
    }

    /// Queues a span for export. A full queue drops whole traces, and last those whose root span
    /// has an error. Spans may come before or after the root of their trace.
    pub fn export(&self, span: Span) {
        if let Some(spans) = &self.spans {
            spans.push(span.into_data());
        }
    }

    /// How many spans wait, and how many were dropped. All are 0 if spans are not exported.
    pub fn span_report(&self) -> SpanReport {
        self.spans.as_ref().map(|spans| spans.report()).unwrap_or_default()
    }

    /// Sends the remaining spans and metrics. It does not wait for a collector that is away.
    pub async fn shutdown(&self) {
        let spans = async {
            if let Some(spans) = &self.spans {
                spans.shutdown(SHUTDOWN_TIMEOUT).await;
            }
        };
        let metrics = async {
            if let Some(metrics) = &self.metrics {
                let _ = tokio::time::timeout(SHUTDOWN_TIMEOUT, metrics.flush()).await;
            }
        };
        tokio::join!(spans, metrics);
    }
}
