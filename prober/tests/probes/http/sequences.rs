//! Requests that clean up, values that change with each run, and the age of a response.

use probity_proto::v1::Reason;
use probity_test_support::{Recorder, Response};

use crate::common::*;

#[tokio::test]
async fn clean_up_follows_any_failure_which_stays_the_reason() {
    let hanging = serve(|stream, _| async move {
        let _open = stream;
        std::future::pending::<()>().await;
    })
    .await;
    for (create, read, delete, reason, deletions) in [
        ("/200", "/200", "/200", Reason::Good, 1),
        ("/200", "/500", "/200", Reason::StatusMismatch, 1),
        ("/200", "/200", "/404", Reason::StatusMismatch, 1),
        ("/500", "/200", "/200", Reason::StatusMismatch, 0),
        ("/200", "hangs", "/200", Reason::ResponseTimeout, 1),
        ("/200", "/500", "hangs", Reason::StatusMismatch, 0),
    ] {
        let site = Recorder::answering(|request| {
            Response::new(request.path[1..4].parse().unwrap(), r#"{"id": 7}"#)
        });
        let url = |path| match path {
            "hangs" => format!("http://{hanging}"),
            path => format!("http://{}{path}", site.address),
        };
        let (create, read, delete) = (url(create), url(read), url(delete));

        let result = probe(&format!(
            "timeout: 3s\nhttp:\n  requests:\n  - {{url: '{create}', capture: {{id: {{jsonPath: \
             $.id}}}}}}\n  - {{url: '{read}'}}\n  - {{url: '{delete}/$(captures.id)', method: \
             DELETE, always: true}}"
        ))
        .await;

        assert_reason(&result, reason);
        let requests = site.requests();
        let sent = requests.iter().filter(|request| request.path.ends_with("/7")).count();
        assert_eq!(sent, deletions, "{result:?}");
        if read.ends_with("/500") {
            assert!(result.message.starts_with("request 2: status 500"), "{result:?}");
            assert_eq!(fact(&result, "http.response.status_code"), "500");
        }
    }
}

#[tokio::test]
async fn run_id_is_the_same_within_a_run_and_changes_with_the_next() {
    let site = Recorder::answering(|request| Response::new(200, request.path.as_str()));
    let spec = format!(
        "target: http://{}/?fresh=$(run.id)\nhttp: {{headers: {{X-Run: $(run.id)}}, expect: \
         {{body: [{{equals: '/?fresh=$(run.id)'}}]}}}}",
        site.address
    );

    for _ in 0..2 {
        assert_reason(&probe(&spec).await, Reason::Good);
    }

    let requests = site.requests();
    assert_ne!(requests[0].path, requests[1].path);
    assert_eq!(requests[0].path, format!("/?fresh={}", requests[0].header("x-run")));
}

#[tokio::test]
async fn old_time_in_the_body_or_a_header_is_bad() {
    let at = jiff::Timestamp::now() - jiff::SignedDuration::from_hours(2);
    let site = Recorder::answering(move |_| {
        let date = at.strftime("%a, %d %b %Y %H:%M:%S GMT").to_string();
        let body = format!(r#"{{"text": "{at}", "ms": {}}}"#, at.as_millisecond());
        Response::new(200, body.as_str()).header("last-modified", &date)
    });
    for (expect, reason) in [
        ("body: [{jsonPath: $.*, maxAge: 3h}]", Reason::Good),
        ("body: [{jsonPath: $.text, maxAge: 1h}]", Reason::BodyMismatch),
        ("body: [{jsonPath: $.none, maxAge: 3h}]", Reason::BodyMismatch),
        ("headers: [{name: Last-Modified, maxAge: 3h}]", Reason::Good),
        ("headers: [{name: Last-Modified, maxAge: 1h}]", Reason::HeaderMismatch),
        ("headers: [{name: X-None, maxAge: 3h}]", Reason::HeaderMismatch),
    ] {
        let spec = format!("target: http://{}/\nhttp: {{expect: {{{expect}}}}}", site.address);
        assert_reason(&probe(&spec).await, reason);
    }
}
