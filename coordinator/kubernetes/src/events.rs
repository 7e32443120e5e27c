//! Writes an Event when a condition of an object turns bad, and when it turns good again.
//!
//! An object that works from its start gets none, so 1,000 new Probes cause no Events.

use k8s_openapi::api::core::v1::{Event, EventSource};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use k8s_openapi::jiff::Timestamp;
use kube::api::{ApiResource, DynamicObject, PostParams};
use kube::{Api, Client, Resource, ResourceExt};

use crate::conditions;

fn is_bad(condition: &Condition) -> bool {
    match condition.type_.as_str() {
        "Stalled" | "Reconciling" | "Finished" => false,
        "TargetsHeld" => true,
        _ if condition.reason == "DiscoveryFailed" => true,
        _ => condition.status == "False" && condition.reason != "NoAlert",
    }
}

/// The conditions of `after` that deserve an Event.
pub(crate) fn news(before: &DynamicObject, after: &DynamicObject) -> Vec<Condition> {
    let before = conditions::all(before);
    let mut all = conditions::all(after);
    all.retain(|new| {
        let old = before.iter().find(|old| old.type_ == new.type_);
        let has_recovered = new.status == "True" && old.is_some_and(is_bad);
        old.is_none_or(|old| old.reason != new.reason)
            && (is_bad(new) || has_recovered || new.type_ == "Passed")
    });
    all
}

/// Writes the Events for a change of a status. A lost one is not repeated: the status has the fact.
pub(crate) async fn publish(
    client: &Client,
    kind: &ApiResource,
    before: &DynamicObject,
    after: &DynamicObject,
) {
    let api = Api::<Event>::namespaced(client.clone(), &after.namespace().unwrap_or_default());
    for condition in news(before, after) {
        let now = Some(Time(Timestamp::now()));
        let mut event = Event {
            involved_object: after.object_ref(kind),
            type_: Some(if is_bad(&condition) { "Warning" } else { "Normal" }.to_owned()),
            reason: Some(condition.reason),
            message: Some(condition.message),
            source: Some(EventSource { component: Some("probity".to_owned()), host: None }),
            first_timestamp: now.clone(),
            last_timestamp: now,
            count: Some(1),
            ..Event::default()
        };
        event.metadata.generate_name = Some(format!("{}-", after.name_any()));
        if let Err(error) = api.create(&PostParams::default(), &event).await {
            tracing::warn!(object = after.name_any(), %error, "could not write an Event");
        }
    }
}
