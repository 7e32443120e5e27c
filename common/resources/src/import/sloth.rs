//! Converts the SLOs of Sloth: its format `prometheus/v1`, and the Kubernetes resource
//! `PrometheusServiceLevel`.
//!
//! Sloth makes one alert of two pairs of windows, for pages and for tickets. Each pair becomes a
//! rule. `AlertWindows` documents among the files replace Sloth's own windows.

use std::sync::LazyLock;

use probity_input::Node;
use probity_proto::severity::{PAGE, TICKET};
use probity_proto::units::{self, DAY_US, HOUR_US, MINUTE_US, format_duration};
use regex::Regex;

use super::nodes::{self, Labels, Refusal, given, mapping, required, text, text_of};
use super::report::{Imported, Report, documents};
use super::slo::{Metric, NoData, Ratio, Rule, Slo, Writer, target_ppm};
use crate::kinds::openslo::group_by;
use crate::promql::Query;
use crate::{Problem, SourceFile};

/// The windows that Sloth has for 28 and 30 days.
const USUAL_WINDOWS: Windows = [
    [Pair(2_000, HOUR_US, 5 * MINUTE_US), Pair(5_000, 6 * HOUR_US, 30 * MINUTE_US)],
    [Pair(10_000, DAY_US, 2 * HOUR_US), Pair(10_000, 3 * DAY_US, 6 * HOUR_US)],
];

/// Thousandths of a percent of the budget, the long window, and the short window.
#[derive(Clone, Copy)]
struct Pair(u64, u64, u64);
/// The quick and the slow pair of pages, and then those of tickets.
type Windows = [[Pair; 2]; 2];

/// What Sloth gets from its command line.
#[derive(Debug, Clone, Copy)]
pub struct Options<'u> {
    /// The URL for a DataSource.
    pub prometheus: Option<&'u str>,
    /// The window of all SLOs.
    pub period_us: u64,
}

/// The keys that the two formats spell differently.
struct Keys {
    plugins: &'static str,
    error_query: &'static str,
    total_query: &'static str,
    ratio_query: &'static str,
    alerts: [&'static str; 2],
}

const FILE_KEYS: Keys = Keys {
    plugins: "slo_plugins",
    error_query: "error_query",
    total_query: "total_query",
    ratio_query: "error_ratio_query",
    alerts: ["page_alert", "ticket_alert"],
};
const KUBERNETES_KEYS: Keys = Keys {
    plugins: "sloPlugins",
    error_query: "errorQuery",
    total_query: "totalQuery",
    ratio_query: "errorRatioQuery",
    alerts: ["pageAlert", "ticketAlert"],
};

/// What the SLOs of one document share.
struct Service<'n> {
    keys: &'static Keys,
    name: &'n str,
    namespace: Option<&'n str>,
    labels: Labels,
    period_us: u64,
    windows: Option<Windows>,
}

/// Converts the SLOs of all `files`. Fails if a file is not YAML.
pub fn import(files: &[SourceFile], options: Options<'_>) -> Result<Imported, Problem> {
    let all = documents(files)?;
    let mut writer = Writer::new(options.prometheus);
    let is_usual = [28 * DAY_US, 30 * DAY_US].contains(&options.period_us);
    let mut windows = is_usual.then_some(USUAL_WINDOWS);
    let kind = |document: &'_ Node| document.get("kind").and_then(Node::text).map(str::to_owned);
    let (catalog, others): (Vec<_>, Vec<_>) =
        all.iter().partition(|(_, document)| kind(document).as_deref() == Some("AlertWindows"));
    for (file, document) in catalog {
        writer.report.file = (*file).to_owned();
        match own_windows(document, options.period_us, &mut writer.report) {
            Ok(own) => windows = own.or(windows),
            Err(refusal) => writer.report.leave_out("AlertWindows", refusal),
        }
    }
    for (file, document) in others {
        writer.report.file = (*file).to_owned();
        let keys = if kind(document).as_deref() == Some("PrometheusServiceLevel") {
            &KUBERNETES_KEYS
        } else if document.get("version").and_then(Node::text) == Some("prometheus/v1") {
            &FILE_KEYS
        } else {
            let message = "skipped a document that has neither version: prometheus/v1 nor kind: \
                PrometheusServiceLevel (`probity apply` reads openslo/v1 itself)";
            writer.report.note(document.place(), message);
            continue;
        };
        if let Err(refusal) = service(document, keys, (options.period_us, windows), &mut writer) {
            writer.report.leave_out("a service", refusal);
        }
    }
    Ok(writer.finish())
}

