//! UDP, gRPC health and WebSocket probes against the test's own servers: correct ones, and ones
//! that misbehave.

use std::net::SocketAddr;

use futures_util::{SinkExt, StreamExt};
use http::{Request, Response};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::{Bytes, Frame, Incoming};
use hyper_util::rt::{TokioExecutor, TokioIo};
use probity_proto::v1::Reason;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::net::UdpSocket;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::CloseFrame;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;

use crate::common;
use crate::common::tls::Authority;
use crate::common::*;

#[tokio::test]
async fn udp_answers_are_matched() {
    let socket = UdpSocket::bind("127.0.0.1:0").await.expect("a free port");
    let address = socket.local_addr().expect("its address");
    tokio::spawn(async move {
        let mut buffer = [0; 1_024];
        while let Ok((n, peer)) = socket.recv_from(&mut buffer).await {
            let query = buffer[..n].to_vec();
            let answers: Vec<&[u8]> = match query.as_slice() {
                b"PING" => vec![b"noise", b"PONG 7"],
                [0xde, 0xad] => vec![&[0xbe, 0xef]],
                b"" => vec![b""],
                _ => vec![],
            };
            for answer in answers {
                let _ = socket.send_to(answer, peer).await;
            }
        }
    });
    let context = context();
    for (options, reason, text) in [
        ("send: PING, expect: '^PONG [0-9]$'", Reason::Good, ""),
        ("sendHex: de ad, expect: '(?-u)^\\xbe\\xef$'", Reason::Good, ""),
        ("", Reason::Good, ""),
        (
            "send: PING, expect: PANG",
            Reason::ExpectMismatch,
            "2 responses, none of which matches \"PANG\"",
        ),
        ("send: anything", Reason::ResponseTimeout, "no response within 400ms in first_byte"),
    ] {
        let result =
            probe_in(&context, &format!("target: {address}\nudp: {{{options}}}\ntimeout: 400ms"))
                .await;
        assert_reason(&result, reason);
        assert_eq!(result.message, text, "{options}");
    }
    let closed = closed_port().await;
    let result = probe(&format!("target: {closed}\nudp: {{}}")).await;
    assert_reason(&result, Reason::ConnectRefused);
}

/// The health server's answer for a service: its serving status, or a gRPC code with a message.
fn health_answer(service: &[u8]) -> Result<u8, (u8, &'static str)> {
    match service {
        b"" | b"shop" => Ok(1),
        b"down" => Ok(2),
        b"secret" => Err((16, "who are you?")),
        _ => Err((5, "unknown%20service")),
    }
}

async fn answer_call(
    request: Request<Incoming>,
) -> Result<
    Response<http_body_util::combinators::BoxBody<Bytes, std::convert::Infallible>>,
    std::convert::Infallible,
> {
    assert_eq!(request.uri().path(), "/grpc.health.v1.Health/Check");
    let timeout = request.headers()["grpc-timeout"].to_str().expect("text").to_owned();
    assert!(
        timeout
            .strip_suffix('m')
            .is_some_and(|ms| (1..=10_000).contains(&ms.parse::<u32>().expect("a number"))),
        "{timeout}"
    );
    let token = request.headers().get("authorization").cloned();
    let body = request.into_body().collect().await.expect("a body").to_bytes();
    assert_eq!(body[0], 0);
    let service = body.get(7..).unwrap_or_default().to_vec();
    if service == b"hang" {
        std::future::pending::<()>().await;
    }
    let outcome = match token {
        Some(token) if service == b"secret" && token == "Bearer let-me-in" => Ok(1),
        _ => health_answer(&service),
    };
    let mut trailers = http::HeaderMap::new();
    let (code, message, data) = match outcome {
        Ok(status) => (0, "", Some(Bytes::from(vec![0, 0, 0, 0, 2, 8, status]))),
        Err((code, message)) => (code, message, None),
    };
    trailers.insert("grpc-status", u16::from(code).into());
    trailers.insert("grpc-message", message.parse().expect("a header"));
    let frames = data.into_iter().map(Frame::data).chain([Frame::trailers(trailers)]).map(Ok);
    let body = BodyExt::boxed(StreamBody::new(futures_util::stream::iter(frames)));
    Ok(Response::builder()
        .header("content-type", "application/grpc")
        .body(body)
        .expect("a response"))
}

