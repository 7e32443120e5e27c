//! Classes and labels of reasons. The set of reasons is [`Reason`] in `schema/report.proto`.

use crate::v1::Reason;

/// How a slot counts. Missed is not bad: rule R10 keeps the two apart.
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
    /// The class, which follows from the range of the reason's number.
    pub fn class(self) -> Class {
        match self as i32 {
            0 => Class::Good,
            1..=99 => Class::Bad,
            _ => Class::Missed,
        }
    }

    /// The label in messages and metrics, such as `connect_refused`.
    pub fn label(self) -> String {
        let name = self.as_str_name();
        name.strip_prefix("REASON_").unwrap_or(name).to_ascii_lowercase()
    }
}

/// Converts a number to its reason. A number that this version does not know becomes a reason of
/// the same class; it never counts as good.
pub fn from_number(number: i32) -> Reason {
    Reason::try_from(number).unwrap_or(match number {
        1..=99 => Reason::ProtocolError,
        _ => Reason::Unsupported,
    })
}
