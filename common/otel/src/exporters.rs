//! Creates the exporters that the environment variables configure.
//!
//! Each `OTEL_EXPORTER_OTLP_` variable has a form for one signal, which wins over the shared form.
//! The OpenTelemetry SDK for Rust reads those for headers, compression, timeout and temporality.
//! This module reads the rest: what turns a signal on, its endpoint and protocol, and certificates.
//! It also passes the host's certificate authorities to the gRPC client, which knows none.

use std::time::Duration;

use opentelemetry_otlp::{
    MetricExporter, SpanExporter, WithExportConfig, WithHttpConfig, WithTonicConfig,
};
use rustls::RootCertStore;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use tonic::transport::{Certificate, Channel, ClientTlsConfig, Identity};

use crate::endpoint::{Endpoint, Given, Protocol};
use crate::failure::Hints;
use crate::pausing_client::PausingClient;

/// How long a client waits for the collector, unless `OTEL_EXPORTER_OTLP_TIMEOUT` is set.
const TIMEOUT_DEFAULT: Duration = Duration::from_secs(10);

/// A gRPC connection with a pending export is closed if it stays silent for this long, and then
/// does not acknowledge a ping within the timeout. Otherwise Linux keeps the connection to a
/// vanished collector for about 15 minutes. Servers limit pings, so an idle connection gets none.
const PING_AFTER: Duration = Duration::from_secs(8);
/// The first keep-alive packet of TCP finds such a connection while it is idle.
const TCP_KEEPALIVE: Duration = Duration::from_secs(30);

