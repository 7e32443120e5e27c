//! HTTP/3 (RFC 9114) with the h3 crate, over a QUIC connection straight to the target. The probe
//! neither needs nor follows `Alt-Svc`. It does not fall back to TCP either, because the run would
//! then measure another protocol.

use std::sync::Arc;

use ::h3::client::{RequestStream, SendRequest};
use ::h3::error::{Code, ConnectionError, LocalError, StreamError};
use bytes::{Buf, Bytes};
use http::header::CONTENT_LENGTH;
use http::{Method, Request, Response, StatusCode};
use probity_proto::v1::Reason;
use tokio_util::task::AbortOnDropHandle;

use super::error::{Error, HEAD_BYTES_MAX};
use super::quic::{self, ProbeSocket, QuicConnection};
use super::step::content_length;
use crate::run::work::WorkClock;
use crate::run::{Attempt, Failure};

/// How many extra bytes a target may send with each response, to cover QUIC acknowledgements and
/// control frames. These bytes are added to the connection's limit on received data.
const OVERHEAD_BYTES: usize = 1_024;
/// How many empty frames in a row a body may contain. More are treated as a protocol error, as with
/// HTTP/2.
const EMPTY_FRAMES_MAX: usize = 16;
const ENDLESS_HEAD: &str = "the head of the response does not end";
const STUCK_BODY: &str = "the body of the response does not continue";

/// Sends requests over one connection, and closes the connection when dropped.
pub(super) struct Sender {
    requests: SendRequest<h3_quinn::OpenStreams, Bytes>,
    quic: QuicConnection,
}

impl Drop for Sender {
    fn drop(&mut self) {
        self.quic.connection.close(quic::NO_ERROR, b"");
    }
}

/// Opens HTTP/3 on a QUIC connection. The returned task drives the connection.
pub(super) async fn open(
    quic: QuicConnection,
    work: &WorkClock,
) -> Result<(Sender, AbortOnDropHandle<Option<Failure>>), Failure> {
    let mut builder = ::h3::client::builder();
    builder.max_field_section_size(HEAD_BYTES_MAX as u64).send_grease(false);
    let built = builder.build(h3_quinn::Connection::new(quic.connection.clone())).await;
    let (mut driver, requests) = built.map_err(|e| {
        quic.connection.close_reason().map_or_else(
            || Failure::new(Reason::ProtocolError, e.to_string()),
            |why| quic::failure(&why),
        )
    })?;
    let driver = work.spawn(async move {
        drop(driver.wait_idle().await);
        None
    });
    Ok((Sender { requests, quic }, AbortOnDropHandle::new(driver)))
}

impl Sender {
    pub(super) fn closed(&self) -> bool {
        self.quic.connection.close_reason().is_some() || self.quic.line.is_useless()
    }

    /// Sends a request, and returns the answer as soon as its head has arrived.
    pub(super) async fn send(
        &mut self,
        attempt: &mut Attempt<'_>,
        request: Request<Bytes>,
    ) -> Result<Response<Body>, Error> {
        let line = self.quic.line.clone();
        tokio::select! {
            biased;
            answer = self.send_request(attempt, request) => answer,
            line_failure = line.wait_for_failure() => {
                Err(Error::Unanswered(line_failure.failure(Reason::HeadersTooLarge, ENDLESS_HEAD)))
            }
        }
    }

