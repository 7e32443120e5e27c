//! Inspects the gRPC status of a failed call to find out what went wrong with the connection.

use tonic::{Code, ConnectError, Status};

use crate::connect::{self, Untrusted};

/// The innermost cause of a status, for example "Connection refused" instead of "transport error".
pub fn cause(status: &Status) -> String {
    let mut text = status.message().to_owned();
    let mut inner = std::error::Error::source(status);
    while let Some(error) = inner {
        if let Some(untrusted) = error.downcast_ref::<Untrusted>() {
            return untrusted.to_string();
        }
        text = error.to_string();
        inner = error.source();
    }
    if text.contains("close_notify") {
        return "the connection was closed".to_owned();
    }
    connect::explain_alert(&text).map_or(text, str::to_owned)
}

/// Whether one side rejected the other's certificate. A retry would not help then.
pub fn is_certificate_error(status: &Status) -> bool {
    let mut inner = std::error::Error::source(status);
    while let Some(error) = inner {
        if error.is::<Untrusted>() || connect::explain_alert(&error.to_string()).is_some() {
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
