//! Copies of checks in a drill: each mode is seen exactly by the probes that can see it, and only
//! the baseline contacts the real target.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use probity_prober::copies::Copies;
use probity_prober::kinds::ContextConfig;
use probity_prober::policy::AddressPolicy;
use probity_prober::{RunInfo, RunResult};
use probity_proto::drill_mode::modes;
use probity_proto::reason::Class;
use probity_proto::v1::DrillMode::*;
use probity_proto::v1::{CheckSpec, DrillMode, DrillObstacle, Reason};
use tokio::io::AsyncWriteExt;

use crate::common::{answer, check, closed_port, fact, ok, read_request, serve};

const PIN: &str = "pins: ['sha256/47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFU=']";

fn copies(address_policy: AddressPolicy) -> Copies {
    probity_rpc::crypto::install();
    Copies::new(ContextConfig { address_policy, ..ContextConfig::default() })
}

/// Partial errors hit the slot 0. A run that a busy host has stalled is repeated.
async fn run(copies: &Copies, spec: &CheckSpec, mode: DrillMode, n: u64) -> RunResult {
    let spec = CheckSpec { drill_mode: mode as i32, ..spec.clone() };
    let info = RunInfo { n, ..RunInfo::default() };
    let first = copies.run(&spec, &info).await;
    if first.reason == Reason::Overloaded { copies.run(&spec, &info).await } else { first }
}

/// Each row has a probe, and the modes that it does not see. It must see all others.
async fn assert_blind(rows: &[(&str, &[DrillMode])]) {
    let copies = &copies(AddressPolicy::Anywhere);
    let closed = closed_port().await;
    let rows = rows.iter().zip(0..).map(|((yaml, wanted), place)| async move {
        // Hundreds of handshakes at once would stall this thread, and the runs would be missed.
        tokio::time::sleep(Duration::from_millis(500) * place).await;
        let yaml = yaml.replace("PIN", PIN).replace("CLOSED", &closed.to_string());
        let spec =
            &check(&format!("timeout: 6s\nresolver: {{servers: ['tcp://{closed}']}}\n{yaml}"));
        let shown = modes(spec).into_iter().filter(|(_, obstacle)| obstacle.is_none());
        let runs = shown.map(|(mode, _)| async move { (mode, run(copies, spec, mode, 0).await) });
        let mut blind = Vec::new();
        for (mode, result) in join_all(runs).await {
            assert_ne!(result.reason.class(), Class::Missed, "{mode:?} {yaml}: {}", result.message);
            blind.extend((result.reason == Reason::Good).then_some(mode));
        }
        assert_eq!(blind, *wanted, "{yaml}");
        let spared = run(copies, spec, PartialErrors, 1).await;
        assert_eq!(spared.reason, Reason::Good, "{yaml}: {}", spared.message);
    });
    join_all(rows).await;
}

#[tokio::test]
async fn http_probe_sees_the_modes_that_its_expectations_cover() {
    let lax: &[DrillMode] = &[Slow, WrongBody, EmptyBody];
    let (expired, misnamed) = (CertificateExpired, CertificateWrongName);
    let of = |http: &str| format!("target: https://shop.test/\nhttp: {{{http}}}");
    let strict = |http: &str| {
        of(&format!("expect: {{body: [{{contains: ok}}]}}, {http}")) + "\nmaxDuration: 1s"
    };
    let steps = "http:\n requests:\n \
        - {name: a, url: 'https://login.test/', form: {a: b}, capture: {t: {jsonPath: $.t}}}\n \
        - {name: b, url: 'https://shop.test/', capture: {s: {header: set-cookie}}}\n \
        - {name: c, url: 'https://shop.test/$(captures.t)', headers: {Cookie: $(captures.s)}}";
    assert_blind(&[
        ("target: http://shop.test/", &[lax, &[WrongAddress]].concat()),
        ("target: https://CLOSED/\nfailOn: [any]", lax),
        ("target: https://bücher.test./\nfamily: both\nmaxDuration: {tls: 1ms}", lax),
        ("target: http://CLOSED/\nhttp: {version: '2'}", lax),
        (steps, lax),
        // Only the first request checks its answer. Three slow answers exceed the timeout.
        (&steps.replace("login.test", "shop.test"), &[WrongBody, EmptyBody]),
        (&of("version: '3', expect: {version: ['3'], headers: [{name: x-a, equals: b}]}"), lax),
        (&of("tls: {PIN, requireStaple: true, clientCertificate: {secretRef: c}}"), lax),
        (&of("proxy: {url: 'http://CLOSED'}, auth: {bearer: {secretRef: t}}"), lax),
        (&of("tls: {serverName: b.test, minDays: 30, maxVersion: '1.2'}, version: '1.1'"), lax),
        (&of("method: HEAD, followRedirects: 1"), &[Slow, LoginRedirect]),
        (&of("followRedirects: 1, expect: {headers: [{name: content-type, matches: json}]}"), lax),
        (&of("expect: {size: {min: 1}}"), &lax[..2]),
        (&of("expect: {status: [200, 3xx]}"), &[lax, &[LoginRedirect]].concat()),
        (&strict("followRedirects: 3"), &[]),
        (&strict("json: {item: 7}"), &[]),
        (&(strict("") + "\nretries: 1"), &[PartialErrors]),
        (&strict("tls: {skipVerify: true}"), &[expired, misnamed, CertificateUntrusted]),
        (&strict("tls: {skipVerify: true, minDays: 1, PIN}"), &[misnamed]),
    ])
    .await;
}

