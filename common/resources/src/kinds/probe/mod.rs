//! Defines `kind: Probe`. This file has the fields that all kinds of probe share. Each kind has its
//! own file.

mod alerts;
mod assertion;
mod discovery;
mod dns;
mod dns_types;
mod domain;
mod drill;
mod extra_runs;
pub(crate) mod fields;
mod grpc;
mod http;
pub(crate) mod http_request;
mod icmp;
mod mesh;
mod net;
mod placement;
mod push;
mod runner;
mod schemes;
mod secrets;
mod target_check;
pub(crate) mod target_references;
mod tcp;
mod tls;
mod udp;
pub(crate) mod unusable_targets;
mod websocket;

use std::collections::BTreeMap;
use std::sync::LazyLock;

use probity_input::{Node, Value};
use probity_proto::lower;
use probity_proto::probe_kind::ProbeKind;
use probity_proto::units::format_duration;
use probity_proto::v1::check_kind::Kind;
use probity_proto::v1::*;

use crate::define::shape::Shape;
use crate::define::*;
use crate::made_nodes::value_at;
use crate::oddity::fail_on_item;
use crate::read::At;

use alerts::AlertFields;
pub(crate) use assertion::selects_one_value;
pub use assertion::{json_path, regex};
pub(crate) use dns::{expect_record, leaves_records_open};
pub use dns_types::{rcode_name, record_type_name, record_type_number};
pub use domain::registered_name;
pub use http::{
    BODY_BYTES_DEFAULT, BODY_BYTES_MAX, CODINGS, DECOMPRESSED_BYTES_DEFAULT, HTTP_VERSIONS,
    proxy_url,
};
pub use http_request::{REDIRECTS_MAX, status_range};
pub use net::{FAMILIES, interface, resolver_server};
pub(crate) use runner::{fail_on_skips, fails_on_skips};
use target_check::lowered;
pub use target_check::target_check;
pub use tls::{MIN_DAYS_MAX, STARTTLS, TLS_VERSIONS, pin};

/// The default of `interval`.
pub const DEFAULT_INTERVAL: &str = "30s";
/// The default of `timeout`, unless the interval is shorter.
pub const DEFAULT_TIMEOUT: &str = "10s";
/// The highest `retries`.
pub const RETRIES_MAX: u32 = 10;
/// The values of `secondLook`.
pub const LOOK_MODES: &[(&str, LookMode)] =
    &[("safe", LookMode::Safe), ("full", LookMode::Full), ("none", LookMode::None)];
const KIND_IS_MISSING: &str = "the kind of probe is missing";