    async fn send_request(
        &mut self,
        attempt: &mut Attempt<'_>,
        request: Request<Bytes>,
    ) -> Result<Response<Body>, Error> {
        let (mut parts, body) = request.into_parts();
        if !body.is_empty() || matches!(parts.method, Method::POST | Method::PUT | Method::PATCH) {
            parts.headers.entry(CONTENT_LENGTH).or_insert(body.len().into());
        }
        let without_body = parts.method == Method::HEAD;
        let connection = self.quic.connection.clone();
        let (to, mut from) = self.send_head(Request::from_parts(parts, ())).await?.split();
        let (parts, ()) = match exchange(attempt, to, &mut from, body).await {
            Ok(answer) => answer.into_parts(),
            // The server rejected the request unprocessed, so it can be sent over another
            // connection (RFC 9114, section 4.1.1).
            Err(StreamError::RemoteTerminate { code: Code::H3_REQUEST_REJECTED, .. }) => {
                return Err(Error::Unsent);
            }
            Err(e) => return Err(Error::Unanswered(head_failure(&connection, &e))),
        };
        self.quic.line.on_useful_bytes(
            parts
                .headers
                .iter()
                .map(|(name, value)| name.as_str().len() + value.len())
                .sum::<usize>()
                + OVERHEAD_BYTES,
        );
        let without_body = without_body
            || matches!(parts.status, StatusCode::NO_CONTENT | StatusCode::NOT_MODIFIED);
        let body = Body {
            from,
            connection,
            line: self.quic.line.clone(),
            remaining: (!without_body).then(|| content_length(&parts.headers)).flatten(),
        };
        Ok(Response::from_parts(parts, body))
    }

    async fn send_head(
        &mut self,
        head: Request<()>,
    ) -> Result<RequestStream<h3_quinn::BidiStream<Bytes>, Bytes>, Error> {
        let connection = &self.quic.connection;
        self.requests.send_request(head).await.map_err(|e| match e {
            StreamError::HeaderTooBig { max_size, .. } => Failure::new(
                Reason::ProtocolError,
                format!("the server accepts at most {max_size} bytes of headers"),
            )
            .into(),
            e => connection_was_gone(connection, &e)
                .unwrap_or_else(|| head_failure(connection, &e).into()),
        })
    }
}

/// Sends the body of a request, and returns the status and headers of the response. Skips
/// informational (1xx) responses.
async fn exchange(
    attempt: &mut Attempt<'_>,
    mut to: RequestStream<h3_quinn::SendStream<Bytes>, Bytes>,
    from: &mut RequestStream<h3_quinn::RecvStream, Bytes>,
    body: Bytes,
) -> Result<Response<()>, StreamError> {
    let early_answer = {
        let sending = async {
            if !body.is_empty() {
                to.send_data(body).await?;
            }
            to.finish().await
        };
        tokio::select! {
            biased;
            // A failure to send is not an error yet. The server may answer without reading the
            // request, and then resets the stream.
            _ = sending => None,
            answer = from.recv_response() => Some(answer),
        }
    };
    attempt.phases.begin("first_byte");
    let mut answer = match early_answer {
        Some(answer) => answer?,
        None => from.recv_response().await?,
    };
    while answer.status().is_informational() {
        answer = from.recv_response().await?;
    }
    Ok(answer)
}

/// The body of an answer while it is received.
pub(super) struct Body {
    from: RequestStream<h3_quinn::RecvStream, Bytes>,
    connection: quinn::Connection,
    line: Arc<ProbeSocket>,
    /// Announced bytes that have not arrived yet.
    remaining: Option<u64>,
}

impl Body {
    /// The next chunk, or `None` at the end.
    pub(super) async fn chunk(&mut self) -> Option<Result<Bytes, Failure>> {
        let data = tokio::select! {
            biased;
            data = next_chunk(&mut self.from) => {
                data.map_err(|e| body_failure(&self.connection, &e))
            }
            cause = self.line.wait_for_failure() => {
                Err(cause.failure(Reason::ProtocolError, STUCK_BODY))
            }
        };
        let data = data.transpose()?;
        Some(data.and_then(|data| self.count_received(data)))
    }

