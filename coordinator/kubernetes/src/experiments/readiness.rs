//! Decides when an experiment may start.
//!
//! A pipeline applies a change and its test together, so the test must wait for the change. And a
//! GameDay runs only a Scenario that is a ready object, because only that is confined.

use std::collections::HashMap;
use std::time::Duration;

use probity_proto::ResourceKind;
use probity_resources::manifests::Experiment;
use tokio::time::Instant;

use crate::conditions;
use crate::model::Key;
use crate::wanted::Wanted;

/// The time in which the other objects of the same `kubectl apply` arrive.
const SETTLE: Duration = Duration::from_secs(1);

/// Whether each object was ready after a round. `None`: that was not known yet.
#[derive(Default)]
pub(crate) struct Readiness {
    began: Option<Instant>,
    objects: HashMap<Key, Option<bool>>,
}

impl Readiness {
    pub(crate) fn of(all: &HashMap<Key, Wanted>, began: Instant) -> Readiness {
        let is_ready = |Wanted { object, document, .. }: &Wanted| {
            let ready = conditions::find(object, "Ready")?;
            let is_current = ready.observed_generation == object.metadata.generation;
            let is_known = is_current && ready.status != "Unknown";
            is_known.then_some(ready.status == "True" && document.is_ok())
        };
        let objects = all.iter().map(|(key, wanted)| (key.clone(), is_ready(wanted))).collect();
        Readiness { began: Some(began), objects }
    }

    /// Why an experiment that arrived at `seen` cannot start yet.
    pub(crate) fn obstacle(
        &self,
        namespace: &str,
        experiment: &Experiment,
        seen: Instant,
    ) -> Option<String> {
        let near = self.objects.iter().filter(|(key, _)| key.namespace == namespace);
        let is_fresh = self.began.is_some_and(|began| began >= seen + SETTLE);
        if !is_fresh || near.clone().any(|(_, is_ready)| is_ready.is_none()) {
            return Some("the objects of the namespace are not applied yet".to_owned());
        }
        let (kind, names) = match experiment {
            Experiment::GameDay { scenario, .. } => {
                (ResourceKind::Scenario, std::slice::from_ref(scenario))
            }
            Experiment::Drill { probes, .. } => (ResourceKind::Probe, probes.as_slice()),
        };
        let unready = near.filter(|(key, ready)| key.kind == kind && **ready != Some(true));
        if names.is_empty()
            && let Some((key, _)) = unready.min_by_key(|(key, _)| &key.name)
        {
            return Some(format!("{key} is not ready"));
        }
        names.iter().find_map(|name| {
            let key = Key { namespace: namespace.to_owned(), kind, name: name.clone() };
            match self.objects.get(&key) {
                None => Some(format!("the namespace has no object {key}")),
                Some(Some(true)) => None,
                Some(Some(false) | None) => Some(format!("{key} is not ready")),
            }
        })
    }
}
