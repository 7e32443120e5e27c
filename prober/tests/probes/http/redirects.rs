//! Tests of redirects, including cookies that they set and redirects to forbidden addresses.

use probity_prober::policy::AddressPolicy;
use probity_proto::v1::Reason;

use super::{assert_reasons, empty_answer, ok_with, start_echo_server, start_server};
use crate::common::netns::in_namespace;
use crate::common::*;

#[tokio::test]
async fn redirects_are_followed_within_limits() {
    let other = start_echo_server().await;
    let a = start_server(move |request| match request.split(' ').nth(1).unwrap_or_default() {
        "/one" => empty_answer("302 Found", "location: two?x\r\n"),
        "/two?x" => ok_with(request.as_bytes(), ""),
        "/away" => {
            empty_answer("307 Temporary Redirect", &format!("location: http://{other}/there\r\n"))
        }
        "/see" => empty_answer("303 See Other", "location: /two?x\r\n"),
        "/loop" => empty_answer("301 Moved", "location: /loop2\r\n"),
        "/loop2" => empty_answer("301 Moved", "location: /loop\r\n"),
        "/nowhere" => empty_answer("301 Moved", "location: ftp://x/\r\n"),
        // Not ASCII, as some servers send it.
        "/menu" => empty_answer("302 Found", "location: /caf\u{e9}\r\n"),
        "/caf%C3%A9" => ok_with(request.as_bytes(), ""),
        path => empty_answer("302 Found", &format!("location: {path}x\r\n")),
    })
    .await;
    let get = |path: &str, more: &str| {
        format!(
            "http:\n  url: http://{a}{path}\n{}",
            more.lines().map(|l| format!("  {l}\n")).collect::<String>()
        )
    };
    let result = probe(&get("/one", "followRedirects: 3")).await;
    assert_reason(&result, Reason::Good);
    assert_eq!((fact(&result, "http.redirects"), phase_names(&result.phases).len()), ("1", 10));
    let secret =
        "headers: {Authorization: secret, Cookie: c=1, X-Plain: yes}\nfollowRedirects: 3\n";
    assert_reasons(&[
        (
            get("/one", "expect: {status: [302], headers: [{name: location, equals: 'two?x'}]}"),
            Reason::Good,
        ),
        (get("/one", ""), Reason::StatusMismatch),
        (get("/ten", "followRedirects: 5"), Reason::RedirectLimit),
        (get("/loop", "followRedirects: 20"), Reason::RedirectLoop),
        (get("/nowhere", "followRedirects: 5"), Reason::ProtocolError),
        (get("/menu", "followRedirects: 1\nexpect: {status: [200]}"), Reason::Good),
        // Credentials are sent only to the first host. A 307 keeps method and body, a 303 does not.
        (
            get(
                "/away",
                &format!(
                    "{secret}method: POST\nbody: data\nexpect: {{body: [{{matches: \
            '^POST /there'}}, {{contains: 'X-Plain: yes'}}, {{contains: data}}, {{notContains: \
            secret}}, {{notContains: 'c=1'}}]}}"
                ),
            ),
            Reason::Good,
        ),
        (
            get(
                "/see",
                &format!(
                    "{secret}method: POST\nbody: data\nexpect: {{body: [{{matches: '^GET \
            /two'}}, {{contains: secret}}, {{notContains: data}}]}}"
                ),
            ),
            Reason::Good,
        ),
    ])
    .await;
}

#[tokio::test]
async fn cookies_of_a_redirect_are_sent_back() {
    let a = start_server(|request| {
        let has = |text: &str| request.contains(text);
        match request.split(' ').nth(1).unwrap_or_default() {
            "/visit" if has("Cookie: lang=de; seen=1\r\n") => ok_with(b"welcome", ""),
            "/visit" => empty_answer("302 Found", "location: /visit\r\nset-cookie: seen=1\r\n"),
            // This server redirects forever, and sets the same cookie each time.
            _ => empty_answer("302 Found", "location: /loop\r\nset-cookie: seen=1\r\n"),
        }
    })
    .await;
    let get = |path: &str| {
        format!(
            "target: http://{a}{path}\nhttp: {{followRedirects: 5, headers: {{Cookie: lang=de}}}}"
        )
    };
    assert_reasons(&[(get("/visit"), Reason::Good), (get("/loop"), Reason::RedirectLoop)]).await;
}

#[tokio::test]
async fn later_request_gets_the_cookie_of_a_redirect_only_by_a_capture() {
    let a = start_server(|request| match request.split(' ').nth(1).unwrap_or_default() {
        "/login" => empty_answer("302 Found", "location: /renew\r\nset-cookie: id=old\r\n"),
        "/renew" => empty_answer("302 Found", "location: /home\r\nset-cookie: id=new; Path=/\r\n"),
        _ if request.contains("id=new") => ok_with(b"welcome", "set-cookie: lang=de\r\n"),
        _ => empty_answer("401 Unauthorized", ""),
    })
    .await;
    let login_and = |second: &str| {
        format!(
            "http: {{requests: [{{url: 'http://{a}/login', followRedirects: 3, \
             capture: {{id: {{header: set-cookie, matches: '^id=[^;]+'}}}}}}, \
             {{url: 'http://{a}/basket', {second}}}]}}"
        )
    };
    assert_reasons(&[
        (login_and("headers: {Cookie: $(captures.id)}"), Reason::Good),
        (login_and("expect: {status: [401]}"), Reason::Good),
    ])
    .await;
}

/// A link-local address at which no cloud has a service. The tests use it only in a network
/// namespace without routes, so that even a broken policy reaches nothing.
const LINK_LOCAL: &str = "169.254.77.7";

#[test]
fn address_policy_applies_to_every_redirect() {
    in_namespace(|| async {
        // The policy of a cluster's prober, except that it allows loopback, where the test's server
        // is.
        let context = context_with(AddressPolicy::LoopbackToo, None);
        let location = || format!("location: http://{LINK_LOCAL}/\r\n");
        let server = start_server(move |_| empty_answer("302 Found", &location())).await;
        let spec = format!("http: {{url: 'http://{server}/', followRedirects: 2}}");

        let result = probe_in(&context, &spec).await;

        assert_reason(&result, Reason::AddressForbidden);
        assert!(result.message.starts_with(&format!("{LINK_LOCAL} ")), "{}", result.message);
    });
}

#[test]
fn address_policy_applies_behind_a_proxy() {
    in_namespace(|| async {
        let context = context_with(AddressPolicy::Remote, None);
        for host in [LINK_LOCAL, "[::1]", "localhost", "127.0.0.1:1"] {
            let proxy = "proxy: {url: 'http://10.255.255.1:1'}";
            let spec = format!("http: {{url: 'http://{host}/', {proxy}}}");

            let result = probe_in(&context, &spec).await;

            assert_eq!(result.reason, Reason::AddressForbidden, "{host}: {result:?}");
        }
    });
}
