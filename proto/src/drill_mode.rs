//! Lists the ways to fail that a drill can show to a check, and names them.
//!
//! The coordinator makes one copy of the check for each mode without an obstacle. The prober asks
//! the same function before it runs a copy, so the two cannot disagree.

use std::net::IpAddr;

use crate::v1::check_kind::Kind;
use crate::v1::{CheckSpec, DrillMode, DrillObstacle};

/// The capability of a prober that runs copies. An older prober would ignore the mode.
pub const CAPABILITY: &str = "probe/drill";
/// How long an answer takes in [`DrillMode::Slow`].
pub const SLOW_US: u64 = 2_000_000;
/// In [`DrillMode::PartialErrors`], one of this many consecutive slots of a prober fails.
pub const PARTIAL_ONE_IN: u64 = 5;
/// In [`DrillMode::PacketLoss`], one of this many packets is lost on average.
pub const LOST_ONE_IN: u64 = 20;
/// A later page is a gap, unless the probe sets its own limit.
pub const PAGE_WITHIN_US: u64 = 3_600_000_000;
/// How long a prober keeps a connection without use. Servers commonly close theirs after 60 s.
pub const IDLE_US_MAX: u64 = 55_000_000;
/// The name of the mode in which only the probers of one zone meet an outage.
pub const ONE_ZONE: &str = "one_zone";
/// The name of the mode in which the resolver of all probers fails.
pub const RESOLVER_FAILURE: &str = "resolver_failure";

/// The names of all ways to fail.
pub fn names() -> Vec<String> {
    let others = [RESOLVER_FAILURE, ONE_ZONE].map(str::to_owned);
    let modes = DrillMode::FAULTS.into_iter().chain([DrillMode::PacketLoss]);
    modes.map(DrillMode::label).chain(others).collect()
}

/// Returns the modes that make sense for the kind of a check. A mode with an obstacle cannot be
/// shown to this check.
pub fn modes(spec: &CheckSpec) -> Vec<(DrillMode, Option<DrillObstacle>)> {
    let Some(kind) = kind(spec) else { return Vec::new() };
    let of_kind =
        DrillMode::FAULTS.into_iter().filter(|mode| kind.description().has_drill_mode(*mode));
    of_kind.map(|mode| (mode, obstacle(mode, spec, kind))).collect()
}

/// The mode that stands for a plain outage of the check's target.
pub fn outage(spec: &CheckSpec) -> DrillMode {
    if kind(spec).is_some_and(|kind| kind.description().has_drill_mode(DrillMode::Refused)) {
        DrillMode::Refused
    } else {
        DrillMode::Hangs
    }
}

/// Whether a run may change something. No copy of such a check contacts the real target.
pub fn changes_target(spec: &CheckSpec) -> bool {
    kind(spec).is_some_and(|kind| kind.description().drill().changes_target)
}

/// The kind of a check, if this release knows it.
pub fn kind(spec: &CheckSpec) -> Option<&Kind> {
    spec.kind.as_ref()?.kind.as_ref()
}

/// The name or address of the server that fails in a drill, without brackets and port.
pub fn host(kind: &Kind) -> &str {
    let address = kind.description().drill().address;
    let address = address.split_once("://").map_or(address, |(_, rest)| rest);
    if let Some((inner, _)) = address.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
        return inner;
    }
    address.split_once(':').filter(|(_, port)| !port.contains(':')).map_or(address, |(h, _)| h)
}

/// Whether the check makes a TLS handshake with [`host`].
pub fn uses_tls(kind: &Kind) -> bool {
    kind.description().tls_use().with_drilled_server
}

/// A check for [`modes`] in which a demand for the type of a DNS record is not an obstacle.
pub fn without_type_pattern(spec: &CheckSpec) -> CheckSpec {
    let mut shown = spec.clone();
    if let Some(Kind::Dns(dns)) = shown.kind.as_mut().and_then(|kind| kind.kind.as_mut()) {
        dns.remove_type_pattern();
    }
    shown
}

fn obstacle(mode: DrillMode, spec: &CheckSpec, kind: &Kind) -> Option<DrillObstacle> {
    use DrillMode::{DnsFailure, WrongAddress};
    if spec.invert {
        return Some(DrillObstacle::Inverted);
    }
    if mode.is_certificate() {
        return (!uses_tls(kind)).then_some(DrillObstacle::NoTls);
    }
    if matches!(mode, DnsFailure | WrongAddress) && !matches!(kind, Kind::Dns(_)) {
        return name_obstacle(spec, kind);
    }
    kind.description().drill_obstacle(mode)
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

impl DrillMode {
    /// The modes that a prober shows to a copy, in the order in which reports list them.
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

    /// Whether any server can have the fault, even one that only answers pings.
    pub(crate) fn is_of_any_server(self) -> bool {
        use DrillMode::{DnsFailure, Hangs, PartialErrors, Slow};
        matches!(self, Hangs | Slow | PartialErrors | DnsFailure)
    }

    /// Whether any server that accepts connections can have the fault.
    pub(crate) fn is_of_connection(self) -> bool {
        self.is_of_any_server() || self == DrillMode::Refused || self.is_certificate()
    }

    /// Whether the fault is a wrong or empty body.
    pub fn is_of_body(self) -> bool {
        matches!(self, DrillMode::WrongBody | DrillMode::EmptyBody)
    }

    /// Whether the fault is in the content of the answer.
    pub fn changes_answer(self) -> bool {
        use DrillMode::{EmptyBody, LoginRedirect, PartialErrors, WrongAddress, WrongBody};
        matches!(self, PartialErrors | WrongBody | EmptyBody | LoginRedirect | WrongAddress)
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
            DrillMode::PacketLoss => "5 % packet loss",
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
            DrillObstacle::NoBody => "the response to HEAD has no body",
            DrillObstacle::NoAnswerRead => "the probe waits for no response",
            DrillObstacle::Inverted => "the probe expects an unreachable target",
            DrillObstacle::Registry => "the probe asks only a registry",
            DrillObstacle::Job => "no prober runs a push probe",
            DrillObstacle::NeedsRealRecords => "the probe checks signatures or whole records",
            DrillObstacle::NeedsNetwork => "the mode needs a fault of the real network",
        }
    }
}
