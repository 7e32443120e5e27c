//! What a second look sends, and what it must not. tests/system/second_look/ judges its causes
//! with real servers.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use probity_prober::second_look::look_once;
use probity_proto::v1::{Cause, SecondLook};
use tokio::io::AsyncWriteExt;

use crate::common::*;

/// Starts a server that sends these heads in turn, and counts its requests.
async fn counting(heads: &'static [&'static str]) -> (SocketAddr, Arc<AtomicUsize>) {
    let requests = Arc::new(AtomicUsize::new(0));
    let counter = requests.clone();
    let address = serve(move |mut stream, _| {
        let counter = counter.clone();
        async move {
            if read_request(&mut stream).await.is_empty() {
                return;
            }
            let head = heads[counter.fetch_add(1, Ordering::Relaxed) % heads.len()];
            let answer = format!("HTTP/1.1 {head}\r\ncontent-length: 0\r\n\r\n");
            let _ = stream.write_all(answer.as_bytes()).await;
        }
    })
    .await;
    (address, requests)
}

async fn look_at(spec: &str) -> Option<SecondLook> {
    let context = context();
    let run = probe_in(&context, spec).await;
    look_once(&context, &check(spec), &run).await
}

fn cause(look: Option<&SecondLook>) -> Option<Cause> {
    Some(look?.finding.as_ref()?.cause())
}

#[tokio::test]
async fn look_repeats_only_what_the_probe_and_the_server_allow() {
    let cases: [(&[&str], &str, usize, Option<Cause>); 10] = [
        (&["200 OK"], "", 1, None),
        (&["502 Bad"], "", 6, None),
        (&["502 Bad"], "secondLook: none", 1, None),
        (&["502 Bad"], "http: {method: POST}", 1, None),
        (&["502 Bad"], "http: {method: POST}\nsecondLook: full", 6, None),
        (&["502 Bad"], "invert: true", 1, None),
        (&["401 Who"], "", 1, None),
        (&["403 No"], "", 1, Some(Cause::Blocked)),
        (&["429 Slow"], "", 1, Some(Cause::Blocked)),
        (&["503 Later\r\nretry-after: 60"], "", 1, Some(Cause::Blocked)),
    ];
    let run = async |(heads, options, expected, found): (_, &str, usize, Option<Cause>)| {
        let (address, requests) = counting(heads).await;

        let look = look_at(&format!("target: http://{address}/\n{options}")).await;

        assert_eq!(requests.load(Ordering::Relaxed), expected, "{heads:?} {options}");
        assert_eq!(cause(look.as_ref()), found, "{heads:?} {options}");
    };
    futures_util::future::join_all(cases.map(run)).await;
}

#[tokio::test]
async fn limit_that_the_look_has_hit_ends_it_and_counts_as_no_failure() {
    let (address, _) = counting(&["502 Bad", "429 Slow", "429 Slow", "429 Slow", "429 Slow"]).await;

    let look = look_at(&format!("target: http://{address}/")).await.expect("a look");

    assert_eq!(look.repeats.unwrap_or_default().failed, 0);
    assert_eq!(look.finding, None);
}

#[tokio::test]
async fn only_repeats_that_fail_as_the_run_did_are_a_share() {
    const OK: &str = "200 OK";
    const LIMITED: &[&str] = &[
        "500 Error",
        OK,
        OK,
        "503 Limit",
        "503 Limit",
        "503 Limit",
        OK,
        "503 Limit",
        "503 Limit",
        "503 Limit",
        OK,
        "503 Limit",
    ];
    for (heads, expected) in [(&["500 Error", OK, OK][..], Some(Cause::Share)), (LIMITED, None)] {
        let (address, _) = counting(heads).await;

        let look = look_at(&format!("target: http://{address}/")).await.expect("a look");

        assert_eq!(cause(Some(&look)), expected, "{look:?}");
        assert_eq!(look.repeats.unwrap_or_default().fails(), expected.is_some(), "{look:?}");
    }
}

#[tokio::test]
async fn repeats_that_fail_only_after_the_first_have_worked_prove_nothing() {
    let heads = [&["503 Error", "200 OK", "200 OK"][..], &["503 Limit"; 30]].concat();
    let (address, _) = counting(heads.leak()).await;

    let look = look_at(&format!("target: http://{address}/")).await.expect("a look");

    assert!(!look.repeats.unwrap_or_default().fails(), "{look:?}");
    assert_eq!(look.finding, None);
}

#[tokio::test]
async fn look_says_nothing_about_the_address_of_a_proxy() {
    let (target, requests) = counting(&["200 OK"]).await;
    let proxy = closed_port().await;
    let spec = format!("target: http://{target}/\nhttp: {{proxy: {{url: 'http://{proxy}'}}}}");

    let look = look_at(&spec).await.expect("a look");

    assert_eq!(look.finding, None);
    assert_eq!(requests.load(Ordering::Relaxed), 0, "a request went around the proxy");
}

#[tokio::test]
async fn findings_name_a_closed_port_and_a_redirect_without_its_query() {
    let closed = closed_port().await;
    let (moved, _) = counting(&["302 Found\r\nlocation: https://sso.test/in?token=secret"]).await;
    for (address, expected) in [
        (closed, format!("127.0.0.1 refuses connections to port {}.", closed.port())),
        (moved, "The server redirects to https://sso.test/in.".to_owned()),
    ] {
        let look = look_at(&format!("target: http://{address}/")).await.expect("a look");

        assert_eq!(look.sentence(), Some(expected));
    }
}
