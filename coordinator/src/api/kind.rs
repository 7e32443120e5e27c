//! The kinds of objects that the read API shows.

use probity_core::Record;
use probity_proto::v1::*;

use super::error::{ViewError, not_found};

/// The kinds of objects that a client can read through the API.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Probes,
    /// Resources of one kind, other than probes. The string names that kind as it is written in
    /// YAML, such as `SLO`.
    Resources(&'static str),
    Probers,
    Members,
    Alerts,
    Episodes,
    Silences,
    /// Notifications that receivers have not accepted yet.
    Undelivered,
    GameDays,
    Faults,
    Events,
    Audit,
    Annotations,
    Tokens,
    Revocations,
}

const KINDS: [(&str, Kind); 20] = [
    ("probes", Kind::Probes),
    ("slos", Kind::Resources("SLO")),
    ("burnratepolicies", Kind::Resources("BurnRatePolicy")),
    ("receivers", Kind::Resources("Receiver")),
    ("routes", Kind::Resources("Route")),
    ("scenarios", Kind::Resources("Scenario")),
    ("maintenances", Kind::Resources("Maintenance")),
    ("probers", Kind::Probers),
    ("members", Kind::Members),
    ("alerts", Kind::Alerts),
    ("episodes", Kind::Episodes),
    ("silences", Kind::Silences),
    ("undelivered", Kind::Undelivered),
    ("gamedays", Kind::GameDays),
    ("faults", Kind::Faults),
    ("events", Kind::Events),
    ("audit", Kind::Audit),
    ("annotations", Kind::Annotations),
    ("tokens", Kind::Tokens),
    ("revocations", Kind::Revocations),
];

impl Kind {
    /// Parses the URL segment that names a kind of object, such as `alerts` in `/api/v1/alerts`.
    pub(super) fn parse(word: &str) -> Result<Kind, ViewError> {
        let known = KINDS.iter().find(|(name, _)| *name == word);
        known.map(|(_, kind)| *kind).ok_or_else(|| {
            let all: Vec<&str> = KINDS.iter().map(|(name, _)| *name).collect();
            not_found(format!("no kind {word:?} (known: status, {})", all.join(", ")))
        })
    }

    /// Whether objects of this kind control access to the cluster: tokens and revocations. Only an
    /// admin of the whole cluster may see them.
    pub(super) fn is_access(self) -> bool {
        matches!(self, Kind::Tokens | Kind::Revocations)
    }

    /// The tables that a list of this kind is read from. `None` if the list also depends on data
    /// that is not in a table: the time, heartbeats, or Raft's status.
    pub(super) fn tables(self) -> Option<&'static [u32]> {
        match self {
            Kind::Resources("SLO") | Kind::Probes | Kind::Probers | Kind::Members => None,
            Kind::Resources("Maintenance") => {
                Some(&[Resource::TABLE, MaintenanceWindowRecord::TABLE])
            }
            Kind::Resources(_) => Some(&[Resource::TABLE]),
            Kind::Alerts => Some(&[
                AlertRecord::TABLE,
                EpisodeRecord::TABLE,
                OutboxRecord::TABLE,
                SilenceRecord::TABLE,
            ]),
            Kind::Episodes => Some(&[EpisodeRecord::TABLE, OutboxRecord::TABLE]),
            Kind::Silences => Some(&[SilenceRecord::TABLE]),
            Kind::Undelivered => Some(&[OutboxRecord::TABLE, Resource::TABLE]),
            Kind::GameDays => Some(&[GameDayRecord::TABLE, FaultRecord::TABLE]),
            Kind::Faults => Some(&[FaultRecord::TABLE]),
            Kind::Events => Some(&[EventRecord::TABLE]),
            Kind::Audit => Some(&[AuditRecord::TABLE]),
            Kind::Annotations => Some(&[AnnotationRecord::TABLE]),
            Kind::Tokens => Some(&[TokenRecord::TABLE]),
            Kind::Revocations => Some(&[RevocationRecord::TABLE]),
        }
    }

    /// Whether a list of this kind begins with the newest item.
    pub(super) fn is_newest_first(self) -> bool {
        matches!(self, Kind::Episodes | Kind::GameDays | Kind::Annotations)
    }

    /// The word for one object, for error messages.
    pub(super) fn singular(self) -> &'static str {
        let word = KINDS.iter().find(|(_, kind)| *kind == self).map_or("", |(word, _)| *word);
        match self {
            Kind::Resources("BurnRatePolicy") => "burnratepolicy",
            Kind::Undelivered => "undelivered notification",
            _ => word.trim_end_matches('s'),
        }
    }
}
