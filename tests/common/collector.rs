//! An OTLP collector for tests. It decodes traces with the official definitions.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::common::v1::any_value::Value;
use opentelemetry_proto::tonic::trace::v1::Span;
use prost::Message;

use super::{PATIENCE, wait_for};

/// Receives OTLP over HTTP. The path `/pager` is a webhook that rejects its first notification.
#[derive(Debug, Clone)]
pub struct Collector {
    pub address: SocketAddr,
    /// The spans, each with the name of its process.
    spans: Arc<Mutex<Vec<(String, Span)>>>,
    pages: Arc<Mutex<usize>>,
    /// Everything that arrived, undecoded.
    bytes: Arc<Mutex<Vec<u8>>>,
}

impl Collector {
    pub fn start() -> Collector {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let address = listener.local_addr().expect("its address");
        let collector = Collector {
            address,
            spans: Arc::default(),
            pages: Arc::default(),
            bytes: Arc::default(),
        };
        let server = collector.clone();
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let server = server.clone();
                std::thread::spawn(move || server.serve(stream));
            }
        });
        collector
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

    fn serve(&self, mut stream: TcpStream) -> Option<()> {
        let mut reader = BufReader::new(stream.try_clone().ok()?);
        loop {
            let (mut path, mut length) = (String::new(), 0);
            loop {
                let mut line = String::new();
                if reader.read_line(&mut line).ok()? == 0 {
                    return None;
                }
                if let Some(rest) = line.strip_prefix("POST ") {
                    path = rest.split(' ').next()?.to_owned();
                }
                if let Some(n) = line.to_ascii_lowercase().strip_prefix("content-length:") {
                    length = n.trim().parse().ok()?;
                }
                if line.trim().is_empty() {
                    break;
                }
            }
            let mut body = vec![0; length];
            reader.read_exact(&mut body).ok()?;
            let status = self.receive(&path, &body);
            write!(stream, "HTTP/1.1 {status}\r\ncontent-length: 0\r\n\r\n").ok()?;
        }
    }

    fn receive(&self, path: &str, body: &[u8]) -> &'static str {
        if path == "/pager" {
            let mut pages = self.pages.lock().expect("not poisoned");
            *pages += 1;
            return if *pages == 1 { "503 Not yet" } else { "200 OK" };
        }
        self.bytes.lock().expect("not poisoned").extend(body);
        if path != "/v1/traces" {
            return "200 OK";
        }
        let request = ExportTraceServiceRequest::decode(body).expect("the official definitions");
        let mut spans = self.spans.lock().expect("not poisoned");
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
        "200 OK"
    }

    /// The spans that arrived, each with the name of its process.
    pub fn spans(&self) -> Vec<(String, Span)> {
        self.spans.lock().expect("not poisoned").clone()
    }

    /// The raw bytes of everything that arrived. Strings appear in them as plain text.
    pub fn bytes(&self) -> Vec<u8> {
        self.bytes.lock().expect("not poisoned").clone()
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
