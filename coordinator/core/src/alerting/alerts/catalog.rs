//! The table of the alerts that Probity has about itself. `words/problem.rs` has their sentences.
//!
//! To add one, extend `BuiltInAlert` and `row`, and list it in `can_have`, or in `matchable.rs` if
//! it belongs to a probe or a scenario.

use probity_proto::severity::{PAGE, TICKET};
use probity_proto::v1::*;
use probity_proto::zone;

use crate::alerting::AlertSource::{self, Drills, Fleet, Member, Prober, Scenario, Targets};
use crate::alerting::alerts::episodes;
use crate::alerting::alerts::labels::{Labels, has_all};

/// The namespace of alerts about probers. The probers themselves belong to no namespace.
pub(crate) const PROBER_NAMESPACE: &str = "default";
/// The rule of the page that a member sends without a quorum.
pub(crate) const NO_QUORUM_RULE: &str = "no-quorum";
/// The source of an alert about all receivers of a namespace. No receiver can have this name.
pub(crate) const ALL_RECEIVERS: &str = "*";

/// A problem of Probity itself. Each has at most one firing alert in a namespace.
#[derive(Debug, Clone, Copy)]
pub(crate) enum BuiltInAlert<'a> {
    /// A prober is sick: its network is broken, so its outcomes do not count.
    ProberSick { prober: &'a str },
    /// A prober has been silent for some time.
    ProberSilent { prober: &'a str },
    /// A prober keeps losing its connection.
    ProberFlapping { prober: &'a str },
    /// A prober keeps missing runs because it is overloaded.
    ProberOverloaded { prober: &'a str },
    /// Two processes use the name of one prober.
    ProberCopied { prober: &'a str },
    /// The coordinators run on an old copy of their data.
    WentBack { namespace: &'a str },
    /// No working prober runs some checks.
    Blind { namespace: &'a str },
    /// A member has not answered the leader for some time.
    MemberSilent { namespace: &'a str, member: &'a str },
    /// A member has found a problem on its host.
    Warning { namespace: &'a str, member: &'a str, kind: WarningKind, is_urgent: bool },
    /// A new set of discovered targets is held back until a person accepts it.
    TargetsHeld { namespace: &'a str, probe: &'a str },
    /// A way to fail that paged in an earlier drill no longer does.
    DrillRegressed { namespace: &'a str, probe: &'a str },
    /// A scheduled game day did not pass.
    GameDayFailed { namespace: &'a str, scenario: &'a str },
    /// The game days of a schedule keep being skipped.
    GameDaySkipped { namespace: &'a str, scenario: &'a str },
    /// The state of a member differed from that of the others.
    StateDiffers { namespace: &'a str, member: &'a str },
    /// An outage was over before it could be reported.
    PastOutage { namespace: &'a str, probe: &'a str },
    /// Some checks have never worked from a zone, or cannot run there.
    ZoneNotCounted { namespace: &'a str, zone: &'a str, is_urgent: bool },
    /// A receiver has rejected a page, or has not confirmed it in time.
    PageUndelivered { namespace: &'a str, receiver: &'a str, is_urgent: bool },
    /// No route has matched an urgent alert for some time.
    PageUnrouted { namespace: &'a str },
}

/// What identifies a built-in alert, and how urgent it is.
pub(crate) struct Row<'a> {
    pub(crate) namespace: &'a str,
    pub(crate) source: AlertSource<'a>,
    pub(crate) rule: &'static str,
    alert_name: &'static str,
    pub(crate) severity: &'static str,
}

impl<'a> BuiltInAlert<'a> {
    pub(crate) fn row(self) -> Row<'a> {
        let (namespace, source, (rule, alert_name), severity) = match self {
            Self::ProberSick { prober } => {
                (PROBER_NAMESPACE, Prober(prober), ("sick", "ProbityProberSick"), TICKET)
            }
            Self::ProberSilent { prober } => {
                (PROBER_NAMESPACE, Prober(prober), ("silent", "ProbityProberSilent"), TICKET)
            }
            Self::ProberFlapping { prober } => {
                (PROBER_NAMESPACE, Prober(prober), ("flapping", "ProbityProberFlapping"), TICKET)
            }
            Self::ProberOverloaded { prober } => {
                let names = ("overloaded", "ProbityProberOverloaded");
                (PROBER_NAMESPACE, Prober(prober), names, TICKET)
            }
            Self::ProberCopied { prober } => {
                (PROBER_NAMESPACE, Prober(prober), ("copied", "ProbityProberCopied"), TICKET)
            }
            Self::WentBack { namespace } => {
                (namespace, Fleet, ("went-back", "ProbityWentBack"), PAGE)
            }
            Self::Blind { namespace } => (namespace, Fleet, ("blind", "ProbityBlind"), PAGE),
            Self::ZoneNotCounted { namespace, is_urgent, .. } => {
                let names = ("zone-not-counted", "ProbityZoneNotCounted");
                (namespace, Fleet, names, if is_urgent { PAGE } else { TICKET })
            }
            Self::MemberSilent { namespace, member } => {
                (namespace, Member(member), ("silent", "ProbityMemberSilent"), TICKET)
            }
            Self::Warning { namespace, member, kind, is_urgent } => (
                namespace,
                Member(member),
                names_of_warning(kind),
                if is_urgent { PAGE } else { TICKET },
            ),
            Self::StateDiffers { namespace, member } => {
                (namespace, Member(member), ("state-difference", "ProbityStateDiffers"), PAGE)
            }
            Self::TargetsHeld { namespace, probe } => {
                (namespace, Targets(probe), ("held", "ProbityTargetsHeld"), TICKET)
            }
            Self::DrillRegressed { namespace, probe } => {
                (namespace, Drills(probe), ("regressed", "ProbityDrillRegressed"), TICKET)
            }
            Self::GameDayFailed { namespace, scenario } => {
                (namespace, Scenario(scenario), ("failed", "ProbityGameDayFailed"), TICKET)
            }
            Self::GameDaySkipped { namespace, scenario } => {
                (namespace, Scenario(scenario), ("skipped", "ProbityGameDaySkipped"), TICKET)
            }
            Self::PageUndelivered { namespace, receiver, is_urgent } => {
                let names = ("undelivered", "ProbityPageUndelivered");
                (
                    namespace,
                    AlertSource::Receiver(receiver),
                    names,
                    if is_urgent { PAGE } else { TICKET },
                )
            }
            Self::PageUnrouted { namespace } => {
                let names = ("unrouted", "ProbityPageUnrouted");
                (namespace, AlertSource::Receiver(ALL_RECEIVERS), names, TICKET)
            }
            Self::PastOutage { namespace, probe } => {
                let source = AlertSource::Probe { probe, target: "" };
                (namespace, source, ("past-outage", "ProbityPastOutage"), TICKET)
            }
        };
        Row { namespace, source, rule, alert_name, severity }
    }

    /// All labels of the alert, except those of its probe or scenario.
    pub(crate) fn labels(self) -> Labels {
        let Row { namespace, source, rule, alert_name, severity } = self.row();
        let mut pairs = vec![("alertname", alert_name), source.label(), ("rule", rule)];
        if let Self::ZoneNotCounted { zone, .. } = self {
            pairs.push((zone::LABEL, zone::shown(zone)));
        }
        labels(&pairs, namespace, severity)
    }

    /// The record of the alert, before it fires.
    pub(crate) fn record(self) -> AlertRecord {
        let Row { namespace, source, rule, severity, .. } = self.row();
        AlertRecord {
            namespace: namespace.to_owned(),
            slo: source.to_string(),
            source: Some(source.record()),
            rule: rule.to_owned(),
            severity_text: severity.to_owned(),
            ..AlertRecord::default()
        }
    }
}

/// All kinds of warnings that a member can have.
pub fn warning_kinds() -> impl Iterator<Item = WarningKind> {
    (1..).map_while(|number| WarningKind::try_from(number).ok())
}

/// Returns the rule and the alert name of a member's warning.
pub fn names_of_warning(kind: WarningKind) -> (&'static str, &'static str) {
    match kind {
        WarningKind::Unknown => ("warning", "ProbityMemberWarning"),
        WarningKind::IssuerEnds => ("issuer-ends", "ProbityIssuerEnds"),
        WarningKind::RootEnds => ("root-ends", "ProbityRootEnds"),
        WarningKind::CredentialExpires => ("credential-expires", "ProbityCredentialExpires"),
        WarningKind::ProxyWithoutLogin => ("proxy-without-login", "ProbityProxyWithoutLogin"),
        WarningKind::BackupFails => ("backup-fails", "ProbityBackupFails"),
        WarningKind::HeartbeatFails => ("heartbeat-fails", "ProbityHeartbeatFails"),
        WarningKind::FilesRefused => ("files-refused", "ProbityFilesRefused"),
        WarningKind::ClocksDiffer => ("clocks-differ", "ProbityClocksDiffer"),
        WarningKind::DiskSpaceLow => ("disk-space-low", "ProbityDiskSpaceLow"),
        WarningKind::SharedNode => ("shared-node", "ProbitySharedNode"),
        WarningKind::OperatorDown => ("operator-down", "ProbityOperatorDown"),
        WarningKind::AllowFileInvalid => ("allow-file-invalid", "ProbityAllowFileInvalid"),
        WarningKind::StateLost => ("state-lost", "ProbityStateLost"),
        WarningKind::StoreDeleted => ("store-deleted", "ProbityStoreDeleted"),
    }
}

/// The labels of the page about a lost quorum. They are equal on all members.
pub(crate) fn no_quorum_labels(namespace: &str) -> Labels {
    labels(&[("alertname", "ProbityNoQuorum"), ("rule", NO_QUORUM_RULE)], namespace, PAGE)
}

fn labels(pairs: &[(&str, &str)], namespace: &str, severity: &str) -> Labels {
    let mut labels = pairs.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect();
    episodes::add_labels(&mut labels, namespace, severity);
    labels
}

/// The alerts about one member, at the severity that `labels` name.
fn of_member<'a>(namespace: &'a str, labels: &'a Labels) -> impl Iterator<Item = BuiltInAlert<'a>> {
    let member = labels.get("member").map_or("", String::as_str);
    let is_urgent = labels.get("severity").is_some_and(|text| text == PAGE);
    let warnings = warning_kinds().map(move |kind| BuiltInAlert::Warning {
        namespace,
        member,
        kind,
        is_urgent,
    });
    warnings.chain([
        BuiltInAlert::MemberSilent { namespace, member },
        BuiltInAlert::StateDiffers { namespace, member },
    ])
}

/// Whether these are the labels of an alert about a coordinator.
pub(crate) fn is_about_member(labels: &Labels) -> bool {
    let name = labels.get("alertname");
    of_member("", labels).any(|alert| name.is_some_and(|name| name == alert.row().alert_name))
}

/// Whether an alert about a part of Probity can have the `wanted` labels in `namespace`. The names
/// of probers, members and receivers can be any.
pub(crate) fn can_have(namespace: &str, wanted: &Labels) -> bool {
    let prober = wanted.get("prober").map_or("", String::as_str);
    let of_fleet = [
        BuiltInAlert::ProberSick { prober },
        BuiltInAlert::ProberSilent { prober },
        BuiltInAlert::ProberFlapping { prober },
        BuiltInAlert::ProberOverloaded { prober },
        BuiltInAlert::Blind { namespace },
        BuiltInAlert::ProberCopied { prober },
        BuiltInAlert::WentBack { namespace },
        BuiltInAlert::PageUnrouted { namespace },
        BuiltInAlert::ZoneNotCounted {
            namespace,
            zone: wanted.get(zone::LABEL).map_or("", String::as_str),
            is_urgent: wanted.get("severity").is_some_and(|severity| severity == PAGE),
        },
        BuiltInAlert::PageUndelivered {
            namespace,
            receiver: wanted.get("receiver").map_or("", String::as_str),
            is_urgent: wanted.get("severity").is_some_and(|severity| severity == PAGE),
        },
    ];
    let mut all = of_member(namespace, wanted).chain(of_fleet);
    has_all(&no_quorum_labels(namespace), wanted)
        || all.any(|alert| alert.row().namespace == namespace && has_all(&alert.labels(), wanted))
}
