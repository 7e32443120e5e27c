//! Keeps a probe or an SLO in its maintenance windows when it moves to another namespace.
//!
//! The new namespace gets a copy of the maintenance that names only what has moved. So its own
//! operators can end it, and those of the old namespace cannot extend it. A maintenance that names
//! the resource is copied with its schedule. Of any other, only the active window is copied.

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::names::NAME_BYTES_MAX;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use probity_proto::{ResourceKind, key};

use super::difference::field;
use super::{renames, windows};
use crate::bounds::NAMESPACE_MAINTENANCES_MAX;
use crate::maintenance::{
    CLUSTER_MAINTENANCES_MAX, KIND, find, selects_any_of, spec_of, with_present_names,
};
use crate::state::renaming::Renaming;
use crate::state::{State, audit};
use crate::table::{Key, Record};

/// A maintenance can have this many names.
const NAMES_MAX: usize = 50;
/// A copy whose name is taken gets a suffix of at most this length, such as `-500`.
const SUFFIX_BYTES_MAX: usize = 4;

/// How much of a maintenance is copied.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Extent {
    Schedule,
    ActiveWindow,
}

/// The new names of the moved resources, by their new namespace.
type Moved<'a> = BTreeMap<(&'a str, Extent), BTreeSet<&'a str>>;

/// Copies the maintenances of the resources that move. These must still have their old names.
pub(super) fn copy(
    state: &mut State,
    command: &Command,
    op: &ApplyResources,
    renamings: &[Renaming<'_>],
) {
    let mut moves: BTreeMap<&str, Vec<Renaming<'_>>> = BTreeMap::new();
    for renaming in renamings.iter().filter(|renaming| renaming.leaves_namespace()) {
        moves.entry(renaming.from.namespace.as_str()).or_default().push(*renaming);
    }
    if moves.is_empty() {
        return;
    }
    let mut changed: BTreeMap<Key, Option<&MaintenanceSpec>> = BTreeMap::new();
    changed.extend(op.delete.iter().map(|key| (renames::table_key(key), None)));
    changed.extend(op.put.iter().map(|new| (new.key(), spec_of(new))));
    for (namespace, moves) in moves {
        let all = state.resources.prefix(&key::prefix(&[KIND, namespace]));
        for old in Vec::from_iter(all.cloned()) {
            let future = changed.get(&old.key()).copied().unwrap_or(spec_of(&old));
            for ((to, extent), names) in selected(state, &old, future, &moves) {
                let same = Resource { namespace: to.to_owned(), ..old.clone() }.key();
                // The change moves the maintenance too.
                if changed.contains_key(&same) && !state.resources.holds(&same) {
                    continue;
                }
                for chunk in Vec::from_iter(names).chunks(NAMES_MAX) {
                    add_copy(state, command, &old, (to, extent), chunk);
                }
            }
        }
    }
}

/// The moving resources that a maintenance selects. `future` is its spec after the change.
fn selected<'a>(
    state: &State,
    maintenance: &Resource,
    future: Option<&MaintenanceSpec>,
    moves: &[Renaming<'a>],
) -> Moved<'a> {
    let Resource { namespace, name, .. } = maintenance;
    let active = windows::running_of(state, namespace, name).and_then(|window| window.spec);
    let all = windows::of_maintenance(state, namespace, name);
    let is_over = all.iter().all(|window| window.phase() == MaintenancePhase::Over);
    let future = future.filter(|spec| !is_over || windows::is_recurring(spec));
    let future = future.map(|spec| with_present_names(state, namespace, spec));
    let mut moved = Moved::new();
    for Renaming { from, to } in moves.iter().copied() {
        let Some(object) = find(state, &from.kind, namespace, &from.name) else { continue };
        let selects = |spec: &MaintenanceSpec| selects_any_of(state, spec, object);
        let names_it = |spec: &MaintenanceSpec| spec.names.contains(&from.name) && selects(spec);
        let extent = if future.as_ref().is_some_and(names_it) {
            Extent::Schedule
        } else if active.as_ref().is_some_and(selects) {
            Extent::ActiveWindow
        } else {
            continue;
        };
        moved.entry((to.namespace.as_str(), extent)).or_default().insert(to.name.as_str());
    }
    moved
}

/// `wanted` or a numbered form of it. `None` if a limit allows no additional maintenance.
fn free_name(state: &State, namespace: &str, wanted: &str) -> Option<String> {
    let of_namespace = state.resources.prefix(&key::prefix(&[KIND, namespace])).count();
    let of_cluster = state.resources.prefix(&key::prefix(&[KIND])).count();
    if of_namespace >= NAMESPACE_MAINTENANCES_MAX || of_cluster >= CLUSTER_MAINTENANCES_MAX {
        return None;
    }
    let stem = wanted.get(..NAME_BYTES_MAX - SUFFIX_BYTES_MAX).unwrap_or(wanted);
    let numbered = (1..=NAMESPACE_MAINTENANCES_MAX).map(|number| format!("{stem}-{number}"));
    let mut all = std::iter::once(wanted.to_owned()).chain(numbered);
    all.find(|name| find(state, KIND, namespace, name).is_none())
}

