//! The errors of the read API. Both gRPC and HTTP requests use them.

use probity_proto::text::shorten;

/// Why a read request has no answer.
#[derive(Debug, Clone)]
pub(crate) struct ViewError {
    /// `not_found`, `bad_request`, `forbidden` or `too_many_reads`.
    pub code: &'static str,
    /// The explanation for a person.
    pub message: String,
}

/// Size limit for an error message. A message can quote the request, and must fit into a gRPC
/// header.
const MESSAGE_BYTES_MAX: usize = 1_024;

impl ViewError {
    /// Converts the error to a gRPC status.
    pub(crate) fn status(self) -> tonic::Status {
        match self.code {
            "not_found" => tonic::Status::not_found(self.message),
            "forbidden" => tonic::Status::permission_denied(self.message),
            "too_many_reads" => tonic::Status::resource_exhausted(self.message),
            _ => tonic::Status::invalid_argument(self.message),
        }
    }
}

fn error(code: &'static str, message: impl Into<String>) -> ViewError {
    ViewError { code, message: shorten(&message.into(), MESSAGE_BYTES_MAX) }
}

pub(super) fn bad_request(message: impl Into<String>) -> ViewError {
    error("bad_request", message)
}

pub(super) fn not_found(message: impl Into<String>) -> ViewError {
    error("not_found", message)
}
