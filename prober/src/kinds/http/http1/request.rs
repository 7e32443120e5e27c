//! Writes an HTTP/1.1 request as curl and Go do: `Host` comes first, and names have their usual
//! case. Small devices understand nothing else.

use std::io::Write;

use bytes::Bytes;
use http::header::{CONTENT_LENGTH, HOST, TRANSFER_ENCODING};
use http::{HeaderValue, Method, Request};

use super::framing::list_items;

/// Names whose usual spelling is not `Title-Case`.
const SPELLINGS: [&str; 4] =
    ["traceparent", "Sec-WebSocket-Key", "Sec-WebSocket-Version", "Sec-WebSocket-Protocol"];

/// Returns the bytes of a request, in two parts. A large body is the second part, so that it is not
/// copied. Header names that are in `spellings` are written as they are there.
pub(super) fn encode(request: Request<Bytes>, spellings: &[String]) -> (Bytes, Bytes) {
    const COPIED_BODY_BYTES_MAX: usize = 16 << 10;
    let (mut parts, mut body) = request.into_parts();
    let headers = &mut parts.headers;
    // A probe can set the headers that frame its body.
    if headers.contains_key(TRANSFER_ENCODING) && !body.is_empty() {
        let last = list_items(headers, TRANSFER_ENCODING).last();
        if !last.is_some_and(|coding| coding.eq_ignore_ascii_case(b"chunked")) {
            headers.append(TRANSFER_ENCODING, HeaderValue::from_static("chunked"));
        }
        headers.remove(CONTENT_LENGTH);
        let size = format!("{:X}\r\n", body.len());
        body = [size.as_bytes(), &body, b"\r\n0\r\n\r\n"].concat().into();
    } else {
        headers.remove(TRANSFER_ENCODING);
        let given = headers.get(CONTENT_LENGTH).and_then(|v| v.to_str().ok()?.parse().ok());
        if let Some(length) = given {
            body.truncate(length);
        } else if !body.is_empty()
            || matches!(parts.method, Method::POST | Method::PUT | Method::PATCH)
        {
            headers.insert(CONTENT_LENGTH, body.len().into());
        }
    }
    let mut out = Vec::with_capacity(512);
    // Writing to a `Vec` cannot fail.
    let _ = write!(out, "{} {} HTTP/1.1\r\n", parts.method, parts.uri);
    let host = headers.iter().filter(|(name, _)| **name == HOST);
    for (name, value) in host.chain(headers.iter().filter(|(name, _)| **name != HOST)) {
        write_name(&mut out, name.as_str(), spellings);
        for bytes in [b": ", value.as_bytes(), b"\r\n"] {
            out.extend_from_slice(bytes);
        }
    }
    out.extend_from_slice(b"\r\n");
    // Some devices read a request with one call, so a small body shares a packet with the head.
    if body.len() <= COPIED_BODY_BYTES_MAX {
        out.extend_from_slice(&std::mem::take(&mut body));
    }
    (out.into(), body)
}

fn write_name(out: &mut Vec<u8>, name: &str, spellings: &[String]) {
    let mut known = spellings.iter().map(String::as_str).chain(SPELLINGS);
    if let Some(spelling) = known.find(|spelling| spelling.eq_ignore_ascii_case(name)) {
        return out.extend_from_slice(spelling.as_bytes());
    }
    let mut starts_word = true;
    for byte in name.bytes() {
        out.push(if starts_word { byte.to_ascii_uppercase() } else { byte });
        starts_word = byte == b'-';
    }
}
