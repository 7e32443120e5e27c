//! Tests of the expectations that a probe can set for DNS answers.

use hickory_proto::op::ResponseCode;
use hickory_proto::rr::rdata::{CNAME, SOA};
use hickory_proto::rr::{RData, Record, RecordType};
use probity_prober::look;
use probity_prober::second_look::look_once;
use probity_proto::v1::Reason;
use probity_resources::proposal::Subject;

use super::server::{answer_to, encode, name, start_udp_server, zone_answer};
use crate::common::*;

/// Runs one DNS probe against the test zone for each case. A case holds the probe's options, the
/// expected reason and the expected message.
async fn check_results(cases: &[(&str, Reason, &str)]) {
    let server = start_udp_server(|q| encode(&zone_answer(q))).await;
    let context = context();
    for (options, reason, message) in cases {
        let result = probe_in(&context, &format!("target: {server}\ndns: {{{options}}}")).await;
        assert_reason(&result, *reason);
        assert_eq!(result.message, *message, "{options}");
    }
}

#[tokio::test]
async fn response_code_and_flags_can_be_checked() {
    check_results(&[
        ("name: shop.example", Reason::Good, ""),
        ("name: nosuch.example", Reason::DnsNxdomain, "the server returned NXDOMAIN"),
        (
            "name: nosuch.example, expect: {rcodes: [nxdomain], authority: {minCount: 1, matches: \
             ['2026']}}",
            Reason::Good,
            "",
        ),
        (
            "name: shop.example, expect: {rcodes: [REFUSED, 23]}",
            Reason::DnsRcodeMismatch,
            "the server returned NOERROR, expected REFUSED or BADCOOKIE",
        ),
        (
            "name: shop.example, expect: {flags: {aa: true, ra: true, rd: true, tc: false, ad: \
             false}}",
            Reason::Good,
            "",
        ),
        ("name: shop.example, recursion: false, expect: {flags: {rd: false}}", Reason::Good, ""),
        (
            "name: shop.example, checkingDisabled: true, expect: {flags: {cd: true}}",
            Reason::Good,
            "",
        ),
        (
            "name: shop.example, expect: {flags: {ad: true}}",
            Reason::DnsFlagsMismatch,
            "flag ad is not set (flags are aa rd ra)",
        ),
        (
            "name: shop.example, expect: {flags: {aa: false}}",
            Reason::DnsFlagsMismatch,
            "flag aa is set (flags are aa rd ra)",
        ),
    ])
    .await;
}

#[tokio::test]
async fn records_of_an_answer_can_be_checked() {
    check_results(&[
        (
            "name: shop.example, expect: {minAnswers: 3}",
            Reason::DnsAnswerMismatch,
            "2 records, expected at least 3",
        ),
        ("name: shop.example, expect: {answers: [192.0.2.2]}", Reason::Good, ""),
        (
            "name: shop.example, expect: {answer: {maxCount: 1}}",
            Reason::DnsAnswerMismatch,
            "2 records, expected at most 1",
        ),
        (
            "name: shop.example, expect: {answer: {equals: [192.0.2.2, 192.0.2.1]}}",
            Reason::Good,
            "",
        ),
        (
            "name: shop.example, expect: {answer: {equals: [192.0.2.1]}}",
            Reason::DnsAnswerMismatch,
            "\"192.0.2.2\" is not among [\"192.0.2.1\"]",
        ),
        (
            "name: shop.example, expect: {answer: {contains: [192.0.2.9]}}",
            Reason::DnsAnswerMismatch,
            "\"192.0.2.9\" is not among [\"192.0.2.1\", \"192.0.2.2\"]",
        ),
        (
            "name: shop.example, expect: {answer: {matches: ['^192[.]'], notMatches: ['^10[.]']}}",
            Reason::Good,
            "",
        ),
        (
            "name: shop.example, expect: {answer: {notMatches: ['2$']}}",
            Reason::DnsAnswerMismatch,
            "\"192.0.2.2\" matches \"2$\"",
        ),
        ("name: shop.example, expect: {answer: {ttl: {min: 5m, max: 5m}}}", Reason::Good, ""),
        (
            "name: shop.example, expect: {answer: {ttl: {min: 301s}}}",
            Reason::DnsTtlMismatch,
            "a TTL of 300 s, expected at least 301 s",
        ),
        (
            "name: shop.example, expect: {answer: {ttl: {max: 299s}}}",
            Reason::DnsTtlMismatch,
            "a TTL of 300 s, expected at most 299 s",
        ),
        ("name: shop.example, expect: {additional: {maxCount: 0}}", Reason::Good, ""),
        ("name: loop.example", Reason::DnsAliasLoop, "the CNAME records of the answer form a loop"),
    ])
    .await;
}

