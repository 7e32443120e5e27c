//! All kinds of probe but HTTP.

use super::{check, check_kind};

#[test]
fn tls_and_tcp() {
    let tls = |fields: &str, message: &str| check_kind("tls", fields, &[message]);
    tls(
        "minVersion: '1.3', maxVersion: '1.2'",
        "2:38: spec.tls.maxVersion: 1.2 is below minVersion, 1.3",
    );
    tls("maxVersion: '1.1'", "2:19: spec.tls.maxVersion: 1.1 is below minVersion, 1.2");
    tls(
        "minVersion: ssl3",
        r#"2:19: spec.tls.minVersion: "ssl3" is unknown (expected 1.0, 1.1, 1.2, 1.3)"#,
    );
    tls(
        "minDays: 9999",
        "2:16: spec.tls.minDays: \"9999\" is out of range (expected a whole number from 0 to 3650)",
    );
    tls(
        "pins: [abc]",
        "2:14: spec.tls.pins[0]: invalid public key pin \"abc\": expected sha256/ and 44 \
         characters of base64: the SHA-256 of a public key",
    );
    tls("clientKey: {secretRef: k}", "2:18: spec.tls.clientKey: clientKey needs clientCertificate");
    tls(
        "starttls: gopher",
        "2:17: spec.tls.starttls: \"gopher\" is unknown (expected smtp, imap, pop3, ftp, ldap, \
         postgres)",
    );
    tls(
        "ca: /etc/ca.pem",
        "2:11: spec.tls.ca: is not a certificate in PEM (expected -----BEGIN CERTIFICATE----- ... \
         -----END CERTIFICATE-----)",
    );
    let tcp = |fields: &str, message: &str| check_kind("tcp", fields, &[message]);
    tcp(
        "send: x, dialogue: [{send: y}]",
        "2:26: spec.tcp.dialogue: both send and dialogue are given (put them into the \
         dialogue)",
    );
    tcp(
        "starttls: smtp, dialogue: [{startTls: true}]",
        "2:17: spec.tcp.starttls: both starttls and a startTls step are given (keep one)",
    );
    tcp(
        "dialogue: [{send: y, expect: z}]",
        "2:18: spec.tcp.dialogue[0]: expected exactly one step (one of send, sendHex, expect, \
         expectHex, startTls: true)",
    );
    tcp(
        "dialogue: [{send: $(captures.y)}]",
        "2:18: spec.tcp.dialogue[0]: $(captures.y) refers to nothing (no earlier request captures \
         a value)",
    );
    check(
        "target: a:1\ntcp: {}\ntls: {}",
        &["3:6: spec.tls: several kinds of probe are given (keep one of http, tcp, dns, icmp, \
             tls, udp, grpc, websocket, push, command, browser, domain)"],
    );
}

