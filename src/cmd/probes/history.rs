//! The command `history`: shows the bad runs and the latency of a probe as sparklines, by zone.

use std::process::ExitCode;

use probity_api::{History, Series, TimeSpan, uptime_percent};

use crate::Outcome;
use crate::args::{Format, HistoryArgs};
use crate::client::api::{Api, encode, print_answer};
use crate::client::kind::Kind;
use crate::client::lookup;
use crate::render::cells::{cell, date_time, duration, optional, seconds};
use crate::render::output::{Line, Table};

/// How many characters a sparkline has without `--step`.
const COLUMNS: u64 = 48;
const BARS: [char; 8] = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];

pub(crate) async fn show(api: &mut Api, args: HistoryArgs, format: Format) -> Outcome {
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
    print_answer(format, &api.read(&path).await?, |history| lines(name, history))?;
    Ok(ExitCode::SUCCESS)
}

fn lines(name: &str, history: &History) -> Vec<Line> {
    let (from, step) = (date_time(history.from), seconds(history.step_seconds as f64));
    let mut runs = Table::new(&["ZONE", "SHARE OF BAD RUNS", "UPTIME", "BAD", "MISSED"]);
    let mut latency = Table::new(&["ZONE", "P95 OF GOOD RUNS", "LOWEST", "HIGHEST"]);
    runs.row(runs_row("all".to_owned(), &history.total));
    for series in if history.pools.is_empty() { &history.zones } else { &history.pools } {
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
    for (count, problem) in [
        (history.targets_left_out, "targets are not included: choose one with --target"),
        (history.missing_files, "files of this history are missing on this coordinator"),
    ] {
        if count > 0 {
            lines.push(format!("{count} {problem}").into());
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
