//! `describe` shows everything about one object to a person. `-o yaml` and `-o json` print the
//! format of the read API.

use std::process::ExitCode;

use serde_json::{Value, json};

use super::kinds::Kind;
use super::{gameday, slo};
use crate::Outcome;
use crate::api::{Api, encode};
use crate::args::{Format, OneArgs};
use crate::output::{
    Column, Line, Table, age, cell, date_time, duration, list, pairs, print_json, print_lines,
    print_yaml, texts,
};

/// How many recent events are shown at the end of a description.
const EVENTS: usize = 10;

const EVENT_COLUMNS: &[Column] = &[
    Column::field("EVENT", cell, "status.kind"),
    Column::field("AGO", age, "status.at"),
    Column::field("MESSAGE", cell, "status.message"),
];

/// The columns of the table that lists a check's probers.
const VOTER_COLUMNS: &[Column] = &[
    Column::field("PROBER", cell, "prober"),
    Column::field("ZONE", cell, "zone"),
    Column::field("SAYS", cell, "voice"),
    Column::field("LAST RUN", cell, "lastReason"),
    Column::field("TOOK", duration, "lastDurationSeconds"),
    Column::computed("NEWEST OUTCOMES", recent_outcomes),
];

const CAPABILITY_COLUMNS: &[Column] = &[
    Column::field("CAPABILITY", cell, "name"),
    Column::field("AVAILABLE", cell, "available"),
    Column::field("UNDO", cell, "undo"),
    Column::field("DETAIL", cell, "detail"),
];

pub(super) async fn describe(api: &mut Api, args: OneArgs, format: Format) -> Outcome {
    let kind = Kind::parse(&args.kind)?;
    let value = api.read(&kind.item_path(&api.namespace, &args.name)).await?;
    let description = match format {
        Format::Json => {
            print_json(&value);
            return Ok(ExitCode::SUCCESS);
        }
        Format::Yaml => None,
        Format::Table | Format::Wide => describe_item(kind, &value),
    };
    let Some(mut lines) = description else {
        print_yaml(&value);
        return Ok(ExitCode::SUCCESS);
    };
    let subject = format!("{}/{}", cell(&value, "kind"), cell(&value, "metadata.name"));
    let path =
        format!("/api/v1/events?namespace={}&for={}", encode(&api.namespace), encode(&subject));
    lines.extend(events(&api.read(&path).await.unwrap_or_default()));
    print_lines(&lines);
    Ok(ExitCode::SUCCESS)
}

/// The description of an object. `None` for kinds that are shown as YAML.
fn describe_item(kind: Kind, item: &Value) -> Option<Vec<Line>> {
    match kind.plural {
        "probes" => Some(probe(item)),
        "slos" => Some(slo::explanation(item)),
        "probers" => Some(prober(item)),
        "gamedays" => Some(gameday::report_lines(item)),
        _ => None,
    }
}

/// Formats an object's recent events as a table, in chronological order. `value` is the API's list
/// of events. Returns no lines if that list is empty.
fn events(value: &Value) -> Vec<Line> {
    let items: Vec<&Value> = list(value, "items").collect();
    if items.is_empty() {
        return Vec::new();
    }
    let newest = items.iter().skip(items.len().saturating_sub(EVENTS)).copied();
    [vec![Line::default()], Table::of(EVENT_COLUMNS, newest).lines()].concat()
}

fn head(item: &Value, rows: &[(&str, String)]) -> Vec<Line> {
    let namespace = cell(item, "metadata.namespace");
    let name = if namespace == "-" {
        cell(item, "metadata.name")
    } else {
        format!("{namespace}/{}", cell(item, "metadata.name"))
    };
    let mut table = Table::new(&["name", &name]);
    for (what, value) in rows {
        table.row([(*what).to_owned(), value.clone()]);
    }
    table.lines()
}

fn account(runs: &Value) -> String {
    let n = |path: &str| cell(runs, path);
    let missed = pairs(runs, "missed");
    let missed = if missed == "-" { String::new() } else { format!(" ({missed})") };
    let total: u64 =
        runs["missed"].as_object().map_or(0, |m| m.values().filter_map(Value::as_u64).sum());
    let retried = runs["retried"]
        .as_u64()
        .filter(|n| *n > 0)
        .map_or_else(String::new, |n| format!("; {n} good ones after a retry"));
    format!(
        "{} planned = {} good + {} bad + {total} missed{missed} + {} pending{retried}",
        n("planned"),
        n("good"),
        n("bad"),
        n("pending")
    )
}

