//! Orders receivers by how surely they reach a user. A page may move to a receiver of the same or
//! a higher rank without a loss.

use probity_proto::receiver_kind::Audience;

/// How surely a receiver wakes a person.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Rank {
    Chat,
    Program,
    Pager,
}

impl From<Audience> for Rank {
    fn from(audience: Audience) -> Rank {
        match audience {
            Audience::Readers => Rank::Chat,
            Audience::Webhook => Rank::Program,
            Audience::Pager | Audience::Alertmanager => Rank::Pager,
        }
    }
}
