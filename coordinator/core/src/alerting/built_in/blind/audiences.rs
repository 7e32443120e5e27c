//! Finds who must hear that a check is blind: the routes that match `ProbityBlind` itself, and each
//! other receiver that an alert of the check would reach.

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::bugs::{self, Bug};
use probity_proto::severity::{self, PAGE, TICKET};
use probity_proto::v1::*;
use probity_proto::{ResourceKind, key};

use crate::alerting::AlertSource;
use crate::alerting::alerts::definitions;
use crate::alerting::alerts::labels::Labels;
use crate::alerting::built_in::{self, BuiltInAlert};
use crate::alerting::muting::silences;
use crate::alerting::recipients::routes;
use crate::checks::account;
use crate::state::State;
use crate::state::resource_change::{After, Change};
use crate::{maintenance, ranking, slo};

/// The labels that differ between the alerts of one team.
const NOT_INHERITED: [&str; 7] =
    ["alertname", "namespace", "probe", "rule", "severity", "slo", "target"];

/// Those who get one alert for all their blind checks.
#[derive(Debug, Clone, Default)]
pub(super) struct Audience {
    pub(super) namespace: String,
    /// Empty: the receivers of the routes that match the alert.
    pub(super) receiver: String,
    pub(super) severity: String,
    /// An Alertmanager finds the team by itself, so it needs the labels of the check's alerts.
    pub(super) inherited: Labels,
    /// The routes that lead from the check's alerts to this audience.
    pub(super) routes: BTreeSet<String>,
}

impl Audience {
    /// The audience of the routes of `namespace` that match `ProbityBlind`.
    pub(super) fn general(namespace: &str, is_urgent: bool) -> Audience {
        let severity = if is_urgent { PAGE } else { TICKET }.to_owned();
        Audience { namespace: namespace.to_owned(), severity, ..Audience::default() }
    }

    pub(super) fn is_urgent(&self) -> bool {
        severity::is_urgent(&self.severity)
    }

    /// The source in the name of the alert, such as `fleet:to-pager`.
    pub(super) fn source(&self) -> String {
        if self.receiver.is_empty() {
            return AlertSource::Fleet.to_string();
        }
        if self.inherited.is_empty() {
            return format!("fleet:to-{}", self.receiver);
        }
        let pairs = self.inherited.iter().map(|(name, value)| ranking::score(name, value));
        format!("fleet:to-{}:{:x}", self.receiver, pairs.fold(0, u64::wrapping_add))
    }

    /// A ticket has a name of its own, so that it never stands in for a page.
    pub(super) fn rule(&self) -> &'static str {
        if self.is_urgent() { "blind" } else { "blind-ticket" }
    }

    pub(super) fn name(&self) -> String {
        key::joined(&[&self.namespace, &self.source(), self.rule()])
    }

    pub(super) fn labels(&self) -> Labels {
        let mut labels = self.inherited.clone();
        labels.extend(BuiltInAlert::Blind { namespace: &self.namespace }.labels());
        labels.insert("severity".to_owned(), self.severity.clone());
        labels.insert("rule".to_owned(), self.rule().to_owned());
        if !self.receiver.is_empty() {
            labels.insert("receiver".to_owned(), self.receiver.clone());
        }
        labels
    }
}

/// The audiences of one blind check.
#[derive(Default)]
pub(super) struct Found {
    pub(super) audiences: Vec<Audience>,
    /// Whether a silence or a maintenance holds some back.
    pub(super) is_held: bool,
}

pub(super) fn find(
    state: &State,
    check: &CheckRecord,
    blind: &BlindCheckRecord,
    probes: &mut NewProbes,
) -> Found {
    let namespace = check.namespace.as_str();
    let source = AlertSource::Probe { probe: &check.probe, target: &check.target_key };
    // A person cannot repair a registry, and a domain does not lapse in one night.
    let is_ticket = blind.reason() == Reason::RegistrationUnknown
        || is_mistake(blind) && probes.has_never_run(state, check);
    of_alerts(
        state,
        &alert(namespace, source, Labels::new()),
        own_alerts(state, namespace, &check.probe, &check.target_key),
        blind,
        is_ticket,
    )
}

