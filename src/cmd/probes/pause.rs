//! The commands `pause` and `resume`.
//!
//! A pause is a maintenance window, as with the button of the web pages. So it always ends,
//! `status` and the audit log show it, and applying the probe's file again does not affect it.

use std::process::ExitCode;

use jiff::Timestamp;
use probity_api::{List, Maintenance, MaintenancePhase, Object, Probe};
use probity_proto::credentials::hide_in_label;
use probity_proto::units::{DAY_US, format_duration};
use probity_rpc::v1::{EndMaintenanceRequest, StartMaintenanceRequest};
use serde_json::{Value, json};

use crate::args::{Format, NameArgs, PauseArgs};
use crate::client::api::{Api, request_id};
use crate::client::kind::Kind;
use crate::client::lookup;
use crate::client::names::Name;
use crate::render::cells::{date_time, remaining};
use crate::render::output::print_result;
use crate::{Fail, Outcome};

/// The same limit as for a silence: a forgotten pause leaves a service unmonitored.
const PAUSE_US_MAX: u64 = 30 * DAY_US;

/// An active maintenance window that pauses a probe or a target.
struct Pause {
    name: String,
    end: Option<Timestamp>,
    /// Whether it can also pause other probes or targets.
    is_shared: bool,
    /// Whether it pauses only some of the targets that the user named.
    is_partial: bool,
}

pub(crate) async fn pause(api: &mut Api, args: PauseArgs, format: Format) -> Outcome {
    let duration = format_duration(args.duration_us);
    if args.duration_us > PAUSE_US_MAX {
        return Err(Fail::misuse(format!("invalid --for {duration}: expected at most 30d")));
    }
    let probe = lookup::find(api, &args.name.query(&[Kind::PROBE])?).await?;
    // The selector would also match an SLO with this name.
    api.page(&lookup::summary_path(&probe)).await?;
    let request = StartMaintenanceRequest {
        request_id: request_id(),
        namespace: probe.namespace.clone(),
        selector: probe.with_target(),
        duration,
        reason: args.reason,
        pause_probing: true,
        ..StartMaintenanceRequest::default()
    };
    api.call(async |mut c| c.start_maintenance(request.clone()).await).await?;
    let pauses = read_pauses(api, &probe).await?;
    let end = pauses.iter().filter(|pause| !pause.is_partial).filter_map(|pause| pause.end).max();
    let name = &request.selector;
    print_result(
        format,
        &json!({"name": name, "namespace": probe.namespace, "until": end}),
        || {
            vec![
                format!("{name} is paused until {} UTC ({})", date_time(end), remaining(end)),
                "until then, it does not run and its alerts are muted".to_owned(),
                format!("to resume it earlier: `probity resume {probe}`"),
            ]
        },
    );
    Ok(ExitCode::SUCCESS)
}

pub(crate) async fn resume(api: &mut Api, args: NameArgs, format: Format) -> Outcome {
    let probe = lookup::find(api, &args.query(&[Kind::PROBE])?).await?;
    let name = probe.with_target();
    let namespace = &probe.namespace;
    let pauses = read_pauses(api, &probe).await?;
    if let Some(Pause { name: window, .. }) = pauses.iter().find(|pause| pause.is_shared) {
        return Err(Fail::no(format!(
            "{name} stays paused: the maintenance window {window} selects more than that; to end \
             it for all: `probity maintenance end {window} -n {namespace}`"
        )));
    }
    let ended = Vec::from_iter(pauses.into_iter().map(|pause| pause.name));
    for window in &ended {
        let request = EndMaintenanceRequest {
            request_id: request_id(),
            namespace: namespace.clone(),
            name: window.clone(),
        };
        api.call(async |mut c| c.end_maintenance(request.clone()).await).await?;
    }
    let state = if ended.is_empty() { "is not paused" } else { "runs again" };
    let value = json!({"name": name, "namespace": namespace, "ended": ended});
    print_result(format, &value, || vec![format!("{name} {state}")]);
    Ok(ExitCode::SUCCESS)
}

async fn read_pauses(api: &mut Api, probe: &Name) -> Result<Vec<Pause>, Fail> {
    let of_whole = api.get::<Object<Probe>>(&lookup::summary_path(probe)).await?.status.maintenance;
    let windows: List<Maintenance> = api.get(&api.list_path(Kind::MAINTENANCE)).await?;
    let mut pauses = Vec::new();
    for Object { metadata, spec, status, .. } in windows.items {
        let spec = spec.unwrap_or_default();
        if status.phase != MaintenancePhase::Running || spec["probing"] != "pause" {
            continue;
        }
        let list = |field: &str| spec["selector"][field].as_array().cloned().unwrap_or_default();
        let names = list("names");
        let targets = list("targets");
        let mut shown = targets.iter().filter_map(Value::as_str).map(hide_in_label);
        let is_whole = of_whole.iter().any(|window| window.name == metadata.name);
        let has_target = !targets.is_empty()
            && names.contains(&json!(probe.name))
            && probe.target.as_ref().is_none_or(|own| shown.any(|key| key == own.as_str()));
        if !is_whole && !has_target {
            continue;
        }
        let has_other_targets = probe.target.is_some() && targets.len() != 1;
        pauses.push(Pause {
            name: metadata.name,
            end: status.end,
            is_shared: names != [json!(probe.name)] || has_other_targets,
            is_partial: !is_whole && probe.target.is_none(),
        });
    }
    Ok(pauses)
}
