//! Fuzz entries for text that is written by people or by inventory systems.

use probity_proto::v1::check_kind::Kind;
use probity_proto::v1::*;
use probity_proto::{lower, units};
use probity_resources::SourceFile;
use probity_resources::discovery::{parse_groups, targets_of};
use prost::Message;

use super::{text, texts};

/// Fuzzes the parser of the address that a user types after `probity probe`.
pub(crate) fn target(bytes: &[u8]) {
    let _ = probity_prober::oneshot::parse_target(
        &text(bytes),
        &probity_prober::oneshot::ProbeOptions { timeout_us: 5_000_000, ..Default::default() },
    );
}

pub(crate) fn target_seeds() -> Vec<Vec<u8>> {
    texts(&[
        "https://example.com/a?b=c",
        "example.com",
        "example.com:443",
        "tls://example.com",
        "dns://1.1.1.1/example.com?type=AAAA&expect.minAnswers=1",
        "ping://[::1]?count=10&maxRtt.p95=20ms",
        "trace://example.com?protocol=tcp&port=443",
        "grpcs://example.com:443/service",
        "wss://example.com/x#expect=a",
        "udp://127.0.0.1:53?sendHex=00ff&expect=.",
    ])
}

/// Fuzzes the parser of YAML resources.
pub(crate) fn resources(bytes: &[u8]) {
    let parsed = probity_resources::parse(
        &[SourceFile { name: "fuzz".to_owned(), text: text(bytes) }],
        "default",
    );
    for problem in &parsed.problems {
        let _ = problem.to_string();
    }
    for resource in &parsed.resources {
        let _ = resource.problem("spec.targets.static[0].address", "x", "");
        let bytes = resource.resource.encode_to_vec();
        assert_eq!(
            Resource::decode(bytes.as_slice()).as_ref(),
            Ok(&resource.resource),
            "what is read can be stored"
        );
    }
}

pub(crate) fn resource_seeds() -> Vec<Vec<u8>> {
    let dir = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../../scenarios");
    let mut found = Vec::new();
    let mut left = vec![dir];
    while let Some(dir) = left.pop() {
        for path in std::fs::read_dir(&dir).into_iter().flatten().flatten().map(|e| e.path()) {
            if path.is_dir() {
                left.push(path);
            } else if path.extension().is_some_and(|e| e == "yaml")
                && let Ok(bytes) = std::fs::read(&path)
            {
                found.push(bytes);
            }
        }
    }
    found.sort();
    let probe = |spec: &str| {
        format!(
            "apiVersion: probity/v1\nkind: Probe\nmetadata: {{name: a, labels: {{b: c}}}}\nspec:\n\
             \x20 interval: 1s\n{spec}"
        )
    };
    found.extend(
        [
            "  target: https://a.test/\n  http: {expect: {status: [2xx], body: [{jsonPath: $.a, \
             equals: b}, {matches: '(a|b)+'}]}}\n",
            "  targets: {httpSD: {url: 'http://a.test/'}, key: $(target.labels.x), labels: [x]}\n  \
             tcp: {address: $(target.address)}\n",
            "  target: a.test\n  icmp: {count: 3, maxRtt: {p95: 10ms}, dscp: ef}\n  placement: \
             {count: all}\n",
            "  target: 1.1.1.1\n  dns: {name: a.test, type: TYPE65, expect: {answer: {matches: a, \
             ttl: {min: 1}}}}\n",
            "  target: a.test:1\n  tcp: {dialogue: [{send: a}, {expect: '(?P<x>b)'}, {send: \
             $(captures.x)}], tls: {minDays: 1}}\n",
            "  x: &a [1, 2]\n  y: [*a, *a, {z: *a}]\n",
        ]
        .map(|s| probe(s).into_bytes()),
    );
    found.push(
        b"apiVersion: openslo/v1\nkind: SLO\nmetadata: {name: a}\nspec:\n  service: s\n  \
        indicator: {metadata: {name: i}, spec: {ratioMetric: {counter: true, good: {metricSource: \
        {type: probity, spec: {probe: p, outcome: good}}}, total: {metricSource: {type: probity, \
        spec: {probe: p}}}}}}\n  timeWindow: [{duration: 30d, isRolling: true}]\n  \
        budgetingMethod: Occurrences\n  objectives: [{displayName: a, target: 0.999}]\n"
            .to_vec(),
    );
    found
}