fields! {
    struct ProbeFields {
        /// Parameters, by name. Other fields refer to them as $(params.NAME).
        _parameters: BTreeMap<String, ()> = crate::parameters::declarations(),
        /// The target, if there is only one: a URL, host or host:port. Other fields can refer to it
        /// as $(target.address). A scheme, such as https:// or tcp://, selects the kind of probe.
        target: Option<String> = text_like("https://example.com/"),
        /// Several targets, instead of target: a list, or a source of service discovery. Each
        /// target is a separate check.
        targets: Option<discovery::Targets> = discovery::list_or_source(),
        /// Time between two runs on one prober. The default of a journey is 5m.
        interval: u64 = duration_in("100ms", "1d").or(DEFAULT_INTERVAL),
        /// Time limit for a run, including its retries; a longer run is bad. The timeout cannot
        /// exceed the interval, and a shorter interval lowers the default. For a journey or a
        /// domain, the default is 30s.
        timeout: u64 = duration_in("1ms", "1d").or(DEFAULT_TIMEOUT),
        /// Timeout of a single attempt, so that time is left for retries; at most the timeout.
        attempt_timeout: u64 = duration_in("1ms", "1d").by_default("timeout"),
        /// Number of immediate retries after a failed attempt; the run is bad if all attempts fail.
        retries: u32 = int(0..=RETRIES_MAX).or("0"),
        /// The run is good if the target cannot be reached, for example to check a firewall.
        invert: bool = flag().or("false"),
        /// Maximum duration of a good run. Either one duration, or limits for phases.
        max_duration: Vec<PhaseLimit> = either(
            duration().map(|max_us| vec![PhaseLimit { phase: "total".to_owned(), max_us }]),
            object(phase_limits),
        ),
        /// Warnings (oddities) that make a run bad, such as tls-old-cipher; the value any selects
        /// all of them. Other oddities are only reported with the run.
        fail_on: Vec<String> = list_of(0..=128, "oddities", string(fail_on_item, "any")),
        /// Which diagnostic requests a prober sends to find the cause of a failure. With safe, it
        /// repeats only requests that change nothing. With full, it also repeats a POST or a
        /// dialogue.
        second_look: LookMode = words(LOOK_MODES).or("safe"),
        /// Time between extra runs; 0s disables them. A check with a longer interval makes extra
        /// runs while it is new or failing, but only if secondLook allows repeating its request.
        extra_runs: Option<u64> = duration_in("0s", "1d").by_default("30s"),
        net: Option<NetOptions> = inline(net::net),
        /// Selects the probers that run the probe.
        placement: Placement = object(placement::placement),
        /// When a check counts as down or up.
        verdict: VerdictRule = object(placement::verdict).or("{}"),
        // Each alert applies to every target, so the work grows with alerts times targets.
        /// Alerts that need no SLO. Each target has alerts of its own.
        alerts: Vec<AlertFields> = list_of(0..=20, "alerts", object(as_written)),
        /// The percentage of runs that must be good in 30 days, such as 99.9%. It creates the SLO
        /// NAME-availability, which is changed and deleted with the probe.
        _slo: String = crate::owned_slo::objective(),
        /// The BurnRatePolicy with the alert rules of that SLO, instead of the default rules.
        _slo_policy: String = crate::owned_slo::policy(),
        /// Probes that this one needs, as NAME or NAMESPACE/NAME. While such a dependency is down,
        /// this probe's alerts join the dependency's incident.
        depends_on: Vec<String> = list_of(0..=20, "probes", parsed(dependency, "database")),
        /// Defines what drills and change reviews count as a gap: a failure that would not page.
        drill: Option<DrillGoals> = drill::goals(),
        /// An HTTP(S) request, or several requests in order.
        http: Option<Kind> = object(http::http).map(Kind::Http),
        /// A TCP connection, optionally with TLS and a dialogue.
        tcp: Option<Kind> = object(tcp::tcp).map(Kind::Tcp).switch(),
        /// A DNS query to a given server, or to the resolver of the prober's host.
        dns: Option<Kind> = object(dns::dns).map(Kind::Dns).switch(),
        /// Echo requests (ping).
        icmp: Option<Kind> = object(icmp::icmp).map(Kind::Icmp).switch(),
        /// A certificate check: completes a TLS handshake and checks the server's certificates.
        tls: Option<Kind> = object(tls::watch).map(Kind::Tls).switch(),
        /// Sends a datagram and waits for a response.
        udp: Option<Kind> = object(udp::udp).map(Kind::Udp).switch(),
        /// Calls grpc.health.v1.Health/Check. The remaining time of the run is the deadline of the
        /// call.
        grpc: Option<Kind> = object(grpc::grpc).map(Kind::Grpc).switch(),
        /// A WebSocket connection (RFC 6455), optionally with a dialogue.
        websocket: Option<Kind> = object(websocket::websocket).map(Kind::Websocket).switch(),
        /// A push check: a job, such as a backup, calls /push/TOKEN on a coordinator.
        push: Option<Kind> = object(push::push).map(Kind::Push),
        /// A command that a runner offers, such as a Nagios plugin.
        command: Option<Kind> = object(runner::command).map(Kind::Command),
        /// A journey: a Playwright test file that a runner offers. The target is its baseURL.
        browser: Option<runner::Journey> = object(runner::browser),
        /// The registration of a domain. The prober asks its registry once a day (RDAP).
        domain: Option<Kind> = object(domain::domain).map(Kind::Domain).switch(),
    }
    rules [
        Rule::excludes("targets", &["target"]),
        Rule::requires("sloPolicy", "slo"),
        Rule::at_most_one("kinds of probe", &kind_keys()),
        Rule::excludes("push", &push::PROBER_KEYS).hint("no prober runs a push check"),
        Rule::excludes("command", &runner::ATTEMPT_KEYS).hint("a command runs once"),
        Rule::excludes("command", &runner::NET_KEYS).hint("a command opens its own connections"),
        Rule::excludes("browser", &runner::ATTEMPT_KEYS).hint("a journey runs once"),
        Rule::excludes("domain", &domain::TARGET_KEYS).hint("the probe asks only a registry"),
        kind_or_target_is_given(),
    ]
}

