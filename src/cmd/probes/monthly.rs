//! The SLOs and the longest incidents in the output of `uptime`.

use probity_api::{ComplianceResult, MonthlyReport, OutageState, compliance_summary};
use probity_proto::percent;

use crate::render::alert_cells::outage_length;
use crate::render::cells::{cell, optional};
use crate::render::output::{Line, Table};
use crate::render::slo_words::target;

/// The lines below the uptime. With `first_column` 1, the tables have no namespaces.
pub(super) fn lines(report: &MonthlyReport, first_column: usize) -> Vec<Line> {
    let mut lines = Vec::new();
    if !report.slos.is_empty() {
        let summary = format!("SLOs: {}", compliance_summary(&report.slos));
        lines.extend([Line::default(), summary.into(), Line::default()]);
        lines.extend(slos(report, first_column).lines());
    }
    if !report.incidents.is_empty() {
        lines.extend([Line::default(), "Longest incidents:".into(), Line::default()]);
        lines.extend(incidents(report, first_column).lines());
    }
    for caveat in report.caveats() {
        lines.extend([Line::default(), caveat.into()]);
    }
    lines
}

fn slos(report: &MonthlyReport, first_column: usize) -> Table {
    let header =
        ["NAMESPACE", "SLO", "PERIOD", "RESULT", "OBJECTIVE", "ACHIEVED", "BUDGET SPENT", "NOTE"];
    let mut rows = Vec::new();
    for slo in &report.slos {
        rows.extend(slo.status.periods.iter().map(|period| (slo, period)));
    }
    rows.sort_by_key(|(_, period)| period.result != ComplianceResult::Missed);
    let mut table = Table::new(&header[first_column..]);
    for (slo, period) in rows {
        let cells = [
            cell(&slo.metadata.namespace),
            cell(&slo.metadata.name),
            cell(&period.period.name),
            period.verdict(),
            target(period.target_ppm),
            optional(&period.achieved_ppm.map(|ppm| percent::exact(ppm.into()))),
            optional(&period.spent_ppm.map(percent::exact)),
            cell(slo.status.remarks_of(period)),
        ];
        table.row(cells.into_iter().skip(first_column));
    }
    table
}

fn incidents(report: &MonthlyReport, first_column: usize) -> Table {
    let header = ["NAMESPACE", "INCIDENT", "BEGAN", "LASTED", "PROBLEM"];
    let mut table = Table::new(&header[first_column..]);
    for incident in &report.incidents {
        let outage = &incident.outage;
        let is_growing = outage.state == OutageState::Failing && outage.has_length();
        let cells = [
            cell(&incident.namespace),
            cell(incident.number),
            report.uptime.local_time(outage.started_at),
            outage_length(outage) + if is_growing { " so far" } else { "" },
            cell(&incident.headline),
        ];
        table.row(cells.into_iter().skip(first_column));
    }
    table
}
