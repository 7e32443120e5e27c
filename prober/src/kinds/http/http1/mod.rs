//! The HTTP/1.1 client of probes.
//!
//! A monitor must accept every answer that curl or Go's `net/http` accept, and report what is odd
//! about it. hyper has no option for a version such as `HTTP/2.0` in the status line, a sloppy or
//! repeated `Content-Length`, bare line feeds around chunks, or an answer before the request.
//! Where it has one, it does not tell what it has tolerated, so a run could not list the oddity.
//! This client also needs no task of its own: the run reads and writes the connection.
//!
//! The parsers in [`head`] and [`framing`] use no sockets, so they can be fuzzed.

mod framing;
mod head;
mod input;
mod request;

use std::future::poll_fn;
use std::io;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, Waker, ready};
use std::time::Instant;

use bytes::{Buf, Bytes};
use http::{Method, Request, Response, StatusCode, Version};
use probity_resources::oddity::Oddity;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite};

use super::error::io_failure;
use crate::run::body_budget::Reservation;
use crate::run::{Attempt, Failure};
use framing::{Framing, Part};
pub(crate) use framing::{has_option, list_items};
use head::HeadParser;
use input::Input;

/// The size of the first read buffer. Each further one is twice as large, up to the maximum.
const BUFFER_BYTES_MIN: usize = 8 << 10;
const BUFFER_BYTES_MAX: usize = 64 << 10;

/// The fact with the time until the first byte of a head that is invalid or incomplete.
pub(crate) const UNUSABLE_HEAD_AFTER_US: &str = "http.response.first_byte_us";

/// A connection to an HTTP/1 server.
pub(crate) struct Connection<S> {
    stream: S,
    /// The rest of the request. A server may answer before it has read all of it, so the request is
    /// written while the answer is read.
    unsent: bytes::buf::Chain<Bytes, Bytes>,
    writing: Writing,
    input: Input,
    buffer_bytes: usize,
    framing: Framing,
    transfer_codings: Vec<String>,
    /// Whether both sides have agreed on further requests.
    stays_open: bool,
    /// Counts a large head against the memory budget of bodies.
    head_memory: Option<Reservation>,
}

/// How far the request is written.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Writing {
    Unfinished,
    Done,
    Failed,
}

impl<S: AsyncRead + AsyncWrite + Unpin> Connection<S> {
    pub(crate) fn new(stream: S) -> Connection<S> {
        Connection {
            stream,
            unsent: Buf::chain(Bytes::new(), Bytes::new()),
            writing: Writing::Done,
            input: Input::default(),
            buffer_bytes: BUFFER_BYTES_MIN,
            framing: Framing::Length(0),
            transfer_codings: Vec::new(),
            stays_open: true,
            head_memory: None,
        }
    }

    /// Sends a request, and returns the head of the answer. Header names that are in `spellings`
    /// are written as they are there.
    pub(crate) async fn send(
        &mut self,
        attempt: &mut Attempt<'_>,
        request: Request<Bytes>,
        spellings: &[String],
    ) -> Result<Response<()>, Failure> {
        let is_head = request.method() == Method::HEAD;
        let asks_to_close = has_option(request.headers(), b"close");
        let (start, rest) = request::encode(request, spellings);
        (self.unsent, self.writing) = (Buf::chain(start, rest), Writing::Unfinished);
        self.stays_open = false;
        let mut memory = attempt.new_reservation();
        let mut parser = HeadParser::default();
        let sent_at = Instant::now();
        self.receive().await?;
        if !self.input.bytes.is_empty() {
            attempt.fact(UNUSABLE_HEAD_AFTER_US, sent_at.elapsed().as_micros().to_string());
        }
        let head = loop {
            let head = parser.parse(&mut self.input)?;
            memory.release_all();
            memory.reserve(parser.memory_bytes() + self.input.bytes.len())?;
            if let Some(head) = head {
                break head;
            }
            self.receive().await?;
        };
        self.head_memory = Some(memory);
        (self.framing, self.transfer_codings) = Framing::of(&head, is_head, &mut self.input)?;
        attempt.facts.retain(|(name, _)| *name != UNUSABLE_HEAD_AFTER_US);
        // After a doubtful length, bytes of this answer could be taken for the next one.
        self.stays_open = !asks_to_close
            && !has_option(head.headers(), b"close")
            && (head.version() == Version::HTTP_11 || has_option(head.headers(), b"keep-alive"))
            && head.status() != StatusCode::SWITCHING_PROTOCOLS
            && !self.input.oddities.contains(&Oddity::HttpBodyLength);
        self.note_oddities(attempt);
        Ok(head)
    }

    /// How many bytes of the body are still to come, if the head has announced its length.
    pub(super) fn announced_bytes(&self) -> Option<u64> {
        if let Framing::Length(left) = self.framing { Some(left) } else { None }
    }

