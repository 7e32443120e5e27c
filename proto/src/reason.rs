//! Gives each reason (why a run was bad or missed) a class and a label. The reasons are defined by
//! [`Reason`] in `schema/report.proto`.

use crate::v1::Reason;

/// Whether a slot counts as good, bad or missed. A missed slot does not count as bad (rule R10).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Class {
    /// The run found what the probe expects.
    Good,
    /// The run found that the target fails an expectation.
    Bad,
    /// The slot has no result that shows the target's state, for example because the prober was
    /// off.
    Missed,
}

impl Class {
    /// The label in messages, metrics and traces.
    pub fn label(self) -> &'static str {
        match self {
            Class::Good => "good",
            Class::Bad => "bad",
            Class::Missed => "missed",
        }
    }
}

impl Reason {
    /// The class of this reason, by its number: 0 is good, 1 to 99 are bad, and all others are
    /// missed.
    pub fn class(self) -> Class {
        match self as i32 {
            0 => Class::Good,
            1..=99 => Class::Bad,
            _ => Class::Missed,
        }
    }

    /// Whether the prober's host lacks something that the check needs, such as a secret.
    pub fn is_inability(self) -> bool {
        use Reason::{AddressForbidden, NoPermission, SecretMissing, Unsupported};
        matches!(self, AddressForbidden | NoPermission | SecretMissing | Unsupported)
    }

    /// Whether nothing responded. A refusal or a wrong status has crossed the prober's network.
    pub fn is_no_response(self) -> bool {
        use Reason::{ConnectTimeout, ConnectUnreachable, DnsError, DnsServfail, DnsTimeout};
        matches!(self, ConnectTimeout | ConnectUnreachable | DnsError | DnsServfail | DnsTimeout)
            || matches!(self, Reason::IcmpNoReply | Reason::IcmpUnreachable)
    }

    /// The label in messages and metrics, such as `connect_refused`.
    pub fn label(self) -> String {
        let name = self.as_str_name();
        name.strip_prefix("REASON_").unwrap_or(name).to_ascii_lowercase()
    }
}

/// Returns the reason that has this number. An unknown number never counts as good. If it is
/// between 1 and 99, it becomes `ProtocolError`, which counts as bad. Any other unknown number
/// becomes `Unsupported`, which counts as missed.
pub fn from_number(number: i32) -> Reason {
    Reason::try_from(number).unwrap_or(match number {
        1..=99 => Reason::ProtocolError,
        _ => Reason::Unsupported,
    })
}
