//! The command `alert explain`: shows which receivers an alert notifies, or why it cannot notify
//! any.

use std::process::ExitCode;

use probity_api::{AlertReach, Object, ReceiverReach};
use serde::Deserialize;
use serde_json::Value;

use crate::args::Format;
use crate::client::api::{Api, parse};
use crate::client::kind::Kind;
use crate::render::alert_cells::held_by;
use crate::render::cells::{age, cell, optional, pairs};
use crate::render::output::{Column, Line, Table, print_result};
use crate::{Fail, Outcome, exit};

/// The columns of the table of receivers.
const RECEIVER_COLUMNS: &[Column<ReceiverReach>] = &[
    ("RECEIVER", |r| cell(&r.name)),
    ("LAST NOTIFICATION", |r| last_answer(r).to_owned()),
    ("STATUS", |r| optional(&r.last_status)),
    ("AGO", |r| age(r.last_attempt_at)),
    ("ERROR", |r| optional(&r.last_error)),
];

/// The alerts in the status of an SLO or a probe. They stay JSON, so that `-o json` prints one of
/// them whole.
#[derive(Deserialize)]
struct Alerts {
    #[serde(default)]
    alerts: Vec<Value>,
}

fn last_answer(receiver: &ReceiverReach) -> &'static str {
    if !receiver.exists {
        "does not exist"
    } else if !receiver.usable {
        "cannot be notified"
    } else if receiver.last_attempt_at.is_none() {
        "never notified"
    } else if receiver.last_error.is_none() {
        "accepted"
    } else {
        "not accepted"
    }
}

pub(crate) async fn explain(api: &mut Api, name: &str, format: Format) -> Outcome {
    // `get alerts` shows the alert of a probe's target as probe:PROBE/TARGET/RULE.
    let of_probe = name.strip_prefix("probe:");
    let Some((of, rule)) = of_probe.unwrap_or(name).split_once('/') else {
        return Err(Fail::misuse(format!(
            "invalid alert {name:?}: expected SLO/RULE or PROBE/RULE, for example \
             shop-availability/page-1h"
        )));
    };
    let rule = if of_probe.is_some() { rule.rsplit('/').next().unwrap_or(rule) } else { rule };
    let value = find(api, of, rule, of_probe.is_some()).await?;
    let alert: AlertReach = parse(&value)?;
    print_result(format, &value, || lines(&format!("{of}/{rule}"), &alert));
    Ok(if alert.reason.is_none() { ExitCode::SUCCESS } else { ExitCode::from(exit::NO) })
}

/// Looks up an alert rule by its name. The argument `of` names the SLO or probe that has the rule.
async fn find(api: &mut Api, of: &str, rule: &str, only_probes: bool) -> Result<Value, Fail> {
    let (mut rules, mut missing) = (Vec::new(), Vec::new());
    let kinds = if only_probes { &[Kind::PROBE][..] } else { &[Kind::SLO, Kind::PROBE] };
    for kind in kinds {
        match api.get::<Object<Alerts>>(&api.item_path(*kind, of)).await {
            Ok(owner) => {
                for value in owner.status.alerts {
                    let alert: AlertReach = parse(&value)?;
                    if alert.rule == rule {
                        return Ok(value);
                    }
                    rules.push(alert.rule);
                }
            }
            // Only one of the kinds has to exist.
            Err(error) if error.code == exit::NO => missing.push(error.message),
            Err(error) => return Err(error),
        }
    }
    if missing.len() == kinds.len() {
        missing.dedup();
        return Err(Fail::no(missing.join("; ")));
    }
    if rules.is_empty() {
        return Err(Fail::no(format!("{of} has no alerts")));
    }
    Err(Fail::no(format!("{of} has no alert {rule:?} (there are: {})", rules.join(", "))))
}

fn lines(name: &str, alert: &AlertReach) -> Vec<Line> {
    let routes = alert.routes.join(", ");
    let mut lines: Vec<Line> = match &alert.reason {
        None => {
            let receivers: Vec<&str> = alert.receivers.iter().map(|r| r.name.as_str()).collect();
            vec![format!("alert {name} notifies {}", receivers.join(", ")).into()]
        }
        Some(reason) => vec![
            format!("alert {name} cannot notify anybody: {reason}").into(),
            format!("  to fix it: {}", optional(&alert.fix)).into(),
        ],
    };
    if !alert.held_by.is_empty() {
        lines.push(format!("  currently suppressed by {}", held_by(&alert.held_by)).into());
    }
    lines.push(format!("  labels: {}", pairs(&alert.labels)).into());
    lines.push(format!("  routes: {}", if routes.is_empty() { "none" } else { &routes }).into());
    if !alert.receivers.is_empty() {
        lines.push(Line::default());
        let table = Table::of(RECEIVER_COLUMNS, &alert.receivers);
        lines.extend(table.lines().into_iter().map(Line::trimmed));
    }
    lines
}
