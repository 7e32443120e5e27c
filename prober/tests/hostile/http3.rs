//! HTTP/3 servers that send endless data on each kind of stream.

use super::*;
use crate::common::quic::{raw, tls};
use crate::common::tls::Authority;
use quinn::{Connection, SendStream};
use rustls::ServerConfig;
use tokio::net::UdpSocket;

/// An empty SETTINGS frame on a control stream.
const SETTINGS: &[u8] = &[0x00, 0x04, 0x00];
/// Status 200 from QPACK's static table.
const OK: &[u8] = &[0x01, 0x03, 0x00, 0x00, 0xd9];
/// A frame length of 2^30.
const HUGE: &[u8] = &[0xc0, 0, 0, 0, 0x40, 0, 0, 0];

fn spec(authority: &Authority, server: SocketAddr) -> String {
    let ca = authority.pem().trim_end().replace('\n', "\n      ");
    let url = format!("https://shop.test:{}/", server.port());
    format!(
        "hosts: {{shop.test: 127.0.0.1}}\ntimeout: 20s\nhttp:\n  version: 3\n  url: {url}\n  \
         expect: {{size: {{min: 1}}}}\n  tls:\n    ca: |\n      {ca}\n"
    )
}

/// Starts a QUIC server. `handler` serves each connection.
async fn quic<F, Fut>(config: ServerConfig, handler: F) -> SocketAddr
where
    F: Fn(Connection) -> Fut + Send + 'static,
    Fut: Future<Output = ()> + Send + 'static,
{
    on_server_thread(common::quic::quic(config, handler)).await
}

async fn fill_stream(mut stream: SendStream, bytes: &'static [u8]) {
    while stream.write_all(bytes).await.is_ok() {}
}

/// Opens a one-way stream from the test server to the prober, and writes `head` to it.
async fn open_stream(connection: &Connection, head: &[u8]) -> Option<SendStream> {
    let mut stream = connection.open_uni().await.ok()?;
    stream.write_all(head).await.ok()?;
    Some(stream)
}

#[tokio::test]
async fn endless_answers_end_with_a_reason() {
    let (bench, authority) = (Bench::new().await, Authority::new());
    let frame = leaked([&[0x00, 0x60, 0x00][..], &[b'x'; 8_192]].concat());
    // Status 103 and a header `x` of 96 bytes. With smaller frames, a run on a busy machine would
    // time out before it reaches the prober's byte limit.
    let interim =
        [&[0x01, 0x40, 0x66, 0x00, 0x00, 0xd8, 0x21, b'x', 0x60][..], &[b'y'; 96]].concat();
    for (name, head, repeated, reason, message) in [
        ("a body in frames", OK.to_vec(), frame, Reason::BodyTooLarge, "more than 1048576 bytes"),
        (
            "a body of one frame",
            [OK, &[0x00], HUGE].concat(),
            &[b'x'; 8_192],
            Reason::BodyTooLarge,
            "more than 1048576 bytes",
        ),
        (
            "a head",
            [&[0x01], HUGE].concat(),
            &[0x21; 8_192],
            Reason::HeadersTooLarge,
            "does not end",
        ),
        (
            "an unknown frame",
            [OK, &[0x21], HUGE].concat(),
            &[0x21; 8_192],
            Reason::ProtocolError,
            "does not continue",
        ),
        (
            "interim answers",
            vec![],
            leaked(interim.repeat(100)),
            Reason::HeadersTooLarge,
            "does not end",
        ),
        (
            "empty frames of a body",
            OK.to_vec(),
            leaked([0x00, 0x00].repeat(4_000)),
            Reason::ProtocolError,
            "unexpected frame",
        ),
    ] {
        let server = on_server_thread(raw(&authority, &head, repeated)).await;
        bench.probe(&format!("HTTP/3: {name}"), &spec(&authority, server), reason, message).await;
    }
}

#[tokio::test]
async fn endless_data_on_other_streams_ends_the_run() {
    let (bench, authority) = (Bench::new().await, Authority::new());
    let config = || tls(authority.issue("shop.test"), b"h3");
    let does_not_end = "does not end";
    let settings = quic(config(), |connection| async move {
        if let Some(control) = open_stream(&connection, &[&[0x00, 0x04], HUGE].concat()).await {
            fill_stream(control, &[0x21; 8_192]).await;
        }
    })
    .await;
    bench
        .probe(
            "HTTP/3: settings",
            &spec(&authority, settings),
            Reason::HeadersTooLarge,
            does_not_end,
        )
        .await;
    // As many streams of an unknown type as allowed, and then QPACK's own stream.
    for (name, kind) in [("streams of an unknown type", 0x21), ("instructions of QPACK", 0x02)] {
        let server = quic(config(), move |connection| async move {
            let _control = open_stream(&connection, SETTINGS).await;
            while let Some(stream) = open_stream(&connection, &[kind]).await {
                tokio::spawn(fill_stream(stream, &[0x21; 8_192]));
                if kind == 0x02 {
                    break;
                }
            }
            drop(connection.closed().await);
        })
        .await;
        // h3 does not read QPACK's stream, because our settings allow no dynamic table. The receive
        // window stops the server.
        let (timeout, reason, message) = if kind == 0x02 {
            ("1s", Reason::ResponseTimeout, "first_byte")
        } else {
            ("20s", Reason::HeadersTooLarge, does_not_end)
        };
        bench
            .probe(
                &format!("HTTP/3: {name}"),
                &spec(&authority, server).replace("20s", timeout),
                reason,
                message,
            )
            .await;
    }
    // Many short streams, one after the other.
    let many_streams = quic(config(), |connection| async move {
        let _control = open_stream(&connection, SETTINGS).await;
        while let Some(mut stream) = open_stream(&connection, &[0x21; 1_000]).await {
            let _ = stream.finish();
        }
    })
    .await;
    bench
        .probe(
            "HTTP/3: many streams",
            &spec(&authority, many_streams),
            Reason::HeadersTooLarge,
            does_not_end,
        )
        .await;
}

#[tokio::test]
async fn endless_handshake_ends_with_a_reason() {
    let (bench, authority) = (Bench::new().await, Authority::new());
    let start = async {
        let socket = UdpSocket::bind("127.0.0.1:0").await.expect("a free port");
        let address = socket.local_addr().expect("its address");
        tokio::spawn(async move {
            let (mut buffer, noise) = ([0; 2_048], [0xc3; 1_200]);
            while let Ok((_, peer)) = socket.recv_from(&mut buffer).await {
                for _ in 0..4_000 {
                    let _ = socket.send_to(&noise, peer).await;
                }
            }
        });
        address
    };
    let address = on_server_thread(start).await;
    bench
        .probe(
            "HTTP/3: noise",
            &spec(&authority, address),
            Reason::TlsHandshake,
            "the handshake does not end",
        )
        .await;
}