    /// Counts received bytes. A body that is longer than announced is malformed (RFC 9114, section
    /// 4.1.2).
    fn count_received(&mut self, data: Bytes) -> Result<Bytes, Failure> {
        self.line.on_useful_bytes(data.len());
        if let Some(remaining) = &mut self.remaining {
            *remaining = remaining.checked_sub(data.len() as u64).ok_or_else(|| {
                Failure::new(
                    Reason::ProtocolError,
                    "the body has more bytes than its content-length",
                )
            })?;
        }
        Ok(data)
    }

    /// Returns how many more bytes the body needs to reach its `Content-Length`. Returns 0 if the
    /// response has no such header.
    pub(super) fn missing(&self) -> u64 {
        self.remaining.unwrap_or(0)
    }

    pub(super) fn announced(&self) -> Option<u64> {
        self.remaining
    }
}

/// Returns the next chunk of a response body, or `None` at the end of the body. Trailers are read
/// and ignored.
///
/// The `h3` crate returns `None` both at the end and for an empty frame. An empty frame may appear
/// anywhere in a body (RFC 9114, section 7.2.1). So this function believes `None` only after
/// `EMPTY_FRAMES_MAX` reads in a row have returned it.
async fn next_chunk(
    from: &mut RequestStream<h3_quinn::RecvStream, Bytes>,
) -> Result<Option<Bytes>, StreamError> {
    for _ in 0..EMPTY_FRAMES_MAX {
        if let Some(mut data) = from.recv_data().await? {
            return Ok(Some(data.copy_to_bytes(data.remaining())));
        }
    }
    from.recv_trailers().await.map(|_| None)
}

/// Returns `Error::Unsent` if the connection was already closed. That is not a failure of the
/// target: the request is sent over a new connection.
fn connection_was_gone(connection: &quinn::Connection, error: &StreamError) -> Option<Error> {
    let gone = match connection.close_reason() {
        Some(quinn::ConnectionError::ApplicationClosed(close)) => {
            close.error_code == quic::NO_ERROR
        }
        Some(quinn::ConnectionError::Reset | quinn::ConnectionError::TimedOut) => true,
        Some(_) => false,
        None => matches!(error, StreamError::RemoteClosing { .. }),
    };
    gone.then_some(Error::Unsent)
}

/// Whether h3 has refused a frame for its announced size, before the socket could notice a flood.
fn is_flood(error: &StreamError) -> bool {
    let StreamError::ConnectionError { 0: ConnectionError::Local { error, .. }, .. } = error else {
        return false;
    };
    matches!(error, LocalError::Application { code: Code::H3_EXCESSIVE_LOAD, .. })
}

fn flood(reason: Reason, what: &str) -> Failure {
    Failure::new(reason, format!("{what}: the server announced too much data without progress"))
}

fn head_failure(connection: &quinn::Connection, error: &StreamError) -> Failure {
    if is_flood(error) {
        return flood(Reason::HeadersTooLarge, ENDLESS_HEAD);
    }
    failure(connection, error)
}

fn body_failure(connection: &quinn::Connection, error: &StreamError) -> Failure {
    if is_flood(error) {
        return flood(Reason::ProtocolError, STUCK_BODY);
    }
    failure(connection, error)
}

fn failure(connection: &quinn::Connection, error: &StreamError) -> Failure {
    match connection.close_reason() {
        // h3 closed the connection itself; the stream error has the reason.
        None | Some(quinn::ConnectionError::LocallyClosed) => {}
        Some(why) => return quic::failure(&why),
    }
    match error {
        StreamError::HeaderTooBig { .. } => Failure::new(
            Reason::HeadersTooLarge,
            format!("the response's head has more than {HEAD_BYTES_MAX} bytes"),
        ),
        StreamError::RemoteTerminate { code, .. } => {
            Failure::new(Reason::ConnectionReset, format!("the server aborted the request: {code}"))
        }
        StreamError::RemoteClosing { .. } => {
            Failure::new(Reason::ConnectionClosed, "the server is closing the connection")
        }
        e => Failure::new(Reason::ProtocolError, e.to_string()),
    }
}
