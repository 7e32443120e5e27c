//! Why a lookup failed.

use std::io;

use hickory_resolver::proto::op::ResponseCode;

/// Why a lookup failed. The messages follow the host's name and a colon.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The text cannot be a name in DNS, so no server was asked.
    #[error(
        "invalid host name: expected at most 253 letters, digits, - and _, with a dot after at \
         most 63 of them, and no - at the start"
    )]
    InvalidName,
    /// The zone of an IPv6 address is not an interface of this host.
    #[error("this host has no network interface {0:?}")]
    UnknownZone(String),
    /// A server answered NXDOMAIN.
    #[error("the name does not exist (NXDOMAIN)")]
    NoSuchName,
    /// The name exists, but has no record of the wanted type.
    #[error("the name has no record of the requested type")]
    NoRecords,
    /// A server answered SERVFAIL.
    #[error("the DNS server returned SERVFAIL")]
    ServerFailure,
    /// A server answered REFUSED.
    #[error("the DNS server returned REFUSED")]
    Refused,
    /// No server answered.
    #[error("no DNS server responded in time")]
    Timeout,
    /// A socket or a file of this host failed.
    #[error("cannot ask the DNS server: {0}")]
    Io(#[from] io::Error),
    /// The connection to a server has too many open queries.
    #[error("too many queries wait for the DNS server")]
    Busy,
    /// Any other failure.
    #[error("{0}")]
    Other(String),
}

impl Error {
    /// The error for an answer with this code and without records.
    pub(crate) fn of_code(code: ResponseCode) -> Error {
        match code {
            ResponseCode::NoError => Error::NoRecords,
            ResponseCode::NXDomain => Error::NoSuchName,
            ResponseCode::ServFail => Error::ServerFailure,
            ResponseCode::Refused => Error::Refused,
            other => Error::Other(format!("the DNS server returned an error: {other}")),
        }
    }

    /// Whether a server has said that the records do not exist. No other server is then asked.
    pub(crate) fn is_denial(&self) -> bool {
        matches!(self, Error::NoSuchName | Error::NoRecords)
    }
}