/// Reads `AlertWindows`. Returns `None` if they are for another period.
fn own_windows(
    document: &Node,
    period_us: u64,
    report: &mut Report,
) -> Result<Option<Windows>, Refusal> {
    let spec = required(document, "spec")?;
    let number = |of: &Node, key: &str, parse: fn(&str) -> Result<u64, String>| {
        let number = nodes::parsed(of, key, parse)?.filter(|number| *number > 0);
        number.ok_or_else(|| Refusal::at(of, format!("{key} is missing or 0")))
    };
    let own_us = number(spec, "sloPeriod", units::parse_duration)?;
    if own_us != period_us {
        let own = format_duration(own_us);
        report.note(document.place(), format!("these AlertWindows need --period {own}: not used"));
        return Ok(None);
    }
    let pair = |severity: &str, speed: &str| {
        let node = required(required(spec, severity)?, speed)?;
        Ok::<_, Refusal>(Pair(
            number(node, "errorBudgetPercent", units::parse_milli)?,
            number(node, "longWindow", units::parse_duration)?,
            number(node, "shortWindow", units::parse_duration)?,
        ))
    };
    let pairs = |severity| Ok::<_, Refusal>([pair(severity, "quick")?, pair(severity, "slow")?]);
    Ok(Some([pairs(PAGE)?, pairs(TICKET)?]))
}

fn service(
    document: &Node,
    keys: &'static Keys,
    (period_us, windows): (u64, Option<Windows>),
    writer: &mut Writer<'_>,
) -> Result<(), Refusal> {
    let spec =
        if given(document, "kind").is_some() { required(document, "spec")? } else { document };
    writer.report.note_other_keys(spec, &["version", "service", "labels", "slos", keys.plugins]);
    note_plugins(spec, keys.plugins, &mut writer.report)?;
    let namespace = given(document, "metadata").and_then(|all| given(all, "namespace"));
    let service = Service {
        keys,
        name: text(required(spec, "service")?)?,
        namespace: namespace.map(text).transpose()?,
        labels: nodes::labels(spec, "labels")?,
        period_us,
        windows,
    };
    required(spec, "slos")?;
    for node in nodes::list(spec, "slos")? {
        writer.report.check_room(node)?;
        let result = slo(node, &service, &mut writer.report).and_then(|slo| writer.add(node, slo));
        let name = text_of(node, "name").unwrap_or_default();
        writer.report.count(&format!("the SLO {name:?}"), result);
    }
    Ok(())
}

fn note_plugins(of: &Node, key: &str, report: &mut Report) -> Result<(), Refusal> {
    let Some(plugins) = mapping(of, key)? else { return Ok(()) };
    for plugin in nodes::list(plugins, "chain")? {
        let id = text_of(plugin, "id")?;
        report.note(plugin.place(), format!("not kept: the plugin {id}, which is Go code"));
    }
    Ok(())
}

fn slo<'n>(node: &'n Node, of: &Service<'n>, report: &mut Report) -> Result<Slo<'n>, Refusal> {
    let name = text(required(node, "name")?)?;
    let sli = required(node, "sli")?;
    let ratio = ratio(sli, of.keys, report)?;
    let known = ["name", "description", "objective", "labels", "sli", "alerting", "plugins"];
    report.note_other_keys(node, &known);
    note_plugins(node, "plugins", report)?;
    let id = format!("{}-{name}", of.name);
    let mut labels = Labels::from(
        [("sloth_id", id.as_str()), ("sloth_service", of.name), ("sloth_slo", name)]
            .map(|(label, value)| (label.to_owned(), value.to_owned())),
    );
    labels.extend(of.labels.clone());
    labels.extend(nodes::labels(node, "labels")?);
    let absent = Node::new(probity_input::Value::Mapping(Vec::new()), node.place());
    let alerting = mapping(node, "alerting")?.unwrap_or(&absent);
    let [page, ticket] = of.keys.alerts;
    report.note_other_keys(alerting, &["name", "labels", "annotations", page, ticket]);
    let mut rules = Vec::new();
    for (index, key) in [page, ticket].into_iter().enumerate() {
        let alert = mapping(alerting, key)?.unwrap_or(&absent);
        report.note_other_keys(alert, &["disable", "labels", "annotations"]);
        if nodes::flag(alert, "disable")? != Some(true) {
            rules.extend(alert_rules((alerting, alert), index, &labels, of)?);
        }
    }
    Ok(Slo {
        name: id,
        group_by: group_labels(sli, &ratio, report),
        namespace: of.namespace,
        service: of.name.to_owned(),
        description: text_of(node, "description")?,
        labels,
        ratio,
        window_us: of.period_us,
        target_ppm: target_ppm(node, "objective", report)?,
        annotations: Labels::new(),
        rules,
        no_data: NoData::Unknown,
    })
}