/// The audiences of a probe that may lack targets. They get tickets: its known targets are checked.
pub(super) fn of_discovery(
    state: &State,
    DiscoveryRecord { namespace, probe, .. }: &DiscoveryRecord,
    blind: &BlindCheckRecord,
) -> Found {
    let subject = alert(namespace, AlertSource::Probe { probe, target: "" }, Labels::new());
    of_alerts(state, &subject, own_alerts(state, namespace, probe, ""), blind, true)
}

/// The audiences of an objective whose source gives no data. `is_new`: it never gave any.
pub(super) fn of_slo(
    state: &State,
    slo: &Resource,
    blind: &BlindCheckRecord,
    is_new: bool,
) -> Found {
    let mut alerts = burn_alerts(state, slo);
    if alerts.is_empty() {
        return Found::default();
    }
    // A route can select a group by its labels. Such a route must hear too.
    let mut known = BTreeSet::new();
    let mut has_new_route = |alert: &EpisodeRecord| {
        let matching = routes::matching_now(state, &slo.namespace, &alert.labels).into_iter();
        matching.filter(|(route, _)| known.insert(route.name.clone())).count() > 0
    };
    alerts.iter().for_each(|alert| _ = has_new_route(alert));
    let groups = slo::objectives_of(state, &slo.namespace, &slo.name);
    for (group, _) in groups.filter(|(_, spec)| spec.group.is_some()) {
        alerts.extend(burn_alerts(state, group).into_iter().filter(&mut has_new_route));
    }
    let subject = alert(&slo.namespace, AlertSource::Slo(&slo.name), Labels::new());
    of_alerts(state, &subject, alerts, blind, is_new)
}

/// The audiences of the alerts that `subject` cannot fire.
fn of_alerts(
    state: &State,
    subject: &EpisodeRecord,
    alerts: Vec<EpisodeRecord>,
    blind: &BlindCheckRecord,
    is_ticket: bool,
) -> Found {
    let namespace = subject.namespace.as_str();
    let is_muted = |alert: &EpisodeRecord| {
        maintenance::hold(state, alert).is_some()
            || silences::matching(state, alert).next().is_some()
    };
    let (held, free): (Vec<_>, Vec<_>) = alerts.into_iter().partition(is_muted);
    let is_maintained = maintenance::hold(state, subject).is_some();
    let is_held = is_maintained || !held.is_empty();
    if is_held && free.is_empty() {
        return Found { audiences: Vec::new(), is_held };
    }
    let mut alerts: Vec<Labels> = free.into_iter().map(|alert| alert.labels).collect();
    if is_ticket {
        for labels in &mut alerts {
            labels.insert("severity".to_owned(), TICKET.to_owned());
        }
    }
    alerts.sort_by_key(|labels| rank(&labels["severity"]));
    let is_urgent = alerts.first().is_some_and(|labels| severity::is_urgent(&labels["severity"]))
        || blind.cause() == BlindCause::NoProber && !is_held;
    let paged_in = built_in::namespace_to_page(state, BuiltInAlert::Blind { namespace }, namespace);
    let general = Audience::general(if is_urgent { paged_in } else { namespace }, is_urgent);
    let mut audiences = vec![general];
    if !bugs::is_active(Bug::BlindPageUnrouted) {
        alerts.iter().for_each(|labels| add_receivers(state, namespace, labels, &mut audiences));
    }
    Found { audiences, is_held }
}

/// The highest severity has the lowest rank.
fn rank(severity: &str) -> Option<usize> {
    let level = severity::for_pagerduty(severity);
    ["critical", "error", "warning", "info"].iter().position(|known| *known == level)
}

/// Whether the cause is a mistake that `apply` or `status` names.
fn is_mistake(blind: &BlindCheckRecord) -> bool {
    blind.cause() == BlindCause::Unplaceable || blind.reason().is_inability()
}

/// Remembers during one command which probes are new, because a probe can have many checks.
#[derive(Default)]
pub(crate) struct NewProbes(BTreeMap<(String, String), bool>);