fn probe(item: &Value) -> Vec<Line> {
    let status = &item["status"];
    let spec = &item["spec"];
    let every = if spec["interval"].is_null() {
        probity_resources::DEFAULT_INTERVAL.to_owned()
    } else {
        cell(spec, "interval")
    };
    let mut lines = head(
        item,
        &[
            ("kind", cell(status, "kind")),
            ("target", cell(status, "target")),
            ("every", every),
            ("labels", pairs(item, "metadata.labels")),
            ("verdict", format!("{} for {}", cell(status, "verdict"), age(status, "since"))),
            ("runs", account(&status["runs"])),
        ],
    );
    for running in list(status, "maintenance") {
        let (name, end) = (cell(running, "name"), date_time(running, "end"));
        let effects = super::maintenance_cells::effects(&json!({"spec": running}));
        lines.push(format!("maintenance {name} until {end} UTC: {effects}").into());
    }
    let found = discovery(&status["discovery"], &cell(item, "metadata.name"));
    lines.extend(found.into_iter().map(Line::from));
    lines.extend(texts(status, "silent").into_iter().map(Line::from));
    for check in list(status, "checks") {
        lines.push(Line::default());
        let [name, target, verdict] = ["check", "target", "verdict"].map(|path| cell(check, path));
        lines.push(format!("{name}  {target}  {verdict} for {}", age(check, "since")).into());
        if let Some(why) = check["nobody"].as_str() {
            lines.push(format!("  no prober runs it: {why}").into());
            continue;
        }
        lines.extend(list(check, "findings").map(|f| Line::from(finding(f)).indented()));
        let probers = Table::of(VOTER_COLUMNS, list(check, "probers"));
        lines.extend(probers.lines().into_iter().map(Line::indented));
        lines.extend(sample(check).into_iter().map(Line::from));
    }
    lines
}

/// Describes the state of a probe's target discovery: the number of targets, the last change, and
/// any problem. Empty if the probe does not discover its targets.
pub(super) fn discovery(discovery: &Value, probe: &str) -> Vec<String> {
    if discovery["pending"] == true {
        return vec!["targets  discovered: none yet".to_owned()];
    }
    if !discovery.is_object() {
        return Vec::new();
    }
    let changed = if discovery["changedAt"].is_null() {
        "never changed".to_owned()
    } else {
        format!("changed {} ago", age(discovery, "changedAt").replace("now", "0 s"))
    };
    let mut lines = vec![format!("targets  {} discovered, {changed}", cell(discovery, "targets"))];
    if let Some(error) = discovery["error"].as_str() {
        lines.push(format!(
            "  discovery has been failing for {}, the current targets are kept: {error}",
            age(discovery, "failingSince")
        ));
    }
    if let Some(note) = discovery["note"].as_str() {
        lines.push(format!("  left out: {note}"));
    }
    let held = &discovery["held"];
    if held.is_object() {
        let lost = texts(held, "lostFirst");
        let more = held["lost"].as_u64().unwrap_or(0).saturating_sub(lost.len() as u64);
        let more = if more > 0 { format!(" and {more} more") } else { String::new() };
        lines.push(format!(
            "  HELD for {}: {} targets were found, without {}{more}",
            age(held, "since"),
            cell(held, "targets"),
            lost.join(", ")
        ));
        lines.push(format!(
            "  `probity targets accept {probe}` accepts the smaller set; otherwise the current \
            targets stay until the set grows back"
        ));
    }
    lines
}

/// Formats a finding for people: the target is down, a path is broken, or a prober is sick.
fn finding(finding: &Value) -> String {
    let [probers, zones] = ["probers", "zones"].map(|key| texts(finding, key).join(", "));
    match finding["what"].as_str() {
        Some("target_down") => format!("target down: reported by {probers}"),
        Some("path_broken") if zones.is_empty() => {
            format!("path broken: {probers} cannot reach it, others of the same zone can")
        }
        Some("path_broken") => {
            format!("path broken: no prober in zone {zones} reaches it ({probers}), others do")
        }
        _ => format!("prober sick: {probers} does not count: {}", cell(finding, "reason")),
    }
}

