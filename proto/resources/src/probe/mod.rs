//! Reads `kind: Probe`. This file reads the fields that all kinds of probe share. Each kind has its
//! own file.

mod alerts;
mod assertion;
mod discovery;
mod dns;
mod dns_types;
mod fields;
mod grpc;
mod http;
mod icmp;
mod net;
mod target_check;
mod tcp;
mod tls;
mod udp;
mod websocket;

use probity_input::{Node, Value};
use probity_proto::v1::check_kind::Kind;
use probity_proto::v1::*;
use probity_proto::{lower, units};

use super::mistakes::Mistakes;
use super::read::{At, Fields};

pub use assertion::{json_path, regex};
pub use dns_types::{rcode_name, record_type_name, record_type_number};
use fields::duration_in;
pub(super) use fields::{secret_field, secret_ref};
pub(super) use http::{basic, bearer, url as http_url};
pub use http::{coding, proxy_url, status_range};
pub use net::{FAMILIES, interface, resolver_server};
use target_check::lowered;
pub use target_check::target_check;
pub use tls::{STARTTLS, pin};

/// The phases of a run that `maxDuration` can limit, as pairs: the name in YAML, and the name in
/// run results.
const PHASES: &[(&str, &str)] = &[
    ("total", "total"),
    ("resolve", "resolve"),
    ("connect", "connect"),
    ("proxy", "proxy"),
    ("starttls", "starttls"),
    ("tls", "tls"),
    ("auth", "auth"),
    ("request", "request"),
    ("firstByte", "first_byte"),
    ("transfer", "transfer"),
    ("rtt", "rtt"),
];
const KINDS: [&str; 8] = ["http", "tcp", "dns", "icmp", "tls", "udp", "grpc", "websocket"];
const SECOND: u64 = 1_000_000;
const INTERVAL_MIN_US: u64 = 100_000;
const INTERVAL_MAX_US: u64 = 24 * 3_600 * SECOND;

pub(super) fn read(mut fields: Fields<'_>, mistakes: &mut Mistakes) -> Option<ProbeSpec> {
    let interval_us =
        duration_in(&mut fields, "interval", INTERVAL_MIN_US, INTERVAL_MAX_US, mistakes)
            .unwrap_or(30 * SECOND);
    let timeout_us = timeout(&mut fields, interval_us, mistakes);
    let retries = fields.int("retries", 0..=10, mistakes).unwrap_or(0) as u32;
    let attempt_timeout_us =
        duration_in(&mut fields, "attemptTimeout", 1_000, timeout_us, mistakes).unwrap_or(0);
    let net = net::net(&mut fields, mistakes);
    let invert_at = fields.get("invert");
    let invert = invert_at.as_ref().and_then(|at| at.flag(mistakes)).unwrap_or(false);
    let limits = limits(&mut fields, mistakes);
    let default_target = fields.text("target", mistakes);
    let targets_at = fields.get("targets");
    let placement = placement(&mut fields, mistakes);
    let kind = kind(&mut fields, default_target.as_deref(), mistakes);
    let verdict = verdict(&mut fields, &placement, mistakes);
    let alerts_at = fields.get("alerts");
    let times = alerts::Times { interval_us, timeout_us };
    let alerts = alerts_at.as_ref().map(|at| alerts::alerts(at, times, kind.as_ref(), mistakes));
    let discovery::Targets { fixed: targets, discovery } =
        targets(default_target, targets_at.as_ref(), mistakes);
    let (path, place) = (fields.path.clone(), fields.place());
    fields.finish(mistakes);
    let spec = ProbeSpec {
        interval_us,
        timeout_us,
        retries,
        targets,
        kind: Some(CheckKind { kind: Some(kind?) }),
        placement: Some(placement),
        verdict: Some(verdict),
        net,
        invert,
        attempt_timeout_us,
        limits,
        discovery,
        alerts: alerts.unwrap_or_default(),
    };
    if let (Some(at), true) = (&targets_at, mistakes.is_empty()) {
        discovery::dropped_labels(&spec, at, mistakes);
    }
    check_packets_fit(&spec, &path, place, mistakes);
    if let Some(at) = invert_at.filter(|_| invert) {
        check_inversion(&spec, &at, mistakes);
    }
    check_targets(&spec, alerts_at.as_ref(), &path, place, mistakes);
    Some(spec)
}

/// Reads a probe's targets. `default_target` is the value of the YAML key `target`, and
/// `targets_at` is the value of `targets`.
///
/// A probe can omit both keys, for example if it gives a full `http.url`. It then gets one target
/// with an empty address, so that it still has one check.
fn targets(
    default_target: Option<String>,
    targets_at: Option<&At<'_>>,
    mistakes: &mut Mistakes,
) -> discovery::Targets {
    let one = |target| discovery::Targets { fixed: vec![target], discovery: None };
    match (default_target, targets_at) {
        (Some(_), Some(at)) => {
            mistakes.add(&at.path, at.place(), "both target and targets are given", "keep one");
            discovery::Targets::default()
        }
        (Some(address), None) => one(Target { address, ..Target::default() }),
        (None, Some(at)) => discovery::targets(at, mistakes),
        (None, None) => one(Target::default()),
    }
}

