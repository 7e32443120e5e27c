//! Exports a run as an OpenTelemetry trace: a root span, and a child span for each phase. Every bad
//! run is exported, and every sampled one (see `run/sampling.rs`), because the spans of its target
//! need their parent. Also counts all runs in metrics.

use std::borrow::Cow;

use opentelemetry::{Key, KeyValue};
use probity_otel::{Otel, Span, SpanIds};
use probity_proto::check::CheckName;
use probity_proto::lower;
use probity_proto::reason::Class;
use probity_proto::run_steps::RunStep;
use probity_proto::slots::FIRST_EXTRA_N;
use probity_proto::v1::check_kind::Kind;
use probity_proto::v1::{CheckKind, CheckSpec, PhaseLimit, Reason};

use crate::net::grpc_codes::CODES as GRPC_CODES;
use crate::run::outcome_rules::check_phase_limits;
use crate::run::{ProbeContext, RunInfo, RunResult};
use crate::telemetry::run_metrics;

/// What a kind of probe adds to the root span.
#[derive(Default)]
pub(crate) struct KindSpan {
    /// The start of the span's name. For HTTP and gRPC probes it is the request's method, as in
    /// OpenTelemetry's semantic conventions. `None` stands for words such as `probe tcp`.
    pub(crate) name: Option<Cow<'static, str>>,
    pub(crate) attributes: Vec<KeyValue>,
}

/// Returns the ids for the root span of a new run. The span id is the first half of the trace id,
/// so that a coordinator, which knows only the trace id, can link to the span.
pub(crate) fn root_ids() -> SpanIds {
    let trace = SpanIds::root().trace.max(1 << 64);
    SpanIds { trace, span: (trace >> 64) as u64 }
}

/// Returns the place of the phase that made an attempt bad. An oddity, or a limit on the total
/// duration, belongs to no single phase.
pub(crate) fn failed_phase(limits: &[PhaseLimit], attempt: &RunResult) -> Option<usize> {
    let RunResult { reason, duration, phases, .. } = attempt;
    if reason.class() != Class::Bad || *reason == Reason::Oddity {
        return None;
    }
    if *reason == Reason::TooSlow {
        let is_exceeded = |limit: &&PhaseLimit| {
            check_phase_limits(std::slice::from_ref(*limit), *duration, phases).is_err()
        };
        let name = &limits.iter().find(is_exceeded)?.phase;
        let named = phases.iter().enumerate().filter(|(_, phase)| phase.name == name);
        return named.max_by_key(|(_, phase)| phase.duration_us).map(|(place, _)| place);
    }
    let last_of = |name: &str| phases.iter().rposition(|phase| phase.name == name);
    // The prober may go on after these phases, before it judges what they have shown.
    let judged_later = if matches!(reason, Reason::StatusMismatch | Reason::HeaderMismatch) {
        last_of("first_byte")
    } else if reason.step() == Some(RunStep::Tls) {
        last_of("tls")
    } else {
        None
    };
    judged_later.or(phases.len().checked_sub(1))
}

/// Calls `describe_span` only for a run that is exported.
pub(crate) fn export(
    context: &ProbeContext,
    spec: &CheckSpec,
    info: &RunInfo<'_>,
    result: &RunResult,
    root: SpanIds,
    describe_span: fn(&CheckKind) -> KindSpan,
) {
    let otel = &context.otel;
    // Extra runs change no count.
    if info.n < FIRST_EXTRA_N
        && let Some(metrics) = otel.metrics()
    {
        metrics.record(run_metrics::describe(spec, info, result));
    }
    if !otel.enabled() {
        return;
    }
    let class = result.reason.class();
    let is_exported = match class {
        Class::Bad => true,
        Class::Good => result.sampled,
        // A run can be missed after its request was sent, for example if the prober stalled.
        Class::Missed => result.sampled && !(result.phases.is_empty() && result.failed.is_empty()),
    };
    if !is_exported {
        return;
    }
    let default = CheckKind::default();
    let kind = spec.kind.as_ref().unwrap_or(&default);
    let (label, target) = lower::describe(kind);
    let span = describe_span(kind);
    let attributes = run_attributes(kind, target, span.attributes, info, result);
    for (i, failed) in result.failed.iter().enumerate() {
        export_attempt(otel, info, failed, i + 1, root);
    }
    if result.failed.is_empty() {
        export_phases(otel, info, result, root);
        export_steps(otel, info, result, root);
    } else {
        export_attempt(otel, info, result, result.failed.len() + 1, root);
    }
    otel.export(Span {
        trace_id: root.trace_id(),
        span_id: root.span_id(),
        parent_id: String::new(),
        name: Cow::Owned(root_name(span.name.as_deref(), label, info.check)),
        client: true,
        // The span begins with the first attempt. The time before is the prober's lag, not the
        // target's.
        start_us: start_us(info, result.failed.first().unwrap_or(result)),
        end_us: end_us(info, result),
        attributes,
        links: if info.game_day_trace.is_empty() {
            Vec::new()
        } else {
            vec![info.game_day_trace.to_owned()]
        },
        error: (class == Class::Bad).then(|| result.message.clone()),
    });
}

