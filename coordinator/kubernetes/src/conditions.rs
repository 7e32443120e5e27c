//! Builds and reads the conditions in the status of an object.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use k8s_openapi::jiff::Timestamp;
use kube::api::DynamicObject;
use serde::Deserialize;

/// Keeps a status small, because each reader of the object gets it.
const MESSAGE_CHARS_MAX: usize = 2_000;

/// Whether a condition holds, its reason and its message.
pub(crate) type Finding = (Option<bool>, &'static str, String);

pub(crate) fn all(object: &DynamicObject) -> Vec<Condition> {
    Vec::deserialize(&object.data["status"]["conditions"]).unwrap_or_default()
}

pub(crate) fn find(object: &DynamicObject, name: &str) -> Option<Condition> {
    all(object).into_iter().find(|condition| condition.type_ == name)
}

/// The new conditions of an object. One that keeps its value keeps its time.
pub(crate) fn build(
    object: &DynamicObject,
    findings: Vec<(&str, Finding)>,
    now: Timestamp,
) -> Vec<Condition> {
    let old = all(object);
    let condition = |(name, (holds, reason, message)): (&str, Finding)| {
        let status = holds.map_or("Unknown", |holds| if holds { "True" } else { "False" });
        let same = old.iter().find(|old| old.type_ == name && old.status == status);
        Condition {
            type_: name.to_owned(),
            status: status.to_owned(),
            reason: reason.to_owned(),
            message: shorten(&message),
            observed_generation: object.metadata.generation,
            last_transition_time: same.map_or(Time(now), |old| old.last_transition_time.clone()),
        }
    };
    findings.into_iter().map(condition).collect()
}

pub(crate) fn shorten(text: &str) -> String {
    match text.char_indices().nth(MESSAGE_CHARS_MAX) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text.to_owned(),
    }
}
