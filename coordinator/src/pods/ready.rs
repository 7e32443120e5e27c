//! Counts the ready pods of a target group, for `readyWithin`.

use probity_proto::v1::{Pod, PodTargets};
use probity_scenario::host::PodSelector;
use serde::Deserialize;
use serde_json::Value;

use super::lists::{self, Collection, ListError};

const PODS: Collection = Collection { group: "api/v1", plural: "pods" };

pub(crate) async fn count(group: &PodTargets) -> Result<u32, ListError> {
    let labels = group.match_labels.iter().map(|(name, value)| format!("{name}={value}"));
    let labels = Vec::from_iter(labels).join(",");
    let all: Vec<Value> = lists::list(&lists::connect()?, PODS, &group.namespace, &labels).await?;
    let selector = PodSelector { namespace: None, ..PodSelector::of_group(group) };
    Ok(all.iter().filter(|pod| counts(&selector, pod)).count() as u32)
}

/// A pod that is being deleted can still have the condition `Ready`, but gets no more requests.
fn counts(selector: &PodSelector, pod: &Value) -> bool {
    let labels = Deserialize::deserialize(&pod["metadata"]["labels"]).unwrap_or_default();
    let mut conditions = pod["status"]["conditions"].as_array().into_iter().flatten();
    selector.matches(&Pod { labels, ..Pod::default() })
        && pod["metadata"]["deletionTimestamp"].is_null()
        && conditions.any(|condition| condition["type"] == "Ready" && condition["status"] == "True")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_ready_pods_of_the_group_that_stay_count() {
        let selector = PodSelector::parse("app in (api)").expect("a selector");
        for (app, ready, deleted, expected) in [
            ("api", "True", None, true),
            ("web", "True", None, false),
            ("api", "False", None, false),
            ("api", "True", Some("2027-01-01T00:00:00Z"), false),
        ] {
            let pod = json!({
                "metadata": {"labels": {"app": app}, "deletionTimestamp": deleted},
                "status": {"conditions": [
                    {"type": "PodScheduled", "status": "True"},
                    {"type": "Ready", "status": ready},
                ]},
            });

            assert_eq!(counts(&selector, &pod), expected, "{pod}");
        }
    }
}
