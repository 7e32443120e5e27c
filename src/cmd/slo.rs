//! Implements `probity slo explain`. The command shows an SLO's goal (such as 99.9%), its alert
//! rules, and its remaining error budget.

use std::process::ExitCode;

use serde_json::Value;

use crate::Outcome;
use crate::api::Api;
use crate::args::Format;
use crate::output::{Column, Line, Table, cell, duration, list, percent, print_result, texts};

/// The columns of the table of alert rules.
const RULE_COLUMNS: &[Column] = &[
    Column::field("RULE", cell, "name"),
    Column::field("SEVERITY", cell, "severity"),
    Column::field("BURN RATE", factor, "burnRate"),
    Column::computed("LONG/SHORT", |rule| {
        format!("{}/{}", duration(rule, "longSeconds"), duration(rule, "shortSeconds"))
    }),
    Column::computed("NOW", |rule| {
        format!("{}/{}", factor(rule, "longBurn"), factor(rule, "shortBurn"))
    }),
    Column::field("STATE", cell, "state"),
    Column::field("FULL OUTAGE ALERTS AFTER", duration, "fullOutageFiresAfterSeconds"),
    Column::computed("BAD RUNS TO ALERT", |rule| {
        if rule["oneFailureFires"] == true {
            "1: a single bad run alerts".to_owned()
        } else {
            cell(rule, "failuresToFire")
        }
    }),
];

fn factor(value: &Value, path: &str) -> String {
    format!("{}x", cell(value, path))
}

pub(super) async fn explain(api: &mut Api, name: &str, format: Format) -> Outcome {
    let value = api.read(&super::kinds::SLOS.item_path(&api.namespace, name)).await?;
    print_result(format, &value, || explanation(&value));
    Ok(ExitCode::SUCCESS)
}

pub(super) fn headline(value: &Value) -> String {
    let status = &value["status"];
    format!(
        "SLO {}: {} over {}, budget left {} ({})",
        cell(value, "metadata.name"),
        percent(status, "targetPpm"),
        duration(status, "windowSeconds"),
        duration(status, "budget.leftSeconds"),
        percent(status, "budget.leftPpm"),
    )
}

pub(super) fn explanation(value: &Value) -> Vec<Line> {
    let status = &value["status"];
    let window = |key: &str| cell(status, &format!("window.{key}"));
    let excluded = match window("excluded").as_str() {
        "0" | "-" => String::new(),
        count => format!(", {count} excluded by maintenance"),
    };
    let head = [
        headline(value),
        format!(
            "  of probe {}: {} good, {} bad, {} missed{excluded} of {} planned in the window",
            cell(status, "probe"),
            window("good"),
            window("bad"),
            window("missed"),
            window("planned")
        ),
        format!(
            "  the whole budget is {} of a full outage",
            duration(status, "budget.totalSeconds")
        ),
        String::new(),
    ];
    let mut lines: Vec<Line> = head.into_iter().map(Line::from).collect();
    lines.extend(Table::of(RULE_COLUMNS, list(status, "rules")).lines());
    if status["noData"] == true {
        lines.push(
            "no data: too many runs are missing; a firing alert stays until data returns".into(),
        );
    }
    lines.extend(texts(status, "silent").into_iter().map(Line::from));
    lines
}
