//! Reads `alerts:` of a probe: alerts that need no SLO.

use probity_proto::v1::check_kind::Kind;
use probity_proto::v1::probe_alert::Condition;
use probity_proto::v1::*;
use probity_proto::{severity, units};

use super::super::alerting::severity_or;
use super::super::mistakes::Mistakes;
use super::super::read::{At, Fields};

/// Limit for the number of entries in a probe's `alerts:` list. Each entry applies to every target,
/// so the work grows with entries times targets.
const ALERTS_MAX: usize = 20;
/// The minimum number of runs per prober in the window of a `slowerThan` alert.
const WINDOW_RUNS_MIN: u64 = 2;
const DEFAULT_WINDOW_US: u64 = 10 * 60 * 1_000_000;
const CONDITIONS: [&str; 3] = ["downFor", "certificateExpiresWithin", "slowerThan"];

/// The interval and timeout of a probe, needed to validate its `slowerThan` alerts. An alert's
/// threshold must be below the timeout, and its `for` duration must cover at least two intervals.
#[derive(Debug, Clone, Copy)]
pub(super) struct Times {
    pub(super) interval_us: u64,
    pub(super) timeout_us: u64,
}

/// Reads a probe's `alerts:` list. `kind` holds the probe's protocol settings, such as its URL.
/// Placeholders such as `$(target.address)` in these settings are not filled in yet.
pub(super) fn alerts(
    at: &At<'_>,
    times: Times,
    kind: Option<&Kind>,
    mistakes: &mut Mistakes,
) -> Vec<ProbeAlert> {
    let mut found: Vec<ProbeAlert> = Vec::new();
    for item in at.items_up_to(ALERTS_MAX, "alerts", mistakes) {
        let Some(alert) = alert(&item, times, mistakes) else { continue };
        if found.iter().any(|other| other.name == alert.name) {
            let message = format!("alert {:?} is given twice", alert.name);
            mistakes.add(&item.path, item.place(), message, "give one of them another `name`");
        }
        let needs_certificate =
            matches!(alert.condition, Some(Condition::CertificateExpiresWithinUs(_)));
        if needs_certificate && kind.is_some_and(|kind| !may_have_certificate(kind)) {
            no_certificate(&item, mistakes);
        }
        found.push(alert);
    }
    found
}

/// Reports a mistake for each `certificateExpiresWithin` alert if the target's check does not use
/// TLS.
pub(super) fn check_target(
    at: &At<'_>,
    alerts: &[ProbeAlert],
    kind: &Kind,
    mistakes: &mut Mistakes,
) {
    if may_have_certificate(kind) {
        return;
    }
    let items = at.items(mistakes);
    for (item, alert) in items.iter().zip(alerts) {
        if matches!(alert.condition, Some(Condition::CertificateExpiresWithinUs(_))) {
            no_certificate(item, mistakes);
        }
    }
}

fn no_certificate(item: &At<'_>, mistakes: &mut Mistakes) {
    mistakes.add(
        &format!("{}.certificateExpiresWithin", item.path),
        item.place(),
        "the probe never sees a certificate, because it does not use TLS",
        "probe an https:// URL, or write a `tls` probe for the server",
    );
}

/// Whether a probe might use TLS, and so might see a certificate. If the probe's URL starts with a
/// `$(...)` placeholder, the scheme is unknown, and the answer is true.
fn may_have_certificate(kind: &Kind) -> bool {
    let is_secure = |url: &str, scheme: &str| url.starts_with(scheme) || url.starts_with("$(");
    match kind {
        Kind::Http(http) if http.steps.is_empty() => is_secure(&http.url, "https://"),
        Kind::Http(http) => http.steps.iter().any(|step| is_secure(&step.url, "https://")),
        Kind::Tcp(tcp) => {
            let starts_tls =
                |step: &TcpStep| matches!(step.step, Some(tcp_step::Step::StartTls(_)));
            tcp.tls.is_some()
                || !tcp.starttls.is_empty()
                || tcp.dialogue.iter().any(starts_tls)
                || tcp.lines.iter().any(|line| line.start_tls)
        }
        Kind::Tls(_) => true,
        Kind::Grpc(grpc) => grpc.tls.is_some(),
        Kind::Websocket(websocket) => is_secure(&websocket.url, "wss://"),
        Kind::Dns(dns) => matches!(dns.transport(), DnsTransport::Tls | DnsTransport::Https),
        Kind::Icmp(_) | Kind::Udp(_) => false,
    }
}