/// Checks that a ping probe can send all packets before its time-out.
fn check_packets_fit(spec: &ProbeSpec, path: &str, place: (u32, u32), mistakes: &mut Mistakes) {
    if let Some(Kind::Icmp(check)) = spec.kind.as_ref().and_then(|k| k.kind.as_ref())
        && let Err(message) = icmp::fits(check, spec.timeout_us)
    {
        mistakes.add(
            &format!("{path}.icmp.packetInterval"),
            place,
            message,
            "send fewer packets, send them faster, or set a longer timeout",
        );
    }
}

/// Checks that a probe with `invert` contacts only one host. Such a probe expects a host to be
/// unreachable, and with several hosts it is unclear which one.
fn check_inversion(spec: &ProbeSpec, invert_at: &At<'_>, mistakes: &mut Mistakes) {
    let Some(what) = spec.kind.as_ref().and_then(more_than_one_target) else { return };
    mistakes.add(
        &invert_at.path,
        invert_at.place(),
        format!(
            "an inverted probe cannot have {what}: it is unclear which host must be unreachable"
        ),
        "leave it out, or write one probe per host",
    );
}

/// Builds and validates the check of each static target. Also enforces the limit for the total size
/// of all checks.
fn check_targets(
    spec: &ProbeSpec,
    alerts_at: Option<&At<'_>>,
    path: &str,
    place: (u32, u32),
    mistakes: &mut Mistakes,
) {
    // If a field is invalid, `lowered` would only report the same mistake again.
    let clean = mistakes.is_empty();
    for (i, target) in spec.targets.iter().enumerate() {
        if mistakes.is_full() {
            break;
        }
        let check = match lower::check_spec(spec, target) {
            Ok(check) => check,
            Err(error) => {
                mistakes.unresolved(&format!("{path}.targets[{i}]"), place, error);
                continue;
            }
        };
        if let (Some(at), Some(kind)) =
            (alerts_at, check.kind.as_ref().and_then(|k| k.kind.as_ref()))
            && mistakes.is_empty()
        {
            alerts::check_target(at, &spec.alerts, kind, mistakes);
        }
        if let Err(message) = mistakes.checks.add(&check) {
            mistakes.add(&format!("{path}.targets"), place, message, "");
            break;
        }
        let placed = spec.placement.as_ref().map(|placement| lower::placement(placement, target));
        if clean && let Err(message) = lowered(&check) {
            mistakes.add(&format!("{path}.targets[{i}]"), place, message, "");
        } else if let Some(Err(error)) = placed {
            mistakes.unresolved(&format!("{path}.targets[{i}]"), place, error);
        }
    }
}

/// Returns the name of an option, such as `followRedirects`, that can lead the check to more than
/// one host. Returns `None` if the check uses no option of that kind.
fn more_than_one_target(kind: &CheckKind) -> Option<&'static str> {
    match kind.kind.as_ref()? {
        Kind::Http(check) if !check.steps.is_empty() => Some("requests"),
        Kind::Http(check) if check.follow_redirects > 0 => Some("followRedirects"),
        Kind::Dns(check) if check.expect.as_ref().is_some_and(|e| !e.same_serial_as.is_empty()) => {
            Some("sameSerialAs")
        }
        _ => None,
    }
}

/// Reads `maxDuration: 800ms` or `maxDuration: {total: 1s, connect: 100ms}`.
fn limits(fields: &mut Fields<'_>, mistakes: &mut Mistakes) -> Vec<PhaseLimit> {
    let Some(at) = fields.get("maxDuration") else { return Vec::new() };
    let limit = |phase: &str, max_us| PhaseLimit { phase: phase.to_owned(), max_us };
    if !at.is_mapping() {
        return at
            .parsed(mistakes, units::parse_duration)
            .map(|us| limit("total", us))
            .into_iter()
            .collect();
    }
    let Some(mut f) = at.fields(mistakes) else { return Vec::new() };
    let found = PHASES
        .iter()
        .filter_map(|(key, phase)| Some(limit(phase, f.duration(key, mistakes)?)))
        .collect();
    f.finish(mistakes);
    found
}

fn timeout(fields: &mut Fields<'_>, interval_us: u64, mistakes: &mut Mistakes) -> u64 {
    let default = interval_us.min(10 * SECOND);
    let Some(at) = fields.get("timeout") else { return default };
    at.parsed(mistakes, |text| {
        let us = units::parse_duration(text)?;
        if us > interval_us {
            return Err(format!(
                "{text} is above the interval (expected at most {})",
                units::format_duration(interval_us)
            ));
        }
        if us < 1_000 {
            Err(format!("{text} is too short (expected at least 1ms)"))
        } else {
            Ok(us)
        }
    })
    .unwrap_or(default)
}

