//! Converts Pyrra's resource `ServiceLevelObjective`.
//!
//! Pyrra has four burn rate rules, whose windows grow with that of the SLO. Its alerts have the
//! labels with the prefix `pyrra.dev/`, and those that the selector of all events fixes.

use std::sync::LazyLock;

use probity_input::{Node, Value};
use probity_proto::units;
use probity_proto::units::{DAY_US, MINUTE_US};
use regex::Regex;

use super::nodes::{self, Labels, Refusal, given, mapping, required, text, text_of};
use super::report::{Imported, Report, documents};
use super::slo::{Metric, NoData, Ratio, Rule, Slo, Writer, prometheus_duration, target_ppm};
use crate::promql::sum_by;
use crate::{Problem, SourceFile};

const PREFIX: &str = "pyrra.dev/";
const INDICATORS: [&str; 4] = ["ratio", "latency", "latencyNative", "bool_gauge"];

struct Tier {
    name: &'static str,
    /// The key under `severities`, and its default.
    severity: (&'static str, &'static str),
    burn_rate: u64,
    /// The long window, the short window and `for`, for an SLO of 28 days.
    minutes: [u64; 3],
}

const TIERS: [Tier; 4] = [
    Tier { name: "fast", severity: ("fastBurn", "critical"), burn_rate: 14, minutes: [60, 5, 2] },
    Tier {
        name: "medium",
        severity: ("mediumBurn", "critical"),
        burn_rate: 7,
        minutes: [360, 30, 15],
    },
    Tier {
        name: "slow",
        severity: ("slowBurn", "warning"),
        burn_rate: 2,
        minutes: [1_440, 120, 60],
    },
    Tier {
        name: "long-term",
        severity: ("longTermBurn", "warning"),
        burn_rate: 1,
        minutes: [5_760, 360, 180],
    },
];

impl Tier {
    /// The three times for an SLO's window, in whole minutes.
    fn times_us(&self, window_us: u64) -> [u64; 3] {
        self.minutes.map(|minutes| nearest_minute(window_us / (28 * DAY_US / MINUTE_US / minutes)))
    }
}

fn nearest_minute(us: u64) -> u64 {
    (us + MINUTE_US / 2) / MINUTE_US * MINUTE_US
}

/// Converts the SLOs of all `files`. `prometheus` is the URL for a DataSource. Fails if a file is
/// not YAML.
pub fn import(files: &[SourceFile], prometheus: Option<&str>) -> Result<Imported, Problem> {
    let mut writer = Writer::new(prometheus);
    for (file, document) in &documents(files)? {
        writer.report.file = (*file).to_owned();
        if document.get("kind").and_then(Node::text) != Some("ServiceLevelObjective") {
            let message = "skipped a document without kind: ServiceLevelObjective";
            writer.report.note(document.place(), message);
            continue;
        }
        let result = (writer.report.check_room(document))
            .and_then(|()| slo(document, &mut writer.report))
            .and_then(|slo| writer.add(document, slo));
        let name = given(document, "metadata").and_then(|all| all.get("name")?.text());
        writer.report.count(&format!("the SLO {:?}", name.unwrap_or_default()), result);
    }
    Ok(writer.finish())
}