async fn serve_grpc(stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static) {
    let _ = hyper::server::conn::http2::Builder::new(TokioExecutor::new())
        .serve_connection(TokioIo::new(stream), hyper::service::service_fn(answer_call))
        .await;
}

#[tokio::test]
async fn grpc_health_status_decides_the_reason() {
    let address = serve(|stream, _| serve_grpc(stream)).await;
    let secrets = tempfile::tempdir().expect("a directory");
    std::fs::write(secrets.path().join("token"), "let-me-in\n").expect("a file");
    let context = context_with(
        probity_prober::policy::AddressPolicy::Anywhere,
        Some(secrets.path().to_owned()),
    );
    for (options, reason, text) in [
        ("", Reason::Good, ""),
        ("service: shop", Reason::Good, ""),
        ("service: down", Reason::GrpcNotServing, "the service is NOT_SERVING"),
        ("service: down, expect: {status: [NOT_SERVING]}", Reason::Good, ""),
        ("service: nosuch", Reason::GrpcStatus, "NOT_FOUND (5): unknown service"),
        ("service: nosuch, expect: {status: [SERVICE_UNKNOWN]}", Reason::Good, ""),
        ("service: secret", Reason::GrpcStatus, "UNAUTHENTICATED (16): who are you?"),
        (
            "service: secret, metadata: {authorization: {secretRef: token, prefix: 'Bearer '}}",
            Reason::Good,
            "",
        ),
        ("service: shop, metadata: {x-probe: {secretRef: nosuch}}", Reason::SecretMissing, ""),
        ("service: hang", Reason::RequestTimeout, "no response within 500ms in request"),
    ] {
        let result =
            probe_in(&context, &format!("target: {address}\ngrpc: {{{options}}}\ntimeout: 500ms"))
                .await;
        assert_reason(&result, reason);
        assert!(
            result.message == text || text.is_empty() && reason != Reason::Good,
            "{options}: {result:#?}"
        );
        assert!(!format!("{result:?}").contains("let-me-in"), "the result contains the secret");
    }
    // A server that speaks only HTTP/1.1, and a port without a server.
    let noise = answer("HTTP/1.1 400 Bad Request\r\ncontent-length: 0\r\n\r\n").await;
    assert_reason(
        &probe(&format!("target: {noise}\ngrpc: {{}}\ntimeout: 2s")).await,
        Reason::ProtocolError,
    );
    assert_reason(
        &probe(&format!("target: {}\ngrpc: {{}}", closed_port().await)).await,
        Reason::ConnectRefused,
    );
}

#[tokio::test]
async fn grpc_health_over_tls_offers_http2() {
    let authority = Authority::new();
    let acceptor = authority.acceptor("grpc.example", &[b"h2"]);
    let address = serve(move |stream, _| {
        let acceptor = acceptor.clone();
        async move {
            let Ok(stream) = acceptor.accept(stream).await else { return };
            assert_eq!(stream.get_ref().1.alpn_protocol(), Some(&b"h2"[..]));
            serve_grpc(stream).await;
        }
    })
    .await;
    let ca: String = authority.pem().lines().map(|l| format!("      {l}\n")).collect();
    let result = probe(&format!(
        "target: {address}\ngrpc:\n  service: shop\n  tls:\n    \
        serverName: grpc.example\n    ca: |\n{ca}"
    ))
    .await;
    assert_reason(&result, Reason::Good);
    assert_eq!(phase_names(&result.phases), ["resolve", "connect", "tls", "request", "transfer"]);
    assert_reason(
        &probe(&format!("target: {address}\ngrpc: {{tls: {{}}}}")).await,
        Reason::TlsUntrusted,
    );
}

