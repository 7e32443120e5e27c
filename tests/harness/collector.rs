//! An OTLP collector for tests. It decodes traces with the official definitions.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::common::v1::any_value::Value;
use opentelemetry_proto::tonic::trace::v1::Span;
use prost::Message;

use super::{PATIENCE, Recorder, Response, wait_for};

/// Receives OTLP over HTTP. The path `/pager` is a webhook that rejects its first notification.
#[derive(Debug, Clone)]
pub struct Collector {
    pub address: SocketAddr,
    recorder: Recorder,
}

impl Collector {
    pub fn start() -> Collector {
        let was_paged = AtomicBool::new(false);
        let recorder = Recorder::answering(move |request| {
            let is_first_page = request.path == "/pager" && !was_paged.swap(true, Ordering::SeqCst);
            Response::new(if is_first_page { 503 } else { 200 }, "")
        });
        Collector { address: recorder.address, recorder }
    }

    /// The environment of processes that export to this collector.
    pub fn environment(&self) -> Vec<(String, String)> {
        let endpoint = format!("http://{}", self.address);
        [
            ("OTEL_EXPORTER_OTLP_ENDPOINT", endpoint.as_str()),
            ("OTEL_EXPORTER_OTLP_PROTOCOL", "http/protobuf"),
            ("OTEL_BSP_SCHEDULE_DELAY", "100"),
        ]
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .into()
    }

    fn decode(body: &[u8]) -> Vec<(String, Span)> {
        let request = ExportTraceServiceRequest::decode(body).expect("the official definitions");
        let mut spans = Vec::new();
        for part in request.resource_spans {
            let attributes = part.resource.unwrap_or_default().attributes;
            let text = |name: &str| {
                let found = attributes.iter().find(|a| a.key == name);
                match found.and_then(|a| a.value.clone()).and_then(|v| v.value) {
                    Some(Value::StringValue(text)) => text,
                    other => panic!("{name} is {other:?}"),
                }
            };
            // The command has a new instance id each time.
            let process = match text("service.name").as_str() {
                "probity" => "command".to_owned(),
                _ => text("service.instance.id"),
            };
            let scopes = part.scope_spans.into_iter();
            spans.extend(scopes.flat_map(|s| s.spans).map(|span| (process.clone(), span)));
        }
        spans
    }

    /// The spans that arrived, each with the name of its process.
    pub fn spans(&self) -> Vec<(String, Span)> {
        let exports = self.recorder.requests().into_iter().filter(|r| r.path == "/v1/traces");
        exports.flat_map(|request| Collector::decode(&request.body)).collect()
    }

    /// The raw bytes of everything that arrived. Strings appear in them as plain text.
    pub fn bytes(&self) -> Vec<u8> {
        let exports = self.recorder.requests().into_iter().filter(|r| r.path != "/pager");
        exports.flat_map(|request| request.body).collect()
    }

    /// Finds the traces that contain a span called `name`. For every span in these traces, returns
    /// its path from the root span: `PROCESS:SPAN/PROCESS:SPAN`.
    fn paths(&self, name: &str) -> BTreeSet<String> {
        let spans = self.spans();
        let traces: BTreeSet<&[u8]> =
            spans.iter().filter(|(_, s)| s.name == name).map(|(_, s)| &s.trace_id[..]).collect();
        let path = |(process, span): &(String, Span)| {
            let mut path = format!("{process}:{}", span.name);
            let mut parent = &span.parent_span_id;
            while !parent.is_empty() {
                let Some((process, above)) =
                    spans.iter().find(|(_, s)| s.span_id == *parent && s.trace_id == span.trace_id)
                else {
                    return format!("?/{path}");
                };
                path = format!("{process}:{}/{path}", above.name);
                parent = &above.parent_span_id;
            }
            path
        };
        spans.iter().filter(|(_, s)| traces.contains(&s.trace_id[..])).map(path).collect()
    }

    /// Waits for a span with this name.
    pub fn wait_for_span(&self, name: &str) {
        wait_for(name, || self.spans().iter().any(|(_, s)| s.name == name).then_some(()));
    }

    /// Waits until every span path in `wanted` appears in a trace that contains a span called
    /// `name`.
    pub fn wait_for_paths(&self, name: &str, wanted: &[String]) {
        let deadline = Instant::now() + PATIENCE;
        loop {
            let found = self.paths(name);
            if wanted.iter().all(|path| found.contains(path)) {
                return;
            }
            assert!(Instant::now() < deadline, "expected {wanted:#?}, and received {found:#?}");
            std::thread::sleep(Duration::from_millis(200));
        }
    }
}
