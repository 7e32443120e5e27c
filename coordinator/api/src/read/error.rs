//! The errors of the read API. Both gRPC and HTTP requests use them.

use probity_api::ErrorCode;
use probity_proto::text::shorten;

/// Why a read request has no answer.
#[derive(Debug, Clone)]
pub struct ViewError {
    /// The kind of the error, on which a client can decide.
    pub code: ErrorCode,
    /// The explanation for a person.
    pub message: String,
}

/// Size limit for an error message. A message can quote the request, and must fit into a gRPC
/// header.
const MESSAGE_BYTES_MAX: usize = 1_024;

impl ViewError {
    /// Converts the error to a gRPC status.
    pub fn status(self) -> tonic::Status {
        match self.code {
            ErrorCode::NotFound => tonic::Status::not_found(self.message),
            ErrorCode::Forbidden => tonic::Status::permission_denied(self.message),
            ErrorCode::TooManyReads => tonic::Status::resource_exhausted(self.message),
            ErrorCode::BadRequest => tonic::Status::invalid_argument(self.message),
            ErrorCode::Unauthenticated => tonic::Status::unauthenticated(self.message),
            ErrorCode::NoQuorum | ErrorCode::Unavailable => {
                tonic::Status::unavailable(self.message)
            }
            ErrorCode::Other(_) => tonic::Status::unknown(self.message),
        }
    }
}

fn error(code: ErrorCode, message: impl Into<String>) -> ViewError {
    ViewError { code, message: shorten(&message.into(), MESSAGE_BYTES_MAX) }
}

pub(crate) fn bad_request(message: impl Into<String>) -> ViewError {
    error(ErrorCode::BadRequest, message)
}

pub(crate) fn not_found(message: impl Into<String>) -> ViewError {
    error(ErrorCode::NotFound, message)
}
