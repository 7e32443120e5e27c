//! Adapts a check to the stand-in of one mode, so that only the fault can make it fail.
//!
//! The copy keeps each expectation that the fault touches: a wrong page meets the probe's status,
//! body assertions and captures. The copy drops the others, which the real target still meets
//! during such a failure, for example a header or a stapled OCSP response. It also drops the way to
//! the target (proxy, source address, STARTTLS, QUIC) and all references to secrets.
//! Each kind does its part of this in `Runnable::adapt_copy`.
//!
//! Of several `requests`, a copy makes only those that go to the same server as the last one.

use probity_proto::drill_mode;
use probity_proto::v1::check_kind::Kind;
use probity_proto::v1::*;

use crate::kinds::{Protocol, runnable, runnable_mut};

/// A fault, and the check that meets it.
#[derive(Debug)]
pub(super) struct Scene {
    pub(super) mode: DrillMode,
    pub(super) kind: Kind,
    /// The name that the check expects in a certificate, if it uses TLS.
    pub(super) tls_name: Option<String>,
}

impl Scene {
    /// `ca_pem` is the authority of the stand-ins.
    pub(super) fn new(original: &Kind, mode: DrillMode, ca_pem: &str) -> Scene {
        let protocol = runnable(original).stand_in_protocol();
        let mode = if mode == DrillMode::PartialErrors { single_error(protocol) } else { mode };
        let mut kind = original.clone();
        let options = runnable_mut(&mut kind).adapt_copy(mode);
        let tls_name = options.filter(|_| drill_mode::uses_tls(original)).map(|options| {
            let options = options.get_or_insert_default();
            tls(options, mode, ca_pem);
            let name = Some(options.server_name.as_str()).filter(|name| !name.is_empty());
            let name = probity_dns::Host::parse(name.unwrap_or(drill_mode::host(original)));
            name.into_text().trim_end_matches('.').to_owned()
        });
        Scene { mode, kind, tls_name }
    }

    /// What the stand-in speaks with the adapted check.
    pub(super) fn protocol(&self) -> Protocol {
        runnable(&self.kind).stand_in_protocol()
    }

    /// The time-outs, retries and limits of the copy.
    pub(super) fn frame(&self, spec: &CheckSpec) -> CheckSpec {
        let is_delayed = |limit: &&PhaseLimit| match limit.phase.as_str() {
            "resolve" | "connect" | "transfer" => false,
            "tls" => self.mode == DrillMode::Slow && self.ends_with_handshake(),
            _ => self.mode == DrillMode::Slow,
        };
        CheckSpec {
            timeout_us: spec.timeout_us,
            attempt_timeout_us: spec.attempt_timeout_us,
            retries: spec.retries,
            limits: spec.limits.iter().filter(is_delayed).cloned().collect(),
            kind: Some(CheckKind { kind: Some(self.kind.clone()) }),
            ..CheckSpec::default()
        }
    }

    /// Whether the check waits for no answer after its handshake.
    pub(super) fn ends_with_handshake(&self) -> bool {
        matches!(&self.kind, Kind::Tls(_))
            || matches!(&self.kind, Kind::Tcp(check) if !check.reads_answer())
    }

    /// Whether the delays alone exceed a time limit. If they do not, a late run is due to a busy
    /// host, and must not count as proof that the probe sees slow answers.
    fn exceeds_limit(&self, frame: &CheckSpec) -> bool {
        let answers = if let Kind::Http(check) = &self.kind { check.steps.len().max(1) } else { 1 };
        let limits = frame.limits.iter().map(|limit| limit.max_us);
        let mut limits = limits.chain([frame.timeout_us, frame.attempt_timeout_us]);
        limits.any(|us| (1..=answers as u64 * drill_mode::SLOW_US).contains(&us))
    }

    /// Whether the fault can cause a bad run with this reason.
    pub(super) fn explains(&self, reason: Reason, frame: &CheckSpec) -> bool {
        use Reason::*;
        let is_distrusted = matches!(reason, TlsNameMismatch | TlsUntrusted | TlsPinMismatch);
        let is_wrong =
            matches!(reason, StatusMismatch | HeaderMismatch | BodyMismatch | BodyTooLarge)
                || matches!(reason, CaptureMissing | ExpectMismatch | GrpcStatus)
                || matches!(reason, DnsAnswerMismatch | DnsRcodeMismatch)
                || reason == ConnectionClosed
                    && matches!(self.protocol(), Protocol::Line | Protocol::WebSocket);
        match self.mode {
            DrillMode::None | DrillMode::Baseline | DrillMode::PacketLoss => false,
            DrillMode::Refused => reason == ConnectRefused,
            DrillMode::Hangs => is_late(reason),
            DrillMode::Slow => is_late(reason) && self.exceeds_limit(frame),
            DrillMode::PartialErrors | DrillMode::LoginRedirect => is_wrong,
            DrillMode::WrongBody | DrillMode::EmptyBody => is_wrong,
            DrillMode::CertificateExpired => matches!(reason, TlsExpired | TlsExpiresSoon),
            DrillMode::CertificateWrongName | DrillMode::CertificateUntrusted => is_distrusted,
            DrillMode::DnsFailure => reason == DnsServfail || is_wrong,
            DrillMode::WrongAddress => is_distrusted || is_wrong,
        }
    }
}

/// If the fault can hit a single page, returns a check for each request, with the request's name.
pub(super) fn single_requests(spec: &CheckSpec, mode: DrillMode) -> Vec<(&str, CheckSpec)> {
    let Some(Kind::Http(check)) = drill_mode::kind(spec) else { return Vec::new() };
    if !mode.changes_answer() || mode == DrillMode::WrongAddress {
        return Vec::new();
    }
    let alone = |step: &HttpStep| {
        let kind = Some(Kind::Http(HttpCheck { steps: vec![step.clone()], ..check.clone() }));
        CheckSpec { kind: Some(CheckKind { kind }), ..spec.clone() }
    };
    let steps = check.faulty_steps().filter(|step| !mode.is_of_body() || step.method != "HEAD");
    steps.map(|step| (step.name.as_str(), alone(step))).collect()
}

/// Whether a run failed because an answer came late or never.
pub(super) fn is_late(reason: Reason) -> bool {
    use Reason::*;
    matches!(reason, DnsTimeout | ConnectTimeout | TlsTimeout | RequestTimeout | ResponseTimeout)
        || matches!(reason, TransferTimeout | TooSlow | IcmpNoReply | IcmpLoss)
}

/// What one of the partial errors is in a protocol.
fn single_error(protocol: Protocol) -> DrillMode {
    use Protocol::*;
    match protocol {
        Http | Http2 | Grpc => DrillMode::PartialErrors,
        Line | Datagram | Silence | WebSocket => DrillMode::Refused,
        DnsOverUdp | DnsOverTcp | DnsOverHttps => DrillMode::DnsFailure,
        Ping => DrillMode::Hangs,
    }
}

fn tls(options: &mut TlsOptions, mode: DrillMode, ca_pem: &str) {
    let real = std::mem::take(options);
    options.server_name = real.server_name;
    options.skip_verify = real.skip_verify;
    options.ca_pem = ca_pem.to_owned();
    if mode == DrillMode::CertificateExpired {
        options.min_days = real.min_days;
    }
    // A certificate that expires or loses a name can keep its key and its authority.
    if mode == DrillMode::CertificateUntrusted {
        options.pins = real.pins;
    }
}
