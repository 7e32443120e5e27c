//! Finds the probes and SLOs that a change renames.
//!
//! A new resource declares its former name with an annotation, which needs rights in both
//! namespaces. Without one, a new probe takes over the only probe of its namespace that leaves with
//! the same requests and assertions. The SLO of a probe's field `slo` follows that probe.
//!
//! `up` does not delete what has left its files, but lists it as *gone*. A rename must not make its
//! reload fail, so a gone resource stays if its deletion causes a problem.

use std::collections::{BTreeMap, BTreeSet};

use probity_coordinator_api::TimeSlice;
use probity_core::admission::{AdmissionProblem, Change};
use probity_core::notes::Note;
use probity_core::renames::{are_supported, has_records, hash_requests, table_key};
use probity_core::{Key, Record, State};
use probity_proto::ResourceKind;
use probity_proto::v1::{Rename, Resource, ResourceKey};
use probity_resources::{former_name, owned_slo};
use probity_rpc::access::{CHANGE, Caller};

use super::change_report::key_of;

/// The renames of one change.
#[derive(Default)]
pub(super) struct Renames {
    /// The former names in the annotations, each with the index of its resource in the change.
    declared: Vec<(usize, ResourceKey)>,
    gone: Vec<ResourceKey>,
    search: Search,
}

/// What the search has found so far.
#[derive(Default)]
struct Search {
    /// The probes whose requests are not hashed yet. `None` until the annotations are read.
    candidates: Option<Vec<ResourceKey>>,
    /// By their namespace and requests: the probes that leave, and the new ones.
    alike: BTreeMap<(String, Vec<u64>), [Vec<ResourceKey>; 2]>,
    /// The old and the new name, by the new one.
    found: BTreeMap<Key, [ResourceKey; 2]>,
    old_names: BTreeSet<Key>,
    /// The annotations that name nothing.
    warnings: Vec<Note>,
    deletes_gone: bool,
}

fn noun(key: &ResourceKey) -> &'static str {
    if key.kind == ResourceKind::Probe { "probe" } else { "SLO" }
}

/// The name of `former`, as the annotation of `new` would have it.
fn relative_name(former: &ResourceKey, new: &ResourceKey) -> String {
    if former.namespace == new.namespace {
        return former.name.clone();
    }
    format!("{}/{}", former.namespace, former.name)
}

fn owned_slo_of(probe: &ResourceKey) -> ResourceKey {
    ResourceKey {
        kind: ResourceKind::Slo.into(),
        namespace: probe.namespace.clone(),
        name: owned_slo::name_for(&probe.name),
    }
}

/// Adds the deletion of a stored resource, unless the change has it.
fn delete(state: &State, change: &mut Change<'_>, key: &ResourceKey) {
    if state.resources.get(&table_key(key)).is_some_and(|stored| !change.deletes(stored)) {
        change.delete(key.clone());
    }
}

impl Renames {
    /// Reads the annotations. This parses documents, so do not call it on the replica's thread.
    pub(super) fn new(puts: &[Resource], gone: Vec<ResourceKey>) -> Renames {
        let declared = puts.iter().enumerate();
        let declared = declared.filter_map(|(i, new)| Some((i, former_name::of(new)?))).collect();
        Renames { declared, gone, search: Search::default() }
    }

    pub(super) fn start_again(&mut self) {
        self.search = Search::default();
    }

    /// Continues the search, and adds the deletions of the old names to `change`. Returns false if
    /// the time slice ends first.
    pub(super) fn search(
        &mut self,
        state: &State,
        caller: &Caller,
        change: &mut Change<'_>,
        problems: &mut Vec<AdmissionProblem>,
        turn: &TimeSlice,
    ) -> bool {
        if self.search.candidates.is_none() {
            for (put, former) in &self.declared {
                problems.extend(self.search.declare(state, caller, change, *put, former));
            }
            self.search.candidates = Some(self.find_candidates(state, change));
        }
        while let Some(key) = self.search.candidates.as_mut().and_then(Vec::pop) {
            let stored = state.resources.get(&table_key(&key));
            let probe = stored.or_else(|| change.put(&key.kind, &key.namespace, &key.name));
            if let Some(requests) = probe.and_then(hash_requests) {
                let alike = self.search.alike.entry((key.namespace.clone(), requests)).or_default();
                alike[usize::from(stored.is_none())].push(key);
            }
            if !turn.has_time() {
                return false;
            }
        }
        for [old, new] in std::mem::take(&mut self.search.alike).into_values() {
            if let ([old], [new]) = (old.as_slice(), new.as_slice()) {
                self.search.add(state, change, old, new);
            }
        }
        self.search.add_owned_slos(state, change);
        self.delete_gone(state, change);
        true
    }

    /// The probes that leave and the new ones, unless an annotation names them. Empty if either
    /// kind is missing.
    fn find_candidates(&self, state: &State, change: &Change<'_>) -> Vec<ResourceKey> {
        let leaving = change.deletes.iter().chain(&self.gone);
        let leaving = leaving.filter_map(|key| state.resources.get(&table_key(key)));
        let leaving = leaving.filter(|old| {
            old.kind == ResourceKind::Probe
                && !change.puts(old)
                && !self.search.old_names.contains(&old.key())
        });
        let leaving = BTreeMap::from_iter(leaving.map(|old| (old.key(), old)));
        if leaving.is_empty() || !are_supported(state) {
            return Vec::new();
        }
        let new = Vec::from_iter(change.puts.iter().filter(|new| {
            new.kind == ResourceKind::Probe
                && state.resources.get(&new.key()).is_none()
                && !self.search.found.contains_key(&new.key())
        }));
        if new.is_empty() {
            return Vec::new();
        }
        leaving.into_values().chain(new).map(key_of).collect()
    }

