//! Why an HTTP exchange failed.

use probity_proto::v1::Reason;

use crate::failure::io_reason;
use crate::run::Failure;

/// Maximum size of a response's head in HTTP/1 and HTTP/2. curl stops at 300 KiB.
pub(super) const TCP_HEAD_BYTES_MAX: usize = 512 << 10;
/// Maximum size of a response's head in HTTP/3 and gRPC.
pub(in super::super) const HEAD_BYTES_MAX: usize = 64 * 1024;

/// The reason why there is no response.
pub(super) enum Error {
    /// The connection was closed before the request was sent.
    Unsent,
    /// The request was sent, but no response head arrived.
    Unanswered(Failure),
    /// An HTTP/2 server has refused the request with `HTTP_1_1_REQUIRED`.
    Http1Required(Failure),
    /// An HTTP/2 server has said that it has not processed the request (RFC 9113, section 8.7).
    Unprocessed(Failure),
    /// Any other failure.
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
            Error::Unanswered(failure)
            | Error::Http1Required(failure)
            | Error::Unprocessed(failure)
            | Error::Failed(failure) => failure,
        }
    }
}

impl From<hyper::Error> for Error {
    /// Converts the error of an HTTP/2 request that got no response.
    fn from(error: hyper::Error) -> Error {
        let cause = std::error::Error::source(&error).and_then(|e| e.downcast_ref::<h2::Error>());
        let code = cause.filter(|cause| cause.is_remote()).and_then(h2::Error::reason);
        match code {
            Some(h2::Reason::HTTP_1_1_REQUIRED) => Error::Http1Required(failure(&error)),
            Some(h2::Reason::REFUSED_STREAM) => Error::Unprocessed(failure(&error)),
            // An orderly GOAWAY ends only the requests after the last one that the server took.
            Some(h2::Reason::NO_ERROR) if cause.is_some_and(h2::Error::is_go_away) => {
                Error::Unprocessed(failure(&error))
            }
            _ if error.is_canceled() => Error::Unsent,
            _ => Error::Unanswered(failure(&error)),
        }
    }
}

/// Converts the error of a read or a write to a failure.
pub(super) fn io_failure(io: &std::io::Error) -> Failure {
    // A server that wants a client certificate reports that only after the handshake (TLS 1.3).
    if crate::tls::is_tls_error(io) {
        return Failure::new(Reason::TlsHandshake, io.to_string());
    }
    Failure::new(io_reason(io, Reason::ProtocolError), io.to_string())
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
            return io_failure(io);
        }
        if let Some(io) = e.downcast_ref::<h2::Error>().and_then(h2::Error::get_io) {
            // That is how the crate `h2` reports the end of the connection to an open stream.
            if io.kind() == std::io::ErrorKind::BrokenPipe {
                let message = "the server closed the connection before the end of the response";
                return Failure::new(Reason::ConnectionClosed, message);
            }
            return io_failure(io);
        }
        if let Some(ended) = e.downcast_ref::<h2::Error>().and_then(ended_by_server) {
            return ended;
        }
        text = e.to_string();
        cause = e.source();
    }
    let closed = error.is_incomplete_message() || error.is_closed() || error.is_canceled();
    Failure::new(if closed { Reason::ConnectionClosed } else { Reason::ProtocolError }, text)
}
