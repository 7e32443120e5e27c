//! The reasons why a coordinator refuses a gRPC call. A code in the reply's metadata lets clients
//! react without parsing the message.

use tonic::{Code, Status};

const CODE_KEY: &str = "probity-code";
/// The metadata key for the leader's address. It is in refusals, and in replies to forwarded
/// requests.
pub const LEADER_KEY: &str = "probity-leader";
/// The metadata key for the factor by which a wide network lengthens elections, if it is above 1.
pub const STRETCH_KEY: &str = "probity-stretch";
/// A client believes no larger factor.
const STRETCH_MAX: u32 = 10;

/// By which factor a client should wait longer for a leader, according to this answer.
pub(crate) fn stretch_of(status: &Status) -> u32 {
    let text = status.metadata().get(STRETCH_KEY).and_then(|value| value.to_str().ok());
    text.and_then(|text| text.parse().ok()).unwrap_or(1).clamp(1, STRETCH_MAX)
}

/// The reason why a coordinator refused a gRPC call. A client uses the reason to decide what to do
/// next, for example to retry at the leader.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// Only the leader answers this request. Contains the leader's address, if known.
    #[error("this coordinator is not the leader{}", hint(.0))]
    NotLeader(Option<String>),
    /// A majority of the coordinators cannot be reached. Nothing was changed.
    #[error("no quorum: a majority of the coordinators cannot be reached")]
    NoQuorum,
    /// The disk of this coordinator is full, so it cannot write. Another member may be able to.
    #[error(
        "the disk of this coordinator is full: it only serves --stale reads until disk space \
         is freed"
    )]
    DiskFull,
    /// `probity cluster init` was never run on this cluster.
    #[error("the cluster is not initialised: run `probity cluster init`")]
    NotInitialized,
    /// The request may have been applied. A retry with the same request id is safe.
    #[error(
        "the outcome is unknown: the change may have been applied, but no response came in time; a \
         retry with the same request id applies it only once"
    )]
    Unknown,
    /// This coordinator does not belong to a cluster, and cannot join one automatically. The string
    /// explains why, for example that a cluster member already has the same name.
    #[error("{0}")]
    NotAMember(String),
}

fn hint(leader: &Option<String>) -> String {
    match leader {
        Some(address) => format!(" (the leader is {address})"),
        None => {
            " and knows of no leader: there is no quorum now (--stale shows the last known state)"
                .to_owned()
        }
    }
}

impl Refusal {
    /// Converts the refusal into a gRPC status.
    pub fn status(&self) -> Status {
        let (code, word) = match self {
            Refusal::NotLeader(_) => (Code::Unavailable, "not_leader"),
            Refusal::NoQuorum => (Code::Unavailable, "no_quorum"),
            Refusal::DiskFull => (Code::Unavailable, "disk_full"),
            Refusal::NotInitialized => (Code::FailedPrecondition, "not_initialized"),
            Refusal::Unknown => (Code::DeadlineExceeded, "unknown"),
            Refusal::NotAMember(_) => (Code::FailedPrecondition, "stranger"),
        };
        let mut status = Status::new(code, self.to_string());
        status.metadata_mut().insert(CODE_KEY, tonic::metadata::MetadataValue::from_static(word));
        if let Refusal::NotLeader(Some(address)) = self
            && let Ok(value) = address.parse()
        {
            status.metadata_mut().insert(LEADER_KEY, value);
        }
        status
    }

    /// Reads the refusal from a status. `None` for other errors.
    pub fn of(status: &Status) -> Option<Refusal> {
        match status.metadata().get(CODE_KEY)?.to_str().ok()? {
            "not_leader" => {
                let leader = status
                    .metadata()
                    .get(LEADER_KEY)
                    .and_then(|v| v.to_str().ok())
                    .map(str::to_owned);
                Some(Refusal::NotLeader(leader))
            }
            "no_quorum" => Some(Refusal::NoQuorum),
            "disk_full" => Some(Refusal::DiskFull),
            "not_initialized" => Some(Refusal::NotInitialized),
            "unknown" => Some(Refusal::Unknown),
            "stranger" => Some(Refusal::NotAMember(status.message().to_owned())),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusal_is_the_same_after_the_transport() {
        for refusal in [
            Refusal::NotLeader(None),
            Refusal::NotLeader(Some("127.0.0.1:7601".to_owned())),
            Refusal::NoQuorum,
            Refusal::DiskFull,
            Refusal::NotInitialized,
            Refusal::Unknown,
            Refusal::NotAMember("the name \"c3\" is taken".to_owned()),
        ] {
            assert_eq!(Refusal::of(&refusal.status()), Some(refusal));
        }
        assert_eq!(Refusal::of(&Status::internal("other")), None);
    }
}
