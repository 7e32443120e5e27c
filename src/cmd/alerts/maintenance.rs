//! The command `maintenance`: starts and ends planned work. A maintenance that this command starts
//! is an ordinary resource, so `get`, `describe` and `delete` work on it too.

use std::process::ExitCode;

use jiff::tz::TimeZone;
use probity_api::{List, Maintenance, MaintenancePhase, Object};
use probity_proto::ResourceKind;
use probity_proto::credentials::{LABEL_MARKER_START, hide_in_label};
use probity_proto::names::Name;
use probity_rpc::v1::{ApplyRequest, EndMaintenanceRequest, SourceFile};
use serde_json::{Value, json};

use crate::args::{MaintenanceCommand, MaintenanceStartArgs};
use crate::client::api::{Api, encode, items, request_id};
use crate::client::kind::Kind;
use crate::cmd::shared::apply;
use crate::render::maintenance_cells::rank;
use crate::render::output::{json_line, print_out};
use crate::{Fail, Outcome, exit};

/// A new maintenance is named after its selector. The name uses at most this many characters of the
/// selector.
const NAME_CHARS_MAX: usize = 40;
/// How many maintenances can share a base name. They are told apart by a number: `shop`, `shop-2`,
/// and so on up to `shop-100`.
const SAME_NAME_MAX: usize = 100;

pub(crate) async fn run(api: &mut Api, command: MaintenanceCommand) -> Outcome {
    match command {
        MaintenanceCommand::Start(args) => start(api, args).await,
        MaintenanceCommand::End { name } => end(api, name).await,
    }
}

/// Reads all maintenances of the namespace.
async fn read_all(api: &mut Api) -> Result<Vec<Object<Maintenance>>, Fail> {
    Ok(api.get::<List<Maintenance>>(&api.list_path(Kind::MAINTENANCE)).await?.items)
}

async fn start(api: &mut Api, args: MaintenanceStartArgs) -> Outcome {
    let selector = read_selector(api, &args.selector).await?;
    let name = free_name(&read_all(api).await?, &hide_in_label(&args.selector))?;
    let mut schedule = json!({"duration": args.duration});
    // Sends the user's time zone, so that the answer shows local times.
    let zone = TimeZone::try_system().ok();
    let zone = zone.as_ref().and_then(TimeZone::iana_name);
    if let Some(zone) = zone.filter(|name| !name.starts_with("Etc/")) {
        schedule["timeZone"] = zone.into();
    }
    let mut document = json!({
        "apiVersion": ResourceKind::Maintenance.api_version(),
        "kind": ResourceKind::Maintenance.name(),
        "metadata": {"name": name},
        "spec": {
            "selector": selector,
            "schedule": schedule,
            "budget": if args.exclude_budget { "exclude" } else { "count" },
            "probing": if args.pause_probing { "pause" } else { "continue" },
            "reason": args.reason,
        },
    });
    if args.dependents {
        document["spec"]["dependents"] = "suppress".into();
    }
    let file = SourceFile { name: "maintenance".to_owned(), text: json_line(&document) };
    let request = ApplyRequest {
        request_id: request_id(),
        files: vec![file],
        default_namespace: api.namespace.clone(),
        ..ApplyRequest::default()
    };
    let reply = apply::send(api, &request).await?;
    apply::accepted(&reply)?;
    reply.notes.iter().for_each(|note| print_out!("{note}"));
    print_out!("to end it earlier: `probity maintenance end {name} -n {}`", api.namespace);
    Ok(ExitCode::SUCCESS)
}

/// Returns the field `selector`, if each of its parts matches something.
async fn read_selector(api: &mut Api, typed: &str) -> Result<Value, Fail> {
    let mut selector = probity_resources::maintenance_selector(typed).unwrap_or_default();
    let Some(names) = selector["names"].as_array().cloned() else {
        let labels = apply::selector(typed)?;
        must_select(api, typed).await?;
        return Ok(json!({"matchLabels": labels}));
    };
    for name in names.iter().filter_map(|name| name.as_str()) {
        must_select(api, name).await?;
        let Some(target) = selector["targets"][0].as_str() else { continue };
        let is_hidden = target.contains(LABEL_MARKER_START);
        let target = hide_in_label(target).into_owned();
        let probe: Object<probity_api::Probe> = api.get(&api.item_path(Kind::PROBE, name)).await?;
        let wanted = format!("{}/{name}/{target}", api.namespace);
        if probe.status.checks().iter().all(|check| check.check != wanted) {
            let see = format!("see `probity describe probe {name} -n {}`", api.namespace);
            return Err(Fail::no(format!("{name} has no target with the key {target:?}: {see}")));
        }
        if is_hidden {
            let real = probe.spec.as_ref().and_then(|spec| find_real_key(spec, &target));
            let message = format!("the definition of {name} lacks {target:?}: give the whole URL");
            selector["targets"][0] = real.ok_or_else(|| Fail::no(message))?.into();
        }
    }
    Ok(selector)
}

