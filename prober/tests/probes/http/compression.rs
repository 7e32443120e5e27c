//! Compressed bodies.

use std::io::Write;
use std::sync::LazyLock;

use probity_proto::v1::Reason;

use super::{assert_reasons, ok_with, start_server};
use crate::common::*;

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::best());
    encoder.write_all(bytes).expect("memory");
    encoder.finish().expect("memory")
}

fn zlib(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::ZlibEncoder::new(Vec::new(), flate2::Compression::best());
    encoder.write_all(bytes).expect("memory");
    encoder.finish().expect("memory")
}

/// A zstd frame of run-length blocks (RFC 8878), each of 100 kB of `x`.
fn zstd_bomb(blocks: usize) -> Vec<u8> {
    let mut frame = vec![0x28, 0xb5, 0x2f, 0xfd, 0x00, 0x58];
    for i in 0..blocks {
        let header = (100_000u32 << 3) | 1 << 1 | u32::from(i + 1 == blocks);
        frame.extend_from_slice(&header.to_le_bytes()[..3]);
        frame.push(b'x');
    }
    frame
}

#[tokio::test]
async fn compressed_bodies_are_decoded_within_limits() {
    // The server shares the probe's thread, so packing this during a run would stall that run.
    static BOMB: LazyLock<Vec<u8>> = LazyLock::new(|| gzip(&vec![b'x'; 30 << 20]));
    LazyLock::force(&BOMB);
    let a = start_server(|request| {
        let path = request.split(' ').nth(1).unwrap_or_default();
        let text = b"hello";
        match path {
            "/gzip" => ok_with(&gzip(text), "content-encoding: gzip\r\n"),
            "/deflate" => ok_with(&zlib(text), "content-encoding: deflate\r\n"),
            "/raw" => ok_with(&zlib(text)[2..], "content-encoding: deflate\r\n"),
            "/br" => ok_with(b"\x0b\x02\x80hello\x03", "content-encoding: br\r\n"),
            "/zstd" => {
                ok_with(b"\x28\xb5\x2f\xfd\x20\x05\x29\x00\x00hello", "content-encoding: zstd\r\n")
            }
            "/twice" => ok_with(&zlib(&gzip(text)), "content-encoding: gzip, deflate\r\n"),
            "/plain" => ok_with(text, ""),
            "/odd" => ok_with(text, "content-encoding: odd\r\n"),
            "/broken" => ok_with(text, "content-encoding: gzip\r\n"),
            "/gzip-bomb" => ok_with(&BOMB, "content-encoding: gzip\r\n"),
            "/nested-bomb" => ok_with(&gzip(&BOMB), "content-encoding: gzip, gzip\r\n"),
            "/zstd-bomb" => ok_with(&zstd_bomb(300), "content-encoding: zstd\r\n"),
            "/zstd-fine" => ok_with(&zstd_bomb(3), "content-encoding: zstd\r\n"),
            // The frame asks for a window of 2 TiB.
            "/zstd-window" => {
                ok_with(b"\x28\xb5\x2f\xfd\x00\xf8\x29\x00\x00hello", "content-encoding: zstd\r\n")
            }
            _ => ok_with(request.as_bytes(), ""),
        }
    })
    .await;
    let get = |path: &str, more: &str| {
        format!(
            "http:\n  url: http://{a}{path}\n  compression: [gzip, br, zstd, deflate]\n  {more}"
        )
    };
    let hello = "expect: {body: [{matches: ^hello$}]}";
    let mut cases = vec![(
        get("/headers", "expect: {body: [{contains: 'Accept-Encoding: gzip, br, zstd, deflate'}]}"),
        Reason::Good,
    )];
    for path in ["/gzip", "/deflate", "/raw", "/br", "/zstd", "/twice", "/plain", "/odd"] {
        cases.push((get(path, hello), Reason::Good));
    }
    cases.push((get("/zstd-fine", "expect: {size: {min: 300000, max: 300000}}"), Reason::Good));
    cases.push((get("/broken", hello), Reason::ProtocolError));
    for path in ["/gzip-bomb", "/nested-bomb", "/zstd-bomb", "/zstd-window"] {
        cases.push((get(path, "maxDecompressedBytes: 1MiB"), Reason::DecompressedTooLarge));
    }
    // Without `compression` in the probe, the body is decoded only for a search.
    cases.push((
        format!("http: {{url: 'http://{a}/gzip', expect: {{size: {{min: 6}}}}}}"),
        Reason::Good,
    ));
    assert_reasons(&cases).await;
    let result = probe(&get("/gzip", hello)).await;
    assert_eq!(
        (fact(&result, "http.response.encoding"), fact(&result, "http.response.decoded.size")),
        ("gzip", "5")
    );
}
