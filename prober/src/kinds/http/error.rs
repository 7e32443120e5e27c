//! Why an HTTP exchange failed.

use probity_proto::v1::Reason;

use crate::run::Failure;
use crate::run::failure::io_reason;

/// Maximum size of a response's head.
pub(in super::super) const HEAD_BYTES_MAX: usize = 64 * 1024;

/// The reason why there is no response.
pub(super) enum Error {
    /// The connection was closed before the request was sent.
    Unsent,
    /// The request was sent, but no response head arrived.
    Unanswered(Failure),
    /// Any failure that is neither `Unsent` nor `Unanswered`.
    Failed(Failure),
}

impl From<Failure> for Error {
    fn from(failure: Failure) -> Error {
        Error::Failed(failure)
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Failure {
        match error {
            Error::Unsent => Failure::new(
                Reason::ConnectionClosed,
                "the server closed the connection before the request was sent",
            ),
            Error::Unanswered(failure) | Error::Failed(failure) => failure,
        }
    }
}

/// Converts an HTTP/2 error to a failure if the server ended the exchange on purpose. A GOAWAY
/// frame gives the reason `ConnectionClosed`, and an RST_STREAM frame gives `ConnectionReset` (RFC
/// 9113, sections 6.8 and 6.4). Returns `None` for all other errors.
fn ended_by_server(error: &h2::Error) -> Option<Failure> {
    let code = error.reason().filter(|_| error.is_remote())?;
    if error.is_go_away() {
        return Some(Failure::new(
            Reason::ConnectionClosed,
            format!("the server closed the connection (GOAWAY): {code}"),
        ));
    }
    error.is_reset().then(|| {
        Failure::new(
            Reason::ConnectionReset,
            format!("the server cancelled the request (RST_STREAM): {code}"),
        )
    })
}

/// Converts a hyper error to a failure. The underlying cause of the error determines the reason.
pub(in super::super) fn failure(error: &hyper::Error) -> Failure {
    let mut cause: Option<&(dyn std::error::Error + 'static)> = Some(error);
    let mut text = error.to_string();
    while let Some(e) = cause {
        if let Some(io) = e.downcast_ref::<std::io::Error>() {
            // A server that wants a client certificate reports that only after the handshake (TLS
            // 1.3).
            if crate::tls::is_tls_error(io) {
                return Failure::new(Reason::TlsHandshake, io.to_string());
            }
            return Failure::new(io_reason(io, Reason::ProtocolError), io.to_string());
        }
        if let Some(ended) = e.downcast_ref::<h2::Error>().and_then(ended_by_server) {
            return ended;
        }
        text = e.to_string();
        cause = e.source();
    }
    if error.is_parse_too_large() {
        return Failure::new(
            Reason::HeadersTooLarge,
            format!("the answer's head has more than {HEAD_BYTES_MAX} bytes or 100 headers"),
        );
    }
    let closed = error.is_incomplete_message() || error.is_closed() || error.is_canceled();
    Failure::new(if closed { Reason::ConnectionClosed } else { Reason::ProtocolError }, text)
}
