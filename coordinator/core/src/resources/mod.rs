//! Applies changes of resources. The resources are already validated and converted to specs, so
//! this module does not validate them again. A change is rejected only if it conflicts with a
//! concurrent change, or exceeds a limit.

pub mod admission;
mod browser_edits;
pub mod capacity;
pub(crate) mod check_sync;
mod difference;
pub mod discovery;
pub mod grants;
pub(crate) mod mesh;
mod moved_windows;
pub(crate) mod objective_sync;
mod past_windows;
mod pauses;
pub(crate) mod quotients;
mod renamed_checks;
pub mod renames;
pub(crate) mod windows;

use std::collections::BTreeSet;

use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use crate::alerting::conditions::slo_alerts;
use crate::alerting::outbox::deleted_receivers;
use crate::fleet::placement;
use crate::refusal::refused;
use crate::state::{State, audit, events, resource_key};
use crate::table::Record;
use crate::{alerting, history, slo};
use admission::Change;
use difference::difference;

/// Applies a change of resources that has already been validated. Either the whole change is
/// applied, or none of it.
pub(crate) fn apply(
    state: &mut State,
    command: &Command,
    op: &ApplyResources,
) -> Result<Vec<ResourceChange>, Refused> {
    if let Some(edit) = &command.browser_edit {
        browser_edits::admit(state, edit, op)?;
    }
    // Other changes may have been committed since the validation, so the limits are always checked
    // here.
    let change = Change::new(op.put.as_slice(), op.delete.clone());
    if let Some(problem) = capacity::problem(state, &change) {
        let message = format!("{} ({})", problem.message, problem.hint);
        return Err(refused(RefusalCode::Invalid, message));
    }
    // The change was validated at `base_revision`. If the resources have changed since then, its
    // references are checked again. If that fails, the change is refused as a conflict. The retry
    // then validates it anew, and reports the problems to its author.
    let judged = op.base_revision == state.meta().resource_revision;
    if !judged && !admission::reference_problems(state, &change).is_empty() {
        return Err(refused(RefusalCode::Conflict, "the resources changed meanwhile; try again"));
    }
    let renamings = renames::admit(state, &change, &op.renames)?;
    // Probes whose checks must be updated, as (namespace, name).
    let mut probes = grants::give(state, command, op);
    moved_windows::copy(state, command, op, &renamings);
    let renamed = renames::apply(state, command, &op.put, &renamings);
    renamed.formers.values().flatten().for_each(|old| note_probe(old, &mut probes));
    let mut changes = delete(state, command, op, &mut probes);
    for new in &op.put {
        let former = renamed.formers.get(&new.key());
        changes.push(put(state, command, new, former, &mut probes));
    }
    if changes.iter().any(|c| c.action != "unchanged") {
        state.meta_mut().resource_revision += 1;
    }
    // What has not moved to a new name ends as at a deletion, but the result does not say so.
    let reported = changes.len();
    changes.extend(renamings.iter().map(|renaming| deletion(renaming.from, 0)));
    let changed: Vec<&ResourceKey> =
        changes.iter().filter(|c| c.action != "unchanged").filter_map(|c| c.key.as_ref()).collect();
    let mut objectives = objective_sync::sync(state, &changed, &mut probes);
    objectives.extend(renamed.objectives);
    let fleet =
        if probes.is_empty() { placement::Fleet::default() } else { placement::Fleet::of(state) };
    for (namespace, probe) in &probes {
        discovery::follow_resource(state, namespace, probe);
        mesh::follow_resource(state, namespace, probe);
        check_sync::sync(state, &fleet, namespace, probe);
    }
    pauses::on_resources_changed(state, &changes);
    slo_alerts::on_changed(state, &objectives, op.purge);
    alerting::on_resources_changed(state, &changed);
    crate::gameday::launch::on_resources_changed(state, &changed, &command.actor);
    crate::drills::on_resources_changed(state, &changed);
    history::identities::trim(state);
    history::archive::names::trim(state);
    slo::identities::trim(state);
    changes.truncate(reported);
    Ok(changes)
}

