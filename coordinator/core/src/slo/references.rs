//! Finds what an SLO and its OpenSLO resources refer to, and whether the parts fit together. The
//! parser cannot check this, because it sees one document at a time.

use probity_proto::ResourceKind;
use probity_proto::units::format_duration;
use probity_proto::v1::indicator_spec::Kind;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use super::objectives::{self, Lookup};
use super::{detection_time, feed, policy};

/// A name in a document that must be the name of a resource.
pub(crate) struct Reference<'r> {
    pub(crate) path: String,
    pub(crate) kind: ResourceKind,
    pub(crate) name: &'r str,
}

/// A reason why an SLO cannot work.
pub(crate) struct Problem {
    pub(crate) path: String,
    pub(crate) message: String,
    pub(crate) hint: String,
}

const GOOD_PROBE: &str = "ratioMetric.good.metricSource.spec.probe";

#[derive(Default)]
struct References<'r>(Vec<Reference<'r>>);

impl<'r> References<'r> {
    fn add(&mut self, path: String, kind: ResourceKind, name: &'r str) {
        if !name.is_empty() {
            self.0.push(Reference { path, kind, name });
        }
    }

    fn indicator(&mut self, at: &str, indicator: &'r IndicatorSpec) {
        if let Some(Kind::Probe(runs)) = &indicator.kind {
            self.add(format!("{at}.{GOOD_PROBE}"), ResourceKind::Probe, &runs.probe);
        }
        for (field, query) in feed::queries(indicator) {
            let name = feed::source_name(query).unwrap_or_default();
            // Both queries of a ratio usually name one source, and one mistake gets one message.
            if !self.0.iter().any(|r| r.kind == ResourceKind::DataSource && r.name == name) {
                self.add(format!("{at}.{field}.metricSource"), ResourceKind::DataSource, name);
            }
        }
    }

    fn alert_policy(&mut self, at: &str, policy: &'r AlertPolicySpec) {
        let path = format!("{at}.conditions[0].conditionRef");
        self.add(path, ResourceKind::AlertCondition, &policy.condition_ref);
        for name in &policy.target_refs {
            let path = format!("{at}.notificationTargets");
            self.add(path, ResourceKind::AlertNotificationTarget, name);
        }
    }

    fn slo<'a>(&mut self, slo: &'r SloSpec, get: &impl Lookup<'a>) {
        self.add(format!("spec.indicator.spec.{GOOD_PROBE}"), ResourceKind::Probe, &slo.probe);
        self.add("spec.indicatorRef".to_owned(), ResourceKind::Sli, &slo.indicator_ref);
        slo.indicator.iter().for_each(|inline| self.indicator("spec.indicator.spec", inline));
        for (i, objective) in slo.objectives.iter().enumerate() {
            let at = format!("spec.objectives[{i}].indicator");
            self.add(format!("{at}Ref"), ResourceKind::Sli, &objective.indicator_ref);
            objective.indicator.iter().for_each(|own| self.indicator(&format!("{at}.spec"), own));
        }
        let has = |kind: ResourceKind| get(kind, &slo.policy).is_some();
        let kind = match !has(ResourceKind::BurnRatePolicy) && has(ResourceKind::AlertPolicy) {
            true => ResourceKind::AlertPolicy,
            false => ResourceKind::BurnRatePolicy,
        };
        self.add("spec.alertPolicies[0].alertPolicyRef".to_owned(), kind, &slo.policy);
        for (i, used) in slo.alert_policies.iter().enumerate() {
            let at = format!("spec.alertPolicies[{i}]");
            match &used.inline {
                Some(policy) => self.alert_policy(&format!("{at}.spec"), policy),
                None => {
                    self.add(format!("{at}.alertPolicyRef"), ResourceKind::AlertPolicy, &used.name);
                }
            }
        }
    }
}

/// The references of an SLO, an SLI or an alert policy. A single `alertPolicyRef` can mean two
/// kinds, and `get` tells which.
pub(crate) fn of<'r, 'a>(resource: &'r Resource, get: &impl Lookup<'a>) -> Vec<Reference<'r>> {
    let mut found = References::default();
    if let Some(Spec::Slo(slo)) = &resource.spec {
        found.slo(slo, get);
    } else if let Some(Spec::Sli(indicator)) = &resource.spec {
        found.indicator("spec", indicator);
    } else if let Some(Spec::AlertPolicy(policy)) = &resource.spec {
        found.alert_policy("spec", policy);
    }
    found.0
}

