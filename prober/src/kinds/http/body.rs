//! Reads and decodes the body of an answer. Both steps are limited in bytes, and large bodies are
//! decoded on another thread.

use std::io::Read;

use bytes::Bytes;
use flate2::read::{DeflateDecoder, MultiGzDecoder, ZlibDecoder};
use http::HeaderMap;
use http::header::CONTENT_ENCODING;
use http_body_util::BodyExt;
use hyper::body::Incoming;
use probity_proto::v1::{HttpCheck, Reason};

use super::error::failure;
#[cfg(feature = "http3")]
use super::http3;
use super::step::content_length;
use crate::run::body_budget::{FREE_BYTES, Reservation};
use crate::run::{Attempt, Failure};

/// How many content codings may be applied to one body. More are a sign of a decompression bomb.
const CODINGS_MAX: usize = 3;
/// Memory for decoded data is reserved in chunks of this size.
const CHUNK_BYTES: u64 = 64 << 10;
/// The largest window that zstd may use over HTTP (RFC 9659).
const ZSTD_WINDOW_MAX: u64 = 8 << 20;

/// The body of an answer while it is received.
pub(super) enum Received {
    Tcp(Incoming),
    #[cfg(feature = "http3")]
    Quic(Box<http3::Body>),
}

impl Received {
    /// The body length that `Content-Length` announces. The header is ignored if no body follows,
    /// as in the response to a HEAD request.
    fn announced(&self, headers: &HeaderMap) -> Option<u64> {
        match self {
            Received::Tcp(body) if hyper::body::Body::is_end_stream(body) => None,
            Received::Tcp(_) => content_length(headers),
            #[cfg(feature = "http3")]
            Received::Quic(body) => body.announced(),
        }
    }

    /// The next chunk, or `None` at the end.
    pub(super) async fn chunk(&mut self) -> Option<Result<Bytes, Failure>> {
        match self {
            Received::Tcp(body) => loop {
                match body.frame().await? {
                    Ok(frame) => {
                        if let Ok(data) = frame.into_data() {
                            return Some(Ok(data));
                        }
                    }
                    Err(e) => return Some(Err(failure(&e))),
                }
            },
            #[cfg(feature = "http3")]
            Received::Quic(body) => body.chunk().await,
        }
    }

    /// Returns by how many bytes an HTTP/3 body is shorter than its `Content-Length`. For HTTP/1
    /// and HTTP/2 the result is always 0, because hyper itself reports a short body as an error.
    fn missing(&self) -> u64 {
        match self {
            Received::Tcp(_) => 0,
            #[cfg(feature = "http3")]
            Received::Quic(body) => body.missing(),
        }
    }
}

/// Returns the decoded body, with the memory that is reserved for it.
pub(super) async fn read(
    attempt: &mut Attempt<'_>,
    check: &HttpCheck,
    headers: &HeaderMap,
    mut body: Received,
) -> Result<(Bytes, Reservation), Failure> {
    let max = check.max_body_bytes;
    let too_large =
        || Failure::new(Reason::BodyTooLarge, format!("the body has more than {max} bytes"));
    if body.announced(headers).is_some_and(|n| n > max) {
        return Err(too_large());
    }
    let mut held = attempt.context.bodies.new_reservation();
    let mut first = Bytes::new();
    let mut rest: Vec<u8> = Vec::new();
    while let Some(data) = body.chunk().await {
        let data = data?;
        if (first.len() + rest.len() + data.len()) as u64 > max {
            return Err(too_large());
        }
        held.reserve(data.len())?;
        // Most bodies arrive in one chunk, and need no copy.
        if first.is_empty() && rest.is_empty() {
            first = data;
        } else {
            rest.extend_from_slice(&std::mem::take(&mut first));
            rest.extend_from_slice(&data);
        }
    }
    if body.missing() > 0 {
        return Err(Failure::new(
            Reason::ConnectionClosed,
            format!("the body ends {} bytes before its content-length", body.missing()),
        ));
    }
    let bytes = if rest.is_empty() { first } else { Bytes::from(rest) };
    attempt.fact("http.response.body.size", bytes.len().to_string());
    decode(attempt, check, headers, bytes, held).await
}

