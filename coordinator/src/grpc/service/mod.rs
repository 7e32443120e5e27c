//! Defines the data that all handlers of operator requests share. A helper lets a handler reject a
//! change when this coordinator is not the leader.

mod over_http;
pub(crate) mod watch_body;
pub(crate) mod watches;

use probity_coordinator_node::Node;
use probity_proto::v1::MemberRecord;
use probity_rpc::refusal::Refusal;
use tokio_util::sync::CancellationToken;
use tonic::Status;

use crate::auth::forward::Forward;
use crate::config::CoordinatorConfig;
use crate::leader::alert_sources::SourceClients;
use crate::notify::notifier::Notifier;
use crate::parsing::Parsing;
use watches::Watches;

/// Serves operators. Each kind of request has its own file in this directory.
#[derive(Debug, Clone)]
pub(crate) struct OperatorService {
    pub(crate) node: Node,
    pub(crate) config: CoordinatorConfig,
    pub(crate) own: MemberRecord,
    pub(crate) forward: Forward,
    pub(crate) watches: Watches,
    pub(crate) parsing: Parsing,
    pub(crate) notifier: Notifier,
    pub(crate) clients: SourceClients,
    pub(crate) stop: CancellationToken,
}

impl OperatorService {
    /// Returns an error unless this coordinator is the leader, because changes must be validated
    /// against the leader's state. If the leader's address is known, the error includes that
    /// address.
    pub(crate) async fn must_lead_or_hint(&self) -> Result<(), Status> {
        if self.node.leadership.borrow().leading {
            return Ok(());
        }
        let (full, formed, address) = self
            .node
            .query(|state, live| {
                let address = live
                    .status
                    .leader
                    .and_then(|id| state.members.get(&probity_core::number_key(id)))
                    .map(|m| m.address.clone());
                (live.status.disk_full, !live.status.identity.cluster_id.is_empty(), address)
            })
            .await
            .map_err(Status::from)?;
        if full {
            return Err(Refusal::DiskFull.status());
        }
        if !formed {
            return Err(self
                .node
                .membership_error()
                .map_or(Refusal::NotInitialized, Refusal::NotAMember)
                .status());
        }
        let own = self.own.address.clone();
        Err(Refusal::NotLeader(address.filter(|a| *a != own)).status())
    }
}

/// Runs `work` on tokio's blocking thread pool. Use it for slow work that does not need the state.
pub(super) async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Status> {
    probity_coordinator_node::tasks::run_blocking(work)
        .await
        .map_err(|e| Status::internal(e.to_string()))
}
