//! Decides what to change in each namespace. A resource that the operator does not own is never
//! changed. An invalid object keeps its last valid version, so a typo does not end the monitoring.

use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use crate::model::{Config, Key, Stored};
use crate::wanted::Wanted;

/// The differences between Kubernetes and the coordinators, in one namespace.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Plan {
    pub(crate) puts: HashMap<Key, Arc<str>>,
    pub(crate) deletes: Vec<Key>,
    /// A hash of the stored versions. If it changes, a refused change may have become possible.
    base: u64,
}

/// Returns a plan for each namespace that has differences. `is_listed` says whether `wanted` would
/// have an object if it existed.
pub(crate) fn plans(
    config: &Config,
    wanted: &HashMap<Key, Wanted>,
    stored: &HashMap<Key, Stored>,
    is_listed: impl Fn(&Key) -> bool,
) -> HashMap<String, Plan> {
    let mut all: HashMap<String, Plan> = HashMap::new();
    for (key, wanted) in wanted {
        let Ok(new) = &wanted.document else { continue };
        if stored.get(key).is_none_or(|old| config.owns(key, old) && old.content != new.content) {
            let plan = all.entry(key.namespace.clone()).or_default();
            plan.puts.insert(key.clone(), new.text.clone());
        }
    }
    for (key, stored) in stored {
        let plan = all.entry(key.namespace.clone()).or_default();
        let mut hasher = DefaultHasher::new();
        (key, stored.updated_at).hash(&mut hasher);
        plan.base ^= hasher.finish();
        if !wanted.contains_key(key) && config.owns(key, stored) && is_listed(key) {
            plan.deletes.push(key.clone());
        }
    }
    all.retain(|_, plan| !plan.puts.is_empty() || !plan.deletes.is_empty());
    all.values_mut().for_each(|plan| plan.deletes.sort_by_cached_key(Key::to_string));
    all
}