/// The exporters could not be created.
#[derive(Debug, thiserror::Error)]
#[error(
    "cannot start the OpenTelemetry exporters: check the environment variables \
     OTEL_EXPORTER_OTLP_..."
)]
pub struct OtelError(#[source] Box<dyn std::error::Error + Send + Sync>);

impl OtelError {
    pub(crate) fn new(cause: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> OtelError {
        OtelError(cause.into())
    }
}

/// The name and the value of an environment variable.
pub(crate) type Variable = (String, String);

/// Reads an environment variable. An empty one counts as not set.
pub(crate) fn variable(name: &str) -> Option<Variable> {
    let value = std::env::var(name).ok().filter(|value| !value.is_empty())?;
    Some((name.to_owned(), value))
}

/// Reads a positive number of milliseconds. Any other value gives a warning and `None`.
pub(crate) fn duration(variable: Option<Variable>, warnings: &mut Vec<String>) -> Option<Duration> {
    let (name, value) = variable?;
    let ms = value.parse().ok().filter(|ms| *ms > 0);
    if ms.is_none() {
        warnings.push(format!("{name}={value} is ignored: expected milliseconds, such as 5000"));
    }
    ms.map(Duration::from_millis)
}

/// Reads a positive number of spans. Any other value gives a warning and `None`.
pub(crate) fn count(variable: Option<Variable>, warnings: &mut Vec<String>) -> Option<usize> {
    let (name, value) = variable?;
    let count = value.parse().ok().filter(|count| *count > 0);
    if count.is_none() {
        warnings.push(format!("{name}={value} is ignored: expected a number, such as 2048"));
    }
    count
}

/// A kind of telemetry data.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Signal {
    Traces,
    Metrics,
}

/// How a signal reaches its collector.
enum Transport {
    Grpc(Channel),
    Http(reqwest::blocking::Client),
}

/// The PEM files of a signal. The type has no `Debug`, because it holds a private key.
struct Certificates {
    /// The certificates that verify the collector. `None`: the authorities of the host.
    authorities: Option<Vec<u8>>,
    client: Option<ClientCertificate>,
}

/// The PEM files with which Probity identifies itself to the collector.
struct ClientCertificate {
    chain: Vec<u8>,
    key: Vec<u8>,
}

impl Signal {
    fn word(self) -> &'static str {
        match self {
            Signal::Traces => "TRACES",
            Signal::Metrics => "METRICS",
        }
    }

    /// Whether the signal has an endpoint, and is not turned off.
    pub(crate) fn is_on(self) -> bool {
        let is = |name: &str, word| {
            variable(name).is_some_and(|(_, value)| value.trim().eq_ignore_ascii_case(word))
        };
        self.setting("ENDPOINT").is_some()
            && !is("OTEL_SDK_DISABLED", "true")
            && !is(&format!("OTEL_{}_EXPORTER", self.word()), "none")
    }

    fn setting(self, name: &str) -> Option<Variable> {
        variable(&format!("OTEL_EXPORTER_OTLP_{}_{name}", self.word()))
            .or_else(|| variable(&format!("OTEL_EXPORTER_OTLP_{name}")))
    }

    /// Returns `None` if the signal is off. `warnings` gets the values that have no effect.
    fn endpoint(self, warnings: &mut Vec<String>) -> Option<Endpoint> {
        let (name, url) = self.setting("ENDPOINT").filter(|_| self.is_on())?;
        Some(Endpoint::of(Given {
            url: &url,
            is_shared: name == "OTEL_EXPORTER_OTLP_ENDPOINT",
            protocol: self.protocol(warnings),
            is_insecure: self.setting("INSECURE").is_some_and(|v| v.1.eq_ignore_ascii_case("true")),
            signal_path: match self {
                Signal::Traces => "/v1/traces",
                Signal::Metrics => "/v1/metrics",
            },
        }))
    }

    fn transport(
        self,
        endpoint: &Endpoint,
        warnings: &mut Vec<String>,
    ) -> Result<Transport, OtelError> {
        // The SDK's own warning is lost, because logging starts later.
        if let Some((name, value)) = self.setting("COMPRESSION")
            && !["gzip", "none"].iter().any(|word| value.eq_ignore_ascii_case(word))
        {
            warnings.push(format!("{name}={value} is ignored: expected gzip or none"));
        }
        let timeout = duration(self.setting("TIMEOUT"), warnings).unwrap_or(TIMEOUT_DEFAULT);
        if endpoint.protocol == Protocol::Http {
            let client = reqwest::blocking::Client::builder().timeout(timeout);
            // Any header can be a credential, and a redirect would pass it on.
            let client = client.redirect(reqwest::redirect::Policy::none());
            return Ok(Transport::Http(self.certificates(warnings)?.http_client(client)?));
        }
        let mut grpc = Channel::from_shared(endpoint.url.clone())
            .map_err(OtelError::new)?
            .timeout(timeout)
            .connect_timeout(timeout)
            .tcp_keepalive(Some(TCP_KEEPALIVE))
            .http2_keep_alive_interval(PING_AFTER)
            .keep_alive_timeout(timeout);
        if endpoint.uses_tls() {
            let tls = self.certificates(warnings)?.grpc_tls();
            grpc = grpc.tls_config(tls).map_err(OtelError::new)?;
        }
        Ok(Transport::Grpc(grpc.connect_lazy()))
    }

    fn protocol(self, warnings: &mut Vec<String>) -> Option<Protocol> {
        let (name, value) = self.setting("PROTOCOL")?;
        let given = value.trim().to_ascii_lowercase();
        let uses_http = given.starts_with("http/");
        let used = if uses_http { "http/protobuf" } else { "grpc" };
        if given != used {
            let expected = "expected grpc or http/protobuf";
            warnings.push(format!("{name}={value} is read as {used}: {expected}"));
        }
        Some(if uses_http { Protocol::Http } else { Protocol::Grpc })
    }

    fn certificates(self, warnings: &mut Vec<String>) -> Result<Certificates, OtelError> {
        let authorities = self.file("CERTIFICATE").map_err(OtelError::new)?;
        // The collector may not ask for a client certificate, so the process starts without it.
        let client = self.client_certificate().unwrap_or_else(|problem| {
            warnings.push(format!("no client certificate is sent: {problem}"));
            None
        });
        Ok(Certificates { authorities, client })
    }

    fn client_certificate(self) -> Result<Option<ClientCertificate>, String> {
        let both = "OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE and OTEL_EXPORTER_OTLP_CLIENT_KEY";
        let client = match (self.file("CLIENT_CERTIFICATE")?, self.file("CLIENT_KEY")?) {
            (Some(chain), Some(key)) => ClientCertificate { chain, key },
            (None, None) => return Ok(None),
            (Some(_), None) | (None, Some(_)) => return Err(format!("expected both {both}")),
        };
        if !client.is_usable() {
            return Err(format!("expected a certificate and its unencrypted key as PEM in {both}"));
        }
        Ok(Some(client))
    }

    fn file(self, name: &str) -> Result<Option<Vec<u8>>, String> {
        let Some((name, path)) = self.setting(name) else { return Ok(None) };
        std::fs::read(&path).map(Some).map_err(|e| format!("cannot read {path:?} ({name}): {e}"))
    }
}

