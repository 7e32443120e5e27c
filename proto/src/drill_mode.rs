//! Lists the ways to fail that a drill can show to a check, and names them.
//!
//! The coordinator makes one copy of the check for each mode without an obstacle. The prober asks
//! the same function before it runs a copy, so the two cannot disagree.

use std::net::IpAddr;

use crate::v1::check_kind::Kind;
use crate::v1::{
    CheckSpec, DnsCheck, DnsTransport, DrillMode, DrillObstacle, HttpAuth, HttpCheck, HttpStep,
    TcpCheck, http_auth, tcp_step, web_socket_step,
};

/// The capability of a prober that runs copies. An older prober would ignore the mode.
pub const CAPABILITY: &str = "probe/drill";
/// How long an answer takes in [`DrillMode::Slow`].
pub const SLOW_US: u64 = 2_000_000;
/// In [`DrillMode::PartialErrors`], one of this many consecutive slots of a prober fails.
pub const PARTIAL_ONE_IN: u64 = 5;
/// A later page is a gap, unless the probe sets its own limit.
pub const PAGE_WITHIN_US: u64 = 3_600_000_000;
/// How long a prober keeps a connection without use. Servers commonly close theirs after 60 s.
pub const IDLE_US_MAX: u64 = 55_000_000;
/// The name of the mode in which only the probers of one zone meet an outage.
pub const ONE_ZONE: &str = "one_zone";
/// The name of the mode in which the resolver of all probers fails.
pub const RESOLVER_FAILURE: &str = "resolver_failure";
/// Begins the message of a good run of a copy. The requests that did not notice the fault follow.
pub const UNNOTICED_BY: &str = "not noticed by ";

/// The names of all ways to fail.
pub fn names() -> Vec<String> {
    let others = [RESOLVER_FAILURE, ONE_ZONE].map(str::to_owned);
    DrillMode::FAULTS.into_iter().map(DrillMode::label).chain(others).collect()
}

/// Returns the modes that make sense for the kind of a check. A mode with an obstacle cannot be
/// shown to this check.
pub fn modes(spec: &CheckSpec) -> Vec<(DrillMode, Option<DrillObstacle>)> {
    let Some(kind) = kind(spec) else { return Vec::new() };
    let of_kind = DrillMode::FAULTS.into_iter().filter(|mode| applies(*mode, kind));
    of_kind.map(|mode| (mode, obstacle(mode, spec, kind))).collect()
}

/// The mode that stands for a plain outage of the check's target.
pub fn outage(spec: &CheckSpec) -> DrillMode {
    if kind(spec).is_some_and(|kind| applies(DrillMode::Refused, kind)) {
        DrillMode::Refused
    } else {
        DrillMode::Hangs
    }
}

/// Whether a run may change something. No copy of such a check contacts the real target.
pub fn changes_target(spec: &CheckSpec) -> bool {
    // A new OAuth token can revoke the token of the real check.
    let changes = |method: &str, auth: &Option<HttpAuth>| {
        !matches!(method, "GET" | "HEAD" | "OPTIONS")
            || matches!(auth, Some(HttpAuth { auth: Some(http_auth::Auth::Oauth2(_)) }))
    };
    kind(spec).is_some_and(|kind| match kind {
        Kind::Http(check) if check.steps.is_empty() => changes(&check.method, &check.auth),
        Kind::Http(check) => check.steps.iter().any(|step| changes(&step.method, &step.auth)),
        Kind::Tcp(check) => {
            !check.send.is_empty()
                || check.lines.iter().any(|line| !line.send.is_empty())
                || check.dialogue.iter().any(|s| matches!(s.step, Some(tcp_step::Step::Send(_))))
        }
        Kind::Websocket(check) => check.dialogue.iter().any(|s| {
            use web_socket_step::Step::{Send, SendBinary};
            matches!(s.step, Some(Send(_) | SendBinary(_)))
        }),
        Kind::Udp(_) | Kind::Command(_) | Kind::Browser(_) => true,
        Kind::Dns(_) | Kind::Icmp(_) | Kind::Tls(_) | Kind::Grpc(_) | Kind::Push(_) => false,
    })
}

