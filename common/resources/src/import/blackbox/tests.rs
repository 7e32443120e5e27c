//! Tests of the conversion of blackbox modules.

use super::*;
use crate::blackbox::parse as parse_blackbox;
use crate::{SourceFile, parse};

fn no_file(_: &str) -> std::io::Result<String> {
    Err(std::io::ErrorKind::NotFound.into())
}

#[test]
fn imported_resources_are_valid() {
    let text = "modules:\n  http_2xx: {prober: http, timeout: 5s, http: {method: POST, \
        headers: {X-A: b}, valid_status_codes: [200], body: x, basic_auth: {username: u, \
        password: hush}, fail_if_body_matches_regexp: ['{\"x'], fail_if_header_not_matches: \
        [{header: A, regexp: b}], fail_if_ssl: true, tls_config: {insecure_skip_verify: true, \
        min_version: TLS12}, http_headers: {X-B: {secrets: [hush]}}, \
        body_size_limit: 1MB}}\n  HTTP-2xx: {prober: http, http: \
        {preferred_ip_protocol: ip4, ip_protocol_fallback: false, no_follow_redirects: \
        true}}\n  pop3s: {prober: tcp, tcp: {query_response: [{expect: '^+OK ([a-z]+)$', send: \
        'HI ${1}'}, {send: QUIT}, {expect: bye}], tls: true, source_ip_address: 10.0.0.1, \
        tls_config: {cert: hush, key: hush}}}\n  dns: {prober: dns, dns: {query_name: \
        example.com, valid_rcodes: [NXDOMAIN]}}\n  icmp: {prober: icmp, timeout: 2m, icmp: \
        {ttl: 5}}\n  z: {prober: grpc, grpc: {service: s, tls: true, metadata: {a: [b]}}}\n";
    let config = parse_blackbox(&SourceFile { name: "b.yml".to_owned(), text: text.to_owned() })
        .expect("it is fine");
    let mut taken = BTreeSet::new();
    let mut notes = Vec::new();
    let mut documents = Vec::new();
    for (name, module) in &config.modules {
        let mut import = Import::new(resource_name(name, &mut taken), no_file);
        for targets in [&[][..], &["10.0.0.1:80"]] {
            let document = import.probe(module, targets, 30_000_000).expect("a probe");
            documents.push(
                format!("{document}\n").replace("imported-from", &format!("t{}", targets.len())),
            );
        }
        notes.extend(import.notes);
    }
    for which in [0, 1] {
        let text: Vec<String> = documents.iter().skip(which).step_by(2).cloned().collect();
        let parsed =
            parse(&[SourceFile { name: "p.yaml".to_owned(), text: text.join("---\n") }], "default");
        let problems: Vec<String> = parsed.problems.iter().map(ToString::to_string).collect();
        assert!(problems.is_empty(), "{problems:#?}\n{}", text.join("---\n"));
        let names: Vec<&str> = parsed.resources.iter().map(|r| r.resource.name.as_str()).collect();
        assert_eq!(names, ["http-2xx", "dns", "http-2xx-2", "icmp", "pop3s", "z"]);
    }
    assert!(notes.iter().any(|n| n.starts_with("timeout 2m became 30s")), "{notes:?}");
    assert!(notes.iter().any(|n| n == "not converted: fail_if_ssl"), "{notes:?}");
    assert!(
        documents
            .iter()
            .any(|d| d.contains("lines") && d.contains("HI ${1}") && d.contains("QUIT")),
        "{documents:#?}"
    );
    assert!(!documents.join("").contains("hush") && !notes.join("").contains("hush"));
}

#[test]
fn what_a_probe_cannot_do_is_named() {
    let text = "modules:\n  unix: {prober: unix}\n  \
        binary: {prober: tcp, tcp: {query_response: [{send: !!binary AP8=}]}}\n  \
        bytes: {prober: tcp, tcp: {query_response: [{expect_bytes: S}]}}\n  \
        packed: {prober: http, http: {compression: gzip}}\n  \
        broken: {prober: http, http: {compression: zip}}\n  \
        cel: {prober: http, http: {fail_if_body_json_matches_cel: body.a, \
        proxy_from_environment: true}}\n  \
        ws: {prober: websocket, websocket: {query_response: [{expect: a, send: b}], \
        headers: {X-A: {values: [b]}}}}\n";
    let file = |text: String| SourceFile { name: "a.yml".to_owned(), text };
    let config = parse_blackbox(&file(text.to_owned())).expect("valid");
    for (name, is_probe, note) in [
        ("unix", false, "not converted: a Probe cannot use a Unix socket"),
        ("binary", false, "not converted: query_response with"),
        ("bytes", false, "not converted: query_response with"),
        ("broken", false, "not converted: a.yml:6:"),
        ("packed", true, "not converted: an uncompressed response"),
        ("cel", true, "not converted: fail_if_body_json_*_cel"),
        ("cel", true, "not converted: proxy_from_environment"),
        ("ws", true, "expect skips messages"),
    ] {
        let mut import = Import::new(name.to_owned(), no_file);
        let document = import.probe(&config.modules[name], &[], 30_000_000);
        assert!(import.notes.iter().any(|n| n.starts_with(note)), "{name}: {:?}", import.notes);
        assert_eq!(document.is_some(), is_probe, "{name}");
        let files: Vec<_> = document.iter().map(|d| file(d.to_string())).collect();
        assert_eq!(parse(&files, "default").problems, [], "{name}");
    }
}

#[test]
fn header_host_names_the_server_for_tls() {
    let text = "modules: {a: {prober: http, http: {headers: {host: 'shop.test:8443'}}}}";
    let file = SourceFile { name: "a.yml".to_owned(), text: text.to_owned() };
    let config = parse_blackbox(&file).expect("valid");
    let mut import = Import::new("a".to_owned(), no_file);
    let document = import.probe(&config.modules["a"], &[], 30_000_000).expect("a probe");
    assert_eq!(document["spec"]["http"]["tls"]["serverName"], "shop.test", "{document}");
}