fn alert(at: &At<'_>, times: Times, mistakes: &mut Mistakes) -> Option<ProbeAlert> {
    let mut f = at.fields(mistakes)?;
    let given = CONDITIONS.iter().filter(|key| f.has(key)).count();
    let down = f.duration("downFor", mistakes).map(Condition::DownForUs);
    let certificate = f.duration("certificateExpiresWithin", mistakes);
    let certificate = certificate.map(Condition::CertificateExpiresWithinUs);
    let slower = slower_than(&mut f, times, mistakes).map(Condition::SlowerThan);
    let name = f.get("name").and_then(|at| at.parsed(mistakes, super::super::name));
    let condition = down.or(certificate).or(slower);
    let (default_name, default_severity) = match &condition {
        Some(Condition::DownForUs(_)) | None => ("down", severity::PAGE),
        Some(Condition::CertificateExpiresWithinUs(_)) => ("certificate", severity::TICKET),
        Some(Condition::SlowerThan(_)) => ("slow", severity::TICKET),
    };
    let severity = severity_or(&mut f, default_severity, mistakes);
    f.finish(mistakes);
    if given != 1 {
        let hint = format!("one of {}", CONDITIONS.join(", "));
        mistakes.add(&at.path, at.place(), "expected exactly one condition", hint);
        return None;
    }
    let name = name.unwrap_or_else(|| default_name.to_owned());
    Some(ProbeAlert { name, severity, condition: Some(condition?) })
}

/// Reads `{slowerThan: 800ms, percentile: 95, for: 10m}`.
fn slower_than(f: &mut Fields<'_>, times: Times, mistakes: &mut Mistakes) -> Option<SlowerThan> {
    let Times { interval_us, timeout_us } = times;
    let limit = f.get("slowerThan");
    let percentile = f.get("percentile");
    let window = f.get("for");
    let Some(limit) = limit else {
        for (key, at) in [("percentile", percentile), ("for", window)] {
            if let Some(at) = at {
                mistakes.add(&at.path, at.place(), format!("{key} needs slowerThan"), "");
            }
        }
        return None;
    };
    let limit_us = limit.parsed(mistakes, |text| match units::parse_duration(text)? {
        0 => Err(format!("{text} is too short (expected for example 800ms)")),
        us if us >= timeout_us => Err(format!(
            "{text} is not below the timeout: such a run is bad, not slow (expected less than {})",
            units::format_duration(timeout_us)
        )),
        us => Ok(us),
    });
    let percentile_milli = percentile.map_or(Some(95_000), |at| {
        at.parsed(mistakes, |text| match units::parse_milli(text) {
            Ok(milli) if (1..100_000).contains(&milli) => Ok(milli as u32),
            _ => Err(format!("invalid percentile {text:?}: expected for example 95 or 99.9")),
        })
    });
    let window_min_us = WINDOW_RUNS_MIN * interval_us;
    let window_us = match window {
        None => Some(DEFAULT_WINDOW_US.max(window_min_us)),
        Some(at) => at.parsed(mistakes, |text| match units::parse_duration(text)? {
            us if us < window_min_us => Err(format!(
                "{text} is too short: a prober has only one run in this time (expected at least \
                 {})",
                units::format_duration(window_min_us)
            )),
            us => Ok(us),
        }),
    };
    Some(SlowerThan {
        limit_us: limit_us?,
        percentile_milli: percentile_milli?,
        window_us: window_us?,
    })
}