/// A WebSocket server that echoes each text message in upper case. The messages `bye` and `big` get
/// special answers.
#[allow(clippy::result_large_err)]
async fn serve_websocket(stream: impl AsyncRead + AsyncWrite + Unpin) {
    let choose =
        |request: &tokio_tungstenite::tungstenite::handshake::server::Request,
         mut response: tokio_tungstenite::tungstenite::handshake::server::Response| {
            if let Some(offered) =
                request.headers().get("sec-websocket-protocol").and_then(|v| v.to_str().ok())
                && offered.split(", ").any(|p| p == "chat")
            {
                response
                    .headers_mut()
                    .insert("sec-websocket-protocol", "chat".parse().expect("a header"));
            }
            Ok(response)
        };
    let Ok(mut socket) = tokio_tungstenite::accept_hdr_async(stream, choose).await else { return };
    while let Some(Ok(message)) = socket.next().await {
        let sent = match message {
            Message::Text(text) if text.as_str() == "bye" => {
                let frame = CloseFrame { code: CloseCode::Policy, reason: "not you".into() };
                socket.close(Some(frame)).await
            }
            Message::Text(text) if text.as_str() == "big" => {
                socket.send(Message::text("x".repeat(100_000))).await
            }
            Message::Text(text) => {
                let _ = socket.send(Message::text("noise")).await;
                socket.send(Message::text(text.to_uppercase())).await
            }
            Message::Binary(bytes) => {
                socket.send(Message::binary(bytes.iter().rev().copied().collect::<Vec<u8>>())).await
            }
            _ => Ok(()),
        };
        if sent.is_err() {
            return;
        }
    }
}

async fn websocket_server() -> SocketAddr {
    serve(|stream, _| serve_websocket(stream)).await
}

#[tokio::test]
async fn websocket_dialogues_and_options_work() {
    let address = websocket_server().await;
    let context = context();
    for (options, reason, text) in [
        ("", Reason::Good, ""),
        ("send: hello, expect: '^HELLO$'", Reason::Good, ""),
        (
            "dialogue: [{send: a}, {expect: A}, {sendHex: 01 02}, {expect: '(?-u)^\\x02\\x01$'}, \
             {ping: true}, {sendBinary: xyz}, {expect: zyx}]",
            Reason::Good,
            "",
        ),
        ("subprotocols: [news, chat]", Reason::Good, ""),
        ("subprotocols: [news]", Reason::HeaderMismatch, ""),
        (
            "send: hello, expect: nothing",
            Reason::TransferTimeout,
            "no response within 500ms in transfer",
        ),
        (
            "send: bye, expect: x",
            Reason::ConnectionClosed,
            "the server closed the connection with 1008 not you",
        ),
        ("send: big, expect: x", Reason::Good, ""),
        ("send: big, expect: x, maxMessageBytes: 10kB", Reason::BodyTooLarge, ""),
    ] {
        let result = probe_in(
            &context,
            &format!("target: ws://{address}/chat\nwebsocket: {{{options}}}\ntimeout: 500ms"),
        )
        .await;
        assert_reason(&result, reason);
        assert!(
            result.message == text || text.is_empty() && reason != Reason::Good,
            "{options}: {result:#?}"
        );
    }
    let result = probe_in(
        &context,
        &format!(
            "target: ws://{address}/\nwebsocket: {{send: a, expect: nothing}}\ntimeout: 500ms"
        ),
    )
    .await;
    assert_eq!(fact(&result, "websocket.unexpected"), "2, the last one \"A\"");
    let result = probe_in(
        &context,
        &format!("target: ws://{address}/\nwebsocket: {{subprotocols: [chat]}}"),
    )
    .await;
    assert_eq!(
        (fact(&result, "websocket.subprotocol"), phase_names(&result.phases)),
        ("chat", vec!["resolve", "connect", "first_byte", "transfer"])
    );
}

#[tokio::test]
async fn websocket_that_is_dropped_without_a_reason_is_noted() {
    let address = serve(|stream, _| async { drop(tokio_tungstenite::accept_async(stream).await) });

    let result = probe(&format!("target: ws://{}/", address.await)).await;

    assert_reason(&result, Reason::Good);
    assert_eq!(fact(&result, "server.rejection"), "closed without a reason");
}

#[tokio::test]
async fn websocket_that_closes_with_a_server_error_is_bad() {
    for (code, reason) in [
        (1011, Reason::ConnectionClosed),
        (1014, Reason::ConnectionClosed),
        (1000, Reason::Good),
        (4401, Reason::Good),
    ] {
        let address = serve(move |stream, _| async move {
            let Ok(mut socket) = tokio_tungstenite::accept_async(stream).await else { return };
            let _ = socket.close(Some(CloseFrame { code: code.into(), reason: "".into() })).await;
            while socket.next().await.is_some() {}
        })
        .await;

        let result = probe(&format!("target: ws://{address}/")).await;

        assert_reason(&result, reason);
        let said = format!("{}{}", result.message, fact(&result, "server.rejection"));
        assert!(said.contains(&code.to_string()), "{result:?}");
    }
}

