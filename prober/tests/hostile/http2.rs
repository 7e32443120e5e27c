//! HTTP/2 servers that send floods of frames (RFC 9113, section 10.5) or break the protocol. The
//! tests use plain text with prior knowledge, and build each frame by hand.

use super::*;

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const PUSH_PROMISE: u8 = 5;
const PING: u8 = 6;
const GOAWAY: u8 = 7;
const WINDOW_UPDATE: u8 = 8;
const CONTINUATION: u8 = 9;
const ACK: u8 = 1;
const END_STREAM: u8 = 1;
const END_HEADERS: u8 = 4;
/// `:status: 200` in HPACK.
const OK: &[u8] = b"\x88";
/// `:status: 103` in HPACK.
const EARLY_HINTS: &[u8] = b"\x08\x03103";
/// `content-type: application/grpc` in HPACK.
const GRPC: &[u8] = b"\x0f\x10\x10application/grpc";
/// `x-more: yes` in HPACK, without indexing.
const HEADER: &[u8] = b"\x00\x06x-more\x03yes";

pub(super) fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let length = (payload.len() as u32).to_be_bytes();
    [&length[1..], &[kind, flags], &stream.to_be_bytes(), payload].concat()
}

/// Whether these are the first bytes of an HTTP/2 client that has not sent a request yet.
pub(super) fn lacks_request(received: &[u8]) -> bool {
    let Some(mut frames) = received.strip_prefix(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n") else {
        return false;
    };
    while let [a, b, c, kind, ..] = *frames {
        if kind == HEADERS {
            return false;
        }
        let length = u32::from_be_bytes([0, a, b, c]) as usize;
        frames = frames.get(9 + length..).unwrap_or_default();
    }
    true
}

fn goaway(last: u32, code: u32) -> Vec<u8> {
    frame(GOAWAY, 0, 0, &[last.to_be_bytes(), code.to_be_bytes()].concat())
}

/// Returns the bytes with which an HTTP/2 server begins a connection, followed by `frames`.
///
/// The server first sends its own settings, and then acknowledges the prober's settings. Without
/// the acknowledgement, the prober's flow-control window would not apply to `frames`.
pub(super) fn after_settings(frames: &[Vec<u8>]) -> Vec<u8> {
    [frame(SETTINGS, 0, 0, &[]), frame(SETTINGS, ACK, 0, &[]), frames.concat()].concat()
}

fn spec(server: SocketAddr) -> String {
    format!("http: {{url: 'http://{server}/', version: '2', expect: {{size: {{min: 1}}}}}}")
}

/// Probes servers that send some frames once, and then repeat others endlessly.
async fn probe_floods<'c>(
    cases: impl IntoIterator<Item = (&'c str, Vec<Vec<u8>>, Vec<u8>, Reason, &'c str)>,
) {
    let bench = Bench::new().await;
    for (name, said, drop, reason, message) in cases {
        let server = serve_endless(after_settings(&said), drop.repeat(20), NO_PAUSE).await;
        let ends_early = reason == Reason::ProtocolError;
        bench
            .probe(
                &format!("h2 {name}"),
                &format!("timeout: {}\n{}", if ends_early { "20s" } else { "1s" }, spec(server)),
                reason,
                message,
            )
            .await;
    }
}

#[tokio::test]
async fn floods_before_an_answer_end_with_a_reason() {
    let open_head = frame(HEADERS, 0, 1, OK);
    probe_floods([
        (
            "CONTINUATION",
            vec![open_head.clone()],
            frame(CONTINUATION, 0, 1, &HEADER.repeat(100)),
            Reason::ProtocolError,
            "too_many_continuations",
        ),
        (
            "empty CONTINUATION",
            vec![open_head],
            frame(CONTINUATION, 0, 1, &[]),
            Reason::ProtocolError,
            "",
        ),
        (
            "SETTINGS",
            vec![],
            frame(SETTINGS, 0, 0, &[0, 3, 0, 0, 0, 9]),
            Reason::ResponseTimeout,
            "first_byte",
        ),
        ("PING", vec![], frame(PING, 0, 0, &[7; 8]), Reason::ResponseTimeout, "first_byte"),
        (
            "WINDOW_UPDATE",
            vec![],
            frame(WINDOW_UPDATE, 0, 0, &[0x7f, 0xff, 0xff, 0xff]),
            Reason::ProtocolError,
            "",
        ),
        (
            "unknown frames",
            vec![],
            frame(0xbb, 0, 0, &[7; 64]),
            Reason::ResponseTimeout,
            "first_byte",
        ),
        (
            "interim answers",
            vec![],
            frame(HEADERS, END_HEADERS, 1, EARLY_HINTS),
            Reason::ResponseTimeout,
            "first_byte",
        ),
    ])
    .await;
}

