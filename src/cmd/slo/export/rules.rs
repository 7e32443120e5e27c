//! Writes the group of recording and alerting rules of one objective.
//!
//! Each window is computed from the counters themselves, as bad events divided by all events. A
//! mean of short ratios would be cheaper, but would give a quiet minute the weight of a busy one.

use std::collections::{BTreeMap, BTreeSet};

use probity_core::alerting::{inherit_labels, slo_labels};
use probity_core::slo::policy::NO_DATA;
use probity_proto::units::decimal;
use probity_proto::v1::{BurnRatePolicySpec, BurnRateRule, Resource, SloSpec};
use probity_resources::import::prometheus_duration;
use serde::Serialize;

use super::expressions::Measure;

/// Probity reads metrics in steps of this length.
const INTERVAL: &str = "30s";
/// An objective without burn rate rules still gets the records of this window.
const USUAL_WINDOW_US: u64 = 300_000_000;

type Labels = BTreeMap<String, String>;

#[derive(Serialize)]
pub(super) struct Group {
    name: String,
    interval: &'static str,
    rules: Vec<Rule>,
}

#[derive(Serialize)]
#[serde(untagged)]
enum Rule {
    Record { record: String, expr: String, labels: Labels },
    Alert { alert: String, expr: String, r#for: String, labels: Labels, annotations: Labels },
}

/// A resolved objective.
pub(super) struct Objective<'r> {
    pub(super) resource: &'r Resource,
    pub(super) spec: &'r SloSpec,
    /// The resource whose labels reach the alerts: the probe, or else the SLO.
    pub(super) labelled: &'r Resource,
    pub(super) policy: Option<BurnRatePolicySpec>,
}

fn record_name(what: &str, window_us: u64) -> String {
    format!("probity_slo:{what}:rate{}", prometheus_duration(window_us))
}

