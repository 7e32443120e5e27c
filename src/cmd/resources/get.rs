//! `get`, `events` and all other commands that print a list.

use std::process::ExitCode;

use probity_api::Object;
use probity_resources::{as_written, owned_slo};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::args::{AuditArgs, EventsArgs, Format, GetArgs};
use crate::client::api::{Api, encode, has_more, items, parse};
use crate::client::kind::Kind;
use crate::client::lookup;
use crate::client::names::Query;
use crate::render::output::{
    Line, OUTPUT_CLOSED, json_line, print_err, print_json, print_lines, print_yaml,
};
use crate::render::tables::{Extras, layout};
use crate::{Fail, Outcome};

pub(crate) async fn get(api: &mut Api, mut args: GetArgs, format: Format) -> Outcome {
    let kind = match args.parse_kind()? {
        Some(kind) if args.name.is_none() => kind,
        Some(_) | None => {
            let query = Query::of(&args.kind, args.name.as_deref(), &Vec::from_iter(Kind::all()))?;
            let name = lookup::find(api, &query).await?;
            if name.kind.is_only_listed() && !args.export {
                if args.watch {
                    let list = format!("probity get {} -w", name.kind.plural());
                    return Err(Fail::no(format!("only the whole list can be watched: `{list}`")));
                }
                let view = View { kind: name.kind, format, all_namespaces: args.all_namespaces };
                view.print(&lookup::read(api, &name).await?)?;
                return Ok(ExitCode::SUCCESS);
            }
            args.name = Some(name.name);
            name.kind
        }
    };
    if args.export {
        return export(api, kind, &args, format).await;
    }
    let path = path(api, kind, &args, format)?;
    let view = View { kind, format, all_namespaces: args.all_namespaces };
    if !args.watch {
        view.print(&api.read(&path).await?)?;
        return Ok(ExitCode::SUCCESS);
    }
    let is_history = matches!(kind, Kind::Event | Kind::Audit);
    if is_history && args.name.is_none() {
        let value = api.read(&path).await?;
        view.print(&value)?;
        return follow(api, kind, &path, &value, format).await;
    }
    super::watch::watch(api, &path, format, |value| view.lines(value)).await
}

/// Prints the objects as `KIND/NAME`, which other commands take as an argument.
pub(crate) async fn names(api: &mut Api, args: GetArgs) -> Outcome {
    let (kind, value) = match args.parse_kind()? {
        Some(kind) if args.name.is_none() => {
            (kind, api.read(&path(api, kind, &args, Format::Table)?).await?)
        }
        Some(_) | None => {
            let query = Query::of(&args.kind, args.name.as_deref(), &Vec::from_iter(Kind::all()))?;
            let name = lookup::find(api, &query).await?;
            (name.kind, lookup::read(api, &name).await?)
        }
    };
    let names = items(&value).iter().filter_map(|one| one["metadata"]["name"].as_str());
    print_lines(&Vec::from_iter(names.map(|name| format!("{}/{name}", kind.singular()))));
    if has_more(&value) {
        print_err!("warning: there are more {}: filter with -n or --selector", kind.plural());
    }
    Ok(ExitCode::SUCCESS)
}

async fn export(api: &mut Api, kind: Kind, args: &GetArgs, format: Format) -> Outcome {
    if !matches!(kind, Kind::Resource(_)) {
        return Err(Fail::misuse(format!("--export is for resources, not {}", kind.plural())));
    }
    let value = api.read(&path(api, kind, args, Format::Table)?).await?;
    // The probe's `slo` makes such an SLO again.
    let is_written = |one: &&Value| one["metadata"]["annotations"][owned_slo::ANNOTATION].is_null();
    let all = items(&value).iter().filter(|one| args.name.is_some() || is_written(one));
    let list = json!({"items": Vec::from_iter(all.cloned().map(as_written))});
    let value = if args.name.is_some() { &list["items"][0] } else { &list };
    if format == Format::Json {
        print_json(value);
    } else {
        print_yaml(value);
    }
    Ok(ExitCode::SUCCESS)
}

/// Builds the URL path and query for a `probity get` request to the read API.
fn path(api: &Api, kind: Kind, args: &GetArgs, format: Format) -> Result<String, Fail> {
    let mut query = Vec::new();
    // A table has one line per probe and does not show its checks, of which there may be 100,000.
    if kind == Kind::PROBE && matches!(format, Format::Table | Format::Wide) {
        query.push("checks=false".to_owned());
    }
    let path = match &args.name {
        Some(name) => api.item_path(kind, name),
        None => {
            if kind.is_namespaced() && !args.all_namespaces {
                query.push(format!("namespace={}", encode(&api.namespace)));
            }
            if let Some(selector) = &args.selector {
                if !matches!(kind, Kind::Resource(_) | Kind::Prober) {
                    let plural = kind.plural();
                    let message = format!("--selector filters resources and probers, not {plural}");
                    return Err(Fail::misuse(message));
                }
                crate::cmd::shared::apply::selector(selector)?;
                query.push(format!("selector={}", encode(selector)));
            }
            query.extend(args.span.parameters());
            format!("/api/v1/{}", kind.plural())
        }
    };
    Ok(format!("{path}?{}", query.join("&")))
}

