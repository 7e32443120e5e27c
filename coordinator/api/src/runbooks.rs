//! Gives an alert the `runbook_url` of its SLO or its probe. The annotation is read from the stored
//! document whenever the alert is shown, so a corrected address applies at once.

use probity_core::{State, resource_key, slo};
use probity_proto::ResourceKind;
use probity_proto::alert_source::{AlertSource, HasSource};
use probity_proto::v1::EpisodeRecord;
use serde_json::Value;

const RUNBOOK: &str = "runbook_url";

/// Adds the annotation, unless the alert's policy has one.
pub fn add(state: &State, mut episode: EpisodeRecord) -> EpisodeRecord {
    if let Some(url) = find(state, &episode) {
        episode.annotations.entry(RUNBOOK.to_owned()).or_insert(url);
    }
    episode
}

fn find(state: &State, episode: &EpisodeRecord) -> Option<String> {
    let of = |kind: ResourceKind, name: &str| {
        let resource = state.resources.get(&resource_key(kind.name(), &episode.namespace, name))?;
        // A list of targets makes a large document, and most have no runbook.
        if !resource.document_json.contains(RUNBOOK) {
            return None;
        }
        let Document { metadata } = serde_json::from_str(&resource.document_json).ok()?;
        Some(metadata["annotations"][RUNBOOK].as_str()?.to_owned())
    };
    match episode.source() {
        AlertSource::Probe { probe, .. } => of(ResourceKind::Probe, probe),
        AlertSource::Slo(name) => of(ResourceKind::Slo, slo::slo_name(name)).or_else(|| {
            of(ResourceKind::Probe, &slo::find(state, &episode.namespace, name)?.1.probe)
        }),
        AlertSource::Targets(_)
        | AlertSource::Drills(_)
        | AlertSource::Scenario(_)
        | AlertSource::Prober(_)
        | AlertSource::Fleet
        | AlertSource::Member(_) => None,
    }
}

#[derive(serde::Deserialize)]
struct Document {
    metadata: Value,
}
