//! The command `alert explain`: shows which receivers an alert notifies, or why it cannot notify
//! any.

use std::process::ExitCode;

use serde_json::Value;

use super::kinds::{PROBES, SLOS};
use crate::api::Api;
use crate::args::Format;
use crate::output::{Column, Line, Table, age, cell, list, pairs, print_result, texts};
use crate::{Fail, Outcome, exit};

/// The columns of the table of receivers.
const RECEIVER_COLUMNS: &[Column] = &[
    Column::field("RECEIVER", cell, "name"),
    Column::computed("LAST NOTIFICATION", last_answer),
    Column::field("STATUS", cell, "lastStatus"),
    Column::field("AGO", age, "lastAttemptAt"),
    Column::field("ERROR", cell, "lastError"),
];

fn last_answer(receiver: &Value) -> String {
    let word = if receiver["exists"] == false {
        "does not exist"
    } else if receiver["usable"] == false {
        "cannot be notified"
    } else if receiver["lastAttemptAt"].is_null() {
        "never notified"
    } else if receiver["lastError"].is_null() {
        "accepted"
    } else {
        "not accepted"
    };
    word.to_owned()
}

pub(super) async fn explain(api: &mut Api, name: &str, format: Format) -> Outcome {
    // `alert list` shows the alert of a probe's target as probe:PROBE/TARGET/RULE.
    let of_probe = name.strip_prefix("probe:");
    let Some((of, rule)) = of_probe.unwrap_or(name).split_once('/') else {
        return Err(Fail::misuse(format!(
            "invalid alert {name:?}: expected SLO/RULE or PROBE/RULE, for example \
             shop-availability/page-1h"
        )));
    };
    let rule = if of_probe.is_some() { rule.rsplit('/').next().unwrap_or(rule) } else { rule };
    let alert = find(api, of, rule, of_probe.is_some()).await?;
    print_result(format, &alert, || lines(&format!("{of}/{rule}"), &alert));
    let reaches = alert["reason"].is_null();
    Ok(if reaches { ExitCode::SUCCESS } else { ExitCode::from(exit::NO) })
}

/// Looks up an alert rule by its name. The argument `of` names the SLO or probe that has the rule.
async fn find(api: &mut Api, of: &str, rule: &str, only_probes: bool) -> Result<Value, Fail> {
    let (mut rules, mut missing) = (Vec::new(), None);
    let kinds = if only_probes { &[PROBES][..] } else { &[SLOS, PROBES] };
    for kind in kinds {
        match api.read(&kind.item_path(&api.namespace, of)).await {
            Ok(value) => {
                for alert in list(&value, "status.alerts") {
                    if alert["rule"] == rule {
                        return Ok(alert.clone());
                    }
                    rules.push(cell(alert, "rule"));
                }
            }
            // Only one of the kinds has to exist. The first error is reported if no rule is found.
            Err(error) => missing = missing.or(Some(error)),
        }
    }
    match missing {
        Some(error) if rules.is_empty() => Err(error),
        _ if rules.is_empty() => Err(Fail::no(format!("{of} has no alerts"))),
        _ => Err(Fail::no(format!("{of} has no alert {rule:?} (there are: {})", rules.join(", ")))),
    }
}

fn lines(name: &str, alert: &Value) -> Vec<Line> {
    let routes = texts(alert, "routes").join(", ");
    let mut lines: Vec<Line> = if alert["reason"].is_null() {
        let receivers: Vec<String> = list(alert, "receivers").map(|r| cell(r, "name")).collect();
        vec![format!("alert {name} notifies {}", receivers.join(", ")).into()]
    } else {
        vec![
            format!("alert {name} cannot notify anybody: {}", cell(alert, "reason")).into(),
            format!("  to fix it: {}", cell(alert, "fix")).into(),
        ]
    };
    if !alert["heldBy"].is_null() {
        lines.push(format!("  held back now by {}", super::alert_cells::held_by(alert)).into());
    }
    lines.push(format!("  labels: {}", pairs(alert, "labels")).into());
    lines.push(format!("  routes: {}", if routes.is_empty() { "none" } else { &routes }).into());
    if list(alert, "receivers").next().is_some() {
        lines.push(Line::default());
        let table = Table::of(RECEIVER_COLUMNS, list(alert, "receivers"));
        lines.extend(table.lines().into_iter().map(Line::trimmed));
    }
    lines
}
