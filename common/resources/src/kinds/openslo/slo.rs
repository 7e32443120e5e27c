//! Defines `kind: SLO`.
//!
//! What earlier releases could express goes into the fields that they know: one objective, a probe,
//! and one policy by its name. Such an SLO can be applied while a cluster is being upgraded.

use probity_proto::v1::indicator_spec::Kind;
use probity_proto::v1::*;

use super::alert_policy;
use super::indicator::{self, IndicatorUse};
use super::objective::{self, Context, ObjectiveFields};
use super::window::{self, Window};
use crate::define::*;

const METHODS: &[(&str, BudgetingMethod)] = &[
    ("Occurrences", BudgetingMethod::Occurrences),
    ("Timeslices", BudgetingMethod::Timeslices),
    ("RatioTimeslices", BudgetingMethod::RatioTimeslices),
];

fields! {
    struct SloFields {
        /// Name of the service. It becomes a label of the alerts.
        service: String = text().required(),
        /// A description of the objective.
        description: String = text(),
        indicator: IndicatorUse = indicator::use_fields(),
        /// The period of the objectives.
        time_window: Vec<Window> =
            list_of(1..=1, "windows", window::window()).or("[{duration: 30d}]"),
        /// Occurrences divides good events by all events. Timeslices divides good time slices by
        /// all slices. RatioTimeslices takes the mean of the slices' ratios.
        budgeting_method: Option<BudgetingMethod> = words(METHODS).by_default("Occurrences"),
        /// The objectives. If each has its own indicator and the SLO has none, the SLO is a
        /// composite.
        objectives: Vec<ObjectiveFields> = objective::objectives().required(),
        /// The policies whose rules make the alerts. An empty list disables alerts.
        alert_policies: Option<Vec<AlertPolicyUse>> =
            alert_policy::uses().by_default("the SRE workbook's rules"),
    }
}

/// The `spec` of an SLO.
pub(crate) fn spec() -> Type<SloSpec> {
    object(slo)
}

fn slo(mut f: SloFields, errors: &mut ValidationErrors) -> SloSpec {
    let window = f.time_window.pop();
    let is_default = !f.here.has("budgetingMethod");
    let method = if is_default { Some(BudgetingMethod::Occurrences) } else { f.budgeting_method };
    let window_us = window.as_ref().map(|window| window.length_us);
    let context = Context { here: &f.here, indicator: &f.indicator, method, window_us };
    let objectives = objective::lower(f.objectives, &context, errors);
    let mut spec = SloSpec {
        service: f.service,
        description: f.description,
        window_us: window_us.unwrap_or_default(),
        calendar: window.and_then(|window| window.calendar),
        method: method.unwrap_or_default().into(),
        indicator_ref: f.indicator.name,
        ..SloSpec::default()
    };
    set_indicator(&mut spec, f.indicator.inline);
    set_objectives(&mut spec, objectives);
    if let Some(policies) = f.alert_policies {
        set_policies(&mut spec, policies);
    }
    spec
}

fn set_indicator(spec: &mut SloSpec, indicator: Option<IndicatorSpec>) {
    if let Some(IndicatorSpec { kind: Some(Kind::Probe(runs)), .. }) = indicator {
        spec.probe = runs.probe;
        spec.max_duration_us = runs.max_duration_us;
    } else {
        spec.indicator = indicator.map(Box::new);
    }
}

fn set_objectives(spec: &mut SloSpec, objectives: Vec<ObjectiveSpec>) {
    let Some(first) = objectives.first() else { return };
    spec.objective = first.display_name.clone();
    spec.target_ppm = first.target_ppm;
    let plain = ObjectiveSpec {
        display_name: first.display_name.clone(),
        target_ppm: first.target_ppm,
        ..ObjectiveSpec::default()
    };
    if objectives != [plain] {
        spec.objectives = objectives;
    }
}

fn set_policies(spec: &mut SloSpec, policies: Vec<AlertPolicyUse>) {
    match policies.as_slice() {
        [] => spec.no_alerts = true,
        [AlertPolicyUse { name, inline: None }] => spec.policy = name.clone(),
        [..] => spec.alert_policies = policies,
    }
}
