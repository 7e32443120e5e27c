//! Tests the prober against hostile HTTP/1.1 servers. Some servers send a response that never ends.
//! Others answer very slowly, or send a decompression bomb.

use std::io::Write;

use super::*;

const CHUNKED: &str = "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n";

/// Probes a server that sends `head`, and then `repeated` endlessly.
async fn probe_endless(name: &str, head: &str, repeated: &[u8], reason: Reason, message: &str) {
    let bench = Bench::new().await;
    let server = serve_endless(head, repeated, NO_PAUSE).await;
    let read = "expect: {size: {min: 1}}";
    let spec = format!("timeout: 20s\nhttp: {{url: 'http://{server}/', {read}}}");
    bench.probe(name, &spec, reason, message).await;
}

#[tokio::test]
async fn endless_bodies_end_with_a_reason() {
    let chunk = format!("2000\r\n{}\r\n", "x".repeat(8_192));
    probe_endless(
        "a body until the end of the connection",
        "HTTP/1.1 200 OK\r\n\r\n",
        &[b'x'; 8_192],
        Reason::BodyTooLarge,
        "more than 1048576 bytes",
    )
    .await;
    probe_endless(
        "a body in chunks",
        CHUNKED,
        chunk.as_bytes(),
        Reason::BodyTooLarge,
        "more than 1048576 bytes",
    )
    .await;
    probe_endless(
        "a body that is announced",
        "HTTP/1.1 200 OK\r\ncontent-length: 999999999999\r\n\r\n",
        b"x",
        Reason::BodyTooLarge,
        "",
    )
    .await;
}

#[tokio::test]
async fn endless_heads_and_trailers_end_with_a_reason() {
    let many = b"x-more: yes\r\n".repeat(500);
    probe_endless("headers", "HTTP/1.1 200 OK\r\n", &many, Reason::HeadersTooLarge, "head").await;
    probe_endless(
        "one header",
        "HTTP/1.1 200 OK\r\nx-long: ",
        &[b'x'; 8_192],
        Reason::HeadersTooLarge,
        "head",
    )
    .await;
    probe_endless(
        "a status line",
        "HTTP/1.1 200 ",
        &[b'x'; 8_192],
        Reason::HeadersTooLarge,
        "head",
    )
    .await;
    probe_endless(
        "trailers",
        &format!("{CHUNKED}1\r\nx\r\n0\r\n"),
        &many,
        Reason::ProtocolError,
        "trailers",
    )
    .await;
}

#[tokio::test]
async fn endless_sizes_of_chunks_end_with_a_reason() {
    probe_endless(
        "an extension of a chunk",
        &format!("{CHUNKED}1;"),
        &[b'x'; 8_192],
        Reason::ProtocolError,
        "",
    )
    .await;
    probe_endless("the size of a chunk", CHUNKED, &[b'1'; 8_192], Reason::ProtocolError, "").await;
    let zeros = [b'0'; 8_192];
    probe_endless("zeros before the size of a chunk", CHUNKED, &zeros, Reason::ProtocolError, "")
        .await;
}

#[tokio::test]
async fn endless_body_that_nothing_reads_is_dropped_up_to_a_limit() {
    let bench = Bench::new().await;
    let server = serve_endless("HTTP/1.1 200 OK\r\n\r\n", vec![b'x'; 64 << 10], NO_PAUSE).await;
    let spec = format!("timeout: 20s\ntarget: http://{server}/");
    bench.probe("an unread body", &spec, Reason::BodyTooLarge, "more than 104857600 bytes").await;
}

#[tokio::test]
async fn many_endless_bodies_share_one_budget() {
    let bench = Bench::with_budget(BUDGET_BYTES).await;
    // All runs start together, and each alone may receive more than the shared budget. Without the
    // budget they would take up to 800 MiB.
    let server =
        serve_endless("HTTP/1.1 200 OK\r\n\r\n", [b'x'; 8_192], Duration::from_millis(1)).await;
    let before = reset_peak_memory();
    let spec = format!("timeout: 20s\nhttp: {{url: 'http://{server}/', maxBodyBytes: 100MiB}}");
    let results =
        futures_util::future::join_all((0..MANY_RUNS).map(|_| probe_in(&bench.context, &spec)))
            .await;
    let cost = status_kib("VmHWM:").saturating_sub(before);
    println!("{MANY_RUNS} endless bodies: {cost} KiB with a budget of {BUDGET_BYTES} bytes");
    assert!(cost <= MANY_RUNS_KIB_MAX, "{cost} KiB");
    for result in &results {
        assert_reason(result, Reason::Overloaded);
    }
}

