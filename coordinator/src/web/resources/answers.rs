//! Converts the leader's reply to an apply or a delete into an HTTP response.

use axum::Json;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use probity_api::{
    AcceptedChange, ChangedResource, Error, ErrorCode, RefusedChange, ResourceProblem,
};
use probity_proto::v1::ResourceKey;
use probity_resources::Problem;
use probity_rpc::refusal::Refusal;
use probity_rpc::v1::{AppliedChange, ApplyReply, ProblemMessage};
use probity_server::web::unauthenticated;
use tonic::{Code, Status};

use crate::web::errors::error;

pub(super) fn of_reply(reply: ApplyReply, dry_run: bool) -> Response {
    if !reply.problems.is_empty() {
        let problem = |ProblemMessage { file, line, column, path, message, hint, .. }| Problem {
            file,
            line,
            column,
            path,
            message,
            hint,
        };
        return of_problems(reply.problems.into_iter().map(problem).collect());
    }
    let item = |AppliedChange { key, action, generation, diff }| {
        let ResourceKey { kind, namespace, name } = key.unwrap_or_default();
        ChangedResource { kind, namespace, name, action, generation, diff }
    };
    let items = reply.changes.into_iter().map(item).collect();
    let review = serde_json::from_str(&reply.review_json).ok();
    Json(AcceptedChange { items, notes: reply.notes, dry_run, review }).into_response()
}

pub(super) fn of_problems(problems: Vec<Problem>) -> Response {
    let mut message = "nothing was changed".to_owned();
    message.extend(problems.first().map(|first| format!(": {first}")));
    let problem = |Problem { file, line, column, path, message, hint }| ResourceProblem {
        file,
        line,
        column,
        path,
        message,
        hint,
    };
    let error = Error { code: ErrorCode::BadRequest, message };
    let body = RefusedChange { error, problems: problems.into_iter().map(problem).collect() };
    (StatusCode::BAD_REQUEST, Json(body)).into_response()
}

pub(super) fn bad_request(why: impl Into<String>) -> Response {
    error(ErrorCode::BadRequest, why.into())
}

pub(super) fn refusal(status: &Status) -> Response {
    let code = match (Refusal::of(status), status.code()) {
        (Some(Refusal::Unknown), _) => {
            let why = "no response came in time, so the change may have been made: send it again";
            return error(ErrorCode::Unavailable, why.to_owned());
        }
        (Some(Refusal::NoQuorum | Refusal::NotLeader(None)), _) => ErrorCode::NoQuorum,
        (None, Code::Unauthenticated) => return unauthenticated(status.message()),
        (None, Code::InvalidArgument | Code::FailedPrecondition | Code::AlreadyExists) => {
            ErrorCode::BadRequest
        }
        (None, Code::NotFound) => ErrorCode::NotFound,
        (None, Code::PermissionDenied) => ErrorCode::Forbidden,
        _ => ErrorCode::Unavailable,
    };
    error(code, status.message().to_owned())
}