#[tokio::test]
async fn invalid_websocket_upgrades_fail() {
    for (answer, reason) in [
        ("HTTP/1.1 403 Forbidden\r\ncontent-length: 0\r\n\r\n", Reason::WebsocketRefused),
        ("HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nok", Reason::WebsocketRefused),
        (
            "HTTP/1.1 101 Switching Protocols\r\nupgrade: websocket\r\nconnection: \
             upgrade\r\nsec-websocket-accept: AAAA\r\n\r\n",
            Reason::ProtocolError,
        ),
        ("this is not HTTP\r\n\r\n", Reason::ProtocolError),
        ("", Reason::ConnectionClosed),
    ] {
        let address = common::answer(answer).await;
        let result = probe(&format!("target: ws://{address}/\nwebsocket: {{}}\ntimeout: 2s")).await;
        assert_eq!(result.reason, reason, "{answer:?}: {result:#?}");
    }
    // A server that sends endless headers.
    let endless = serve(|mut stream, _| async move {
        read_request(&mut stream).await;
        let _ = stream.write_all(b"HTTP/1.1 101 Switching Protocols\r\n").await;
        while stream.write_all(&b"x-more: yes\r\n".repeat(1_000)).await.is_ok() {}
    })
    .await;
    let result = probe(&format!("target: ws://{endless}/\nwebsocket: {{}}\ntimeout: 5s")).await;
    assert_eq!(result.reason, Reason::HeadersTooLarge, "{result:#?}");
    // A server that sends one byte every 50 ms.
    let drip = serve(|mut stream, _| async move {
        read_request(&mut stream).await;
        for byte in b"HTTP/1.1 101 Switching Protocols\r\n" {
            if stream.write_all(&[*byte]).await.is_err() {
                return;
            }
            tokio::time::sleep(std::time::Duration::from_millis(50)).await;
        }
    })
    .await;
    let result = probe(&format!("target: ws://{drip}/\nwebsocket: {{}}\ntimeout: 300ms")).await;
    assert_reason(&result, Reason::ResponseTimeout);
}

#[tokio::test]
async fn websocket_works_over_tls() {
    let authority = Authority::new();
    let acceptor = authority.acceptor("ws.example", &[b"http/1.1"]);
    let address = serve(move |stream, _| {
        let acceptor = acceptor.clone();
        async move {
            let Ok(stream) = acceptor.accept(stream).await else { return };
            serve_websocket(stream).await;
        }
    })
    .await;
    let ca: String = authority.pem().lines().map(|l| format!("      {l}\n")).collect();
    let url = format!("wss://{address}/");
    let result = probe(&format!(
        "target: {url}\nwebsocket:\n  send: a\n  expect: A\n  tls:\n    \
        serverName: ws.example\n    ca: |\n{ca}"
    ))
    .await;
    assert_reason(&result, Reason::Good);
    assert_eq!(
        phase_names(&result.phases),
        ["resolve", "connect", "tls", "first_byte", "transfer"]
    );
    assert_reason(&probe(&format!("target: {url}\nwebsocket: {{}}")).await, Reason::TlsUntrusted);
}

#[tokio::test]
async fn websocket_message_can_have_a_secret() {
    let secrets = tempfile::tempdir().expect("a directory");
    std::fs::write(secrets.path().join("key"), "12\"34\n").expect("a file");
    let policy = probity_prober::policy::AddressPolicy::Anywhere;
    let context = context_with(policy, Some(secrets.path().to_owned()));
    let fields = r#"send: '{"k": "$(secrets.key)"}', expect: '12\\"34'"#;

    let spec = format!("target: ws://{}/\nwebsocket: {{{fields}}}", websocket_server().await);

    assert_reason(&probe_in(&context, &spec).await, Reason::Good);
}

#[tokio::test]
async fn plain_grpc_to_a_tls_port_suggests_tls() {
    let alert = answer(*b"\x15\x03\x03\x00\x02\x02\x32").await;
    let result = probe(&format!("target: grpc://{alert}")).await;
    assert!(result.message.contains("use grpcs://"), "{result:?}");
}
