//! Reads the body of an answer, up to a limit. A large body that nothing reads is counted and
//! dropped, so that only its completeness is checked.

use bytes::Bytes;
use http::HeaderMap;
use http_body_util::BodyExt;
use hyper::body::Incoming;
use probity_proto::v1::{HttpCheck, Reason};
use probity_resources::{BODY_BYTES_DEFAULT, BODY_BYTES_MAX, DECOMPRESSED_BYTES_DEFAULT};

use super::error::failure;
#[cfg(feature = "http3")]
use super::http3;
use super::step::{Step, content_length};
use super::{coding, http1};
use crate::net::TcpConnection;
use crate::run::body_budget::Reservation;
use crate::run::{Attempt, Failure};

/// The body of an answer while it is received.
pub(super) enum Received<'c> {
    H1(&'c mut http1::Connection<TcpConnection>),
    H2(Incoming),
    #[cfg(feature = "http3")]
    H3(Box<http3::Body>),
}

impl Received<'_> {
    /// The body length that `Content-Length` announces. The header is ignored if no body follows,
    /// as in the response to a HEAD request.
    fn announced(&self, headers: &HeaderMap) -> Option<u64> {
        match self {
            Received::H1(connection) => connection.announced_bytes(),
            Received::H2(body) if hyper::body::Body::is_end_stream(body) => None,
            Received::H2(_) => content_length(headers),
            #[cfg(feature = "http3")]
            Received::H3(body) => body.announced(),
        }
    }

    /// The next chunk, or `None` at the end. A body that ends too early is a failure.
    pub(super) async fn chunk(
        &mut self,
        attempt: &mut Attempt<'_>,
    ) -> Result<Option<Bytes>, Failure> {
        match self {
            Received::H1(connection) => connection.chunk(attempt).await,
            Received::H2(body) => {
                while let Some(frame) = body.frame().await {
                    if let Ok(data) = frame.map_err(|e| failure(&e))?.into_data() {
                        return Ok(Some(data));
                    }
                }
                // hyper takes a reset with NO_ERROR for the end of the body.
                if !hyper::body::Body::is_end_stream(body) {
                    return Err(Failure::new(
                        Reason::ConnectionReset,
                        "the server cancelled the request (RST_STREAM) before the end of the body",
                    ));
                }
                Ok(None)
            }
            #[cfg(feature = "http3")]
            Received::H3(body) => match body.chunk().await {
                None if body.missing() > 0 => Err(Failure::new(
                    Reason::ConnectionClosed,
                    format!("the body ends {} bytes before its content-length", body.missing()),
                )),
                chunk => chunk.transpose(),
            },
        }
    }
}

/// Returns the decoded body, with the memory that is reserved for it.
///
/// The default limits only protect the prober's memory. So a body that is not read may exceed them,
/// and is then returned empty. Any other limit is the user's choice, and always applies.
pub(super) async fn read(
    attempt: &mut Attempt<'_>,
    check: &HttpCheck,
    step: Option<Step<'_>>,
    headers: &HeaderMap,
    mut body: Received<'_>,
) -> Result<(Bytes, Reservation), Failure> {
    let (is_read, observer) = (step.is_none_or(Step::reads_body), step.and_then(|s| s.observer));
    let kept_max = check.max_body_bytes;
    let max = if is_read || kept_max != BODY_BYTES_DEFAULT { kept_max } else { BODY_BYTES_MAX };
    let too_large =
        || Failure::new(Reason::BodyTooLarge, format!("the body has more than {max} bytes"));
    let announced = body.announced(headers).unwrap_or(0);
    // An observer reports how much of the body has really arrived.
    if announced > max && observer.is_none() {
        return Err(too_large());
    }
    let mut held = attempt.new_reservation();
    let (mut first, mut rest, mut size) = (Bytes::new(), Vec::new(), 0);
    while let Some(data) = body.chunk(attempt).await? {
        if let Some(observer) = observer.filter(|_| size == 0) {
            observer.on_body_start(&data);
        }
        size += data.len() as u64;
        if size > max {
            return Err(too_large());
        }
        // A body that fails later still has this size.
        attempt.fact("http.response.body.size", size.to_string());
        if size.max(announced) > kept_max {
            (first, rest) = (Bytes::new(), Vec::new());
            held.release_all();
            continue;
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
    if size == 0 {
        attempt.fact("http.response.body.size", "0");
    }
    let bytes = if rest.is_empty() { first } else { Bytes::from(rest) };
    let mut codings = if check.compression.is_empty() && !step.is_some_and(Step::reads_text) {
        Vec::new()
    } else {
        coding::of_content(attempt, headers)
    };
    if let Received::H1(connection) = &body {
        codings.extend_from_slice(connection.transfer_codings());
    }
    let max = check.max_decompressed_bytes;
    match coding::decode(attempt, codings, max, bytes, held).await {
        Err(Failure { reason: Reason::DecompressedTooLarge, .. })
            if !is_read && max == DECOMPRESSED_BYTES_DEFAULT =>
        {
            Ok((Bytes::new(), attempt.new_reservation()))
        }
        decoded => decoded.map(|(decoded, held)| (decoded.bytes, held)),
    }
}
