//! What the resources say about alerts: their rules, the labels of these, and their probes.
//! None of this depends on results, so routing and forecasts can ask before an alert fires.

use std::collections::BTreeMap;

use probity_proto::check::CheckName;
use probity_proto::v1::alert_evidence::Problem;
use probity_proto::v1::probe_alert::Condition;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use probity_proto::{ResourceKind, key, lower};

use super::episodes;
use super::failure::HasFailure;
use super::labels::{self, Labels};
use crate::alerting::{AlertSource, HasSource};
use crate::slo::{self, policy};
use crate::state::episode_index::Naming;
use crate::state::resource_change::After;
use crate::state::route_index::Trait;
use crate::state::{State, resource_key, slos};

/// The alert rules of a check's probe.
pub(crate) fn rules_of<'a>(state: &'a State, check: &str) -> &'a [ProbeAlert] {
    probe_spec(state, check).map_or(&[], |spec| &spec.alerts)
}

/// The probe of a check.
pub(crate) fn probe_spec<'a>(state: &'a State, check: &str) -> Option<&'a ProbeSpec> {
    let name = CheckName::parse(check)?;
    let key = resource_key(ResourceKind::Probe.name(), name.namespace, name.probe);
    if let Some(Spec::Probe(spec)) = &state.resources.get(&key)?.spec { Some(spec) } else { None }
}

/// Returns the name and the labels of each alert rule of an SLO or a probe. The labels are those
/// that the alerts of all targets share.
pub(crate) fn labels_of_rules(after: &After<'_>, resource: &Resource) -> Vec<(String, Labels)> {
    let Resource { namespace, name, .. } = resource;
    let complete = |rule: &str, severity: &str, mut labels: Labels, probe: Option<&Resource>| {
        episodes::add_labels(&mut labels, namespace, severity);
        labels::add_of_probe(&mut labels, probe);
        (rule.to_owned(), labels)
    };
    if let Some(Spec::Probe(spec)) = &resource.spec {
        let rule = |alert: &ProbeAlert| {
            let labels = probe_labels(name, "", &alert.name, alert.condition.as_ref()?);
            Some(complete(&alert.name, &alert.severity, labels, Some(resource)))
        };
        return spec.alerts.iter().filter_map(rule).collect();
    }
    // The alerts of further objectives differ only in the label `slo`.
    let first = slo::objectives::resolve(resource, &after.lookup(namespace)).into_iter().next();
    let Some(spec) = first.as_ref().and_then(slos::spec_of) else { return Vec::new() };
    let named = after.get(ResourceKind::BurnRatePolicy.name(), namespace, &spec.policy);
    let Some(policy) = policy::in_force(spec, named) else { return Vec::new() };
    let probe = after.get(ResourceKind::Probe.name(), namespace, &spec.probe);
    let probe = probe.or(first.as_ref().filter(|_| spec.probe.is_empty()));
    let no_data = policy.no_data.iter().filter(|rule| rule.missing_ppm > 0);
    let rules = policy.rules.iter().map(|rule| (rule.name.as_str(), rule.severity_text()));
    let rules = rules.chain(no_data.map(|rule| (policy::NO_DATA, rule.severity_text())));
    let rule = |(rule, severity): (&str, &str)| {
        complete(rule, severity, slo_labels(&policy, &spec.service, name, rule), probe)
    };
    rules.map(rule).collect()
}

/// Like [`labels_of_rules`]. If the targets of a probe can take different routes, each rule comes
/// once for each combination of their labels, up to a limit.
pub(crate) fn labels_by_target(after: &After<'_>, resource: &Resource) -> Vec<(String, Labels)> {
    const COMBINATIONS_MAX: usize = 1_000;
    let rules = labels_of_rules(after, resource);
    let Some(Spec::Probe(spec)) = &resource.spec else { return rules };
    let namespace = &resource.namespace;
    let is_routed_by_key = spec.targets.iter().any(|target| !target.key.is_empty())
        && after.routes(namespace, |index| index.with(namespace, Trait::Target)).next().is_some();
    let is_fixed = |value: &String| lower::only_target_label(value).is_none();
    if !is_routed_by_key && resource.labels.values().all(is_fixed) {
        return rules;
    }
    let mut all = std::collections::BTreeSet::new();
    for target in crate::checks::targets(after.state, resource, spec) {
        for (rule, mut labels) in rules.clone() {
            labels::fill(&mut labels, Some(&target.labels));
            labels.extend(is_routed_by_key.then(|| ("target".to_owned(), target.key.clone())));
            all.insert((rule, labels));
        }
        if all.len() >= COMBINATIONS_MAX {
            break;
        }
    }
    all.into_iter().collect()
}

