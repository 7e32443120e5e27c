//! Renders a run in Prometheus' text format, with the metric names, help texts and values of
//! blackbox_exporter. As in blackbox_exporter, a phase that the run did not reach has the value 0.

mod samples;

use std::net::IpAddr;

use probity_proto::v1::Reason;
use probity_resources::blackbox::{Http, Prober};
use probity_session::Phase;

use super::findings::{Address, Findings, Rule, fact, peer_address};
use super::module::ProbeRequest;
use crate::kinds::http::client::UNUSABLE_HEAD_AFTER_US;
use crate::run::RunResult;
use samples::Samples;

impl Samples {
    fn blame(&mut self, name: &'static str, findings: &Findings, rule: Rule) {
        let help = match rule {
            Rule::Regex => "Indicates if probe failed due to regex",
            Rule::Bytes => "Indicates if probe failed due to bytes",
            Rule::Cel => "Indicates if probe failed due to CEL expression not matching",
        };
        self.gauge(name, help, flag(findings.failed_rule == Some(rule)));
    }
}

/// Total seconds of all phases with one of these names.
fn seconds(phases: &[Phase], names: &[&str]) -> f64 {
    phases.iter().filter(|p| names.contains(&p.name)).map(|p| p.duration_us).sum::<u64>() as f64
        / 1e6
}

/// The phases that were completed by the last beginning of the phase `name`.
fn before<'r>(result: &'r RunResult, name: &str) -> &'r [Phase] {
    &result.phases[..result.phases.iter().rposition(|p| p.name == name).unwrap_or(0)]
}

/// One sample for each phase that has a value.
fn phases<const N: usize>(
    all: [(&str, Option<f64>); N],
) -> impl Iterator<Item = ([(&str, &str); 1], f64)> {
    all.into_iter().filter_map(|(word, value)| Some(([("phase", word)], value?)))
}

/// How far the lookup of the target came. Without an address, most series are absent.
#[derive(Clone, Copy, PartialEq)]
enum Lookup {
    /// The target or the module is invalid, or has no address, or a proxy looks it up.
    None,
    Failed,
    Found(IpAddr),
}

impl Lookup {
    fn of(result: &RunResult, findings: &Findings) -> Lookup {
        match findings.address {
            Address::Target(address) => Lookup::Found(address),
            Address::Peer if result.phases.iter().any(|p| p.name == "resolve") => {
                peer_address(&result.peer).map_or(Lookup::Failed, Lookup::Found)
            }
            Address::Peer | Address::Unknown => Lookup::None,
        }
    }

    /// The seconds of the lookup, if it found an address.
    fn found_after(self, result: &RunResult) -> Option<f64> {
        matches!(self, Lookup::Found(_)).then(|| seconds(&result.phases, &["resolve"]))
    }
}

fn number(result: &RunResult, name: &str) -> Option<f64> {
    fact(result, name)?.parse().ok()
}

fn flag(on: bool) -> f64 {
    f64::from(u8::from(on))
}

pub(super) fn render(
    request: &ProbeRequest<'_>,
    result: &RunResult,
    findings: &Findings,
) -> String {
    let mut out = Samples::new();
    out.gauge(
        "probe_success",
        "Displays whether or not the probe was a success",
        flag(result.reason == Reason::Good),
    );
    out.gauge(
        "probe_duration_seconds",
        "Returns how long the probe took to complete in seconds",
        result.duration.as_secs_f64(),
    );
    out.gauge(
        "probe_timeout_seconds",
        "Returns how long the probe timeout is in seconds",
        request.timeout_us as f64 / 1e6,
    );
    let lookup = Lookup::of(result, findings);
    addresses(&mut out, result, lookup);
    match &request.module.prober {
        Prober::Http(module) => {
            http_phases(&mut out, result, findings, lookup);
            http(&mut out, result, findings, module);
        }
        Prober::Tcp(_) => {
            // blackbox_exporter 0.23 has this series even without a connection.
            if !findings.is_connected {
                out.blame("probe_failed_due_to_regex", findings, Rule::Regex);
            }
            dialogue(&mut out, result, findings);
        }
        Prober::Unix(_) => dialogue(&mut out, result, findings),
        Prober::Websocket(module) => {
            let has_dialogue = findings.is_connected && !module.query_response.is_empty();
            websocket(&mut out, result, findings, lookup, has_dialogue);
        }
        Prober::Dns(module) => {
            dns(&mut out, result, lookup, module.query_type.eq_ignore_ascii_case("SOA"));
        }
        Prober::Icmp(_) => icmp(&mut out, result, lookup),
        Prober::Grpc(module) => grpc(&mut out, result, lookup, module.tls),
    }
    out.text()
}

