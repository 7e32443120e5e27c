//! Defines the resource kind `Route`.

mod hours;

use std::collections::BTreeMap;

use probity_proto::v1::*;

use crate::define::*;

/// Limit for the labels of `groupBy`. Each grouped notification stores their values.
const GROUP_LABELS_MAX: usize = 10;
/// Limit for the steps of an escalation, and for the receivers of one step.
const ESCALATIONS_MAX: usize = 10;

fields! {
    struct RouteFields {
        /// Labels that an alert must have: severity, service, slo, probe, rule, or labels of its
        /// probe or policy.
        r#match: BTreeMap<String, String> = text_map(),
        /// Names of the receivers.
        receivers: Vec<String> = list_of(1..=usize::MAX, "receivers", name()).required(),
        /// Groups incidents with the same values of these labels into one message; [probe] gives
        /// one message per probe. Without it, each incident has its own message. Alertmanager, and
        /// a webhook without a budget, always get single alerts.
        group_by: Vec<String> = list_of(1..=GROUP_LABELS_MAX, "labels", parsed(label, "team")),
        /// How long the first alert of a message waits for others.
        group_wait: u64 = duration_in("0s", "1h").or("30s"),
        /// Time between reminders, until a user acknowledges the incident. By default, no reminders
        /// are sent.
        repeat_every: Option<u64> = duration_in("1s", "30d"),
        /// Additional receivers for an incident that is not acknowledged in time.
        escalate: Vec<StepFields> = list_of(0..=ESCALATIONS_MAX, "steps", object(as_written)),
        /// The hours in which the route is open, and delivers alerts. At other times its alerts
        /// wait, except for an urgent alert that no other receiver gets.
        hours: Option<RouteHours> = crate::kinds::route::hours::hours(),
    }
    rules [Rule::need(&["groupWait"], "groupBy")]
}

fields! {
    struct StepFields {
        /// When to escalate, counted from when the route got the incident's first alert.
        after: Option<u64> = duration_in("1s", "30d").required(),
        /// Names of the receivers.
        receivers: Vec<String> = list_of(1..=ESCALATIONS_MAX, "receivers", name()).required(),
    }
}

/// The `spec` of a route.
pub(crate) fn spec() -> Type<RouteSpec> {
    object(route)
}

fn route(f: RouteFields, errors: &mut ValidationErrors) -> RouteSpec {
    let mut escalate: Vec<Escalation> = Vec::new();
    for step in f.escalate {
        let Some(after_us) = step.after else { continue };
        if escalate.last().is_some_and(|before| before.after_us >= after_us) {
            let hint = "each step counts from the incident's first alert, so the times must grow";
            step.here.reject(errors, "after", "this step is not later than the one before", hint);
        }
        escalate.push(Escalation { after_us, receivers: step.receivers });
    }
    RouteSpec {
        r#match: f.r#match,
        receivers: f.receivers,
        // A route without the newer fields stays storable for the last release.
        group_wait_us: if f.group_by.is_empty() { 0 } else { f.group_wait },
        group_by: f.group_by,
        repeat_every_us: f.repeat_every.unwrap_or_default(),
        escalate,
        hours: f.hours,
    }
}

fn label(text: &str) -> Result<String, String> {
    let is_name = |c: char| c.is_ascii_alphanumeric() || "_-./".contains(c);
    if text.len() <= 253 && text.chars().all(is_name) && text.contains(char::is_alphanumeric) {
        return Ok(text.to_owned());
    }
    Err(format!("{text:?} is not the name of a label (expected for example team or incident)"))
}
