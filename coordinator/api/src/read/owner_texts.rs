//! Gives an alert what the owner of its SLO or its probe has written about it: a description, steps
//! and a runbook. They are read from the stored document whenever the alert is shown, so a
//! correction applies at once.

use std::collections::BTreeSet;

use probity_api::Metadata;
use probity_core::alerting::{news, words};
use probity_core::{State, resource_key, slo};
use probity_proto::ResourceKind;
use probity_proto::alert_source::{AlertSource, HasSource};
use probity_proto::v1::{EpisodeRecord, Resource};
use serde_json::Value;

/// The annotation of an alert with the `summary` and the `description` of its resource.
pub const ABOUT: &str = "about";
/// The annotation with the instructions.
pub const STEPS: &str = "steps";
const DISPLAY_NAME: &str = "displayName";
const RUNBOOK: &str = "runbook_url";

/// Adds the annotations that the alert's policy lacks. Those of an SLO go before its probe's.
pub fn add(state: &State, mut episode: EpisodeRecord) -> EpisodeRecord {
    for written in annotations(state, &episode).into_iter().flatten() {
        for (name, keys) in [
            (ABOUT, &["summary", "description"][..]),
            (words::DISPLAY_NAME, &[DISPLAY_NAME]),
            (STEPS, &[STEPS]),
            (RUNBOOK, &[RUNBOOK]),
        ] {
            let texts = keys.iter().filter_map(|key| written[key].as_str()).map(str::trim);
            let text = Vec::from_iter(texts).join("\n");
            if !text.is_empty() {
                episode.annotations.entry(name.to_owned()).or_insert(text);
            }
        }
    }
    episode
}

fn annotations(state: &State, episode: &EpisodeRecord) -> [Option<Value>; 2] {
    let of = |kind: ResourceKind, name: &str| {
        let resource = state.resources.get(&resource_key(kind.name(), &episode.namespace, name))?;
        let mut texts = metadata(resource, "annotations").filter(Value::is_object);
        if let Some(name) = display_name(resource) {
            texts.get_or_insert_default()[DISPLAY_NAME] = name;
        }
        texts
    };
    match episode.source() {
        AlertSource::Probe { probe, .. } => [None, of(ResourceKind::Probe, probe)],
        AlertSource::Slo(name) => {
            let found = slo::find(state, &episode.namespace, name);
            [
                of(ResourceKind::Slo, slo::slo_name(name)),
                found.and_then(|(_, spec)| of(ResourceKind::Probe, &spec.probe)),
            ]
        }
        AlertSource::Targets(_)
        | AlertSource::Drills(_)
        | AlertSource::Receiver(_)
        | AlertSource::Scenario(_)
        | AlertSource::Prober(_)
        | AlertSource::Fleet
        | AlertSource::Member(_) => [None, None],
    }
}

/// Copies the metadata of the probes and SLOs of archived episodes into their own state, `to`.
pub(crate) fn copy(state: &State, episodes: &[EpisodeRecord], to: &mut State) {
    let mut keys = BTreeSet::new();
    for episode in episodes {
        let key =
            |kind: ResourceKind, name: &str| resource_key(kind.name(), &episode.namespace, name);
        keys.insert(key(ResourceKind::Slo, slo::slo_name(&episode.slo)));
        keys.extend(news::probe_of(state, episode).map(|probe| key(ResourceKind::Probe, probe)));
    }
    for resource in keys.iter().filter_map(|key| state.resources.get(key)) {
        let texts = ["annotations", DISPLAY_NAME].into_iter();
        let texts = texts.filter_map(|key| Some((key.to_owned(), metadata(resource, key)?)));
        let document = serde_json::json!({"metadata": Value::Object(texts.collect())});
        to.resources.put(Resource {
            kind: resource.kind.clone(),
            namespace: resource.namespace.clone(),
            name: resource.name.clone(),
            document_json: document.to_string(),
            ..Resource::default()
        });
    }
}

/// The display name of a probe.
pub fn display_name(probe: &Resource) -> Option<Value> {
    if probe.kind == ResourceKind::Probe { metadata(probe, DISPLAY_NAME) } else { None }
}

/// Like [`display_name`], for the probe with this name, if it exists.
pub(crate) fn find_display_name(state: &State, namespace: &str, probe: &str) -> Option<Value> {
    display_name(state.resources.get(&resource_key(
        ResourceKind::Probe.name(),
        namespace,
        probe,
    ))?)
}

/// The display name of a probe, or else its name.
pub(crate) fn shown_name(state: &State, namespace: &str, probe: &str) -> String {
    let display_name = find_display_name(state, namespace, probe);
    Metadata { name: probe.to_owned(), display_name, ..Metadata::default() }.shown_name().to_owned()
}

/// Copies an episode, so that its words have the display name of its probe.
pub(crate) fn with_display_name(state: &State, episode: &EpisodeRecord) -> EpisodeRecord {
    let mut named = episode.clone();
    if let AlertSource::Probe { probe, .. } = episode.source() {
        let name = shown_name(state, &episode.namespace, probe);
        named.annotations.entry(words::DISPLAY_NAME.to_owned()).or_insert(name);
    }
    named
}

fn metadata(resource: &Resource, key: &str) -> Option<Value> {
    // A list of targets makes a large document, and most lack the key.
    if !resource.document_json.contains(key) {
        return None;
    }
    let Document { metadata } = serde_json::from_str(&resource.document_json).ok()?;
    metadata.get(key).cloned()
}

#[derive(serde::Deserialize)]
struct Document {
    metadata: Value,
}

/// Returns the text that a search is matched against: the probe's namespace, name and labels.
pub(crate) fn searched_text(probe: &Resource) -> String {
    let mut text = String::with_capacity(128);
    text.extend([&probe.namespace, "/", &probe.name]);
    for (name, value) in &probe.labels {
        text.extend([" ", name, "=", value]);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subject_is_the_display_name_while_the_probe_exists() {
        let mut state = State::new();
        let episode = EpisodeRecord {
            namespace: "shop".to_owned(),
            slo: "probe:web".to_owned(),
            ..EpisodeRecord::default()
        };
        assert_eq!(words::subject(&with_display_name(&state, &episode)), "web");

        state.resources.put(Resource {
            kind: "Probe".to_owned(),
            namespace: "shop".to_owned(),
            name: "web".to_owned(),
            document_json: r#"{"metadata": {"displayName": "Acme"}}"#.to_owned(),
            ..Resource::default()
        });
        assert_eq!(words::subject(&with_display_name(&state, &episode)), "Acme");
    }
}
