//! Tests of reading `blackbox.yml`: defaults, options, secrets and errors.
use super::*;

fn read(text: &str) -> Result<Config, Vec<String>> {
    let file = SourceFile { name: "b.yml".to_owned(), text: text.to_owned() };
    parse(&file).map_err(|problems| problems.iter().map(ToString::to_string).collect())
}

fn parse_module(options: &str) -> Prober {
    let config =
        read(&format!("modules:\n  m:\n{options}")).unwrap_or_else(|e| panic!("{options}: {e:?}"));
    config.modules["m"].prober.clone()
}

#[test]
fn defaults_are_those_of_blackbox_exporter() {
    let config = read(
        "modules:\n  h: {prober: http, timeout: 5s}\n  t: {prober: tcp}\n  i: {prober: icmp}\n",
    )
    .expect("fine");
    assert_eq!(config.modules["h"].timeout_us, 5_000_000);
    assert_eq!(config.modules["t"].timeout_us, 0);
    let Prober::Http(http) = &config.modules["h"].prober else { panic!("not http") };
    assert!(
        http.follow_redirects
            && http.enable_http2
            && http.ip == Ip { v4: false, fallback: true }
            && http.method == "GET"
    );
    let Prober::Icmp(icmp) = &config.modules["i"].prober else { panic!("not icmp") };
    assert_eq!((icmp.ttl, icmp.payload_bytes), (64, 28));
}

#[test]
fn http_options_are_read() {
    let Prober::Http(http) = parse_module(
        "    prober: http\n    http:\n      valid_status_codes: [200, 404]\n      \
         method: POST\n      \
         headers: {Host: x, X-A: b}\n      body_size_limit: 10MB\n      no_follow_redirects: \
         true\n      fail_if_ssl: true\n      fail_if_body_matches_regexp: ['{\"a\"']\n      \
         fail_if_header_not_matches: [{header: Vary, regexp: '.*'}]\n      basic_auth: {username: \
         u, password: p}\n      preferred_ip_protocol: ip4\n      \
         ip_protocol_fallback: false\n      \
         body: hello\n",
    ) else {
        panic!("not http")
    };
    assert_eq!(http.valid_status_codes, [200, 404]);
    assert_eq!(http.body_size_limit, 10 << 20);
    assert!(!http.follow_redirects && http.fail_if_ssl);
    assert_eq!(http.fail_if_body_matches, ["\\{\"a\""]);
    assert!(!http.fail_if_header_not_matches[0].allow_missing);
    assert_eq!(http.ip, Ip { v4: true, fallback: false });
    assert_eq!(http.body, Some(Body::Given(b"hello".to_vec())));
    let debug_text = format!("{http:?}");
    assert!(!debug_text.contains("\"p\""), "the debug output contains a secret: {debug_text}");
}

#[test]
fn http3_is_read() {
    let Prober::Http(http) = parse_module(
        "    prober: http\n    http: {enable_http3: true, valid_http_versions: [HTTP/3.0]}",
    ) else {
        panic!("not http")
    };
    assert!(http.enable_http3 && http.valid_http_versions == ["3"]);
}

#[test]
fn module_that_cannot_run_fails_alone() {
    let long = format!("http, http: {{fail_if_body_matches_regexp: [{}]}}", "a".repeat(5_000));
    for (options, problem) in [
        ("http, http: {enable_http3: true, proxy_url: 'http://p:1'}", "HTTP/3 cannot use a proxy"),
        ("http, http: {proxy_url: 'https://p:1'}", "a proxy URL with https: is not supported"),
        ("http, http: {compression: zip}", "m.http.compression: \"zip\" is unknown"),
        ("http, http: {basic_auth: {password_ref: a}}", "there is no secret manager"),
        (&long, "m.http.fail_if_body_matches_regexp[0]"),
        ("dns", "m.dns.query_name: is missing"),
        ("dns, dns: {query_name: a, query_type: AXFR}", "cannot be probed"),
        ("dns, dns: {query_name: a, dns_over_tls: true}", "DNS over TLS requires TCP"),
        ("tcp, tcp: {source_ip_address: eth0}", "invalid IP address \"eth0\""),
    ] {
        let text = format!("modules:\n  m: {{prober: {options}}}\n  other: {{prober: tcp}}\n");
        let modules = read(&text).expect(options).modules;
        let found: Vec<String> = modules["m"].problems.iter().map(ToString::to_string).collect();
        assert!(found.len() == 1 && found[0].contains(problem), "{options}: {found:?}");
        assert_eq!(modules["other"].problems, []);
    }
}

