//! The kinds of resources, and their names in documents, in the read API and on the command line.

use std::fmt;

use crate::v1::Resource;

/// The API version of Probity's own kinds.
pub const API_VERSION: &str = "probity/v1";
/// The API version of OpenSLO documents.
pub const OPENSLO_VERSION: &str = "openslo/v1";

macro_rules! resource_kinds {
    ($(
        $(#[$about:meta])+
        $kind:ident: $version:expr, $name:literal, $singular:literal, $plural:literal, $short:expr;
    )+) => {
        /// A kind of resource.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
        pub enum ResourceKind {$(
            $(#[$about])+
            $kind,
        )+}

        impl ResourceKind {
            /// All kinds, in the order in which messages and documents list them.
            pub const ALL: [ResourceKind; [$($name),+].len()] = [$(ResourceKind::$kind),+];

            /// The `kind` in documents and in stored keys, such as `SLO`.
            pub const fn name(self) -> &'static str {
                match self { $(ResourceKind::$kind => $name,)+ }
            }

            /// The name in lower case, such as `slo`.
            pub const fn singular(self) -> &'static str {
                match self { $(ResourceKind::$kind => $singular,)+ }
            }

            /// The name in the read API, such as `slos`.
            pub const fn plural(self) -> &'static str {
                match self { $(ResourceKind::$kind => $plural,)+ }
            }

            /// The names that the command line accepts besides the singular and the plural.
            pub const fn short_names(self) -> &'static [&'static str] {
                match self { $(ResourceKind::$kind => &$short,)+ }
            }

            /// The `apiVersion` in documents.
            pub const fn api_version(self) -> &'static str {
                match self { $(ResourceKind::$kind => $version,)+ }
            }
        }
    };
}

resource_kinds! {
    /// What to check, how often and from where.
    Probe: API_VERSION, "Probe", "probe", "probes", [];
    /// A service level objective.
    Slo: OPENSLO_VERSION, "SLO", "slo", "slos", [];
    /// Rules for alerts on burn rates.
    BurnRatePolicy:
        API_VERSION, "BurnRatePolicy", "burnratepolicy", "burnratepolicies", ["policy", "policies"];
    /// A destination for notifications.
    Receiver: API_VERSION, "Receiver", "receiver", "receivers", [];
    /// Sends alerts to receivers.
    Route: API_VERSION, "Route", "route", "routes", [];
    /// Planned work.
    Maintenance: API_VERSION, "Maintenance", "maintenance", "maintenances", [];
    /// The description of a game day.
    Scenario: API_VERSION, "Scenario", "scenario", "scenarios", [];
    /// What the public status page shows.
    StatusPage: API_VERSION, "StatusPage", "statuspage", "statuspages", [];
    /// Rules for the game days of a namespace.
    GameDayPolicy: API_VERSION, "GameDayPolicy", "gamedaypolicy", "gamedaypolicies", [];
    /// A group of SLOs.
    Service: OPENSLO_VERSION, "Service", "service", "services", [];
    /// An indicator that several SLOs can share.
    Sli: OPENSLO_VERSION, "SLI", "sli", "slis", [];
    /// A server from which SLOs read metrics.
    DataSource: OPENSLO_VERSION, "DataSource", "datasource", "datasources", [];
    /// An alert rule for SLOs, in the format of OpenSLO.
    AlertPolicy: OPENSLO_VERSION, "AlertPolicy", "alertpolicy", "alertpolicies", [];
    /// When an alert policy fires.
    AlertCondition: OPENSLO_VERSION, "AlertCondition", "alertcondition", "alertconditions", [];
    /// For whom the alerts of an alert policy are meant.
    AlertNotificationTarget:
        OPENSLO_VERSION, "AlertNotificationTarget", "alertnotificationtarget",
        "alertnotificationtargets", [];
}

impl ResourceKind {
    /// The kind with exactly this [`name`](Self::name).
    pub fn from_name(name: &str) -> Option<ResourceKind> {
        Self::ALL.into_iter().find(|kind| kind.name() == name)
    }

    /// The kind that a person means by a singular, a plural or a short name, in any case.
    pub fn from_word(word: &str) -> Option<ResourceKind> {
        Self::ALL.into_iter().find(|kind| {
            let usual = [kind.singular(), kind.plural()];
            usual.iter().chain(kind.short_names()).any(|name| name.eq_ignore_ascii_case(word))
        })
    }
}

impl fmt::Display for ResourceKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

/// Messages store the kind as text, because a later release can add kinds.
impl PartialEq<ResourceKind> for String {
    fn eq(&self, kind: &ResourceKind) -> bool {
        self == kind.name()
    }
}

impl From<ResourceKind> for String {
    fn from(kind: ResourceKind) -> String {
        kind.name().to_owned()
    }
}

impl Resource {
    /// The kind, if this release knows it.
    pub fn resource_kind(&self) -> Option<ResourceKind> {
        ResourceKind::from_name(&self.kind)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_name_belongs_to_one_kind() {
        for kind in ResourceKind::ALL {
            assert_eq!(ResourceKind::from_name(kind.name()), Some(kind));
            assert_eq!(kind.singular(), kind.name().to_lowercase());
            for word in [kind.name(), kind.plural()].iter().chain(kind.short_names()) {
                assert_eq!(ResourceKind::from_word(word), Some(kind), "{word}");
            }
        }
        assert_eq!(ResourceKind::from_name("slo"), None);
    }
}
