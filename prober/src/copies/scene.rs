//! Adapts a check to the stand-in of one mode, so that only the fault can make it fail.
//!
//! The copy keeps each expectation that the fault touches: a wrong page meets the probe's status,
//! body assertions and captures. The copy drops the others, which the real target still meets
//! during such a failure, for example a header or a stapled OCSP response. It also drops the way to
//! the target (proxy, source address, STARTTLS, QUIC) and all references to secrets.

use probity_proto::drill_mode;
use probity_proto::v1::check_kind::Kind;
use probity_proto::v1::*;

/// A pattern that any answer matches.
const ANY_ANSWER: &str = ".";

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
        let mode = if mode == DrillMode::PartialErrors { single_error(original) } else { mode };
        let mut kind = original.clone();
        let options = match &mut kind {
            Kind::Http(check) => Some(http(check, mode)),
            Kind::Tcp(check) => Some(tcp(check, mode)),
            Kind::Dns(check) => Some(dns(check, mode)),
            Kind::Websocket(check) => Some(websocket(check, mode)),
            Kind::Tls(check) => {
                check.starttls.clear();
                Some(&mut check.options)
            }
            Kind::Grpc(check) => {
                check.secret_metadata.clear();
                if mode != DrillMode::PartialErrors {
                    check.statuses.clear();
                }
                Some(&mut check.tls)
            }
            Kind::Udp(check) => {
                if !changes_answer(mode) {
                    check.expect.clear();
                }
                None
            }
            Kind::Icmp(check) => {
                icmp(check);
                None
            }
            Kind::Push(_) => None,
            Kind::Command(_) | Kind::Browser(_) => None,
        };
        let tls_name = options.filter(|_| drill_mode::uses_tls(original)).map(|options| {
            let options = options.get_or_insert_default();
            tls(options, mode, ca_pem);
            let name = Some(options.server_name.as_str()).filter(|name| !name.is_empty());
            let name = probity_dns::Host::parse(name.unwrap_or(drill_mode::host(original)));
            name.into_text().trim_end_matches('.').to_owned()
        });
        Scene { mode, kind, tls_name }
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
                    && matches!(self.kind, Kind::Tcp(_) | Kind::Websocket(_));
        match self.mode {
            DrillMode::None | DrillMode::Baseline => false,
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
    if !changes_answer(mode) || mode == DrillMode::WrongAddress {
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

/// What one of the partial errors is for a kind of check.
fn single_error(kind: &Kind) -> DrillMode {
    match kind {
        Kind::Http(_) | Kind::Grpc(_) | Kind::Push(_) => DrillMode::PartialErrors,
        Kind::Tcp(_) | Kind::Tls(_) | Kind::Udp(_) | Kind::Websocket(_) => DrillMode::Refused,
        Kind::Command(_) | Kind::Browser(_) => DrillMode::Refused,
        Kind::Dns(_) => DrillMode::DnsFailure,
        Kind::Icmp(_) => DrillMode::Hangs,
    }
}

/// Whether the fault is in the content of the answer.
fn changes_answer(mode: DrillMode) -> bool {
    use DrillMode::{EmptyBody, LoginRedirect, PartialErrors, WrongAddress, WrongBody};
    matches!(mode, PartialErrors | WrongBody | EmptyBody | LoginRedirect | WrongAddress)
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

/// Like the functions for the other kinds, adapts the check and returns its TLS options.
fn http(check: &mut HttpCheck, mode: DrillMode) -> &mut Option<TlsOptions> {
    check.steps = check.faulty_steps().cloned().collect();
    (check.proxy, check.auth, check.reuse) = (None, None, false);
    check.body_secret_ref.clear();
    if check.version() == HttpVersion::HttpVersion3 {
        check.set_version(HttpVersion::Auto);
    }
    http_expect(&mut check.expect, mode);
    for step in &mut check.steps {
        step.auth = None;
        step.body_secret_ref.clear();
        step.captures.retain(|capture| changes_answer(mode) && capture.header.is_empty());
        http_expect(&mut step.expect, mode);
    }
    &mut check.tls
}

fn http_expect(expect: &mut Option<HttpExpect>, mode: DrillMode) {
    *expect = expect.take().filter(|_| changes_answer(mode));
    if let Some(expect) = expect {
        expect.versions.clear();
        expect.headers.retain(|header| changes_header(mode, header));
    }
}

/// Whether the fault decides an assertion on a header. A server that sends a wrong body usually
/// keeps its headers.
fn changes_header(mode: DrillMode, header: &HeaderAssertion) -> bool {
    use header_assertion::Assertion::{Absent, Equals, Matches};
    let is_other_page = matches!(mode, DrillMode::LoginRedirect | DrillMode::WrongAddress);
    match (header.name.to_ascii_lowercase().as_str(), &header.assertion) {
        ("content-length", assertion) => !matches!(assertion, Some(Absent(_))),
        ("location", _) => is_other_page,
        // The other page is HTML, but a real server could spell that in any way.
        ("content-type", Some(Equals(text) | Matches(text))) => {
            is_other_page && !text.to_ascii_lowercase().contains("html")
        }
        _ => false,
    }
}

fn tcp(check: &mut TcpCheck, mode: DrillMode) -> &mut Option<TlsOptions> {
    check.starttls.clear();
    check.dialogue.retain(|step| !matches!(step.step, Some(tcp_step::Step::StartTls(_))));
    check.lines.iter_mut().for_each(|line| line.start_tls = false);
    if !changes_answer(mode) && check.reads_answer() {
        check.dialogue.clear();
        check.lines.clear();
        check.expect = ANY_ANSWER.to_owned();
    }
    &mut check.tls
}

fn websocket(check: &mut WebSocketCheck, mode: DrillMode) -> &mut Option<TlsOptions> {
    check.secret_headers.clear();
    check.subprotocols.clear();
    check.headers.retain(|header| !header.name.eq_ignore_ascii_case("sec-websocket-protocol"));
    let expects =
        |step: &WebSocketStep| matches!(step.step, Some(web_socket_step::Step::Expect(_)));
    check.dialogue.retain(|step| changes_answer(mode) && expects(step));
    &mut check.tls
}

fn dns(check: &mut DnsCheck, mode: DrillMode) -> &mut Option<TlsOptions> {
    check.validate = None;
    if check.server.is_empty() {
        check.server = "localhost".to_owned();
        check.set_transport(DnsTransport::Udp);
    }
    let real =
        check.expect.take().filter(|_| changes_answer(mode) || mode == DrillMode::DnsFailure);
    // The wrong address stands for as many records as the probe wants.
    let at_least = |count: u32| count.min(1);
    check.expect = real.map(|real| DnsExpect {
        rcodes: real.rcodes,
        min_answers: at_least(real.min_answers),
        answers: real.answers,
        answer: real.answer.map(|section| DnsSectionExpect {
            min_count: at_least(section.min_count),
            ttl_min_s: 0,
            ttl_max_s: 0,
            ..section
        }),
        ..DnsExpect::default()
    });
    &mut check.tls
}

fn icmp(check: &mut IcmpCheck) {
    *check = IcmpCheck {
        host: std::mem::take(&mut check.host),
        count: check.count,
        packet_interval_us: check.packet_interval_us,
        payload_bytes: check.payload_bytes,
        ttl: check.ttl,
        max_loss_ppm: check.max_loss_ppm,
        ..IcmpCheck::default()
    };
}
