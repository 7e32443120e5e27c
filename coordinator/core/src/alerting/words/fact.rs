//! One line in the description of an alert.

use std::fmt;

/// What a line of a description tells. A description has its lines in this order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum FactKind {
    /// A description that a policy or an older release wrote. It can have several lines.
    Text,
    /// The cause that a second look has found.
    Finding,
    /// When the problem began.
    Since,
    /// That the runs are good again, or missing.
    Now,
    /// The extent of the problem, and its consequence.
    HowBad,
    /// The probers that see the problem.
    SeenFrom,
    /// The address of a failing target.
    Target,
    /// Why the runs fail.
    Why,
    /// What a command or a journey has said beyond its message.
    Output,
    /// A game day or a maintenance.
    Meanwhile,
    /// An announced change, such as a deploy.
    Changed,
    /// That the alert has fired before.
    Again,
}

impl FactKind {
    /// The words in front of such a line. Empty for [`FactKind::Text`].
    pub fn label(self) -> &'static str {
        match self {
            FactKind::Text => "",
            FactKind::Finding => "Finding",
            FactKind::Since => "Since",
            FactKind::Now => "Now",
            FactKind::HowBad => "Impact",
            FactKind::SeenFrom => "Seen from",
            FactKind::Target => "Target",
            FactKind::Why => "Why",
            FactKind::Output => "Output",
            FactKind::Meanwhile => "Meanwhile",
            FactKind::Changed => "Changed",
            FactKind::Again => "Again",
        }
    }

    pub(super) fn with(self, text: String) -> Fact {
        Fact { kind: self, text }
    }
}

/// One line of a description.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fact {
    /// What the line tells.
    pub kind: FactKind,
    /// The line without its label.
    pub text: String,
}

impl fmt::Display for Fact {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.kind.label() {
            "" => f.write_str(&self.text),
            label => write!(f, "{label}: {}", self.text),
        }
    }
}
