//! The errors of proposals and reads, and their conversion to a gRPC status.

use probity_proto::v1::{RefusalCode, Refused};
use probity_rpc::refusal::Refusal;

/// Why a proposal has no result.
#[derive(Debug, Clone, thiserror::Error)]
pub enum ProposeError {
    /// This member is not the leader, the cluster has no quorum or is not initialised, or the
    /// outcome is unknown.
    #[error(transparent)]
    Refusal(#[from] Refusal),
    /// The command was rejected, by the state machine or because it exceeds a bound.
    #[error("{}", .0.message)]
    Refused(Refused),
    /// The node is stopping.
    #[error("the coordinator is stopping")]
    Stopping,
}

impl From<ProposeError> for tonic::Status {
    fn from(error: ProposeError) -> tonic::Status {
        match error {
            ProposeError::Refusal(refusal) => refusal.status(),
            ProposeError::Stopping => tonic::Status::unavailable("the coordinator is stopping"),
            ProposeError::Refused(refused) => match refused.code() {
                RefusalCode::NotFound => tonic::Status::not_found(refused.message),
                RefusalCode::AlreadyExists => tonic::Status::already_exists(refused.message),
                RefusalCode::Invalid => tonic::Status::invalid_argument(refused.message),
                _ => tonic::Status::failed_precondition(refused.message),
            },
        }
    }
}
