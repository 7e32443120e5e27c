//! Fields that all kinds of probe have.

use super::check;

#[test]
fn address_options() {
    check(
        "target: a:1\ntcp: {}\nfamily: 5",
        &[r#"3:9: spec.family: "5" is unknown (expected any, 4, 6, prefer4, prefer6, both)"#],
    );
    check(
        "target: a:1\ntcp: {}\nattemptDelay: 1ms",
        &["3:15: spec.attemptDelay: 1ms is out of range (expected 10ms to 2s)"],
    );
    check(
        "target: a:1\ntcp: {}\ntimeout: 1s\nattemptTimeout: 2s",
        &["4:17: spec.attemptTimeout: 2s is above the timeout (expected at most 1s)"],
    );
    check(
        "target: a:1\ntcp: {}\nsource: {address: eth0}",
        &[r#"3:19: spec.source.address: invalid IP address "eth0""#],
    );
    check(
        "target: a:1\ntcp: {}\nsource: {interface: a/b}",
        &["3:21: spec.source.interface: invalid network interface \"a/b\": expected for example \
             eth0"],
    );
    check(
        "target: a:1\ntcp: {}\nfamily: 4\nsource: {address: '::1'}",
        &["4:19: spec.source.address: source address ::1 does not match the address family \
             (leave family out: the source address determines it)"],
    );
}

#[test]
fn resolvers_and_fixed_addresses() {
    check(
        "target: a:1\ntcp: {}\nresolver: {servers: [dns.example, 'udp://1.1.1.1#x']}",
        &[
            "3:22: spec.resolver.servers[0]: invalid IP address \"dns.example\": a resolver is set \
             by address, for example tls://1.1.1.1#cloudflare-dns.com",
            "3:35: spec.resolver.servers[1]: invalid DNS server \"udp://1.1.1.1#x\": expected for \
             example udp://10.0.0.53, tls://1.1.1.1#cloudflare-dns.com, https://1.1.1.1/dns-query",
        ],
    );
    check("target: a:1\ntcp: {}\nresolver: {}", &["3:11: spec.resolver.servers: is missing"]);
    check(
        "target: a:1\ntcp: {}\nresolver: {servers: []}",
        &["3:21: spec.resolver.servers: 0 servers are given (expected 1 to 8)"],
    );
    check(
        "target: a:1\ntcp: {}\nresolver: {servers: [1.1.1.1], ca: /etc/ca.pem}",
        &["3:36: spec.resolver.ca: is not a certificate in PEM (expected -----BEGIN \
             CERTIFICATE----- ... -----END CERTIFICATE-----)"],
    );
    check(
        "target: a:1\ntcp: {}\nhosts: {shop: example.com}",
        &[r#"3:15: spec.hosts.shop: invalid IP address "example.com""#],
    );
}

#[test]
fn inverted_probes() {
    check(
        "target: a:1\ntcp: {}\ninvert: maybe",
        &[r#"3:9: spec.invert: invalid boolean "maybe": expected true or false"#],
    );
    check("target: http://a.test:1/\nhttp: {followRedirects: 0}\ninvert: true", &[]);
    for (target, kind, what) in [
        ("http://a.test/", "http: {followRedirects: 1}", "followRedirects"),
        ("http://a.test/", "http: {requests: [{url: 'http://a.test/'}]}", "requests"),
        (
            "a.test:53",
            "dns: {name: a.test, type: SOA, expect: {sameSerialAs: [b.test:53]}}",
            "sameSerialAs",
        ),
    ] {
        let reported = "it is unclear which host must be unreachable (leave it out, or write one \
            probe per host)";
        check(
            &format!("target: {target}\n{kind}\ninvert: true"),
            &[&format!("3:9: spec.invert: an inverted probe cannot have {what}: {reported}")],
        );
        check(&format!("target: {target}\n{kind}\ninvert: false"), &[]);
    }
}

#[test]
fn oddities_to_fail_on() {
    check("target: https://a.test/\nfailOn: any", &[]);
    check("target: https://a.test/\nfailOn: [redirect-downgrade]", &[]);
    check(
        "target: https://a.test/\nfailOn: [redirect-downgrad]",
        &["2:10: spec.failOn[0]: unknown oddity \"redirect-downgrad\": did you mean \
           redirect-downgrade?"],
    );
    check(
        "target: a:1\ntcp: {}\ninvert: true\nfailOn: any",
        &["4:9: spec.failOn: an inverted probe fails on every response, so failOn has no effect \
           (leave it out)"],
    );
}

#[test]
fn limits_and_retries() {
    check(
        "target: a:1\ntcp: {}\nmaxDuration: 5",
        &["3:14: spec.maxDuration: invalid duration \"5\": expected for example 300ms, 30s, \
             1h30m, 30d (or write {total, resolve, connect, proxy, starttls, tls, auth, request, \
             firstByte, transfer, rtt})"],
    );
    check(
        "target: a:1\ntcp: {}\nmaxDuration: {conect: 5s}",
        &[r#"3:15: spec.maxDuration.conect: unknown key "conect" (did you mean "connect"?)"#],
    );
    check(
        "target: a:1\ntcp: {}\nretries: 11",
        &[r#"3:10: spec.retries: "11" is out of range (expected a whole number from 0 to 10)"#],
    );
}
