//! The content of requests, including values captured from earlier responses.

use probity_prober::policy::AddressPolicy;
use probity_proto::v1::Reason;

use super::{
    assert_reasons, empty_answer, ok_with, spec_expecting_body, start_echo_server, start_server,
};
use crate::common::*;

#[tokio::test]
async fn requests_contain_the_configured_method_headers_and_body() {
    let a = start_echo_server().await;
    assert_reasons(&[
        (
            spec_expecting_body(
                a,
                "",
                &[
                    "GET /p HTTP/1.1\r\n",
                    &format!("Host: {a}\r\n"),
                    "User-Agent: probity/",
                    "Connection: close",
                ],
            ),
            Reason::Good,
        ),
        (
            spec_expecting_body(
                a,
                "method: PUT\nbody: 'a b'\nheaders: {X-A: one, Host: other.test}",
                &["PUT /p ", "X-A: one", "Host: other.test", "\r\n\r\na b"],
            ),
            Reason::Good,
        ),
        (spec_expecting_body(a, "headers: {X-City: Zürich}", &["X-City: Zürich"]), Reason::Good),
        (
            spec_expecting_body(
                a,
                "form: {a: 'x y', b: 'ü&='}",
                &[
                    "POST /p ",
                    "Content-Type: application/x-www-form-urlencoded",
                    "a=x+y&b=%C3%BC%26%3D",
                ],
            ),
            Reason::Good,
        ),
        (
            spec_expecting_body(
                a,
                "json: {n: 1, s: [true, null]}",
                &["POST", "Content-Type: application/json", r#"{"n":1,"s":[true,null]}"#],
            ),
            Reason::Good,
        ),
        (spec_expecting_body(a, "headers: {User-Agent: me}", &["User-Agent: me"]), Reason::Good),
    ])
    .await;
}

#[tokio::test]
async fn text_that_is_not_ascii_is_sent_and_matched() {
    // A page in Latin-1: each letter has one byte.
    let a = start_server(|request| match request.split(' ').nth(1).unwrap_or_default() {
        "/stra%C3%9Fe?%C3%BC" => ok_with(b"<title>K\xf6ln</title>", "x-city: K\u{f6}ln\r\n"),
        path => panic!("{path:?} is requested"),
    })
    .await;
    let get = |expect: &str| {
        format!("target: 'http://{a}/straße?ü'\nhttp: {{expect: {{body: [{{{expect}}}]}}}}")
    };
    assert_reasons(&[
        (get("matches: '<title>.*</title>'"), Reason::Good),
        (get("matches: '>[^<]+<'"), Reason::Good),
        (get("matches: Köln"), Reason::Good),
        (get("contains: Köln"), Reason::Good),
        (get("notMatches: 'K.ln'"), Reason::BodyMismatch),
        (get("matches: 'K..ln'"), Reason::BodyMismatch),
    ])
    .await;
}

#[tokio::test]
async fn later_requests_use_captured_values() {
    let secrets = tempfile::tempdir().expect("a directory");
    let a = start_server(|request| {
        let path = request.split(' ').nth(1).unwrap_or_default();
        let authorised = request.contains("Authorization: Bearer T-1");
        match path {
            "/login" if request.contains("user=me") => ok_with(
                br#"{"token": "T-1", "user": {"id": 42}}"#,
                "set-cookie: session=abc; path=/\r\n",
            ),
            "/basket/42"
                if authorised
                    && request.contains("Cookie: session=abc")
                    && request.contains(r#"{"item":42,"note":"for T-1"}"#) =>
            {
                empty_answer("201 Created", "location: /orders/77\r\n")
            }
            "/orders/77" if authorised => ok_with(b"<b>order no. 77</b>", ""),
            "/logout?order=77" => empty_answer("204 No Content", ""),
            _ => empty_answer("400 Bad", ""),
        }
    })
    .await;
    let spec = format!(
        r#"http:
  requests:
    - name: login
      url: http://{a}/login
      form: {{user: me}}
      capture:
        token: {{jsonPath: $.token}}
        id: {{jsonPath: $.user.id}}
        cookie: {{header: set-cookie, matches: '^[^;]+'}}
    - name: basket
      url: http://{a}/basket/$(captures.id)
      json: {{item: $(captures.id), note: for $(captures.token)}}
      headers: {{Authorization: Bearer $(captures.token), Cookie: $(captures.cookie)}}
      expect: {{status: [201]}}
      capture: {{order: {{header: location}}}}
    - name: order
      url: http://{a}$(captures.order)
      headers: {{Authorization: Bearer $(captures.token)}}
      capture: {{number: {{matches: 'no. (\d+)'}}}}
    - name: logout
      url: http://{a}/logout?order=$(captures.number)
"#
    );
    let context = context_with(AddressPolicy::Anywhere, Some(secrets.path().to_owned()));
    let result = probe_in(&context, &spec).await;
    assert_reason(&result, Reason::Good);
    assert_eq!((fact(&result, "http.requests"), phase_names(&result.phases).len()), ("4", 20));
    let result = probe_in(&context, &spec.replace("user: me", "user: you")).await;
    assert_reason(&result, Reason::StatusMismatch);
    assert_eq!(result.message, "login: status 400, want 200-299");
    let result = probe_in(&context, &spec.replace("$.token", "$.nothing")).await;
    assert_reason(&result, Reason::CaptureMissing);
    assert_eq!(result.message, "login: nothing to capture as \"token\": $.nothing selects nothing");
}
