//! Validation with DNSSEC, against a zone that the test signs.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use hickory_proto::dnssec::crypto::Ed25519SigningKey;
use hickory_proto::dnssec::rdata::{DNSKEY, DNSSECRData, NSEC, RRSIG};
use hickory_proto::dnssec::{DnssecSigner, SigningKey};
use hickory_proto::op::Message;
use hickory_proto::rr::rdata::A;
use hickory_proto::rr::{DNSClass, Name, RData, Record, RecordSet, RecordType};
use probity_proto::v1::Reason;

use super::server::{
    AnswerFn, answer_stream, answer_to, encode, name, start_https2_server, start_udp_server,
};
use crate::common::tls::Authority;
use crate::common::*;

/// A zone that is signed with one key, which is also its trust anchor.
struct SignedZone {
    signer: DnssecSigner,
    key: DNSKEY,
}

impl SignedZone {
    fn new() -> SignedZone {
        SignedZone::with_flags(|key| key)
    }

    /// A zone whose key is revoked (RFC 5011, section 2.1).
    fn revoked() -> SignedZone {
        SignedZone::with_flags(|key| DNSKEY::new(true, true, true, key.public_key().clone()))
    }

    fn with_flags(flags: impl FnOnce(DNSKEY) -> DNSKEY) -> SignedZone {
        let pkcs8 = Ed25519SigningKey::generate_pkcs8().expect("a key");
        let key = Ed25519SigningKey::from_pkcs8(&pkcs8).expect("a key");
        let dnskey = flags(DNSKEY::from_key(&key.to_public_key().expect("its public part")));
        let signer = DnssecSigner::new(
            dnskey.clone(),
            Box::new(key),
            name("example."),
            std::time::Duration::from_secs(7_200),
        );
        SignedZone { signer, key: dnskey }
    }

    fn anchor(&self) -> String {
        format!("example. DNSKEY {}", self.key)
    }

    fn sign(&self, answer: &mut Message, owner: Name, data: RData) {
        self.sign_at(
            answer,
            owner,
            vec![data],
            time::OffsetDateTime::now_utc() - time::Duration::hours(1),
        );
    }

    fn sign_at(
        &self,
        answer: &mut Message,
        owner: Name,
        data: Vec<RData>,
        inception: time::OffsetDateTime,
    ) {
        let mut set = RecordSet::with_ttl(owner.clone(), data[0].record_type(), 60);
        for data in data {
            set.add_rdata(data);
        }
        let signature =
            RRSIG::from_rrset(&set, DNSClass::IN, inception, &self.signer).expect("it signs");
        for record in set.records_without_rrsigs() {
            answer.add_answer(record.clone());
        }
        answer.add_answer(Record::from_rdata(
            owner,
            60,
            RData::DNSSEC(DNSSECRData::RRSIG(signature)),
        ));
    }

    fn answer(&self, query: &Message) -> Message {
        let mut answer = answer_to(query);
        let question = &query.queries[0];
        match question.query_type() {
            RecordType::DNSKEY => self.sign(
                &mut answer,
                name("example."),
                RData::DNSSEC(DNSSECRData::DNSKEY(self.key.clone())),
            ),
            RecordType::A => self.sign(
                &mut answer,
                question.name().clone(),
                RData::A(A(Ipv4Addr::new(192, 0, 2, 1))),
            ),
            _ => {}
        }
        answer
    }
}

#[tokio::test]
async fn answers_are_validated_from_a_configured_trust_anchor() {
    let zone = Arc::new(SignedZone::new());
    let anchor = zone.anchor();
    let honest = zone.clone();
    let server = start_udp_server(move |q| encode(&honest.answer(q))).await;
    let spec = |server: SocketAddr, anchor: &str| {
        format!("target: {server}\ndns:\n  name: shop.example\n  dnssec: {{anchors: ['{anchor}']}}")
    };
    let result = probe(&spec(server, &anchor)).await;
    assert_reason(&result, Reason::Good);
    assert_eq!(
        (fact(&result, "dns.dnssec"), phase_names(&result.phases)),
        ("secure", vec!["resolve", "first_byte", "validate"])
    );

    // An attacker on the path changes the address.
    let forged = zone.clone();
    let liar = start_udp_server(move |q| {
        let mut answer = forged.answer(q);
        for record in &mut answer.answers {
            if let RData::A(_) = record.data {
                record.data = RData::A(A(Ipv4Addr::new(203, 0, 113, 66)));
            }
        }
        encode(&answer)
    })
    .await;
    let result = probe(&spec(liar, &anchor)).await;
    assert_reason(&result, Reason::DnssecBogus);
    // The zone has a second key. It counts only if the trust anchor has signed the keys, and the
    // signature is valid now.
    let (other_key, revoked) = (Arc::new(SignedZone::new()), Arc::new(SignedZone::revoked()));
    let hours_ago = |hours| time::OffsetDateTime::now_utc() - time::Duration::hours(hours);
    // Columns: the second key; the signer of the keys, and how many hours ago it signed; the signer
    // of the address; the expected reason.
    for (second_key, signer, hours, address_signer, reason) in [
        (&other_key, &zone, 1, &other_key, Reason::Good),
        (&other_key, &other_key, 1, &other_key, Reason::DnssecBogus),
        (&other_key, &zone, 3, &other_key, Reason::DnssecBogus),
        (&other_key, &zone, -3, &other_key, Reason::DnssecBogus),
        // A revoked key does not invalidate the others, but its own signatures do not count.
        (&revoked, &zone, 1, &zone, Reason::Good),
        (&revoked, &zone, 1, &revoked, Reason::DnssecBogus),
    ] {
        let (signer, keys, address_signer) =
            (signer.clone(), [zone.key.clone(), second_key.key.clone()], address_signer.clone());
        let server = start_udp_server(move |q| {
            if q.queries[0].query_type() != RecordType::DNSKEY {
                return encode(&address_signer.answer(q));
            }
            let mut answer = answer_to(q);
            signer.sign_at(
                &mut answer,
                name("example."),
                keys.clone().map(|key| RData::DNSSEC(DNSSECRData::DNSKEY(key))).to_vec(),
                hours_ago(hours),
            );
            encode(&answer)
        })
        .await;
        assert_reason(&probe(&spec(server, &anchor)).await, reason);
    }
    // The zone's key is not the trust anchor.
    assert_reason(&probe(&spec(server, &SignedZone::new().anchor())).await, Reason::DnssecBogus);
}

