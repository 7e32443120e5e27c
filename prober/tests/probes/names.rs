//! Every kind of probe takes every form of a host. common/dns compares the lookups
//! themselves with those of the C library.

use probity_prober::kinds::{RunInfo, run};
use probity_prober::policy::AddressPolicy;
use probity_proto::v1::Reason;
use probity_proto::v1::check_kind::Kind;
use tokio::net::UdpSocket;

use crate::common::netns::{in_namespace, sh};
use crate::common::*;

#[test]
fn link_local_address_is_reached_through_its_zone() {
    in_namespace(|| async {
        sh("ip address add fe80::5/64 dev lo nodad");
        let port = serve_on("[::]:0".parse().expect("an address"), |_, _| async {}).await.port();
        let udp = UdpSocket::bind(format!("[fe80::5%1]:{port}")).await.expect("a free port");
        tokio::spawn(async move {
            let mut bytes = [0; 512];
            while let Ok((length, client)) = udp.recv_from(&mut bytes).await {
                // The flag makes a DNS query its own answer.
                bytes[2] |= 0x80;
                let _ = udp.send_to(&bytes[..length], client).await;
            }
        });
        let with_port = format!("[fe80::5%lo]:{port}");
        for (target, kind) in [
            (with_port.as_str(), "tcp: {}"),
            (&with_port, "udp: {send: abcd}"),
            (&with_port, "dns: {name: shop_web_1.test, expect: {answer: {minCount: 0}}}"),
            ("fe80::5%lo", "icmp: {}"),
        ] {
            let result = probe(&format!("target: '{target}'\n{kind}")).await;
            assert_reason(&result, Reason::Good);
            assert!(result.peer.contains("fe80::5%1"), "{result:?}");
        }

        let mut trace = check("target: 'fe80::5%1'\nicmp: {trace: {protocol: udp}}");
        if let Some(Kind::Icmp(icmp)) = trace.kind.as_mut().and_then(|kind| kind.kind.as_mut()) {
            icmp.trace.as_mut().expect("its options").alone = true;
        }
        assert_reason(&run(&context(), &trace, &RunInfo::default()).await, Reason::Good);

        let unknown = probe("target: '[fe80::5%nosuch0]:1'\ntcp: {}").await;
        assert_reason(&unknown, Reason::ProberError);
        let remote = context_with(AddressPolicy::LoopbackToo, None);
        let refused = probe_in(&remote, &format!("target: '{with_port}'\ntcp: {{}}")).await;
        assert_reason(&refused, Reason::AddressForbidden);
    });
}

#[tokio::test]
async fn address_policy_applies_to_every_spelling() {
    let port = serve(|_, _| async {}).await.port();
    let remote = context_with(AddressPolicy::Remote, None);
    for host in ["127.1", "2130706433", "0x7f.0.0.01", "１２７.0.0.1", "Shop.localhost."] {
        let spec = format!("target: '{host}:{port}'\ntcp: {{}}");
        assert_reason(&probe(&spec).await, Reason::Good);
        assert_reason(&probe_in(&remote, &spec).await, Reason::AddressForbidden);
    }
}

#[tokio::test]
async fn international_name_matches_its_certificate() {
    let authority = tls::Authority::new();
    let acceptor = authority.acceptor("xn--mnchen-3ya.test", &[]);
    let address = serve(move |stream, _| {
        let accepted = acceptor.accept(stream);
        async move { drop(accepted.await) }
    })
    .await;
    let (port, ca) = (address.port(), authority.pem());
    let spec = format!(
        "target: München.test:{port}\ntls: {{ca: {ca:?}}}\nhosts: {{münchen.test: 127.0.0.1}}"
    );
    assert_reason(&probe(&spec).await, Reason::Good);
}