/// The kind of a check, if this release knows it.
pub fn kind(spec: &CheckSpec) -> Option<&Kind> {
    spec.kind.as_ref()?.kind.as_ref()
}

/// The steps that a fault hits: those that go to the last server that the check names. Steps to
/// other servers, such as a login service, are not the subject of the check.
pub fn faulty_steps(check: &HttpCheck) -> impl Iterator<Item = &HttpStep> {
    let last = check.steps.iter().map(|step| origin(&step.url)).rfind(|o| !o.contains("$("));
    check.steps.iter().filter(move |step| Some(origin(&step.url)) == last)
}

/// The name or address of the server that fails in a drill, without brackets and port.
pub fn host(kind: &Kind) -> &str {
    let address = address(kind);
    let address = address.split_once("://").map_or(address, |(_, rest)| rest);
    if let Some((inner, _)) = address.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
        return inner;
    }
    address.split_once(':').filter(|(_, port)| !port.contains(':')).map_or(address, |(h, _)| h)
}

/// Whether the check makes a TLS handshake with [`host`].
pub fn uses_tls(kind: &Kind) -> bool {
    match kind {
        Kind::Http(_) | Kind::Websocket(_) => {
            let scheme = address(kind).split(':').next().unwrap_or_default();
            ["https", "wss"].iter().any(|secure| secure.eq_ignore_ascii_case(scheme))
        }
        Kind::Tcp(check) => {
            let starts = |step: &_| matches!(step, Some(tcp_step::Step::StartTls(_)));
            check.tls.is_some()
                || !check.starttls.is_empty()
                || check.lines.iter().any(|line| line.start_tls)
                || check.dialogue.iter().any(|step| starts(&step.step))
        }
        Kind::Dns(check) => {
            !check.server.is_empty()
                && matches!(check.transport(), DnsTransport::Tls | DnsTransport::Https)
        }
        Kind::Grpc(check) => check.tls.is_some(),
        Kind::Tls(_) => true,
        Kind::Icmp(_) | Kind::Udp(_) | Kind::Push(_) => false,
        Kind::Command(_) | Kind::Browser(_) => false,
    }
}

/// Whether a TCP check waits for an answer.
pub fn reads_answer(check: &TcpCheck) -> bool {
    !check.expect.is_empty()
        || check.lines.iter().any(|line| !line.expect.is_empty())
        || check.dialogue.iter().any(|s| matches!(s.step, Some(tcp_step::Step::Expect(_))))
}

fn address(kind: &Kind) -> &str {
    match kind {
        Kind::Http(check) => origin(faulty_steps(check).next().map_or(&check.url, |s| &s.url)),
        Kind::Websocket(check) => origin(&check.url),
        Kind::Tcp(check) => &check.address,
        Kind::Tls(check) => &check.address,
        Kind::Udp(check) => &check.address,
        Kind::Grpc(check) => &check.address,
        Kind::Dns(check) => &check.server,
        Kind::Icmp(check) => &check.host,
        Kind::Push(_) | Kind::Command(_) | Kind::Browser(_) => "",
    }
}

/// A URL without its path.
fn origin(url: &str) -> &str {
    let start = url.find("://").map_or(0, |at| at + 3);
    url[start..].find(['/', '?', '#']).map_or(url, |end| &url[..start + end])
}

