//! Texts that are compressed once, and sent to many clients as gzip (RFC 1952).
//!
//! Each text is compressed independently, and ends at a byte boundary. So a client's gzip stream is
//! a concatenation of shared compressed texts, and nothing is compressed per client.

use std::io::Write;
use std::sync::OnceLock;

use axum::body::Bytes;
use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse, Response};
use flate2::write::DeflateEncoder;
use flate2::{Compression, Crc};

/// A gzip header that has no file name and no timestamp.
pub(super) const GZIP_HEADER: &[u8] = &[0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 255];

/// A text for HTTP responses, with a cached compressed copy. The copy is made when the first client
/// asks for gzip.
#[derive(Debug)]
pub(super) struct Packed {
    pub(super) plain: Bytes,
    deflated: OnceLock<(Bytes, Crc)>,
}

impl Packed {
    pub(super) fn new(plain: impl Into<Bytes>) -> Packed {
        Packed { plain: plain.into(), deflated: OnceLock::new() }
    }

    /// Returns this text in compressed form, ready to append to a client's gzip stream. Also adds
    /// the text to `sum`, the running checksum of that stream.
    pub(super) fn part(&self, sum: &mut Crc) -> Bytes {
        let (bytes, own) = self.deflated.get_or_init(|| {
            let mut encoder = DeflateEncoder::new(Vec::new(), Compression::new(3));
            let written = encoder.write_all(&self.plain).and_then(|()| encoder.flush_finish());
            let mut own = Crc::new();
            own.update(&self.plain);
            (written.expect("a vector takes all bytes").into(), own)
        });
        sum.combine(own);
        bytes.clone()
    }

    /// Builds a response with the text. The body is compressed if the `request` headers accept
    /// gzip.
    pub(super) fn response(&self, request: &HeaderMap) -> Response {
        let vary = (header::VARY, "accept-encoding");
        if !accepts_gzip(request) {
            return ([vary], self.plain.clone()).into_response();
        }
        let mut sum = Crc::new();
        let part = self.part(&mut sum);
        let body = [GZIP_HEADER, &part, &gzip_end(&sum)].concat();
        ([vary, (header::CONTENT_ENCODING, "gzip")], body).into_response()
    }
}

/// The end of a gzip stream: an empty last block, the checksum and the length.
pub(super) fn gzip_end(sum: &Crc) -> Bytes {
    [&[3, 0][..], &sum.sum().to_le_bytes(), &sum.amount().to_le_bytes()].concat().into()
}

pub(super) fn accepts_gzip(request: &HeaderMap) -> bool {
    accepts(request, header::ACCEPT_ENCODING, "gzip")
}

/// Whether a header such as Accept lists a value, with a weight above 0.
pub(super) fn accepts(request: &HeaderMap, name: header::HeaderName, wanted: &str) -> bool {
    let list = request.get(name).and_then(|list| list.to_str().ok()).unwrap_or_default();
    list.split(',').any(|item| {
        let (value, weight) = item.split_once(';').unwrap_or((item, ""));
        value.trim() == wanted && weight.trim().trim_start_matches("q=").parse() != Ok(0.0)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn joined_parts_are_one_gzip_stream() {
        let texts = ["one ".repeat(20_000), "two".to_owned()];
        let (mut sum, mut stream) = (Crc::new(), GZIP_HEADER.to_vec());
        for text in &texts {
            stream.extend(Packed::new(text.clone()).part(&mut sum));
        }
        stream.extend(gzip_end(&sum));
        let read = std::io::read_to_string(flate2::read::GzDecoder::new(&stream[..]));
        assert_eq!(read.expect("valid gzip"), texts.concat());
    }

    #[test]
    fn client_can_refuse_gzip() {
        for (list, expected) in [("br, gzip", true), ("gzip; q=0", false), ("br", false)] {
            let headers = [(header::ACCEPT_ENCODING, header::HeaderValue::from_static(list))];
            assert_eq!(accepts_gzip(&headers.into_iter().collect()), expected, "{list}");
        }
    }
}
