//! Tests of `query_response` over TCP, Unix sockets and WebSocket. The expected series are those of
//! blackbox_exporter 0.28.

use futures_util::{SinkExt, StreamExt};
use probity_prober::policy::AddressPolicy;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::UnixListener;
use tokio_tungstenite::tungstenite::Message;

use super::exporter::{assert_lines, assert_probes, start_exporter_under, start_shop};
use crate::common::serve;
use crate::common::tls::Authority;

/// Sends a greeting that is not UTF-8, repeats what it receives first, and closes.
async fn greet(mut stream: impl AsyncRead + AsyncWrite + Unpin) {
    let _ = stream.write_all(b"\0\xfehi caf\xe9\r\n").await;
    let mut received = [0; 64];
    let length = stream.read(&mut received).await.unwrap_or(0);
    let _ = stream.write_all(&received[..length]).await;
}

const DIALOGUES: [(&str, &str); 4] = [
    (
        "query_response: [{expect_bytes: !!binary AP4=}, {expect: '^hi (caf.)$', send: '$1'}, \
         {expect_bytes: !!binary Y2Fm6Qo=}]",
        "success 1, failed_due_to_bytes 0",
    ),
    ("query_response: [{expect_bytes: hi}]", "failed_due_to_bytes 1, failed_due_to_regex 0"),
    ("query_response: [{send: a}, {expect: z}]", "failed_due_to_bytes 0, failed_due_to_regex 1"),
    ("tls: true", "success 0, no failed_due_to_bytes"),
];

#[tokio::test]
async fn tcp_dialogue_can_be_binary() {
    let server = serve(|stream, _| greet(stream)).await.to_string();
    assert_probes("tcp", &DIALOGUES.map(|(options, series)| (options, server.clone(), series)))
        .await;
    assert_probes("tcp", &[("", "127.0.0.1".to_owned(), "success 0, no ip_")]).await;
}

#[tokio::test]
async fn postgresql_starts_tls_after_one_byte() {
    let authority = Authority::new();
    let acceptor = authority.acceptor("127.0.0.1", &[]);
    let server = serve(move |mut stream, _| {
        let acceptor = acceptor.clone();
        async move {
            let mut request = [0; 9];
            let _ = stream.read_exact(&mut request).await;
            let _ = stream.write_all(if request[5] == 0xd2 { b"S" } else { b"N" }).await;
            let _ = acceptor.accept(stream).await;
        }
    })
    .await;
    let options = format!(
        "tls_config: {{ca: {:?}}}, query_response: [{{send: !!binary AAAACATSFi8=}}, \
         {{expect_bytes: S}}, {{starttls: true}}]",
        authority.pem()
    );
    let series = "success 1, tls_version_info{version=\"TLS 1.3\"} 1";
    assert_probes("tcp", &[(&options, server.to_string(), series)]).await;
}

#[tokio::test]
async fn unix_sockets_are_probed_where_loopback_is_allowed() {
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join("socket").display().to_string();
    let listener = UnixListener::bind(&path).expect("a socket");
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(greet(stream));
        }
    });
    assert_probes("unix", &DIALOGUES.map(|(options, series)| (options, path.clone(), series)))
        .await;
    let cases = [("", path.clone(), "success 1, no ip_"), ("", format!("{path}2"), "success 0")];
    assert_probes("unix", &cases).await;
    let guarded = start_exporter_under(AddressPolicy::Remote, "modules: {m: {prober: unix}}").await;
    assert_lines(&guarded.probe("m", &path).await, &["probe_success 0"]);
}

#[tokio::test]
async fn each_expect_of_a_websocket_reads_one_message() {
    let server = serve(|stream, _| async move {
        let Ok(mut socket) = tokio_tungstenite::accept_async(stream).await else { return };
        let _ = socket.send(Message::text("Hello, you")).await;
        while let Some(Ok(message)) = socket.next().await {
            let _ = socket.send(message).await;
        }
    })
    .await;
    let url = format!("ws://{server}/");
    let cases = [
        ("", url.clone(), "success 1, websocket_status_code 101, websocket_connection_upgraded 1"),
        (
            "query_response: [{expect: 'Hello, (.+)', send: 'I am ${1}'}, {expect: '^I am you$'}]",
            url.clone(),
            "success 1, websocket_failed_due_to_regex 0",
        ),
        (
            "query_response: [{send: a}, {expect: '^a$'}]",
            url,
            "success 0, websocket_failed_due_to_regex 1",
        ),
        (
            "",
            format!("ws://{}/missing", start_shop().await),
            "success 0, websocket_status_code 404, websocket_connection_upgraded 0",
        ),
    ];
    assert_probes("websocket", &cases).await;
}
