//! A login works as it does with curl or a browser.

use std::sync::atomic::{AtomicU32, Ordering};

use probity_prober::policy::AddressPolicy;
use probity_proto::v1::Reason;
use probity_test_support::{Recorder, Response};

use super::{empty_answer, ok_with, start_server};
use crate::common::*;

#[tokio::test]
async fn cookie_of_a_redirect_replaces_the_own_one_in_a_single_header() {
    let site = start_server(|request| {
        if request.starts_with("GET /login") {
            return empty_answer("302 Found", "location: /home\r\nset-cookie: s=member\r\n");
        }
        let lines = request.lines().map(str::to_ascii_lowercase);
        let cookies = Vec::from_iter(lines.filter(|line| line.starts_with("cookie:")));
        ok_with(cookies.join("\n").as_bytes(), "")
    })
    .await;

    let result = probe(&format!(
        "target: http://{site}/login\nhttp: {{followRedirects: 1, \
         headers: {{Cookie: s=guest; a=1}}, \
         expect: {{body: [{{equals: 'cookie: a=1; s=member'}}]}}}}"
    ))
    .await;

    assert_reason(&result, Reason::Good);
}

#[tokio::test]
async fn capture_from_html_is_decoded_and_still_found_in_html() {
    for (content_type, page, sent) in [
        ("text/html", r#"<a v="?a=1&amp;b=x&#x2B;y&copy=2">"#, "?a=1&b=x+y&copy=2"),
        ("text/html", r#"<script v="a&amp;b"></script>"#, "a&b"),
        ("text/html", r#"<script></script><a v="a&amp;b">"#, "a&b"),
        ("text/html", r#"<SCRIPT>v="a&amp;b"</SCRIPT>"#, "a&amp;b"),
        ("text/plain", r#"v="a&amp;b""#, "a&amp;b"),
    ] {
        let site = Recorder::answering(move |_| {
            Response::new(200, page).header("content-type", content_type)
        });

        let result = probe(&format!(
            "target: http://{}/\n\
             http: {{requests: [{{capture: {{v: {{matches: 'v=\"([^\"]+)'}}}}}}, \
             {{body: $(captures.v), expect: {{body: [{{contains: 'v=\"$(captures.v)'}}]}}}}]}}",
            site.address
        ))
        .await;

        assert_reason(&result, Reason::Good);
        assert_eq!(String::from_utf8_lossy(&site.requests()[1].body), sent, "{page}");
    }
}

#[tokio::test]
async fn status_403_replaces_a_token_but_not_in_each_run() {
    for (statuses, reasons) in
        [(&[200, 403, 200, 200][..], [Reason::Good; 3]), (&[403; 4], [Reason::StatusMismatch; 3])]
    {
        let secrets = tempfile::tempdir().unwrap();
        std::fs::write(secrets.path().join("key"), "made-up").unwrap();
        let context = context_with(AddressPolicy::Anywhere, Some(secrets.path().into()));
        let (calls, statuses) = (AtomicU32::new(0), statuses.to_vec());
        let site = Recorder::answering(move |request| match request.path.as_str() {
            "/token" => Response::new(200, r#"{"access_token": "token", "expires_in": 3600}"#),
            _ => Response::new(statuses[calls.fetch_add(1, Ordering::Relaxed) as usize], ""),
        });
        let spec = format!(
            "target: http://{0}/\nhttp: {{auth: {{oauth2: {{tokenUrl: 'http://{0}/token', \
             clientId: a, clientSecret: {{secretRef: key}}}}}}}}",
            site.address
        );

        for reason in reasons {
            assert_reason(&probe_in(&context, &spec).await, reason);
        }

        assert_eq!(site.count("/token"), 2);
    }
}
