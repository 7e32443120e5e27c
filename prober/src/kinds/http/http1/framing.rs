//! Finds the end of an HTTP/1 body: by its length, by its chunks, or by the end of the connection
//! (RFC 9112, sections 6 and 7). Where the headers contradict each other, curl's reading counts.

use bytes::Bytes;
use http::header::{CONNECTION, CONTENT_LENGTH, TRANSFER_ENCODING};
use http::{HeaderMap, HeaderName, Response, StatusCode, Version};
use probity_proto::v1::Reason;
use probity_resources::oddity::Oddity;

use super::input::{Input, quote};
use crate::run::Failure;

/// Maximum size of the line before a chunk, and of all trailers together.
const LINE_BYTES_MAX: usize = 64 << 10;
/// The size of a chunk must fit into 64 bits.
const SIZE_DIGITS_MAX: usize = 16;

/// What comes next in a body.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Framing {
    /// This many bytes. `Length(0)` is the end of every body.
    Length(u64),
    UntilClose,
    /// HTTP/1.0 has no chunks, but its head announces them. The first bytes decide. Without chunks,
    /// the body has this length.
    ChunksOr(Option<u64>),
    ChunkSize,
    ChunkData(u64),
    ChunkEnd,
    /// The trailers, of which this many bytes are read.
    Trailers(usize),
}

/// The next part of a body.
#[derive(Debug)]
pub(super) enum Part {
    Data(Bytes),
    /// More input is needed.
    Incomplete,
    End,
}

/// The items of a header that is a list, such as `Connection: keep-alive, Upgrade`.
pub(crate) fn list_items(headers: &HeaderMap, name: HeaderName) -> impl Iterator<Item = &[u8]> {
    let values = headers.get_all(name).into_iter();
    values.flat_map(|value| value.as_bytes().split(|byte| *byte == b',')).map(<[u8]>::trim_ascii)
}

/// Whether the header `Connection` lists an option.
pub(crate) fn has_option(headers: &HeaderMap, option: &[u8]) -> bool {
    list_items(headers, CONNECTION).any(|item| item.eq_ignore_ascii_case(option))
}

impl Framing {
    /// Returns how the body of an answer begins, and its transfer codings that compress it.
    /// `is_head` says whether the request has the method HEAD.
    pub(super) fn of(
        head: &Response<()>,
        is_head: bool,
        input: &mut Input,
    ) -> Result<(Framing, Vec<String>), Failure> {
        let (status, headers) = (head.status(), head.headers());
        if status.is_informational()
            || matches!(status, StatusCode::NO_CONTENT | StatusCode::NOT_MODIFIED)
        {
            if content_length(headers, input).is_err() {
                input.note(Oddity::HttpBodyLength);
            }
            return Ok((Framing::Length(0), Vec::new()));
        }
        let length = content_length(headers, input)?;
        if is_head {
            return Ok((Framing::Length(0), Vec::new()));
        }
        let plain = length.map_or(Framing::UntilClose, Framing::Length);
        let is_old = head.version() == Version::HTTP_10;
        let (mut is_chunked, mut codings) = (false, Vec::new());
        for coding in list_items(headers, TRANSFER_ENCODING) {
            let coding = coding.to_ascii_lowercase();
            if is_old || is_chunked || coding != b"chunked" || length.is_some() {
                input.note(Oddity::HttpBodyLength);
            }
            match coding.as_slice() {
                b"chunked" => is_chunked = true,
                b"" | b"identity" => {}
                _ if is_old => {}
                b"gzip" | b"x-gzip" | b"deflate" | b"br" | b"zstd" => {
                    codings.push(String::from_utf8_lossy(&coding).into_owned());
                }
                other => {
                    return Err(invalid(format!("unknown Transfer-Encoding {}", quote(other))));
                }
            }
        }
        let framing = match (is_chunked, is_old) {
            // Neither bytes nor the end of the connection need to follow, so waiting could hang.
            (true, true) if length == Some(0) && has_option(headers, b"keep-alive") => plain,
            (true, true) => Framing::ChunksOr(length),
            (true, false) => Framing::ChunkSize,
            (false, _) => plain,
        };
        Ok((framing, codings))
    }

    /// Takes the next part of the body from the input.
    pub(super) fn next_part(&mut self, input: &mut Input) -> Result<Part, Failure> {
        loop {
            let next = match *self {
                Framing::Length(0) => return Ok(Part::End),
                Framing::UntilClose if input.bytes.is_empty() && input.is_ended => {
                    return Ok(Part::End);
                }
                Framing::ChunksOr(length) => chunks_or_plain(input, length),
                _ if input.bytes.is_empty() => None,
                Framing::UntilClose => return Ok(Part::Data(input.take(usize::MAX))),
                Framing::Length(left) | Framing::ChunkData(left) => {
                    let data = input.take(usize::try_from(left).unwrap_or(usize::MAX));
                    *self = match (*self, left - data.len() as u64) {
                        (Framing::Length(_), left) => Framing::Length(left),
                        (_, 0) => Framing::ChunkEnd,
                        (_, left) => Framing::ChunkData(left),
                    };
                    return Ok(Part::Data(data));
                }
                Framing::ChunkSize => chunk_size(input)?,
                Framing::ChunkEnd => chunk_end(input)?,
                Framing::Trailers(read) => trailer(input, read)?,
            };
            match next {
                Some(next) => *self = next,
                None if input.is_ended => return Err(self.cut_short()),
                None => return Ok(Part::Incomplete),
            }
        }
    }

