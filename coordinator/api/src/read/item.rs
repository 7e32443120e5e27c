//! An object of any kind. The code that builds lists works with this one type, and a web page gets
//! its own type back through [`Listed`].

use probity_api::*;
use probity_proto::{API_VERSION, ResourceKind};
use serde::Serialize;

use super::kind::Kind;

/// The status of the objects of one kind.
pub trait Listed: Sized {
    /// The list that has such objects.
    const KIND: Kind;

    /// Returns the object if it has this status.
    fn of(item: Item) -> Option<Object<Self>>;
}

macro_rules! items {
    ($($status:ident: $kind:expr,)+) => {
        /// One entry of a list.
        #[derive(Debug, Clone, Serialize)]
        #[serde(untagged)]
        pub enum Item {
            /// A probe, or the next of its checks.
            Probe(ProbePart),
            /// A resource without a status.
            Document(Box<Document>),
            $(
                /// An object with the status of this name.
                $status(Box<Object<$status>>),
            )+
        }

        $(
            impl From<Object<$status>> for Item {
                fn from(object: Object<$status>) -> Item {
                    Item::$status(Box::new(object))
                }
            }

            impl Listed for $status {
                const KIND: Kind = $kind;

                fn of(item: Item) -> Option<Object<$status>> {
                    let Item::$status(object) = item else { return None };
                    Some(*object)
                }
            }
        )+
    };
}

items! {
    Slo: Kind::Resources(ResourceKind::Slo),
    Maintenance: Kind::Resources(ResourceKind::Maintenance),
    Scenario: Kind::Resources(ResourceKind::Scenario),
    Prober: Kind::Probers,
    Member: Kind::Members,
    Alert: Kind::Alerts,
    Episode: Kind::Episodes,
    Incident: Kind::Incidents,
    Drill: Kind::Drills,
    Silence: Kind::Silences,
    Undelivered: Kind::Undelivered,
    GameDay: Kind::GameDays,
    Fault: Kind::Faults,
    Event: Kind::Events,
    Audit: Kind::Audit,
    Annotation: Kind::Annotations,
    Token: Kind::Tokens,
    Revocation: Kind::Revocations,
    SecretGrant: Kind::Grants,
}

impl Listed for Probe {
    const KIND: Kind = Kind::PROBES;

    fn of(item: Item) -> Option<Object<Probe>> {
        let Item::Probe(ProbePart::First(probe)) = item else { return None };
        Some(*probe)
    }
}

/// An object that has only a kind and a name so far.
pub(crate) fn named(kind: &str, namespace: &str, name: &str) -> Document {
    let (namespace, name) = (namespace.to_owned(), name.to_owned());
    Document {
        api_version: API_VERSION.to_owned(),
        kind: kind.to_owned(),
        metadata: Metadata { namespace, name, ..Metadata::default() },
        spec: None,
    }
}
