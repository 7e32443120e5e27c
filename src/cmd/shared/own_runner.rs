//! What `up` and `probe -f` do for commands and journeys: they start a runner of their own, and
//! `probe -f` shows and saves what it found.

use std::path::Path;

use probity_prober::RunResult;
use probity_proto::v1::Recording;
use probity_runner::OwnRunner;
use serde_json::{Value, json};

use crate::Fail;
use crate::render::cells::seconds;

/// Starts the runner of the flag `--runner`.
pub(crate) async fn start(config: Option<&Path>) -> Result<Option<OwnRunner>, Fail> {
    match config {
        Some(config) => OwnRunner::start(config).await.map(Some).map_err(Fail::misuse),
        None => Ok(None),
    }
}

/// The steps, values and errors of a run.
pub(crate) fn lines(run: &RunResult) -> Vec<String> {
    let mut lines = Vec::new();
    for step in &run.steps {
        let kind = if step.parent.is_some() { "step" } else { "test" };
        let took = seconds(step.duration_us as f64 / 1e6);
        let end = if step.has_failed { ", failed" } else { "" };
        lines.push(format!("{kind} {}: {took}{end}", step.title));
    }
    lines.extend(run.readings.iter().map(|r| format!("{}: {}{}", r.name, r.value, r.unit)));
    lines.extend(run.output.lines().map(|line| format!("output: {line}")));
    if let Some(seen) = &run.recording {
        lines.extend(seen.error.lines().map(str::to_owned));
        lines.extend(seen.console_errors.iter().map(|line| format!("console: {line}")));
        lines.extend(seen.failed_requests.iter().map(|line| format!("request: {line}")));
        lines.extend(seen.omissions.iter().map(|line| format!("left out: {line}")));
    }
    lines
}

/// Adds the same to the JSON of a run.
pub(crate) fn add_json(item: &mut Value, run: &RunResult) {
    let steps = run.steps.iter().map(|step| {
        json!({
            "title": step.title,
            "parent": step.parent,
            "startSeconds": step.start_us as f64 / 1e6,
            "durationSeconds": step.duration_us as f64 / 1e6,
            "failed": step.has_failed,
        })
    });
    if !run.steps.is_empty() {
        item["steps"] = steps.collect();
    }
    for found in &run.readings {
        item["values"][&found.name] = json!({"value": found.value, "unit": found.unit});
        for (limit, value) in &found.limits {
            item["values"][&found.name]["limits"][limit] = json!(value);
        }
    }
    if !run.output.is_empty() {
        item["output"] = json!(run.output);
    }
    if let Some(seen) = &run.recording {
        item["error"] = json!(seen.error);
        item["consoleErrors"] = json!(seen.console_errors);
        item["failedRequests"] = json!(seen.failed_requests);
    }
}

/// Writes the screenshot and the trace into `dir`. `number` tells checks with similar names apart.
pub(crate) fn save(dir: &Path, number: usize, recording: &Recording) -> std::io::Result<()> {
    let plain = |c: char| if c.is_ascii_alphanumeric() { c } else { '-' };
    let name: String = recording.check.chars().map(plain).take(200).collect();
    std::fs::create_dir_all(dir)?;
    for (extension, bytes) in [("png", &recording.screenshot), ("zip", &recording.trace)] {
        if !bytes.is_empty() {
            std::fs::write(dir.join(format!("{number}-{name}.{extension}")), bytes)?;
        }
    }
    Ok(())
}
