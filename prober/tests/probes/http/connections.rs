//! Connections that are reused, and the versions of HTTP.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use probity_proto::v1::Reason;
use tokio::io::AsyncWriteExt;

use super::{assert_reasons, ok_with};
use crate::common::tls::Authority;
use crate::common::*;

#[tokio::test]
async fn connections_are_reused_when_configured() {
    let connections = Arc::new(AtomicUsize::new(0));
    let count = connections.clone();
    let a = serve(move |mut stream, _| {
        count.fetch_add(1, Ordering::SeqCst);
        async move {
            // The server closes each connection after three requests.
            for _ in 0..3 {
                if read_request(&mut stream).await.is_empty() {
                    return;
                }
                let _ = stream.write_all(&ok_with(b"yes", "")).await;
            }
        }
    })
    .await;
    let context = context();
    let spec = format!("target: http://{a}/\nhttp: {{reuse: true}}");
    let mut reused = Vec::new();
    for _ in 0..4 {
        let result = probe_in(&context, &spec).await;
        assert_reason(&result, Reason::Good);
        assert_eq!(result.peer, a.to_string());
        reused.push(fact(&result, "http.connection.reused") == "true");
        if *reused.last().expect("pushed") {
            assert_eq!(phase_names(&result.phases), ["request", "first_byte", "transfer"]);
        }
        // Gives the client time to notice that the server has closed the connection.
        tokio::time::sleep(std::time::Duration::from_millis(20)).await;
    }
    assert_eq!((reused, connections.load(Ordering::SeqCst)), (vec![false, true, true, false], 2));
    assert_reason(&probe_in(&context, &spec.replace("true", "false")).await, Reason::Good);
    assert_eq!(connections.load(Ordering::SeqCst), 3, "by default each run uses a new connection");
}

/// The server answers the first request of a connection, reads the next one, and closes without an
/// answer.
#[tokio::test]
async fn request_on_a_closed_connection_is_repeated_only_if_safe() {
    let request_count = Arc::new(AtomicUsize::new(0));
    let count = request_count.clone();
    let a = serve(move |mut stream, _| {
        let count = count.clone();
        async move {
            read_request(&mut stream).await;
            count.fetch_add(1, Ordering::SeqCst);
            let _ = stream.write_all(&ok_with(b"yes", "")).await;
            if !read_request(&mut stream).await.is_empty() {
                count.fetch_add(1, Ordering::SeqCst);
            }
        }
    })
    .await;
    let context = context();
    let spec =
        |method: &str| format!("target: http://{a}/\nhttp: {{reuse: true, method: {method}}}");
    assert_reason(&probe_in(&context, &spec("GET")).await, Reason::Good);
    let second = probe_in(&context, &spec("GET")).await;
    assert_reason(&second, Reason::Good);
    assert_eq!(
        (fact(&second, "http.connection.reused"), request_count.load(Ordering::SeqCst)),
        ("false", 3)
    );
    // A POST is not repeated, because it could take effect twice.
    let third = probe_in(&context, &spec("POST")).await;
    assert!(
        matches!(third.reason, Reason::ConnectionClosed | Reason::ConnectionReset),
        "{third:#?}"
    );
    assert_eq!(request_count.load(Ordering::SeqCst), 4);
    // A new connection that is closed without an answer is always the target's failure.
    let closing = serve(|mut stream, _| async move { drop(read_request(&mut stream).await) }).await;
    let result =
        probe_in(&context, &format!("target: http://{closing}/\nhttp: {{reuse: true}}")).await;
    assert!(
        matches!(result.reason, Reason::ConnectionClosed | Reason::ConnectionReset),
        "{result:#?}"
    );
}

pub(super) async fn h2_server(authority: &Authority, alpn: &[&[u8]]) -> SocketAddr {
    let acceptor = authority.acceptor("shop.test", alpn);
    serve(move |stream, _| {
        let acceptor = acceptor.clone();
        async move {
            let Ok(stream) = acceptor.accept(stream).await else { return };
            serve_hyper(stream).await;
        }
    })
    .await
}