    fn cut_short(self) -> Failure {
        let message = if let Framing::Length(left) = self {
            format!("the body ends {left} bytes before its content-length")
        } else {
            "the body ends before its last chunk is complete".to_owned()
        };
        Failure::new(Reason::ConnectionClosed, message)
    }
}

/// Reads `Content-Length`: the digits at the start of the last such header. A number that is too
/// large to be true counts as no length.
fn content_length(headers: &HeaderMap, input: &mut Input) -> Result<Option<u64>, Failure> {
    let mut length = None;
    for (i, value) in headers.get_all(CONTENT_LENGTH).iter().enumerate() {
        let value = value.as_bytes();
        let number = value.strip_prefix(b"+").unwrap_or(value);
        let digits = &number[..number.iter().take_while(|byte| byte.is_ascii_digit()).count()];
        if digits.is_empty() {
            return Err(invalid(format!("invalid Content-Length {}, want a number", quote(value))));
        }
        length = parse_number(digits, 10).filter(|length| i64::try_from(*length).is_ok());
        if i > 0 || digits.len() != value.len() || length.is_none() {
            input.note(Oddity::HttpBodyLength);
        }
    }
    Ok(length)
}

fn parse_number(digits: &[u8], radix: u32) -> Option<u64> {
    u64::from_str_radix(std::str::from_utf8(digits).ok()?, radix).ok()
}

/// Splits off the hexadecimal digits at the start, but at most one more than a size can have.
fn split_size(bytes: &[u8]) -> (&[u8], &[u8]) {
    let digits = bytes.iter().take(SIZE_DIGITS_MAX + 1).take_while(|b| b.is_ascii_hexdigit());
    bytes.split_at(digits.count())
}

fn chunks_or_plain(input: &Input, length: Option<u64>) -> Option<Framing> {
    let plain = length.map_or(Framing::UntilClose, Framing::Length);
    match split_size(&input.bytes) {
        (digits, _) if digits.len() > SIZE_DIGITS_MAX => Some(plain),
        ([_, ..], [b'\r' | b'\n' | b';', ..]) => Some(Framing::ChunkSize),
        (_, []) if !input.is_ended => None,
        _ => Some(plain),
    }
}

fn chunk_size(input: &mut Input) -> Result<Option<Framing>, Failure> {
    let digits = split_size(&input.bytes).0;
    let Some(size) = parse_number(digits, 16).filter(|_| digits.len() <= SIZE_DIGITS_MAX) else {
        let found = quote(&input.bytes);
        return Err(invalid(format!("a chunk begins with {found}, want its size in hexadecimal")));
    };
    let line = input.take_line();
    if line.as_ref().map_or(input.bytes.len(), Bytes::len) > LINE_BYTES_MAX {
        return Err(invalid(format!("the size of a chunk has more than {LINE_BYTES_MAX} bytes")));
    }
    let Some(line) = line else { return Ok(None) };
    let rest = split_size(&line).1;
    if !rest.is_empty() && !rest.trim_ascii_start().starts_with(b";") {
        input.note(Oddity::HttpChunk);
    }
    Ok(Some(if size == 0 { Framing::Trailers(0) } else { Framing::ChunkData(size) }))
}

fn chunk_end(input: &mut Input) -> Result<Option<Framing>, Failure> {
    match input.bytes[..] {
        [b'\r'] => Ok(None),
        [b'\r', b'\n', ..] | [b'\n', ..] => Ok(input.take_line().map(|_| Framing::ChunkSize)),
        _ => Err(invalid("a chunk is longer than its size says".to_owned())),
    }
}

fn trailer(input: &mut Input, read: usize) -> Result<Option<Framing>, Failure> {
    let line = input.take_line();
    let read = read + line.as_ref().map_or(input.bytes.len(), Bytes::len);
    if read > LINE_BYTES_MAX {
        return Err(invalid(format!("the trailers have more than {LINE_BYTES_MAX} bytes")));
    }
    let Some(line) = line else { return Ok(None) };
    match line.first() {
        None => Ok(Some(Framing::Length(0))),
        Some(first) if matches!(first, b' ' | b'\t') || line.contains(&b':') => {
            Ok(Some(Framing::Trailers(read)))
        }
        Some(_) => Err(invalid(format!("invalid trailer {}: it has no colon", quote(&line)))),
    }
}

fn invalid(message: String) -> Failure {
    Failure::new(Reason::ProtocolError, message)
}