#[tokio::test]
async fn other_kinds_see_the_modes_that_their_expectations_cover() {
    let of = |kind: &str| format!("target: shop.test:9\n{kind}");
    let timed = |kind: &str| of(kind) + "\nmaxDuration: 1s";
    let dns = |more: &str| {
        timed(&format!("dns: {{name: a.test, expect: {{answers: [10.0.0.1]}}, {more}}}"))
    };
    assert_blind(&[
        (&of("tcp: {}"), &[Hangs]),
        (&of("tcp: {send: hello, expect: '^\\+PONG'}"), &[Slow]),
        (&timed("tcp: {starttls: smtp}"), &[]),
        (&timed("tcp: {dialogue: [{expect: ^220}, {startTls: true}, {send: a}]}"), &[]),
        (&timed("tcp: {lines: [{send: a}, {send: b}, {expect: .}]}"), &[WrongBody]),
        (&of("tls: {minDays: 21, starttls: imap, PIN}"), &[Slow]),
        (&of("udp: {send: a}"), &[Slow, WrongBody, EmptyBody]),
        (&timed("udp: {send: a, expect: PONG}"), &[]),
        (&of("grpc: {}"), &[Slow]),
        (&timed("grpc: {tls: {}}"), &[]),
        ("target: ws://shop.test/\nwebsocket: {subprotocols: [chat]}", &[Slow]),
        ("target: wss://shop.test/\nwebsocket: {dialogue: [{send: a}, {expect: b}]}", &[Slow]),
        (
            &of("dns: {name: a.test, expect: {minAnswers: 2, flags: {aa: true}}}"),
            &[Slow, WrongAddress],
        ),
        (&of("dns: {name: a.test, dnssec: {}}"), &[Slow]),
        (&dns("transport: tcp"), &[]),
        (&dns("transport: tls"), &[]),
        (&dns("transport: https"), &[]),
    ])
    .await;
}

#[tokio::test]
async fn ping_sees_lost_packets() {
    if crate::icmp::may_ping(false) {
        assert_blind(&[("target: shop.test\nicmp: {count: 2, maxRtt: {mean: 1ms}}", &[])]).await;
    }
}

#[tokio::test]
async fn faults_give_the_reasons_of_real_failures_under_any_address_policy() {
    let copies = copies(AddressPolicy::Remote);
    let spec = check(&format!("target: https://{}/", closed_port().await));
    for (mode, reason) in [
        (Baseline, Reason::AddressForbidden),
        (Refused, Reason::ConnectRefused),
        (PartialErrors, Reason::StatusMismatch),
        (CertificateExpired, Reason::TlsExpired),
        (CertificateWrongName, Reason::TlsNameMismatch),
        (CertificateUntrusted, Reason::TlsUntrusted),
        (DnsFailure, Reason::Unsupported),
    ] {
        let result = run(&copies, &spec, mode, 0).await;
        assert_eq!(result.reason, reason, "{mode:?}: {}", result.message);
        assert_eq!(result.certificate_expires_s.is_some(), mode == CertificateExpired, "{mode:?}");
    }
    assert_eq!(fact(&run(&copies, &spec, WrongBody, 0).await, "network.protocol.version"), "2");
    let newer = CheckSpec { drill_mode: 999, ..spec };
    assert_eq!(copies.run(&newer, &RunInfo::default()).await.reason, Reason::Unsupported);
}

