//! The excerpt of the page that comes with an error status.

use probity_prober::policy::AddressPolicy;
use probity_proto::v1::Reason;

use super::start_server;
use crate::common::*;

#[tokio::test]
async fn only_an_error_page_is_quoted_and_never_its_secrets() {
    let secrets = tempfile::tempdir().expect("a directory");
    std::fs::write(secrets.path().join("token"), "K9vTq2LmXw81").expect("a file");
    let context = context_with(AddressPolicy::Anywhere, Some(secrets.path().to_owned()));
    let page = "no database\r\n for K9vTq2LmXw81";
    for (status, missing_bytes, options, excerpt) in [
        (503, 0, "", "no database for [secret]"),
        (503, 9, "", "no database for [secret]\u{2026}"),
        (503, 0, ", excerpt: false", ""),
        (200, 0, ", expect: {status: [404]}", ""),
    ] {
        let length = page.len() + missing_bytes;
        let answer = format!("HTTP/1.1 {status} x\r\ncontent-length: {length}\r\n\r\n{page}");
        let address = start_server(move |_| answer.clone().into_bytes()).await;
        let auth = "auth: {bearer: {secretRef: token}}";

        let spec = format!("http: {{url: 'http://{address}/', {auth}{options}}}");
        let result = probe_in(&context, &spec).await;

        assert_reason(&result, Reason::StatusMismatch);
        assert_eq!((result.http_status, result.body_excerpt.as_str()), (status, excerpt), "{spec}");
    }
}

#[tokio::test]
async fn page_that_fails_an_assertion_is_named_by_its_title() {
    let page = "<html><title>Back\n soon</title>";
    let answer = format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{page}", page.len());
    let address = start_server(move |_| answer.clone().into_bytes()).await;
    let expect = "{body: [{matches: 'Acme|(?i)<title[^<]*[^<a-z0-9.-](Acme)[^a-z0-9.-]'}]}";
    for (excerpt, title) in [(true, "the page's title is \"Back soon\"; "), (false, "")] {
        let spec =
            format!("http: {{url: 'http://{address}/', excerpt: {excerpt}, expect: {expect}}}");

        let result = probe_in(&context(), &spec).await;

        assert_eq!(result.message, format!("{title}the body does not match \"Acme\""));
    }
}
