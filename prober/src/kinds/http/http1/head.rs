//! Parses the status line and the headers of an HTTP/1 answer, line by line. It accepts what curl
//! or Go's `net/http` accept, and notes where that departs from RFC 9112.

use bytes::{Bytes, BytesMut};
use http::header::{CONTENT_LENGTH, TRANSFER_ENCODING};
use http::{HeaderName, HeaderValue, Response, StatusCode, Version};
use probity_proto::v1::Reason;
use probity_resources::oddity::Oddity;

use super::super::error::TCP_HEAD_BYTES_MAX as HEAD_BYTES_MAX;
use super::input::{Input, quote};
use crate::run::Failure;

/// Maximum number of headers. A `HeaderMap` cannot have many more than 24,000 names.
const HEADERS_MAX: usize = 10_000;
/// About how much memory a header needs in a `HeaderMap`, beside its text.
const HEADER_ENTRY_BYTES: usize = 128;

/// A head while it arrives.
#[derive(Debug, Default)]
pub(super) struct HeadParser {
    /// `None` before the status line.
    head: Option<Response<()>>,
    /// The last header, to which a folded line can still add.
    open_header: Option<OpenHeader>,
    bytes: usize,
    headers: usize,
}

#[derive(Debug)]
struct OpenHeader {
    /// `None` if the name is invalid. The header is then dropped.
    name: Option<HeaderName>,
    value: Bytes,
    /// The folded lines, each after one space.
    folded: BytesMut,
}

impl HeadParser {
    /// Parses the lines that have arrived. Returns the head when it is complete. Interim answers,
    /// such as `100 Continue`, are skipped.
    pub(super) fn parse(&mut self, input: &mut Input) -> Result<Option<Response<()>>, Failure> {
        while let Some(line) = input.take_line() {
            self.bytes += line.len() + 2;
            self.check_size(0)?;
            match line.first() {
                _ if self.head.is_none() => self.head = Some(status_line(&line, input)?),
                None | Some(b'\r') => {
                    if !line.is_empty() {
                        input.note(Oddity::HttpHeader);
                    }
                    if let Some(head) = self.finish(input) {
                        return Ok(Some(head));
                    }
                    *self = HeadParser::default();
                }
                Some(_) => self.header_line(&line, input)?,
            }
        }
        self.check_size(input.bytes.len())?;
        // A server of another protocol may never send a line end.
        let start = &input.bytes[..input.bytes.len().min(5)];
        if self.head.is_none() && !start.eq_ignore_ascii_case(&b"HTTP/"[..start.len()]) {
            return Err(invalid_status_line(&input.bytes));
        }
        if !input.is_ended {
            return Ok(None);
        }
        let what = if self.head.is_none() && input.bytes.is_empty() {
            "without a response"
        } else {
            "in the head of its response"
        };
        // Scripts print a status line, and omit the empty line after it.
        if let Some(head) = self.finish(input).filter(|_| input.bytes.is_empty()) {
            input.note(Oddity::HttpUnfinishedHead);
            return Ok(Some(head));
        }
        let message = format!("the server closed the connection {what}");
        Err(Failure::new(Reason::ConnectionClosed, message))
    }

    /// About how much memory the lines so far need.
    pub(super) fn memory_bytes(&self) -> usize {
        self.bytes + self.headers * HEADER_ENTRY_BYTES
    }

    fn check_size(&self, unparsed_bytes: usize) -> Result<(), Failure> {
        if self.bytes + unparsed_bytes <= HEAD_BYTES_MAX && self.headers <= HEADERS_MAX {
            return Ok(());
        }
        Err(Failure::new(
            Reason::HeadersTooLarge,
            format!(
                "the response's head has more than {HEAD_BYTES_MAX} bytes or {HEADERS_MAX} headers"
            ),
        ))
    }

    /// Returns the head, unless it is that of an interim answer.
    fn finish(&mut self, input: &mut Input) -> Option<Response<()>> {
        self.close_header(input);
        self.head.take().filter(|head| {
            !head.status().is_informational() || head.status() == StatusCode::SWITCHING_PROTOCOLS
        })
    }

