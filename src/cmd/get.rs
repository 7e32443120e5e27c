//! `get`, `events` and all other commands that print a list.

use std::process::ExitCode;

use serde_json::Value;

use super::kinds::{self, Kind};
use crate::Outcome;
use crate::api::{Api, encode};
use crate::args::{AuditArgs, EventsArgs, Format, GetArgs};
use crate::output::{
    Column, Line, OUTPUT_CLOSED, Table, at, cell, json_line, pairs, print_lines, print_result,
};

/// The first column of a table with objects of all namespaces.
const NAMESPACE: Column = Column::field("NAMESPACE", cell, "metadata.namespace");
/// The last column of each wide table.
const LABELS: Column = Column::field("LABELS", pairs, "metadata.labels");

pub(super) async fn get(api: &mut Api, args: GetArgs, format: Format) -> Outcome {
    let kind = Kind::parse(&args.kind)?;
    let path = path(api, kind, &args, format)?;
    let view = View { kind, format, all_namespaces: args.all_namespaces };
    if !args.watch {
        view.print(&api.read(&path).await?);
        return Ok(ExitCode::SUCCESS);
    }
    let is_history = matches!(kind.plural, "events" | "audit");
    if is_history && args.name.is_none() {
        let value = api.read(&path).await?;
        view.print(&value);
        return follow(api, kind, &path, &value, format).await;
    }
    super::watch::watch(api, &path, format, |value| view.lines(value)).await
}

/// Builds the URL path and query for a `probity get` request to the read API.
fn path(api: &Api, kind: Kind, args: &GetArgs, format: Format) -> Result<String, crate::Fail> {
    let mut query = Vec::new();
    // A table has one line per probe and does not show its checks, of which there may be 100,000.
    if kind.plural == "probes" && matches!(format, Format::Table | Format::Wide) {
        query.push("checks=false".to_owned());
    }
    let path = match &args.name {
        Some(name) => kind.item_path(&api.namespace, name),
        None => {
            if kind.namespaced && !args.all_namespaces {
                query.push(format!("namespace={}", encode(&api.namespace)));
            }
            if let Some(selector) = &args.selector {
                super::apply::selector(selector)?;
                query.push(format!("selector={}", encode(selector)));
            }
            format!("/api/v1/{}", kind.plural)
        }
    };
    Ok(format!("{path}?{}", query.join("&")))
}

/// Prints all objects of a kind in the current namespace.
pub(super) async fn plain(api: &mut Api, kind: Kind, format: Format) -> Outcome {
    list(api, kind, format, false).await
}

/// Prints the objects of a kind in one namespace, or in all.
pub(super) async fn list(
    api: &mut Api,
    kind: Kind,
    format: Format,
    all_namespaces: bool,
) -> Outcome {
    let mut path = format!("/api/v1/{}", kind.plural);
    if !all_namespaces {
        path.push_str(&format!("?namespace={}", encode(&api.namespace)));
    }
    View { kind, format, all_namespaces }.print(&api.read(&path).await?);
    Ok(ExitCode::SUCCESS)
}

/// Prints the audit log, oldest first. If the user gave no namespace, the output covers all
/// namespaces that the user may see.
pub(super) async fn audit(api: &mut Api, args: AuditArgs, format: Format) -> Outcome {
    let mut query = Vec::new();
    if api.namespace_given {
        query.push(format!("namespace={}", encode(&api.namespace)));
    }
    if let Some(subject) = &args.subject {
        query.push(format!("for={}", encode(subject)));
    }
    let value = api.read(&format!("/api/v1/audit?{}", query.join("&"))).await?;
    View { kind: kinds::AUDIT, format, all_namespaces: !api.namespace_given }.print(&value);
    Ok(ExitCode::SUCCESS)
}

pub(super) async fn events(api: &mut Api, args: EventsArgs, format: Format) -> Outcome {
    let subject = args.subject.map(|s| format!("&for={}", encode(&s))).unwrap_or_default();
    let namespace = encode(&api.namespace);
    let path = format!("/api/v1/events?namespace={namespace}{subject}");
    let value = api.read(&path).await?;
    // Events have no labels, so there is nothing more for a wide table to show.
    let format = if format == Format::Wide { Format::Table } else { format };
    View { kind: kinds::EVENTS, format, all_namespaces: false }.print(&value);
    if !args.watch {
        return Ok(ExitCode::SUCCESS);
    }
    follow(api, kinds::EVENTS, &path, &value, format).await
}

/// When a watch has delivered this many events or audit records, the CLI starts a new watch. Each
/// message from the coordinator repeats all records since the watch began. Without a restart, the
/// messages would keep growing.
const FOLLOWED_MAX: usize = 100;