fn dialogue(out: &mut Samples, result: &RunResult, findings: &Findings) {
    if findings.is_connected {
        out.blame("probe_failed_due_to_regex", findings, Rule::Regex);
        out.blame("probe_failed_due_to_bytes", findings, Rule::Bytes);
    }
    let pairs: Vec<_> = findings.labels.iter().map(|(n, v)| (n.as_str(), v.as_str())).collect();
    let info = (!pairs.is_empty()).then_some((pairs, 1.0));
    out.labelled("probe_expect_info", "Explicit content matched", info);
    tls(out, result);
}

fn websocket(
    out: &mut Samples,
    result: &RunResult,
    findings: &Findings,
    lookup: Lookup,
    has_dialogue: bool,
) {
    let of = |names: &[&str]| seconds(&result.phases, names);
    let resolve = lookup.found_after(result);
    let is_connected = result.phases.iter().any(|p| matches!(p.name, "tls" | "first_byte"));
    let handshake = if is_connected { &["tls", "request", "first_byte"][..] } else { &["connect"] };
    let all = phases([
        ("connect", is_connected.then(|| of(&["connect"]))),
        ("processing", resolve.map(|_| of(handshake))),
        ("resolve", resolve),
        ("transfer", has_dialogue.then(|| of(&["transfer"]))),
    ]);
    out.labelled("probe_websocket_duration_seconds", "Duration of websocket request by phase", all);
    let status = number(result, "http.response.status_code").unwrap_or(0.0);
    out.gauge("probe_websocket_status_code", "Response HTTP status code", status);
    out.gauge(
        "probe_websocket_connection_upgraded",
        "Indicates if the websocket connection was successfully upgraded",
        flag(findings.is_connected),
    );
    out.blame("probe_websocket_failed_due_to_regex", findings, Rule::Regex);
}

fn addresses(out: &mut Samples, result: &RunResult, lookup: Lookup) {
    let ip = match lookup {
        Lookup::None => return,
        Lookup::Failed => None,
        Lookup::Found(address) => Some(address.to_canonical()),
    };
    let first = result.phases.iter().find(|phase| phase.name == "resolve");
    out.gauge(
        "probe_dns_lookup_time_seconds",
        "Returns the time taken for probe dns lookup in seconds",
        first.map_or(0.0, |phase| phase.duration_us as f64 / 1e6),
    );
    let protocol = ip.map_or(0.0, |ip| if ip.is_ipv4() { 4.0 } else { 6.0 });
    out.gauge("probe_ip_protocol", "Specifies whether probe ip protocol is IP4 or IP6", protocol);
    let hash = ip.map_or(0, |ip| match ip {
        IpAddr::V4(v4) => fnv1a(&v4.octets()),
        IpAddr::V6(v6) => fnv1a(&v6.octets()),
    });
    out.gauge(
        "probe_ip_addr_hash",
        "Specifies the hash of IP address. It's useful to detect if the IP address changes.",
        f64::from(hash),
    );
}

/// The 32-bit FNV-1a hash (draft-eastlake-fnv, section 2), which blackbox_exporter uses for
/// addresses.
fn fnv1a(bytes: &[u8]) -> u32 {
    bytes.iter().fold(0x811c_9dc5, |hash, byte| (hash ^ u32::from(*byte)).wrapping_mul(0x0100_0193))
}

/// Connecting counts once its request is sent, and waiting counts once its answer has begun.
fn http_phases(out: &mut Samples, result: &RunResult, findings: &Findings, lookup: Lookup) {
    let has_begun = matches!(lookup, Lookup::Found(_)) || findings.address == Address::Unknown;
    let of = |phases: &[Phase], names: &[&str]| has_begun.then(|| seconds(phases, names));
    let has_resolve = lookup != Lookup::None || findings.redirects > 0;
    // Only the body of the last answer counts as transfer.
    let has_answer = fact(result, "http.response.status_code").is_some();
    let last_answer =
        if has_answer { &result.phases[before(result, "transfer").len()..] } else { &[] };
    let waited = of(before(result, "transfer"), &["request", "first_byte"]);
    let until_unusable_head = number(result, UNUSABLE_HEAD_AFTER_US).unwrap_or(0.0) / 1e6;
    let all = phases([
        ("connect", of(before(result, "request"), &["connect", "proxy"])),
        ("processing", waited.map(|seconds| seconds + until_unusable_head)),
        ("resolve", has_resolve.then(|| seconds(&result.phases, &["resolve"]))),
        ("tls", of(before(result, "request"), &["tls"])),
        ("transfer", of(last_answer, &["transfer"])),
    ]);
    let help = "Duration of http request by phase, summed over all redirects";
    out.labelled("probe_http_duration_seconds", help, all);
}

