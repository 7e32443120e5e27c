//! The error responses of the HTTP server.

use axum::Json;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use probity_api::{Error, ErrorAnswer, ErrorCode};

pub(super) fn status_of(code: &ErrorCode) -> StatusCode {
    match code {
        ErrorCode::BadRequest => StatusCode::BAD_REQUEST,
        ErrorCode::Unauthenticated => StatusCode::UNAUTHORIZED,
        ErrorCode::Forbidden => StatusCode::FORBIDDEN,
        ErrorCode::NotFound => StatusCode::NOT_FOUND,
        ErrorCode::TooManyReads => StatusCode::TOO_MANY_REQUESTS,
        ErrorCode::NoQuorum | ErrorCode::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        ErrorCode::Other(_) => StatusCode::INTERNAL_SERVER_ERROR,
    }
}

pub(super) fn error(code: ErrorCode, message: String) -> Response {
    (status_of(&code), Json(ErrorAnswer { error: Error { code, message } })).into_response()
}