fn slo<'n>(document: &'n Node, report: &mut Report) -> Result<Slo<'n>, Refusal> {
    let (metadata, spec) = (required(document, "metadata")?, required(document, "spec")?);
    let name = text(required(metadata, "name")?)?;
    let (ratio, fixed, group_by) = indicator(required(spec, "indicator")?, report)?;
    report.note_other_keys(spec, &["description", "target", "window", "indicator", "alerting"]);
    let window_us = nodes::parsed(spec, "window", window)?;
    let window_us = window_us.ok_or_else(|| Refusal::at(spec, "window is missing or empty"))?;
    let target_ppm = target_ppm(spec, "target", report)?;
    let mut labels = propagated(metadata, "labels", report)?;
    labels.insert("slo".to_owned(), name.to_owned());
    labels.extend(fixed);
    let absent = Node::new(Value::Mapping(Vec::new()), spec.place());
    let alerting = mapping(spec, "alerting")?.unwrap_or(&absent);
    report.note_other_keys(alerting, &["disabled", "burnrates", "absent", "name", "severities"]);
    let severities = mapping(alerting, "severities")?.unwrap_or(&absent);
    let known = ["absent", "fastBurn", "mediumBurn", "slowBurn", "longTermBurn"];
    report.note_other_keys(severities, &known);
    let severity = |(key, usual): (&str, &str)| {
        Ok::<_, Refusal>(given(severities, key).map_or(Ok(usual), text)?.to_owned())
    };
    let mut rules = Vec::new();
    if nodes::flag(alerting, "disabled")? != Some(true)
        && nodes::flag(alerting, "burnrates")? != Some(false)
    {
        let alert_name = given(alerting, "name").map_or(Ok("ErrorBudgetBurn"), text)?;
        for tier in &TIERS {
            rules.push(rule(tier, window_us, severity(tier.severity)?, alert_name));
        }
    }
    let no_data = match nodes::flag(alerting, "absent")? {
        Some(false) => NoData::Off,
        Some(true) | None => NoData::On {
            severity: severity(("absent", "critical"))?,
            for_us: absent_us(window_us, target_ppm),
        },
    };
    Ok(Slo {
        name: name.to_owned(),
        namespace: given(metadata, "namespace").map(text).transpose()?,
        service: labels.get("job").map_or(name, String::as_str).to_owned(),
        description: text_of(spec, "description")?,
        labels,
        ratio,
        group_by,
        window_us,
        target_ppm,
        annotations: propagated(metadata, "annotations", report)?,
        rules,
        no_data,
    })
}

fn window(text: &str) -> Result<u64, String> {
    let us = if text == "1y" { 365 * DAY_US } else { units::parse_duration(text)? };
    if !(60 * MINUTE_US..=400 * DAY_US).contains(&us) {
        return Err(format!("{text} is out of range (expected 1h to 400d)"));
    }
    Ok(us)
}

fn rule(tier: &Tier, window_us: u64, severity: String, alert_name: &str) -> Rule {
    let [long_us, short_us, for_us] = tier.times_us(window_us);
    let exhaustion_us = window_us / tier.burn_rate / 1_000_000 * 1_000_000;
    let times = [("long", long_us), ("short", short_us), ("exhaustion", exhaustion_us)];
    let mut labels = Labels::from(times.map(|(name, us)| (name.into(), prometheus_duration(us))));
    labels.insert("alertname".to_owned(), alert_name.to_owned());
    Rule {
        name: format!("{}-burn", tier.name),
        severity,
        burn_rate_milli: tier.burn_rate * 1_000,
        long_us,
        short_us,
        for_us,
        labels,
        annotations: Labels::new(),
    }
}

/// Pyrra reports a missing metric after the time that its first rule needs for a full outage.
fn absent_us(window_us: u64, target_ppm: u32) -> u64 {
    let [long_us, _, for_us] = TIERS[0].times_us(window_us);
    let share_ppm = TIERS[0].burn_rate * u64::from(1_000_000 - target_ppm);
    nearest_minute(long_us / 1_000_000 * share_ppm + for_us)
}

/// The labels or annotations that Pyrra gives to alerts, without their prefix.
fn propagated(metadata: &Node, key: &str, report: &mut Report) -> Result<Labels, Refusal> {
    let all = nodes::labels(metadata, key)?;
    if all.keys().any(|name| !name.starts_with(PREFIX)) {
        let message = format!("not kept: {key} without {PREFIX}, which Pyrra's alerts lack too");
        report.note(metadata.place(), message);
    }
    let stripped = |(name, value): (String, _)| Some((name.strip_prefix(PREFIX)?.into(), value));
    Ok(all.into_iter().filter_map(stripped).collect())
}