#[tokio::test]
async fn target_gets_the_baseline_of_a_get_and_nothing_of_a_post() {
    let copies = copies(AddressPolicy::Anywhere);
    let connections = Arc::new(AtomicUsize::new(0));
    let counter = connections.clone();
    let target = serve(move |mut stream, _| {
        counter.fetch_add(1, Ordering::SeqCst);
        async move {
            read_request(&mut stream).await;
            let _ = stream.write_all(ok("fine").as_bytes()).await;
        }
    })
    .await;
    for (yaml, wanted) in [
        (format!("target: http://{target}/\nhttp: {{method: POST}}"), 0),
        (format!("target: {target}\ntcp: {{send: a, expect: b}}"), 0),
        (format!("target: http://{target}/\nhttp: {{expect: {{body: [{{contains: fine}}]}}}}"), 1),
    ] {
        let spec = check(&yaml);
        assert_eq!(run(&copies, &spec, Baseline, 0).await.reason, Reason::Good, "{yaml}");
        join_all([Refused, WrongBody, EmptyBody].map(|mode| run(&copies, &spec, mode, 0))).await;
        let partial = join_all((3..13).map(|n| run(&copies, &spec, PartialErrors, n))).await;
        assert_eq!(partial.iter().filter(|run| run.reason != Reason::Good).count(), 2, "{yaml}");
        assert_eq!(connections.swap(0, Ordering::SeqCst), wanted, "{yaml}");
    }
}

#[tokio::test]
async fn real_target_decides_the_baseline_and_whether_an_empty_body_is_a_fault() {
    let copies = copies(AddressPolicy::Anywhere);
    for (target, mode, reason) in [
        (closed_port().await, Baseline, Reason::ConnectRefused),
        (answer(ok("")).await, EmptyBody, Reason::Unsupported),
        (answer(ok("fine")).await, EmptyBody, Reason::Good),
    ] {
        let spec = check(&format!("target: http://{target}/"));
        assert_eq!(run(&copies, &spec, mode, 0).await.reason, reason, "{mode:?}");
    }
}

#[tokio::test]
async fn failure_that_the_mode_does_not_explain_is_a_missed_run() {
    let mut spec = check(&format!("target: https://{}/", closed_port().await));
    let kind = spec.kind.as_mut().and_then(|kind| kind.kind.as_mut());
    let Some(probity_proto::v1::check_kind::Kind::Http(http)) = kind else { panic!("not HTTP") };
    http.headers.push(probity_proto::v1::Header { name: "a b".to_owned(), value: String::new() });
    let result = run(&copies(AddressPolicy::Anywhere), &spec, WrongBody, 0).await;
    assert_eq!(result.reason, Reason::ProberError, "{}", result.message);
}

#[test]
fn mode_that_cannot_be_shown_has_a_reason() {
    use DrillObstacle::*;
    for (yaml, mode, obstacle) in [
        ("target: http://a.test/", CertificateExpired, NoTls),
        ("target: http://[::1]:81/", DnsFailure, NoName),
        ("target: http://localhost:81/", WrongAddress, NoName),
        ("target: http://A.test/\nhosts: {a.test: 127.0.0.1}", DnsFailure, NoName),
        ("target: http://a.test/\nhttp: {proxy: {url: 'http://b.test:1'}}", DnsFailure, Proxy),
        ("target: http://a.test/\nhttp: {method: HEAD}", EmptyBody, NoBody),
        ("target: a.test:1\ntcp: {}", Slow, NoAnswerRead),
        ("target: a.test:1\ntcp: {}\ninvert: true", Refused, Inverted),
        ("target: a.test\ndns: {name: b.test, dnssec: {}}", WrongAddress, NeedsRealRecords),
        ("target: a.test\nicmp: {}", Slow, NeedsNetwork),
    ] {
        let found = modes(&check(yaml));
        assert!(found.contains(&(mode, Some(obstacle))), "{yaml}: {found:?}");
    }
}
