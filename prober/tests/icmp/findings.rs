//! What a trace and a second look say about a broken path.

use probity_prober::second_look::look_once;
use probity_proto::v1::Reason;

use crate::common::netns::*;
use crate::common::*;

async fn finding_of(spec: &str) -> String {
    let context = context();
    let run = probe_in(&context, spec).await;
    let look = look_once(&context, &check(spec), &run).await;
    look.and_then(|look| look.sentence()).unwrap_or_default()
}

async fn trace(target: &str) -> probity_prober::RunResult {
    let options =
        probity_prober::oneshot::ProbeOptions { timeout_us: 30_000_000, ..Default::default() };
    let check = probity_prober::oneshot::parse_target(target, &options).expect("a target");
    probity_prober::kinds::run(&context(), &check, &probity_prober::RunInfo::default()).await
}

/// The far host sends packets for 10.99.13.0/24 back to the router.
fn make_loop(way: &Way) {
    // A new namespace inherits these settings from its host. A filter would end the loop.
    let plain = "for file in /proc/sys/net/ipv4/conf/*/rp_filter \
        /proc/sys/net/ipv4/conf/*/send_redirects; do echo 0 > $file; done";
    way.on_router(&format!("{plain}; ip route add 10.99.13.0/24 via 10.99.2.2"));
    way.on_far_host(&format!("echo 1 > /proc/sys/net/ipv4/ip_forward; {plain}"));
}

/// The far host's link drops packets above 1,204 bytes without an error: a veth device accepts
/// four bytes more than its MTU.
fn make_black_hole(way: &Way) {
    way.on_far_host("ip link set far1 mtu 1200");
}

#[test]
fn routing_loop_is_named_with_its_routers() {
    in_namespace(|| async {
        let way = Way::new();
        make_loop(&way);

        let finding = finding_of("target: 10.99.13.1\nicmp: {}").await;

        let expected = "Packets to 10.99.13.1 circle in a routing loop from hop 1 on, through \
            10.99.1.2 and 10.99.2.2.";
        assert_eq!(finding, expected);
        for protocol in ["icmp", "udp", "tcp"] {
            let traced = trace(&format!("trace://10.99.13.1?protocol={protocol}")).await;
            assert_reason(&traced, Reason::IcmpTtlExceeded);
            assert!(traced.message.contains("routing loop from hop 1 on"), "{traced:#?}");
        }
    });
}

#[test]
fn routing_loop_is_named_if_only_some_tries_get_an_error() {
    in_namespace(|| async {
        let way = Way::new();
        make_loop(&way);
        let (context, spec) = (context(), "target: 10.99.13.1\nicmp: {}");
        let mut run = probe_in(&context, spec).await;
        // A router that rations its errors has withheld those of the run.
        run.reason = Reason::IcmpNoReply;

        let look = look_once(&context, &check(spec), &run).await;

        let finding = look.and_then(|look| look.sentence()).unwrap_or_default();
        assert!(finding.contains("circle in a routing loop"), "{finding}");
    });
}

#[test]
fn trace_keeps_its_port_while_the_prober_starts_programs() {
    in_namespace(|| async {
        let way = Way::new();
        make_loop(&way);
        let programs = std::thread::spawn(|| {
            for _ in 0..300 {
                std::process::Command::new("true").status().expect("a program");
            }
        });

        while !programs.is_finished() {
            for protocol in ["udp", "tcp"] {
                let traced = trace(&format!("trace://10.99.13.1?protocol={protocol}")).await;
                assert_reason(&traced, Reason::IcmpTtlExceeded);
            }
        }
    });
}

#[test]
fn black_hole_is_named_with_the_largest_packet() {
    in_namespace(|| async {
        let way = Way::new();
        make_black_hole(&way);
        let spec = format!("target: {FAR}\nicmp: {{payloadSize: 1250}}\ntimeout: 300ms");

        let finding = finding_of(&spec).await;

        assert!(finding.starts_with("Packets of more than 1204 bytes are lost"), "{finding}");
    });
}

#[test]
fn only_a_silent_limit_explains_a_request_that_hangs() {
    in_namespace(|| async {
        let way = Way::new();
        // The kernel accepts the connection, and no program answers.
        let _server = way.listen_on_far_host(8080);
        let spec = format!("target: http://{FAR}:8080/\ntimeout: 800ms");

        // The router reports its MTU of 1,300.
        let with_errors = finding_of(&spec).await;
        make_black_hole(&way);
        // The far host now asks for segments that fit, as a router does by clamping the MSS.
        let clamped = finding_of(&spec).await;
        way.on_far_host("ip route replace default via 10.99.2.1 advmss 1260");
        let without = finding_of(&spec).await;

        assert!(with_errors.starts_with("The connection opens in"), "{with_errors}");
        assert!(clamped.starts_with("The connection opens in"), "{clamped}");
        assert!(without.starts_with("Packets of more than 1204 bytes"), "{without}");
    });
}

#[test]
fn trace_crosses_a_silent_router() {
    in_namespace(|| async {
        let way = Way::new();
        way.on_router("ip rule add iif lo to 10.99.1.1 ipproto icmp blackhole");

        for protocol in ["icmp", "udp", "tcp"] {
            let traced = trace(&format!("trace://{FAR}?protocol={protocol}&wait=200ms")).await;

            assert_reason(&traced, Reason::Good);
            let answers = Vec::from_iter(traced.path.iter().map(|hop| hop.received));
            assert_eq!(answers, [0, 3], "{protocol}");
        }
    });
}