fn applies(mode: DrillMode, kind: &Kind) -> bool {
    use DrillMode::*;
    let is_common = matches!(mode, Hangs | Slow | PartialErrors | DnsFailure);
    let of_connection = is_common || mode == Refused || mode.is_certificate();
    match kind {
        Kind::Http(_) => true,
        Kind::Tcp(_) | Kind::Websocket(_) => of_connection || matches!(mode, WrongBody | EmptyBody),
        Kind::Tls(_) | Kind::Grpc(_) => of_connection,
        Kind::Udp(_) => is_common || matches!(mode, Refused | WrongBody | EmptyBody),
        Kind::Dns(check) => {
            let asks_address = matches!(check.record_type.as_str(), "A" | "AAAA");
            of_connection || mode == EmptyBody || mode == WrongAddress && asks_address
        }
        Kind::Icmp(_) => is_common,
        Kind::Push(_) => mode == Hangs,
        // The modes of a journey follow from the hosts of its baseline.
        Kind::Command(_) | Kind::Browser(_) => false,
    }
}

fn obstacle(mode: DrillMode, spec: &CheckSpec, kind: &Kind) -> Option<DrillObstacle> {
    use DrillMode::{DnsFailure, EmptyBody, Slow, WrongAddress, WrongBody};
    if spec.invert {
        return Some(DrillObstacle::Inverted);
    }
    if mode.is_certificate() {
        return (!uses_tls(kind)).then_some(DrillObstacle::NoTls);
    }
    if matches!(mode, DnsFailure | WrongAddress) && !matches!(kind, Kind::Dns(_)) {
        return name_obstacle(spec, kind);
    }
    let of_body = matches!(mode, WrongBody | EmptyBody);
    match kind {
        Kind::Http(check) => (of_body && only_heads(check)).then_some(DrillObstacle::NoBody),
        Kind::Tcp(check) => {
            let needs_answer = of_body || mode == Slow && !uses_tls(kind);
            (needs_answer && !reads_answer(check)).then_some(DrillObstacle::NoAnswerRead)
        }
        Kind::Websocket(check) => {
            let mut steps = check.dialogue.iter();
            let reads = steps.any(|s| matches!(s.step, Some(web_socket_step::Step::Expect(_))));
            (of_body && !reads).then_some(DrillObstacle::NoAnswerRead)
        }
        Kind::Dns(check) => (matches!(mode, EmptyBody | WrongAddress) && needs_real_records(check))
            .then_some(DrillObstacle::NeedsRealRecords),
        Kind::Icmp(check) => (mode == Slow || check.trace.as_ref().is_some_and(|t| t.alone))
            .then_some(DrillObstacle::NeedsNetwork),
        Kind::Push(_) => Some(DrillObstacle::Job),
        Kind::Tls(_) | Kind::Udp(_) | Kind::Grpc(_) => None,
        Kind::Command(_) | Kind::Browser(_) => None,
    }
}

fn name_obstacle(spec: &CheckSpec, kind: &Kind) -> Option<DrillObstacle> {
    let host = host(kind).trim_end_matches('.').to_lowercase();
    let is_fixed = host.contains(':')
        || host.parse::<IpAddr>().is_ok()
        || host.rsplit('.').next() == Some("localhost")
        || spec.net.as_ref().is_some_and(|net| net.hosts.contains_key(&host));
    if is_fixed {
        return Some(DrillObstacle::NoName);
    }
    matches!(kind, Kind::Http(check) if check.proxy.is_some()).then_some(DrillObstacle::Proxy)
}

fn only_heads(check: &HttpCheck) -> bool {
    if check.steps.is_empty() {
        return check.method == "HEAD";
    }
    faulty_steps(check).all(|step| step.method == "HEAD")
}

fn needs_real_records(check: &DnsCheck) -> bool {
    let answer = check.expect.as_ref().and_then(|expect| expect.answer.as_ref());
    check.validate.is_some() || answer.is_some_and(|section| section.records.is_some())
}

