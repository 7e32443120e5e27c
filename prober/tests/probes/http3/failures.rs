//! Servers that are missing or misbehave.

use std::time::Duration;

use bytes::Bytes;
use http::Response;
use probity_proto::v1::Reason;
use tokio::net::UdpSocket;

use super::{Stream, run, send_answer, start_h3_server};
use crate::common::quic::{quic, raw, tls};
use crate::common::tls::Authority;
use crate::common::*;

#[tokio::test]
async fn missing_or_foreign_servers_have_their_own_reasons() {
    let authority = Authority::new();
    let silent = UdpSocket::bind("127.0.0.1:0").await.expect("a free port");
    let a = silent.local_addr().expect("its address");
    let result = run(&authority, a, "", "timeout: 400ms").await;
    assert_reason(&result, Reason::ConnectTimeout);
    assert!(result.message.contains("UDP may be blocked on the path"), "{result:?}");
    assert_eq!(phase_names(&result.phases), ["resolve", "connect"]);
    drop(silent);
    // The kernel reports a closed port at once.
    let result = run(&authority, a, "", "timeout: 10s").await;
    assert_reason(&result, Reason::ConnectRefused);
    // A server with another protocol on this port.
    let other = UdpSocket::bind("127.0.0.1:0").await.expect("a free port");
    let a = other.local_addr().expect("its address");
    tokio::spawn(async move {
        let mut buffer = [0; 2_048];
        while let Ok((_, peer)) = other.recv_from(&mut buffer).await {
            let _ = other.send_to(b"this is not a QUIC packet, only some text", peer).await;
        }
    });
    assert_reason(&run(&authority, a, "", "timeout: 400ms").await, Reason::TlsTimeout);
    let other_protocol =
        quic(tls(authority.issue("shop.test"), b"doq"), |c| async move { drop(c.closed().await) })
            .await;
    assert_reason(&run(&authority, other_protocol, "", "").await, Reason::VersionMismatch);
}

#[tokio::test]
async fn misbehaving_servers_have_their_own_reasons() {
    let authority = Authority::new();
    let config = || tls(authority.issue("shop.test"), b"h3");
    let mute = quic(config(), |c| async move { drop(c.closed().await) }).await;
    assert_reason(&run(&authority, mute, "", "timeout: 500ms").await, Reason::ResponseTimeout);
    let closing = quic(config(), |c| async move { c.close(0x101u32.into(), b"no") }).await;
    assert_reason(&run(&authority, closing, "", "").await, Reason::ConnectionClosed);
    let refusing = start_h3_server(config(), |_, mut stream: Stream| async move {
        stream.stop_stream(h3::error::Code::H3_REQUEST_CANCELLED)
    })
    .await;
    assert_reason(&run(&authority, refusing, "", "").await, Reason::ConnectionReset);
    let endless_body = start_h3_server(config(), |_, mut stream: Stream| async move {
        let _ = stream.send_response(Response::new(())).await;
        while stream.send_data(Bytes::from_static(&[b'x'; 8_192])).await.is_ok() {}
    })
    .await;
    let read = "expect: {size: {min: 1}}";
    assert_reason(&run(&authority, endless_body, read, "").await, Reason::BodyTooLarge);
    let dripping = start_h3_server(config(), |_, mut stream: Stream| async move {
        let _ = stream.send_response(Response::new(())).await;
        while stream.send_data(Bytes::from_static(b"x")).await.is_ok() {
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    })
    .await;
    assert_reason(&run(&authority, dripping, "", "timeout: 700ms").await, Reason::TransferTimeout);
    for (content_length, reason) in
        [("100", Reason::ConnectionClosed), ("2", Reason::ProtocolError)]
    {
        let wrong_length = start_h3_server(config(), move |_, mut stream: Stream| async move {
            send_answer(
                &mut stream,
                Response::builder().header("content-length", content_length),
                "short",
            )
            .await;
            let _ = stream.finish().await;
        })
        .await;
        assert_reason(&run(&authority, wrong_length, "", "").await, reason);
    }
}

#[tokio::test]
async fn endless_and_invalid_frames_end_the_run() {
    let authority = Authority::new();
    const FILL: &[u8] = &[0x21; 4_096];
    // A HEADERS frame (0x01) of 2^30 bytes, all of which are sent. Then status 200 from QPACK's
    // static table, with an unknown frame (0x21) of the same length.
    let endless_head = raw(&authority, &[0x01, 0xc0, 0, 0, 0, 0x40, 0, 0, 0], FILL).await;
    let result = run(&authority, endless_head, "", "").await;
    assert_reason(&result, Reason::HeadersTooLarge);
    assert!(result.message.contains("does not end"), "{result:?}");
    let endless_frame =
        raw(&authority, &[0x01, 0x03, 0x00, 0x00, 0xd9, 0x21, 0xc0, 0, 0, 0, 0x40, 0, 0, 0], FILL)
            .await;
    let result = run(&authority, endless_frame, "", "").await;
    assert_reason(&result, Reason::ProtocolError);
    assert!(result.message.contains("does not continue"), "{result:?}");
    // Status 200, and a header `x` with 100,000 bytes of `y` (RFC 9204, section 4.5.6). Our
    // settings allow less.
    let long_head = [
        &[0x01, 0x80, 0x01, 0x86, 0xa9, 0x00, 0x00, 0xd9, 0x21, b'x', 0x7f, 0xa1, 0x8c, 0x06][..],
        &[b'y'; 100_000],
    ]
    .concat();
    assert_reason(
        &run(&authority, raw(&authority, &long_head, b"").await, "", "").await,
        Reason::HeadersTooLarge,
    );
    // DATA before HEADERS, a HEADERS frame with invalid QPACK, and a stream that ends without an
    // answer.
    for head in [&[0x00, 0x01, b'x'][..], &[0x01, 0x04, 0xff, 0xff, 0xff, 0xff], &[]] {
        let address = raw(&authority, head, b"").await;
        assert_reason(&run(&authority, address, "", "").await, Reason::ProtocolError);
    }
}

#[tokio::test]
async fn flood_on_another_stream_ends_the_run_despite_progress_of_the_body() {
    let authority = Authority::new();
    let flooding = quic(tls(authority.issue("shop.test"), b"h3"), |connection| async move {
        let Ok(mut control) = connection.open_uni().await else { return };
        // SETTINGS, and an unknown frame of 2^30 bytes, while the body makes progress byte by byte.
        let _ = control.write_all(&[0x00, 0x04, 0x00, 0x21, 0xc0, 0, 0, 0, 0x40, 0, 0, 0]).await;
        let Ok((mut to, _from)) = connection.accept_bi().await else { return };
        tokio::spawn(async move { while control.write_all(&[0x21; 4_096]).await.is_ok() {} });
        let _ = to.write_all(&[0x01, 0x03, 0x00, 0x00, 0xd9]).await;
        while to.write_all(&[0x00, 0x01, b'x']).await.is_ok() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    })
    .await;
    let result = run(&authority, flooding, "", "timeout: 30s").await;
    assert_reason(&result, Reason::ProtocolError);
    assert!(result.message.contains("does not continue"), "{result:?}");
}
