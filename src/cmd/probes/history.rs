//! The command `history`: shows the bad runs and the latency of a probe as sparklines, by zone.
//! A ping also gets its loss, round trips and jitter. CSV has one row for each zone and step.

use std::process::ExitCode;

use probity_api::{History, Packets, Series, TimeSpan, csv, uptime_percent};

use crate::Outcome;
use crate::args::{HistoryArgs, Output};
use crate::client::api::{Api, encode, parse, print_answer};
use crate::client::kind::Kind;
use crate::client::lookup;
use crate::render::cells::{cell, date_time, duration, optional, seconds};
use crate::render::output::{Line, Table, print_error, print_lines};
use crate::render::packet_cells;

/// How many characters a sparkline has without `--step`.
const COLUMNS: u64 = 48;
const BARS: [char; 8] = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];

pub(crate) async fn show(api: &mut Api, args: HistoryArgs, output: Output) -> Outcome {
    let found = lookup::find(api, &args.name.query(&[Kind::PROBE])?).await?;
    let name = &found.name;
    let HistoryArgs { since, until, .. } = args;
    let span = TimeSpan { since: Some(since), until };
    let length_us = span.length_us(jiff::Timestamp::now().as_microsecond()).unwrap_or(0);
    let step_s = args.step.unwrap_or(length_us.unsigned_abs() / COLUMNS).div_ceil(1_000_000);
    let (namespace, probe) = (encode(&api.namespace), encode(name));
    let mut path = format!("/api/v1/history/{namespace}/{probe}?since={since}&step={step_s}s");
    if let Some(until) = until {
        path.push_str(&format!("&until={until}"));
    }
    if let Some(target) = args.target.as_ref().or(found.target.as_ref()) {
        path.push_str(&format!("&target={}", encode(target)));
    }
    let value = api.read(&path).await?;
    if output == Output::Csv {
        let history: History = parse(&value)?;
        print_lines(&csv_lines(&history));
        omissions(&history).into_iter().for_each(print_error);
    } else {
        print_answer(output.format(), &value, |history| lines(name, history))?;
    }
    Ok(ExitCode::SUCCESS)
}

fn zones(history: &History) -> &[Series] {
    if history.pools.is_empty() { &history.zones } else { &history.pools }
}

fn lines(name: &str, history: &History) -> Vec<Line> {
    let (from, step) = (date_time(history.from), seconds(history.step_seconds as f64));
    let mut runs = Table::new(&["ZONE", "SHARE OF BAD RUNS", "UPTIME", "BAD", "MISSED"]);
    let mut latency = Table::new(&["ZONE", "P95 OF GOOD RUNS", "LOWEST", "HIGHEST"]);
    runs.row(runs_row("all".to_owned(), &history.total));
    for series in zones(history) {
        runs.row(runs_row(cell(&series.zone), series));
        latency.row(latency_row(series));
    }
    let mut lines = vec![Line::from(format!(
        "Probe {name} since {from}; each character covers {step}, · means no runs"
    ))];
    for table in [runs, latency] {
        lines.push("".into());
        lines.extend(table.lines());
    }
    lines.extend(packet_lines(history));
    lines.extend(omissions(history).into_iter().map(Line::from));
    lines
}

fn omissions(history: &History) -> Vec<String> {
    let all = [
        (history.targets_left_out, "targets are not included: choose one with --target"),
        (history.missing_files, "files of this history are missing on this coordinator"),
    ];
    let found = all.into_iter().filter(|(count, _)| *count > 0);
    found.map(|(count, problem)| format!("{count} {problem}")).collect()
}

/// The loss of a ping over time, and its figures of the whole period.
fn packet_lines(history: &History) -> Vec<Line> {
    let pings = Vec::from_iter(zones(history).iter().filter(|series| !series.packets.is_empty()));
    if pings.is_empty() {
        return Vec::new();
    }
    let mut loss = Table::new(&["ZONE", "PACKET LOSS", "HIGHEST"]);
    for series in &pings {
        loss.row(loss_row(series));
    }
    let totals = pings.iter().map(|series| (series.zone.as_str(), Packets::total(&series.packets)));
    let gap = vec![Line::default()];
    [gap.clone(), loss.lines(), gap, packet_cells::table("ZONE", totals)].concat()
}

fn loss_row(series: &Series) -> [String; 3] {
    // A full bar means at least this loss, so that a single lost packet looks small.
    const FULL_MIN: f64 = 0.1;
    let loss = |step: &Packets| step.loss().unwrap_or(0.0);
    let worst = series
        .packets
        .iter()
        .filter(|step| step.sent > 0)
        .max_by(|a, b| loss(a).total_cmp(&loss(b)));
    let full = worst.map_or(0.0, loss).max(FULL_MIN);
    let line = sparkline(series.packets.iter().map(|step| Some(step.loss()? / full)));
    [cell(&series.zone), line, optional(&worst.and_then(Packets::loss_percent))]
}

