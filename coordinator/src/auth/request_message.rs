//! Limits for the message of a request: how long it may take to arrive, and how large it may be.
//!
//! HTTP/2 keep-alive does not notice a client that opens a call and never sends the message,
//! because the client still answers every ping. And tonic reserves memory for the length that a
//! message announces. So without these limits, a client could use up the memory by sending a few
//! bytes on each of hundreds of calls. The limits apply to calls with one message, not to those
//! with a stream of messages.

use std::pin::Pin;
use std::sync::{Arc, LazyLock};
use std::task::{Context, Poll};
use std::time::Duration;

use axum::body::Bytes;
use hyper::body::{Body as HttpBody, Frame, SizeHint};
use probity_rpc::MESSAGE_BYTES_MAX;
use probity_server::keyed_limit::{KeyedLimit, Permit};
use tokio::time::Sleep;
use tonic::Status;
use tonic::body::Body;

/// How long a request's message may take to arrive from a client with a credential. This is enough
/// for 16 MiB over a slow line.
const MESSAGE_TIMEOUT: Duration = Duration::from_secs(120);
/// How long a request's message may take to arrive from a client without a credential. Such a
/// client is enrolling, and sends only a key and a token.
const ENROLMENT_TIMEOUT: Duration = Duration::from_secs(5);
/// The default size limit for the message of a gRPC request, in bytes.
const SMALL_BYTES_MAX: usize = 64 * 1_024;
/// The size limit for the message of a `Delete` request, in bytes. This request can list many
/// resource names.
const NAMES_BYTES_MAX: usize = 2 * 1_024 * 1_024;
/// Maximum number of large messages that this coordinator receives at once, from all clients
/// together. A message is large if its size exceeds [`SMALL_BYTES_MAX`].
const LARGE_MAX: usize = 24;
const LARGE_PER_CALLER_MAX: usize = 8;
static LARGE: LazyLock<Arc<KeyedLimit<String>>> =
    LazyLock::new(|| KeyedLimit::new(LARGE_MAX, LARGE_PER_CALLER_MAX));
/// The size of the prefix that gRPC sends before each message: a flag and the message's length.
const PREFIX_BYTES: usize = 5;

/// Returns the size limit for a request to `method`, in bytes.
///
/// `Apply` has a high limit, because it carries files. Requests between coordinators have a high
/// limit too. For example, one such request can list the errors of a hundred alert receivers.
fn bytes_max(method: &str) -> usize {
    match method {
        "Operator/Apply" => MESSAGE_BYTES_MAX,
        "Operator/Delete" => NAMES_BYTES_MAX,
        _ if method.starts_with("Peer/") => MESSAGE_BYTES_MAX,
        _ => SMALL_BYTES_MAX,
    }
}

/// Calls in which the client sends a stream of messages.
const STREAMING_CALLS: [&str; 3] = ["Fleet/Session", "Peer/Deliver", "Tunnel/Open"];

/// Wraps the body of a gRPC request that carries a single message, not a stream. Reading the body
/// fails if the message is too large or takes too long to arrive.
struct LimitedBody {
    body: Body,
    time_max: Duration,
    /// The timer for the time limit. It starts only when the body first has to wait for data. Most
    /// messages arrive complete and need no timer.
    late: Option<Pin<Box<Sleep>>>,
    size: Size,
}

/// The size limiter for one incoming gRPC message. Each message starts with a prefix that states
/// its length, so an oversized message can be rejected before the rest arrives.
struct Size {
    prefix: Vec<u8>,
    bytes_max: usize,
    caller: String,
    /// The permit to receive one large message. Only a few large messages may arrive at once,
    /// because each reserves memory. `None` for a small message.
    permit: Option<Permit<String>>,
}

impl Size {
    fn new(method: &str, caller: &str) -> Size {
        Size {
            prefix: Vec::with_capacity(PREFIX_BYTES),
            bytes_max: bytes_max(method),
            caller: caller.to_owned(),
            permit: None,
        }
    }

