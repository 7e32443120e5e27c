//! The commands `alert silence`, `alert unsilence` and `alert ack`.

use std::process::ExitCode;

use probity_api::{Object, Silence};
use probity_proto::units;
use probity_rpc::v1::{
    AcknowledgeAlertRequest, EndSilenceRequest, SilenceAlertsReply, SilenceAlertsRequest,
};

use crate::api::{Api, print_answer, request_id};
use crate::args::{Format, SilenceArgs};
use crate::cells::{pairs, remaining};
use crate::kind::Kind;
use crate::output::{print_error, print_out};
use crate::{Fail, Outcome};

pub(super) async fn add(api: &mut Api, args: SilenceArgs, format: Format) -> Outcome {
    add_for(api, 0, args, format).await
}

/// Silences the incident with this number, or with 0 the alerts that `args` select.
pub(super) async fn add_for(
    api: &mut Api,
    incident: u64,
    args: SilenceArgs,
    format: Format,
) -> Outcome {
    let duration_us = units::parse_duration(&args.duration)
        .map_err(|message| Fail::misuse(format!("--for: {message}")))?;
    let labels = args.labels.as_deref().map(super::apply::selector).transpose()?;
    let request = SilenceAlertsRequest {
        request_id: request_id(),
        namespace: api.namespace.clone(),
        alert: args.alert.unwrap_or_default(),
        r#match: labels.unwrap_or_default(),
        duration_us,
        reason: args.reason,
        incident,
    };
    let SilenceAlertsReply { id, warning } =
        api.call(async |mut c| c.silence_alerts(request.clone()).await).await?;
    if !warning.is_empty() {
        print_error(format!("warning: {warning}"));
    }
    let silence = api.read(&api.item_path(Kind::Silence, &id)).await?;
    print_answer(format, &silence, |Object { status, .. }: &Object<Silence>| {
        let (labels, left) = (pairs(&status.r#match), remaining(status.until));
        let which = match incident {
            0 => format!("alerts with {labels}"),
            number => format!("the alerts of incident {number}"),
        };
        vec![
            format!("silence {id}: {which} notify nobody for {left}").into(),
            format!("`probity alert unsilence {id}` ends it").into(),
        ]
    })?;
    Ok(ExitCode::SUCCESS)
}

pub(super) async fn end(api: &mut Api, ids: Vec<String>) -> Outcome {
    for id in ids {
        let request =
            EndSilenceRequest { request_id: request_id(), namespace: api.namespace.clone(), id };
        api.call(async |mut c| c.end_silence(request.clone()).await).await?;
        print_out!("silence {} ended: alerts that still fire notify their receivers", request.id);
    }
    Ok(ExitCode::SUCCESS)
}

pub(super) async fn acknowledge(
    api: &mut Api,
    alert: String,
    reason: String,
    undo: bool,
) -> Outcome {
    let request = AcknowledgeAlertRequest {
        request_id: request_id(),
        namespace: api.namespace.clone(),
        alert,
        reason,
        undo,
        incident: 0,
    };
    api.call(async |mut c| c.acknowledge_alert(request.clone()).await).await?;
    let alert = &request.alert;
    if undo {
        print_out!("{alert} is no longer acknowledged");
    } else {
        print_out!("acknowledged {alert}: it fires until its cause is gone");
    }
    Ok(ExitCode::SUCCESS)
}
