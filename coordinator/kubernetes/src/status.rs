//! Computes the status of an object.
//!
//! A condition is true only if the coordinators' answer in this round shows it (rule R15). The
//! status has no counters and no time of the last run, so a steady resource causes no writes.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use k8s_openapi::jiff::Timestamp;
use probity_proto::ResourceKind;
use serde::{Deserialize, Serialize};

use crate::conditions::{self, Finding, shorten};
use crate::health;
use crate::model::{Config, Failure, Health, Key, NOTIFYING, OWNER, Stored};
use crate::wanted::Wanted;

/// Keeps a status small, because each reader of the object gets it.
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
    let warnings = wanted.document.iter().flat_map(|document| &document.warnings);
    let warnings = warnings.take(WARNINGS_MAX).map(|warning| shorten(warning)).collect();
    let mut new = Status { observed_generation, warnings, ..Status::default() };
    let ready = readiness(config, key, wanted, evidence);
    let mut up = (None, ready.1, "see the condition Ready".to_owned());
    let mut notifies = up.clone();
    let mut held = None;
    if let (Some(true), Evidence::Read { stored: Some(stored), .. }) = (ready.0, evidence) {
        notifies = health::notifies(stored.diagnosis.as_ref());
        held = stored.held().map(|held| health::hold(key, held));
        if stored.diagnosis.as_ref().is_some_and(|diagnosis| diagnosis.is_unserved) {
            new.warnings.push(format!(
                "this page is not served: set statusPage.resource to {}/{} in coordinator.yaml",
                key.namespace, key.name
            ));
        }
        match &stored.health {
            Health::Probe(probe) => {
                up = health::verdict(key, probe, stored.diagnosis.as_ref());
                new.target = Some(shorten(&probe.target));
            }
            Health::Slo { left, is_estimated } => {
                let bound = probity_api::AtLeast(*is_estimated);
                new.budget_left = left.map(|l| format!("{bound}{}%", (l * 100.0).floor()))
            }
            Health::None => {}
        }
    }
    let mut findings = vec![("Ready", ready.clone())];
    if key.kind == ResourceKind::Probe {
        new.verdict = Some(up.0.map_or("unknown", |up| if up { "up" } else { "down" }).to_owned());
        findings.push(("Up", up));
    }
    if NOTIFYING.contains(&key.kind) {
        findings.push(("Notifies", notifies));
    }
    // Helm and Flux stop waiting at this condition. A refusal can end by itself.
    if ["Invalid", "Forbidden", "Conflict"].contains(&ready.1) {
        findings.push(("Stalled", (Some(true), ready.1, ready.2)));
    }
    findings.extend(held.map(|held| ("TargetsHeld", held)));
    findings.extend(wanted.tested.clone().map(|tested| ("Tested", tested)));
    new.conditions = conditions::build(&wanted.object, findings, now);
    if wanted.tested.is_none() {
        new.conditions.extend(old.conditions.iter().find(|c| c.type_ == "Tested").cloned());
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
