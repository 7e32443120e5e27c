//! Tests of ICMP errors from routers, and of path tracing.

use std::net::Ipv4Addr;

use probity_proto::v1::Reason;

use crate::common::netns::*;
use crate::common::{self, *};

#[test]
fn icmp_errors_end_the_run_and_name_their_sender() {
    in_namespace(|| async {
        silence();
        let to = Ipv4Addr::new(127, 0, 0, 90);
        let router = Ipv4Addr::new(127, 0, 0, 1);
        answer_by_hand(move |request, count| {
            vec![(
                router,
                match count {
                    0 => error(3, 1, 0, request, to),
                    1 => error(11, 0, 0, request, to),
                    // Quotes only the 8 bytes that RFC 792 requires.
                    2 => error(11, 0, 0, &request[..8], to),
                    3 => error(3, 13, 0, request, to),
                    _ => error(3, 4, 1_280, request, to),
                },
            )]
        });
        let context = context();
        for (reason, text) in [
            (Reason::IcmpUnreachable, "127.0.0.1 reports: host unreachable"),
            (Reason::IcmpTtlExceeded, "127.0.0.1 reports: time to live exceeded"),
            (Reason::IcmpTtlExceeded, "127.0.0.1 reports: time to live exceeded"),
            (Reason::IcmpUnreachable, "127.0.0.1 reports: administratively prohibited"),
            (Reason::IcmpTooBig, "127.0.0.1 reports: too big for the next link, whose MTU is 1280"),
        ] {
            // The run must end at once, although its timeout is an hour.
            let result = probe_in(&context, "target: 127.0.0.90\nicmp: {}\ntimeout: 1h").await;
            assert_eq!((result.reason, result.message.as_str()), (reason, text), "{result:#?}");
        }
    });
}

#[test]
fn routers_errors_and_mtu_decide_the_reason() {
    in_namespace(|| async {
        let _way = Way::new();
        let context = context();
        for (spec, reason, text) in [
            (format!("target: {FAR}\nicmp: {{}}"), Reason::Good, String::new()),
            (
                "target: 'fd99:2::2'\nicmp: {count: 2, packetInterval: 1ms}".to_owned(),
                Reason::Good,
                String::new(),
            ),
            (
                format!("target: {FAR}\nicmp: {{ttl: 1}}"),
                Reason::IcmpTtlExceeded,
                format!("{ROUTER} reports: time to live exceeded"),
            ),
            (
                "target: 'fd99:2::2'\nicmp: {ttl: 1}".to_owned(),
                Reason::IcmpTtlExceeded,
                "fd99:1::2 reports: time to live exceeded".to_owned(),
            ),
            (
                "target: 10.99.10.1\nicmp: {}".to_owned(),
                Reason::IcmpUnreachable,
                format!("{ROUTER} reports: host unreachable"),
            ),
            (
                "target: 10.99.11.1\nicmp: {}".to_owned(),
                Reason::IcmpUnreachable,
                format!("{ROUTER} reports: administratively prohibited"),
            ),
            (
                "target: 10.99.12.1\nicmp: {}\ntimeout: 500ms".to_owned(),
                Reason::IcmpNoReply,
                "10.99.12.1: no reply to 1 echo request".to_owned(),
            ),
            (
                "target: 10.250.0.1\nicmp: {}".to_owned(),
                Reason::IcmpUnreachable,
                "10.250.0.1: Network is unreachable (os error 101)".to_owned(),
            ),
            // The second link has an MTU of 1300: 1272 bytes of payload, and 28 bytes of headers.
            (
                format!("target: {FAR}\nicmp: {{dontFragment: true, payloadSize: 1272}}"),
                Reason::Good,
                String::new(),
            ),
            (
                format!("target: {FAR}\nicmp: {{dontFragment: true, payloadSize: 1273}}"),
                Reason::IcmpTooBig,
                format!("{ROUTER} reports: too big for the next link, whose MTU is 1300"),
            ),
            (
                format!("target: {FAR}\nicmp: {{dontFragment: true, payloadSize: 1473}}"),
                Reason::IcmpTooBig,
                format!("{FAR}: Message too long (os error 90)"),
            ),
            (
                "target: 'fd99:2::2'\nicmp: {dontFragment: true, payloadSize: 1400}".to_owned(),
                Reason::IcmpTooBig,
                "fd99:1::2 reports: too big for the next link, whose MTU is 1300".to_owned(),
            ),
            (format!("target: {FAR}\nicmp: {{payloadSize: 9000}}"), Reason::Good, String::new()),
        ] {
            let result = probe_in(&context, &spec).await;
            assert_eq!((result.reason, &result.message), (reason, &text), "{spec}: {result:#?}");
        }
    });
}

