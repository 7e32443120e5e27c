//! Keeps the targets that a probe discovers in an external inventory.
//!
//! The leader queries the inventory, and proposes a command only if the answer has changed. If the
//! query fails, the probe keeps its current targets. If the query finds far fewer targets than
//! before, or none, the removals wait until a person accepts the new list. This is because Probity
//! cannot tell an intended removal from a broken inventory. New targets are probed meanwhile.
//!
//! These rules run when the command is applied. So they give the same result on every member, even
//! after a change of leader.

use std::collections::BTreeMap;

use probity_proto::ResourceKind;
use probity_proto::bugs::{self, Bug};
use probity_proto::secret_uses::source_digest;
use probity_proto::v1::alert_evidence::{Problem, TargetsHeld};
use probity_proto::v1::discovery::Source;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use super::check_sync;
use crate::alerting::built_in::{self, BuiltInAlert, blind};
use crate::bounds::TARGETS_MAX;
use crate::refusal::refused;
use crate::state::{Rule, State, audit, events, resource_key};
use crate::table::path_key;

/// If a new set of targets is smaller than the current set by more than this percentage, it is held
/// until a person accepts it.
pub const SHRINK_PERCENT: usize = 30;

/// Returns what is known about a probe's discovered targets.
pub fn of_probe<'a>(state: &'a State, namespace: &str, probe: &str) -> Option<&'a DiscoveryRecord> {
    state.discoveries.get(&path_key([namespace, probe]))
}

/// Whether a probe would lose so many targets that a person must approve the change. `before` is
/// the current number of targets, and `after` is the new number.
pub fn shrinks_too_much(before: usize, after: usize) -> bool {
    after * 100 < before * (100 - SHRINK_PERCENT) && !bugs::is_active(Bug::SmallSetTaken)
}

/// Whether a result must wait for a person. The API server of Kubernetes answers whole or not at
/// all, and its sets are often small. But a wrong selector gives an empty one.
fn must_hold(state: &State, known: &DiscoveryRecord, op: &DiscoverTargets) -> bool {
    let source = with_discovery(state, &op.namespace, &op.probe)
        .and_then(|(_, spec)| spec.discovery.as_ref()?.source.as_ref());
    let is_trusted = matches!(source, Some(Source::Kubernetes(_))) && !op.targets.is_empty();
    let accepted = known.targets.len().saturating_sub(known.added_while_held as usize);
    !is_trusted && shrinks_too_much(accepted, op.targets.len())
}

/// The targets to probe while the result `op` is held: the known ones, and the new ones up to
/// `max`. `None` if that changes nothing.
///
/// The source decides which secrets a target gets, so the targets of two sources are never mixed.
fn without_removals(
    state: &State,
    known: &DiscoveryRecord,
    op: &DiscoverTargets,
) -> Option<Vec<Target>> {
    if !state.follows(Rule::OnlyRemovalsWait)
        || known.source != present_source(state, &op.namespace, &op.probe)
    {
        return None;
    }
    let max = targets_max(with_discovery(state, &op.namespace, &op.probe)?.1);
    let mut all: BTreeMap<&String, &Target> = known.targets.iter().map(|t| (&t.key, t)).collect();
    for target in &op.targets {
        if all.len() < max || all.contains_key(&target.key) {
            all.insert(&target.key, target);
        }
    }
    let targets: Vec<Target> = all.into_values().cloned().collect();
    (targets != known.targets).then_some(targets)
}

fn targets_max(spec: &ProbeSpec) -> usize {
    spec.discovery.as_ref().map_or(0, |d| d.max as usize).min(TARGETS_MAX)
}

/// Returns the probe's resource and spec if the probe has a discovery.
pub(super) fn with_discovery<'a>(
    state: &'a State,
    namespace: &str,
    probe: &str,
) -> Option<(&'a Resource, &'a ProbeSpec)> {
    let resource =
        state.resources.get(&resource_key(ResourceKind::Probe.name(), namespace, probe))?;
    match &resource.spec {
        Some(Spec::Probe(spec)) if spec.discovery.is_some() => Some((resource, spec)),
        _ => None,
    }
}

