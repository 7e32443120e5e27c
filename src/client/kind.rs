//! The kinds of objects that `get`, `describe` and `delete` take, and their names on the command
//! line. The columns of each kind are in `render/tables.rs`.

use probity_proto::ResourceKind;

use crate::outcome::Fail;

/// A kind of object in the read API.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Resource(ResourceKind),
    Prober,
    Member,
    Alert,
    Episode,
    Incident,
    Silence,
    Drill,
    Undelivered,
    GameDay,
    Fault,
    Event,
    Audit,
    Annotation,
    Token,
    Revocation,
    Grant,
}

impl Kind {
    pub(crate) const PROBE: Kind = Kind::Resource(ResourceKind::Probe);
    pub(crate) const SLO: Kind = Kind::Resource(ResourceKind::Slo);
    pub(crate) const MAINTENANCE: Kind = Kind::Resource(ResourceKind::Maintenance);

    /// All kinds, in the order in which help texts and error messages list them.
    pub(crate) fn all() -> impl Iterator<Item = Kind> {
        ResourceKind::ALL.into_iter().map(Kind::Resource).chain([
            Kind::Prober,
            Kind::Member,
            Kind::Alert,
            Kind::Episode,
            Kind::Incident,
            Kind::Silence,
            Kind::Drill,
            Kind::Undelivered,
            Kind::GameDay,
            Kind::Fault,
            Kind::Event,
            Kind::Audit,
            Kind::Annotation,
            Kind::Token,
            Kind::Revocation,
            Kind::Grant,
        ])
    }

    /// The plurals of all kinds, joined by `separator`.
    pub(crate) fn list(separator: &str) -> String {
        Kind::all().map(Kind::plural).collect::<Vec<_>>().join(separator)
    }

    /// The plural, which is also the name in the read API.
    pub(crate) fn plural(self) -> &'static str {
        match self {
            Kind::Resource(kind) => kind.plural(),
            Kind::Prober => "probers",
            Kind::Member => "members",
            Kind::Alert => "alerts",
            Kind::Episode => "episodes",
            Kind::Incident => "incidents",
            Kind::Silence => "silences",
            Kind::Drill => "drills",
            Kind::Undelivered => "undelivered",
            Kind::GameDay => "gamedays",
            Kind::Fault => "faults",
            Kind::Event => "events",
            Kind::Audit => "audit",
            Kind::Annotation => "annotations",
            Kind::Token => "tokens",
            Kind::Revocation => "revocations",
            Kind::Grant => "grants",
        }
    }

    pub(crate) fn singular(self) -> &'static str {
        if let Kind::Resource(kind) = self {
            return kind.singular();
        }
        self.plural().trim_end_matches('s')
    }

    /// Whether a name can mean such an object without its kind. The other kinds have a sequence
    /// number, or the name of another object.
    pub(crate) fn has_own_names(self) -> bool {
        !matches!(
            self,
            Kind::Drill
                | Kind::Undelivered
                | Kind::Event
                | Kind::Audit
                | Kind::Annotation
                | Kind::Revocation
                | Kind::Grant
        )
    }

    /// Whether the read API lacks a path for one such object.
    pub(crate) fn is_only_listed(self) -> bool {
        matches!(self, Kind::Episode | Kind::Fault | Kind::Token)
            || (!self.has_own_names() && self != Kind::Drill)
    }

    /// Whether the paths of such objects name a namespace.
    pub(crate) fn is_namespaced(self) -> bool {
        !matches!(self, Kind::Prober | Kind::Member | Kind::Audit | Kind::Token | Kind::Revocation)
    }

    /// Finds the kind that a word on the command line stands for.
    pub(crate) fn parse(word: &str) -> Result<Kind, Fail> {
        let lower = word.to_ascii_lowercase().replace('-', "");
        if ["check", "checks", "monitor", "monitors"].contains(&lower.as_str()) {
            return Ok(Kind::PROBE);
        }
        let is_meant = |kind: &Kind| match kind {
            Kind::Resource(kind) => ResourceKind::from_word(&lower) == Some(*kind),
            other => [other.plural(), other.singular()].contains(&&*lower),
        };
        Kind::all().find(is_meant).ok_or_else(|| {
            Fail::misuse(format!("unknown kind {word:?} (known: {})", Kind::list(", ")))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kind_is_named_in_the_singular_or_the_plural() {
        for (word, kind) in [
            ("SLO", Some(Kind::SLO)),
            ("policies", Some(Kind::Resource(ResourceKind::BurnRatePolicy))),
            ("probes", Some(Kind::PROBE)),
            ("monitors", Some(Kind::PROBE)),
            ("game-days", Some(Kind::GameDay)),
            ("prober", Some(Kind::Prober)),
            ("GameDays", Some(Kind::GameDay)),
            ("audit", Some(Kind::Audit)),
            ("burnratepolicie", None),
            ("audits", None),
        ] {
            assert_eq!(Kind::parse(word).ok(), kind, "{word}");
        }
    }
}
