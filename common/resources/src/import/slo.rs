//! Writes an SLO of Sloth or Pyrra as an OpenSLO document, a BurnRatePolicy and a DataSource.

use std::collections::BTreeSet;

use probity_input::Node;
use probity_proto::ResourceKind;
use probity_proto::units::{DAY_US, MINUTE_US, decimal, format_duration};
use probity_proto::v1::{MetricQuery, RatioIndicator, RawIndicator};
use serde::Serialize;

use super::alert_texts::{expanded, without_own};
use super::nodes::{Labels, Refusal, required, text};
use super::report::{Checked, Document, Imported, Report};
use super::secrets::has_secret;
use crate::promql;

/// The name of the DataSource.
const SOURCE: &str = "prometheus";
const MILLION: u64 = 1_000_000;

/// An SLO of another tool.
pub(super) struct Slo<'n> {
    /// The words for its name.
    pub(super) name: String,
    pub(super) namespace: Option<&'n str>,
    pub(super) service: String,
    pub(super) description: &'n str,
    /// The labels of all its alerts. Templates can refer to them.
    pub(super) labels: Labels,
    pub(super) ratio: Ratio,
    /// The labels whose values each get a budget.
    pub(super) group_by: Vec<String>,
    pub(super) window_us: u64,
    pub(super) target_ppm: u32,
    /// The annotations of all its alerts.
    pub(super) annotations: Labels,
    pub(super) rules: Vec<Rule>,
    pub(super) no_data: NoData,
}

pub(super) struct Rule {
    pub(super) name: String,
    pub(super) severity: String,
    pub(super) burn_rate_milli: u64,
    pub(super) long_us: u64,
    pub(super) short_us: u64,
    pub(super) for_us: u64,
    pub(super) labels: Labels,
    pub(super) annotations: Labels,
}

/// The alert about missing data.
pub(super) enum NoData {
    /// The tool has none. The SLO gets Probity's default, if it has other alerts.
    Unknown,
    Off,
    On {
        severity: String,
        for_us: u64,
    },
}