    /// The codings in `Transfer-Encoding` that compress the body, in the order of their use.
    pub(super) fn transfer_codings(&self) -> &[String] {
        &self.transfer_codings
    }

    /// The next bytes of the body, or `None` at its end.
    pub(super) async fn chunk(
        &mut self,
        attempt: &mut Attempt<'_>,
    ) -> Result<Option<Bytes>, Failure> {
        loop {
            match self.framing.next_part(&mut self.input)? {
                Part::Data(data) => return Ok(Some(data)),
                Part::Incomplete => self.receive().await?,
                Part::End => break,
            }
        }
        if !self.input.bytes.is_empty() {
            self.input.note(Oddity::HttpExtraBytes);
        }
        self.note_oddities(attempt);
        self.head_memory = None;
        Ok(None)
    }

    /// Whether the connection cannot take another request. That is also so if the server has sent
    /// anything since its last answer, such as a 408 before it closes an idle connection.
    pub(super) fn is_closed(&mut self) -> bool {
        let is_idle = self.stays_open
            && self.writing == Writing::Done
            && self.framing == Framing::Length(0)
            && self.input.bytes.is_empty();
        if !is_idle {
            return true;
        }
        // An idle connection keeps no buffer.
        (self.input, self.buffer_bytes) = (Input::default(), BUFFER_BYTES_MIN);
        let mut byte = [0];
        let read = pin!(self.stream.read(&mut byte));
        self.stays_open = read.poll(&mut Context::from_waker(Waker::noop())).is_pending();
        !self.stays_open
    }

    /// Hands over the stream after an upgrade, with the bytes that have followed the head.
    pub(crate) fn into_upgraded(self) -> (S, Vec<u8>) {
        (self.stream, self.input.bytes.into())
    }

    fn note_oddities(&mut self, attempt: &mut Attempt<'_>) {
        for oddity in self.input.oddities.drain(..) {
            attempt.note(oddity);
        }
    }

    /// Waits for more input or for its end, and writes the request meanwhile.
    async fn receive(&mut self) -> Result<(), Failure> {
        let bytes = &mut self.input.bytes;
        if bytes.capacity() - bytes.len() < BUFFER_BYTES_MIN / 4 {
            bytes.reserve(self.buffer_bytes);
            if self.buffer_bytes == BUFFER_BYTES_MAX {
                // A fast server must not keep the other runs of this thread waiting.
                tokio::task::yield_now().await;
            }
            self.buffer_bytes = (self.buffer_bytes * 2).min(BUFFER_BYTES_MAX);
        }
        let read = poll_fn(|cx| {
            if self.writing == Writing::Unfinished
                && let Poll::Ready(written) = self.poll_write_request(cx)
            {
                // After an error, the read still finds the answer, or why there is none.
                self.writing = if written.is_ok() { Writing::Done } else { Writing::Failed };
            }
            pin!(self.stream.read_buf(&mut self.input.bytes)).poll(cx)
        });
        self.input.is_ended = read.await.map_err(|error| io_failure(&error))? == 0;
        Ok(())
    }

    fn poll_write_request(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while self.unsent.has_remaining() {
            match ready!(Pin::new(&mut self.stream).poll_write(cx, self.unsent.chunk()))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                count => self.unsent.advance(count),
            }
        }
        Pin::new(&mut self.stream).poll_flush(cx)
    }
}

/// Entry point for tests/fuzz: parses an answer that arrives at once, and again in small pieces.
/// Both must give the same result. The first byte is the size of the pieces.
#[cfg(feature = "fuzz")]
pub(super) fn fuzz(bytes: &[u8]) {
    let Some((size, answer)) = bytes.split_first() else { return };
    let parse = |piece_bytes: usize| {
        let mut pieces = answer.chunks(piece_bytes);
        let mut receive = |input: &mut Input| {
            assert!(!input.is_ended, "the parser waits for input after its end");
            let piece = pieces.next();
            input.bytes.extend_from_slice(piece.unwrap_or_default());
            input.is_ended = piece.is_none();
        };
        let (mut input, mut parser) = (Input::default(), HeadParser::default());
        let head = loop {
            receive(&mut input);
            if let Some(head) = parser.parse(&mut input).ok()? {
                break head;
            }
        };
        let (mut framing, _) = Framing::of(&head, false, &mut input).ok()?;
        let mut body = Vec::new();
        loop {
            match framing.next_part(&mut input).ok()? {
                Part::Data(data) => body.extend_from_slice(&data),
                Part::Incomplete => receive(&mut input),
                Part::End => break,
            }
        }
        let (head, ()) = head.into_parts();
        Some((head.status, head.version, head.headers, body, input.oddities))
    };
    assert_eq!(parse(usize::MAX), parse(usize::from(*size).max(1)));
}