fn kind_keys() -> [&'static str; ProbeKind::ALL.len()] {
    ProbeKind::ALL.map(ProbeKind::key)
}

/// The keys of the kinds that may be written without a value.
fn bare_kind_keys() -> Vec<&'static str> {
    ProbeKind::ALL.into_iter().filter(|kind| kind.facts().may_be_bare).map(ProbeKind::key).collect()
}

fn missing_kind_hint() -> String {
    format!("expected one of {}", kind_keys().join(", "))
}

fn kind_or_target_is_given() -> Rule {
    let mut rule = Rule::any_of(&bare_kind_keys(), KIND_IS_MISSING)
        .counting(Counts::Written)
        .without("target")
        .without("targets");
    for kind in ProbeKind::ALL.into_iter().filter(|kind| !kind.facts().may_be_bare) {
        rule = rule.without(kind.key());
    }
    rule.hint(missing_kind_hint())
}

/// The `spec` of a probe.
pub(crate) fn spec() -> Type<ProbeSpec> {
    let probe = object(probe);
    Type::new(Shape::Object(ProbeFields::shape()), move |at, errors| {
        let completed = with_bare_kinds_completed(at.node);
        let at = At { path: at.path.clone(), node: completed.as_ref().unwrap_or(at.node) };
        let kind = ProbeKind::ALL.into_iter().find(|kind| value_at(at.node, kind.key()).is_some());
        let expanded = schemes::expand(&at, kind, errors)?;
        let at = At { path: at.path, node: &expanded.spec };
        secrets::check_places(&at, errors);
        if expanded.only_traces {
            alerts::reject_packet_rules(&at, errors)?;
        }
        let mut spec = probe.read(&at, errors)??;
        if let Some(Kind::Icmp(IcmpCheck { trace: Some(trace), .. })) =
            &mut spec.kind.as_mut()?.kind
        {
            trace.alone = expanded.only_traces;
        }
        Some(spec)
    })
}

/// `tcp:` without a value means `tcp: {}`, unless another key or the target's URL selects the kind.
fn with_bare_kinds_completed(spec: &Node) -> Option<Node> {
    let Value::Mapping(entries) = &*spec.value else { return None };
    let has = |key| spec.get(key).is_some_and(|node| !node.is_null());
    if spec.get("target").and_then(Node::text).is_some_and(is_url)
        || kind_keys().into_iter().any(has)
    {
        return None;
    }
    let bare_keys = bare_kind_keys();
    let mut entries = entries.clone();
    for (.., node) in entries.iter_mut().filter(|(key, ..)| bare_keys.contains(&key.as_str())) {
        *node = Node::new(Value::Mapping(Vec::new()), node.place());
    }
    Some(Node::new(Value::Mapping(entries), spec.place()))
}

/// Checks the name of another probe: `NAME` or `NAMESPACE/NAME`.
fn dependency(text: &str) -> Result<String, String> {
    text.splitn(2, '/').try_for_each(|part| crate::read::name(part).map(drop))?;
    Ok(text.to_owned())
}

fn is_url(target: &str) -> bool {
    target.starts_with("http://") || target.starts_with("https://")
}

/// Takes the options of the first kind that is given.
fn take_kind(f: &mut ProbeFields) -> Option<Kind> {
    ProbeKind::ALL.into_iter().find_map(|kind| match kind {
        ProbeKind::Http => f.http.take(),
        ProbeKind::Tcp => f.tcp.take(),
        ProbeKind::Dns => f.dns.take(),
        ProbeKind::Icmp => f.icmp.take(),
        ProbeKind::Tls => f.tls.take(),
        ProbeKind::Udp => f.udp.take(),
        ProbeKind::Grpc => f.grpc.take(),
        ProbeKind::Websocket => f.websocket.take(),
        ProbeKind::Push => f.push.take(),
        ProbeKind::Command => f.command.take(),
        ProbeKind::Browser => f.browser.take().map(|journey| Kind::Browser(journey.check)),
        ProbeKind::Domain => f.domain.take(),
    })
}