    /// Takes the next bytes of a gRPC message, whose first five bytes state its length. Fails if
    /// the message is too long, or if it is large and too many large messages are already in
    /// progress.
    fn check(&mut self, data: &[u8]) -> Result<(), Status> {
        let missing = PREFIX_BYTES - self.prefix.len();
        if missing == 0 {
            return Ok(());
        }
        self.prefix.extend_from_slice(&data[..missing.min(data.len())]);
        let Ok([_, length @ ..]) = <[u8; PREFIX_BYTES]>::try_from(&self.prefix[..]) else {
            return Ok(());
        };
        let (length, max) = (u32::from_be_bytes(length) as usize, self.bytes_max);
        if length > max {
            let why = format!("the request has {length} bytes (at most {max} for this call)");
            return Err(Status::out_of_range(why));
        }
        if length > SMALL_BYTES_MAX {
            let permit = LARGE.take(self.caller.clone()).map_err(|_| {
                Status::resource_exhausted(format!(
                    "{} has too many large requests in progress at this coordinator; send them one \
                     after the other",
                    self.caller
                ))
            })?;
            self.permit = Some(permit);
        }
        Ok(())
    }
}

/// Limits the size of a gRPC request's message, and the time that the message may take to arrive. A
/// streaming request is returned unchanged.
///
/// The size limit depends on `method`. The time limit is shorter if `caller` is empty, which means
/// that the client has no credential.
pub(crate) fn limited(
    request: http::Request<Body>,
    method: &str,
    caller: &str,
) -> http::Request<Body> {
    if STREAMING_CALLS.contains(&method) {
        return request;
    }
    let time_max = if caller.is_empty() { ENROLMENT_TIMEOUT } else { MESSAGE_TIMEOUT };
    let size = Size::new(method, caller);
    request.map(|body| Body::new(LimitedBody { body, time_max, late: None, size }))
}

impl HttpBody for LimitedBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let frame = Pin::new(&mut self.body).poll_frame(cx);
        if let Poll::Ready(frame) = frame {
            if let Some(Ok(frame)) = &frame
                && let Some(data) = frame.data_ref()
            {
                self.size.check(data)?;
            }
            return Poll::Ready(frame);
        }
        let limit = self.time_max;
        let late = self.late.get_or_insert_with(|| Box::pin(tokio::time::sleep(limit)));
        late.as_mut().poll(cx).map(|()| {
            Some(Err(Status::deadline_exceeded(format!(
                "the request's message did not arrive within {} s",
                limit.as_secs()
            ))))
        })
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the 5-byte gRPC header that announces a message of `length` bytes.
    fn prefix(length: u32) -> Vec<u8> {
        [&[0], &length.to_be_bytes()[..]].concat()
    }

    #[test]
    fn announced_length_is_limited_before_the_message_arrives() {
        for (method, length, code) in [
            ("Operator/Read", 65_536, None),
            ("Operator/Read", 65_537, Some(tonic::Code::OutOfRange)),
            ("Operator/Apply", 16 << 20, None),
            ("Peer/Announce", 500_000, None),
            ("Operator/Apply", (16 << 20) + 1, Some(tonic::Code::OutOfRange)),
        ] {
            let mut size = Size::new(method, method);
            let prefix = prefix(length);
            // The prefix can arrive in parts.
            assert!(size.check(&prefix[..3]).is_ok());
            let refused = size.check(&prefix[3..]).err().map(|status| status.code());
            assert_eq!(refused, code, "{method} {length}");
        }
    }

    #[test]
    fn caller_can_send_only_some_large_messages_at_once() {
        let begin = || {
            let mut size = Size::new("Operator/Delete", "many");
            size.check(&prefix(1 << 20)).map(|()| size)
        };
        let held: Vec<_> = (0..LARGE_PER_CALLER_MAX).map(|_| begin().expect("room")).collect();
        let refused = begin().err().expect("no room").code();
        assert_eq!(refused, tonic::Code::ResourceExhausted);
        drop(held);
        assert!(begin().is_ok());
    }

    #[test]
    fn streaming_calls_are_in_the_table_of_roles() {
        for method in STREAMING_CALLS.into_iter().chain(["Operator/Apply", "Operator/Delete"]) {
            let path = format!("/probity.v1.{method}");
            assert!(probity_rpc::access::rule_of(&path).is_some(), "{method}");
        }
    }

    #[tokio::test]
    async fn call_without_its_message_ends_after_the_limit() {
        struct Never;
        impl HttpBody for Never {
            type Data = Bytes;
            type Error = Status;
            fn poll_frame(
                self: Pin<&mut Self>,
                _: &mut Context<'_>,
            ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
                Poll::Pending
            }
        }
        let mut body = LimitedBody {
            body: Body::new(Never),
            time_max: Duration::from_millis(1),
            late: None,
            size: Size::new("Operator/Read", "test"),
        };
        let frame = std::future::poll_fn(|cx| Pin::new(&mut body).poll_frame(cx)).await;
        let status = frame.expect("an answer").expect_err("an error");
        assert_eq!(status.code(), tonic::Code::DeadlineExceeded, "{status}");
    }
}
