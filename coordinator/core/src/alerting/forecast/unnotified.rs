//! Probes whose outages notify nobody: they have neither a `downFor` alert nor an SLO with
//! alerts.

use std::collections::BTreeSet;

use probity_proto::ResourceKind;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use crate::state::resource_change::{After, Change};
use crate::state::{State, slos};
use crate::{checks, slo};

/// The fix for a probe whose outages notify nobody.
pub const ADD_ALERT: &str = "add `alerts: [{downFor: 5m}]` to the probe";
/// Maximum number of probes that are listed by name in the warning about outages that notify
/// nobody.
const NAMED_MAX: usize = 2;

/// Whether an outage of this probe would go unannounced. An alert for slow responses or for a
/// certificate does not fire in an outage. A probe that only tells roles needs no alert.
pub fn is_unnotified(state: &State, namespace: &str, probe: &str) -> bool {
    lacks(state, namespace, probe, has_down_alert) && !tells_roles(state, namespace, probe)
}

/// Whether a check is down only because another target of its probe has the role, such as primary.
pub fn is_standby(state: &State, CheckRecord { namespace, probe, .. }: &CheckRecord) -> bool {
    tells_roles(state, namespace, probe)
        && lacks_alerts(state, namespace, probe)
        && checks::records_of_probe(state, namespace, probe).any(|c| c.verdict() == Verdict::Up)
}

/// Whether a scenario names the probe in `whereUp`. An alert would fire for each replica.
fn tells_roles(state: &State, namespace: &str, probe: &str) -> bool {
    let prefix = probity_proto::key::prefix(&[ResourceKind::Scenario.name(), namespace]);
    state.resources.prefix(&prefix).any(|scenario| {
        let Some(Spec::Scenario(spec)) = &scenario.spec else { return false };
        spec.targets.iter().any(|group| group.where_up == probe)
    })
}

fn has_down_alert(spec: &ProbeSpec) -> bool {
    spec.alerts
        .iter()
        .any(|alert| matches!(alert.condition, Some(probe_alert::Condition::DownForUs(_))))
}

pub(crate) fn lacks_alerts(state: &State, namespace: &str, probe: &str) -> bool {
    lacks(state, namespace, probe, |spec| !spec.alerts.is_empty())
}

/// Whether a probe has neither suitable alerts of its own, nor an SLO with alerts.
fn lacks(state: &State, namespace: &str, probe: &str, has_own: fn(&ProbeSpec) -> bool) -> bool {
    let resource =
        state.resources.get(&crate::resource_key(ResourceKind::Probe.name(), namespace, probe));
    let has_alerts = match resource.and_then(|resource| resource.spec.as_ref()) {
        Some(Spec::Probe(spec)) => has_own(spec),
        _ => false,
    };
    !has_alerts && !slo::of_probe(state, namespace, probe).any(|(_, slo)| !slo.no_alerts)
}

/// Finds probes whose outages would notify nobody. It looks at the resources that an operator
/// creates or updates in one change.
///
/// A probe needs alert rules, either its own or those of an SLO. One change can list thousands of
/// probes and SLOs in any order. So this struct collects both first, and matches them at the end.
#[derive(Debug, Default)]
pub struct Unnotified {
    /// The probes that seem to lack alert rules, as (namespace, name) pairs. They are only
    /// candidates for a warning, because the change may also contain an SLO that provides the
    /// rules.
    probes: BTreeSet<(String, String)>,
    /// The probes that get alert rules from an SLO in this change, or that need none, as
    /// (namespace, name) pairs.
    covered: BTreeSet<(String, String)>,
}

impl Unnotified {
    /// Takes note of one resource that `change` creates or updates. A probe that seems to lack
    /// alerts becomes a candidate for a warning. An SLO that has alerts cancels the warning for its
    /// probe.
    pub fn add(&mut self, state: &State, change: &Change<'_>, resource: &Resource) {
        let Resource { namespace, name, .. } = resource;
        match &resource.spec {
            Some(Spec::Probe(spec)) if !has_down_alert(spec) => {
                let stays = |slo: &Resource| {
                    let written =
                        slos::lookup(state, namespace)(ResourceKind::Slo, slo::slo_name(&slo.name));
                    written.is_some_and(|slo| !change.puts(slo) && !change.deletes(slo))
                };
                let covered = slo::of_probe(state, namespace, name)
                    .any(|(resource, slo)| !slo.no_alerts && stays(resource));
                if !covered && !tells_roles(state, namespace, name) {
                    self.probes.insert((namespace.clone(), name.clone()));
                }
            }
            Some(Spec::Slo(_)) => {
                let after = After { state, change };
                let objectives = slo::objectives::resolve(resource, &after.lookup(namespace));
                let alerting = objectives.iter().filter_map(slos::spec_of).filter(|s| !s.no_alerts);
                self.covered.extend(alerting.map(|slo| (namespace.clone(), slo.probe.clone())));
            }
            Some(Spec::Scenario(spec)) => {
                let roles = spec.targets.iter().map(|group| group.where_up.clone());
                self.covered.extend(roles.map(|probe| (namespace.clone(), probe)));
            }
            _ => {}
        }
    }

    /// Returns a one-line warning about the probes whose outages notify nobody, with the fix.
    pub fn note(&self) -> Option<String> {
        let names: Vec<&str> =
            self.probes.difference(&self.covered).map(|(_, name)| name.as_str()).collect();
        let text = match names.as_slice() {
            [] => return None,
            [name] => format!("{name} is down: {ADD_ALERT}"),
            names => {
                let more = match names.len().saturating_sub(NAMED_MAX) {
                    0 => String::new(),
                    more => format!(" or {more} more"),
                };
                let named = &names[..NAMED_MAX];
                let named = named.join(if more.is_empty() { " or " } else { ", " });
                format!("{named}{more} are down: {ADD_ALERT}s")
            }
        };
        Some(format!("nobody will be notified when {text}"))
    }
}
