//! Implements `probity slo explain`. The command shows an SLO's goal (such as 99.9%), its alert
//! rules, and its remaining error budget.

use std::process::ExitCode;

use probity_api::{Object, Rule, Slo, Window};

use crate::Outcome;
use crate::api::{Api, print_answer};
use crate::args::Format;
use crate::cells::{cell, decimal, duration, percent};
use crate::kind::Kind;
use crate::output::{Column, Line, Table};

/// The columns of the table of alert rules.
const RULE_COLUMNS: &[Column<Rule>] = &[
    ("RULE", |r| cell(&r.name)),
    ("SEVERITY", |r| cell(&r.severity)),
    ("BURN RATE", |r| format!("{}x", decimal(r.burn_rate))),
    ("LONG/SHORT", |r| format!("{}/{}", duration(r.long_seconds), duration(r.short_seconds))),
    ("NOW", |r| format!("{}x/{}x", decimal(r.long_burn), decimal(r.short_burn))),
    ("STATE", |r| cell(&r.state)),
    ("FULL OUTAGE ALERTS AFTER", |r| duration(r.full_outage_fires_after_seconds)),
    ("BAD RUNS TO ALERT", |r| match r.one_failure_fires {
        true => "1: a single bad run alerts".to_owned(),
        false => cell(r.failures_to_fire),
    }),
];

pub(super) async fn explain(api: &mut Api, name: &str, format: Format) -> Outcome {
    print_answer(format, &api.read(&api.item_path(Kind::SLO, name)).await?, explanation)?;
    Ok(ExitCode::SUCCESS)
}

pub(super) fn headline(Object { metadata, status, .. }: &Object<Slo>) -> String {
    format!(
        "SLO {}: {} over {}, budget left {} ({})",
        metadata.name,
        percent(status.target_ppm),
        duration(status.window_seconds),
        duration(status.budget.left_seconds),
        percent(status.budget.left_ppm),
    )
}

pub(super) fn explanation(slo: &Object<Slo>) -> Vec<Line> {
    let status = &slo.status;
    let Window { planned, good, bad, missed, excluded } = status.window;
    let excluded = match excluded {
        0 => String::new(),
        count => format!(", {count} excluded by maintenance or game days"),
    };
    let head = [
        headline(slo),
        format!(
            "  of probe {}: {good} good, {bad} bad, {missed} missed{excluded} of {planned} planned \
             in the window",
            status.probe
        ),
        format!("  the whole budget is {} of a full outage", duration(status.budget.total_seconds)),
        String::new(),
    ];
    let mut lines: Vec<Line> = head.into_iter().map(Line::from).collect();
    lines.extend(Table::of(RULE_COLUMNS, &status.rules).lines());
    if status.no_data {
        lines.push(
            "no data: too many runs are missing; a firing alert stays until data returns".into(),
        );
    }
    lines.extend(status.silent.iter().flatten().map(Line::from));
    lines
}