async fn decode(
    attempt: &mut Attempt<'_>,
    check: &HttpCheck,
    headers: &HeaderMap,
    bytes: Bytes,
    mut held: Reservation,
) -> Result<(Bytes, Reservation), Failure> {
    let codings: Vec<String> = headers
        .get_all(CONTENT_ENCODING)
        .iter()
        .filter_map(|v| v.to_str().ok())
        .flat_map(|v| v.split(','))
        .map(|c| c.trim().to_ascii_lowercase())
        .filter(|c| !c.is_empty() && c != "identity")
        .collect();
    if codings.is_empty() || check.compression.is_empty() || bytes.is_empty() {
        return Ok((bytes, held));
    }
    if codings.len() > CODINGS_MAX {
        return Err(Failure::new(
            Reason::ProtocolError,
            format!(
                "the body has {} content codings, expected at most {CODINGS_MAX}",
                codings.len()
            ),
        ));
    }
    attempt.fact("http.response.encoding", codings.join(", "));
    let max = check.max_decompressed_bytes;
    let (decoded, held) = match decode_small(&codings, &bytes, max) {
        Some(decoded) => {
            let decoded = decoded?;
            held.release_all();
            held.reserve(decoded.len())?;
            (decoded, held)
        }
        None => {
            // Even a few compressed bytes can take milliseconds to decode.
            let decoding = move || {
                let decoded = codings.iter().rev().try_fold(bytes, |bytes, coding| {
                    let decoded = decode_one(coding, &bytes, max, &mut |more| held.reserve(more))?;
                    held.release(bytes.len());
                    Ok::<_, Failure>(decoded)
                })?;
                Ok::<_, Failure>((decoded, held))
            };
            attempt.process_large_body(decoding).await??
        }
    };
    attempt.fact("http.response.decoded.size", decoded.len().to_string());
    Ok((decoded, held))
}

/// Decompresses a small body on the current thread. A small body thus never waits in the queue of
/// large bodies. Returns `None` if the body is too large, before or after decompression.
///
/// This function reserves nothing in the shared memory budget, because each thread decompresses
/// only one small body at a time.
fn decode_small(codings: &[String], bytes: &Bytes, max: u64) -> Option<Result<Bytes, Failure>> {
    let limit = max.min(FREE_BYTES);
    if bytes.len() as u64 > FREE_BYTES {
        return None;
    }
    let decoded = codings.iter().rev().try_fold(bytes.clone(), |bytes, coding| {
        decode_one(coding, &bytes, limit, &mut |_| Ok(()))
    });
    match decoded {
        Err(failure) if failure.reason == Reason::DecompressedTooLarge && limit < max => None,
        decoded => Some(decoded),
    }
}

/// Decompresses `bytes` with one algorithm, such as gzip. Calls `on_decoded` with the size of each
/// decompressed chunk, so that the caller can count the chunk against the shared memory budget.
fn decode_one(
    coding: &str,
    bytes: &[u8],
    max: u64,
    on_decoded: &mut dyn FnMut(usize) -> Result<(), Failure>,
) -> Result<Bytes, Failure> {
    let invalid = |e: &dyn std::fmt::Display| {
        Failure::new(Reason::ProtocolError, format!("the body is not valid {coding}: {e}"))
    };
    let mut out = Vec::new();
    let mut read_all = |reader: &mut dyn Read| -> Result<(), Failure> {
        loop {
            let chunk_bytes = (max + 1).saturating_sub(out.len() as u64).min(CHUNK_BYTES);
            let read = reader.take(chunk_bytes).read_to_end(&mut out).map_err(|e| invalid(&e))?;
            if out.len() as u64 > max {
                return Err(Failure::new(
                    Reason::DecompressedTooLarge,
                    format!("{} bytes of {coding} decode to more than {max} bytes", bytes.len()),
                ));
            }
            on_decoded(read)?;
            if (read as u64) < chunk_bytes {
                return Ok(());
            }
        }
    };
    match coding {
        "gzip" | "x-gzip" => read_all(&mut MultiGzDecoder::new(bytes))?,
        // RFC 9110 requires a zlib header, but some servers omit it.
        "deflate" if is_zlib(bytes) => read_all(&mut ZlibDecoder::new(bytes))?,
        "deflate" => read_all(&mut DeflateDecoder::new(bytes))?,
        "br" => read_all(&mut brotli_decompressor::Decompressor::new(bytes, 4_096))?,
        "zstd" => {
            let mut rest = bytes;
            while !rest.is_empty() {
                if zstd_window(rest).is_some_and(|w| w > ZSTD_WINDOW_MAX) {
                    return Err(Failure::new(
                        Reason::DecompressedTooLarge,
                        format!(
                            "zstd needs a window of more than {ZSTD_WINDOW_MAX} bytes (RFC 9659)"
                        ),
                    ));
                }
                let mut decoder =
                    ruzstd::decoding::StreamingDecoder::new(&mut rest).map_err(|e| invalid(&e))?;
                read_all(&mut decoder)?;
            }
        }
        other => {
            return Err(Failure::new(
                Reason::ProtocolError,
                format!("the server used content-encoding {other:?}, which was not requested"),
            ));
        }
    }
    Ok(Bytes::from(out))
}

