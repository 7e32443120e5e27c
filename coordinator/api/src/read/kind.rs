//! The kinds of objects that the read API shows.

use probity_core::Record;
use probity_proto::ResourceKind;
use probity_proto::v1::*;

use super::error::{ViewError, not_found};

/// The kinds of objects that a client can read through the API.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// The stored resources of one kind.
    Resources(ResourceKind),
    /// The registered probers.
    Probers,
    /// The coordinators of the cluster.
    Members,
    /// The alerts in their present state.
    Alerts,
    /// The firings of alerts.
    Episodes,
    /// The outages, grouped by their trouble.
    Incidents,
    /// The silences that people have set.
    Silences,
    /// The drills of probes.
    Drills,
    /// Notifications that receivers have not accepted yet.
    Undelivered,
    /// The runs of scenarios.
    GameDays,
    /// The faults of game days.
    Faults,
    /// What happened in the cluster.
    Events,
    /// Who changed what.
    Audit,
    /// Notes about a time, such as a deploy.
    Annotations,
    /// The tokens for access.
    Tokens,
    /// The revoked credentials.
    Revocations,
    /// The secrets that were given to namespaces.
    Grants,
}

impl Kind {
    pub(crate) const PROBES: Kind = Kind::Resources(ResourceKind::Probe);

    pub(crate) fn all() -> impl Iterator<Item = Kind> {
        ResourceKind::ALL.into_iter().map(Kind::Resources).chain([
            Kind::Probers,
            Kind::Members,
            Kind::Alerts,
            Kind::Episodes,
            Kind::Incidents,
            Kind::Silences,
            Kind::Drills,
            Kind::Undelivered,
            Kind::GameDays,
            Kind::Faults,
            Kind::Events,
            Kind::Audit,
            Kind::Annotations,
            Kind::Tokens,
            Kind::Revocations,
            Kind::Grants,
        ])
    }

    /// The URL segment that names this kind, such as `alerts` in `/api/v1/alerts`.
    pub fn word(self) -> &'static str {
        match self {
            Kind::Resources(kind) => kind.plural(),
            Kind::Probers => "probers",
            Kind::Members => "members",
            Kind::Alerts => "alerts",
            Kind::Episodes => "episodes",
            Kind::Incidents => "incidents",
            Kind::Silences => "silences",
            Kind::Drills => "drills",
            Kind::Undelivered => "undelivered",
            Kind::GameDays => "gamedays",
            Kind::Faults => "faults",
            Kind::Events => "events",
            Kind::Audit => "audit",
            Kind::Annotations => "annotations",
            Kind::Tokens => "tokens",
            Kind::Revocations => "revocations",
            Kind::Grants => "grants",
        }
    }

    pub(crate) fn parse(word: &str) -> Result<Kind, ViewError> {
        Kind::all().find(|kind| kind.word() == word).ok_or_else(|| {
            let all: Vec<&str> = Kind::all().map(Kind::word).collect();
            not_found(format!("no kind {word:?} (known: status, {})", all.join(", ")))
        })
    }

    /// The segments of a path that name one object. Empty if the kind can only be listed.
    pub(crate) fn names(self) -> &'static [&'static str] {
        match self {
            Kind::Resources(_) | Kind::Silences | Kind::GameDays => &["namespace", "name"],
            Kind::Drills => &["namespace", "probe"],
            Kind::Incidents => &["namespace", "number"],
            Kind::Alerts => &["namespace", "source", "rule"],
            Kind::Probers | Kind::Members => &["name"],
            Kind::Episodes
            | Kind::Undelivered
            | Kind::Faults
            | Kind::Events
            | Kind::Audit
            | Kind::Annotations
            | Kind::Tokens
            | Kind::Revocations
            | Kind::Grants => &[],
        }
    }

    /// Whether objects of this kind control access to the cluster: tokens and revocations. Only an
    /// admin of the whole cluster may see them.
    pub(crate) fn is_access(self) -> bool {
        matches!(self, Kind::Tokens | Kind::Revocations)
    }

    /// The tables that a list of this kind is read from. `None` if the list also depends on data
    /// that is not in a table: the time, heartbeats, or Raft's status.
    pub(crate) fn tables(self) -> Option<&'static [u32]> {
        match self {
            Kind::Resources(ResourceKind::Slo | ResourceKind::Probe)
            | Kind::Probers
            | Kind::Incidents
            | Kind::Members => None,
            Kind::Resources(ResourceKind::Maintenance) => {
                Some(&[Resource::TABLE, MaintenanceWindowRecord::TABLE])
            }
            Kind::Resources(ResourceKind::Scenario) => {
                Some(&[Resource::TABLE, ScenarioRecord::TABLE])
            }
            Kind::Resources(_) => Some(&[Resource::TABLE]),
            Kind::Alerts => Some(&[
                AlertRecord::TABLE,
                EpisodeRecord::TABLE,
                OutboxRecord::TABLE,
                SilenceRecord::TABLE,
                RouteHoursRecord::TABLE,
            ]),
            Kind::Episodes => Some(&[EpisodeRecord::TABLE, OutboxRecord::TABLE]),
            Kind::Drills => {
                Some(&[DrillRecord::TABLE, DrillScheduleRecord::TABLE, Resource::TABLE])
            }
            Kind::Silences => Some(&[SilenceRecord::TABLE]),
            Kind::Undelivered => Some(&[
                OutboxRecord::TABLE,
                Resource::TABLE,
                EpisodeRecord::TABLE,
                RouteHoursRecord::TABLE,
            ]),
            Kind::GameDays => Some(&[GameDayRecord::TABLE, FaultRecord::TABLE]),
            Kind::Faults => Some(&[FaultRecord::TABLE]),
            Kind::Events => Some(&[EventRecord::TABLE]),
            Kind::Audit => Some(&[AuditRecord::TABLE]),
            Kind::Annotations => Some(&[AnnotationRecord::TABLE]),
            Kind::Tokens => Some(&[TokenRecord::TABLE]),
            Kind::Revocations => Some(&[RevocationRecord::TABLE]),
            Kind::Grants => Some(&[GrantRecord::TABLE]),
        }
    }

    /// Whether a list of this kind begins with the newest item.
    pub(crate) fn is_newest_first(self) -> bool {
        matches!(self, Kind::Episodes | Kind::Incidents | Kind::GameDays | Kind::Annotations)
    }

    /// The word for one object, for error messages.
    pub(crate) fn singular(self) -> &'static str {
        match self {
            Kind::Resources(kind) => kind.singular(),
            _ => self.word().trim_end_matches('s'),
        }
    }
}
