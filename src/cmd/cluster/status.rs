//! The command `status`: shows cluster health. It exits with 1 if the cluster is degraded.

use std::process::ExitCode;

use probity_api::{
    AlertCounts, Answer, CheckCounts, Member, ProberCounts, Runs, SpanExport, Status,
};

use crate::Outcome;
use crate::args::Format;
use crate::client::api::{Api, parse, print_answer};
use crate::render::alert_cells::held_by;
use crate::render::cells::{ago, cell, duration, optional, remaining};
use crate::render::output::{Column, Line, Table, paint};

/// The columns of the table of cluster members.
const MEMBER_COLUMNS: &[Column<Member>] = &[
    ("MEMBER", |m| cell(&m.name)),
    ("ADDRESS", |m| cell(&m.address)),
    ("ROLE", |m| cell(&m.role)),
    ("LAG", |m| optional(&super::members::lag(m))),
];

pub(crate) async fn status(api: &mut Api, format: Format) -> Outcome {
    let value = api.read("/api/v1/status").await?;
    print_answer(format, &value, lines)?;
    let is_well = parse::<Status>(&value)?.degraded.is_empty();
    Ok(if is_well { ExitCode::SUCCESS } else { ExitCode::from(crate::exit::NO) })
}

fn lines(Answer { as_of, body: status }: &Answer<Status>) -> Vec<Line> {
    let mut lines = summary(status);
    lines.push(Line::default());
    lines.extend(Table::of(MEMBER_COLUMNS, &status.members).lines());
    lines.push(Line::default());
    let age = duration(as_of.age_seconds);
    if status.degraded.is_empty() && status.checks.partly_failing > 0 {
        let text = "not degraded, but some checks fail in some runs or zones";
        lines.push(format!("{text}, as of {age} ago").into());
    } else if status.degraded.is_empty() && status.checks.unknown > 0 {
        lines
            .push(format!("not degraded, but some checks have no verdict, as of {age} ago").into());
    } else if status.degraded.is_empty() && status.unnotified_probes.is_some() {
        lines.push(
            format!("not degraded, but some outages would not alert, as of {age} ago").into(),
        );
    } else if status.degraded.is_empty() {
        lines.push(format!("all well, as of {age} ago").into());
    } else {
        lines.push(format!("degraded, as of {age} ago:").into());
        lines.extend(status.degraded.iter().map(|reason| Line::from(reason).indented()));
    }
    lines
}

/// One line for each part of the cluster, and for each exceptional state.
fn summary(status: &Status) -> Vec<Line> {
    let Status { cluster, term, index, .. } = status;
    let (name, id) = (cell(&cluster.name), cell(&cluster.id));
    let ProberCounts { alive, total, sick } = status.probers;
    let mut lines: Vec<Line> = vec![
        format!("cluster   {name} ({id}), command version {}", cluster.version).into(),
        match &status.leader {
            Some(leader) => {
                let (name, address) = (cell(&leader.name), cell(&leader.address));
                format!("leader    {name} ({address}), term {term}, index {index}").into()
            }
            None => Line::from("leader    ").then(paint("unknown")),
        },
        format!("probers   {alive} alive of {total}, {sick} sick").into(),
        checks_line(&status.checks).into(),
        alerts_line(&status.alerts).into(),
        account_line(&status.runs).into(),
    ];
    if let Some(halt) = &status.halt {
        let (reason, actor) = (cell(&halt.reason), cell(&halt.actor));
        lines.push(format!("HALT      {reason} (by {actor}, {})", ago(halt.at)).into());
    }
    for held in &status.held_alerts {
        lines.push(
            format!("alert     {} is suppressed by {}", held.alert, held_by(&held.held_by)).into(),
        );
    }
    for muted in &status.muted {
        let of = muted.of.as_ref().map_or("all alerts".to_owned(), |of| format!("alerts of {of}"));
        let (namespace, by, left) = (&muted.namespace, &muted.what, remaining(muted.until));
        lines.push(format!("muted     {of} in {namespace}, by {by} (ends in {left})").into());
    }
    lines.extend(status.check_notes.iter().map(|note| format!("note      {note}").into()));
    // The other gaps are listed as problems.
    for gap in status.zone_gaps.iter().filter(|gap| !gap.counts) {
        lines.push(format!("note      {}", gap.message).into());
    }
    lines.extend(status.unnotified_probes.iter().map(|l| format!("warning   {l}").into()));
    let differing = status.differing_settings.iter().chain(&status.differing_files);
    let notes = differing.chain(&status.dropped_records);
    lines.extend(notes.map(|line| format!("note      {line}").into()));
    for name in &status.game_days.running {
        lines.push(format!("game day  {name} is running").into());
    }
    lines.extend(status.span_exports.iter().map(|export| traces_line(export).into()));
    lines
}

fn traces_line(export: &SpanExport) -> String {
    let SpanExport { process, waiting, dropped, dropped_of_failures, .. } = export;
    let mut parts = Vec::new();
    if let Some(at) = export.dropped_at {
        let last = ago(at);
        parts.push(format!(
            "{dropped} spans dropped ({dropped_of_failures} of failures), last {last}"
        ));
    }
    if let Some(error) = &export.error {
        parts.push(format!("{waiting} spans wait, the last request failed: {error}"));
    }
    format!("traces    {process}: {}", parts.join("; "))
}

/// The alert counts. Acknowledged and held-back alerts also count as firing.
fn alerts_line(alerts: &AlertCounts) -> String {
    let AlertCounts { firing, acknowledged, held, pending, cooling_down } = *alerts;
    let of_firing: Vec<String> = [(acknowledged, "acknowledged"), (held, "suppressed")]
        .into_iter()
        .filter(|(count, _)| *count > 0)
        .map(|(count, word)| format!("{count} {word}"))
        .collect();
    let part = match of_firing.is_empty() {
        true => String::new(),
        false => format!(" ({})", of_firing.join(", ")),
    };
    format!("alerts    {firing} firing{part}, {cooling_down} cooling down, {pending} pending")
}

fn checks_line(CheckCounts { up, down, unknown, paused, blind, .. }: &CheckCounts) -> String {
    let blind = match blind {
        0 => String::new(),
        count => format!(" ({count} with no data)"),
    };
    let paused = match paused {
        0 => String::new(),
        count => format!(", {count} paused by maintenance"),
    };
    format!("checks    {up} up, {down} down, {unknown} unknown{blind}{paused}")
}

fn account_line(Runs { planned, good, bad, missed, pending, unexplained, .. }: &Runs) -> String {
    let missed: u64 = missed.values().sum();
    format!(
        "runs      {planned} planned = {good} good + {bad} bad + {missed} missed + {pending} \
         pending, {unexplained} unexplained"
    )
}