/// Applies the result of a discovery.
pub(crate) fn apply_discovery(state: &mut State, op: &DiscoverTargets) -> Result<(), Refused> {
    check_result(state, op)?;
    let mut record =
        of_probe(state, &op.namespace, &op.probe).cloned().unwrap_or_else(|| DiscoveryRecord {
            namespace: op.namespace.clone(),
            probe: op.probe.clone(),
            ..DiscoveryRecord::default()
        });
    if !op.error.is_empty() {
        note_failure(state, record, &op.error);
        return Ok(());
    }
    if record.failing_since_us != 0 {
        record.failing_since_us = 0;
        record.error.clear();
        let message = format!("discovery works again: {} targets", op.targets.len());
        note_event(state, &record, message);
    }
    record.note = op.note.clone();
    let source = present_source(state, &op.namespace, &op.probe);
    if must_hold(state, &record, op) {
        record.held_source = source;
        hold(state, record, op);
    } else {
        take(state, record, op.targets.clone(), source);
    }
    Ok(())
}

/// Refuses a discovery result if the probe's spec has changed since the query, or if the set of
/// targets is invalid.
fn check_result(state: &State, op: &DiscoverTargets) -> Result<(), Refused> {
    let Some((resource, spec)) = with_discovery(state, &op.namespace, &op.probe) else {
        return Err(refused(
            RefusalCode::NotFound,
            format!("no probe {}/{} that discovers its targets", op.namespace, op.probe),
        ));
    };
    if resource.generation != op.generation {
        return Err(refused(
            RefusalCode::Conflict,
            "the probe changed while its targets were queried: discovery runs again with the new \
             spec",
        ));
    }
    let max = targets_max(spec);
    let sorted = op.targets.windows(2).all(|pair| pair[0].key < pair[1].key)
        && op.targets.iter().all(|t| !t.key.is_empty());
    if op.targets.len() > max || !sorted {
        return Err(refused(
            RefusalCode::Invalid,
            format!("expected at most {max} targets, sorted by key, with unique non-empty keys"),
        ));
    }
    Ok(())
}

/// Stores why a discovery failed. The known targets stay.
fn note_failure(state: &mut State, mut record: DiscoveryRecord, error: &str) {
    if record.failing_since_us == 0 {
        record.failing_since_us = state.now().max(1);
        let kept = record.targets.len();
        note_event(state, &record, format!("discovery fails, {kept} targets are kept: {error}"));
    }
    record.error = error.to_owned();
    store(state, record);
}

/// Sets a result aside, because it has far fewer targets than the probe has now. The probe loses
/// no target until a person accepts the new list.
fn hold(state: &mut State, mut record: DiscoveryRecord, op: &DiscoverTargets) {
    if record.held_since_us == 0 || record.held != op.targets {
        record.held_revision += 1;
        record.held = op.targets.clone();
    }
    if record.held_since_us == 0 {
        record.held_since_us = state.now().max(1);
        let (from, to) = (record.targets.len(), record.held.len());
        let (namespace, probe) = (&record.namespace, &record.probe);
        let message = format!(
            "discovery found {to} targets for probe {probe} instead of {from}: the {from} are kept \
             until `probity targets accept {probe} -n {namespace}`"
        );
        note_event(state, &record, message);
        let problem = Problem::TargetsHeld(TargetsHeld { found: to as u64, kept: from as u64 });
        built_in::open(state, BuiltInAlert::TargetsHeld { namespace, probe }, problem);
    }
    let Some(targets) = without_removals(state, &record, op) else {
        store(state, record);
        return;
    };
    record.added_while_held += targets.len().saturating_sub(record.targets.len()) as u32;
    let source = record.source.clone();
    replace_targets(state, record, targets, source);
}

fn note_event(state: &mut State, record: &DiscoveryRecord, message: String) {
    let subject = format!("Probe/{}", record.probe);
    events::record(state, "discovery", &record.namespace, &subject, message);
}

/// Whether a discovery result differs from what is known.
pub fn is_news(state: &State, op: &DiscoverTargets) -> bool {
    let Some(known) = of_probe(state, &op.namespace, &op.probe) else { return true };
    if !op.error.is_empty() {
        return known.failing_since_us == 0 || known.error != op.error;
    }
    let held = must_hold(state, known, op);
    let source = present_source(state, &op.namespace, &op.probe);
    let other = if held {
        known.held_since_us == 0
            || known.held != op.targets
            || known.held_source != source
            || without_removals(state, known, op).is_some()
    } else {
        known.held_since_us != 0 || known.targets != op.targets || known.source != source
    };
    known.failing_since_us != 0 || known.note != op.note || other
}

