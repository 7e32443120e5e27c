//! The command `uptime`: the report about a month, as tables or as CSV.

use std::process::ExitCode;

use probity_api::{MonthlyReport, ProbeUptime, UptimeReport, uptime_percent};

use super::monthly;
use crate::Outcome;
use crate::args::{Output, UptimeArgs};
use crate::client::api::{Api, encode, parse, print_answer};
use crate::render::cells::{cell, duration, optional};
use crate::render::output::{Column, Line, Table, print_lines};

const COLUMNS: [Column<ProbeUptime>; 9] = [
    ("NAMESPACE", |p| cell(&p.metadata.namespace)),
    ("PROBE", |p| cell(&p.metadata.name)),
    ("UPTIME", |p| optional(&p.uptime.map(|share| uptime_percent(share) + "%"))),
    ("DOWN", |p| duration(Some(p.down_seconds).filter(|seconds| *seconds > 0.0))),
    ("OUTAGES", |p| cell(p.outage_count)),
    ("LONGEST", |p| duration(p.longest_seconds())),
    ("MAINTENANCE", |p| duration(Some(p.maintenance_seconds).filter(|seconds| *seconds > 0.0))),
    ("NOTE", |p| cell(p.remarks())),
    ("DISPLAY NAME", |p| cell(p.metadata.shown_name())),
];

pub(crate) async fn show(api: &mut Api, args: UptimeArgs, output: Output) -> Outcome {
    let mut path = format!("/api/v1/uptime?timeZone={}", encode(&args.time_zone));
    if let Some(month) = args.month {
        path += &format!("&month={}", month.strftime("%Y-%m"));
    }
    if !args.all_namespaces {
        path += &format!("&namespace={}", encode(&api.namespace));
    }
    if let Some(selector) = &args.selector {
        path += &format!("&selector={}", encode(selector));
    }
    let value = api.read(&path).await?;
    if output == Output::Csv {
        let report: UptimeReport = parse(&value)?;
        print_lines(&if args.outages { report.outages_csv() } else { report.csv() });
    } else {
        print_answer(output.format(), &value, |report| lines(report, &args))?;
    }
    Ok(ExitCode::SUCCESS)
}

fn lines(whole: &MonthlyReport, args: &UptimeArgs) -> Vec<Line> {
    let report = &whole.uptime;
    let mut lines = vec![Line::from(report.summary())];
    let first_column = usize::from(!args.all_namespaces);
    if report.items.iter().all(|probe| probe.uptime.is_none()) {
        lines.push("Choose another month with --month YYYY-MM.".into());
    } else {
        let table = if args.outages {
            outages(report, first_column)
        } else {
            let end = COLUMNS.len() - usize::from(!has_display_names(report));
            Table::of(&COLUMNS[first_column..end], report.worst_first())
        };
        lines.push(Line::default());
        lines.extend(table.lines());
    }
    if !args.outages {
        lines.extend(monthly::lines(whole, first_column));
    }
    lines
}

fn has_display_names(report: &UptimeReport) -> bool {
    report.items.iter().any(|probe| probe.metadata.display_name.is_some())
}

fn outages(report: &UptimeReport, first_column: usize) -> Table {
    let header = ["NAMESPACE", "PROBE", "FROM", "UNTIL", "DOWN", "NOTE", "TARGET", "DISPLAY NAME"];
    let end = header.len() - usize::from(!has_display_names(report));
    let mut table = Table::new(&header[first_column..end]);
    for (probe, outage) in report.outages() {
        let cells = [
            cell(&probe.metadata.namespace),
            cell(&probe.metadata.name),
            report.local_time(outage.start),
            if outage.is_ongoing { "ongoing".to_owned() } else { report.local_time(outage.end) },
            duration(outage.own_down_seconds()),
            cell(probe.remark_of(outage)),
            cell(&outage.target),
            cell(probe.metadata.shown_name()),
        ];
        table.row(cells.into_iter().take(end).skip(first_column));
    }
    table
}

#[cfg(test)]
mod tests {
    use probity_api::DownPeriod;

    use super::*;

    #[test]
    fn ongoing_outage_has_no_end() {
        for is_ongoing in [true, false] {
            let end = "2026-12-23T03:31:56Z".parse().expect("a time");
            let outage = DownPeriod { end, is_ongoing, ..DownPeriod::default() };
            let items = vec![ProbeUptime { outages: vec![outage], ..ProbeUptime::default() }];

            let lines = outages(&UptimeReport { items, ..UptimeReport::default() }, 1).lines();

            let row = lines[1].as_written();
            assert_eq!(row.contains("ongoing"), is_ongoing, "{row}");
            assert_eq!(row.contains("03:31:56"), !is_ongoing, "{row}");
        }
    }
}