/// Fuzzes the parser of `blackbox.yml`, and the translation of its Go regular expressions.
pub(crate) fn blackbox(bytes: &[u8]) {
    let text = text(bytes);
    let _ = probity_resources::blackbox::parse(&SourceFile {
        name: "fuzz".to_owned(),
        text: text.clone(),
    });
    let _ = probity_resources::blackbox::from_go(&text);
}

pub(crate) fn blackbox_seeds() -> Vec<Vec<u8>> {
    texts(&[
        "modules:\n  a:\n    prober: http\n    timeout: 5s\n    http:\n      valid_status_codes: \
         [200]\n      method: POST\n      headers: {a: b}\n      fail_if_body_matches_regexp: \
         ['(?i)x.*']\n      tls_config: {insecure_skip_verify: true}\n      basic_auth: {username: \
         u, password: p}\n",
        "modules:\n  b:\n    prober: tcp\n    tcp:\n      query_response:\n        - expect: \
         '^SSH-2.0-'\n        - {send: 'x', starttls: false}\n      tls: true\n",
        "modules:\n  c: {prober: dns, dns: {query_name: a.test, query_type: MX, \
         validate_answer_rrs: {fail_if_matches_regexp: ['.*127.0.0.1']}}}\n  d: {prober: icmp, \
         icmp: {preferred_ip_protocol: ip4}}\n  e: {prober: grpc, grpc: {service: s, tls: \
         true}}\n",
        "modules:\n  f: {prober: unix, unix: {query_response: [{send: !!binary AP8=}, \
         {expect_bytes: S}]}}\n  g: {prober: websocket, websocket: {headers: {A: b}}}\n  h: \
         {prober: http, timeout: 1m0.5s, http: {proxy_url: 'socks5://u:p@a:1', no_proxy: b, \
         body_size_limit: 1.5MB}}\n",
        r"^[[:alpha:]]+\Q.\E(?P<x>\pL{2,5})\z",
    ])
}

pub(crate) fn exporter_text_seeds() -> Vec<Vec<u8>> {
    texts(&[
        "tls_server_config: {cert_file: a, min_version: TLS12, curve_preferences: [X25519]}\n\
         http_server_config: {headers: {X-Frame-Options: deny}}\nrate_limit: {interval: 1s}",
        "basic_auth_users: {a: $2y$04$abcdefghijklmnopqrstuu5cldSTjqTa.nw4QeJC5.F6G/ueChgIa}",
        "*.b.test:443, 10.0.0.0/8,[::1]:80",
        "https://a.test/b/",
        "$1 ${n} $$ ${",
    ])
}

pub(crate) fn cel_seeds() -> Vec<Vec<u8>> {
    texts(&[
        "body.s.startsWith('q') && body.n + 1.0 > 2 || !has(body.m.b)",
        "body.l.filter(x, x != null).map(x, {'k': [x]}).exists(y, size(y) == 1)",
        "body['s'].matches('^q\\\\w') ? int(body.n) % 2 == 0 : b'a' in [bytes(body.s)]",
    ])
}

/// Fuzzes the parsers of single values, such as durations, regular expressions and proxy URLs.
pub(crate) fn values(bytes: &[u8]) {
    let text = &text(bytes);
    if let Ok(us) = units::parse_duration(text) {
        let _ = units::format_duration(us);
    }
    let _ = (
        probity_resources::json_path(text),
        probity_resources::regex(text),
        probity_resources::pin(text),
        probity_resources::proxy_url(text),
    );
    let _ = (
        probity_resources::resolver_server(text),
        probity_resources::status_range(text),
        probity_resources::interface(text),
        probity_resources::record_type_number(text),
    );
    let _ = (
        lower::references(text),
        lower::substitute(text, |name| (name.len() < 4).then(|| name.to_owned())),
        probity_resources::explain(text),
    );
    let _ = probity_proto::check::CheckName::parse(text);
}

