//! Asks the cluster which object a name means.
//!
//! A bare name means the probe if there is one. Otherwise exactly one reading must exist, and an
//! ambiguous name is an error that lists the candidates. A name with only one reading costs no
//! request: the command itself reports that its object is missing.

use probity_api::{Object, Probe};
use probity_core::alerting::AlertSource;
use probity_proto::credentials::hide_in_label;
use serde_json::Value;

use super::names::{Name, Query};
use crate::client::api::{Api, encode, item_path, items};
use crate::client::kind::Kind;
use crate::outcome::Fail;

/// Resolves a name, and switches `api` to the object's namespace.
pub(crate) async fn find(api: &mut Api, query: &Query) -> Result<Name, Fail> {
    let name = resolve(api, query).await?;
    enter(api, &name);
    Ok(name)
}

/// Like [`find`], for a command that has its own meaning for all other texts.
pub(crate) async fn try_find(api: &mut Api, query: &Query) -> Result<Option<Name>, Fail> {
    let found = search(api, query).await?;
    let [name] = found.as_slice() else { return Ok(None) };
    enter(api, name);
    Ok(Some(name.clone()))
}

/// Makes the following requests use the namespace of an object.
pub(crate) fn enter(api: &mut Api, name: &Name) {
    api.namespace.clone_from(&name.namespace);
    api.namespace_given |= name.kind.is_namespaced();
}

/// Returns the one object that a name means.
pub(crate) async fn resolve(api: &mut Api, query: &Query) -> Result<Name, Fail> {
    if let [only] = query.readings(&api.namespace).as_slice()
        && only.target.is_none()
    {
        return Ok(only.clone());
    }
    let found = search(api, query).await?;
    match found.as_slice() {
        [] => Err(explain_missing(api, query).await?),
        [only] => Ok(only.clone()),
        several => {
            let lines = Vec::from_iter(several.iter().map(ToString::to_string)).join("\n  ");
            Err(Fail::misuse(format!("{:?} is ambiguous; use one of:\n  {lines}", query.text)))
        }
    }
}

/// Returns the readings that exist.
async fn search(api: &mut Api, query: &Query) -> Result<Vec<Name>, Fail> {
    let mut found = Vec::new();
    for name in query.readings(&api.namespace) {
        if !exists(api, &name).await? {
            continue;
        }
        if name.kind == Kind::PROBE && query.is_bare() {
            return Ok(vec![name]);
        }
        found.push(name);
    }
    if api.namespace_given && found.iter().any(|name| name.namespace == api.namespace) {
        found.retain(|name| name.namespace == api.namespace);
    }
    Ok(found)
}

async fn exists(api: &mut Api, name: &Name) -> Result<bool, Fail> {
    if name.kind.is_only_listed() {
        let is_readable = api.find(&format!("{}?limit=1", list_path(name))).await?.is_some();
        return Ok(is_readable && find_in_list(api, name).await?.is_some());
    }
    if api.find(&summary_path(name)).await?.is_none() {
        return Ok(name.kind == Kind::Alert && find_rule_owner(api, name).await?.is_some());
    }
    if name.target.is_none() {
        return Ok(true);
    }
    let probe: Object<Probe> = api.get(&path(name)).await?;
    Ok(probe.status.checks().iter().any(|check| check.target_key() == name.target.as_deref()))
}

/// Finds the SLO or the probe that has the rule of an alert, which may be inactive.
pub(crate) async fn find_rule_owner(api: &mut Api, alert: &Name) -> Result<Option<Name>, Fail> {
    let Some((source, rule)) = alert.name.rsplit_once('/') else { return Ok(None) };
    let mut owners = vec![(Kind::SLO, source), (Kind::PROBE, source)];
    if let AlertSource::Probe { probe, .. } = AlertSource::parse(source) {
        owners = vec![(Kind::PROBE, probe)];
    }
    for (kind, name) in owners {
        let owner = Name::new(kind, &alert.namespace, name);
        let value = api.find(&summary_path(&owner)).await?.unwrap_or_default();
        let mut rules = value["status"]["alerts"].as_array().into_iter().flatten();
        if rules.any(|known| known["rule"] == rule) {
            return Ok(Some(owner));
        }
    }
    Ok(None)
}

/// Reads an object of any kind.
pub(crate) async fn read(api: &mut Api, name: &Name) -> Result<Value, Fail> {
    if !name.kind.is_only_listed() {
        return api.read(&path(name)).await;
    }
    let missing = || Fail::no(format!("no {} {:?}", name.kind.singular(), name.name));
    find_in_list(api, name).await?.ok_or_else(missing)
}

async fn find_in_list(api: &mut Api, name: &Name) -> Result<Option<Value>, Fail> {
    let list = api.read(&list_path(name)).await?;
    let shown = hide_in_label(&name.name).into_owned();
    Ok(items(&list).iter().find(|item| item["metadata"]["name"] == shown).cloned())
}

/// The path of an object in the read API.
pub(crate) fn path(name: &Name) -> String {
    item_path(name.kind, &name.namespace, &name.name)
}

/// The same without the checks of a probe, of which there may be 100,000.
pub(crate) fn summary_path(name: &Name) -> String {
    format!("{}?checks=false", path(name))
}

fn list_path(name: &Name) -> String {
    format!("/api/v1/{}", name.kind.plural())
}

/// Returns the error for a name without an object.
async fn explain_missing(api: &mut Api, query: &Query) -> Result<Fail, Fail> {
    let text = &query.text;
    if let Ok(kind) = Kind::parse(text) {
        let list = format!("probity get {} -n {}", kind.plural(), api.namespace);
        return Ok(Fail::misuse(format!("expected a name after {text:?}: `{list}` lists them")));
    }
    // The search skips what the user may not read. This read reports a missing role.
    api.page(&format!("/api/v1/silences?namespace={}", encode(&api.namespace))).await?;
    let others = search(api, &Query::new(text, &Vec::from_iter(Kind::all()))).await?;
    let likely = query.readings(&api.namespace).first().map(|name| name.kind);
    let likely = likely.or(query.kinds.first().copied()).unwrap_or(Kind::PROBE);
    let next = match others.first() {
        Some(other) => format!("describe {other}"),
        None => format!("get {} -A", likely.plural()),
    };
    let what = if query.kinds.len() == 1 { likely.singular() } else { "suitable object" };
    Ok(Fail::no(format!(
        "no {what} {text:?} in namespace {:?}: see `probity {next}`",
        api.namespace
    )))
}