fn placement(fields: &mut Fields<'_>, mistakes: &mut Mistakes) -> Placement {
    let mut placement = Placement::default();
    let Some(mut f) = fields.get("placement").and_then(|at| at.fields(mistakes)) else {
        return placement;
    };
    if let Some(mut selector) = f.get("selector").and_then(|at| at.fields(mistakes)) {
        let match_labels = selector.map("matchLabels", mistakes);
        selector.not_yet(&["matchExpressions"], mistakes);
        selector.finish(mistakes);
        placement.selector = Some(Selector { match_labels });
    }
    if let Some(at) = f.get("count") {
        let count = at.parsed(mistakes, |text| match (text, text.parse::<u32>()) {
            ("all", _) => Ok((true, 0)),
            (_, Ok(n)) if (1..=1_000).contains(&n) => Ok((false, n)),
            _ => Err(format!("invalid count {text:?}: expected 1 to 1000, or all")),
        });
        (placement.all, placement.count) = count.unwrap_or_default();
    }
    placement.spread_by = f.text("spreadBy", mistakes).unwrap_or_default();
    f.finish(mistakes);
    placement
}

fn verdict(fields: &mut Fields<'_>, placement: &Placement, mistakes: &mut Mistakes) -> VerdictRule {
    let quorum = if placement.count == 1 { 1 } else { 2 };
    let mut rule = VerdictRule { quorum, down_after: 2, recover_after: 2 };
    let Some(mut f) = fields.get("verdict").and_then(|at| at.fields(mistakes)) else { return rule };
    let path = f.path.clone();
    let place = f.place();
    let mut read = |key, default: u32, mistakes: &mut Mistakes| {
        f.int(key, 1..=100, mistakes).map_or(default, |n| n as u32)
    };
    rule = VerdictRule {
        quorum: read("quorum", quorum, mistakes),
        down_after: read("downAfter", 2, mistakes),
        recover_after: read("recoverAfter", 2, mistakes),
    };
    f.finish(mistakes);
    if placement.count > 0 && rule.quorum > placement.count {
        let message = format!(
            "a quorum of {} of {} probers can never be reached",
            rule.quorum, placement.count
        );
        mistakes.add(
            &format!("{path}.quorum"),
            place,
            message,
            format!("at most placement.count, {}", placement.count),
        );
    }
    rule
}

fn kind(fields: &mut Fields<'_>, target: Option<&str>, mistakes: &mut Mistakes) -> Option<Kind> {
    let url = target.filter(|t| t.starts_with("http://") || t.starts_with("https://"));
    let no_options = Node::new(Value::Mapping(Vec::new()), fields.place());
    let mut given: Vec<(&'static str, At<'_>)> = Vec::new();
    // `tcp:` without a value selects the kind, unless another key or the target's URL does.
    let is_selected = url.is_some() || KINDS.iter().any(|kind| fields.has(kind));
    for kind in KINDS {
        let at = if is_selected && kind != "http" {
            fields.switch(kind, mistakes)
        } else {
            fields.get(kind)
        };
        let is_bare = !is_selected && fields.node().get(kind).is_some();
        let bare = || is_bare.then(|| At { path: fields.path_of(kind), node: &no_options });
        given.extend(at.or_else(bare).map(|at| (kind, at)));
    }
    if let [_, (_, second), ..] = given.as_slice() {
        mistakes.add(
            &second.path,
            second.place(),
            "several kinds of probe are given",
            "keep one of http, tcp, dns, icmp, tls, udp, grpc, websocket",
        );
        return None;
    }
    let Some((kind, at)) = given.into_iter().next() else {
        // The kind is optional for `target: https://...`.
        if let Some(url) = url {
            return Some(Kind::Http(HttpCheck { url: url.to_owned(), ..http::default_http() }));
        }
        mistakes.add(
            &fields.path,
            fields.place(),
            "the kind of probe is missing",
            "expected one of http, tcp, dns, icmp, tls, udp, grpc, websocket",
        );
        return None;
    };
    let mut f = at.fields(mistakes)?;
    let kind = match kind {
        "http" => Kind::Http(http::http(&mut f, mistakes)),
        "tcp" => Kind::Tcp(tcp::tcp(&mut f, mistakes)),
        "dns" => Kind::Dns(dns::dns(&mut f, mistakes)),
        "udp" => Kind::Udp(udp::udp(&mut f, mistakes)),
        "grpc" => Kind::Grpc(grpc::grpc(&mut f, mistakes)),
        "websocket" => Kind::Websocket(websocket::websocket(&mut f, mistakes)),
        "tls" => Kind::Tls(tls::watch(&mut f, mistakes)),
        _ => Kind::Icmp(icmp::icmp(&mut f, mistakes)),
    };
    f.finish(mistakes);
    Some(kind)
}