fn deletion(key: &ResourceKey, generation: u64) -> ResourceChange {
    ResourceChange { key: Some(key.clone()), action: "deleted".to_owned(), generation }
}

fn delete(
    state: &mut State,
    command: &Command,
    op: &ApplyResources,
    probes: &mut BTreeSet<(String, String)>,
) -> Vec<ResourceChange> {
    let mut changes = Vec::new();
    for key in &op.delete {
        let Some(old) = state.remove_resource(&renames::table_key(key)) else { continue };
        note_probe(&old, probes);
        let display_name = difference::display_name(&old.document_json).unwrap_or_default();
        history::identities::on_deleted(state, &old, display_name);
        slo_alerts::on_deleted(state, &old, op.purge);
        windows::on_deleted(state, &old);
        deleted_receivers::on_deleted(state, &old);
        record(state, command, &old, "deleted", &old.document_json, "");
        changes.push(deletion(key, old.generation));
    }
    changes
}

/// Stores a resource. `former` is set for a rename, and has the old resource if that existed.
fn put(
    state: &mut State,
    command: &Command,
    new: &Resource,
    former: Option<&Option<Resource>>,
    probes: &mut BTreeSet<(String, String)>,
) -> ResourceChange {
    let now = state.now();
    let key = resource_key(&new.kind, &new.namespace, &new.name);
    let from_browser = command.browser_edit.is_some();
    let same = |old: &Resource| {
        old.spec == new.spec && old.labels == new.labels && old.document_json == new.document_json
    };
    let known = former.map_or(state.resources.get(&key), Option::as_ref);
    let (action, generation) = match known {
        _ if former.is_some() => ("renamed", known.map_or(1, |old| old.generation + 1)),
        Some(old) if same(old) && old.from_browser == from_browser => ("unchanged", old.generation),
        Some(old) => ("configured", old.generation + u64::from(old.spec != new.spec)),
        None => ("created", 1),
    };
    let (created_at_us, created_by) =
        known.map_or((now, &command.actor), |old| (old.created_at_us, &old.created_by));
    let created_by = created_by.clone();
    if action != "unchanged" {
        note_probe(new, probes);
        let old = state.put_resource(Resource {
            generation,
            created_at_us,
            created_by,
            updated_at_us: now,
            from_browser,
            ..new.clone()
        });
        match &old {
            Some(old) => note_probe(old, probes),
            None => history::identities::on_created(state, new),
        }
        windows::on_put(state, old.as_ref(), new);
        deleted_receivers::on_put(state, new);
        record(
            state,
            command,
            new,
            action,
            old.as_ref().map_or("", |old| &old.document_json),
            &new.document_json,
        );
    }
    let key = ResourceKey {
        kind: new.kind.clone(),
        namespace: new.namespace.clone(),
        name: new.name.clone(),
    };
    ResourceChange { key: Some(key), action: action.to_owned(), generation }
}

/// Finds the probe whose checks depend on `resource`, and adds it to `probes`. If `resource` is a
/// probe, that probe is added. If it is an SLO, the SLO's probe is added, because an SLO can set a
/// duration threshold for the checks.
fn note_probe(resource: &Resource, probes: &mut BTreeSet<(String, String)>) {
    if let Some(Spec::Probe(_)) = &resource.spec {
        probes.insert((resource.namespace.clone(), resource.name.clone()));
    }
    objective_sync::note_probe_of(resource, probes);
}

fn record(
    state: &mut State,
    command: &Command,
    resource: &Resource,
    action: &str,
    before: &str,
    after: &str,
) {
    let subject = [resource.kind.as_str(), "/", &resource.name].concat();
    let (before, after) = difference(before, after);
    audit::record_in(state, command, &resource.namespace, action, &subject, &before, &after);
    events::record(
        state,
        "resource",
        &resource.namespace,
        &subject,
        [action, " by ", &command.actor].concat(),
    );
}