#[test]
fn values_that_blackbox_exporter_tolerates_are_read() {
    let text = "modules:\n  m:\n    prober: tcp\n    timeout: 1.5s500000000ns\n    tcp:\n      \
        preferred_ip_protocol: ipv4\n      source_ip_address: ''\n      tls_config:\n      \
        query_response: [null, {send: !!binary AP8=}, {expect_bytes: !!binary /g==}]\n";
    let module = &read(text).expect("valid").modules["m"];
    let Prober::Tcp(tcp) = &module.prober else { panic!("not tcp") };
    assert_eq!((module.timeout_us, tcp.ip.v4), (2_000_000, true));
    assert_eq!(tcp.query_response[0].send, [0, 255]);
    assert_eq!(tcp.query_response[1].expect, Some(Expect::Bytes(vec![254])));
}

#[test]
fn secrets_are_hidden_when_a_module_is_shown() {
    let text = "modules:\n  m: {prober: http, http: {basic_auth: {username: u, password: hush}, \
        headers: {authorization: hush, a: b}}}\n";
    let shown = read(text).expect("fine").modules["m"].shown.to_string();
    assert!(!shown.contains("hush") && shown.contains("\"a\":\"b\""), "{shown}");
}

#[test]
fn all_errors_are_reported_with_their_position() {
    let text = "modules:\n  a:\n    prober: htp\n  b:\n    prober: http\n    timeout: 5\n    \
        http:\n      metod: GET\n      valid_status_codes: [abc]\n      \
        fail_if_body_matches_regexp: ['(']\n      body_size_limit: 7\n      \
        fail_if_body_json_matches_cel: [x]\n      basic_auth: {password: a, password_file: b}\n  \
        c: {prober: dns}\n  d: {prober: icmp, icmp: {ttl: 256}}\nmodule: {}\n";
    let found = read(text).expect_err("the file has errors");
    for wanted in [
        "b.yml:3:13: modules.a.prober: \"htp\" is unknown",
        "b.yml:6:14: modules.b.timeout: invalid duration \"5\"",
        "b.yml:8:7: modules.b.http.metod: unknown key \"metod\" (did you mean \"method\"?)",
        "b.yml:9:28: modules.b.http.valid_status_codes[0]: invalid HTTP status \"abc\"",
        "b.yml:10:37: modules.b.http.fail_if_body_matches_regexp[0]: invalid regular expression \
         \"(\"",
        "b.yml:11:24: modules.b.http.body_size_limit: \"7\" has no unit",
        "b.yml:12:38: modules.b.http.fail_if_body_json_matches_cel: ",
        "modules.b.http.basic_auth.password_file: both password and password_file are given",
        "modules.d.icmp.ttl: \"256\" is out of range",
        "b.yml:16:1: module: unknown key \"module\" (did you mean \"modules\"?)",
    ] {
        assert!(
            found.iter().any(|f| f.contains(wanted)),
            "{wanted} is not in\n{}",
            found.join("\n")
        );
    }
}

#[test]
fn options_of_other_probers_are_checked_but_ignored() {
    assert!(matches!(
        parse_module("    prober: tcp\n    http: {compression: gzip}\n"),
        Prober::Tcp(_)
    ));
    let found = read("modules:\n  m: {prober: tcp, http: {nonsense: 1}}\n").expect_err("unknown");
    assert!(found[0].contains("unknown key \"nonsense\""), "{found:?}");
}

#[test]
fn dns_and_tcp_options_are_read() {
    let Prober::Dns(dns) = parse_module(
        "    prober: dns\n    dns: {query_name: example.com, transport_protocol: tcp, \
         valid_rcodes: [NOERROR, NXDOMAIN]}\n",
    ) else {
        panic!("not dns")
    };
    assert_eq!((dns.query_type.as_str(), dns.tcp, dns.valid_rcodes.len()), ("ANY", true, 2));
    let Prober::Tcp(tcp) = parse_module(
        "    prober: tcp\n    tcp: {query_response: [{expect: '^+OK'}], tls: true, \
         source_ip_address: 10.0.0.1}\n",
    ) else {
        panic!("not tcp")
    };
    assert_eq!(tcp.query_response[0].expect, Some(Expect::Line("^+OK".to_owned())));
    assert!(tcp.tls && tcp.source_address == "10.0.0.1");
}

#[test]
fn accept_encoding_can_contradict_the_compression() {
    for (header, expected) in
        [("br", true), ("*, gzip; q=0.0", true), ("br, GZIP;q=0.5", false), ("*", false)]
    {
        let options = format!("compression: gzip, headers: {{Accept-Encoding: '{header}'}}");
        let module = parse_module(&format!("    prober: http\n    http: {{{options}}}"));
        let Prober::Http(http) = module else { panic!("not http") };
        assert_eq!(http.excludes_own_compression(), expected, "{header}");
    }
}
