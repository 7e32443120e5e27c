//! Tickets: built-in alerts that report a problem in Probity itself, such as a sick prober. They
//! belong to no SLO. All have the severity `ticket`, except the pages about blind checks, about a
//! member's state, and about a certificate in its last week.

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::ResourceKind;
use probity_proto::v1::alert_evidence::Problem;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use probity_proto::{key, severity};

use crate::alerting::labels::has_all;
use crate::alerting::{AlertSource, episodes, routes};
use crate::state::State;
use crate::table::path_key;

/// The namespace of alerts about probers. The probers themselves belong to no namespace.
const PROBER_NAMESPACE: &str = "default";
/// An alert about the whole cluster fires in at most this many namespaces.
pub(crate) const PAGED_NAMESPACES_MAX: usize = 10;
/// The rule of the page that a member sends without a quorum.
pub(crate) const NO_QUORUM_RULE: &str = "no-quorum";

/// A problem in Probity itself that raises a built-in alert, called a ticket. Each problem has at
/// most one firing alert at a time.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Ticket<'a> {
    /// A prober is sick: its network is broken, so its outcomes do not count.
    ProberSick { prober: &'a str },
    /// A prober has been silent for some time.
    ProberSilent { prober: &'a str },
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
    /// The state of a member differed from that of the others.
    StateDiffers { namespace: &'a str, member: &'a str },
}

/// Identifies one of Probity's built-in alerts by its namespace, source, rule and alert name.
struct Identity<'a> {
    namespace: &'a str,
    source: AlertSource<'a>,
    rule: &'static str,
    alert_name: &'static str,
}

impl<'a> Ticket<'a> {
    fn identity(self) -> Identity<'a> {
        match self {
            Ticket::ProberSick { prober } => Identity {
                namespace: PROBER_NAMESPACE,
                source: AlertSource::Prober(prober),
                rule: "sick",
                alert_name: "ProbityProberSick",
            },
            Ticket::ProberSilent { prober } => Identity {
                namespace: PROBER_NAMESPACE,
                source: AlertSource::Prober(prober),
                rule: "silent",
                alert_name: "ProbityProberSilent",
            },
            Ticket::Blind { namespace } => Identity {
                namespace,
                source: AlertSource::Fleet,
                rule: "blind",
                alert_name: "ProbityBlind",
            },
            Ticket::MemberSilent { namespace, member } => Identity {
                namespace,
                source: AlertSource::Member(member),
                rule: "silent",
                alert_name: "ProbityMemberSilent",
            },
            Ticket::Warning { namespace, member, kind, .. } => {
                let (rule, alert_name) = names_of_warning(kind);
                Identity { namespace, source: AlertSource::Member(member), rule, alert_name }
            }
            Ticket::TargetsHeld { namespace, probe } => Identity {
                namespace,
                source: AlertSource::Targets(probe),
                rule: "held",
                alert_name: "ProbityTargetsHeld",
            },
            Ticket::DrillRegressed { namespace, probe } => Identity {
                namespace,
                source: AlertSource::Drills(probe),
                rule: "regressed",
                alert_name: "ProbityDrillRegressed",
            },
            Ticket::GameDayFailed { namespace, scenario } => Identity {
                namespace,
                source: AlertSource::Scenario(scenario),
                rule: "failed",
                alert_name: "ProbityGameDayFailed",
            },
            Ticket::StateDiffers { namespace, member } => Identity {
                namespace,
                source: AlertSource::Member(member),
                rule: "state-difference",
                alert_name: "ProbityStateDiffers",
            },
        }
    }

    fn severity(self) -> &'static str {
        match self {
            Ticket::Warning { is_urgent: true, .. } => severity::PAGE,
            Ticket::Warning { is_urgent: false, .. }
            | Ticket::ProberSick { .. }
            | Ticket::ProberSilent { .. }
            | Ticket::MemberSilent { .. }
            | Ticket::DrillRegressed { .. }
            | Ticket::GameDayFailed { .. }
            | Ticket::TargetsHeld { .. } => severity::TICKET,
            Ticket::Blind { .. } | Ticket::StateDiffers { .. } => severity::PAGE,
        }
    }
}

/// All kinds of warnings that this build raises.
pub fn warning_kinds() -> impl Iterator<Item = WarningKind> {
    (1..).map_while(|number| WarningKind::try_from(number).ok())
}

/// Returns the rule and the alert name of a member's warning.
pub fn names_of_warning(kind: WarningKind) -> (&'static str, &'static str) {
    match kind {
        WarningKind::Unknown => ("warning", "ProbityMemberWarning"),
        WarningKind::IssuerEnds => ("issuer-ends", "ProbityIssuerEnds"),
        WarningKind::RootEnds => ("root-ends", "ProbityRootEnds"),
        WarningKind::BackupFails => ("backup-fails", "ProbityBackupFails"),
        WarningKind::HeartbeatFails => ("heartbeat-fails", "ProbityHeartbeatFails"),
        WarningKind::FilesRefused => ("files-refused", "ProbityFilesRefused"),
        WarningKind::ClocksDiffer => ("clocks-differ", "ProbityClocksDiffer"),
        WarningKind::StateLost => ("state-lost", "ProbityStateLost"),
    }
}

/// The labels of the page about a lost quorum. They are equal on all members.
pub(crate) fn no_quorum_labels(namespace: &str) -> BTreeMap<String, String> {
    let mut labels = labels([("alertname", "ProbityNoQuorum"), ("rule", NO_QUORUM_RULE)]);
    episodes::add_labels(&mut labels, namespace, severity::PAGE);
    labels
}