impl ClientCertificate {
    /// Whether both files can be parsed, and the key belongs to the certificate.
    #[allow(deprecated, reason = "all of Probity uses this provider")]
    fn is_usable(&self) -> bool {
        let chain: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&self.chain).collect();
        let (Ok(chain), Ok(key)) = (chain, PrivateKeyDer::from_pem_slice(&self.key)) else {
            return false;
        };
        CertifiedKey::from_der(chain, key, &rustls::crypto::ring::default_provider()).is_ok()
    }
}

fn host_authorities() -> RootCertStore {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    roots
}

impl Certificates {
    fn grpc_tls(self) -> ClientTlsConfig {
        let mut tls = ClientTlsConfig::new();
        if let Some(ClientCertificate { chain, key }) = self.client {
            tls = tls.identity(Identity::from_pem(chain, key));
        }
        if let Some(pem) = self.authorities {
            return tls.ca_certificate(Certificate::from_pem(pem));
        }
        tls.trust_anchors(host_authorities().roots)
    }

    fn http_client(
        self,
        mut client: reqwest::blocking::ClientBuilder,
    ) -> Result<reqwest::blocking::Client, OtelError> {
        if let Some(pem) = self.authorities {
            let authorities =
                reqwest::Certificate::from_pem_bundle(&pem).map_err(OtelError::new)?;
            client = client.tls_certs_only(authorities);
        } else if host_authorities().is_empty() {
            // Otherwise reqwest refuses to create a client, even for a collector without TLS.
            client = client.tls_certs_only([]);
        }
        if let Some(ClientCertificate { chain, key }) = self.client {
            let identity = reqwest::Identity::from_pem(&[chain, key].join(&b'\n'));
            client = client.identity(identity.map_err(OtelError::new)?);
        }
        // The blocking client must not be created on a thread of the runtime.
        let built = std::thread::spawn(|| client.build()).join();
        built.map_err(|_| OtelError::new("cannot create the HTTP client"))?.map_err(OtelError::new)
    }
}

/// Builds the exporter of a signal, with its hints. The SDK's builders for spans and metrics share
/// no trait.
macro_rules! build {
    ($exporter:ty, $signal:expr, $warnings:expr) => {{
        let Some(endpoint) = $signal.endpoint($warnings) else { return Ok(None) };
        let (builder, url) = (<$exporter>::builder(), endpoint.url.as_str());
        let exporter = match $signal.transport(&endpoint, $warnings)? {
            Transport::Grpc(channel) => builder.with_tonic().with_channel(channel).build(),
            Transport::Http(client) => {
                let client = PausingClient::new(client);
                let builder = builder.with_http().with_endpoint(url).with_http_client(client);
                builder.with_protocol(opentelemetry_otlp::Protocol::HttpBinary).build()
            }
        };
        Ok(Some((exporter.map_err(OtelError::new)?, Hints::of(&endpoint))))
    }};
}

/// Creates the exporter of spans, unless they are off. Call it on a tokio runtime.
pub(crate) fn of_spans(
    warnings: &mut Vec<String>,
) -> Result<Option<(SpanExporter, Hints)>, OtelError> {
    build!(SpanExporter, Signal::Traces, warnings)
}

/// Creates the exporter of metrics, unless they are off. Call it on a tokio runtime.
pub(crate) fn of_metrics(
    warnings: &mut Vec<String>,
) -> Result<Option<(MetricExporter, Hints)>, OtelError> {
    build!(MetricExporter, Signal::Metrics, warnings)
}
