//! Decides what to change in each namespace. A resource that the operator does not own is never
//! changed. An invalid object keeps its last valid version, so a typo does not end the monitoring.

use std::collections::{HashMap, HashSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use crate::model::{Config, Failure, Key, Stored};
use crate::wanted::Wanted;

/// The differences between Kubernetes and the coordinators, in one namespace.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Plan {
    pub(crate) puts: HashMap<Key, Arc<str>>,
    pub(crate) deletes: Vec<Key>,
    /// A hash of the stored versions. If it changes, a refused change may have become possible.
    base: u64,
}

/// The new objects that cannot take over their former resource yet. A rename removes that resource,
/// so the operator must own it, and must not create it again.
pub(crate) fn waiting_renames(
    config: &Config,
    wanted: &HashMap<Key, Wanted>,
    stored: &HashMap<Key, Stored>,
) -> HashMap<Key, Failure> {
    let obstacle = |key: &Key, new: &Wanted| {
        let former = new.document.as_ref().ok()?.former.as_ref()?;
        let old = stored.get(former).filter(|_| !stored.contains_key(key))?;
        if !config.owns(former, old) {
            let why =
                format!("this operator does not own the former {former}: remove the annotation");
            return Some(Failure::Forbidden(why));
        }
        let why = format!("the former {former} still exists: delete it to complete the rename");
        wanted.contains_key(former).then_some(Failure::Refused(why))
    };
    wanted.iter().filter_map(|(key, new)| Some((key.clone(), obstacle(key, new)?))).collect()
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
    let waiting = waiting_renames(config, wanted, stored);
    let mut renamed = HashSet::new();
    for (key, wanted) in wanted.iter().filter(|(key, _)| !waiting.contains_key(*key)) {
        let Ok(new) = &wanted.document else { continue };
        if !stored.contains_key(key) {
            renamed.extend(new.former.iter());
        }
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
        let is_unwanted = !wanted.contains_key(key) && !renamed.contains(key);
        if is_unwanted && config.owns(key, stored) && is_listed(key) {
            plan.deletes.push(key.clone());
        }
    }
    all.retain(|_, plan| !plan.puts.is_empty() || !plan.deletes.is_empty());
    all.values_mut().for_each(|plan| plan.deletes.sort_by_cached_key(Key::to_string));
    all
}