/// Handles a person's approval of a list of discovered targets. The list needed approval because it
/// is much shorter than the probe's current list. The probe now uses the new list.
pub(crate) fn accept(
    state: &mut State,
    command: &Command,
    op: &AcceptTargets,
) -> Result<(), Refused> {
    let held = of_probe(state, &op.namespace, &op.probe).filter(|r| r.held_since_us != 0).cloned();
    let Some(mut record) = held else {
        return Err(refused(
            RefusalCode::NotFound,
            format!(
                "no set of targets is held for probe {:?} in namespace {:?}",
                op.probe, op.namespace
            ),
        ));
    };
    if record.held_revision != op.revision {
        return Err(refused(
            RefusalCode::Conflict,
            "the held set of targets has changed: review the new set, then accept it",
        ));
    }
    let (before, after) =
        (format!("{} targets", record.targets.len()), format!("{} targets", record.held.len()));
    audit::record_in(
        state,
        command,
        &op.namespace,
        "accept targets",
        &format!("Probe/{}", op.probe),
        &before,
        &after,
    );
    let (held, source) = (std::mem::take(&mut record.held), record.held_source.clone());
    take(state, record, held, source);
    Ok(())
}

/// Makes `targets` the accepted set. If another list of targets was waiting for approval, discards
/// that list.
pub(super) fn take(
    state: &mut State,
    mut record: DiscoveryRecord,
    targets: Vec<Target>,
    source: String,
) {
    record.held.clear();
    record.held_source.clear();
    record.added_while_held = 0;
    if std::mem::take(&mut record.held_since_us) != 0 {
        let alert =
            BuiltInAlert::TargetsHeld { namespace: &record.namespace, probe: &record.probe };
        built_in::resolve(state, alert);
    }
    replace_targets(state, record, targets, source);
}

/// Replaces the probe's discovered targets with `targets`. Creates checks for the new targets, and
/// removes the checks of the targets that are gone.
fn replace_targets(
    state: &mut State,
    mut record: DiscoveryRecord,
    targets: Vec<Target>,
    source: String,
) {
    let old: BTreeMap<String, Target> = std::mem::replace(&mut record.targets, targets)
        .into_iter()
        .map(|t| (t.key.clone(), t))
        .collect();
    let (namespace, probe) = (record.namespace.clone(), record.probe.clone());
    // The source decides which secrets the checks may send to these targets.
    let has_new_source = std::mem::replace(&mut record.source, source) != record.source;
    let changed: Vec<Target> =
        record.targets.iter().filter(|t| old.get(&t.key) != Some(t)).cloned().collect();
    let gone: Vec<String> = old
        .keys()
        .filter(|key| record.targets.binary_search_by(|t| t.key.cmp(key)).is_err())
        .cloned()
        .collect();
    if !changed.is_empty() || !gone.is_empty() {
        record.changed_at_us = state.now();
        let new = changed.iter().filter(|t| !old.contains_key(&t.key)).count();
        let message = format!(
            "{} targets: {new} added, {} removed, {} changed",
            record.targets.len(),
            gone.len(),
            changed.len() - new
        );
        note_event(state, &record, message);
    }
    let changed = if has_new_source { record.targets.clone() } else { changed };
    store(state, record);
    if !changed.is_empty() || !gone.is_empty() {
        check_sync::sync_targets(state, &namespace, &probe, &changed, &gone);
    }
}

/// The value for [`DiscoveryRecord::source`] of a result that arrives now.
pub(super) fn present_source(state: &State, namespace: &str, probe: &str) -> String {
    let spec = with_discovery(state, namespace, probe).map(|(_, spec)| spec);
    match spec.and_then(|spec| spec.discovery.as_deref()) {
        Some(discovery) if state.follows(Rule::Grants) => source_digest(discovery),
        Some(_) | None => String::new(),
    }
}

/// Forgets the discovered targets if the probe is gone or has no discovery any more.
pub(crate) fn follow_resource(state: &mut State, namespace: &str, probe: &str) {
    if with_discovery(state, namespace, probe).is_none()
        && let Some(record) = state.discoveries.remove(&path_key([namespace, probe]))
    {
        record.blind.iter().for_each(|record| blind::leave(state, record));
        built_in::resolve(state, BuiltInAlert::TargetsHeld { namespace, probe });
    }
}

fn store(state: &mut State, record: DiscoveryRecord) {
    if of_probe(state, &record.namespace, &record.probe) != Some(&record) {
        state.discoveries.put(record);
    }
}