#[tokio::test]
async fn floods_in_a_body_end_with_a_reason() {
    let head = frame(HEADERS, END_HEADERS, 1, OK);
    probe_floods([
        (
            "empty DATA",
            vec![head.clone()],
            frame(DATA, 0, 1, &[]),
            Reason::ProtocolError,
            "too_many_data_frames",
        ),
        (
            "trailers",
            vec![head.clone(), frame(HEADERS, END_STREAM, 1, HEADER)],
            frame(CONTINUATION, 0, 1, &HEADER.repeat(100)),
            Reason::ProtocolError,
            "too_many_continuations",
        ),
    ])
    .await;
}

/// For each case, starts a server with a fixed answer, and checks how a probe of that server fails.
/// A case holds a name, the bytes of the answer, the expected reason and a part of the expected
/// message.
async fn probe_answers<'c>(cases: impl IntoIterator<Item = (&'c str, Vec<u8>, Reason, &'c str)>) {
    let bench = Bench::new().await;
    for (name, said, reason, message) in cases {
        let server = serve_endless(said, "", NO_PAUSE).await;
        bench
            .probe(
                &format!("h2 {name}"),
                &format!("timeout: 5s\n{}", spec(server)),
                reason,
                message,
            )
            .await;
    }
}

#[tokio::test]
async fn closed_streams_and_connections_end_with_a_reason() {
    let head = frame(HEADERS, END_HEADERS, 1, OK);
    let reset = |code: u32| frame(RST_STREAM, 0, 1, &code.to_be_bytes());
    probe_answers([
        ("GOAWAY at once", after_settings(&[goaway(0, 0)]), Reason::ConnectionClosed, ""),
        (
            "GOAWAY, enhance your calm",
            after_settings(&[goaway(0, 11)]),
            Reason::ConnectionClosed,
            "excessive load",
        ),
        // The answer that the server must still send (RFC 9113, section 6.8) does not arrive.
        (
            "GOAWAY in the body",
            after_settings(&[head.clone(), goaway(1, 2)]),
            Reason::TransferTimeout,
            "in transfer",
        ),
        ("RST_STREAM, refused", after_settings(&[reset(7)]), Reason::ConnectionReset, "refused"),
        (
            "RST_STREAM in the body",
            after_settings(&[head.clone(), reset(2)]),
            Reason::ConnectionReset,
            "internal error",
        ),
    ])
    .await;
}

#[tokio::test]
async fn answers_that_are_too_large_end_with_a_reason() {
    let head = frame(HEADERS, END_HEADERS, 1, OK);
    let large = [&[0x00, 0x01, b'x', 0x7f, 0xff, 0xff, 0x0f][..], &[b'y'; 64]].concat();
    probe_answers([
        (
            "a large body",
            after_settings(&[head.clone(), frame(DATA, 0, 1, &[b'x'; 8_192]).repeat(192)]),
            Reason::BodyTooLarge,
            "more than 1048576 bytes",
        ),
        (
            "large headers",
            after_settings(&[
                frame(HEADERS, 0, 1, OK),
                frame(CONTINUATION, 0, 1, &HEADER.repeat(1_000)).repeat(16),
                frame(CONTINUATION, END_HEADERS, 1, &[]),
            ]),
            Reason::ProtocolError,
            "stream error",
        ),
        (
            "a header that is longer than the frame",
            after_settings(&[frame(HEADERS, END_HEADERS, 1, &large)]),
            Reason::ProtocolError,
            "",
        ),
        (
            "a frame of 16 MiB",
            after_settings(&[vec![0xff, 0xff, 0xff, DATA, 0, 0, 0, 0, 1]]),
            Reason::ProtocolError,
            "",
        ),
    ])
    .await;
}