/// Prints all objects of a kind in the current namespace.
pub(crate) async fn list(api: &mut Api, kind: Kind, format: Format) -> Outcome {
    View { kind, format, all_namespaces: false }.print(&api.read(&api.list_path(kind)).await?)?;
    Ok(ExitCode::SUCCESS)
}

/// Prints the audit log, oldest first. If the user gave no namespace, the output covers all
/// namespaces that the user may see.
pub(crate) async fn audit(api: &mut Api, args: AuditArgs, format: Format) -> Outcome {
    let mut query = args.span.parameters();
    if api.namespace_given {
        query.push(format!("namespace={}", encode(&api.namespace)));
    }
    if let Some(subject) = &args.subject {
        query.push(format!("for={}", encode(subject)));
    }
    let value = api.read(&format!("/api/v1/audit?{}", query.join("&"))).await?;
    View { kind: Kind::Audit, format, all_namespaces: !api.namespace_given }.print(&value)?;
    Ok(ExitCode::SUCCESS)
}

pub(crate) async fn events(api: &mut Api, args: EventsArgs, format: Format) -> Outcome {
    let subject = args.subject.map(|s| format!("&for={}", encode(&s))).unwrap_or_default();
    let path = format!("{}{subject}", api.list_path(Kind::Event));
    let value = api.read(&path).await?;
    // Events have no labels, so there is nothing more for a wide table to show.
    let format = if format == Format::Wide { Format::Table } else { format };
    View { kind: Kind::Event, format, all_namespaces: false }.print(&value)?;
    if !args.watch {
        return Ok(ExitCode::SUCCESS);
    }
    follow(api, Kind::Event, &path, &value, format).await
}

/// When a watch has delivered this many events or audit records, the CLI starts a new watch. Each
/// message from the coordinator repeats all records since the watch began. Without a restart, the
/// messages would keep growing.
const FOLLOWED_MAX: usize = 100;

/// Prints each new event or audit record exactly once, starting after the last record in `shown`. A
/// record is skipped only if the cluster has already deleted it.
async fn follow(api: &mut Api, kind: Kind, path: &str, shown: &Value, format: Format) -> Outcome {
    let mut last = items(shown).last().map(sequence).transpose()?;
    // Each result contains every record since `after`.
    let news = |last: Option<u64>| {
        last.map_or_else(|| path.to_owned(), |last| format!("{path}&after={last}"))
    };
    let mut stream = api.watch(&news(last)).await?;
    loop {
        while let Some(value) = stream.next().await {
            let items = items(&value);
            for item in items {
                let sequence = Some(sequence(item)?);
                if sequence > last {
                    last = sequence;
                    print_lines(&[record_line(kind, item, format)?]);
                }
            }
            if OUTPUT_CLOSED.is_cancelled() {
                return Ok(ExitCode::SUCCESS);
            }
            if items.len() >= FOLLOWED_MAX || has_more(&value) {
                break;
            }
        }
        // The result has become too long, or the leader went away.
        stream = api.watch_on(&news(last)).await?;
    }
}

/// An event or an audit record, on one line.
fn record_line(kind: Kind, record: &Value, format: Format) -> Result<String, Fail> {
    Ok(match format {
        Format::Json => json_line(record),
        Format::Table | Format::Wide | Format::Yaml => layout(kind).cells(record)?.join("  "),
    })
}

/// The number of an event or an audit record. Lists have the highest number at their end.
fn sequence(record: &Value) -> Result<u64, Fail> {
    #[derive(Deserialize)]
    struct Numbered {
        sequence: u64,
    }
    Ok(parse::<Object<Numbered>>(record)?.status.sequence)
}

/// A list as a table.
pub(crate) fn table(kind: Kind, value: &Value) -> Result<Vec<Line>, Fail> {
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
    fn print(&self, value: &Value) -> Result<(), Fail> {
        match self.format {
            Format::Json => print_json(value),
            Format::Yaml => print_yaml(value),
            Format::Table | Format::Wide => print_lines(&self.lines(value)?),
        }
        Ok(())
    }

    /// The lines for a terminal: JSON on one line, or a table.
    fn lines(&self, value: &Value) -> Result<Vec<Line>, Fail> {
        if self.format == Format::Json {
            return Ok(vec![json_line(value).into()]);
        }
        let plural = self.kind.plural();
        let items = items(value);
        if items.is_empty() {
            return Ok(vec![format!("no {plural} found").into()]);
        }
        let extras = Extras { namespace: self.all_namespaces, wide: self.format == Format::Wide };
        let mut lines = layout(self.kind).table(items, extras)?;
        if has_more(value) {
            lines.push(format!("  there are more {plural}: filter with -n or --selector").into());
        }
        Ok(lines)
    }
}
