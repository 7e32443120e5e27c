//! The errors of proposals and reads, and their conversion to a gRPC status.

use probity_proto::credentials::hide_in_label;
use probity_proto::v1::{RefusalCode, Refused};
use probity_rpc::refusal::Refusal;

/// Why a proposal has no result.
#[derive(Debug, Clone, thiserror::Error)]
pub enum ProposeError {
    /// This member could not complete the request, for example because it is not the leader or has
    /// no quorum. This variant also covers a proposal that got no answer in time, and so might have
    /// been applied.
    #[error(transparent)]
    Refusal(#[from] Refusal),
    /// The command was rejected. Either the state machine refused the command, or one of the
    /// command's fields is invalid or exceeds a limit.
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
            ProposeError::Refused(refused) => {
                // The core names a target by its real key, which can be a URL with a credential.
                let message = hide_in_label(&refused.message).into_owned();
                match refused.code() {
                    RefusalCode::NotFound => tonic::Status::not_found(message),
                    RefusalCode::AlreadyExists => tonic::Status::already_exists(message),
                    RefusalCode::Invalid => tonic::Status::invalid_argument(message),
                    _ => tonic::Status::failed_precondition(message),
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejection_hides_the_credential_in_the_name_of_an_alert() {
        let message = "alert probe:web/http://a.test/?token=hush/down does not fire".to_owned();
        let mut refused = Refused { message, ..Refused::default() };
        refused.set_code(RefusalCode::NotFound);

        let status = tonic::Status::from(ProposeError::Refused(refused));

        assert!(status.message().contains("?token=[secret-"), "{status:?}");
    }
}
