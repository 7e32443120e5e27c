//! Computes the status of an object.
//!
//! A condition is true only if the coordinators' answer in this round shows it (rule R15). The
//! status has no counters and no time of the last run, so a steady resource causes no writes.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use probity_api::{Probe, Verdict};
use probity_proto::ResourceKind;
use serde::{Deserialize, Serialize};

use crate::model::{Config, Failure, Health, Key, OWNER, Stored};
use crate::wanted::Wanted;

/// Limits that keep a status small, because each reader of the object gets it.
const MESSAGE_CHARS_MAX: usize = 2_000;
const WARNINGS_MAX: usize = 10;

/// `definitions.rs` has the schema of these fields.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Status {
    observed_generation: Option<i64>,
    conditions: Vec<Condition>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    verdict: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    target: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    budget_left: Option<String>,
}

/// What the operator knows about the resource of an object.
#[derive(Clone, Copy)]
pub(crate) enum Evidence<'a> {
    Read { stored: Option<&'a Stored>, failure: Option<&'a Failure> },
    Unreachable(&'a str),
    Stopping,
}

/// Whether a condition holds, its reason and its message.
type Finding = (Option<bool>, &'static str, String);

/// Returns the new status of an object, or `None` if the object has it already.
pub(crate) fn update(
    config: &Config,
    key: &Key,
    wanted: &Wanted,
    evidence: Evidence<'_>,
    now: Timestamp,
) -> Option<Status> {
    let old = Status::deserialize(&wanted.object.data["status"]).unwrap_or_default();
    let observed_generation = wanted.object.metadata.generation;
    let condition = |name: &str, (holds, reason, message): Finding| {
        let status = holds.map_or("Unknown", |holds| if holds { "True" } else { "False" });
        let same = old.conditions.iter().find(|old| old.type_ == name && old.status == status);
        Condition {
            type_: name.to_owned(),
            status: status.to_owned(),
            reason: reason.to_owned(),
            message: shorten(&message),
            observed_generation,
            last_transition_time: same.map_or(Time(now), |old| old.last_transition_time.clone()),
        }
    };
    let warnings = wanted.document.iter().flat_map(|document| &document.warnings);
    let warnings = warnings.take(WARNINGS_MAX).map(|warning| shorten(warning)).collect();
    let mut new = Status { observed_generation, warnings, ..Status::default() };
    let ready = readiness(config, key, wanted, evidence);
    let mut up = (None, ready.1, "see the condition Ready".to_owned());
    if let (Some(true), Evidence::Read { stored: Some(stored), .. }) = (ready.0, evidence) {
        match &stored.health {
            Health::Probe(probe) => {
                up = verdict(probe);
                new.target = Some(shorten(&probe.target));
            }
            Health::Slo(left) => {
                new.budget_left = left.map(|l| format!("{}%", (l * 100.0).floor()))
            }
            Health::None => {}
        }
    }
    new.conditions.push(condition("Ready", ready));
    if key.kind == ResourceKind::Probe {
        new.verdict = Some(up.0.map_or("unknown", |up| if up { "up" } else { "down" }).to_owned());
        new.conditions.push(condition("Up", up));
    }
    (new != old).then_some(new)
}

fn readiness(config: &Config, key: &Key, wanted: &Wanted, evidence: Evidence<'_>) -> Finding {
    let (stored, failure) = match (evidence, &wanted.document) {
        (Evidence::Read { stored, failure }, document) => {
            (stored, document.as_ref().err().or(failure))
        }
        (Evidence::Unreachable(_) | Evidence::Stopping, Err(failure)) => (None, Some(failure)),
        (Evidence::Unreachable(why), Ok(_)) => {
            return (None, "Unreachable", format!("cannot read from the coordinators: {why}"));
        }
        (Evidence::Stopping, Ok(_)) => {
            return (None, "OperatorStopped", "no operator serves this namespace".to_owned());
        }
    };
    if stored.is_some_and(|stored| !config.owns(key, stored)) {
        let message = format!(
            "the coordinators have a {key} that this operator does not own (delete it there, or \
             apply it there with the annotation {OWNER}: {})",
            config.mark(key)
        );
        return (Some(false), "Conflict", message);
    }
    let rest = if stored.is_some() { "; the previous version stays in effect" } else { "" };
    let is_current = |s: &Stored| wanted.document.as_ref().is_ok_and(|d| d.content == s.content);
    match failure {
        Some(Failure::Invalid(why)) => (Some(false), "Invalid", format!("{why}{rest}")),
        Some(Failure::Forbidden(why)) => (Some(false), "Forbidden", format!("{why}{rest}")),
        Some(Failure::Refused(why)) => (Some(false), "Refused", format!("{why}{rest}")),
        Some(Failure::ReferenceDeleted(why)) => (Some(false), "ReferenceDeleted", why.clone()),
        None if stored.is_some_and(is_current) => {
            (Some(true), "Applied", "the coordinators have this version".to_owned())
        }
        None => (None, "Applying", "the coordinators do not have this version yet".to_owned()),
    }
}

fn verdict(probe: &Probe) -> Finding {
    let discovery = probe.discovery.as_ref();
    let error = discovery.and_then(|discovery| discovery.error.as_ref());
    let is_pending = discovery.is_some_and(|discovery| discovery.pending);
    let last = probe.last_reason.as_ref().filter(|_| probe.check_count == 1);
    let last = last.map(|reason| format!("; last run: {reason}")).unwrap_or_default();
    match (&probe.verdict, error) {
        (Verdict::Down, _) => (Some(false), "Down", format!("a target is down{last}")),
        (_, Some(error)) => (None, "DiscoveryFailed", error.clone()),
        (_, None) if discovery.is_some_and(|discovery| discovery.held.is_some()) => {
            let why = "the present targets are not checked: they wait for `probity targets accept`";
            (None, "TargetsHeld", why.to_owned())
        }
        (Verdict::Up, None) if !is_pending => match discovery.and_then(|d| d.note.as_ref()) {
            Some(note) => (None, "TargetsLeftOut", format!("some targets are not checked: {note}")),
            None => (Some(true), "Up", "all targets are up".to_owned()),
        },
        (Verdict::Up | Verdict::Unknown | Verdict::Other(_), None) => {
            let why = probe.nobody.clone().or_else(|| probe.push.as_ref()?.problem.clone());
            let lack =
                if probe.check_count == 0 { "no target is checked" } else { "too few results" };
            (None, "NoVerdict", why.unwrap_or_else(|| format!("{lack}{last}")))
        }
    }
}

fn shorten(text: &str) -> String {
    match text.char_indices().nth(MESSAGE_CHARS_MAX) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text.to_owned(),
    }
}
