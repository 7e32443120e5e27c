//! Tests of ping options, and of the limits that a run must meet to be good.

use std::net::Ipv4Addr;
use std::time::Duration;

use probity_proto::v1::Reason;
use socket2::{Domain, Protocol, Socket, Type};

use super::{may_ping, numeric_fact};
use crate::common::netns::*;
use crate::common::*;

#[tokio::test]
async fn loopback_is_pinged_over_ipv4_and_ipv6() {
    if !may_ping(false) {
        return;
    }
    let context = context();
    for target in ["127.0.0.1", "::1"] {
        let result = probe_in(
            &context,
            &format!("target: '{target}'\nicmp: {{count: 5, packetInterval: 2ms}}"),
        )
        .await;
        assert_reason(&result, Reason::Good);
        assert_eq!(
            (numeric_fact(&result, "icmp.sent"), numeric_fact(&result, "icmp.received")),
            (5, 5)
        );
        assert_eq!(
            fact(&result, "icmp.stamps"),
            "kernel",
            "both time stamps must be the kernel's: {result:#?}"
        );
        assert_eq!(fact(&result, "icmp.reply_ttl"), "64");
        let [min, mean, p95, max] = ["min", "mean", "p95", "max"]
            .map(|w| numeric_fact(&result, &format!("icmp.rtt_{w}_ns")));
        assert!(0 < min && min <= mean && mean <= max && p95 <= max, "{result:#?}");
        assert_eq!(
            result.duration.as_micros() as u64,
            result.phases[0].duration_us + mean / 1_000,
            "the run takes one mean round trip, not the whole exchange"
        );
    }
}

#[test]
fn address_family_without_a_route_is_skipped() {
    in_namespace(|| async {
        sh("ip -6 addr flush dev lo");
        let udp = tokio::net::UdpSocket::bind("127.0.0.1:0").await.expect("a free port");
        let port = udp.local_addr().expect("its address").port();
        tokio::spawn(async move {
            let mut buffer = [0; 512];
            while let Ok((n, from)) = udp.recv_from(&mut buffer).await {
                buffer[2] |= 0x80;
                let _ = udp.send_to(&buffer[..n], from).await;
            }
        });
        // IPv6 comes first, and datagrams have no connection race that would fall back to IPv4.
        let context = context();
        for (target, kind) in [
            ("localhost".to_owned(), "icmp: {}"),
            ("localhost".to_owned(), "icmp: {trace: true}"),
            (format!("localhost:{port}"), "udp: {send: hello}"),
            (
                format!("localhost:{port}"),
                "dns: {name: a.example, expect: {answer: {minCount: 0}}}",
            ),
        ] {
            let result = probe_in(&context, &format!("target: {target}\n{kind}")).await;
            assert_reason(&result, Reason::Good);
            assert!(result.peer.starts_with("127.0.0.1"), "{kind}: {result:?}");
        }
        assert_ne!(
            probe_in(&context, "target: localhost\nicmp: {}\nfamily: 6").await.reason,
            Reason::Good,
            "IPv6 has no route"
        );
    });
}

#[tokio::test]
async fn options_are_set_in_the_sent_packet() {
    if !may_ping(true) {
        return;
    }
    let packet = sent_to(
        [127, 0, 0, 77],
        "{payloadSize: 1000, ttl: 7, dscp: ef, dontFragment: true}\nsource: {address: 127.0.0.78}",
    )
    .await;
    assert_eq!(packet.len(), 20 + 8 + 1_000);
    assert_eq!((packet[1], packet[8], packet[6] & 0x40), (46 << 2, 7, 0x40), "DSCP, TTL, DF");
    assert_eq!(packet[12..16], [127, 0, 0, 78], "source address");
    // `tos` sets the whole octet, including the two bits for congestion notification.
    let packet = sent_to([127, 0, 0, 79], "{tos: 9}").await;
    assert_eq!((packet[1], packet[8]), (9, 64), "type of service, TTL");
}

/// Pings `host`, and returns the bytes of the echo request that the prober sent, including the IPv4
/// header. `icmp` holds the probe's ICMP options as YAML.
async fn sent_to(host: [u8; 4], icmp: &str) -> Vec<u8> {
    let sniffer = Socket::new(Domain::IPV4, Type::RAW, Some(Protocol::ICMPV4)).expect("raw");
    sniffer.set_read_timeout(Some(Duration::from_secs(10))).expect("a time-out");
    assert_reason(
        &probe(&format!("target: {}\nicmp: {icmp}", Ipv4Addr::from(host))).await,
        Reason::Good,
    );
    let sniff = move || {
        use std::io::Read;
        let mut buffer = [0; 2_048];
        loop {
            let n = (&sniffer).read(&mut buffer).expect("the request arrives");
            if buffer[20] == 8 && buffer[16..20] == host {
                return buffer[..n].to_vec();
            }
        }
    };
    tokio::task::spawn_blocking(sniff).await.expect("it reads")
}

#[tokio::test]
async fn exceeded_limits_fail_the_run() {
    if !may_ping(false) {
        return;
    }
    let context = context();
    for (options, reason) in [
        (
            "maxRtt: {max: 10s}, maxJitter: 10s, noDuplicates: true, noReordering: true, \
             packetInterval: 1ms",
            Reason::Good,
        ),
        // Every round trip takes longer than this limit.
        ("maxRtt: {min: 0.001ms}, payloadSize: 9000", Reason::IcmpRtt),
    ] {
        let result =
            probe_in(&context, &format!("target: 127.0.0.1\nicmp: {{count: 4, {options}}}")).await;
        assert_eq!(result.reason, reason, "{result:#?}");
    }
    assert_reason(
        &probe("target: 127.0.0.1\nicmp: {}\nsource: {interface: nosuch0}").await,
        Reason::ProberError,
    );
    assert_reason(
        &probe("target: 127.0.0.1\nicmp: {}\nsource: {address: '::1'}").await,
        Reason::DnsNoAddress,
    );
}
