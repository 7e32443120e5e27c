//! A scheme such as `redis://` tells a working service from an open port.

use probity_proto::v1::Reason;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::common::tls::Authority;
use crate::common::{fact, probe, serve};

/// The message with which a client asks PostgreSQL for TLS.
const SSL_REQUEST: u64 = 0x0000_0008_04d2_162f;

fn postgres_error(code: &str, text: &str) -> String {
    let fields = format!("SFATAL\0C{code}\0M{text}\0\0");
    format!("E\0\0\0{}{fields}", char::from(fields.len() as u8 + 4))
}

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
    let is_postgres = scheme.starts_with("postgres");
    let server = serve(move |mut stream, _| {
        let (greeting, sender) = (greeting.clone(), sender.clone());
        async move {
            if is_postgres {
                assert_eq!(stream.read_u64().await.ok(), Some(SSL_REQUEST));
                let _ = stream.write_all(b"N").await;
            }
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
        let (result, _) = converse("postgres://", postgres_error(code, text)).await;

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

/// Probes a PostgreSQL with an untrusted certificate. Without `over_tls`, its handshake fails.
async fn probe_postgres(over_tls: Option<&str>, in_plain: &str) -> probity_prober::RunResult {
    let acceptor = Authority::new().acceptor("other.test", &[]);
    let responses = (over_tls.map(str::to_owned), in_plain.to_owned());
    let server = serve(move |mut stream, _| {
        let acceptor = acceptor.clone();
        let (over_tls, in_plain) = responses.clone();
        async move {
            if stream.read_u64().await.ok() != Some(SSL_REQUEST) {
                let _ = stream.write_all(in_plain.as_bytes()).await;
                let _ = stream.shutdown().await;
                let _ = tokio::io::copy(&mut stream, &mut tokio::io::sink()).await;
                return;
            }
            let _ = stream.write_all(b"S").await;
            let Some(response) = over_tls else { return };
            let Ok(mut stream) = acceptor.accept(stream).await else { return };
            let _ = stream.read_u64().await;
            let _ = stream.write_all(response.as_bytes()).await;
            let _ = stream.shutdown().await;
            let _ = tokio::io::copy(&mut stream, &mut tokio::io::sink()).await;
        }
    })
    .await;
    probe(&format!("target: postgres://{server}\nfailOn: [any]")).await
}

#[tokio::test]
async fn postgres_is_tried_with_tls_first_and_then_in_plain_text() {
    let ready = "R\0\0\0\x08\0\0\0\x03";
    let full = postgres_error("08P01", "no more connections allowed (max_client_conn)");
    let needs_tls = postgres_error("08P01", "SSL required");
    let starting = postgres_error("57P03", "the database system is starting up");
    let forbids_tls = postgres_error("28000", "no pg_hba.conf entry, SSL encryption");
    for (over_tls, in_plain, reason) in [
        (Some(full.as_str()), needs_tls.as_str(), Reason::ExpectMismatch),
        (Some(starting.as_str()), ready, Reason::ExpectMismatch),
        (Some(ready), needs_tls.as_str(), Reason::Good),
        (Some(forbids_tls.as_str()), ready, Reason::Good),
        (Some(""), ready, Reason::Good),
        (None, ready, Reason::Good),
        (None, full.as_str(), Reason::ExpectMismatch),
    ] {
        let result = probe_postgres(over_tls, in_plain).await;

        assert_eq!(result.reason, reason, "{over_tls:?}: {result:?}");
        assert_eq!(fact(&result, "server.rejection"), "", "{over_tls:?}");
        assert!(result.certificates.is_empty(), "{result:?}");
    }
}
