//! Targets that can never work are found, with their place. The parser still accepts them, because
//! earlier releases stored them.

use probity_resources::{Problem, SourceFile, parse};

fn unusable(spec: &str) -> Vec<Problem> {
    let text =
        format!("apiVersion: probity/v1\nkind: Probe\nmetadata: {{name: a}}\nspec: {{{spec}}}");
    let parsed = parse(&[SourceFile { name: "a".to_owned(), text }], "default");
    assert_eq!(parsed.problems, [], "{spec}");
    parsed.resources[0].unusable_targets()
}

#[test]
fn target_that_can_never_work_is_explained() {
    for (kind, target, why) in [
        ("http: {}", "https://${HOST}/", "does not replace ${...}"),
        ("http: {}", "http://a:${PORT}/", "does not replace ${...}"),
        ("http: {}", "http://$HOST/", "other characters"),
        ("http: {}", "http://{{host}}/", "other characters"),
        ("http: {}", "http://a:0/", "from 1 to 65535"),
        ("http: {}", "http://a:65536/", "from 1 to 65535"),
        ("http: {}", "https://https://a/", "two schemes"),
        ("http: {}", "http://a..b/", "empty or too long"),
        ("http: {}", "http://10.0.0.300/", "IPv4 address is invalid"),
        ("http: {}", "http://fe80::1/", "needs brackets"),
        ("http: {}", "http://[a]/", "IPv6 address is invalid"),
        ("tcp: {}", "http://a:9100", "it is a URL"),
        ("tcp: {}", "a b:1", "has a space"),
        ("tls: {}", "a/b:443", "other characters"),
        ("icmp: {}", "http://a/", "it is a URL"),
        ("icmp: {}", "a:80", "it has a port"),
        ("icmp: {}", "10.0.0.0/24", "other characters"),
        ("udp: {send: a}", "a", "it has no port"),
        ("grpc: {}", "a:0", "from 1 to 65535"),
        ("grpc: {}", ":443", "it has no host"),
        ("dns: {name: a}", "https://a/dns-query", "it is a URL"),
        ("dns: {name: a}", "a:dns", "from 1 to 65535"),
        ("dns: {server: system}", "https://a/", "it is a URL"),
        ("websocket: {}", "https://a/", "neither with ws://"),
    ] {
        let found = unusable(&format!("target: '{target}', {kind}"));

        let [problem] = &found[..] else { panic!("{target}: {found:?}") };
        assert!(problem.message.contains(why), "{problem}");
        assert_eq!(problem.path, "spec.target", "{problem}");
    }
}

#[test]
fn unusual_targets_that_work_are_not_reported() {
    for spec in [
        "target: 'http://münchen.test:/a b?c=${d}'",
        "target: 'http://[fe80::1%25eth0]:81/'",
        "target: 'http://my_shop.test./'",
        "target: 'http://127.1/'",
        "target: 'http://db.1/'",
        "target: 'http://%41.test/'",
        "target: 'a+b:1', tcp: {}, hosts: {a+b: 10.0.0.1}",
        "target: '::1:80', tcp: {}",
        "target: '[fe80::1%eth0]:80', tcp: {}",
        "target: 'fe80::1%eth0', icmp: {}",
        "target: '[::1]', dns: {name: 0/25.2.0.192.in-addr.arpa}",
        "target: '::1', dns: {name: .}",
        "target: 'WSS://a/', websocket: {}",
        "targets: {dnsSRV: {names: [_a._tcp.a]}}, http: {url: 'http://$(target.address)/'}",
        "targets: {dnsSRV: {names: [_a._tcp.a]}}, websocket: {}",
    ] {
        assert_eq!(unusable(spec), [], "{spec}");
    }
}

#[test]
fn problem_names_the_field_that_has_the_error() {
    let two = "targets: {static: [{address: a}, {address: 'b c'}]}";
    for (spec, path) in [
        (format!("{two}, icmp: {{}}"), "spec.targets.static[1]"),
        (format!("{two}, icmp: {{host: 'a:1'}}"), "spec.icmp.host"),
        (format!("{two}, tcp: {{address: '$(target.address):1'}}"), "spec.tcp.address"),
        ("icmp: {}".to_owned(), "spec.icmp.host"),
        (
            "http: {requests: [{url: 'http://a/'}, {url: 'http://a:0/'}]}".to_owned(),
            "spec.http.requests[1].url",
        ),
        (
            "target: 'http://a/', http: {proxy: {url: 'http://${P}:1'}}".to_owned(),
            "spec.http.proxy.url",
        ),
        (
            "targets: {dnsSRV: {names: [_a._tcp.a]}}, http: {url: 'http://${A}/$(target.key)'}"
                .to_owned(),
            "spec.http.url",
        ),
    ] {
        let paths: Vec<String> = unusable(&spec).into_iter().map(|p| p.path).collect();

        assert_eq!(paths, [path], "{spec}");
    }
}