    fn header_line(&mut self, line: &Bytes, input: &mut Input) -> Result<(), Failure> {
        let invalid = |why: &str| {
            let message = format!("invalid header line {}: {why}", quote(line));
            Failure::new(Reason::ProtocolError, message)
        };
        if memchr::memchr(0, line).is_some() {
            return Err(invalid("it contains a NUL byte"));
        }
        if matches!(line.first(), Some(b' ' | b'\t')) {
            let header =
                self.open_header.as_mut().ok_or_else(|| invalid("it begins with a space"))?;
            header.folded.extend_from_slice(b" ");
            header.folded.extend_from_slice(line.trim_ascii());
            input.note(Oddity::HttpHeader);
            return Ok(());
        }
        self.close_header(input);
        let colon = memchr::memchr(b':', line).ok_or_else(|| invalid("it has no colon"))?;
        let name = HeaderName::from_bytes(&line[..colon]).ok().or_else(|| {
            input.note(Oddity::HttpHeader);
            // Neither curl nor Go take the length of the body from `Content-Length : 2`.
            let name = HeaderName::from_bytes(line[..colon].trim_ascii_end()).ok();
            name.filter(|name| name != CONTENT_LENGTH && name != TRANSFER_ENCODING)
        });
        let value = line.slice_ref(line[colon + 1..].trim_ascii());
        self.open_header = Some(OpenHeader { name, value, folded: BytesMut::new() });
        self.headers += 1;
        Ok(())
    }

    fn close_header(&mut self, input: &mut Input) {
        let (Some(OpenHeader { name: Some(name), mut value, folded }), Some(head)) =
            (self.open_header.take(), &mut self.head)
        else {
            return;
        };
        if !folded.is_empty() {
            value = Bytes::copy_from_slice([&value[..], &folded[..]].concat().trim_ascii());
        }
        let value = HeaderValue::from_maybe_shared(value.clone()).or_else(|_| {
            // Control characters become spaces (RFC 9110, section 5.5).
            input.note(Oddity::HttpHeader);
            let blank = |byte: &u8| if byte.is_ascii_control() { b' ' } else { *byte };
            HeaderValue::from_bytes(value.iter().map(blank).collect::<Vec<u8>>().trim_ascii())
        });
        // Only names that are chosen to collide can fill the map below `HEADERS_MAX`.
        if !value.is_ok_and(|value| head.headers_mut().try_append(name, value).is_ok()) {
            input.note(Oddity::HttpHeader);
        }
    }
}

/// Parses a line such as `HTTP/1.1 200 OK`.
fn status_line(line: &[u8], input: &mut Input) -> Result<Response<()>, Failure> {
    let invalid = || invalid_status_line(line);
    let (protocol, rest) = line.split_at(memchr::memchr(b' ', line).ok_or_else(invalid)?);
    let (name, number) = protocol.split_at_checked(5).ok_or_else(invalid)?;
    let version = match number {
        _ if !name.eq_ignore_ascii_case(b"HTTP/") => return Err(invalid()),
        b"1.0" | [b'0', b'.', b'0'..=b'9'] => Version::HTTP_10,
        // Gateways copy the version of an upstream server into an HTTP/1.1 answer.
        b"2" | [b'1'..=b'9', b'.', b'0'..=b'9'] => Version::HTTP_11,
        _ => return Err(invalid()),
    };
    let (code, reason) = rest.trim_ascii_start().split_at_checked(3).ok_or_else(invalid)?;
    if reason.first().is_some_and(u8::is_ascii_digit) {
        return Err(invalid());
    }
    let is_regular = matches!(protocol, b"HTTP/1.0" | b"HTTP/1.1")
        && rest.len() == 1 + code.len() + reason.len()
        && matches!(reason.first(), None | Some(b' '))
        && !reason.iter().any(|byte| byte.is_ascii_control() && *byte != b'\t');
    let mut head = Response::new(());
    *head.status_mut() = StatusCode::from_bytes(code).map_err(|_| invalid())?;
    *head.version_mut() = version;
    if !is_regular {
        input.note(Oddity::HttpStatusLine);
    }
    Ok(head)
}

fn invalid_status_line(line: &[u8]) -> Failure {
    Failure::new(
        Reason::ProtocolError,
        format!(
            "the response begins with {}, want a status line like HTTP/1.1 200 OK",
            quote(line)
        ),
    )
}