#[tokio::test]
async fn slow_answers_end_at_the_timeout() {
    let bench = Bench::new().await;
    for (name, head, drop, reason, phase) in [
        ("a head", "HTTP/1.1 200 OK\r\n", "x", Reason::ResponseTimeout, "first_byte"),
        (
            "a body",
            "HTTP/1.1 200 OK\r\ncontent-length: 99\r\n\r\n",
            "x",
            Reason::TransferTimeout,
            "transfer",
        ),
        ("chunks", CHUNKED, "1\r\nx\r\n", Reason::TransferTimeout, "transfer"),
        (
            "interim answers",
            "",
            "HTTP/1.1 103 Early Hints\r\nlink: <x>\r\n\r\n",
            Reason::ResponseTimeout,
            "first_byte",
        ),
    ] {
        let server = serve_endless(head, drop, ONE_SECOND).await;
        bench
            .probe(
                name,
                &format!("target: http://{server}/"),
                reason,
                &format!("no response within 1s in {phase}"),
            )
            .await;
    }
    // Interim answers do not count as an answer, however fast they arrive.
    let server =
        serve_endless("", b"HTTP/1.1 103 Early Hints\r\nlink: <x>\r\n\r\n".repeat(100), NO_PAUSE)
            .await;
    bench
        .probe(
            "endless interim answers",
            &format!("target: http://{server}/"),
            Reason::ResponseTimeout,
            "first_byte",
        )
        .await;
}

/// 30 MiB of `x`, which brotli compresses to 27 bytes. Created with another tool.
const BROTLI_BOMB: &[u8] = include_bytes!("bomb.br");
const BOMB_BYTES: usize = 30 << 20;

/// A zstd frame of run-length blocks (RFC 8878), each of 100 kB of `x`.
fn zstd_bomb() -> Vec<u8> {
    let mut frame = vec![0x28, 0xb5, 0x2f, 0xfd, 0x00, 0x58];
    for remaining in (0..BOMB_BYTES / 100_000).rev() {
        frame.extend_from_slice(
            &((100_000u32 << 3) | 1 << 1 | u32::from(remaining == 0)).to_le_bytes()[..3],
        );
        frame.push(b'x');
    }
    frame
}

#[tokio::test]
async fn decompression_bombs_end_with_a_reason() {
    let bench = Bench::new().await;
    let compress = |zlib: bool, times: usize| {
        let mut bytes = vec![b'x'; BOMB_BYTES];
        for _ in 0..times {
            bytes = if zlib {
                let mut encoder =
                    flate2::write::ZlibEncoder::new(Vec::new(), flate2::Compression::best());
                encoder.write_all(&bytes).and_then(|()| encoder.finish()).expect("memory")
            } else {
                let mut encoder =
                    flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::best());
                encoder.write_all(&bytes).and_then(|()| encoder.finish()).expect("memory")
            };
        }
        bytes
    };
    for (coding, bomb) in [
        ("gzip", compress(false, 1)),
        ("deflate", compress(true, 1)),
        ("br", BROTLI_BOMB.to_vec()),
        ("zstd", zstd_bomb()),
        ("gzip, gzip", compress(false, 2)),
        // Ten compressed members in one file (RFC 1952, section 2.2), not nested codings.
        ("gzip", compress(false, 1).repeat(10)),
    ] {
        let head = format!(
            "HTTP/1.1 200 OK\r\ncontent-encoding: {coding}\r\ncontent-length: {}\r\n\r\n",
            bomb.len()
        );
        let server = serve_endless([head.into_bytes(), bomb].concat(), "", NO_PAUSE).await;
        let http = format!(
            "http: {{url: 'http://{server}/', compression: [gzip, br, zstd, deflate], \
             maxDecompressedBytes: 1MiB}}"
        );
        let kib_max = if coding == "br" { BROTLI_RUN_KIB_MAX } else { RUN_KIB_MAX };
        bench
            .probe_within(
                kib_max,
                &format!("a bomb in {coding}"),
                &format!("timeout: 20s\n{http}"),
                Reason::DecompressedTooLarge,
                "decode to more than 1048576",
            )
            .await;
    }
}