/// Journeys and domains have their own default timeout, and journeys also their own interval.
fn apply_slower_defaults(f: &mut ProbeFields) {
    let (interval_us, timeout_us) = if f.browser.is_some() {
        (runner::JOURNEY_INTERVAL_US, runner::JOURNEY_TIMEOUT_US)
    } else if f.domain.is_some() {
        (f.interval, domain::TIMEOUT_US)
    } else {
        return;
    };
    if !f.here.has("interval") {
        f.interval = interval_us;
    }
    if !f.here.has("timeout") {
        f.timeout = timeout_us;
    }
}

fn probe(mut f: ProbeFields, errors: &mut ValidationErrors) -> Option<ProbeSpec> {
    static USUAL_HTTP: LazyLock<HttpCheck> = LazyLock::new(|| object(http::http).value_of("{}"));
    apply_slower_defaults(&mut f);
    let allow_skips = f.browser.as_ref().and_then(|journey| journey.allow_skips);
    let given = take_kind(&mut f);
    let here = &f.here;
    let url = f.target.clone().filter(|target| is_url(target));
    let by_url = || Some(Kind::Http(HttpCheck { url: url?, ..USUAL_HTTP.clone() }));
    let mut kind = given.or_else(by_url);
    if let (Some(Kind::Http(check)), Some(target)) = (&mut kind, &f.target) {
        http::resolve_paths(check, target);
    }
    let has_target = here.has("target") || here.has("targets");
    if kind.is_none() && has_target && !kind_keys().iter().any(|key| here.has(key)) {
        here.reject(errors, "", KIND_IS_MISSING, missing_kind_hint());
    }
    let timeout_us = timeout(here, f.interval, f.timeout, f.attempt_timeout, errors);
    // A probe without a target, such as one with a full `http.url`, still has one check.
    let one = || vec![Target { address: f.target.unwrap_or_default(), ..Target::default() }];
    let discovery::Targets { fixed: targets, discovery, probers } =
        f.targets.unwrap_or_else(|| discovery::Targets { fixed: one(), ..Default::default() });
    let mut spec = ProbeSpec {
        interval_us: f.interval,
        timeout_us,
        retries: f.retries,
        targets,
        kind: Some(CheckKind { kind }),
        verdict: Some(placement::with_quorum(f.verdict, f.placement.count, here, errors)),
        placement: Some(f.placement),
        net: f.net.map(Box::new),
        invert: f.invert,
        attempt_timeout_us: f.attempt_timeout,
        limits: f.max_duration,
        discovery: discovery.map(Box::new),
        alerts: Vec::new(),
        fail_on: f.fail_on,
        second_look: f.second_look as i32,
        extra_pace_us: f.extra_runs,
        depends_on: f.depends_on,
        drill: f.drill,
        secrets: Vec::new(),
        fills_expectations: false,
    };
    if let Some(probers) = probers {
        mesh::complete(&mut spec, probers, here, errors);
    }
    http::enable_run_id(&mut spec, &here.at(), errors);
    target_references::enable(&mut spec, here.at().node);
    spec.secrets = secrets::names(&spec, &here.at(), errors);
    push::complete(&mut spec);
    runner::complete(&mut spec, here, errors);
    runner::apply_allow_skips(allow_skips, &mut spec, here, errors);
    spec.alerts = alerts::alerts(&f.alerts, &spec, errors);
    let kind = spec.kind.as_ref()?.kind.as_ref().filter(|_| here.keeps_rules)?;
    if errors.is_empty() {
        discovery::dropped_labels(&spec, here, errors);
    }
    check_options(&spec, kind, here, errors);
    extra_runs::check(&spec, kind, here, errors);
    check_targets(&spec, &f.alerts, here, errors);
    Some(spec)
}