/// Serves HTTP/1.1 and HTTP/2. The answer describes the received request.
async fn serve_hyper(
    stream: impl tokio::io::AsyncRead + tokio::io::AsyncWrite + Unpin + Send + 'static,
) {
    let service =
        hyper::service::service_fn(|request: http::Request<hyper::body::Incoming>| async move {
            let text = format!(
                "{:?} {} host={:?} connection={:?}",
                request.version(),
                request.uri(),
                request.headers().get("host"),
                request.headers().get("connection")
            );
            Ok::<_, hyper::Error>(http::Response::new(http_body_util::Full::new(
                bytes::Bytes::from(text),
            )))
        });
    let executor = hyper_util::rt::TokioExecutor::new();
    let _ = hyper_util::server::conn::auto::Builder::new(executor)
        .serve_connection(hyper_util::rt::TokioIo::new(stream), service)
        .await;
}

#[tokio::test]
async fn http_version_is_negotiated_or_forced() {
    let authority = Authority::new();
    let http2_server = h2_server(&authority, &[b"h2", b"http/1.1"]).await;
    let http1_server = h2_server(&authority, &[b"http/1.1"]).await;
    let plain = serve(|stream, _| serve_hyper(stream)).await;
    let ca = authority.pem().trim_end().replace('\n', "\n      ");
    let spec = |a: SocketAddr, more: &str| {
        format!(
            "hosts: {{shop.test: 127.0.0.1}}\nhttp:\n  url: https://shop.test:{}/x?y\n  tls:\n    \
             ca: |\n      {ca}\n  {more}",
            a.port()
        )
    };
    let h2 = format!(
        "body: [{{contains: 'HTTP/2.0 https://shop.test:{}/x?y host=None connection=None'}}], \
         version: ['2']",
        http2_server.port()
    );
    assert_reasons(&[
        (spec(http2_server, &format!("expect: {{{h2}}}")), Reason::Good),
        (spec(http2_server, &format!("reuse: true\n  expect: {{{h2}}}")), Reason::Good),
        (
            spec(
                http2_server,
                "version: '1.1'\n  expect: {version: ['1.1'], body: [{contains: \
            HTTP/1.1}]}",
            ),
            Reason::Good,
        ),
        (spec(http1_server, "expect: {version: ['1.1']}"), Reason::Good),
        (spec(http1_server, "version: 2"), Reason::TlsHandshake),
        (spec(http1_server, "expect: {version: ['2']}"), Reason::VersionMismatch),
        (
            format!(
                "http: {{url: 'http://{plain}/', version: 2, expect: {{version: ['2'], body: \
            [{{contains: HTTP/2.0}}]}}}}"
            ),
            Reason::Good,
        ),
        (format!("http: {{url: 'http://{plain}/', expect: {{version: ['1.1']}}}}"), Reason::Good),
    ])
    .await;
    let context = context();
    let reuse = spec(http2_server, "reuse: true");
    probe_in(&context, &reuse).await;
    let again = probe_in(&context, &reuse).await;
    assert_reason(&again, Reason::Good);
    assert_eq!(phase_names(&again.phases), ["request", "first_byte", "transfer"]);
}

#[tokio::test]
async fn empty_data_frames_between_chunks_are_accepted() {
    let server = serve(|stream, _| async move {
        let mut connection = h2::server::handshake(stream).await.expect("a client");
        while let Some(Ok((_, mut respond))) = connection.accept().await {
            let mut body = respond.send_response(http::Response::new(()), false).expect("sent");
            for chunk in ["0123456789".repeat(30), String::new()].iter().cycle().take(300) {
                body.send_data(bytes::Bytes::from(chunk.clone()), false).expect("sent");
            }
            body.send_data(bytes::Bytes::new(), true).expect("sent");
        }
    })
    .await;

    let spec = format!("http: {{url: 'http://{server}/', version: 2}}");

    assert_reasons(&[(spec, Reason::Good)]).await;
}
