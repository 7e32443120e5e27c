//! The command `status`: shows cluster health. It exits with 1 if the cluster is degraded.

use std::process::ExitCode;

use serde_json::Value;

use crate::Outcome;
use crate::api::Api;
use crate::args::Format;
use crate::output::{
    Column, Line, Table, ago, cell, duration, list, paint, print_result, remaining, texts,
};

/// The columns of the table of cluster members.
const MEMBER_COLUMNS: &[Column] = &[
    Column::field("MEMBER", cell, "name"),
    Column::field("ADDRESS", cell, "address"),
    Column::field("ROLE", cell, "role"),
    Column::computed("LAG", super::cluster::lag),
];

pub(super) async fn status(api: &mut Api, format: Format) -> Outcome {
    let value = api.read("/api/v1/status").await?;
    print_result(format, &value, || lines(&value));
    let degraded = list(&value, "degraded").next().is_some();
    Ok(if degraded { ExitCode::from(crate::exit::NO) } else { ExitCode::SUCCESS })
}

fn lines(value: &Value) -> Vec<Line> {
    let mut lines = summary(value);
    if value["members"].is_array() {
        lines.push(Line::default());
        lines.extend(Table::of(MEMBER_COLUMNS, list(value, "members")).lines());
    }
    lines.push(Line::default());
    let age = duration(value, "asOf.ageSeconds");
    let reasons = texts(value, "degraded");
    if reasons.is_empty() {
        lines.push(format!("all well, as of {age} ago").into());
    } else {
        lines.push(format!("degraded, as of {age} ago:").into());
        lines.extend(reasons.into_iter().map(|reason| Line::from(reason).indented()));
    }
    lines
}

/// One line for each part of the cluster, and for each exceptional state.
fn summary(value: &Value) -> Vec<Line> {
    let mut lines: Vec<Line> = vec![
        format!(
            "cluster   {} ({}), command version {}",
            cell(value, "cluster.name"),
            cell(value, "cluster.id"),
            cell(value, "cluster.version")
        )
        .into(),
        match value["leader"].as_object() {
            Some(_) => format!(
                "leader    {} ({}), term {}, index {}",
                cell(value, "leader.name"),
                cell(value, "leader.address"),
                cell(value, "term"),
                cell(value, "index")
            )
            .into(),
            None => Line::from("leader    ").then(paint("unknown")),
        },
        format!(
            "probers   {} alive of {}, {} sick",
            cell(value, "probers.alive"),
            cell(value, "probers.total"),
            cell(value, "probers.sick")
        )
        .into(),
        checks_line(value).into(),
        alerts(value).into(),
        account_line(&value["runs"]).into(),
    ];
    if value["halt"].is_object() {
        let [reason, actor] = ["halt.reason", "halt.actor"].map(|path| cell(value, path));
        let at = ago(value, "halt.at");
        lines.push(format!("HALT      {reason} (by {actor}, {at})").into());
    }
    for held in list(value, "heldAlerts") {
        let (alert, by) = (cell(held, "alert"), super::alert_cells::held_by(held));
        lines.push(format!("held back {alert} by {by}").into());
    }
    for muted in list(value, "muted") {
        let [namespace, of, by] = ["namespace", "of", "what"].map(|field| cell(muted, field));
        let of =
            if muted["of"].is_null() { "all alerts".to_owned() } else { format!("alerts of {of}") };
        let left = remaining(muted, "until");
        lines.push(format!("muted     {of} in {namespace}, by {by} (ends in {left})").into());
    }
    for name in texts(value, "gameDays.running") {
        lines.push(format!("game day  {name} is running").into());
    }
    lines
}

/// The alert counts. Acknowledged and held-back alerts also count as firing.
fn alerts(value: &Value) -> String {
    let of_firing: Vec<String> = [("acknowledged", "acknowledged"), ("held", "held back")]
        .into_iter()
        .filter_map(|(field, word)| Some((value["alerts"][field].as_u64()?, word)))
        .filter(|(count, _)| *count > 0)
        .map(|(count, word)| format!("{count} {word}"))
        .collect();
    let part = match of_firing.is_empty() {
        true => String::new(),
        false => format!(" ({})", of_firing.join(", ")),
    };
    let [firing, cooling, pending] =
        ["firing", "coolingDown", "pending"].map(|state| cell(&value["alerts"], state));
    format!("alerts    {firing} firing{part}, {cooling} cooling down, {pending} pending")
}

fn checks_line(value: &Value) -> String {
    let [up, down, unknown, paused] =
        ["up", "down", "unknown", "paused"].map(|verdict| cell(&value["checks"], verdict));
    let paused = match paused.as_str() {
        "0" | "-" => String::new(),
        count => format!(", {count} paused by maintenance"),
    };
    format!("checks    {up} up, {down} down, {unknown} unknown{paused}")
}

fn account_line(runs: &Value) -> String {
    let missed: u64 =
        runs["missed"].as_object().map_or(0, |m| m.values().filter_map(Value::as_u64).sum());
    let unexplained = cell(runs, "unexplained");
    format!(
        "runs      {} planned = {} good + {} bad + {missed} missed + {} pending, {unexplained} \
         unexplained",
        cell(runs, "planned"),
        cell(runs, "good"),
        cell(runs, "bad"),
        cell(runs, "pending"),
    )
}