/// Returns the ratio, the labels that all of its events have, and those of its groups.
fn indicator(all: &Node, report: &mut Report) -> Result<(Ratio, Labels, Vec<String>), Refusal> {
    let mut found = INDICATORS.iter().filter_map(|kind| Some((*kind, given(all, kind)?)));
    let (Some((kind, node)), None) = (found.next(), found.next()) else {
        let message = format!("indicator needs exactly one of {}", INDICATORS.join(", "));
        return Err(Refusal::at(all, message));
    };
    report.note_other_keys(all, &INDICATORS);
    let of = |key| selector(required(node, key)?);
    let total = if kind == "bool_gauge" { selector(node)? } else { of("total")? };
    let by: Vec<String> = nodes::texts(node, "grouping")?.into_iter().map(String::from).collect();
    let all_events = Metric::of(total);
    let (ratio, keys) = match kind {
        "ratio" => {
            let bad = Metric::of(of("errors")?);
            (Ratio::Bad { counter: true, bad, total: all_events }, ["total", "errors"])
        }
        "latency" => {
            let good = Metric::of(of("success")?);
            (Ratio::Good { counter: true, good, total: all_events }, ["total", "success"])
        }
        "latencyNative" => (native_latency(node, total, &by)?, ["total", "latency"]),
        _ => {
            let [good, total] = ["sum", "count"].map(|function| {
                Metric::of(&sum_by(&by, &format!("{function}_over_time({total}[{{{{.window}}}}])")))
            });
            (Ratio::Good { counter: false, good, total }, ["metric"; 2])
        }
    };
    report.note_other_keys(node, &[keys[0], keys[1], "grouping"]);
    Ok((ratio, fixed_labels(total), by))
}

fn native_latency(node: &Node, selector: &str, by: &[String]) -> Result<Ratio, Refusal> {
    let limit_us = nodes::duration(node, "latency")?;
    let limit_us = limit_us.ok_or_else(|| Refusal::at(node, "latency is missing or empty"))?;
    let seconds = units::decimal(limit_us, 1_000_000);
    let histogram = sum_by(by, &format!("rate({selector}[{{{{.window}}}}])"));
    let total = format!("histogram_count({histogram})");
    // Without events the fraction is NaN, which the comparison drops.
    let good =
        format!("(histogram_fraction(0, {seconds}, {histogram}) >= 0) * {total} or 0 * {total}");
    Ok(Ratio::Good { counter: false, good: Metric::of(&good), total: Metric::of(&total) })
}

/// A string of PromQL, with its quotes.
const STRING: &str = r#""(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'|`[^`]*`"#;

/// The selector under `metric`.
fn selector(of: &Node) -> Result<&str, Refusal> {
    static SELECTOR: LazyLock<Regex> = LazyLock::new(|| {
        let pattern = format!(r#"^[a-zA-Z0-9_:]*[ \n]*(\{{(?:{STRING}|[^{{}}"'`])*\}})?$"#);
        Regex::new(&pattern).expect("a valid pattern")
    });
    let node = required(of, "metric")?;
    let written = text(node)?.trim();
    if written.is_empty() || !SELECTOR.is_match(written) {
        let message = r#"metric is not a selector, such as http_requests_total{job="shop"}"#;
        return Err(Refusal::at(node, message));
    }
    Ok(written)
}

/// The labels that a selector compares with `=`.
fn fixed_labels(selector: &str) -> Labels {
    static MATCHER: LazyLock<Regex> = LazyLock::new(|| {
        let pattern = format!(r"([a-zA-Z0-9_]+)[ \n]*(=~|!~|!=|=)[ \n]*({STRING})");
        Regex::new(&pattern).expect("a valid pattern")
    });
    let matchers = MATCHER.captures_iter(selector).map(|found| found.extract::<3>().1);
    let fixed = matchers.filter(|[name, op, _]| *op == "=" && *name != "__name__");
    let unquoted = |quoted: &str| {
        serde_json::from_str(quoted).unwrap_or_else(|_| quoted[1..quoted.len() - 1].to_owned())
    };
    fixed.map(|[name, _, value]| (name.to_owned(), unquoted(value))).collect()
}
