//! Decompresses the body of an answer, up to a limit. Large bodies are decoded on another thread.

use std::io::{self, Read};

use bytes::Bytes;
use flate2::bufread::{DeflateDecoder, GzDecoder, ZlibDecoder};
use http::HeaderMap;
use http::header::CONTENT_ENCODING;
use probity_proto::v1::Reason;

use super::http1::list_items;
use crate::run::body_budget::{FREE_BYTES, Reservation};
use crate::run::{Attempt, Failure, Oddity};

/// The codings that can be decoded.
pub(super) const KNOWN: [&str; 5] = ["gzip", "x-gzip", "deflate", "br", "zstd"];
/// How many content codings may be applied to one body. More are a sign of a decompression bomb.
const CODINGS_MAX: usize = 3;
/// Memory for decoded data is reserved in chunks of this size.
const CHUNK_BYTES: u64 = 64 << 10;
/// The largest window that zstd may use over HTTP (RFC 9659).
const ZSTD_WINDOW_MAX: u64 = 8 << 20;
/// The first byte of a brotli variant whose window can have 1 GiB. RFC 7932 does not allow it.
const BROTLI_LARGE_WINDOW: u8 = 0x11;
const GZIP_MAGIC: &[u8] = &[0x1f, 0x8b];

/// A decoded body.
#[derive(Default)]
pub(super) struct Decoded {
    pub(super) bytes: Bytes,
    /// Whether gzip data ends before the end of its checksum.
    pub(super) lacks_checksum: bool,
    /// Whether the data does not quite fit its coding.
    is_odd: bool,
}

/// The codings in `Content-Encoding`, in the order of their use. Unknown ones are left out: servers
/// put a character set such as `UTF-8` there.
pub(super) fn of_content(attempt: &mut Attempt<'_>, headers: &HeaderMap) -> Vec<String> {
    let mut codings = Vec::new();
    for coding in list_items(headers, CONTENT_ENCODING) {
        let coding = String::from_utf8_lossy(coding).to_ascii_lowercase();
        match coding.as_str() {
            "" | "identity" => {}
            known if KNOWN.contains(&known) => codings.push(coding),
            _ => attempt.note(Oddity::HttpContentCoding),
        }
    }
    if codings.len() > 1 || codings.iter().any(|coding| coding == "x-gzip") {
        attempt.note(Oddity::HttpContentCoding);
    }
    codings
}

/// Undoes the codings. Returns at most `max` bytes, with the memory that is reserved for them.
pub(super) async fn decode(
    attempt: &mut Attempt<'_>,
    codings: Vec<String>,
    max: u64,
    bytes: Bytes,
    mut held: Reservation,
) -> Result<(Decoded, Reservation), Failure> {
    if codings.is_empty() || bytes.is_empty() {
        return Ok((Decoded { bytes, ..Decoded::default() }, held));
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
    let (decoded, held) = match decode_small(&codings, &bytes, max) {
        Some(decoded) => {
            let decoded = decoded?;
            held.release_all();
            held.reserve(decoded.bytes.len())?;
            (decoded, held)
        }
        None => {
            // Even a few compressed bytes can take milliseconds to decode.
            let decoding = move || {
                let decoded = decode_all(&codings, bytes, max, Some(&mut held))?;
                Ok::<_, Failure>((decoded, held))
            };
            attempt.process_large_body(decoding).await??
        }
    };
    attempt.fact("http.response.decoded.size", decoded.bytes.len().to_string());
    if decoded.is_odd {
        attempt.note(Oddity::HttpContentCoding);
    }
    Ok((decoded, held))
}

/// Decompresses a small body on the current thread. A small body thus never waits in the queue of
/// large bodies. Returns `None` if the body is too large, before or after decompression.
///
/// This function reserves nothing in the shared memory budget, because each thread decompresses
/// only one small body at a time.
fn decode_small(codings: &[String], bytes: &Bytes, max: u64) -> Option<Result<Decoded, Failure>> {
    let limit = max.min(FREE_BYTES);
    if bytes.len() as u64 > FREE_BYTES {
        return None;
    }
    match decode_all(codings, bytes.clone(), limit, None) {
        Err(failure) if failure.reason == Reason::DecompressedTooLarge && limit < max => None,
        decoded => Some(decoded),
    }
}

/// Undoes the codings, the last one first. Counts the memory in `held`, if there is one.
fn decode_all(
    codings: &[String],
    bytes: Bytes,
    max: u64,
    mut held: Option<&mut Reservation>,
) -> Result<Decoded, Failure> {
    let mut all = Decoded { bytes, ..Decoded::default() };
    for (i, coding) in codings.iter().enumerate().rev() {
        // A server and its proxy can both add the header, though only one of them compresses.
        let is_repeated = coding == "gzip" && codings.get(i + 1) == Some(coding);
        if is_repeated && !all.bytes.starts_with(GZIP_MAGIC) {
            all.is_odd = true;
            continue;
        }
        let mut reserve = |more| held.as_mut().map_or(Ok(()), |held| held.reserve(more));
        let decoded = decode_one(coding, &all.bytes, max, &mut reserve)?;
        if let Some(held) = &mut held {
            held.release(all.bytes.len());
        }
        all = Decoded { is_odd: all.is_odd || decoded.is_odd, ..decoded };
    }
    Ok(all)
}

/// Collects decompressed data, up to a limit.
struct Output<'o> {
    coding: &'o str,
    coded_bytes: usize,
    max: u64,
    on_decoded: &'o mut dyn FnMut(usize) -> Result<(), Failure>,
    bytes: Vec<u8>,
    /// Whether gzip data has ended outside of its compressed blocks.
    is_unfinished: bool,
    is_gzip: bool,
}