/// Returns the labels that are specific to a probe's alert. Common labels, such as the namespace,
/// are added later.
///
/// Do not add or rename labels. Receivers identify an alert by its labels, so they would see a
/// different alert.
pub(crate) fn probe_labels(
    probe: &str,
    target: &str,
    rule: &str,
    condition: &Condition,
) -> BTreeMap<String, String> {
    let alert_name = match condition {
        Condition::DownForUs(_) => labels::PROBE_DOWN,
        Condition::CertificateExpiresWithinUs(_) | Condition::OverdueRenewal(_) => {
            labels::CERTIFICATE
        }
        Condition::SlowerThan(_) => labels::PROBE_SLOW,
        Condition::WarningForUs(_) => labels::WARNING,
        Condition::Packets(rule) => match rule.measure() {
            PacketMeasure::Loss => labels::PACKET_LOSS,
            PacketMeasure::Jitter => labels::JITTER,
        },
    };
    let mut labels = vec![("alertname", alert_name), ("probe", probe), ("rule", rule)];
    // A probe with one unnamed target has no label for it.
    if !target.is_empty() {
        labels.push(("target", target));
    }
    labels.into_iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
}

/// Returns the labels that are specific to an SLO's alert. Common labels, such as the namespace,
/// are added later.
///
/// Do not add or rename labels. Receivers identify an alert by its labels, so they would see a
/// different alert.
pub fn slo_labels(
    policy: &BurnRatePolicySpec,
    service: &str,
    slo: &str,
    rule: &str,
) -> BTreeMap<String, String> {
    let mut labels = policy.labels.clone();
    labels.extend(policy.rules.iter().filter(|r| r.name == rule).flat_map(|r| r.labels.clone()));
    let alert_name = if rule == policy::NO_DATA { "ProbityNoData" } else { labels::BUDGET_BURN };
    let own = [("alertname", alert_name), ("service", service), ("slo", slo), ("rule", rule)];
    labels.extend(own.map(|(k, v)| (k.to_owned(), v.to_owned())));
    labels::name_group(&mut labels);
    labels
}

/// The name of the probe that an incident is about.
pub fn probe_of<'a>(state: &'a State, episode: &'a EpisodeRecord) -> Option<&'a str> {
    match episode.source() {
        AlertSource::Slo(name) => {
            let probe = match episode.evidence.as_ref().and_then(|e| e.problem.as_ref()) {
                // A past incident keeps its probe when the SLO changes.
                Some(Problem::Burn(burn)) if episode.is_over() => &burn.probe,
                _ => &slo::find(state, &episode.namespace, name)?.1.probe,
            };
            Some(probe.as_str()).filter(|probe| !probe.is_empty())
        }
        AlertSource::Probe { probe, .. } => Some(probe),
        AlertSource::Prober(_)
        | AlertSource::Fleet
        | AlertSource::Member(_)
        | AlertSource::Drills(_)
        | AlertSource::Receiver(_)
        | AlertSource::Scenario(_)
        | AlertSource::Targets(_) => None,
    }
}

/// The episodes for which [`probe_of`] returns this probe. Some can come twice.
pub(crate) fn episodes_of_probe<'a>(
    state: &'a State,
    namespace: &'a str,
    probe: &'a str,
) -> impl Iterator<Item = &'a EpisodeRecord> {
    let ids = state.index.episodes.naming(Naming::Probe, namespace, probe);
    let of_slos = slo::of_probe(state, namespace, probe)
        .flat_map(move |(slo, _)| state.episodes.prefix(&key::prefix(&[namespace, &slo.name])));
    let all = ids.filter_map(move |id| state.episodes.get(id)).chain(of_slos);
    all.filter(move |episode| probe_of(state, episode) == Some(probe))
}

/// The shortest `downFor` of a check.
pub(crate) fn down_for_us(state: &State, check: &str) -> Option<u64> {
    let all = rules_of(state, check).iter().filter_map(|rule| {
        if let Some(Condition::DownForUs(for_us)) = rule.condition { Some(for_us) } else { None }
    });
    all.min()
}
