//! Resolves an SLO into its objectives.
//!
//! An OpenSLO document can have several objectives, and can refer to an SLI and to alert policies.
//! The rest of the core knows neither: it sees each objective as an SLO of its own, with one
//! indicator, one target and one list of rules. A plain SLO is its own objective.

use std::collections::BTreeMap;

use probity_proto::v1::indicator_spec::Kind;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use probity_proto::{ResourceKind, severity};

use super::policy;
use crate::state::slos::{SEPARATOR, slo_name};

/// Finds a resource of the SLO's namespace, in the state or as it will be after a change.
pub trait Lookup<'a>: Fn(ResourceKind, &str) -> Option<&'a Resource> {}
impl<'a, F: Fn(ResourceKind, &str) -> Option<&'a Resource>> Lookup<'a> for F {}

/// Limit for the part of an objective's name that comes from its `displayName`.
const SUFFIX_BYTES_MAX: usize = 63;

/// Whether an SLO has one objective on the runs of a probe, a rolling window, and no references but
/// to its probe and its `BurnRatePolicy`. The released versions know only such SLOs.
pub(crate) fn is_plain<'a>(spec: &SloSpec, get: &impl Lookup<'a>) -> bool {
    spec.indicator.is_none()
        && spec.indicator_ref.is_empty()
        && spec.calendar.is_none()
        && spec.method() == BudgetingMethod::Occurrences
        && spec.objectives.is_empty()
        && spec.alert_policies.is_empty()
        && !names_alert_policy(spec, get)
}

/// Whether `spec.policy` is an `AlertPolicy`. A `BurnRatePolicy` with the same name wins.
pub(crate) fn names_alert_policy<'a>(spec: &SloSpec, get: &impl Lookup<'a>) -> bool {
    !spec.policy.is_empty()
        && get(ResourceKind::BurnRatePolicy, &spec.policy).is_none()
        && get(ResourceKind::AlertPolicy, &spec.policy).is_some()
}

/// Whether each objective has its own indicator.
pub(crate) fn is_composite(spec: &SloSpec) -> bool {
    spec.objectives.iter().any(|o| o.indicator.is_some() || !o.indicator_ref.is_empty())
}

/// Returns the objectives of an SLO. The first one has the SLO's name; in a composite, that is the
/// sum of the others. A reference to a missing resource is left out.
pub fn resolve<'a>(slo: &Resource, get: &impl Lookup<'a>) -> Vec<Resource> {
    let Some(Spec::Slo(written)) = &slo.spec else { return Vec::new() };
    let mut shared = SloSpec { objectives: Vec::new(), ..written.clone() };
    set_indicator(&mut shared, written.indicator.as_deref(), &written.indicator_ref, get);
    set_rules(&mut shared, get);
    let named = |name: &str, spec: SloSpec| Resource {
        kind: slo.kind.clone(),
        namespace: slo.namespace.clone(),
        name: name.to_owned(),
        labels: slo.labels.clone(),
        generation: slo.generation,
        created_at_us: slo.created_at_us,
        updated_at_us: slo.updated_at_us,
        spec: Some(Spec::Slo(spec)),
        ..Resource::default()
    };
    let (is_composite, mut all, mut parts) = (is_composite(written), Vec::new(), Vec::new());
    for (i, (objective, suffix)) in written.objectives.iter().zip(suffixes(written)).enumerate() {
        let name = match i == 0 && !is_composite {
            true => slo.name.clone(),
            false => format!("{}{SEPARATOR}{suffix}", slo.name),
        };
        let mut spec = with_objective(&shared, objective);
        if is_composite {
            set_indicator(&mut spec, objective.indicator.as_ref(), &objective.indicator_ref, get);
            (spec.policy, spec.rules) = (String::new(), Some(Box::default()));
            let weight_milli = Some(objective.weight_milli).filter(|w| *w != 0).unwrap_or(1_000);
            parts.push(CompositePart { slo: name.clone(), weight_milli });
        }
        all.push(named(&name, spec));
    }
    if is_composite {
        all.insert(0, named(&slo.name, SloSpec { parts, objective: String::new(), ..shared }));
    } else if all.is_empty() {
        all.push(named(&slo.name, shared));
    }
    all
}

/// Resolves the objective with this name, which is that of an SLO or `SLO.objective`.
pub fn resolve_named<'a>(name: &str, get: &impl Lookup<'a>) -> Option<SloSpec> {
    let all = resolve(get(ResourceKind::Slo, slo_name(name))?, get);
    let Some(Spec::Slo(spec)) = all.into_iter().find(|slo| slo.name == name)?.spec else {
        return None;
    };
    Some(spec)
}

fn with_objective(shared: &SloSpec, objective: &ObjectiveSpec) -> SloSpec {
    let own = ObjectiveSpec { indicator: None, indicator_ref: String::new(), ..objective.clone() };
    SloSpec {
        target_ppm: objective.target_ppm,
        objective: objective.display_name.clone(),
        objectives: vec![own],
        ..shared.clone()
    }
}

/// The ends of the objectives' names: the `displayName` in lower case, or the position if that name
/// is missing or not unique.
fn suffixes(spec: &SloSpec) -> Vec<String> {
    let slug = |objective: &ObjectiveSpec| {
        let words = objective.display_name.split(|c: char| !c.is_ascii_alphanumeric());
        let mut slug = words.filter(|word| !word.is_empty()).collect::<Vec<_>>().join("-");
        slug.truncate(SUFFIX_BYTES_MAX);
        slug.trim_end_matches('-').to_ascii_lowercase()
    };
    let slugs: Vec<String> = spec.objectives.iter().map(slug).collect();
    let is_usable = |slug: &String| {
        !slug.bytes().all(|b| b.is_ascii_digit())
            && slugs.iter().filter(|other| *other == slug).count() == 1
    };
    let suffix = |(i, slug): (usize, &String)| match is_usable(slug) {
        true => slug.clone(),
        false => (i + 1).to_string(),
    };
    slugs.iter().enumerate().map(suffix).collect()
}

