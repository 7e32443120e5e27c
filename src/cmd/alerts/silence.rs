//! Sends the requests that create and end silences, and that acknowledge alerts.

use std::collections::{BTreeMap, BTreeSet};

use probity_api::{Alert, List, Object, Silence};
use probity_proto::credentials::hide_in_label;
use probity_proto::units;
use probity_rpc::v1::{
    AcknowledgeAlertRequest, EndSilenceRequest, SilenceAlertsReply, SilenceAlertsRequest,
};

use crate::Fail;
use crate::args::SilenceArgs;
use crate::client::api::{Api, request_id};
use crate::render::cells::{pairs, remaining};
use crate::render::output::{Line, print_error, print_out};

/// An incident can have thousands of alerts, so additional ones are only counted.
const NAMED_MAX: usize = 20;

/// Silences the incident with this number, or with 0 the alerts that `args` select.
/// Returns the id of the silence.
pub(crate) async fn create(
    api: &mut Api,
    incident: u64,
    args: SilenceArgs,
) -> Result<String, Fail> {
    let duration_us = units::parse_duration(&args.duration)
        .map_err(|message| Fail::misuse(format!("--for: {message}")))?;
    let labels = args.labels.as_deref().map(crate::cmd::shared::apply::selector).transpose()?;
    let mut labels = labels.unwrap_or_default();
    labels.extend(args.target.map(|key| ("target".to_owned(), key)));
    let request = SilenceAlertsRequest {
        request_id: request_id(),
        namespace: api.namespace.clone(),
        alert: args.alert.unwrap_or_default(),
        r#match: labels,
        duration_us,
        reason: args.reason,
        incident,
    };
    let SilenceAlertsReply { id, warning } =
        api.call(async |mut c| c.silence_alerts(request.clone()).await).await?;
    if !warning.is_empty() {
        print_error(format!("warning: {warning}"));
    }
    Ok(id)
}

/// Describes a new silence.
pub(crate) fn lines(Object { metadata, status, .. }: &Object<Silence>, incident: u64) -> Vec<Line> {
    let id = &metadata.name;
    let which = match incident {
        0 => format!("alerts with {}", pairs(&status.r#match)),
        number => format!("the alerts of incident {number}"),
    };
    vec![
        format!("silence {id}: {which} are muted for {}", remaining(status.until)).into(),
        format!("`probity delete silence {id} -n {}` ends it", metadata.namespace).into(),
    ]
}

pub(crate) async fn end(api: &mut Api, ids: Vec<String>) -> Result<(), Fail> {
    for id in ids {
        let request =
            EndSilenceRequest { request_id: request_id(), namespace: api.namespace.clone(), id };
        api.call(async |mut c| c.end_silence(request.clone()).await).await?;
        print_out!("silence {} ended: alerts that still fire notify their receivers", request.id);
    }
    Ok(())
}

/// Returns the lines to print. They name the alerts of the same incident that change with `alert`.
pub(crate) async fn acknowledge(
    api: &mut Api,
    alert: String,
    reason: String,
    undo: bool,
) -> Result<Vec<String>, Fail> {
    let request = AcknowledgeAlertRequest {
        request_id: request_id(),
        namespace: api.namespace.clone(),
        alert,
        reason,
        undo,
        incident: 0,
    };
    let before: List<Alert> = api.get("/api/v1/alerts").await?;
    api.call(async |mut c| c.acknowledge_alert(request.clone()).await).await?;
    let after: List<Alert> = api.get("/api/v1/alerts").await?;
    let alert = hide_in_label(&request.alert);
    let (first, verb) = if undo {
        (format!("{alert} is no longer acknowledged"), "no longer acknowledged")
    } else {
        (format!("acknowledged {alert}: it fires until its cause is gone"), "acknowledged")
    };
    let mut lines = vec![first];
    for (incident, mut names) in changed_with(&request, &before.items, &after.items) {
        let more = names.split_off(names.len().min(NAMED_MAX)).len();
        names.extend((more > 0).then(|| format!("and {more} more")));
        lines.push(format!("also {verb}, as part of incident {incident}: {}", names.join(", ")));
    }
    Ok(lines)
}

/// The other alerts whose acknowledgement a request has changed, by their incidents.
fn changed_with(
    request: &AcknowledgeAlertRequest,
    before: &[Object<Alert>],
    after: &[Object<Alert>],
) -> BTreeMap<u64, Vec<String>> {
    let name = |Object { metadata, .. }: &Object<Alert>| {
        if metadata.namespace == request.namespace {
            return metadata.name.clone();
        }
        format!("{} in {}", metadata.name, metadata.namespace)
    };
    let is_as_asked = |alert: &&Object<Alert>| alert.status.acknowledged.is_none() == request.undo;
    let unchanged = BTreeSet::from_iter(before.iter().filter(is_as_asked).map(name));
    let asked = hide_in_label(&request.alert).into_owned();
    let mut changed: BTreeMap<u64, Vec<String>> = BTreeMap::new();
    for alert in after.iter().filter(is_as_asked) {
        let name = name(alert);
        let is_named = name.trim_start_matches("probe:") == asked || name == asked;
        if let Some(incident) = alert.status.incident
            && !is_named
            && !unchanged.contains(&name)
        {
            changed.entry(incident).or_default().push(name);
        }
    }
    changed
}