fn http(out: &mut Samples, result: &RunResult, findings: &Findings, module: &Http) {
    let status = fact(result, "http.response.status_code");
    let length = match status {
        None => 0.0,
        Some("101" | "204" | "304") if module.method != "HEAD" => 0.0,
        Some(_) if findings.is_chunked && module.method != "HEAD" => -1.0,
        // Go reports a length of -1 if the server does not send one.
        Some(_) => number(result, "http.response.header.content-length").unwrap_or(-1.0),
    };
    out.gauge("probe_http_content_length", "Length of http content response", length);
    let decoded = findings
        .body_bytes
        .map(|bytes| bytes as f64)
        .or_else(|| number(result, "http.response.decoded.size"))
        .or_else(|| number(result, "http.response.body.size"));
    out.gauge(
        "probe_http_uncompressed_body_length",
        "Length of uncompressed response body",
        decoded.unwrap_or(0.0),
    );
    out.gauge("probe_http_redirects", "The number of redirects", findings.redirects.into());
    out.gauge(
        "probe_http_ssl",
        "Indicates if SSL was used for the final redirect",
        flag(status.is_some() && fact(result, "url.scheme") == Some("https")),
    );
    out.gauge(
        "probe_http_status_code",
        "Response HTTP status code",
        number(result, "http.response.status_code").unwrap_or(0.0),
    );
    out.gauge(
        "probe_http_version",
        "Returns the version of HTTP of the probe response",
        number(result, "network.protocol.version").unwrap_or(0.0),
    );
    out.blame("probe_failed_due_to_regex", findings, Rule::Regex);
    if module.has_cel() {
        out.blame("probe_failed_due_to_cel", findings, Rule::Cel);
    }
    if let Some(at) = number(result, "http.response.header.last-modified") {
        out.gauge(
            "probe_http_last_modified_timestamp_seconds",
            "Returns the Last-Modified HTTP response header in unixtime",
            at,
        );
    }
    tls(out, result);
    if let Some(cipher) = fact(result, "tls.cipher") {
        // In Go and in the IANA registry, the names of TLS 1.3 cipher suites contain no version.
        let cipher = cipher.replacen("TLS13_", "TLS_", 1);
        out.labelled(
            "probe_tls_cipher_info",
            "Returns the TLS cipher negotiated during handshake",
            [([("cipher", cipher.as_str())], 1.0)],
        );
    }
}

/// Adds the TLS metrics whenever the server sent a certificate, even an untrusted one. So the
/// metrics still show the expiry date of an expired certificate.
fn tls(out: &mut Samples, result: &RunResult) {
    let leaf = number(result, "tls.server.not_after");
    // As in blackbox_exporter, one metric is about all that the server sent, and the other about
    // the verified chain.
    if let Some(earliest) = number(result, "tls.server.sent.not_after").or(leaf) {
        out.gauge(
            "probe_ssl_earliest_cert_expiry",
            "Returns last SSL chain expiry in unixtime",
            earliest,
        );
        out.gauge(
            "probe_ssl_last_chain_expiry_timestamp_seconds",
            "Returns last SSL chain expiry in timestamp",
            number(result, "tls.server.chain.not_after").unwrap_or(earliest),
        );
    }
    if let Some(fingerprint) = fact(result, "tls.server.hash.sha256") {
        let text = |name| fact(result, name).unwrap_or_default();
        let info = [
            ("fingerprint_sha256", fingerprint),
            ("issuer", text("tls.server.issuer_rfc4514")),
            ("serialnumber", text("tls.server.serial_hex")),
            ("subject", text("tls.server.subject_rfc4514")),
            ("subjectalternative", text("tls.server.dns_names")),
        ];
        out.labelled(
            "probe_ssl_last_chain_info",
            "Contains SSL leaf certificate information",
            [(info, 1.0)],
        );
    }
    if let Some(version) = fact(result, "tls.protocol.version") {
        let version = format!("TLS {version}");
        out.labelled(
            "probe_tls_version_info",
            "Returns the TLS version used or NaN when unknown",
            [([("version", version.as_str())], 1.0)],
        );
    }
}

fn dns(out: &mut Samples, result: &RunResult, lookup: Lookup, soa: bool) {
    let all = phases([
        ("connect", Some(seconds(&result.phases, &["connect", "tls"]))),
        ("request", Some(seconds(&result.phases, &["request", "first_byte", "transfer"]))),
        ("resolve", lookup.found_after(result).or(Some(0.0))),
    ]);
    out.labelled("probe_dns_duration_seconds", "Duration of DNS request by phase", all);
    let count = |name| number(result, name).unwrap_or(0.0);
    for (name, help, value) in [
        (
            "probe_dns_answer_rrs",
            "Returns number of entries in the answer resource record list",
            count("dns.answer_count"),
        ),
        (
            "probe_dns_authority_rrs",
            "Returns number of entries in the authority resource record list",
            count("dns.authority_count"),
        ),
        (
            "probe_dns_additional_rrs",
            "Returns number of entries in the additional resource record list",
            count("dns.additional_count") + flag(fact(result, "dns.edns_version").is_some()),
        ),
    ] {
        out.gauge(name, help, value);
    }
    let answered = fact(result, "dns.response_code").is_some();
    out.gauge(
        "probe_dns_query_succeeded",
        "Displays whether or not the query was executed successfully",
        flag(answered),
    );
    if soa && answered {
        let serial = number(result, "dns.soa_serial").unwrap_or(0.0);
        out.gauge("probe_dns_serial", "Returns the serial number of the zone", serial);
    }
}