#[test]
fn each_planned_packet_counts_as_lost_without_a_route() {
    in_namespace(|| async {
        let _way = Way::new();
        // The first host lacks a route on this host, and the second one on the router.
        for host in ["10.250.0.1", "10.99.10.1"] {
            let spec = format!("target: {host}\nicmp: {{count: 3, packetInterval: 10ms}}");

            let result = probe_in(&context(), &spec).await;

            assert_reason(&result, Reason::IcmpUnreachable);
            assert_eq!((fact(&result, "icmp.sent"), fact(&result, "icmp.received")), ("3", "0"));
        }
    });
}

#[test]
fn trace_lists_every_hop() {
    in_namespace(|| async {
        let _way = Way::new();
        let context = context();
        let far: std::net::IpAddr = FAR.parse().expect("an address");
        let router: std::net::IpAddr = ROUTER.parse().expect("an address");
        let trace = async |target: &str, query: &str| {
            let options = probity_prober::oneshot::ProbeOptions {
                timeout_us: 10_000_000,
                ..Default::default()
            };
            let check = probity_prober::oneshot::parse_target(
                &format!("trace://{target}?{query}"),
                &options,
            )
            .expect("a target");
            probity_prober::kinds::run(&context, &check, &probity_prober::RunInfo::default()).await
        };
        for query in ["", "protocol=udp", "protocol=tcp&port=80", "queries=1&maxHops=2"] {
            let result = trace(FAR, query).await;
            assert_reason(&result, Reason::Good);
            let hops: Vec<_> =
                result.path.iter().map(|h| (h.ttl, h.hosts.clone(), h.target)).collect();
            assert_eq!(hops, [(1, vec![router], false), (2, vec![far], true)], "{query}");
            let sent = if query.starts_with("queries") { 1 } else { 3 };
            assert!(
                result.path.iter().all(|h| h.sent == sent
                    && h.received == sent
                    && 0 < h.rtt_min_ns
                    && h.rtt_min_ns <= h.rtt_max_ns),
                "{:?}",
                result.path
            );
        }
        for query in ["", "protocol=udp", "protocol=tcp"] {
            let result = trace("[fd99:2::2]", query).await;
            assert_reason(&result, Reason::Good);
            let hosts: Vec<String> =
                result.path.iter().flat_map(|h| &h.hosts).map(ToString::to_string).collect();
            assert_eq!(hosts, ["fd99:1::2", "fd99:2::2"], "{query}");
        }
        let result = trace("10.99.11.1", "").await;
        assert_eq!(
            (result.reason, result.message),
            (Reason::IcmpUnreachable, format!("{ROUTER} reports: administratively prohibited"))
        );
        let result = trace("10.99.12.1", "wait=200ms").await;
        assert_eq!(
            (result.reason, result.message.as_str()),
            (Reason::IcmpNoReply, "the trace did not reach 10.99.12.1")
        );
        assert_eq!(result.path.len(), 1, "silent hops must be combined: {:?}", result.path);
        assert_eq!(trace(FAR, "maxHops=1").await.reason, Reason::IcmpNoReply);
    });
}

#[test]
fn path_is_traced_once_when_a_check_fails() {
    in_namespace(|| async {
        let _way = Way::new();
        let context = context();
        let check = check("target: 10.99.12.1\nicmp: {trace: {wait: 100ms}}\ntimeout: 200ms");
        let info = probity_prober::RunInfo { check: "default/test/", ..Default::default() };
        let first = probity_prober::kinds::run(&context, &check, &info).await;
        assert_reason(&first, Reason::IcmpNoReply);
        // The router drops the packets without an error, so no hop answers.
        assert_eq!((first.path.len(), fact(&first, "icmp.path")), (1, "1 *"));
        assert!(
            first.duration.as_millis() < 1_000,
            "the trace must not count in the run's duration"
        );
        let second = probity_prober::kinds::run(&context, &check, &info).await;
        assert_eq!((second.path.len(), fact(&second, "icmp.path")), (0, ""));
        let refused = common::check("target: 10.99.11.1\nicmp: {trace: true}");
        let result =
            probity_prober::kinds::run(&context, &refused, &probity_prober::RunInfo::default())
                .await;
        assert!(fact(&result, "icmp.path").starts_with(&format!("1 {ROUTER} ")), "{result:#?}");
        assert!(
            fact(&result, "icmp.path").ends_with(" administratively prohibited"),
            "{result:#?}"
        );
    });
}