#[tokio::test]
async fn invalid_frames_end_with_a_reason() {
    probe_answers([
        (
            "a stream that was not opened",
            after_settings(&[frame(HEADERS, END_HEADERS, 99, OK)]),
            Reason::ProtocolError,
            "",
        ),
        (
            "PUSH_PROMISE",
            after_settings(&[frame(PUSH_PROMISE, END_HEADERS, 1, &[0, 0, 0, 2, 0x82])]),
            Reason::ProtocolError,
            "",
        ),
        (
            "broken HPACK",
            after_settings(&[frame(HEADERS, END_HEADERS, 1, &[0xff; 32])]),
            Reason::ProtocolError,
            "",
        ),
        ("no settings", frame(DATA, 0, 1, b"x"), Reason::ProtocolError, ""),
        ("HTTP/1.1", ok("hello").into_bytes(), Reason::ProtocolError, ""),
        ("noise", vec![0x5a; 4_096], Reason::ProtocolError, ""),
    ])
    .await;
}

#[tokio::test]
async fn connection_that_closes_without_an_answer_has_its_own_reason() {
    let bench = Bench::new().await;
    let server = serve(|mut stream, _| async move { read_some(&mut stream).await }).await;
    for _ in 0..3 {
        let result = probe_in(&bench.context, &format!("timeout: 5s\n{}", spec(server))).await;
        assert!(
            matches!(result.reason, Reason::ConnectionClosed | Reason::ConnectionReset),
            "{result:#?}"
        );
    }
}

#[tokio::test]
async fn invalid_grpc_answers_end_with_a_reason() {
    let bench = Bench::new().await;
    let head = frame(HEADERS, END_HEADERS, 1, &[OK, GRPC].concat());
    let headers = HEADER.repeat(100);
    let flood = |kind, payload: &[u8]| frame(kind, 0, 1, payload).repeat(20);
    let data = |payload: &[u8]| frame(DATA, END_STREAM, 1, payload);
    let bad_status = |content_type: &[u8]| {
        let headers = [OK, content_type, b"\x00\x0bgrpc-status\x03yes"].concat();
        vec![frame(HEADERS, END_HEADERS | END_STREAM, 1, &headers)]
    };
    for (name, said, drop, reason, message) in [
        (
            "a large message",
            vec![head.clone(), frame(DATA, 0, 1, &[0; 8_192]).repeat(9)],
            vec![],
            Reason::BodyTooLarge,
            "more than 65536 bytes",
        ),
        (
            "headers without an end",
            vec![frame(HEADERS, 0, 1, OK)],
            flood(CONTINUATION, &headers),
            Reason::ProtocolError,
            "too_many_continuations",
        ),
        ("GOAWAY", vec![goaway(0, 0)], vec![], Reason::ConnectionClosed, "GOAWAY"),
        (
            "RST_STREAM",
            vec![frame(RST_STREAM, 0, 1, &[0, 0, 0, 2])],
            vec![],
            Reason::ConnectionReset,
            "RST_STREAM",
        ),
        (
            "no trailers",
            vec![head.clone(), data(&[0, 0, 0, 0, 2, 8, 1])],
            vec![],
            Reason::ProtocolError,
            "no grpc-status",
        ),
        ("silence after the head", vec![head.clone()], vec![], Reason::TransferTimeout, "transfer"),
        ("an invalid status", bad_status(GRPC), vec![], Reason::ProtocolError, "no grpc-status"),
        ("no content type", bad_status(b""), vec![], Reason::ProtocolError, "application/grpc"),
    ] {
        let server = serve_endless(after_settings(&said), drop, NO_PAUSE).await;
        bench
            .probe(
                &format!("grpc: {name}"),
                &format!("timeout: 2s\ntarget: {server}\ngrpc: {{}}"),
                reason,
                message,
            )
            .await;
    }
}

#[tokio::test]
async fn invalid_grpc_messages_end_with_a_reason() {
    let bench = Bench::new().await;
    let head = frame(HEADERS, END_HEADERS, 1, &[OK, GRPC].concat());
    // The frames and the gRPC status are valid, but the message is not.
    let trailers = frame(HEADERS, END_HEADERS | END_STREAM, 1, b"\x00\x0bgrpc-status\x010");
    for garbage in [
        &[0xff; 64][..],
        &[0, 0xff, 0xff, 0xff, 0xff, 1],
        &[1, 0, 0, 0, 2, 8, 1],
        &[0, 0, 0, 0, 1, 8],
        b"",
    ] {
        let server = serve_endless(
            after_settings(&[head.clone(), frame(DATA, 0, 1, garbage), trailers.clone()]),
            "",
            NO_PAUSE,
        )
        .await;
        bench
            .probe(
                "grpc: garbage",
                &format!("timeout: 5s\ntarget: {server}\ngrpc: {{}}"),
                Reason::ProtocolError,
                "not a HealthCheckResponse",
            )
            .await;
    }
}