/// The recent runs, oldest first, for example `14 good, 30 connection_reset, 16 good`.
fn recent_outcomes(prober: &Value) -> String {
    let runs: Vec<String> = list(prober, "recent")
        .map(|r| format!("{} {}", cell(r, "count"), cell(r, "reason")))
        .collect();
    if runs.is_empty() { "-".to_owned() } else { runs.join(", ") }
}

/// Describes one run of a check, with its phases. Among the runs that have details, it picks the
/// newest failed run, or else the newest good run.
fn sample(check: &Value) -> Vec<String> {
    let details = list(check, "probers").flat_map(|p| list(p, "details").map(move |run| (p, run)));
    let Some((prober, run)) = details.max_by_key(|(_, d)| {
        (d["reason"] != "good", d["at"].as_str().unwrap_or_default().to_owned())
    }) else {
        return Vec::new();
    };
    let mut lines = vec![format!(
        "  a run: {} from {} to {}, {} in {}, trace {}",
        age(run, "at").replace("now", "0 s") + " ago",
        cell(prober, "prober"),
        cell(run, "peer"),
        cell(run, "reason"),
        duration(run, "durationSeconds"),
        cell(run, "traceId")
    )];
    let phases: Vec<String> = list(run, "phases")
        .map(|p| format!("{} {}", cell(p, "name"), duration(p, "durationSeconds")))
        .collect();
    if !phases.is_empty() {
        lines.push(format!("    {}", phases.join(" + ")));
    }
    if let Some(message) = run["message"].as_str().filter(|m| !m.is_empty()) {
        lines.push(format!("    {message}"));
    }
    lines
}

fn prober(item: &Value) -> Vec<Line> {
    let status = &item["status"];
    let mut lines = head(
        item,
        &[
            ("alive", format!("{} for {}", cell(status, "alive"), age(status, "since"))),
            (
                "sick",
                if status["sick"] == true {
                    format!("for {}: {}", age(status, "sickSince"), cell(status, "sickReason"))
                } else {
                    "no".to_owned()
                },
            ),
            ("last seen", format!("{} ago", duration(status, "lastHeartbeatSeconds"))),
            ("labels", pairs(item, "metadata.labels")),
            ("checks", cell(status, "checks")),
            (
                "spool",
                format!(
                    "{} rows, {} bytes, {} slots dropped",
                    cell(status, "spooledRows"),
                    cell(status, "spooledBytes"),
                    cell(status, "droppedSlots")
                ),
            ),
            ("version", cell(status, "version")),
        ],
    );
    lines.push(Line::default());
    lines.extend(Table::of(CAPABILITY_COLUMNS, list(status, "capabilities")).lines());
    for proxy in list(status, "proxies") {
        let [name, listen, upstream] = ["name", "listen", "upstream"].map(|path| cell(proxy, path));
        lines.push(format!("fault proxy {name}: {listen} -> {upstream}").into());
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_probe_shows_who_says_what_and_the_worst_newest_run() {
        let run = |reason: &str, at: &str| {
            json!({"at": at, "reason": reason, "peer": "10.0.0.1:80", "durationSeconds": 0.002,
                "traceId": "t", "message": "refused",
            "phases": [{"name": "resolve", "durationSeconds": 0.001}, {"name": "connect",
                "durationSeconds": 0.001}]})
        };
        let item = json!({"metadata": {"namespace": "shop", "name": "web", "labels": {}},
            "spec": {}, "status": {"kind": "tcp", "target": "h:80", "verdict": "down",
            "runs": {"planned": 5, "good": 1, "bad": 2, "missed": {"prober_off": 1}, "pending": 1},
            "checks": [{"check": "shop/web", "target": "h:80", "verdict": "down",
                "probers": [{"prober": "a", "zone": "z", "voice": "down",
                "lastReason": "connect_refused",
                "recent": [{"count": 1, "reason": "good"}, {"count": 2,
                    "reason": "connect_refused"}],
                "details": [run("connect_refused", "2026-01-01T00:00:00Z"), run("good",
                    "2026-01-02T00:00:00Z")]}]}]}});
        let text = format!("{:?}", probe(&item));
        for words in [
            "shop/web",
            "5 planned = 1 good + 2 bad + 1 missed (prober_off=1) + 1 pending",
            "1 good, 2 connect_refused",
            "connect_refused in 2.0 ms",
            "resolve 1.0 ms + connect 1.0 ms",
        ] {
            assert!(text.contains(words), "{words:?} is not in\n{text}");
        }
    }
}