fn add_copy(
    state: &mut State,
    command: &Command,
    old: &Resource,
    (namespace, extent): (&str, Extent),
    names: &[&str],
) {
    let Some(name) = free_name(state, namespace, &old.name) else { return };
    let Some(mut spec) = spec_of(old).cloned() else { return };
    spec.names = names.iter().map(|name| (*name).to_owned()).collect();
    spec.selector = None;
    spec.suppress_dependents = false;
    let now = state.now();
    let mut created_at_us = old.created_at_us;
    let mut all = windows::of_maintenance(state, &old.namespace, &old.name);
    all.retain(|window| window.phase() != MaintenancePhase::Over);
    if extent == Extent::ActiveWindow {
        all.retain(|window| window.phase() == MaintenancePhase::Running);
        let left_us = all.first().map_or(0, |window| window.end_us.abs_diff(now));
        spec = with_duration(spec, left_us.div_ceil(1_000_000).max(1) * 1_000_000);
        created_at_us = now;
    }
    let mut new = Resource {
        kind: KIND.to_owned(),
        namespace: namespace.to_owned(),
        name: name.clone(),
        generation: 1,
        created_at_us,
        created_by: command.actor.clone(),
        updated_at_us: now,
        // No file has the copy, so `up` must not prune it.
        from_browser: true,
        spec: Some(Spec::Maintenance(spec.clone())),
        ..Resource::default()
    };
    new.document_json = document(&new, &spec, &old.document_json, extent);
    let subject = format!("{KIND}/{name}");
    audit::record_in(state, command, namespace, "created", &subject, "", &new.document_json);
    state.put_resource(new);
    for mut window in all {
        namespace.clone_into(&mut window.namespace);
        window.maintenance.clone_from(&name);
        if let Some(begun) = &mut window.spec {
            begun.clone_from(&spec);
        }
        windows::put(state, window);
    }
    state.current.recheck_namespace(namespace);
}

/// A spec with a single window that begins at the creation.
fn with_duration(spec: MaintenanceSpec, duration_us: u64) -> MaintenanceSpec {
    MaintenanceSpec {
        cron: String::new(),
        time_zone: String::new(),
        start: String::new(),
        end: String::new(),
        start_us: 0,
        end_us: 0,
        duration_us,
        ..spec
    }
}

/// The document of a copy. Names need no escapes, and all other texts come from `original`.
fn document(copy: &Resource, spec: &MaintenanceSpec, original: &str, extent: Extent) -> String {
    let written = field(original, "spec").unwrap_or_default();
    let mut fields = Vec::new();
    for name in ["budget", "notifications", "probing", "reason"] {
        fields.extend(field(written, name).map(|value| format!(r#""{name}":{value}"#)));
    }
    fields.push(match extent {
        Extent::Schedule => format!(r#""schedule":{}"#, field(written, "schedule").unwrap_or("{}")),
        Extent::ActiveWindow => {
            format!(r#""schedule":{{"duration":"{}s"}}"#, spec.duration_us / 1_000_000)
        }
    });
    let targets = field(written, "selector").and_then(|selector| field(selector, "targets"));
    let targets = targets.map(|value| format!(r#","targets":{value}"#)).unwrap_or_default();
    let names = spec.names.join(r#"",""#);
    fields.push(format!(r#""selector":{{"names":["{names}"]{targets}}}"#));
    let metadata = format!(r#"{{"name":"{}","namespace":"{}"}}"#, copy.name, copy.namespace);
    format!(
        r#"{{"apiVersion":"{}","kind":"{KIND}","metadata":{metadata},"spec":{{{}}}}}"#,
        ResourceKind::Maintenance.api_version(),
        fields.join(",")
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn document_of_a_copy_selects_only_the_moved_names() {
        let selector = r#""selector":{"matchLabels":{"a":"b"},"targets":["eu"]}"#;
        let original = format!(r#"{{"spec":{{"dependents":"suppress","reason":"x",{selector}}}}}"#);
        let copy =
            Resource { namespace: "pay".to_owned(), name: "work".to_owned(), ..Default::default() };
        let names = vec!["cart".to_owned(), "till".to_owned()];
        let spec = MaintenanceSpec { names, duration_us: 90_000_000, ..Default::default() };

        assert_eq!(
            document(&copy, &spec, &original, Extent::ActiveWindow),
            concat!(
                r#"{"apiVersion":"probity/v1","kind":"Maintenance","#,
                r#""metadata":{"name":"work","namespace":"pay"},"#,
                r#""spec":{"reason":"x","schedule":{"duration":"90s"},"#,
                r#""selector":{"names":["cart","till"],"targets":["eu"]}}}"#
            )
        );
    }
}
