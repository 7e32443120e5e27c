//! Creates the exporters that the environment variables configure.
//!
//! The OpenTelemetry SDK for Rust ignores some variables of the specification, so this module reads
//! them: `OTEL_SDK_DISABLED`, `OTEL_TRACES_EXPORTER`, `OTEL_METRICS_EXPORTER` and
//! `OTEL_EXPORTER_OTLP_CERTIFICATE`. It also passes the host's certificate authorities to the gRPC
//! client. Without them, the client would trust no collector.

use std::env;
use std::time::Duration;

use opentelemetry_otlp::tonic_types::transport::{Certificate, ClientTlsConfig};
use opentelemetry_otlp::{MetricExporter, SpanExporter, WithHttpConfig, WithTonicConfig};
use rustls::RootCertStore;

/// The exporters could not be created.
#[derive(Debug, thiserror::Error)]
#[error(
    "cannot start the OpenTelemetry exporters: check the environment variables \
     OTEL_EXPORTER_OTLP_..."
)]
pub struct OtelError(#[source] Box<dyn std::error::Error + Send + Sync>);

fn boxed(e: impl std::error::Error + Send + Sync + 'static) -> OtelError {
    OtelError(Box::new(e))
}

/// How long the HTTP exporter waits for the collector, unless `OTEL_EXPORTER_OTLP_TIMEOUT` is set.
const TIMEOUT_DEFAULT: Duration = Duration::from_secs(10);

fn value(name: &str) -> Option<String> {
    env::var(name).ok().filter(|value| !value.is_empty())
}

/// Whether the environment has an endpoint for spans, and does not turn OpenTelemetry off.
pub fn is_configured() -> bool {
    let is_disabled = value("OTEL_SDK_DISABLED").is_some_and(|v| v.eq_ignore_ascii_case("true"));
    let endpoints = ["OTEL_EXPORTER_OTLP_ENDPOINT", "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT"];
    !is_disabled && endpoints.iter().any(|name| value(name).is_some())
}

/// A kind of telemetry data, as named in the environment variables.
#[derive(Debug, Clone, Copy)]
enum Signal {
    Traces,
    Metrics,
}

impl Signal {
    fn word(self) -> &'static str {
        match self {
            Signal::Traces => "TRACES",
            Signal::Metrics => "METRICS",
        }
    }

    /// Whether the signal is exported. Setting `OTEL_TRACES_EXPORTER` or `OTEL_METRICS_EXPORTER` to
    /// `none` turns that signal off.
    fn is_on(self) -> bool {
        value(&format!("OTEL_{}_EXPORTER", self.word())).is_none_or(|v| v.trim() != "none")
    }

    /// Reads an OTLP setting from this signal's environment variable. Falls back to the variable
    /// that all signals share.
    fn setting(self, name: &str) -> Option<String> {
        value(&format!("OTEL_EXPORTER_OTLP_{}_{name}", self.word()))
            .or_else(|| value(&format!("OTEL_EXPORTER_OTLP_{name}")))
    }

    /// Reads the CA certificates (PEM) that verify the collector. `None` means that the host's
    /// certificate authorities are used.
    fn certificate(self) -> Result<Option<Vec<u8>>, OtelError> {
        let Some(path) = self.setting("CERTIFICATE") else { return Ok(None) };
        let read = std::fs::read(&path);
        read.map(Some).map_err(|e| {
            let text = format!("cannot read {path:?} (OTEL_EXPORTER_OTLP_CERTIFICATE): {e}");
            boxed(std::io::Error::new(e.kind(), text))
        })
    }

    /// The TLS options for gRPC. `None` if the endpoint uses plain text.
    fn grpc_tls(self) -> Result<Option<ClientTlsConfig>, OtelError> {
        if !self.setting("ENDPOINT").is_some_and(|url| url.starts_with("https:")) {
            return Ok(None);
        }
        let tls = ClientTlsConfig::new();
        Ok(Some(match self.certificate()? {
            Some(pem) => tls.ca_certificate(Certificate::from_pem(pem)),
            None => {
                let mut roots = RootCertStore::empty();
                roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
                tls.trust_anchors(roots.roots)
            }
        }))
    }

    /// An HTTP client that trusts the configured certificate authorities. `None` if none are
    /// configured; the exporter then uses its default client.
    fn http_client(self) -> Result<Option<reqwest::blocking::Client>, OtelError> {
        let Some(pem) = self.certificate()? else { return Ok(None) };
        let timeout = self.setting("TIMEOUT").and_then(|text| text.parse().ok());
        let client = reqwest::blocking::Client::builder()
            .timeout(timeout.map_or(TIMEOUT_DEFAULT, Duration::from_millis))
            .tls_certs_only(reqwest::Certificate::from_pem_bundle(&pem).map_err(boxed)?);
        client.build().map(Some).map_err(boxed)
    }
}

/// The span exporter and the metric exporter. Each is `None` if its export is turned off.
pub(crate) type Exporters = (Option<SpanExporter>, Option<MetricExporter>);

/// Creates the exporters. Call it on a tokio runtime.
pub(crate) fn create() -> Result<Exporters, OtelError> {
    if value("OTEL_EXPORTER_OTLP_PROTOCOL").is_some_and(|p| p.starts_with("http/")) {
        // The blocking HTTP client must not be created on a thread of the runtime.
        return std::thread::spawn(over_http).join().unwrap_or_else(|_| {
            Err(boxed(std::io::Error::other("the HTTP exporter could not be created")))
        });
    }
    over_grpc()
}

fn over_http() -> Result<Exporters, OtelError> {
    let (mut spans, mut metrics) = (None, None);
    if Signal::Traces.is_on() {
        let mut builder = SpanExporter::builder().with_http();
        if let Some(client) = Signal::Traces.http_client()? {
            builder = builder.with_http_client(client);
        }
        spans = Some(builder.build().map_err(boxed)?);
    }
    if Signal::Metrics.is_on() {
        let mut builder = MetricExporter::builder().with_http();
        if let Some(client) = Signal::Metrics.http_client()? {
            builder = builder.with_http_client(client);
        }
        metrics = Some(builder.build().map_err(boxed)?);
    }
    Ok((spans, metrics))
}

fn over_grpc() -> Result<Exporters, OtelError> {
    let (mut spans, mut metrics) = (None, None);
    if Signal::Traces.is_on() {
        let mut builder = SpanExporter::builder().with_tonic();
        if let Some(tls) = Signal::Traces.grpc_tls()? {
            builder = builder.with_tls_config(tls);
        }
        spans = Some(builder.build().map_err(boxed)?);
    }
    if Signal::Metrics.is_on() {
        let mut builder = MetricExporter::builder().with_tonic();
        if let Some(tls) = Signal::Metrics.grpc_tls()? {
            builder = builder.with_tls_config(tls);
        }
        metrics = Some(builder.build().map_err(boxed)?);
    }
    Ok((spans, metrics))
}