/// The two rules of the page alert (`index` 0) or of the ticket alert.
fn alert_rules(
    (alerting, alert): (&Node, &Node),
    index: usize,
    of_slo: &Labels,
    service: &Service<'_>,
) -> Result<[Rule; 2], Refusal> {
    let Some(windows) = service.windows else {
        let period = format_duration(service.period_us);
        let message = format!("Sloth has no windows for {period}: add your file of AlertWindows");
        return Err(Refusal::at(alerting, message));
    };
    let kind = [PAGE, TICKET][index];
    let mut labels = Labels::from([("sloth_severity".to_owned(), kind.to_owned())]);
    labels.insert("alertname".to_owned(), text_of(alerting, "name")?.to_owned());
    let mut annotations = Labels::new();
    for node in [alerting, alert] {
        labels.extend(nodes::labels(node, "labels")?);
        annotations.extend(nodes::labels(node, "annotations")?);
    }
    let severity = labels.remove("severity").or_else(|| of_slo.get("severity").cloned());
    Ok(windows[index].map(|Pair(percent_milli, long_us, short_us)| {
        let rate_milli = percent_milli as f64 / 100.0 * service.period_us as f64 / long_us as f64;
        Rule {
            name: format!("{kind}-{}", format_duration(long_us)),
            severity: severity.clone().unwrap_or_else(|| kind.to_owned()),
            burn_rate_milli: rate_milli.round() as u64,
            long_us,
            short_us,
            for_us: 0,
            labels: labels.clone(),
            annotations: annotations.clone(),
        }
    }))
}

fn ratio(sli: &Node, keys: &Keys, report: &mut Report) -> Result<Ratio, Refusal> {
    let ratio = match ["events", "raw", "plugin"].map(|key| given(sli, key)) {
        [Some(events), None, None] => {
            report.note_other_keys(events, &[keys.error_query, keys.total_query]);
            let bad = query(required(events, keys.error_query)?)?;
            let total = query(required(events, keys.total_query)?)?;
            Ratio::Bad { counter: false, bad, total }
        }
        [None, Some(raw), None] => {
            report.note_other_keys(raw, &[keys.ratio_query]);
            let raw = query(required(raw, keys.ratio_query)?)?;
            if raw.as_events().is_none() {
                let message = "differs: this raw query does not divide two rates, so its burn rate \
                    is a mean over the time in which it has a value; prefer sli.events";
                report.note(sli.place(), message);
            }
            Ratio::Raw { raw_type: "failure", raw }
        }
        [None, None, Some(plugin)] => {
            let message = format!(
                "its SLI is the plugin {}, which is Go code: copy the query that `sloth generate` \
                 prints into sli.raw",
                text_of(plugin, "id")?
            );
            return Err(Refusal::at(plugin, message));
        }
        _ => return Err(Refusal::at(sli, "sli needs exactly one of events, raw and plugin")),
    };
    report.note_other_keys(sli, &["events", "raw"]);
    Ok(ratio)
}

/// Sloth alerts for each series of its ratio, so the labels of these series make the groups.
fn group_labels(sli: &Node, ratio: &Ratio, report: &mut Report) -> Vec<String> {
    let (Ratio::Good { total: all, .. }
    | Ratio::Bad { total: all, .. }
    | Ratio::Raw { raw: all, .. }) = ratio;
    let Ok(query) = Query::parse(all.query()) else { return Vec::new() };
    if let Some(labels) = query.result_labels().filter(|labels| group_by::accepts(labels)) {
        return labels;
    }
    let message = "not kept: an alert for each series of a query (to get them, name up to 8 \
        labels in the annotation probity/group-by)";
    report.note(sli.place(), message);
    Vec::new()
}

fn query(node: &Node) -> Result<Metric, Refusal> {
    static WINDOW: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r"(?-u)\{\{-?\s*\.window\s*-?\}\}").expect("a valid pattern"));
    let written = text(node)?;
    if WINDOW.split(written).any(|part| part.contains("{{")) {
        return Err(Refusal::at(node, "its query has a template other than {{.window}}"));
    }
    Ok(Metric::of(&WINDOW.replace_all(written, "{{.window}}")))
}