    /// If a gone probe is renamed, deletes the gone resources that can refer to it.
    fn delete_gone(&mut self, state: &State, change: &mut Change<'_>) {
        let is_renamed = |key: &ResourceKey| self.search.old_names.contains(&table_key(key));
        if !self.gone.iter().any(is_renamed) {
            return;
        }
        self.search.deletes_gone = true;
        for key in self.gone.iter().filter(|key| key.kind != ResourceKind::Probe) {
            if change.put(&key.kind, &key.namespace, &key.name).is_none() {
                delete(state, change, key);
            }
        }
    }

    /// Spares the gone resources whose deletion may have caused these problems. Returns whether the
    /// review must start again.
    pub(super) fn spare_gone(&mut self, problems: &[AdmissionProblem]) -> bool {
        if problems.is_empty() || !self.search.deletes_gone {
            return false;
        }
        let needed = BTreeSet::from_iter(problems.iter().map(|problem| table_key(&problem.key)));
        let count = self.gone.len();
        self.gone.retain(|key| !needed.contains(&table_key(key)));
        if self.gone.len() == count {
            self.gone.clear();
        }
        true
    }

    /// The old name of a resource that the change renames.
    pub(super) fn former(&self, new: &Resource) -> Option<&ResourceKey> {
        self.search.found.get(&new.key()).map(|[old, _]| old)
    }

    pub(super) fn is_old_name(&self, key: &ResourceKey) -> bool {
        self.search.old_names.contains(&table_key(key))
    }

    pub(super) fn list(&self) -> Vec<Rename> {
        let all = self.search.found.values().cloned();
        all.map(|[old, new]| Rename { from: Some(old), to: Some(new) }).collect()
    }

    /// One note for each rename.
    pub(super) fn notes(&self) -> impl Iterator<Item = Note> {
        self.search.found.values().map(|[old, new]| {
            let kept = if new.kind == ResourceKind::Probe { "history" } else { "budget" };
            let was = relative_name(old, new);
            let text = format!(" was {was}, and keeps its {kept}, silences and open pages");
            Note::new("", noun(new), &new.name, text)
        })
    }

    pub(super) fn warnings(&self) -> &[Note] {
        &self.search.warnings
    }
}

impl Search {
    fn add(
        &mut self,
        state: &State,
        change: &mut Change<'_>,
        old: &ResourceKey,
        new: &ResourceKey,
    ) {
        delete(state, change, old);
        self.old_names.insert(table_key(old));
        self.found.insert(table_key(new), [old.clone(), new.clone()]);
    }

    /// Follows the annotation of the resource with the index `put`, or returns its problem.
    fn declare(
        &mut self,
        state: &State,
        caller: &Caller,
        change: &mut Change<'_>,
        put: usize,
        former: &ResourceKey,
    ) -> Option<AdmissionProblem> {
        let new = change.puts.get(put)?;
        let key = key_of(new);
        let stored = state.resources.get(&new.key());
        // An annotation that is stored has had its effect, and the old name is free again.
        if stored.is_some_and(|stored| {
            stored.document_json == new.document_json
                || former_name::of(stored).as_ref() == Some(former)
        }) {
            return None;
        }
        let (noun, old) = (noun(&key), relative_name(former, &key));
        let (message, hint) = if !caller.may(CHANGE, &former.namespace) {
            let who = caller.described();
            (
                format!("{who} may not change namespace {:?}", former.namespace),
                "a move needs the role operator or admin in both namespaces".to_owned(),
            )
        } else if !has_records(state, former) {
            let text = format!(" takes over no records: there is no {noun} {old}");
            self.warnings.push(Note::new("warning: ", noun, &key.name, text));
            return None;
        } else if change.put(&former.kind, &former.namespace, &former.name).is_some() {
            (
                format!("{noun} {old} is in the applied files too"),
                format!("remove {old} from the files; its name is free after this apply"),
            )
        } else if self.old_names.contains(&table_key(former)) {
            (
                format!("another {noun} also takes over {old}"),
                "keep the annotation on only one of them".to_owned(),
            )
        } else if stored.is_some() {
            let ResourceKey { namespace, name, .. } = &key;
            let command = format!("probity delete {} {name} -n {namespace}", noun.to_lowercase());
            (
                format!("{noun} {name} exists already, and has records of its own"),
                format!("to take over those of {old} instead, first run `{command}`"),
            )
        } else if !are_supported(state) {
            (
                format!("not all coordinators can rename {noun} {old} yet"),
                "finish the upgrade first".to_owned(),
            )
        } else {
            self.add(state, change, former, &key);
            return None;
        };
        let path = former_name::PATH.to_owned();
        Some(AdmissionProblem { key, path, message, hint, referrer: None })
    }

    fn add_owned_slos(&mut self, state: &State, change: &mut Change<'_>) {
        let probes = self.found.values().filter(|[old, _]| old.kind == ResourceKind::Probe);
        for [old, new] in Vec::from_iter(probes.map(|names| names.each_ref().map(owned_slo_of))) {
            let is_owned = |slo: &Resource| owned_slo::owner(slo).is_some();
            if change.put(&new.kind, &new.namespace, &new.name).is_some_and(is_owned)
                && state.resources.get(&table_key(&new)).is_none()
                && has_records(state, &old)
                && state.resources.get(&table_key(&old)).is_none_or(is_owned)
                && change.put(&old.kind, &old.namespace, &old.name).is_none()
                && !self.old_names.contains(&table_key(&old))
            {
                self.add(state, change, &old, &new);
            }
        }
    }
}