impl DrillMode {
    /// The modes with a fault, in the order in which reports list them.
    pub const FAULTS: [DrillMode; 12] = [
        DrillMode::Refused,
        DrillMode::Hangs,
        DrillMode::PartialErrors,
        DrillMode::Slow,
        DrillMode::WrongBody,
        DrillMode::EmptyBody,
        DrillMode::LoginRedirect,
        DrillMode::CertificateExpired,
        DrillMode::CertificateWrongName,
        DrillMode::CertificateUntrusted,
        DrillMode::DnsFailure,
        DrillMode::WrongAddress,
    ];

    /// Whether the fault is a bad certificate.
    pub fn is_certificate(self) -> bool {
        use DrillMode::{CertificateExpired, CertificateUntrusted, CertificateWrongName};
        matches!(self, CertificateExpired | CertificateWrongName | CertificateUntrusted)
    }

    /// The label in keys, JSON and metrics, such as `partial_errors`.
    pub fn label(self) -> String {
        self.as_str_name().trim_start_matches("DRILL_MODE_").to_ascii_lowercase()
    }

    /// The mode that has this label.
    pub fn from_label(label: &str) -> Option<DrillMode> {
        DrillMode::from_str_name(&format!("DRILL_MODE_{}", label.to_ascii_uppercase()))
    }

    /// A short name that fits every kind of check.
    pub fn title(self) -> &'static str {
        match self {
            DrillMode::None | DrillMode::Baseline => "no fault",
            DrillMode::Refused => "refused",
            DrillMode::Hangs => "hangs",
            DrillMode::Slow => "slow, 2 s",
            DrillMode::PartialErrors => "1 in 5 fails",
            DrillMode::WrongBody => "wrong answer",
            DrillMode::EmptyBody => "empty answer",
            DrillMode::LoginRedirect => "redirect to a login",
            DrillMode::CertificateExpired => "certificate expired",
            DrillMode::CertificateWrongName => "certificate misnamed",
            DrillMode::CertificateUntrusted => "certificate untrusted",
            DrillMode::DnsFailure => "DNS fails",
            DrillMode::WrongAddress => "wrong address",
        }
    }

    /// Says what a copy of this check meets.
    pub fn describe(self, spec: &CheckSpec) -> &'static str {
        match (self, kind(spec)) {
            (DrillMode::Refused, _) => "connection refused",
            (DrillMode::Slow, _) => "answers after 2 s",
            (DrillMode::Hangs, Some(Kind::Icmp(_))) => "no reply",
            (DrillMode::PartialErrors, Some(Kind::Http(_))) => "one answer in five is 500",
            (DrillMode::PartialErrors, _) => "one run in five fails",
            (DrillMode::WrongBody, Some(Kind::Http(_))) => "200 with an error page",
            (DrillMode::EmptyBody, Some(Kind::Http(_))) => "200 with an empty body",
            (DrillMode::DnsFailure, Some(Kind::Dns(_))) => "answers SERVFAIL",
            (mode, _) => mode.title(),
        }
    }
}

impl DrillObstacle {
    /// The label in JSON, such as `no_tls`.
    pub fn label(self) -> String {
        self.as_str_name().trim_start_matches("DRILL_OBSTACLE_").to_ascii_lowercase()
    }

    /// Says why the mode cannot be shown.
    pub fn describe(self) -> &'static str {
        match self {
            DrillObstacle::Unspecified => "the mode does not apply to this probe",
            DrillObstacle::NoTls => "the probe names a target without TLS",
            DrillObstacle::NoName => "the probe does not look up its target in DNS",
            DrillObstacle::Proxy => "the proxy looks up the target",
            DrillObstacle::NoBody => "the answer to HEAD has no body",
            DrillObstacle::NoAnswerRead => "the probe waits for no answer",
            DrillObstacle::Inverted => "the probe expects an unreachable target",
            DrillObstacle::Job => "no prober runs a push probe",
            DrillObstacle::NeedsRealRecords => "the probe checks signatures or whole records",
            DrillObstacle::NeedsNetwork => "the mode needs a fault of the real network",
        }
    }
}