impl Objective<'_> {
    /// The error says why the objective cannot be exported.
    pub(super) fn group(&self, notes: &mut BTreeSet<String>) -> Result<Group, String> {
        let measure = Measure::of(self.spec, self.labelled)?;
        let (namespace, name) = (&self.resource.namespace, &self.resource.name);
        let policy = self.policy.clone().unwrap_or_default();
        let mut windows: BTreeSet<u64> =
            policy.rules.iter().flat_map(|rule| [rule.short_us, rule.long_us]).collect();
        let shortest_us = windows.first().copied().unwrap_or(USUAL_WINDOW_US);
        windows.insert(shortest_us);
        let mut rules = Vec::new();
        let labels =
            Labels::from([("namespace".into(), namespace.into()), ("slo".into(), name.into())]);
        for window_us in windows {
            let [events, errors] = ["events", "errors"].map(|what| self.series(what, window_us));
            let recorded = measure.over(&prometheus_duration(window_us), [&events, &errors])?;
            let rates = ["events", "errors"].into_iter().zip(recorded.rates.into_iter().flatten());
            for (what, expr) in rates.chain([("error_ratio", recorded.error_ratio)]) {
                let record = record_name(what, window_us);
                rules.push(Rule::Record { record, expr, labels: labels.clone() });
            }
        }
        rules.extend(policy.rules.iter().map(|rule| self.burn_alert(&policy, rule, &measure)));
        if let Some(rule) =
            policy.no_data.as_ref().filter(|r| (1..1_000_000).contains(&r.missing_ppm))
        {
            let expr = format!("absent({})", self.series("error_ratio", shortest_us));
            let summary = format!("the SLO {name} has no data");
            rules.push(self.alert(
                &policy,
                (NO_DATA, rule.severity_text()),
                expr,
                rule.for_us,
                summary,
            ));
        }
        if !self.spec.group_by.is_empty() {
            notes.insert(format!("the rules for {namespace}/{name} measure the sum of its groups"));
        }
        notes.extend(note(&measure).map(str::to_owned));
        Ok(Group { name: format!("probity/{namespace}/{name}"), interval: INTERVAL, rules })
    }

    fn series(&self, what: &str, window_us: u64) -> String {
        let (namespace, name) = (&self.resource.namespace, &self.resource.name);
        format!(r#"{}{{namespace="{namespace}",slo="{name}"}}"#, record_name(what, window_us))
    }

    fn burn_alert(
        &self,
        policy: &BurnRatePolicySpec,
        rule: &BurnRateRule,
        measure: &Measure<'_>,
    ) -> Rule {
        let allowed_ppm = 1_000_000 - u64::from(self.spec.target_ppm.min(1_000_000));
        let limit = decimal(rule.burn_rate_milli.saturating_mul(allowed_ppm), 1_000_000_000);
        let is_over = |window_us| format!("{} >= {limit}", self.series("error_ratio", window_us));
        let mut conditions = vec![is_over(rule.long_us), is_over(rule.short_us)];
        let (evidence, long) =
            (policy.evidence.unwrap_or_default(), prometheus_duration(rule.long_us));
        if evidence.bad_runs > 1 && !matches!(measure, Measure::Ratio { .. }) {
            // Prometheus estimates the count, so it is rounded.
            let (errors, seconds) =
                (self.series("errors", rule.long_us), decimal(rule.long_us, 1_000_000));
            conditions.push(format!("round({errors} * {seconds}) >= {}", evidence.bad_runs));
        }
        conditions
            .extend(measure.witnesses(&long, evidence.probers).map(|all| format!("on () {all}")));
        let summary = format!(
            "the SLO {} has spent its error budget at least {} times too fast for {long}",
            self.resource.name,
            decimal(rule.burn_rate_milli, 1_000)
        );
        let expr = conditions.join(" and ");
        self.alert(policy, (&rule.name, rule.severity_text()), expr, rule.for_us, summary)
    }

    fn alert(
        &self,
        policy: &BurnRatePolicySpec,
        (rule, severity): (&str, &str),
        expr: String,
        for_us: u64,
        summary: String,
    ) -> Rule {
        let mut labels = slo_labels(policy, &self.spec.service, &self.resource.name, rule);
        labels.insert("severity".to_owned(), severity.to_owned());
        labels.insert("namespace".to_owned(), self.resource.namespace.clone());
        inherit_labels(&mut labels, self.labelled);
        let mut annotations = Labels::from([("summary".to_owned(), summary)]);
        annotations.extend(policy.annotations.clone());
        let own = policy.rules.iter().filter(|own| own.name == rule);
        annotations.extend(own.flat_map(|own| own.annotations.clone()));
        Rule::Alert {
            alert: labels.remove("alertname").unwrap_or_default(),
            expr,
            r#for: prometheus_duration(for_us),
            labels: for_prometheus(labels),
            annotations: for_prometheus(annotations),
        }
    }
}

fn note(measure: &Measure<'_>) -> Option<&'static str> {
    match measure {
        Measure::Runs(_) => {
            Some("for SLOs on probes, scrape /metrics of every prober with honor_labels: true")
        }
        Measure::Ratio { .. } => Some(
            "a raw ratio is computed by its query for each whole window; Probity averages it over \
             time, so the two can alert at different times",
        ),
        Measure::Events(_) => None,
    }
}

/// Prometheus 2 refuses a name such as `app.kubernetes.io/name`, and all versions read a value as a
/// template. A name that needs no change wins.
fn for_prometheus(entries: Labels) -> Labels {
    let mut plain = Labels::new();
    for (name, value) in entries {
        let mut allowed = name.replace(|c: char| !c.is_ascii_alphanumeric(), "_");
        if !allowed.starts_with(|c: char| !c.is_ascii_digit()) || allowed == "__name__" {
            allowed.insert(0, '_');
        }
        if allowed == name || !plain.contains_key(&allowed) {
            plain.insert(allowed, value.replace("{{", "{{`{{`}}"));
        }
    }
    plain
}