/// The indicator that is written in place, or the SLI with this name.
pub(crate) fn indicator<'a: 'b, 'b>(
    inline: Option<&'b IndicatorSpec>,
    name: &str,
    get: &impl Lookup<'a>,
) -> Option<&'b IndicatorSpec> {
    if inline.is_some() || name.is_empty() {
        return inline;
    }
    let Some(Spec::Sli(sli)) = &get(ResourceKind::Sli, name)?.spec else { return None };
    Some(sli)
}

fn set_indicator<'a>(
    spec: &mut SloSpec,
    inline: Option<&IndicatorSpec>,
    name: &str,
    get: &impl Lookup<'a>,
) {
    let Some(indicator) = indicator(inline, name, get) else { return };
    spec.indicator_ref.clear();
    if let Some(Kind::Probe(runs)) = &indicator.kind {
        (spec.probe, spec.max_duration_us) = (runs.probe.clone(), runs.max_duration_us);
        spec.indicator = None;
    } else {
        spec.indicator = Some(Box::new(indicator.clone()));
    }
}

/// The OpenSLO alert policies of an SLO, each with its name. A missing one is `None`.
pub(crate) fn alert_policies<'a: 'b, 'b>(
    spec: &'b SloSpec,
    get: &impl Lookup<'a>,
) -> Vec<(&'b str, Option<&'b AlertPolicySpec>)> {
    let stored = |name: &str| {
        let Some(Spec::AlertPolicy(policy)) = &get(ResourceKind::AlertPolicy, name)?.spec else {
            return None;
        };
        Some(policy)
    };
    if names_alert_policy(spec, get) {
        return vec![(&spec.policy, stored(&spec.policy))];
    }
    let used = spec.alert_policies.iter();
    used.map(|used| (&*used.name, used.inline.as_ref().or_else(|| stored(&used.name)))).collect()
}

/// The names of an SLO's alert policies that ask for alerts, but can never fire.
pub fn ineffective_policies<'a>(spec: &SloSpec, get: &impl Lookup<'a>) -> Vec<String> {
    let mut names = Vec::new();
    for (name, policy) in alert_policies(spec, get) {
        let Some(policy) = policy.filter(|policy| policy.when_breaching) else { continue };
        let never_fires = match condition(policy, get) {
            Some(condition) => condition.burn_rate_milli == 0,
            None => policy.condition_ref.is_empty() && !policy.when_no_data,
        };
        if never_fires {
            names.push(name.to_owned());
        }
    }
    names
}

/// Turns OpenSLO's alert policies into rules. Such a policy has one window, which is then the long
/// and the short window of its rule.
fn set_rules<'a>(spec: &mut SloSpec, get: &impl Lookup<'a>) {
    let policies = alert_policies(spec, get);
    if policies.is_empty() {
        return;
    }
    let mut made = BurnRatePolicySpec { rules: Vec::new(), ..policy::workbook() };
    let mut no_data = made.no_data.take().unwrap_or_default();
    for (name, policy) in policies {
        let Some(policy) = policy else { continue };
        let (condition, labels) = (condition(policy, get), target_labels(policy, get));
        let severity = condition.map_or(severity::TICKET, |condition| &condition.severity);
        if policy.when_no_data && made.no_data.is_none() {
            no_data.severity_text = severity.to_owned();
            made.no_data = Some(no_data.clone());
        }
        let Some(condition) = condition.filter(|c| policy.when_breaching && c.burn_rate_milli > 0)
        else {
            continue;
        };
        made.rules.push(BurnRateRule {
            name: name.to_owned(),
            severity_text: severity.to_owned(),
            burn_rate_milli: condition.burn_rate_milli,
            long_us: condition.lookback_us,
            short_us: condition.lookback_us,
            for_us: condition.alert_after_us,
            labels,
            ..BurnRateRule::default()
        });
    }
    spec.no_alerts = made.rules.is_empty() && made.no_data.is_none();
    (spec.policy, spec.alert_policies) = (String::new(), Vec::new());
    spec.rules = Some(Box::new(made));
}

fn condition<'a: 'b, 'b>(
    policy: &'b AlertPolicySpec,
    get: &impl Lookup<'a>,
) -> Option<&'b AlertConditionSpec> {
    let stored = || {
        let found = get(ResourceKind::AlertCondition, &policy.condition_ref)?;
        let Some(Spec::AlertCondition(condition)) = &found.spec else { return None };
        Some(condition)
    };
    policy.condition.as_ref().or_else(stored)
}

/// One label for each notification target, such as `notify_slack: "true"`, which routes can match.
fn target_labels<'a>(policy: &AlertPolicySpec, get: &impl Lookup<'a>) -> BTreeMap<String, String> {
    let stored = policy.target_refs.iter().filter_map(|name| {
        let found = get(ResourceKind::AlertNotificationTarget, name)?;
        let Some(Spec::AlertNotificationTarget(target)) = &found.spec else { return None };
        Some(target.target.as_str())
    });
    let label = |target: &str| {
        let name = target.replace(|c: char| !c.is_ascii_alphanumeric(), "_");
        (format!("notify_{name}"), "true".to_owned())
    };
    policy.targets.iter().map(|inline| inline.target.as_str()).chain(stored).map(label).collect()
}