/// Whether a route of any namespace would match the alert.
pub(crate) fn is_routed(state: &State, ticket: Ticket<'_>) -> bool {
    !routed_namespaces(state, ticket, &key::prefix(&[ResourceKind::Route.name()])).is_empty()
}

/// Returns the namespace and the labels of a sample alert about a prober. The caller uses the
/// sample to check whether such alerts would reach a receiver. The sample stands for any prober, so
/// it has no `prober` label.
pub(crate) fn example_about_probers() -> (&'static str, BTreeMap<String, String>) {
    let Identity { namespace, rule, alert_name, .. } =
        Ticket::ProberSilent { prober: "" }.identity();
    (namespace, labels([("alertname", alert_name), ("rule", rule)]))
}

/// Whether a built-in alert can have the `wanted` labels in `namespace`. The names of probers and
/// members can be any. The alert about held targets counts among the alerts of its probe.
pub(crate) fn can_have(namespace: &str, wanted: &BTreeMap<String, String>) -> bool {
    let name = |label: &str| wanted.get(label).map_or("", String::as_str);
    let (prober, member) = (name("prober"), name("member"));
    let all = [
        Ticket::ProberSick { prober },
        Ticket::ProberSilent { prober },
        Ticket::Blind { namespace },
        Ticket::MemberSilent { namespace, member },
        Ticket::StateDiffers { namespace, member },
    ];
    let is_urgent = name("severity") == severity::PAGE;
    let warnings =
        warning_kinds().map(|kind| Ticket::Warning { namespace, member, kind, is_urgent });
    if has_all(&no_quorum_labels(namespace), wanted) {
        return true;
    }
    all.into_iter().chain(warnings).any(|ticket| {
        ticket.identity().namespace == namespace && has_all(&labels_of(ticket), wanted)
    })
}

/// All labels of a built-in alert, except those of a probe.
pub(crate) fn labels_of(ticket: Ticket<'_>) -> BTreeMap<String, String> {
    let Identity { namespace, source, rule, alert_name } = ticket.identity();
    let mut labels = labels([("alertname", alert_name), source.label(), ("rule", rule)]);
    episodes::add_labels(&mut labels, namespace, ticket.severity());
    labels
}

/// Returns the namespaces in which an alert about the whole cluster fires. That is `default`,
/// unless only routes of other namespaces match the alert: then it fires there, so that a person is
/// paged.
pub(crate) fn namespaces_to_page(state: &State, ticket: Ticket<'_>) -> Vec<String> {
    let routed = routed_namespaces(state, ticket, &key::prefix(&[ResourceKind::Route.name()]));
    if routed.is_empty() || routed.contains(PROBER_NAMESPACE) {
        return vec![PROBER_NAMESPACE.to_owned()];
    }
    routed.into_iter().take(PAGED_NAMESPACES_MAX).map(str::to_owned).collect()
}

/// Returns the namespace in which an alert about `namespace` fires. That is `namespace` itself,
/// unless only a route of `default` matches the alert.
pub(crate) fn namespace_to_page<'a>(
    state: &State,
    ticket: Ticket<'_>,
    namespace: &'a str,
) -> &'a str {
    let is_routed = |namespace: &&str| {
        let routes = key::prefix(&[ResourceKind::Route.name(), namespace]);
        !routed_namespaces(state, ticket, &routes).is_empty()
    };
    [namespace, PROBER_NAMESPACE].into_iter().find(is_routed).unwrap_or(namespace)
}

/// Returns the namespaces in which a route would match the alert. Examines the routes whose keys
/// begin with `prefix`.
fn routed_namespaces<'s>(state: &'s State, ticket: Ticket<'_>, prefix: &str) -> BTreeSet<&'s str> {
    let Identity { source, rule, alert_name, .. } = ticket.identity();
    let mut routed = BTreeSet::new();
    for resource in state.resources.prefix(prefix) {
        let mut labels = labels([("alertname", alert_name), source.label(), ("rule", rule)]);
        episodes::add_labels(&mut labels, &resource.namespace, ticket.severity());
        if let Some(Spec::Route(route)) = &resource.spec
            && routes::matches(route, &labels)
        {
            routed.insert(resource.namespace.as_str());
        }
    }
    routed
}

fn labels<const N: usize>(pairs: [(&str, &str); N]) -> BTreeMap<String, String> {
    pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).into()
}

/// Fires the built-in alert for the problem in `ticket`, unless that alert is already firing. As
/// with any alert, its labels decide which receivers are notified.
pub(crate) fn open(state: &mut State, ticket: Ticket<'_>, problem: Problem) {
    let Identity { namespace, source, rule, alert_name } = ticket.identity();
    let slo = source.to_string();
    if state.alerts.get(&path_key([namespace, &slo, rule])).is_some() {
        return;
    }
    let mut alert = AlertRecord {
        namespace: namespace.to_owned(),
        slo,
        source: Some(source.record()),
        rule: rule.to_owned(),
        severity_text: ticket.severity().to_owned(),
        state: AlertState::Firing as i32,
        since_us: state.now(),
        ..AlertRecord::default()
    };
    let labels = labels([("alertname", alert_name), source.label(), ("rule", rule)]);
    alert.episode = episodes::open(state, &alert, labels, BTreeMap::new(), problem.into());
    state.alerts.put(alert);
}

/// Resolves the built-in alert for the problem in `ticket`. Does nothing if that alert is not
/// firing.
pub(crate) fn resolve(state: &mut State, ticket: Ticket<'_>) {
    let Identity { namespace, source, rule, .. } = ticket.identity();
    let key = path_key([namespace, &source.to_string(), rule]);
    if let Some(alert) = state.alerts.remove(&key) {
        episodes::resolve(state, &alert.episode);
    }
}
