//! Inspects the gRPC status of a failed call to find out what went wrong with the connection.

use std::io::{self, ErrorKind};

use tonic::{Code, ConnectError, Status};

use crate::connect::Untrusted;

/// The innermost cause of a status, for example "Connection refused" instead of "transport error".
pub fn cause(status: &Status) -> String {
    let mut text = status.message().to_owned();
    let mut inner = std::error::Error::source(status);
    while let Some(error) = inner {
        if let Some(untrusted) = error.downcast_ref::<Untrusted>() {
            return untrusted.to_string();
        }
        // rustls reports this for a connection that ends without its `close_notify`.
        if error.downcast_ref::<io::Error>().is_some_and(|e| e.kind() == ErrorKind::UnexpectedEof) {
            return "the connection was closed".to_owned();
        }
        text = error.to_string();
        inner = error.source();
    }
    text
}

/// Whether one side rejected the other's certificate. A retry would not help then.
pub fn is_certificate_error(status: &Status) -> bool {
    let mut inner = std::error::Error::source(status);
    while let Some(error) = inner {
        if error.is::<Untrusted>() {
            return true;
        }
        inner = error.source();
    }
    false
}

/// Whether `status` was caused by a local error, such as a broken connection. A status that the
/// server sent has no `source()`, so the result is then false.
pub(crate) fn has_cause(status: &Status) -> bool {
    std::error::Error::source(status).is_some()
}

/// Whether the connection broke during a call. The outcome is unknown then, and a retry with the
/// same request id is safe.
pub fn connection_broke(status: &Status) -> bool {
    let mut inner = std::error::Error::source(status);
    let call_failed = inner.is_some()
        && matches!(
            status.code(),
            Code::Unknown | Code::Internal | Code::Cancelled | Code::Unavailable
        );
    while let Some(error) = inner {
        // The connection was never made, so nothing was sent.
        if error.is::<ConnectError>() {
            return false;
        }
        inner = error.source();
    }
    call_failed
}