impl Output<'_> {
    fn read_all(&mut self, reader: &mut dyn Read) -> Result<(), Failure> {
        let (coding, max) = (self.coding, self.max);
        loop {
            let before = self.bytes.len();
            let chunk_bytes = (max + 1).saturating_sub(before as u64).min(CHUNK_BYTES);
            match reader.take(chunk_bytes).read_to_end(&mut self.bytes) {
                Err(e) if self.is_gzip && ends_outside_of_blocks(&e) => self.is_unfinished = true,
                Err(e) => return Err(invalid(coding, &e)),
                Ok(_) => {}
            }
            if self.bytes.len() as u64 > max {
                return Err(Failure::new(
                    Reason::DecompressedTooLarge,
                    format!(
                        "{} bytes of {coding} decode to more than {max} bytes",
                        self.coded_bytes
                    ),
                ));
            }
            let read = self.bytes.len() - before;
            (self.on_decoded)(read)?;
            if (read as u64) < chunk_bytes || self.is_unfinished {
                return Ok(());
            }
        }
    }
}

/// Whether gzip data ends in its header or its checksum. flate2 adds a cause to the error only if
/// the data ends within the compressed blocks.
fn ends_outside_of_blocks(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::UnexpectedEof && error.get_ref().is_none()
}

fn invalid(coding: &str, why: &dyn std::fmt::Display) -> Failure {
    Failure::new(Reason::ProtocolError, format!("the body is not valid {coding}: {why}"))
}

/// Decompresses `bytes` with one algorithm, such as gzip. Calls `on_decoded` with the size of each
/// decompressed chunk, so that the caller can count the chunk against the shared memory budget.
fn decode_one(
    coding: &str,
    bytes: &[u8],
    max: u64,
    on_decoded: &mut dyn FnMut(usize) -> Result<(), Failure>,
) -> Result<Decoded, Failure> {
    // Servers confuse gzip and deflate, so the first bytes decide between the two.
    let is_flate = matches!(coding, "gzip" | "x-gzip" | "deflate");
    let (is_gzip, is_zlib) =
        (is_flate && bytes.starts_with(GZIP_MAGIC), is_flate && is_zlib(bytes));
    let mut out = Output {
        coding,
        coded_bytes: bytes.len(),
        max,
        on_decoded,
        bytes: Vec::new(),
        is_unfinished: false,
        is_gzip,
    };
    let mut members = 0;
    match coding {
        _ if is_gzip => {
            let mut rest = bytes;
            while rest.starts_with(GZIP_MAGIC) && !out.is_unfinished {
                let mut decoder = GzDecoder::new(&mut rest);
                out.read_all(&mut decoder)?;
                // Only the checksum may be missing.
                if out.is_unfinished && decoder.header().is_none() {
                    return Err(invalid(coding, &"it ends in its header"));
                }
                members += 1;
            }
            if !rest.is_empty() && !out.is_unfinished {
                return Err(invalid(coding, &format!("{} bytes follow its end", rest.len())));
            }
        }
        _ if is_zlib => out.read_all(&mut ZlibDecoder::new(bytes))?,
        // RFC 9110 requires a zlib header, but some servers omit it.
        "deflate" => out.read_all(&mut DeflateDecoder::new(bytes))?,
        "br" if bytes.first() == Some(&BROTLI_LARGE_WINDOW) => {
            return Err(invalid(coding, &"it asks for a large window (RFC 7932, section 9.1)"));
        }
        "br" => out.read_all(&mut brotli_decompressor::Decompressor::new(bytes, 4_096))?,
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
                let mut decoder = ruzstd::decoding::StreamingDecoder::new(&mut rest)
                    .map_err(|e| invalid(coding, &e))?;
                out.read_all(&mut decoder)?;
            }
        }
        _ => return Err(invalid(coding, &"its header is missing")),
    }
    let is_mislabelled = if coding == "deflate" { !is_zlib } else { is_zlib };
    let is_odd = out.is_unfinished || is_mislabelled || members > 1;
    Ok(Decoded { bytes: Bytes::from(out.bytes), lacks_checksum: out.is_unfinished, is_odd })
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
    if let Ok(Decoded { bytes: decoded, .. }) = decode_one(coding, rest, MAX, &mut |_| Ok(())) {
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
    fn brotli_with_a_large_window_is_refused() {
        let reason = |bytes| decode_one("br", bytes, 99, &mut |_| Ok(())).err().map(|f| f.reason);
        // Both are empty streams. The second declares a window of 1 GiB.
        assert_eq!(reason(&[0x3f]), None);
        assert_eq!(reason(&[0x11, 0xde]), Some(Reason::ProtocolError));
    }

    #[test]
    fn gzip_may_lack_its_checksum_but_none_of_its_data() {
        let page = b"a page, a page, and then another page";
        let mut whole = Vec::new();
        let mut encoder = flate2::bufread::GzEncoder::new(&page[..], Default::default());
        encoder.read_to_end(&mut whole).expect("compressed data");

        for missing in 0..whole.len() {
            let decoded = decode_one("gzip", &whole[..whole.len() - missing], 99, &mut |_| Ok(()));

            let found = decoded.ok().map(|decoded| (decoded.bytes, decoded.is_odd));
            let expected = (missing <= 8).then(|| (Bytes::from_static(page), missing > 0));
            assert_eq!(found, expected, "{missing} bytes are missing");
        }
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