/// The text in a probe's definition that the read API shows as the key `shown`.
fn find_real_key<'v>(value: &'v Value, shown: &str) -> Option<&'v str> {
    match value {
        Value::String(text) => (hide_in_label(text) == shown).then_some(text.as_str()),
        Value::Array(items) => items.iter().find_map(|item| find_real_key(item, shown)),
        Value::Object(fields) => fields.values().find_map(|field| find_real_key(field, shown)),
        Value::Null | Value::Bool(_) | Value::Number(_) => None,
    }
}

/// Fails if a selector matches neither a probe nor an SLO. Without this check, a user in a hurry
/// would not notice a misspelled name until an alert pages them.
async fn must_select(api: &mut Api, selector: &str) -> Result<(), Fail> {
    let mut found = selector == "*";
    for kind in [Kind::PROBE, Kind::SLO] {
        let path = match selector.contains('=') {
            true => format!("{}&selector={}&checks=false", api.list_path(kind), encode(selector)),
            false => format!("{}?checks=false", api.item_path(kind, selector)),
        };
        match api.read(&path).await {
            Ok(value) => found |= !items(&value).is_empty(),
            Err(fail) if fail.code == exit::NO => {}
            Err(fail) => return Err(fail),
        }
    }
    if found {
        return Ok(());
    }
    Err(Fail::no(format!(
        "{selector} matches no probe or SLO in namespace {}: see `probity get probes -n {}`",
        api.namespace, api.namespace
    )))
}

/// Returns an unused name for a new maintenance. The name is derived from `selector`, the text that
/// chooses the affected probes and SLOs. For example, `app=shop` gives `app-shop`, or `app-shop-2`
/// if that name is taken.
fn free_name(maintenances: &[Object<Maintenance>], selector: &str) -> Result<String, Fail> {
    let word = |c: char| if c.is_ascii_alphanumeric() { c.to_ascii_lowercase() } else { '-' };
    let text: String = selector.chars().take(NAME_CHARS_MAX).map(word).collect();
    let base = match text.trim_matches('-') {
        "" => "all",
        base => base,
    };
    let is_taken = |name: &str| maintenances.iter().any(|m| m.metadata.name == name);
    let numbered = (2..=SAME_NAME_MAX).map(|number| format!("{base}-{number}"));
    let name = std::iter::once(base.to_owned()).chain(numbered).find(|name| !is_taken(name));
    name.filter(|name| Name::parse(name).is_ok()).ok_or_else(|| {
        Fail::no(format!("no free name for a maintenance window of {selector}: delete old ones"))
    })
}

async fn end(api: &mut Api, name: Option<String>) -> Outcome {
    let name = match name {
        Some(name) => name,
        None => only_running(&read_all(api).await?, &api.namespace)?,
    };
    let request =
        EndMaintenanceRequest { request_id: request_id(), namespace: api.namespace.clone(), name };
    api.call(async |mut c| c.end_maintenance(request.clone()).await).await?;
    print_out!("maintenance {} has ended", request.name);
    Ok(ExitCode::SUCCESS)
}

fn only_running(maintenances: &[Object<Maintenance>], namespace: &str) -> Result<String, Fail> {
    let is_running = |m: &&Object<Maintenance>| m.status.phase == MaintenancePhase::Running;
    let mut running: Vec<_> = maintenances.iter().filter(is_running).collect();
    running.sort_by_key(|m| rank(&m.status));
    let names: Vec<String> = running.iter().map(|m| m.metadata.name.clone()).collect();
    match names.as_slice() {
        [] => Err(Fail::no(format!("no maintenance window is active in namespace {namespace}"))),
        [name] => Ok(name.clone()),
        _ => Err(Fail::misuse(format!("name an active maintenance window: {}", names.join(", ")))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn maintenance_is_named_after_its_selector() {
        let taken = ["web", "web-2"].map(|name| Object {
            metadata: probity_api::Metadata { name: name.to_owned(), ..Default::default() },
            ..Object::default()
        });
        for (selector, name) in [
            ("db", "db"),
            ("web", "web-3"),
            ("team=Payments,tier=1", "team-payments-tier-1"),
            ("*", "all"),
        ] {
            let found = free_name(&taken, selector).map_err(|fail| fail.message);
            assert_eq!(found.as_deref(), Ok(name));
        }
    }
}
