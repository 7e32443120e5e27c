//! Tests of the fact `oddities` and of the option `failOn`.

use probity_prober::RunInfo;
use probity_prober::kinds::run;
use probity_proto::v1::Reason;
use tokio::io::AsyncWriteExt;

use crate::common::tls::Authority;
use crate::common::*;

/// Starts an https server that redirects to an http server, which sends `page`. Returns a probe.
async fn downgrading_probe(page: String) -> String {
    let plain = answer(page).await;
    let authority = Authority::new();
    let acceptor = authority.acceptor("127.0.0.1", &[]);
    let secure = serve(move |stream, _| {
        let acceptor = acceptor.clone();
        async move {
            let Ok(mut stream) = acceptor.accept(stream).await else { return };
            read_request(&mut stream).await;
            let head = format!(
                "HTTP/1.1 302 Found\r\nlocation: http://{plain}/\r\ncontent-length: 0\r\n\r\n"
            );
            let _ = stream.write_all(head.as_bytes()).await;
            let _ = stream.shutdown().await;
        }
    })
    .await;
    let ca = authority.pem();
    format!("target: https://{secure}/\nhttp: {{followRedirects: 1, tls: {{ca: {ca:?}}}}}\n")
}

#[tokio::test]
async fn oddity_is_a_fact_and_fails_only_a_probe_that_asks() {
    let spec = downgrading_probe(ok("hello")).await;
    for (option, reason) in [
        ("", Reason::Good),
        ("failOn: [redirect-downgrade]", Reason::Oddity),
        ("failOn: any", Reason::Oddity),
    ] {
        let result = probe(&format!("{spec}{option}")).await;
        assert_reason(&result, reason);
        assert_eq!(fact(&result, "oddities"), "redirect-downgrade", "{option}");
    }
}

#[tokio::test]
async fn another_failure_comes_before_an_oddity() {
    let spec = downgrading_probe("HTTP/1.1 500 Oops\r\ncontent-length: 0\r\n\r\n".to_owned()).await;
    let result = probe(&format!("{spec}failOn: any")).await;
    assert_reason(&result, Reason::StatusMismatch);
    assert_eq!(fact(&result, "oddities"), "redirect-downgrade");
}

#[tokio::test]
async fn ordinary_server_has_no_oddities() {
    let server = answer(ok("hello")).await;
    let result = probe(&format!("target: http://{server}/\nfailOn: any")).await;
    assert_reason(&result, Reason::Good);
    assert!(result.facts.iter().all(|(name, _)| *name != "oddities"), "{result:#?}");
}

#[tokio::test]
async fn name_of_a_later_release_is_not_ignored() {
    let server = answer(ok("hello")).await;
    let mut spec = check(&format!("target: http://{server}/"));
    spec.fail_on = vec!["of-a-later-release".to_owned()];
    let result = run(&context(), &spec, &RunInfo::default()).await;
    assert_eq!(result.reason, Reason::Unsupported, "{result:#?}");
}