/// The name of the root span, such as `GET shop/cart` or `probe tcp shop/db`. It leaves out the
/// target, because a probe can have thousands, and backends make an index of all names.
fn root_name(method: Option<&str>, kind: &str, check: &str) -> String {
    let operation = method.map_or_else(|| format!("probe {kind}"), str::to_owned);
    match CheckName::parse(check) {
        Some(name) => format!("{operation} {}/{}", name.namespace, name.probe),
        None => operation,
    }
}

/// The attributes of the root span.
fn run_attributes(
    kind: &CheckKind,
    target: String,
    of_kind: Vec<KeyValue>,
    info: &RunInfo<'_>,
    result: &RunResult,
) -> Vec<KeyValue> {
    let class = result.reason.class();
    let mut attributes = vec![
        KeyValue::new("probity.check", info.check.to_owned()),
        KeyValue::new("probity.prober", info.prober.to_owned()),
        if info.n < FIRST_EXTRA_N {
            KeyValue::new("probity.slot", info.n as i64)
        } else {
            KeyValue::new("probity.extra_run", true)
        },
        KeyValue::new("probity.outcome", class.label()),
        KeyValue::new("probity.attempts", i64::from(result.attempts)),
        KeyValue::new("probity.lag_us", info.lag_us as i64),
        // The semantic conventions mark synthetic traffic with this attribute.
        KeyValue::new("user_agent.synthetic.type", "test"),
        KeyValue::new("probity.target", target),
    ];
    if let Some(name) = CheckName::parse(info.check) {
        attributes.push(KeyValue::new("probity.namespace", name.namespace.to_owned()));
    }
    attributes.extend(of_kind);
    // The peer of a ping is an address without a port.
    let has_port = !matches!(kind.kind, Some(Kind::Icmp(_)));
    if let Some((address, port)) = result.peer.rsplit_once(':').filter(|_| has_port) {
        attributes.push(KeyValue::new(
            "network.peer.address",
            address.trim_matches(['[', ']']).to_owned(),
        ));
        attributes.extend(port.parse::<i64>().ok().map(|p| KeyValue::new("network.peer.port", p)));
    } else if !result.peer.is_empty() {
        attributes.push(KeyValue::new("network.peer.address", result.peer.clone()));
    }
    attributes.extend(result.facts.iter().map(|(name, value)| fact_attribute(name, value)));
    if !result.output.is_empty() {
        let output = crate::run::excerpt::of_lines(&result.output, OUTPUT_BYTES_MAX);
        attributes.push(KeyValue::new("probity.output", output));
    }
    if let (Some(Kind::Http(_)), resent @ 1..) = (&kind.kind, resend_count(result)) {
        attributes.push(KeyValue::new("http.request.resend_count", resent));
    }
    if class == Class::Bad {
        attributes.push(KeyValue::new("error.type", result.reason.label()));
    }
    attributes
}

/// How often a request was sent again, for a redirect or a retry.
fn resend_count(result: &RunResult) -> i64 {
    let facts = result.failed.iter().chain([result]).flat_map(|attempt| &attempt.facts);
    let redirects = facts.filter(|(name, _)| *name == "http.redirects");
    let redirects: i64 = redirects.filter_map(|(_, count)| count.parse::<i64>().ok()).sum();
    redirects + result.failed.len() as i64
}

fn start_us(info: &RunInfo<'_>, attempt: &RunResult) -> i64 {
    info.started_at_us + attempt.offset.as_micros() as i64
}

fn end_us(info: &RunInfo<'_>, attempt: &RunResult) -> i64 {
    start_us(info, attempt) + attempt.duration.as_micros() as i64
}