fn is_zlib(bytes: &[u8]) -> bool {
    let [first, second, ..] = *bytes else { return false };
    first & 0x0f == 8 && u16::from_be_bytes([first, second]).is_multiple_of(31)
}

/// The window size in the header of a zstd frame (RFC 8878, section 3.1.1.1).
fn zstd_window(frame: &[u8]) -> Option<u64> {
    let (magic, rest) = frame.split_at_checked(4)?;
    let (descriptor, rest) = rest.split_first()?;
    if magic != [0x28, 0xb5, 0x2f, 0xfd] {
        return None;
    }
    if descriptor & 0x20 == 0 {
        let window = rest.first()?;
        let base = 1u64 << (10 + (window >> 3));
        return Some(base + base / 8 * u64::from(window & 7));
    }
    // With a single segment, the window is as large as the content.
    let dictionary = [0, 1, 2, 4][usize::from(descriptor & 3)];
    let digits = [1, 2, 4, 8][usize::from(descriptor >> 6)];
    let size = rest.get(dictionary..dictionary + digits)?;
    Some(size.iter().rev().fold(0, |n, d| n << 8 | u64::from(*d)))
}

/// Entry point for tests/fuzz. The first byte selects the content coding.
#[cfg(feature = "fuzz")]
pub(super) fn fuzz(bytes: &[u8]) {
    const MAX: u64 = 1 << 16;
    let Some((coding, rest)) = bytes.split_first() else { return };
    let coding = ["gzip", "deflate", "br", "zstd"][usize::from(*coding) % 4];
    if let Ok(decoded) = decode_one(coding, rest, MAX, &mut |_| Ok(())) {
        assert!(decoded.len() as u64 <= MAX, "{coding} decoded {} bytes", decoded.len());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn zstd_window_is_read_from_the_frame_header() {
        let frame = |bytes: &[u8]| [&[0x28, 0xb5, 0x2f, 0xfd], bytes].concat();
        assert_eq!(zstd_window(&frame(&[0x00, 0x00])), Some(1 << 10));
        assert_eq!(zstd_window(&frame(&[0x00, 0xff])), Some((1 << 41) + (1 << 38) * 7));
        assert_eq!(zstd_window(&frame(&[0xe0, 0, 0, 0, 0, 1, 0, 0, 0])), Some(1 << 32));
        assert_eq!(zstd_window(b"\x28\xb5"), None);
    }

    #[test]
    fn damaged_bodies_cause_no_panic() {
        let decode_one = |coding: &str, bytes: &[u8], max: u64| {
            super::decode_one(coding, bytes, max, &mut |_| Ok(()))
        };
        for coding in ["gzip", "deflate", "br", "zstd"] {
            for seed in 0..200u32 {
                let bytes: Vec<u8> = (0..64u32)
                    .map(|i| {
                        (seed.wrapping_mul(2_654_435_761).wrapping_add(i).wrapping_mul(40_503) >> 7)
                            as u8
                    })
                    .collect();
                let _ = decode_one(coding, &bytes, 1 << 16);
                let _ = decode_one(
                    coding,
                    &[&[0x28, 0xb5, 0x2f, 0xfd], bytes.as_slice()].concat(),
                    1 << 16,
                );
                let _ =
                    decode_one(coding, &[&[0x1f, 0x8b, 8, 0], bytes.as_slice()].concat(), 1 << 16);
            }
        }
    }
}