#[test]
fn pings() {
    check(
        "target: h\nicmp: {count: 0}",
        &[r#"2:15: spec.icmp.count: "0" is out of range (expected a whole number from 1 to 1000)"#],
    );
    check(
        "target: h\nicmp: {payloadSize: 8}",
        &["2:21: spec.icmp.payloadSize: \"8\" is out of range (expected a whole number from 16 \
             to 9000)"],
    );
    check(
        "target: h\nicmp: {dscp: af51}",
        &["2:14: spec.icmp.dscp: invalid DSCP \"af51\": expected 0 to 63, cs0 to cs7, af11 to \
             af43, ef, va or le"],
    );
    check(
        "target: h\nicmp: {tos: 4, dscp: 1}",
        &["2:22: spec.icmp.dscp: both tos and dscp are given (keep one: dscp is the upper six \
             bits of tos)"],
    );
    check(
        "target: h\nicmp: {maxRtt: {p99: 1s}}",
        &[r#"2:17: spec.icmp.maxRtt.p99: unknown key "p99" (did you mean "p95"?)"#],
    );
    check(
        "target: h\nicmp: {maxLoss: 5}",
        &[r#"2:17: spec.icmp.maxLoss: invalid percentage "5": expected for example 50%"#],
    );
    check(
        "target: h\ninterval: 5s\nicmp: {count: 6, packetInterval: 1s}",
        &["3:34: spec.icmp.packetInterval: the last of 6 packets is sent after 5s, but the run \
             ends after 5s (send fewer packets, send them faster, or set a longer timeout)"],
    );
    check(
        "target: h\nicmp: {trace: maybe}",
        &["2:15: spec.icmp.trace: invalid boolean \"maybe\": expected true or false (or write \
             {protocol, port, maxHops, queries, wait})"],
    );
    check(
        "target: h\nicmp: {trace: {protocol: sctp}}",
        &[r#"2:26: spec.icmp.trace.protocol: "sctp" is unknown (expected icmp, udp, tcp)"#],
    );
    check(
        "target: h\nicmp: {trace: {wait: 1m}}",
        &["2:22: spec.icmp.trace.wait: 1m is out of range (expected 10ms to 10s)"],
    );
}

#[test]
fn dns_queries() {
    check(
        "target: s\ndns: {}",
        &["2:6: spec.dns.name: is missing (the target is the server, so set the name to query; \
             or set server, to query the target's name)"],
    );
    check(
        "target: s\ndns: {name: n, type: AXFR}",
        &["2:22: spec.dns.type: record type AXFR cannot be probed"],
    );
    check(
        "target: s\ndns: {name: n, class: XX}",
        &["2:23: spec.dns.class: invalid DNS class \"XX\": expected IN, CH, HS, NONE, ANY or a \
             number"],
    );
    check(
        "target: s\ndns: {name: n, transport: quic}",
        &[r#"2:27: spec.dns.transport: "quic" is unknown (expected udp, tcp, tls, https)"#],
    );
    check(
        "target: s\ndns: {name: n, edns: {size: 100}}",
        &["2:29: spec.dns.edns.size: \"100\" is out of range (expected a whole number from 512 \
             to 65535)"],
    );
    check(
        "target: s\ndns: {name: n, dnssec: {anchors: [example. DS 1 2 3]}}",
        &["2:35: spec.dns.dnssec.anchors[0]: invalid trust anchor \"example. DS 1 2 3\": DNSKEY \
             is missing (expected ZONE DNSKEY FLAGS 3 ALGORITHM BASE64)"],
    );
    check("target: s\ndns: {name: n, transport: tls, dnssec: {}}", &[]);
    check(
        "target: s\ndns: {name: n, expect: {rcodes: [NOPE], flags: {zz: true}, answer: {matches: \
         ['(']}}}",
        &[
            "2:34: spec.dns.expect.rcodes[0]: invalid response code \"NOPE\": expected NOERROR, \
             NXDOMAIN, SERVFAIL, REFUSED... or a number",
            r#"2:49: spec.dns.expect.flags.zz: unknown key "zz" (did you mean "aa"?)"#,
            "2:79: spec.dns.expect.answer.matches[0]: invalid regular expression \"(\": error: \
             unclosed group",
        ],
    );
}

#[test]
fn udp_grpc_and_websockets() {
    check(
        "target: h:1\nudp: {send: a, sendHex: 00}",
        &["2:25: spec.udp.sendHex: both send and sendHex are given (keep one)"],
    );
    check(
        "target: h:1\nudp: {sendHex: abc}",
        &["2:16: spec.udp.sendHex: \"abc\" is not hexadecimal (expected pairs of 0-9, a-f, for \
             example 00ff)"],
    );
    check(
        "target: h:1\ngrpc: {expect: {status: [UP]}}",
        &["2:26: spec.grpc.expect.status[0]: \"UP\" is unknown (expected UNKNOWN, \
             SERVING, NOT_SERVING, SERVICE_UNKNOWN)"],
    );
    check(
        "target: h:1\ngrpc: {metadata: {'a b': c}}",
        &["2:26: spec.grpc.metadata.a b: invalid header name \"a b\" (expected a-z, 0-9, -, _ \
             and .)"],
    );
    check(
        "target: h:1\ngrpc: {metadata: {a: {secretRef: /etc/passwd}}}",
        &["2:34: spec.grpc.metadata.a.secretRef: \"/etc/passwd\" is not a valid name of a secret \
             (expected 1 to 249 letters, digits, -, _ and ., no . at the start, no .allow at the \
             end)"],
    );
    check(
        "target: ws://h\nwebsocket: {send: a, dialogue: [{ping: true}]}",
        &["2:32: spec.websocket.dialogue: both send and dialogue are given (put them \
             into the dialogue)"],
    );
    check(
        "target: ws://h\nwebsocket: {dialogue: [{send: a, expect: b}]}",
        &["2:24: spec.websocket.dialogue[0]: expected exactly one step (one of send, sendBinary, \
             sendHex, expect, ping: true)"],
    );
    check(
        "target: ws://h\nwebsocket: {subprotocols: ['a b']}",
        &[r#"2:28: spec.websocket.subprotocols[0]: invalid subprotocol "a b""#],
    );
    check(
        "target: h\nudp: {}\ngrpc: {}",
        &["3:7: spec.grpc: several kinds of probe are given (keep one of http, tcp, dns, icmp, \
             tls, udp, grpc, websocket, push, command, browser, domain)"],
    );
}

#[test]
fn bytes_of_a_tcp_probe_are_checked() {
    for (fields, message) in [
        (
            "sendHex: 3g",
            "2:16: spec.tcp.sendHex: \"3g\" is not hexadecimal (expected pairs of 0-9, a-f, for \
             example 00ff)",
        ),
        ("expectHex: ' '", "2:18: spec.tcp.expectHex: has 0 bytes (expected 1 to 1024)"),
        (
            "expect: a, expectHex: ff",
            "2:29: spec.tcp.expectHex: both expect and expectHex are given (keep one)",
        ),
        (
            "dialogue: [{expectHex: ff}, {expectHex: fe}]",
            "2:30: spec.tcp.dialogue[0].expectHex: the next step expects more of the same \
             response (expect all bytes in one step)",
        ),
    ] {
        check_kind("tcp", fields, &[message]);
    }
}