#[tokio::test]
async fn records_of_each_type_can_be_compared() {
    check_results(&[
        (
            "name: shop.example, type: MX, expect: {answer: {equals: [10 mail.shop.example]}}",
            Reason::Good,
            "",
        ),
        (
            "name: shop.example, type: TXT, expect: {answer: {equals: ['v=spf1 -all']}}",
            Reason::Good,
            "",
        ),
        (
            "name: shop.example, type: txt, class: ch, expect: {answer: {equals: [chaos]}}",
            Reason::Good,
            "",
        ),
        (
            "name: shop.example, type: TYPE65280, expect: {answer: {equals: ['\\# 2 01AB']}}",
            Reason::Good,
            "",
        ),
    ])
    .await;
}

#[tokio::test]
async fn size_of_an_answer_can_be_checked() {
    check_results(&[("name: shop.example, edns: none, expect: {maxSize: 512}", Reason::Good, "")])
        .await;
    let server = start_udp_server(|q| encode(&zone_answer(q))).await;
    let result =
        probe(&format!("target: {server}\ndns: {{name: shop.example, expect: {{maxSize: 40}}}}"))
            .await;
    assert_reason(&result, Reason::DnsTooLarge);
    assert_eq!(fact(&result, "dns.flags"), "aa rd ra");
    assert_eq!(fact(&result, "dns.answers"), "192.0.2.1 192.0.2.2");
}

#[tokio::test]
async fn serials_of_several_servers_are_compared() {
    let with_serial = async |serial: u32| {
        start_udp_server(move |q| {
            let mut answer = answer_to(q);
            answer.add_answer(Record::from_rdata(
                name("example."),
                60,
                RData::SOA(SOA::new(name("ns."), name("admin."), serial, 60, 60, 60, 60)),
            ));
            encode(&answer)
        })
        .await
    };
    let (one, same, other) = (with_serial(7).await, with_serial(7).await, with_serial(8).await);
    let spec = |others: &str| {
        format!(
            "target: {one}\ndns: {{name: example, type: SOA, expect: {{sameSerialAs: [{others}]}}}}"
        )
    };
    let result = probe(&spec(&format!("'{same}'"))).await;
    assert_reason(&result, Reason::Good);
    assert_eq!(fact(&result, "dns.serial"), "7");
    let result = probe(&spec(&format!("'{same}', '{other}'"))).await;
    assert_reason(&result, Reason::DnsSerialMismatch);
    assert_eq!(result.message, format!("the serial of example is 7 on {one}, but 8 on {other}"));
}

fn alias() -> Record {
    Record::from_rdata(name("shop.example."), 60, RData::CNAME(CNAME(name("lb.cloud.example."))))
}

#[tokio::test]
async fn proposed_probe_fails_without_a_record_of_its_type() {
    for (records, is_good) in [(None, true), (Some(vec![]), false), (Some(vec![alias()]), false)] {
        let server = start_udp_server(move |query| {
            let mut answer = zone_answer(query);
            answer.answers = records.clone().unwrap_or(answer.answers);
            encode(&answer)
        })
        .await;
        let typed = Subject::parse(&format!("dns://{server}/shop.example")).expect("a target");

        let (_, samples) = look(&context(), "", &typed).await;

        assert_eq!(samples[0].failure.is_none(), is_good, "{:?}", samples[0]);
    }
}

#[tokio::test]
async fn finding_names_the_missing_end_of_an_alias() {
    let server = start_udp_server(|query| {
        let mut answer = answer_to(query);
        let question = &query.queries[0];
        if *question.name() == name("shop.example.") && question.query_type() == RecordType::CNAME {
            answer.add_answer(alias());
        } else {
            answer.metadata.response_code = ResponseCode::NXDomain;
        }
        encode(&answer)
    })
    .await;
    let spec = format!("target: dns://{server}/shop.example");
    let run = probe_in(&context(), &spec).await;

    let look = look_once(&context(), &check(&spec), &run).await.expect("a look");

    let sentence = look.sentence().expect("a finding");
    assert!(sentence.starts_with("shop.example is an alias of lb.cloud.example,"), "{sentence}");
}
