//! The command `history`: shows the bad runs and the latency of a probe as sparklines, by zone.

use std::process::ExitCode;

use serde_json::Value;

use crate::Outcome;
use crate::api::{Api, encode};
use crate::args::{Format, HistoryArgs};
use crate::output::{Line, Table, cell, date_time, duration, list, print_result, seconds};

/// How many characters a sparkline has without `--step`.
const COLUMNS: u64 = 48;
const BARS: [char; 8] = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];

pub(super) async fn show(api: &mut Api, args: HistoryArgs, format: Format) -> Outcome {
    let name = args.name.strip_prefix("probe/").unwrap_or(&args.name);
    let [since_s, step_s] =
        [args.since, args.step.unwrap_or(args.since / COLUMNS)].map(|us| us.div_ceil(1_000_000));
    let (namespace, probe) = (encode(&api.namespace), encode(name));
    let mut path = format!("/api/v1/history/{namespace}/{probe}?since={since_s}s&step={step_s}s");
    if let Some(target) = &args.target {
        path.push_str(&format!("&target={}", encode(target)));
    }
    let history = api.read(&path).await?;
    print_result(format, &history, || lines(name, &history));
    Ok(ExitCode::SUCCESS)
}

fn lines(name: &str, history: &Value) -> Vec<Line> {
    let (from, step) = (date_time(history, "from"), duration(history, "stepSeconds"));
    let mut runs = Table::new(&["ZONE", "SHARE OF BAD RUNS", "UPTIME", "BAD", "MISSED"]);
    let mut latency = Table::new(&["ZONE", "P95 OF GOOD RUNS", "LOWEST", "HIGHEST"]);
    runs.row(runs_row("all".to_owned(), &history["total"]));
    for series in list(history, "zones") {
        runs.row(runs_row(cell(series, "zone"), series));
        latency.row(latency_row(series));
    }
    let mut lines = vec![Line::from(format!(
        "Probe {name} since {from}; each character covers {step}, · means no runs"
    ))];
    for table in [runs, latency] {
        lines.push("".into());
        lines.extend(table.lines());
    }
    for (field, problem) in [
        ("targetsLeftOut", "targets are not included: choose one with --target"),
        ("missingFiles", "files of this history are missing on this coordinator"),
    ] {
        if let Some(count) = history[field].as_u64().filter(|count| *count > 0) {
            lines.push(format!("{count} {problem}").into());
        }
    }
    lines
}

fn runs_row(zone: String, series: &Value) -> [String; 5] {
    let counts = |name: &str| list(series, name).map(|count| count.as_f64().unwrap_or(0.0));
    let share = |(good, bad): (f64, f64)| (good + bad > 0.0).then(|| bad / (good + bad));
    let [good, bad, missed] = ["good", "bad", "missed"].map(|name| counts(name).sum::<f64>());
    let uptime = share((bad, good)).map_or("-".to_owned(), |up| format!("{:.3}%", up * 100.0));
    let line = sparkline(counts("good").zip(counts("bad")).map(share));
    [zone, line, uptime, bad.to_string(), missed.to_string()]
}

fn latency_row(series: &Value) -> [String; 4] {
    let values = || list(series, "p95Seconds").map(Value::as_f64);
    let lowest = values().flatten().reduce(f64::min);
    let highest = values().flatten().reduce(f64::max);
    let text = |value: Option<f64>| value.map_or("-".to_owned(), seconds);
    // A full bar means at least twice the lowest latency, so that small variations look flat.
    let height = |value: Option<f64>| Some((value? - lowest?) / (highest? - lowest?).max(lowest?));
    let line = sparkline(values().map(height));
    [cell(series, "zone"), line, text(lowest), text(highest)]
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
        let series =
            serde_json::json!({"good": [0, 500, 495, 0], "bad": [0, 0, 1, 4], "missed": [3]});
        assert_eq!(runs_row("eu".to_owned(), &series), ["eu", "·▁▂█", "99.500%", "5", "3"]);
    }
}
