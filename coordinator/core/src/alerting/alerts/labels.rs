//! The labels of alerts, by which routes and silences select them.

use std::collections::BTreeMap;

use probity_proto::check::CheckName;
use probity_proto::v1::Resource;
use probity_proto::{ResourceKind, lower};

use crate::alerting::AlertSource;
use crate::slo;
use crate::state::{State, resource_key};

/// The names and values of an alert's labels.
pub(crate) type Labels = BTreeMap<String, String>;

/// The `alertname` of a target that is down.
pub(crate) const PROBE_DOWN: &str = "ProbityProbeDown";
/// The `alertname` of a target that is slow.
pub(crate) const PROBE_SLOW: &str = "ProbityProbeSlow";
pub(crate) const CERTIFICATE: &str = "ProbityCertificateExpires";
pub(crate) const WARNING: &str = "ProbityProbeWarning";
pub(crate) const PACKET_LOSS: &str = "ProbityPacketLoss";
pub(crate) const JITTER: &str = "ProbityJitter";
/// The `alertname` of an error budget that is spent too fast.
pub(crate) const BUDGET_BURN: &str = "ProbityErrorBudgetBurn";

/// Labels that name the source of an alert. A probe cannot set them even on an alert that lacks
/// them: its alerts would then match the silences of another source.
const SOURCES: [&str; 5] = ["probe", "target", "slo", "prober", "member"];

/// The label with the name of the game day. It gives a rehearsal its own identity in Alertmanager,
/// and its own group in a route.
pub(crate) const GAME_DAY: &str = "game_day";

/// The label that tells the groups of an SLO apart.
pub(crate) const GROUP: &str = "slo_group";

/// Splits a group's name in the label `slo`, so that the routes and silences of an SLO also match
/// the alerts of its groups.
pub(crate) fn name_group(labels: &mut Labels) {
    if let Some((whole, own)) = labels.get("slo").and_then(|name| slo::split_group(name)) {
        let split = [("slo", whole), (GROUP, own)].map(|(k, v)| (k.to_owned(), v.to_owned()));
        labels.extend(split);
    }
}

/// Adds the labels of a group whose names are taken, under the names that Prometheus would give.
fn add_exported(labels: &mut Labels, of_group: &Labels) {
    for (name, value) in of_group {
        if !value.is_empty() && labels.get(name) != Some(value) {
            labels.entry(format!("exported_{name}")).or_insert_with(|| value.clone());
        }
    }
}

/// Whether `labels` contains each `wanted` label with the same value.
pub(crate) fn has_all(labels: &Labels, wanted: &Labels) -> bool {
    wanted.iter().all(|(key, value)| labels.get(key) == Some(value))
}

/// Adds the labels of a probe to those of its alert, which win. An episode keeps the labels that it
/// fired with, so a change of the probe never gives a firing alert another identity.
pub(crate) fn add_of_probe(labels: &mut Labels, probe: Option<&Resource>) {
    if let Some(probe) = probe {
        inherit_labels(labels, probe);
    }
}

/// Adds the labels of a probe or an SLO to those of its alert, which win.
pub fn inherit_labels(labels: &mut Labels, from: &Resource) {
    for (name, value) in from.labels.iter().filter(|(name, _)| !SOURCES.contains(&name.as_str())) {
        labels.entry(name.clone()).or_insert_with(|| value.clone());
    }
}

/// Like [`add_of_probe`], for the stored probe behind an alert.
pub(crate) fn add_of_source(
    state: &State,
    labels: &mut Labels,
    namespace: &str,
    source: AlertSource<'_>,
) {
    let name = match source {
        AlertSource::Slo(name) => match slo::find(state, namespace, name) {
            // An SLO without a probe passes on its own labels.
            Some((slo, spec)) if spec.probe.is_empty() => {
                add_of_probe(labels, Some(slo));
                if let Some(group) = &spec.group {
                    add_exported(labels, &group.labels);
                }
                return;
            }
            found => found.map(|(_, spec)| spec.probe.as_str()),
        },
        AlertSource::Probe { probe, .. }
        | AlertSource::Targets(probe)
        | AlertSource::Drills(probe) => Some(probe),
        AlertSource::Scenario(name) => {
            let key = resource_key(ResourceKind::Scenario.name(), namespace, name);
            return add_of_probe(labels, state.resources.get(&key));
        }
        AlertSource::Prober(_)
        | AlertSource::Fleet
        | AlertSource::Member(_)
        | AlertSource::Receiver(_) => None,
    };
    let key = name.map(|name| resource_key(ResourceKind::Probe.name(), namespace, name));
    add_of_probe(labels, key.and_then(|key| state.resources.get(&key)));
    fill_for_source(state, labels, namespace, source);
}

/// Fills the labels that stand for one of the target. An alert without that one lacks them.
pub(crate) fn fill(labels: &mut Labels, of_target: Option<&Labels>) {
    labels.retain(|_, value| {
        let Some(name) = lower::only_target_label(value) else { return true };
        let Some(own) = of_target.and_then(|all| all.get(name)) else { return false };
        value.clone_from(own);
        true
    });
}

/// Like [`fill`], for the stored target behind an alert.
pub(crate) fn fill_for_source(
    state: &State,
    labels: &mut Labels,
    namespace: &str,
    source: AlertSource<'_>,
) {
    let mut check = None;
    if let AlertSource::Probe { probe, target } = source {
        check = state.checks.get(&CheckName { namespace, probe, target }.to_string());
    }
    fill(labels, check.map(|check| &check.labels));
}