/// A header, and the cell of a series in one step. `None` is an empty cell.
type CsvColumn = (&'static str, fn(&Series, usize) -> Option<f64>);

const CSV_COLUMNS: &[CsvColumn] = &[
    ("good", |s, step| Some(*s.good.get(step)? as f64)),
    ("bad", |s, step| Some(*s.bad.get(step)? as f64)),
    ("missed", |s, step| Some(*s.missed.get(step)? as f64)),
    ("excused", |s, step| Some(*s.excused.get(step)? as f64)),
    ("watched_seconds", |s, step| s.watched_seconds.get(step).copied()),
    ("down_seconds", |s, step| s.down_seconds.get(step).copied()),
    ("p50_seconds", |s, step| *s.p50_seconds.get(step)?),
    ("p95_seconds", |s, step| *s.p95_seconds.get(step)?),
    ("p99_seconds", |s, step| *s.p99_seconds.get(step)?),
    ("packets_sent", |s, step| Some(s.packets.get(step)?.sent as f64)),
    ("packets_received", |s, step| Some(s.packets.get(step)?.received as f64)),
    ("round_trip_p5_seconds", |s, step| s.packets.get(step)?.p5_seconds),
    ("round_trip_p50_seconds", |s, step| s.packets.get(step)?.p50_seconds),
    ("round_trip_p95_seconds", |s, step| s.packets.get(step)?.p95_seconds),
    ("jitter_seconds", |s, step| s.packets.get(step)?.jitter_seconds),
    ("jitter_pairs", |s, step| Some(s.packets.get(step)?.jitter_pairs as f64)),
];

/// The total has no rows, so that a spreadsheet can add up the counts.
fn csv_lines(history: &History) -> Vec<String> {
    let headers = Vec::from_iter(CSV_COLUMNS.iter().map(|(header, _)| *header));
    let mut lines = vec![format!("start_utc,zone,{}", headers.join(","))];
    for series in zones(history) {
        for step in 0..series.good.len() {
            let start_s = history.from.as_second() + history.step_seconds * step as i64;
            let start = date_time(jiff::Timestamp::from_second(start_s).ok());
            let mut cells = vec![start, csv::name(&series.zone)];
            let values = CSV_COLUMNS.iter().map(|(_, read)| read(series, step));
            cells.extend(values.map(|value| value.map(|n| n.to_string()).unwrap_or_default()));
            lines.push(cells.join(","));
        }
    }
    lines
}

fn runs_row(zone: String, series: &Series) -> [String; 5] {
    let [bad, missed] = [&series.bad, &series.missed].map(|n| cell(n.iter().sum::<u64>()));
    let uptime = series.uptime(usize::MAX).map(|share| uptime_percent(share) + "%");
    [zone, sparkline(series.bad_shares().into_iter()), optional(&uptime), bad, missed]
}

fn latency_row(series: &Series) -> [String; 4] {
    let values = || series.p95_seconds.iter().copied();
    let lowest = values().flatten().reduce(f64::min);
    let highest = values().flatten().reduce(f64::max);
    // A full bar means at least twice the lowest latency, so that small variations look flat.
    let height = |value: Option<f64>| Some((value? - lowest?) / (highest? - lowest?).max(lowest?));
    let line = sparkline(values().map(height));
    [cell(&series.zone), line, duration(lowest), duration(highest)]
}

/// Draws a one-line bar chart, with one bar per value. Each value is a fraction between 0 and 1,
/// such as the share of bad runs. Heights are rounded up, so that even a single bad run looks
/// different from none.
fn sparkline(values: impl Iterator<Item = Option<f64>>) -> String {
    values.map(|value| value.map_or('·', |v| BARS[((v * 7.0).ceil() as usize).min(7)])).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A step without runs, a clean one, and one with a loss of 20 %.
    fn ping() -> History {
        let step = |sent, received| Packets {
            sent,
            received,
            p50_seconds: Some(0.008),
            ..Packets::default()
        };
        let packets = vec![Packets::default(), step(300, 300), step(100, 80)];
        let series =
            Series { zone: "ams".to_owned(), good: vec![0, 15, 5], packets, ..Series::default() };
        History { step_seconds: 300, zones: vec![series], ..History::default() }
    }

    #[test]
    fn loss_of_a_period_is_that_of_its_packets() {
        let text = format!("{:?}", packet_lines(&ping()));

        assert_eq!(loss_row(&ping().zones[0]), ["ams", "·▁█", "20 %"]);
        for words in ["5 %", "20 of 400", "8.0 ms"] {
            assert!(text.contains(words), "{words:?} is not in {text}");
        }
    }

    #[test]
    fn csv_has_counts_and_leaves_unknown_values_empty() {
        let lines = csv_lines(&ping());

        assert_eq!(lines[3], "1970-01-01 00:10:00,\"ams\",5,,,,,,,,,100,80,,0.008,,,0");
        assert_eq!(lines[0].split(',').count(), lines[3].split(',').count());
    }

    #[test]
    fn single_bad_run_differs_from_none_and_from_no_data() {
        let (good, bad) = (vec![0, 500, 495, 0], vec![0, 0, 1, 4]);
        let (watched_seconds, down_seconds) =
            (vec![0.0, 500.0, 496.0, 4.0], vec![0.0, 0.0, 1.0, 4.0]);
        let series = Series {
            good,
            bad,
            missed: vec![3],
            watched_seconds,
            down_seconds,
            ..Series::default()
        };
        assert_eq!(runs_row("eu".to_owned(), &series), ["eu", "·▁▂█", "99.500%", "5", "3"]);
    }
}