/// Fuzzes the parser of PromQL, and the planning of a query.
pub(crate) fn promql(bytes: &[u8]) {
    for is_counter in [true, false] {
        let _ = probity_resources::promql::over_window([&*text(bytes); 2], is_counter, "1h");
    }
}

pub(crate) fn promql_seeds() -> Vec<Vec<u8>> {
    texts(&[
        r#"sum by (a) (rate(b{c=~"5..",'d'!=`e`}[{{.window}}])) - sum(irate(f[5m])) or vector(0)"#,
        "max_over_time((a > bool 1e-3)[1h30m:1m] @ end() offset -5m) / on(b) group_left -0x1F # c",
    ])
}

pub(crate) fn prometheus_seeds() -> Vec<Vec<u8>> {
    texts(&[
        r#"{"status":"success","data":{"result":[{"metric":{"job":"a"},"values":[[15,"9"],
            [45.5,"2"],[600,"NaN"]]},{"metric":{"job":"a","code":"500"},"value":[45.5,"1e9"]}]}}"#,
        r#"{"status":"success","data":{"result":[1,"+Inf"]},"warnings":["PromQL info"]}"#,
        r#"{"status":"error","errorType":"bad_data","error":"1:1: parse error"}"#,
    ])
}

pub(crate) fn value_seeds() -> Vec<Vec<u8>> {
    texts(&[
        "1h30m",
        "300ms",
        "30d",
        "$.a[?(@.b > 1)].c",
        "(?i)a(b|c)+$",
        "sha256/47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFU=",
        "socks5://proxy.test:1080",
        "https://1.1.1.1/dns-query#one.test",
        "200-299",
        "TYPE65",
        "a $(target.labels.x) $(b",
        "probe.spec.http",
        "gzip",
        "eth0",
        "shop/web/a/b",
    ])
}

/// Fuzzes the parsing of target lists from a discovery source.
pub(crate) fn discovery(bytes: &[u8]) {
    let Ok(found) = parse_groups(&text(bytes)) else { return };
    let discovery = Discovery {
        key: "$(target.labels.store)$(target.address)".to_owned(),
        plain_labels: true,
        max: 100,
        ..Discovery::default()
    };
    let tcp = TcpCheck { address: "$(target.address)".to_owned(), ..TcpCheck::default() };
    let spec = ProbeSpec {
        kind: Some(CheckKind { kind: Some(Kind::Tcp(tcp)) }),
        discovery: Some(Box::new(discovery)),
        ..ProbeSpec::default()
    };
    let is_list_empty = found.is_empty();
    if let Ok((targets, _)) = targets_of(&spec, found) {
        assert_eq!(targets.is_empty(), is_list_empty, "only an empty list removes all targets");
        assert!(
            targets.len() <= 100 && targets.windows(2).all(|pair| pair[0].key < pair[1].key),
            "a set that apply takes"
        );
    }
}

pub(crate) fn discovery_seeds() -> Vec<Vec<u8>> {
    texts(&[
        "[{\"targets\": [\"a:1\", \"b:2\"], \"labels\": {\"store\": \"s\", \"__meta_x\": \"y\"}}, \
         {\"targets\": [\"c:3\"], \"labels\": {\"store\": \"\"}}]",
        "- targets: [a:1, 'b:2']\n  labels:\n    store: s\n- targets:\n  - c:3\n  labels: null\n",
        // Without the label `store`, the only target has no key.
        "[{\"targets\": [\"a:1\"]}]",
        "[]",
    ])
}

pub(crate) fn chaostoolkit(bytes: &[u8]) {
    let text = text(bytes);
    let _ = probity_resources::chaostoolkit::import("fuzz", &text, &Default::default());
    let _ = text.parse::<probity_proto::commands::AllowedCommand>();
}

pub(crate) fn chaostoolkit_seeds() -> Vec<Vec<u8>> {
    let sample = include_str!("../../samples/experiment.yaml");
    texts(&[
        sample,
        &sample.replace("[200, 204]", "{type: jsonpath, target: body, path: $.a, expect: [1]}"),
        &sample.replace("rollbacks:", "  - ref: stop cache\ncontrols:"),
        r#"kubectl drain node-* --reason "a \" b" 'c'"#,
    ])
}