/// Prints each new event or audit record exactly once, starting after the last record in `shown`. A
/// record is skipped only if the cluster has already deleted it.
async fn follow(api: &mut Api, kind: Kind, path: &str, shown: &Value, format: Format) -> Outcome {
    let mut last = last_sequence(shown);
    // Each result contains every record since `after`.
    let news = |last: Option<u64>| {
        last.map_or_else(|| path.to_owned(), |last| format!("{path}&after={last}"))
    };
    let mut stream = api.watch(&news(last)).await?;
    loop {
        while let Some(value) = stream.next().await {
            let items = items(&value);
            for item in &items {
                let sequence = at(item, "status.sequence").as_u64();
                if sequence > last {
                    last = sequence;
                    print_lines(&[record_line(kind, item, format)]);
                }
            }
            if OUTPUT_CLOSED.is_cancelled() {
                return Ok(ExitCode::SUCCESS);
            }
            if items.len() >= FOLLOWED_MAX || value["continue"].is_string() {
                break;
            }
        }
        // The result has become too long, or the leader went away.
        stream = api.watch_on(&news(last)).await?;
    }
}

/// An event or an audit record, on one line.
fn record_line(kind: Kind, record: &Value, format: Format) -> String {
    match format {
        Format::Json => json_line(record),
        Format::Table | Format::Wide | Format::Yaml => {
            kind.columns.iter().map(|column| column.cell(record)).collect::<Vec<_>>().join("  ")
        }
    }
}

fn last_sequence(value: &Value) -> Option<u64> {
    items(value).iter().filter_map(|item| at(item, "status.sequence").as_u64()).max()
}

/// Returns the items if `value` is a list, and otherwise `value` itself as the only item.
fn items(value: &Value) -> Vec<&Value> {
    match value["items"].as_array() {
        Some(items) => items.iter().collect(),
        None => vec![value],
    }
}

/// A list as a table.
pub(super) fn table(kind: Kind, value: &Value) -> Vec<Line> {
    View { kind, format: Format::Table, all_namespaces: false }.lines(value)
}

/// How to print a list or an object.
#[derive(Clone, Copy)]
struct View {
    kind: Kind,
    format: Format,
    /// Whether the table has a column for the namespace.
    all_namespaces: bool,
}

impl View {
    fn print(&self, value: &Value) {
        print_result(self.format, value, || self.lines(value));
    }

    /// The lines for a terminal: JSON on one line, or a table.
    fn lines(&self, value: &Value) -> Vec<Line> {
        if self.format == Format::Json {
            return vec![json_line(value).into()];
        }
        let plural = self.kind.plural;
        let items = items(value);
        if items.is_empty() {
            return vec![format!("no {plural} found").into()];
        }
        let mut lines = Table::of(&self.columns(), items.iter().copied()).lines();
        let mut hints: Vec<String> = items.iter().filter_map(|item| self.hint(item)).collect();
        hints.dedup();
        lines.extend(hints.into_iter().map(Line::from));
        if value["continue"].is_string() {
            lines.push(format!("  there are more {plural}: filter with -n or --selector").into());
        }
        lines
    }

    fn columns(&self) -> Vec<Column> {
        let mut columns = Vec::new();
        if self.all_namespaces {
            columns.push(NAMESPACE);
        }
        columns.extend(self.kind.columns);
        if self.format == Format::Wide {
            columns.extend(self.kind.wide);
            columns.push(LABELS);
        }
        columns
    }

    /// Returns the hint that is printed under the table. A probe gets a hint if no prober runs it,
    /// or if its prober lacks a permission.
    fn hint(&self, item: &Value) -> Option<String> {
        if self.kind.plural != "probes" {
            return None;
        }
        let status = &item["status"];
        match status["nobody"].as_str() {
            Some(why) => Some(format!("  no prober runs {}: {why}", cell(item, "metadata.name"))),
            None if status["lastReason"] == "no_permission" => {
                status["lastMessage"].as_str().map(|m| format!("  {m}"))
            }
            None => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn format_decides_which_columns_a_table_has() {
        let probe = json!({
            "metadata": {"namespace": "shop", "name": "web", "labels": {"team": "a"}},
            "status": {
                "kind": "http", "target": "h", "lastReason": "good", "lastDurationSeconds": 0.002,
                "runs": {"good": 3, "bad": 0, "missed": {"prober_off": 1}},
                "proberCount": 3,
            },
        });
        let list = json!({"items": [probe]});
        let lines = |format, all_namespaces| {
            View { kind: kinds::PROBES, format, all_namespaces }.lines(&list)
        };
        let table = [
            "PROBE  KIND  TARGET  VERDICT  GOOD  BAD  MISSED  LAST",
            "web    http  h       -        3     0    1       2.0 ms",
        ];
        assert_eq!(lines(Format::Table, false), table.map(Line::from));
        let wide = [
            "NAMESPACE  PROBE  KIND  TARGET  VERDICT  GOOD  BAD  MISSED  LAST    SINCE  MISSED \
             BECAUSE  PROBERS  LABELS",
            "shop       web    http  h       -        3     0    1       2.0 ms  -      \
             prober_off=1    3        team=a",
        ];
        assert_eq!(lines(Format::Wide, true), wide.map(Line::from));
    }
}