/// Exports an attempt. In a run with retries each attempt has its own span, so that failed ones
/// stay visible.
fn export_attempt(
    otel: &Otel,
    info: &RunInfo<'_>,
    attempt: &RunResult,
    number: usize,
    root: SpanIds,
) {
    let bad = attempt.reason.class() == Class::Bad;
    let ids = root.child();
    let mut attributes = vec![
        KeyValue::new("probity.attempt", number as i64),
        KeyValue::new("probity.peer", attempt.peer.clone()),
    ];
    if bad {
        attributes.push(KeyValue::new("error.type", attempt.reason.label()));
    }
    export_phases(otel, info, attempt, ids);
    otel.export(Span {
        trace_id: ids.trace_id(),
        span_id: ids.span_id(),
        parent_id: root.span_id(),
        name: Cow::Borrowed("attempt"),
        client: false,
        start_us: start_us(info, attempt),
        end_us: end_us(info, attempt),
        attributes,
        links: Vec::new(),
        error: bad.then(|| attempt.message.clone()),
    });
}

fn export_phases(otel: &Otel, info: &RunInfo<'_>, attempt: &RunResult, parent: SpanIds) {
    let at = |us: u64| start_us(info, attempt) + us as i64;
    for (place, phase) in attempt.phases.iter().enumerate() {
        let has_failed = attempt.failed_phase == Some(place);
        let error_type = has_failed.then(|| KeyValue::new("error.type", attempt.reason.label()));
        otel.export(Span {
            trace_id: parent.trace_id(),
            span_id: parent.child().span_id(),
            parent_id: parent.span_id(),
            name: Cow::Borrowed(phase.name),
            client: false,
            start_us: at(phase.start_us),
            end_us: at(phase.start_us + phase.duration_us),
            attributes: Vec::from_iter(error_type),
            links: Vec::new(),
            error: has_failed.then(|| attempt.message.clone()),
        });
    }
}

/// Exports the tests of a journey, with their steps as children.
fn export_steps(otel: &Otel, info: &RunInfo<'_>, run: &RunResult, root: SpanIds) {
    let mut exported: Vec<SpanIds> = Vec::new();
    for step in &run.steps {
        let ids = root.child();
        let parent = step.parent.and_then(|index| exported.get(index as usize)).unwrap_or(&root);
        let start_us = start_us(info, run).saturating_add_unsigned(step.start_us);
        otel.export(Span {
            trace_id: ids.trace_id(),
            span_id: ids.span_id(),
            parent_id: parent.span_id(),
            name: Cow::Owned(step.title.clone()),
            client: false,
            start_us,
            end_us: start_us.saturating_add_unsigned(step.duration_us),
            attributes: Vec::new(),
            links: Vec::new(),
            error: step.has_failed.then(String::new),
        });
        exported.push(ids);
    }
}

/// Limits the output of a command in its span. Many collectors cut longer attributes.
const OUTPUT_BYTES_MAX: usize = 2_048;

/// A run reports details, such as the TLS cipher, as named values called facts. The facts in this
/// list already follow OpenTelemetry's semantic conventions, so they keep their names in a span.
const CONVENTIONAL_FACTS: [&str; 11] = [
    "http.response.body.size",
    "http.response.status_code",
    "network.protocol.version",
    "network.transport",
    "network.type",
    "process.exit.code",
    "tls.cipher",
    "tls.protocol.version",
    "tls.server.issuer",
    "tls.server.subject",
    "url.scheme",
];

/// Converts a fact into a span attribute. A fact is a named value that a run records, such as a
/// status code.
///
/// OpenTelemetry defines standard names for attributes. If `name` is not a standard name, it gets
/// the prefix `probity.`.
fn fact_attribute(name: &'static str, value: &str) -> KeyValue {
    let number = value.parse::<i64>();
    match (name, &number) {
        ("tls.server.not_after" | "tls.server.not_before", Ok(seconds)) => {
            let time = jiff::Timestamp::from_second(*seconds).unwrap_or_default();
            KeyValue::new(name, time.to_string())
        }
        ("tls.server.hash.sha256", _) => KeyValue::new(name, value.to_ascii_uppercase()),
        ("rpc.grpc.status_code", Ok(code)) => {
            let word = usize::try_from(*code).ok().and_then(|code| GRPC_CODES.get(code));
            let word = word.map_or_else(|| value.to_owned(), |word| (*word).to_owned());
            KeyValue::new("rpc.response.status_code", word)
        }
        // A version is a text, even if it looks like a number.
        ("network.protocol.version" | "tls.protocol.version", _) => {
            KeyValue::new(name, value.to_owned())
        }
        _ => {
            let name = if CONVENTIONAL_FACTS.contains(&name) {
                Key::from_static_str(name)
            } else {
                Key::new(format!("probity.{name}"))
            };
            number.map_or_else(
                |_| KeyValue::new(name.clone(), value.to_owned()),
                |number| KeyValue::new(name.clone(), number),
            )
        }
    }
}

