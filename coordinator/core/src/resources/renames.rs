//! Renames probes and SLOs, or moves them to another namespace.
//!
//! The tables of the state are keyed by name, so a rename moves each record of the old name to the
//! new one. Then the change goes on as an edit of the new name. Grants of secrets belong to their
//! namespace, and do not move.
//!
//! The leader finds the renames of a change, and checks the author's rights in both namespaces.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::Hasher;

use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use probity_proto::{ResourceKind, key, lower};
use prost::Message;
use siphasher::sip::SipHasher13;

use super::objective_sync::Names;
use super::{pauses, renamed_checks, windows};
use crate::alerting::alerts;
use crate::alerting::muting::silences;
use crate::refusal::refused;
use crate::state::renaming::Renaming;
use crate::state::resource_change::Change;
use crate::state::{Rule, State, audit, resource_key};
use crate::table::{Key, path_key};
use crate::{history, slo};

/// Whether all members can apply a rename.
pub fn are_supported(state: &State) -> bool {
    state.follows(Rule::Identities)
}

/// The key of a resource in its table.
pub fn table_key(key: &ResourceKey) -> Key {
    resource_key(&key.kind, &key.namespace, &key.name)
}

/// Whether a probe or an SLO exists, or has left records at its deletion.
pub fn has_records(state: &State, key: &ResourceKey) -> bool {
    state.resources.holds(&table_key(key))
        || key.kind == ResourceKind::Probe && history::identities::is_deleted(state, key)
        || key.kind == ResourceKind::Slo
            && state.ledgers.holds(&path_key([&key.namespace, &key.name]))
}

/// What a check sends and expects. For a job, that is only its token.
pub(crate) fn request_of(check: CheckSpec) -> CheckSpec {
    let CheckSpec { mut kind, net, invert, fail_on, .. } = check;
    if let Some(job) = lower::push(kind.as_ref()) {
        let token_secret_ref = job.token_secret_ref.clone();
        let job = PushCheck { token_secret_ref, ..PushCheck::default() };
        kind = Some(CheckKind { kind: Some(check_kind::Kind::Push(job)) });
    }
    if let Some(CheckKind { kind: Some(check_kind::Kind::Icmp(ping)) }) = &mut kind {
        // This follows from the alert rules.
        ping.locates_loss = false;
    }
    CheckSpec { kind, net, invert, fail_on, ..CheckSpec::default() }
}

/// The sorted hashes of a probe's requests. `None` if it discovers its targets.
pub fn hash_requests(probe: &Resource) -> Option<Vec<u64>> {
    let Some(Spec::Probe(spec)) = &probe.spec else { return None };
    if spec.discovery.is_some() {
        return None;
    }
    let mut hashes = Vec::new();
    for target in &spec.targets {
        let mut hasher = SipHasher13::new();
        hasher.write(&request_of(lower::check_spec(spec, target).ok()?).encode_to_vec());
        hashes.push(hasher.finish());
    }
    hashes.sort_unstable();
    Some(hashes)
}

/// Returns the renames of a change, those of probes first. Rejects them if a concurrent change has
/// taken one of their names.
pub(super) fn admit<'a>(
    state: &State,
    change: &Change<'_>,
    renames: &'a [Rename],
) -> Result<Vec<Renaming<'a>>, Refused> {
    let mut all = Vec::from_iter(renames.iter().filter_map(Renaming::of));
    let mut names = BTreeSet::new();
    for Renaming { from, to } in &all {
        let old = table_key(from);
        let new = table_key(to);
        let is_valid = are_supported(state)
            && from.kind == to.kind
            && (from.kind == ResourceKind::Probe || from.kind == ResourceKind::Slo)
            && (change.deleted.contains_key(&old) || !state.resources.holds(&old))
            && !change.put_at.contains_key(&old)
            && change.put_at.contains_key(&new)
            && !state.resources.holds(&new)
            && has_records(state, from);
        if !is_valid || !names.insert(old) || !names.insert(new) {
            let message = format!("cannot rename {} {:?} now; try again", from.kind, from.name);
            return Err(refused(RefusalCode::Conflict, message));
        }
    }
    all.sort_by_key(|renaming| !renaming.is_of_probe());
    Ok(all)
}

/// What the rest of a change must know about its renames.
#[derive(Default)]
pub(super) struct Renamed {
    /// For each new name, the removed resource. `None`: that was deleted earlier.
    pub(super) formers: BTreeMap<Key, Option<Resource>>,
    /// The objectives whose ledgers have moved, by their new names.
    pub(super) objectives: Names,
}

/// Removes the old resources, and moves their records to the new names.
pub(super) fn apply(
    state: &mut State,
    command: &Command,
    put: &[Resource],
    renamings: &[Renaming<'_>],
) -> Renamed {
    let mut renamed = Renamed::default();
    for renaming in renamings.iter().copied() {
        let Renaming { from, to } = renaming;
        if renaming.is_of_probe() {
            history::identities::rename(state, renaming);
            renamed_checks::follow(state, renaming);
            pauses::follow_rename(state, renaming);
        } else {
            for name in slo::identities::rename(state, renaming) {
                follow_blindness(state, renaming, &name);
                renamed.objectives.insert((to.namespace.clone(), name));
            }
        }
        windows::follow_rename(state, renaming);
        history::archive::names::rename(state, renaming);
        silences::follow_rename(state, renaming);
        renamed.formers.insert(table_key(to), state.remove_resource(&table_key(from)));
        let subject = format!("{}/{}", from.kind, from.name);
        let [before, after] = [from, to].map(|one| key::joined(&[&one.namespace, &one.name]));
        audit::record_in(state, command, &from.namespace, "rename", &subject, &before, &after);
    }
    alerts::renames::follow(state, renamings);
    for new in put {
        if let Some(Spec::Slo(spec)) = &new.spec
            && renamed.formers.contains_key(&resource_key(&new.kind, &new.namespace, &new.name))
        {
            alerts::renames::follow_service(state, new, &spec.service);
        }
    }
    renamed
}

/// Keeps an objective without data in its alert. In another namespace, the next round ends that.
fn follow_blindness(state: &mut State, renaming: Renaming<'_>, objective: &str) {
    if renaming.leaves_namespace() {
        return;
    }
    let namespace = renaming.to.namespace.as_str();
    let former = Renaming { from: renaming.to, to: renaming.from }.name(objective);
    state.blind_slos.rekey(&path_key([namespace, former.as_str()]), |slo| {
        if let Some(blind) = &mut slo.blind {
            blind.check = key::joined(&[namespace, objective]);
        }
    });
}
