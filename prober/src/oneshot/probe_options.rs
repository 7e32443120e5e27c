//! The flags of `probity probe`.

use probity_proto::v1::*;

/// Options of one-shot probes.
#[derive(Debug, Clone, Default)]
pub struct ProbeOptions {
    /// The settings of the HTTP request, such as method, headers, body, authentication, version and
    /// proxy. The URL, TLS options and expectations in this value are ignored, because they come
    /// from the target and the other options.
    pub http: HttpCheck,
    /// Accepted statuses. Empty: 2xx and 3xx.
    pub status: Vec<StatusRange>,
    /// Conditions that the body of an HTTP response must meet.
    pub body: Vec<BodyAssertion>,
    /// Expectations on the headers.
    pub headers: Vec<HeaderAssertion>,
    /// TLS options, for all kinds that support TLS.
    pub tls: TlsOptions,
    /// Whether TCP targets use TLS.
    pub tcp_tls: bool,
    /// The STARTTLS protocol of TCP and TLS targets.
    pub starttls: String,
    /// The text to send to TCP, UDP and WebSocket targets, and the expected answer.
    pub exchange: (String, String),
    /// Timeout of the run.
    pub timeout_us: u64,
    /// How many times a failed run is retried.
    pub retries: u32,
    /// Whether the target must be unreachable. If true, the probe succeeds for an unreachable
    /// target, and fails for a reachable one.
    pub invert: bool,
    /// Limits on the duration of phases.
    pub limits: Vec<PhaseLimit>,
    /// The names of the oddities that make a run bad, or `any`.
    pub fail_on: Vec<String>,
    /// What a second look may do after a failure.
    pub second_look: probity_proto::v1::LookMode,
    /// Address family, source address, resolver and fixed addresses.
    pub net: NetOptions,
    /// The names of the given flags that only an HTTP target takes.
    pub http_flags: Vec<&'static str>,
    /// The names of the given flags that only a target with TLS takes.
    pub tls_flags: Vec<&'static str>,
}