#[cfg(test)]
mod tests {
    use probity_proto::v1::{GrpcCheck, HttpCheck, TcpCheck};
    use probity_session::Phase;

    use super::*;
    use crate::kinds::describe_span;

    fn texts(attributes: &[KeyValue]) -> Vec<String> {
        attributes.iter().map(|a| format!("{}={}", a.key, a.value)).collect()
    }

    #[test]
    fn root_span_follows_the_semantic_conventions() {
        let http = |url: &str| {
            let (method, url) = ("GET".to_owned(), url.to_owned());
            Kind::Http(HttpCheck { method, url, ..HttpCheck::default() })
        };
        let tcp = |address: &str| {
            Kind::Tcp(TcpCheck { address: address.to_owned(), ..TcpCheck::default() })
        };
        let grpc = GrpcCheck { address: "a.test:50051".to_owned(), ..GrpcCheck::default() };
        let health = "grpc.health.v1.Health/Check";
        for (kind, name, server) in [
            (http("https://a.test/x"), Some("GET"), ["server.address=a.test", "server.port=443"]),
            (http("http://[::1]:81/x"), Some("GET"), ["server.address=::1", "server.port=81"]),
            (tcp("a.test:25"), None, ["server.address=a.test", "server.port=25"]),
            (tcp("[::1]:25"), None, ["server.address=::1", "server.port=25"]),
            (Kind::Grpc(grpc), Some(health), ["server.address=a.test", "server.port=50051"]),
        ] {
            let span = describe_span(&CheckKind { kind: Some(kind) });

            assert_eq!(span.name.as_deref(), name);
            let attributes = texts(&span.attributes);
            assert!(attributes.ends_with(&server.map(str::to_owned)), "{attributes:?}");
        }
    }

    #[test]
    fn root_span_names_the_probe_but_not_the_target() {
        for (method, check, name) in [
            (Some("GET"), "shop/cart/http://a.test/", "GET shop/cart"),
            (None, "shop/db", "probe tcp shop/db"),
            (Some("GET"), "", "GET"),
        ] {
            assert_eq!(root_name(method, "tcp", check), name);
        }
    }

    #[test]
    fn reason_decides_which_phase_has_failed() {
        let names = ["connect", "tls", "first_byte", "transfer"];
        let phases = names.map(|name| Phase { name, start_us: 0, duration_us: 10 }).to_vec();
        for (reason, limited, expected) in [
            (Reason::Good, "tls", None),
            (Reason::Overloaded, "tls", None),
            (Reason::BodyMismatch, "tls", Some("transfer")),
            (Reason::StatusMismatch, "tls", Some("first_byte")),
            (Reason::TlsExpiresSoon, "connect", Some("tls")),
            (Reason::TooSlow, "connect", Some("connect")),
            (Reason::TooSlow, "total", None),
        ] {
            let duration = std::time::Duration::from_micros(40);
            let run = RunResult { reason, duration, phases: phases.clone(), ..Default::default() };
            let limits = [PhaseLimit { phase: limited.to_owned(), max_us: 5 }];

            let failed = failed_phase(&limits, &run).map(|place| names[place]);

            assert_eq!(failed, expected, "{reason:?}");
        }
    }

    #[test]
    fn redirects_and_retries_count_as_resent_requests() {
        let facts = vec![("http.redirects", "2".to_owned())];
        let result = RunResult { facts, failed: vec![RunResult::default()], ..Default::default() };
        let kind = CheckKind { kind: Some(Kind::Http(HttpCheck::default())) };

        let found =
            texts(&run_attributes(&kind, String::new(), Vec::new(), &RunInfo::default(), &result));

        assert!(found.contains(&"http.request.resend_count=3".to_owned()), "{found:?}");
    }

    #[test]
    fn own_facts_have_a_prefix() {
        let cases = [
            ("http.response.status_code", "200", "http.response.status_code=200"),
            ("http.redirects", "1", "probity.http.redirects=1"),
            ("rpc.grpc.status_code", "5", "rpc.response.status_code=NOT_FOUND"),
            ("tls.server.not_after", "1798351821", "tls.server.not_after=2026-12-27T06:10:21Z"),
        ];
        for (name, value, attribute) in cases {
            assert_eq!(texts(&[fact_attribute(name, value)]), [attribute]);
        }
    }
}
