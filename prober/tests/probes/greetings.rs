//! A scheme such as `redis://` tells a working service from an open port.

use probity_proto::v1::Reason;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::common::{fact, probe, serve};

#[tokio::test]
async fn only_a_ready_service_is_good() {
    for (scheme, answer, is_good) in [
        ("redis", "+PONG\r\n", true),
        ("redis", "-NOAUTH Authentication required.\r\n", true),
        ("redis", "-LOADING\r\n", false),
        ("postgres", "R\0\0\0\x08\0\0\0\x03", true),
        ("postgres", "E\0\0\0\x13SFATAL\0C28000\0\0", true),
        ("postgres", "E\0\0\0\x13SFATAL\0C57P03\0\0", false),
        ("smtp", "220 ready\r\n", true),
        ("smtp", "421 busy\r\n", false),
        ("ssh", "SSH-2.0-test\r\n", true),
    ] {
        let server = serve(move |mut stream, _| async move {
            let _ = stream.write_all(answer.as_bytes()).await;
            let _ = stream.shutdown().await;
            let _ = tokio::io::copy(&mut stream, &mut tokio::io::sink()).await;
        })
        .await;

        let result = probe(&format!("target: {scheme}://{server}")).await;

        assert_eq!(result.reason == Reason::Good, is_good, "{answer:?}: {result:?}");
    }
}

/// Probes a server that sends `greeting`. Returns the result, and all that the server received.
async fn converse(scheme: &str, greeting: String) -> (probity_prober::RunResult, String) {
    let (sender, mut receiver) = tokio::sync::mpsc::unbounded_channel();
    let server = serve(move |mut stream, _| {
        let (greeting, sender) = (greeting.clone(), sender.clone());
        async move {
            let _ = stream.write_all(greeting.as_bytes()).await;
            let _ = stream.shutdown().await;
            let mut received = String::new();
            let _ = stream.read_to_string(&mut received).await;
            let _ = sender.send(received);
        }
    })
    .await;
    let result = probe(&format!("target: {scheme}{server}")).await;
    (result, receiver.recv().await.expect("a connection"))
}

#[tokio::test]
async fn error_of_postgres_is_quoted_and_bad_if_no_client_could_connect() {
    for (code, text, is_good) in [
        ("08P01", "no more connections allowed (max_client_conn)", false),
        ("08P01", "no such database: postgres", true),
        ("28000", "no pg_hba.conf entry", true),
        ("53300", "sorry, too many clients already", false),
    ] {
        let fields = format!("SFATAL\0C{code}\0M{text}\0\0");
        let error = format!("E\0\0\0{}{fields}", char::from(fields.len() as u8 + 4));

        let (result, _) = converse("postgres://", error).await;

        assert_eq!(result.reason == Reason::Good, is_good, "{result:?}");
        let said = if is_good { fact(&result, "server.rejection") } else { &result.message };
        assert!(said.contains(text), "{result:?}");
    }
}

#[tokio::test]
async fn probe_leaves_as_a_client_of_the_protocol_does() {
    for (scheme, greeting, sent) in [
        ("smtp://", "220-mail\r\n220 ready\r\n", "QUIT\r\n"),
        ("smtp://", "220-wait for the last line\r\n", ""),
        ("ssh://", "SSH-2.0-test\r\n", "SSH-2.0-probity\r\n"),
        ("postgres://app@", "R\0\0\0\x08\0\0\0\x03", "\0\0\0\x12\0\x03\0\0user\0app\0\0"),
        (
            "postgres://app@",
            "R\0\0\0\x08\0\0\0\0Z\0\0\0\x05I",
            "\0\0\0\x12\0\x03\0\0user\0app\0\0X\0\0\0\x04",
        ),
    ] {
        let (result, received) = converse(scheme, greeting.to_owned()).await;

        assert_eq!((result.reason, &*received), (Reason::Good, sent), "{result:?}");
    }
}