/// OpenSLO's `ratioMetric`.
#[derive(Serialize)]
#[serde(untagged, rename_all_fields = "camelCase")]
pub(super) enum Ratio {
    Good { counter: bool, good: Metric, total: Metric },
    Bad { counter: bool, bad: Metric, total: Metric },
    Raw { raw_type: &'static str, raw: Metric },
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Metric {
    metric_source: MetricSource,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct MetricSource {
    metric_source_ref: &'static str,
    r#type: &'static str,
    spec: Query,
}

#[derive(Serialize)]
struct Query {
    query: String,
}

impl Ratio {
    /// Whether its bad events are one counter less another, so that an open job looks bad.
    fn has_open_events(&self) -> Option<bool> {
        let parse = |text: &str| promql::Query::parse(text).ok();
        let [good, total] = match self {
            Ratio::Good { good, total, .. } => [parse(good.query())?, parse(total.query())?],
            Ratio::Bad { counter, bad, total } => {
                let bad = parse(bad.query())?;
                let good = bad.terms(*counter)?.into_iter().find(|term| term.is_subtracted)?;
                [parse(&good.counter.to_string())?, parse(total.query())?]
            }
            Ratio::Raw { raw, .. } => {
                let RatioIndicator { good, bad, total, counter } = raw.as_events()?;
                let total = Metric::of(&total?.query);
                let events = match good {
                    Some(good) => Ratio::Good { counter, good: Metric::of(&good.query), total },
                    None => Ratio::Bad { counter, bad: Metric::of(&bad?.query), total },
                };
                return events.has_open_events();
            }
        };
        let all = total.selectors();
        Some(good.selectors().iter().any(|good| !all.iter().any(|all| good.is_part_of(all))))
    }
}

impl Metric {
    /// The events of a raw share of failures, if it divides two rates.
    pub(super) fn as_events(&self) -> Option<RatioIndicator> {
        let ratio = MetricQuery { query: self.query().to_owned(), ..MetricQuery::default() };
        promql::as_events(&RawIndicator { ratio: Some(ratio), is_failure: true })
    }

    pub(super) fn query(&self) -> &str {
        &self.metric_source.spec.query
    }

    pub(super) fn of(query: &str) -> Metric {
        let spec = Query { query: query.trim().to_owned() };
        Metric {
            metric_source: MetricSource { metric_source_ref: SOURCE, r#type: "Prometheus", spec },
        }
    }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct SloSpec<'s> {
    service: &'s str,
    #[serde(skip_serializing_if = "str::is_empty")]
    description: &'s str,
    indicator: Indicator<'s>,
    time_window: [Window; 1],
    budgeting_method: &'static str,
    objectives: [Objective; 1],
    alert_policies: Vec<PolicyRef<'s>>,
}

#[derive(Serialize)]
struct Indicator<'s> {
    metadata: Named<'s>,
    spec: IndicatorSpec<'s>,
}

#[derive(Serialize)]
struct Named<'s> {
    name: &'s str,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct IndicatorSpec<'s> {
    ratio_metric: &'s Ratio,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Window {
    duration: String,
    is_rolling: bool,
}

#[derive(Serialize)]
struct Objective {
    target: f64,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct PolicyRef<'s> {
    alert_policy_ref: &'s str,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct PolicySpec {
    rules: Vec<RuleSpec>,
    evidence: Evidence,
    #[serde(skip_serializing_if = "Option::is_none")]
    no_data: Option<NoDataSpec>,
    #[serde(skip_serializing_if = "Labels::is_empty")]
    annotations: Labels,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Evidence {
    bad_runs: u32,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct RuleSpec {
    name: String,
    severity: String,
    burn_rate: f64,
    long: String,
    short: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    r#for: Option<String>,
    #[serde(skip_serializing_if = "Labels::is_empty")]
    labels: Labels,
    #[serde(skip_serializing_if = "Labels::is_empty")]
    annotations: Labels,
}

#[derive(Serialize)]
#[serde(untagged, rename_all_fields = "camelCase")]
enum NoDataSpec {
    Off { missing_percent: u32 },
    On { severity: String, r#for: String },
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct SourceSpec<'s> {
    r#type: &'static str,
    connection_details: Connection<'s>,
}

#[derive(Serialize)]
struct Connection<'s> {
    url: &'s str,
}

fn data_source(url: &str, namespace: Option<&str>) -> Result<Checked, String> {
    let spec = SourceSpec { r#type: "Prometheus", connection_details: Connection { url } };
    Document::new(ResourceKind::DataSource, SOURCE, namespace, spec).checked()
}

/// Checks the URL of a Prometheus for a DataSource. The error does not show a password.
pub fn data_source_url(url: &str) -> Result<String, String> {
    if has_secret(url) {
        return Err("the URL has a password or a token: leave it out, and add \
            connectionDetails.auth with a secretRef to the DataSource"
            .to_owned());
    }
    data_source(url, None).map(|_| url.to_owned())
}

/// A duration as Prometheus writes it, such as `2w` or `1h30m`.
pub fn prometheus_duration(us: u64) -> String {
    let whole = [("y", 365 * DAY_US), ("w", 7 * DAY_US)];
    match whole.iter().find(|(_, unit_us)| us > 0 && us.is_multiple_of(*unit_us)) {
        Some((unit, unit_us)) => format!("{}{unit}", us / unit_us),
        None if us.is_multiple_of(MILLION) => format_duration(us),
        None => format!("{}ms", us.div_ceil(1_000)),
    }
}

/// Reads an objective in percent. Probity keeps four decimals of it.
pub(super) fn target_ppm(of: &Node, key: &str, report: &mut Report) -> Result<u32, Refusal> {
    let node = required(of, key)?;
    let written = text(node)?;
    let exact = written.parse::<f64>().unwrap_or_default() * 1e4;
    if !(1.0..1e6).contains(&exact.round()) {
        let message = format!("{key} is {written:?}, expected a percentage from 0.0001 to 99.9999");
        return Err(Refusal::at(node, message));
    }
    let ppm = exact.round() as u32;
    if (exact - exact.round()).abs() > 1e-6 {
        let rounded = decimal(ppm.into(), 10_000);
        report.note(node.place(), format!("{key} {written} is rounded to {rounded}"));
    }
    Ok(ppm)
}

/// Adds SLOs to a report, with the DataSource of each namespace.
pub(super) struct Writer<'u> {
    pub(super) report: Report,
    url: Option<&'u str>,
    namespaces: BTreeSet<Option<String>>,
}

impl<'u> Writer<'u> {
    pub(super) fn new(url: Option<&'u str>) -> Writer<'u> {
        Writer { report: Report::default(), url, namespaces: BTreeSet::new() }
    }

    pub(super) fn add(&mut self, at: &Node, mut slo: Slo<'_>) -> Result<(), Refusal> {
        let report = &mut self.report;
        let name = report.unique_name(at, slo.namespace.unwrap_or_default(), &slo.name);
        note_differences(at, &slo, report);
        let known = std::mem::take(&mut slo.labels);
        let mut labels = expanded(("label", at), known.clone(), &known, report);
        // Each rule has its own severity.
        labels.remove("severity");
        let service = labels.remove("service").unwrap_or_else(|| slo.service.clone());
        let mut same = vec![("service", service.as_str()), ("slo", name.as_str())];
        same.extend(slo.namespace.map(|namespace| ("namespace", namespace)));
        let policy = policy(at, &mut slo, (&known, &same), report);
        let spec = SloSpec {
            service: &service,
            description: slo.description.trim(),
            indicator: Indicator {
                metadata: Named { name: &name },
                spec: IndicatorSpec { ratio_metric: &slo.ratio },
            },
            time_window: [Window { duration: openslo_duration(slo.window_us), is_rolling: true }],
            budgeting_method: "Occurrences",
            objectives: [Objective { target: f64::from(slo.target_ppm) / 1e6 }],
            alert_policies: policy.iter().map(|_| PolicyRef { alert_policy_ref: &name }).collect(),
        };
        let mut document = Document::new(ResourceKind::Slo, &name, slo.namespace, spec);
        document.metadata.labels = without_own(at, labels, &same, report);
        if !slo.group_by.is_empty() {
            let name = crate::kinds::openslo::group_by::ANNOTATION.to_owned();
            document.metadata.annotations.insert(name, slo.group_by.join(", "));
        }
        let namespace = slo.namespace.map(str::to_owned);
        let url = self.url.filter(|_| !self.namespaces.contains(&namespace));
        let policy = policy
            .map(|spec| Document::new(ResourceKind::BurnRatePolicy, &name, slo.namespace, spec));
        let all = [
            url.map(|url| data_source(url, slo.namespace)),
            policy.map(|policy| policy.checked()),
            Some(document.checked()),
        ];
        let all: Result<Vec<Checked>, String> = all.into_iter().flatten().collect();
        all.map_err(|why| Refusal::at(at, why))?.into_iter().for_each(|one| report.add(one));
        self.namespaces.insert(namespace);
        Ok(())
    }

    pub(super) fn finish(mut self) -> Imported {
        if self.url.is_none() && !self.namespaces.is_empty() {
            self.report.advise(format!(
                "the SLOs read from the DataSource {SOURCE} of their namespace: to create it, \
                 import again with --prometheus http://HOST:9090"
            ));
        }
        self.report.finish()
    }
}

/// Says where Probity's pages differ from the tool's on purpose.
fn note_differences(at: &Node, slo: &Slo<'_>, report: &mut Report) {
    if slo.rules.is_empty() {
        return;
    }
    let without_data = match slo.no_data {
        NoData::Unknown => {
            "it also pages if its source fails, or if its series vanish, unless the service is idle"
        }
        NoData::Off => "it also pages if its source fails",
        NoData::On { .. } => {
            "it also pages if its source fails, but not for an absent metric while the targets \
             are up and such a pause is usual"
        }
    };
    report.note(at.place(), format!("differs: {without_data}"));
    if slo.ratio.has_open_events() == Some(true) {
        let message = "differs: good events have their own counter, so a page waits until open \
            jobs cannot explain the failures; a counter of failures pages sooner";
        report.note(at.place(), message);
    }
    if !slo.group_by.is_empty() {
        let message = "differs: the sum of the groups alerts too, and those beyond 200 are one";
        report.note(at.place(), message);
    }
}

/// OpenSLO allows only one unit in a duration.
fn openslo_duration(us: u64) -> String {
    let units = [("d", DAY_US), ("h", 60 * MINUTE_US), ("m", MINUTE_US)];
    let unit = units.iter().find(|(_, unit_us)| us.is_multiple_of(*unit_us));
    unit.map_or_else(|| format_duration(us), |(unit, unit_us)| format!("{}{unit}", us / unit_us))
}

/// Returns `None` if the SLO has no alerts.
fn policy(
    at: &Node,
    slo: &mut Slo<'_>,
    (known, same): (&Labels, &[(&str, &str)]),
    report: &mut Report,
) -> Option<PolicySpec> {
    let mut rules = Vec::new();
    for rule in std::mem::take(&mut slo.rules) {
        if let Some(why) = unusable(&rule, slo.target_ppm) {
            report.note(at.place(), format!("not kept: the rule {}, {why}", rule.name));
            continue;
        }
        let mut labels = rule.labels;
        labels.insert("severity".to_owned(), rule.severity);
        let mut labels = expanded(("label", at), labels, known, report);
        rules.push(RuleSpec {
            name: rule.name,
            severity: labels.remove("severity").unwrap_or(probity_proto::severity::PAGE.into()),
            burn_rate: rule.burn_rate_milli as f64 / 1e3,
            long: format_duration(rule.long_us),
            short: format_duration(rule.short_us),
            r#for: Some(rule.for_us).filter(|us| *us > 0).map(format_duration),
            labels: without_own(at, labels, same, report),
            annotations: expanded(("annotation", at), rule.annotations, known, report),
        });
    }
    let no_data = match &slo.no_data {
        NoData::Unknown | NoData::Off if rules.is_empty() => return None,
        NoData::Unknown => None,
        NoData::Off => Some(NoDataSpec::Off { missing_percent: 100 }),
        NoData::On { severity, for_us } => {
            Some(NoDataSpec::On { severity: severity.clone(), r#for: format_duration(*for_us) })
        }
    };
    let annotations = std::mem::take(&mut slo.annotations);
    let annotations = expanded(("annotation", at), annotations, known, report);
    // Both tools alert on a single error, if the traffic is low enough.
    Some(PolicySpec { rules, evidence: Evidence { bad_runs: 1 }, no_data, annotations })
}

/// Why `apply` would refuse a rule.
fn unusable(rule: &Rule, target_ppm: u32) -> Option<String> {
    let allowed_ppm = MILLION - u64::from(target_ppm);
    if rule.burn_rate_milli.saturating_mul(allowed_ppm) > 1_000 * MILLION {
        let (rate, percent) = (rule.burn_rate_milli, u64::from(target_ppm));
        return Some(format!(
            "which can never fire: a burn rate of {} at an objective of {}% needs more than 100% \
             errors",
            decimal(rate, 1_000),
            decimal(percent, 10_000)
        ));
    }
    (rule.short_us == 0).then(|| "whose short window is 0s for an SLO of this length".to_owned())
}