/// Whether a change of a resource of this kind can change the objectives of SLOs.
pub(crate) fn is_resolved_into_slos(kind: &str) -> bool {
    use ResourceKind::{AlertCondition, AlertNotificationTarget, AlertPolicy, DataSource, Sli};
    [Sli, DataSource, AlertPolicy, AlertCondition, AlertNotificationTarget]
        .iter()
        .any(|known| known.name() == kind)
}

/// Returns why the objectives of an SLO cannot be measured, or why its rules can never fire.
pub(crate) fn problems<'a>(slo: &Resource, get: &impl Lookup<'a>) -> Vec<Problem> {
    let Some(Spec::Slo(written)) = &slo.spec else { return Vec::new() };
    if objectives::is_plain(written, get) {
        return silent_rules(written, written, 0, get);
    }
    let resolved = objectives::resolve(slo, get);
    let specs = resolved.iter().filter_map(crate::state::slos::spec_of);
    let mut found = Vec::new();
    if objectives::alert_policies(written, get).iter().any(|(name, _)| *name == policy::NO_DATA) {
        found.push(Problem {
            path: "spec.alertPolicies".to_owned(),
            message: format!("{:?} is the name of the alert for missing data", policy::NO_DATA),
            hint: "give the AlertPolicy another name".to_owned(),
        });
    }
    for (i, spec) in specs.filter(|spec| spec.parts.is_empty()).enumerate() {
        found.extend(misfit(spec, i, get));
        found.extend(silent_rules(written, spec, i, get));
    }
    found
}

fn silent_rules<'a>(
    written: &SloSpec,
    spec: &SloSpec,
    objective: usize,
    get: &impl Lookup<'a>,
) -> Vec<Problem> {
    let policy = policy::in_force(spec, get(ResourceKind::BurnRatePolicy, &spec.policy));
    let path = match written.policy.is_empty() {
        true => format!("spec.objectives[{objective}].target"),
        false => "spec.alertPolicies[0].alertPolicyRef".to_owned(),
    };
    let problem = |rule: &BurnRateRule| {
        let (message, hint) = detection_time::never_fires(spec.target_ppm, rule)?;
        let message = format!("rule {:?}: {message}", rule.name);
        Some(Problem { path: path.clone(), message, hint })
    };
    policy.iter().flat_map(|policy| &policy.rules).filter_map(problem).collect()
}

/// Finds an objective that does not suit its indicator.
fn misfit<'a>(spec: &SloSpec, objective: usize, get: &impl Lookup<'a>) -> Option<Problem> {
    let problem = |message: String, hint: &str| {
        let path = format!("spec.objectives[{objective}]");
        Some(Problem { path, message, hint: hint.to_owned() })
    };
    let own = spec.objectives.first();
    let kind = spec.indicator.as_ref().and_then(|indicator| indicator.kind.as_ref());
    if kind.is_none() && spec.probe.is_empty() {
        // The SLI is missing, which is reported already.
        return None;
    }
    if kind.is_none() && !spec.group_by.is_empty() {
        let message = "probity/group-by needs metrics, but the indicator is a probe";
        return problem(message.to_owned(), "remove the annotation");
    }
    let needs_limit = matches!(kind, Some(Kind::Threshold(_)));
    let has_limit = own.is_some_and(|own| own.threshold.is_some());
    if needs_limit && !has_limit {
        let message = "a thresholdMetric needs op and value in each objective".to_owned();
        return problem(message, "for example op: lte, value: 0.5");
    }
    if has_limit && !needs_limit {
        let message = "op and value need a thresholdMetric, but the indicator is a ratio";
        return problem(message.to_owned(), "remove op and value");
    }
    let slice_us = super::slice_us(spec)?;
    let Some(Spec::Probe(probe)) = &get(ResourceKind::Probe, &spec.probe)?.spec else {
        return None;
    };
    if probe.interval_us <= slice_us {
        return None;
    }
    let (slice, interval) = (format_duration(slice_us), format_duration(probe.interval_us));
    let message =
        format!("slices of {slice} would lack runs: {} runs every {interval}", spec.probe);
    problem(message, "make timeSliceWindow at least as long as the probe's interval")
}
