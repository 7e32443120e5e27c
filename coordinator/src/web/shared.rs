//! The state that the HTTP handlers share.

use std::sync::Arc;

use probity_coordinator_node::Node;
use probity_server::connections::Connections;

use super::sub_path::SubPath;
use super::viewers::Viewers;
use crate::auth::Authorizer;
use crate::grpc::OperatorService;
use crate::secrets::Secrets;

#[derive(Debug, Clone)]
pub(super) struct Shared {
    pub(super) node: Node,
    pub(super) gate: Authorizer,
    pub(super) connections: Arc<Connections>,
    pub(super) operator: OperatorService,
    pub(super) secrets: Secrets,
    pub(super) sub_path: SubPath,
    pub(super) viewers: Arc<Viewers>,
}
