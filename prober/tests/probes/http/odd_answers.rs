//! HTTP/1 answers that break the standard. A run is good if curl or Go's `net/http` accept the
//! answer, and bad if both refuse it.

use std::time::Duration;

use probity_proto::v1::Reason;
use tokio::io::AsyncWriteExt;

use super::{assert_reasons, ok_with, spec_expecting_body, start_echo_server};
use crate::common::*;

const OK: &str = "HTTP/1.1 200 OK\r\n";
const BODY: &str = "Content-Length: 2\r\n\r\nok";
const CHUNKED: &str = "Transfer-Encoding: chunked\r\n\r\n";

#[tokio::test]
async fn answers_that_curl_or_go_accept_are_good_and_name_their_oddity() {
    let chunks = "2\r\nok\r\n0\r\n\r\n";
    for (text, oddity) in [
        (format!("HTTP/1.1 200\r\n{BODY}"), ""),
        (format!("HTTP/1.1 100 Continue\r\n\r\n{OK}{BODY}"), ""),
        (format!("{OK}{}{BODY}", "A: b\r\n".repeat(2_000)), ""),
        (format!("{OK}A: {}\r\n{BODY}", "b".repeat(90_000)), ""),
        (format!("{OK}{CHUNKED}2;a=b\r\nok\r\n0\r\nA: b\r\n\r\n"), ""),
        (format!("HTTP/1.1  200OK\r\n{BODY}"), "http-status-line"),
        (format!("http/2 200 OK\r\n{BODY}"), "http-status-line"),
        (format!("{OK}A b: c\r\n{BODY}"), "http-header"),
        (format!("{OK}A: b\r\n c\r\n{BODY}"), "http-header"),
        (format!("{OK}A: \x01\r\n{BODY}"), "http-header"),
        (format!("{OK}Content-Length : 1\r\n\r\nok"), "http-header"),
        (format!("{OK}{BODY}").replace('\r', ""), "http-bare-line-feed"),
        (format!("{OK}Content-Length: 3\r\n{BODY}"), "http-body-length"),
        (format!("{OK}Content-Length: +2 bytes\r\n\r\nok"), "http-body-length"),
        (format!("{OK}Content-Length: 1\r\n{CHUNKED}{chunks}"), "http-body-length"),
        (format!("HTTP/1.0 200 OK\r\n{CHUNKED}{chunks}"), "http-body-length"),
        (format!("HTTP/1.0 200 OK\r\n{CHUNKED}ok"), "http-body-length"),
        (format!("{OK}{CHUNKED}2x\r\nok\r\n0\r\n\r\n"), "http-chunk"),
        (format!("{OK}{BODY}more"), "http-extra-bytes"),
    ] {
        let address = answer(text.clone()).await;
        let expect = "http: {expect: {body: [{matches: ^ok$}]}}";

        let result = probe(&format!("target: http://{address}/\n{expect}")).await;

        let found = (result.reason, fact(&result, "oddities"));
        assert_eq!(found, (Reason::Good, oddity), "{text:.80?}: {}", result.message);
    }
}

#[tokio::test]
async fn answers_that_curl_and_go_refuse_are_bad() {
    for text in [
        format!("\r\n{OK}{BODY}"),
        format!("HTTP/1 200 OK\r\n{BODY}"),
        format!("{OK} A: b\r\n{BODY}"),
        format!("{OK}A: \0\r\n{BODY}"),
        format!("{OK}Content-Length: -2\r\n\r\nok"),
        format!("{OK}Transfer-Encoding: binary\r\n\r\nok"),
        format!("{OK}{CHUNKED}2\r\nokay\r\n0\r\n\r\n"),
    ] {
        let result = probe(&format!("target: http://{}/", answer(text.clone()).await)).await;

        assert_eq!(result.reason, Reason::ProtocolError, "{text:?}: {result:?}");
    }
}

#[tokio::test]
async fn server_may_answer_before_it_reads_the_request() {
    let address = serve(|mut stream, _| async move {
        let _ = stream.write_all(ok("ok").as_bytes()).await;
        read_request(&mut stream).await;
    })
    .await;

    assert_reasons(&vec![(format!("target: http://{address}/"), Reason::Good); 50]).await;
}

#[tokio::test]
async fn chunks_of_http_1_0_are_awaited_unless_an_empty_response_keeps_its_connection() {
    for (connection, rest, body) in
        [("close", "2\r\nok\r\n0\r\n\r\n", "ok"), ("keep-alive", "", "")]
    {
        let address = serve(move |mut stream, _| async move {
            read_request(&mut stream).await;
            let headers = format!("Connection: {connection}\r\nContent-Length: 0\r\n{CHUNKED}");
            let _ = stream.write_all(format!("HTTP/1.0 200 OK\r\n{headers}").as_bytes()).await;
            tokio::time::sleep(Duration::from_millis(100)).await;
            let _ = stream.write_all(rest.as_bytes()).await;
            std::future::pending::<()>().await;
        })
        .await;
        let expect = format!("http: {{expect: {{body: [{{matches: ^{body}$}}]}}}}");

        let result = probe(&format!("target: http://{address}/\n{expect}")).await;

        assert_eq!(result.reason, Reason::Good, "{connection}: {}", result.message);
    }
}

#[tokio::test]
async fn requests_look_like_those_of_curl() {
    let a = start_echo_server().await;
    let wanted = ["HTTP/1.1\r\nHost: ", "\nContent-Length: 0\r", "\nSOAPAction: a\r"];
    let spec = spec_expecting_body(a, "method: POST\nheaders: {SOAPAction: a}", &wanted);

    assert_reason(&probe(&spec).await, Reason::Good);
}

#[tokio::test]
async fn json_may_begin_with_a_byte_order_mark() {
    let address = answer(ok("\u{feff}{\"a\": 1}")).await;
    let expect = "http: {expect: {body: [{jsonPath: $.a, equals: 1}]}}";

    let result = probe(&format!("target: http://{address}/\n{expect}")).await;

    assert_eq!((result.reason, fact(&result, "oddities")), (Reason::Good, "json-byte-order-mark"));
}

#[tokio::test]
async fn large_page_fails_only_if_it_is_read_limited_or_incomplete() {
    let page = ok_with(&vec![b'a'; 1_500_000], "");
    let (cut, whole) = (answer(&page[..1_400_000]).await, answer(page).await);
    let get = |address, http: &str| format!("target: http://{address}/\nhttp: {{{http}}}");

    assert_reasons(&[
        (get(whole, ""), Reason::Good),
        (get(whole, "expect: {body: [{contains: a}]}"), Reason::BodyTooLarge),
        (get(whole, "maxBodyBytes: 100KiB"), Reason::BodyTooLarge),
        (get(cut, ""), Reason::ConnectionClosed),
    ])
    .await;
}
