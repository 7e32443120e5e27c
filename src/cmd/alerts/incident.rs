//! Describes and acknowledges an incident, and adds notes to it.

use std::process::ExitCode;

use probity_api::{Episode, Incident, IncidentEvent, Object, Outage, OutageState};
use probity_rpc::v1::{AcknowledgeAlertRequest, AnnotateRequest};
use serde_json::json;

use crate::args::{AckArgs, Format, IncidentCommand};
use crate::client::api::{Api, parse, print_answer, request_id};
use crate::client::kind::Kind;
use crate::cmd::shared::why;
use crate::render::alert_cells::{held_by, outage_length, outage_span};
use crate::render::cells::{ago, cell, date_time, joined};
use crate::render::output::{Column, Line, Table, print_result};
use crate::{Fail, Outcome};

const ALERT_COLUMNS: &[Column<Object<Episode>>] = &[
    ("ALERT", |e| format!("{}/{}", e.status.slo, e.status.rule)),
    ("NAMESPACE", |e| cell(&e.metadata.namespace)),
    ("SEVERITY", |e| cell(&e.status.severity)),
    ("STATE", |e| cell(e.status.shown_state())),
    ("FIRED", |e| ago(e.status.fired_at)),
    ("NOTIFIED", |e| {
        let notified = e.status.receivers.iter().filter(|d| d.delivered_at.is_some());
        cell(joined(notified.map(|delivery| delivery.receiver.clone()), ", "))
    }),
];

const EVENT_COLUMNS: &[Column<IncidentEvent>] =
    &[("AT", |e| date_time(e.at)), ("WHAT HAPPENED", |e| cell(&e.text))];

pub(crate) async fn run(api: &mut Api, command: IncidentCommand, format: Format) -> Outcome {
    let IncidentCommand::Note { number, text } = command;
    follow_move(api, number).await?;
    let request = AnnotateRequest {
        request_id: request_id(),
        namespace: api.namespace.clone(),
        subject: format!("Incident/{number}"),
        text,
        ..AnnotateRequest::default()
    };
    let reply = api.call(async |mut c| c.annotate(request.clone()).await).await?;
    let value = json!({"name": reply.name, "namespace": reply.namespace});
    print_result(format, &value, || vec![format!("note added to incident {number}")]);
    Ok(ExitCode::SUCCESS)
}

/// Switches `api` to the namespace of an incident whose alerts have all moved there.
pub(super) async fn follow_move(api: &mut Api, number: u64) -> Result<(), Fail> {
    let path = api.item_path(Kind::Incident, &number.to_string());
    let Some(value) = api.find(&path).await? else { return Ok(()) };
    let Object { metadata, status, .. }: Object<Incident> = parse(&value)?;
    let has_left = status.alerts.iter().all(|alert| alert.metadata.namespace != api.namespace);
    if has_left && status.alerts.len() == status.alert_count {
        api.namespace = metadata.namespace;
    }
    Ok(())
}

pub(super) async fn ack(api: &mut Api, number: u64, args: AckArgs, format: Format) -> Outcome {
    let request = AcknowledgeAlertRequest {
        request_id: request_id(),
        namespace: api.namespace.clone(),
        alert: String::new(),
        incident: number,
        reason: args.reason,
        undo: args.undo,
    };
    api.call(async |mut c| c.acknowledge_alert(request.clone()).await).await?;
    let incident = api.read(&api.item_path(Kind::Incident, &number.to_string())).await?;
    print_answer(format, &incident, |incident| vec![after_ack(&request, incident).into()])?;
    Ok(ExitCode::SUCCESS)
}

fn after_ack(asked: &AcknowledgeAlertRequest, incident: &Object<Incident>) -> String {
    let (number, namespace) = (incident.status.number, &incident.metadata.namespace);
    if *namespace != asked.namespace {
        let (verb, flag) = if asked.undo { ("un", " --undo") } else { ("", "") };
        return format!(
            "{verb}acknowledged the alerts of namespace {}; for the whole incident: `probity \
             ack incident/{number} -n {namespace}{flag}`",
            asked.namespace
        );
    }
    if asked.undo {
        return format!("incident {number} is no longer acknowledged");
    }
    if incident.status.acknowledged.is_none() {
        return format!(
            "acknowledged incident {number}, except the alerts that no message has named yet: see \
             `probity describe incident/{number} -n {namespace}`"
        );
    }
    format!("acknowledged incident {number}: {}", incident.status.headline)
}

/// When an outage began, and how long it lasted.
fn period(outage: &Outage) -> String {
    let (start, length) = (date_time(outage.started_at), outage_length(outage));
    match outage.state {
        OutageState::Failing if !outage.has_length() => format!("since {start}"),
        _ if !outage.has_length() => format!("since {start}; newer data is missing"),
        OutageState::Failing => {
            let so_far = format!("{} so far", outage_span(outage));
            format!("since {start}, {}", outage.describe_length(&so_far))
        }
        OutageState::Recovered | OutageState::Ended => format!("from {start}, {length}"),
        OutageState::Unknown if outage.recovered_at.is_some() => {
            format!("from {start}, {length}; newer data is missing")
        }
        OutageState::Unknown | OutageState::Other(_) => {
            format!("since {start}, {length}; newer data is missing")
        }
    }
}

/// The state of an incident, why it paged, its alerts and its timeline.
pub(crate) async fn describe(
    api: &mut Api,
    incident: &Object<Incident>,
) -> Result<Vec<Line>, Fail> {
    let (status, namespace) = (&incident.status, &incident.metadata.namespace);
    let number = status.number;
    let mut facts = vec![format!("state: {}, severity {}", status.state, status.severity)];
    facts.extend(status.closes_at.map(|at| format!("closes: {} at the earliest", date_time(at))));
    if let Some(whole) = &status.outage {
        let runs = whole.describe_runs().map(|runs| format!("; {runs}"));
        facts.push(format!("outage: {}{}", period(whole), runs.unwrap_or_default()));
    }
    facts.extend(status.probe_outages.iter().map(|(of, own)| format!("  {of}: {}", period(own))));
    match &status.acknowledged {
        Some(a) => facts.push(format!("acknowledged: by {}, {}", a.by, ago(a.at))),
        None if status.open_alert_count == 0 => {}
        None => {
            facts.push(format!("not acknowledged: `probity ack incident/{number} -n {namespace}`"))
        }
    }
    if !status.held_by.is_empty() {
        facts.push(format!("suppressed by {}", held_by(&status.held_by)));
    }
    let mut lines = vec![Line::from(format!("incident {number}: {}", status.headline))];
    lines.extend(facts.into_iter().map(|fact| Line::from(fact).indented()));
    lines.push(Line::default());
    if let Some(block) = why::of_incident(api, status).await? {
        lines.extend(why::lines_without_outage(&block));
        lines.push(Line::default());
    }
    lines.extend(Table::of(ALERT_COLUMNS, &status.alerts).lines().into_iter().map(Line::trimmed));
    if status.alert_count > status.alerts.len() {
        lines.push(format!("and {} more", status.alert_count - status.alerts.len()).into());
    }
    lines.push(Line::default());
    lines.extend(Table::of(EVENT_COLUMNS, &status.timeline).lines().into_iter().map(Line::trimmed));
    Ok(lines)
}
