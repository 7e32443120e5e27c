//! The state that the HTTP handlers share.

use std::sync::Arc;

use axum::http::StatusCode;
use probity_server::connections::Connections;

use super::viewers::Viewers;
use crate::api;
use crate::auth::Authorizer;
use crate::node::Node;
use crate::operator::OperatorService;
use crate::secrets::Secrets;

#[derive(Debug, Clone)]
pub(super) struct Shared {
    pub(super) node: Node,
    pub(super) gate: Authorizer,
    pub(super) connections: Arc<Connections>,
    pub(super) operator: OperatorService,
    pub(super) secrets: Secrets,
    pub(super) viewers: Arc<Viewers>,
}

/// The HTTP status of a refused read.
pub(super) fn status_of(refused: &api::ViewError) -> StatusCode {
    match refused.code {
        "not_found" => StatusCode::NOT_FOUND,
        "forbidden" => StatusCode::FORBIDDEN,
        "too_many_reads" => StatusCode::TOO_MANY_REQUESTS,
        _ => StatusCode::BAD_REQUEST,
    }
}