fn icmp(out: &mut Samples, result: &RunResult, lookup: Lookup) {
    let measured = number(result, "icmp.rtt_mean_ns")
        .map(|ns| ns / 1e9)
        .or_else(|| number(result, "icmp.rtt_mean_us").map(|us| us / 1e6));
    let samples = [
        ("resolve", lookup.found_after(result).unwrap_or(0.0)),
        ("rtt", measured.unwrap_or(0.0)),
        ("setup", seconds(&result.phases, &["connect"])),
    ];
    out.labelled(
        "probe_icmp_duration_seconds",
        "Duration of icmp request by phase",
        samples.map(|(word, value)| ([("phase", word)], value)),
    );
    if let Some(limit) = number(result, "icmp.reply_ttl") {
        out.gauge("probe_icmp_reply_hop_limit", "Replied packet hop limit (TTL for ipv4)", limit);
    }
}

/// The states of `grpc.health.v1.HealthCheckResponse`. Each has a series of its own.
const SERVING_STATUSES: [&str; 4] = ["UNKNOWN", "SERVING", "NOT_SERVING", "SERVICE_UNKNOWN"];

fn grpc(out: &mut Samples, result: &RunResult, lookup: Lookup, secure: bool) {
    let resolve = lookup.found_after(result);
    let check = ["connect", "tls", "request", "first_byte", "transfer"];
    let all = phases([
        ("check", resolve.map(|_| seconds(&result.phases, &check))),
        ("resolve", resolve.or(Some(0.0))),
    ]);
    out.labelled("probe_grpc_duration_seconds", "Duration of gRPC request by phase", all);
    out.gauge(
        "probe_grpc_ssl",
        "Indicates if SSL was used for the connection",
        flag(secure && fact(result, "rpc.grpc.status_code") == Some("0")),
    );
    // Without an answer, report the code that a gRPC client would return: 4 (DEADLINE_EXCEEDED)
    // after a timeout, otherwise 14 (UNAVAILABLE).
    let is_timeout = matches!(
        result.reason,
        Reason::ConnectTimeout
            | Reason::TlsTimeout
            | Reason::RequestTimeout
            | Reason::ResponseTimeout
            | Reason::TransferTimeout
    );
    let unanswered = if is_timeout { 4.0 } else { 14.0 };
    out.gauge(
        "probe_grpc_status_code",
        "Response gRPC status code",
        resolve.map_or(0.0, |_| number(result, "rpc.grpc.status_code").unwrap_or(unanswered)),
    );
    if resolve.is_none() {
        return;
    }
    let found = fact(result, "grpc.health.status");
    let unnamed = found.filter(|found| !SERVING_STATUSES.contains(found));
    let each = SERVING_STATUSES
        .into_iter()
        .chain(unnamed)
        .map(|word| ([("serving_status", word)], flag(found == Some(word))));
    out.labelled("probe_grpc_healthcheck_response", "Response HealthCheck response", each);
    tls(out, result);
}

/// Renders `/metrics`: the metrics of the endpoint itself, not of a probe.
pub(super) fn render_exporter(
    reload_successful: bool,
    reload_success_at_s: f64,
    unknown_modules: u64,
) -> String {
    let mut out = Samples::new();
    let version = [("version", env!("CARGO_PKG_VERSION"))];
    out.labelled(
        "blackbox_exporter_build_info",
        "The version of Probity that stands in for blackbox_exporter.",
        [(version, 1.0)],
    );
    out.gauge(
        "blackbox_exporter_config_last_reload_successful",
        "Blackbox exporter config loaded successfully.",
        flag(reload_successful),
    );
    out.gauge(
        "blackbox_exporter_config_last_reload_success_timestamp_seconds",
        "Timestamp of the last successful configuration reload.",
        reload_success_at_s,
    );
    let name = "blackbox_module_unknown_total";
    format!(
        "{}# HELP {name} Count of unknown modules requested by probes\n# TYPE {name} \
         counter\n{name} {unknown_modules}\n",
        out.text()
    )
}

#[cfg(test)]
mod tests;