/// Checks that each time limit is within the next larger one, and returns the timeout.
fn timeout(
    here: &Here,
    interval_us: u64,
    timeout_us: u64,
    attempt_us: u64,
    errors: &mut ValidationErrors,
) -> u64 {
    let mut check = |key: &str, us: u64, name: &str, max_us: u64| {
        if us > max_us && here.has(key) {
            let message = format!("{} is above the {name}", format_duration(us));
            let hint = format!("expected at most {}", format_duration(max_us));
            here.reject(errors, key, message, hint);
        }
    };
    check("timeout", timeout_us, "interval", interval_us);
    let timeout_us = timeout_us.min(interval_us);
    check("attemptTimeout", attempt_us, "timeout", timeout_us);
    timeout_us
}

/// Checks the options of a kind against those of the probe.
fn check_options(spec: &ProbeSpec, kind: &Kind, here: &Here, errors: &mut ValidationErrors) {
    if let Kind::Icmp(check) = kind
        && let Err(message) = icmp::fits(check, spec.timeout_us)
    {
        let hint = "send fewer packets, send them faster, or set a longer timeout";
        here.reject(errors, "icmp.packetInterval", message, hint);
    }
    if spec.invert && !spec.fail_on.is_empty() {
        let message = "an inverted probe fails on every response, so failOn has no effect";
        here.reject(errors, "failOn", message, "leave it out");
    }
    if spec.invert
        && let Some(what) = kind.description().second_host_option()
    {
        let message = format!(
            "an inverted probe cannot have {what}: it is unclear which host must be unreachable"
        );
        here.reject(errors, "invert", message, "leave it out, or write one probe per host");
    }
}

/// Builds and validates the check of each static target. Also enforces the limit for the total size
/// of all checks.
fn check_targets(
    spec: &ProbeSpec,
    alerts: &[AlertFields],
    here: &Here,
    errors: &mut ValidationErrors,
) {
    let At { path, node } = here.at();
    // If a field is invalid, `lowered` would only report the same error again.
    let clean = errors.is_empty();
    for (i, target) in spec.targets.iter().enumerate() {
        if errors.is_full() {
            break;
        }
        let target_path = || format!("{path}.targets[{i}]");
        let check = match lower::check_spec(spec, target) {
            Ok(check) => check,
            Err(error) => {
                errors.unresolved(&target_path(), node.place(), error);
                continue;
            }
        };
        if errors.is_empty() {
            alerts::check_certificate(alerts, check.kind.as_ref(), errors);
        }
        if let Err(message) = errors.checks.add(&check) {
            return here.reject(errors, "targets", message, "");
        }
        let placed = spec.placement.as_ref().map(|placement| lower::placement(placement, target));
        if clean && let Err(message) = lowered(&check) {
            errors.add(&target_path(), node.place(), message, "");
        } else if let Some(Err(error)) = placed {
            errors.unresolved(&target_path(), node.place(), error);
        }
    }
}

fields! {
    struct PhaseFields {
        /// The whole run.
        total: Option<u64> = duration(),
        /// Resolving the name.
        resolve: Option<u64> = duration(),
        /// Connecting.
        connect: Option<u64> = duration(),
        /// Opening a tunnel through a proxy.
        proxy: Option<u64> = duration(),
        /// The dialogue before TLS starts.
        starttls: Option<u64> = duration(),
        /// The TLS handshake.
        tls: Option<u64> = duration(),
        /// Fetching an OAuth 2 token.
        auth: Option<u64> = duration(),
        /// Sending the request.
        request: Option<u64> = duration(),
        /// Waiting for the response.
        first_byte: Option<u64> = duration(),
        /// Receiving the rest of the response.
        transfer: Option<u64> = duration(),
        /// The round trip.
        rtt: Option<u64> = duration(),
    }
}

/// The limits, with the names that the phases have in the results of runs.
fn phase_limits(f: PhaseFields, _: &mut ValidationErrors) -> Vec<PhaseLimit> {
    let all = [
        ("total", f.total),
        ("resolve", f.resolve),
        ("connect", f.connect),
        ("proxy", f.proxy),
        ("starttls", f.starttls),
        ("tls", f.tls),
        ("auth", f.auth),
        ("request", f.request),
        ("first_byte", f.first_byte),
        ("transfer", f.transfer),
        ("rtt", f.rtt),
    ];
    let limit = |(phase, us): (&str, _)| Some(PhaseLimit { phase: phase.to_owned(), max_us: us? });
    all.into_iter().filter_map(limit).collect()
}