impl NewProbes {
    /// A new target of an old probe is not new: discovery replaces targets with each deployment.
    fn has_never_run(&mut self, state: &State, check: &CheckRecord) -> bool {
        *self.0.entry((check.namespace.clone(), check.probe.clone())).or_insert_with(|| {
            let runs = account::of_probe(state, &check.namespace, &check.probe, state.now());
            runs.good + runs.bad == 0
        })
    }
}

/// Adds the receivers that an alert with these labels would reach. The first of `audiences` is the
/// general one.
fn add_receivers(state: &State, namespace: &str, labels: &Labels, audiences: &mut Vec<Audience>) {
    let matching = |labels: Labels| routes::matching_now(state, namespace, &labels).into_iter();
    let mut notified_anyway = BTreeSet::new();
    if audiences[0].namespace == namespace {
        notified_anyway
            .extend(matching(audiences[0].labels()).flat_map(|(_, route)| &route.receivers));
    }
    for (resource, route) in matching(labels.clone()) {
        for receiver in &route.receivers {
            let mut own = Audience {
                namespace: namespace.to_owned(),
                receiver: receiver.clone(),
                severity: labels["severity"].clone(),
                ..Audience::default()
            };
            let mut is_notified = notified_anyway.contains(receiver);
            if routes::audience(state, namespace, receiver) == Some(routes::Audience::Alertmanager)
            {
                own.inherited = labels.clone();
                own.inherited.retain(|name, _| !NOT_INHERITED.contains(&name.as_str()));
                let is_alike = own.inherited.is_empty() && own.severity == audiences[0].severity;
                is_notified &= is_alike || !own.is_urgent();
            }
            let known = audiences.iter().position(|other| other.source() == own.source());
            let place = if is_notified { 0 } else { known.unwrap_or(audiences.len()) };
            if place == audiences.len() {
                audiences.push(own);
            }
            audiences[place].routes.insert(resource.name.clone());
        }
    }
}

fn alert(namespace: &str, source: AlertSource<'_>, labels: Labels) -> EpisodeRecord {
    let namespace = namespace.to_owned();
    EpisodeRecord { namespace, source: Some(source.record()), labels, ..EpisodeRecord::default() }
}

/// The alerts that the results of a check could fire: those of its probe, and of that probe's SLOs.
pub(crate) fn own_alerts(
    state: &State,
    namespace: &str,
    probe: &str,
    target: &str,
) -> Vec<EpisodeRecord> {
    let after = After { state, change: &Change::default() };
    let mut alerts = Vec::new();
    let resource = after.get(ResourceKind::Probe.name(), namespace, probe);
    for (_, mut labels) in
        resource.iter().flat_map(|probe| definitions::labels_of_rules(&after, probe))
    {
        if !target.is_empty() {
            labels.insert("target".to_owned(), target.to_owned());
        }
        let source = AlertSource::Probe { probe, target };
        crate::alerting::alerts::labels::fill_for_source(state, &mut labels, namespace, source);
        alerts.push(alert(namespace, source, labels));
    }
    for (objective, _) in slo::of_probe(state, namespace, probe) {
        alerts.extend(burn_alerts(state, objective));
    }
    alerts
}

/// The burn alerts of an objective, and those of its composite.
fn burn_alerts(state: &State, objective: &Resource) -> Vec<EpisodeRecord> {
    let namespace = &objective.namespace;
    let after = After { state, change: &Change::default() };
    let whole = slo::find(state, namespace, slo::slo_name(&objective.name));
    let composite = whole.filter(|(_, spec)| !spec.parts.is_empty()).map(|(slo, _)| slo);
    let mut alerts = Vec::new();
    for slo in [objective].into_iter().chain(composite) {
        let rules = definitions::labels_of_rules(&after, slo).into_iter();
        let burning = rules.filter(|(rule, _)| rule != slo::policy::NO_DATA);
        alerts.extend(
            burning.map(|(_, labels)| alert(namespace, AlertSource::Slo(&slo.name), labels)),
        );
    }
    alerts
}
