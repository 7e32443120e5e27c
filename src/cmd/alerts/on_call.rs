//! The commands `ack` and `silence`. Both take the name of an incident, of an alert, or of an
//! object that has alerts.

use std::collections::BTreeSet;
use std::process::ExitCode;

use probity_api::{Episode, List, Object, Silence};
use serde_json::json;

use super::{incident, silence};
use crate::args::{AckArgs, Format, SilenceArgs};
use crate::client::alert_sources::{KINDS, Sources};
use crate::client::api::{Api, parse, print_answer};
use crate::client::kind::Kind;
use crate::client::lookup;
use crate::client::names::{Name, Query};
use crate::render::output::print_result;
use crate::{Fail, Outcome, exit};

pub(crate) async fn ack(api: &mut Api, args: AckArgs, format: Format) -> Outcome {
    let name = lookup::find(api, &args.name.query(&KINDS)?).await?;
    if let Some(number) = find_incident(api, &name).await? {
        return incident::ack(api, number, args, format).await;
    }
    let AckArgs { reason, undo, .. } = args;
    let mut names = vec![name.name.clone()];
    if name.kind != Kind::Alert {
        let mut alerts = Sources::of(api, &name).await?.read_alerts(api).await?;
        alerts.retain(|alert| !undo || alert.status.acknowledged.is_some());
        alerts.sort_by_key(|alert| alert.status.acknowledged.is_some());
        // One request covers a whole incident.
        let mut incidents = BTreeSet::new();
        alerts.retain(|alert| alert.status.incident.is_some_and(|number| incidents.insert(number)));
        names = alerts.into_iter().map(|alert| alert.metadata.name).collect();
    }
    if names.is_empty() {
        let state = if undo { "acknowledged" } else { "firing" };
        let shown = name.with_target();
        return Err(Fail::no(format!(
            "{shown} has no {state} alert: see `probity describe {name}`"
        )));
    }
    let mut lines = Vec::new();
    for alert in &names {
        lines.extend(silence::acknowledge(api, alert.clone(), reason.clone(), undo).await?);
    }
    print_result(format, &json!({"namespace": name.namespace, "alerts": names}), || lines);
    Ok(ExitCode::SUCCESS)
}

pub(crate) async fn silence(api: &mut Api, args: SilenceArgs, format: Format) -> Outcome {
    let mut number = None;
    let mut target = None;
    let mut alerts = vec![String::new()];
    if let Some(first) = &args.alert {
        let name = find_to_silence(api, &Query::of(first, args.name.as_deref(), &KINDS)?).await?;
        number = find_incident(api, &name).await?;
        if name.kind == Kind::Alert {
            alerts = vec![name.name];
        } else if name.target.is_some() {
            alerts = vec![format!("probe:{}", name.name)];
            target = name.target;
        } else if number.is_none() {
            alerts = Sources::of(api, &name).await?.0;
        }
    }
    let mut ids = Vec::new();
    for alert in alerts {
        let asked = SilenceArgs { alert: Some(alert), target: target.clone(), ..args.clone() };
        match silence::create(api, number.unwrap_or(0), asked).await {
            Ok(id) => ids.push(id),
            Err(fail) => {
                silence::end(api, ids).await?;
                return Err(fail);
            }
        }
    }
    let mut items = Vec::new();
    for id in ids {
        items.push(api.read(&api.item_path(Kind::Silence, &id)).await?);
    }
    print_answer(format, &json!({"items": items}), |list: &List<Silence>| {
        list.items.iter().flat_map(|one| silence::lines(one, number.unwrap_or(0))).collect()
    })?;
    Ok(ExitCode::SUCCESS)
}

/// A built-in alert, such as one of `prober:NAME`, is an object only while it fires. It can be
/// silenced ahead of that, so the coordinator validates such a name. It also gets an unknown rule
/// of an SLO, because its error lists the rules.
async fn find_to_silence(api: &mut Api, query: &Query) -> Result<Name, Fail> {
    let fail = match lookup::find(api, query).await {
        Err(fail) if fail.code == exit::NO => fail,
        found => return found,
    };
    let names_slo = match query.text.split_once('/') {
        Some((slo, _)) => {
            let slo = lookup::try_find(&mut api.clone(), &Query::new(slo, &[Kind::SLO])).await;
            matches!(slo, Ok(Some(name)) if name.namespace == api.namespace)
        }
        None => false,
    };
    if names_slo || query.text.contains(':') {
        return Ok(Name::new(Kind::Alert, &api.namespace, &query.text));
    }
    Err(fail)
}

/// The incident that a name stands for. An old episode must not stand for a later outage.
async fn find_incident(api: &mut Api, name: &Name) -> Result<Option<u64>, Fail> {
    if name.kind == Kind::Episode {
        let episode: Object<Episode> = parse(&lookup::read(api, name).await?)?;
        return Ok(Some(episode.status.incident));
    }
    let number = if name.kind == Kind::Incident { name.name.parse().ok() } else { None };
    if let Some(number) = number {
        incident::follow_move(api, number).await?;
    }
    Ok(number)
}
