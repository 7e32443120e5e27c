//! The command `slo report`: which periods met their objective, as a table or as CSV.

use std::process::ExitCode;

use probity_api::csv::text;
use probity_api::{Compliance, List, Object, PeriodResult, compliance_summary};
use probity_proto::percent;
use probity_proto::units::decimal;
use serde_json::Value;

use crate::Outcome;
use crate::args::{Format, Output};
use crate::client::api::{parse, print_answer};
use crate::render::cells::{cell, optional};
use crate::render::output::{Line, Table, print_lines};
use crate::render::slo_words::{amount, target};

/// A column: its header, and how to make the cell of one period of an objective.
type Column = (&'static str, fn(&Object<Compliance>, &PeriodResult) -> String);

const NAMESPACE: Column = ("NAMESPACE", |o, _| cell(&o.metadata.namespace));
const COLUMNS: [Column; 6] = [
    ("SLO", |o, _| cell(&o.metadata.name)),
    ("PERIOD", |_, p| cell(&p.period.name)),
    ("RESULT", |_, p| p.verdict()),
    ("OBJECTIVE", |_, p| target(p.target_ppm)),
    ("ACHIEVED", |_, p| optional(&p.achieved_ppm.map(|ppm| percent::exact(ppm.into())))),
    ("PERIOD BUDGET SPENT", |_, p| optional(&p.spent_ppm.map(percent::exact))),
];
const WIDE: [Column; 5] = [
    ("TIME ZONE", |_, p| cell(&p.period.time_zone)),
    ("UNIT", |_, p| cell(&p.unit)),
    ("GOOD", |_, p| optional(&p.amounts.as_ref().map(|a| amount(&p.unit, a.good)))),
    ("BAD", |_, p| optional(&p.amounts.as_ref().map(|a| amount(&p.unit, a.bad)))),
    ("EXCLUDED", |_, p| optional(&p.amounts.as_ref().map(|a| amount(&p.unit, a.excluded)))),
];
const NOTE: Column = ("NOTE", |o, p| cell(o.status.remarks_of(p)));

const CSV_COLUMNS: [Column; 18] = [
    ("namespace", |o, _| text(&o.metadata.namespace)),
    ("slo", |o, _| text(&o.metadata.name)),
    ("objective", |o, _| text(o.status.objective.as_deref().unwrap_or_default())),
    ("period", |_, p| text(&p.period.name)),
    ("time_zone", |_, p| text(&p.period.time_zone)),
    ("start", |_, p| p.period.start.to_string()),
    ("end", |_, p| p.period.end.to_string()),
    ("state", |_, p| text(p.state.as_str())),
    ("result", |_, p| text(p.result.as_str())),
    ("target", |_, p| ratio(Some(p.target_ppm).filter(|ppm| *ppm > 0))),
    ("achieved", |_, p| ratio(p.achieved_ppm)),
    ("budget_spent", |_, p| ratio(p.spent_ppm)),
    ("covered", |_, p| ratio(Some(p.covered_ppm))),
    ("unit", |_, p| text(p.unit.as_str())),
    ("good", |_, p| p.amounts.as_ref().map(|a| a.good.to_string()).unwrap_or_default()),
    ("bad", |_, p| p.amounts.as_ref().map(|a| a.bad.to_string()).unwrap_or_default()),
    ("excluded", |_, p| p.amounts.as_ref().map(|a| a.excluded.to_string()).unwrap_or_default()),
    ("deleted_at", |o, _| o.status.deleted_at.map(|at| format!("{at:.0}")).unwrap_or_default()),
];

pub(super) fn show(value: &Value, output: Output, has_namespaces: bool) -> Outcome {
    if output == Output::Csv {
        let header = CSV_COLUMNS.map(|(name, _)| name).join(",");
        let all: List<Compliance> = parse(value)?;
        let rows = rows(&all, &CSV_COLUMNS).map(|cells| cells.join(","));
        print_lines(&std::iter::once(header).chain(rows).collect::<Vec<_>>());
    } else {
        let is_wide = output.format() == Format::Wide;
        print_answer(output.format(), value, |all| lines(all, has_namespaces, is_wide))?;
    }
    Ok(ExitCode::SUCCESS)
}

fn rows(all: &List<Compliance>, columns: &[Column]) -> impl Iterator<Item = Vec<String>> {
    let periods = all.items.iter().flat_map(|o| o.status.periods.iter().map(move |p| (o, p)));
    periods.map(|(objective, p)| columns.iter().map(|(_, cell)| cell(objective, p)).collect())
}

fn lines(all: &List<Compliance>, has_namespaces: bool, is_wide: bool) -> Vec<Line> {
    let summary = Line::from(compliance_summary(&all.items));
    if all.items.is_empty() {
        return vec![summary];
    }
    let mut columns: Vec<Column> = has_namespaces.then_some(NAMESPACE).into_iter().collect();
    columns.extend(COLUMNS);
    columns.extend(WIDE.into_iter().filter(|_| is_wide));
    columns.push(NOTE);
    let mut table = Table::new(&columns.iter().map(|(header, _)| *header).collect::<Vec<_>>());
    rows(all, &columns).for_each(|cells| table.row(cells));
    [vec![summary, Line::default()], table.lines()].concat()
}

fn ratio(ppm: Option<impl Into<u64>>) -> String {
    ppm.map(|ppm| decimal(ppm.into(), 1_000_000)).unwrap_or_default()
}