#[tokio::test]
async fn dnssec_keys_are_queried_over_the_transport_of_the_probe() {
    let zone = Arc::new(SignedZone::new());
    let anchor = zone.anchor();
    let authority = Authority::new();
    let ca: String = authority.pem().lines().map(|l| format!("      {l}\n")).collect();
    let spec = |server: SocketAddr, transport: &str, anchor: &str| {
        let tls = if transport == "tcp" {
            String::new()
        } else {
            format!("  tls:\n    serverName: dns.example\n    ca: |\n{ca}")
        };
        let anchors = if anchor.is_empty() {
            "validate: true".to_owned()
        } else {
            format!("anchors: ['{anchor}']")
        };
        format!(
            "target: {server}\ndns:\n  name: shop.example\n  transport: {transport}\n  dnssec: \
             {{{anchors}}}\n{tls}"
        )
    };
    let answer_fn = |zone: &Arc<SignedZone>| -> AnswerFn {
        let zone = zone.clone();
        Arc::new(move |q| encode(&zone.answer(q)))
    };

    let honest = answer_fn(&zone);
    let tcp = serve(move |mut stream, _| {
        let honest = honest.clone();
        async move { answer_stream(&mut stream, &honest).await }
    })
    .await;
    let (acceptor, honest) = (authority.acceptor("dns.example", &[]), answer_fn(&zone));
    let tls = serve(move |stream, _| {
        let (acceptor, honest) = (acceptor.clone(), honest.clone());
        async move {
            let Ok(mut stream) = acceptor.accept(stream).await else { return };
            answer_stream(&mut stream, &honest).await;
        }
    })
    .await;
    let signed = zone.clone();
    let (https, query_count) = start_https2_server(&authority, move |q| signed.answer(q)).await;
    let other_key = SignedZone::new().anchor();
    for (server, transport) in [(tcp, "tcp"), (tls, "tls"), (https, "https")] {
        let result = probe(&spec(server, transport, &anchor)).await;
        assert_reason(&result, Reason::Good);
        assert_eq!(fact(&result, "dns.dnssec"), "secure", "{transport}");
        assert_reason(&probe(&spec(server, transport, &other_key)).await, Reason::DnssecBogus);
        // Validated from the root's keys, which did not sign this zone.
        let result = probe(&spec(server, transport, "")).await;
        assert!(
            matches!(result.reason, Reason::DnssecBogus | Reason::DnssecInsecure),
            "{transport}: {:?} {}",
            result.reason,
            result.message
        );
    }
    assert!(query_count.load(Ordering::SeqCst) >= 6, "the keys must be queried over HTTPS too");
}

#[tokio::test]
async fn answer_from_a_wildcard_needs_the_proof_that_no_closer_name_exists() {
    let zone = Arc::new(SignedZone::new());
    // Columns: the owner and the next name of the NSEC record; its type; the expected reason.
    for (owner, next, kind, reason) in [
        ("*.example.", "z.example.", RecordType::A, Reason::Good),
        ("a.example.", "example.", RecordType::A, Reason::Good),
        ("*.example.", "a.example.", RecordType::A, Reason::DnssecBogus),
        ("*.example.", "z.shop.example.", RecordType::A, Reason::DnssecBogus),
        ("shop.example.", "z.example.", RecordType::A, Reason::DnssecBogus),
        ("shop.example.", "z.example.", RecordType::NS, Reason::DnssecBogus),
    ] {
        let signer = zone.clone();
        let server = start_udp_server(move |q| {
            if q.queries[0].query_type() != RecordType::A {
                return encode(&signer.answer(q));
            }
            let (mut answer, mut proof) = (answer_to(q), answer_to(q));
            signer.sign(&mut answer, name("*.example."), RData::A(A(Ipv4Addr::LOCALHOST)));
            answer.answers.iter_mut().for_each(|r| r.name = q.queries[0].name().clone());
            let nsec = RData::DNSSEC(DNSSECRData::NSEC(NSEC::new(name(next), [kind])));
            signer.sign(&mut proof, name(owner), nsec);
            answer.authorities = proof.answers;
            encode(&answer)
        })
        .await;
        let anchor = zone.anchor();
        let spec = format!(
            "target: {server}\ndns: {{name: a.shop.example, dnssec: {{anchors: ['{anchor}']}}, \
             expect: {{answer: {{minCount: 0}}}}}}"
        );
        let result = probe(&spec).await;
        assert_eq!(result.reason, reason, "{owner} {next}: {}", result.message);
    }
}
