//! Takes the probes and SLOs that a change concerns through both of its sides.
//!
//! The caller shows it each resource and objective, lets it apply the change, and then passes the
//! probes that it asks for. Only the methods that take the real state need that state's thread.

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::ResourceKind as Kind;
use probity_proto::drill_mode::PAGE_WITHIN_US;
use probity_proto::receiver_kind::Audience;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use prost::Message;

use super::assertions;
use super::findings::{Findings, Goals, Subject};
use super::muting::{Calendar, Schedule, WindowsIn};
use super::outlook::{Deadline, Doubt, Gap, Way};
use super::secrets::{SecretUse, secrets_of, uses_of_check, uses_of_probe};
use super::side::{Outlooks, Side, page_within_us};
use super::tokens::Tokens;
use crate::alerting::reach::{Answers, ReceiverReach};
use crate::alerting::routes;
use crate::checks::{self, zones::record};
use crate::drills::foresight::Foresight;
use crate::resources::objective_sync::{self, Names};
use crate::resources::renames;
use crate::slo;
use crate::state::resource_change::resource_key_of;
use crate::state::{State, resource_key, slos};
use crate::table::{Key, Record, path_key};

/// A copy of a probe, and of what the cluster has learnt about its targets.
#[derive(Debug)]
pub struct StoredProbe {
    resource: Resource,
    checks: Vec<CheckRecord>,
    discovery: Option<DiscoveryRecord>,
}

/// The caller's parsers, because the core reads neither JSON nor cron patterns.
#[derive(Debug, Clone, Copy)]
pub struct Parsers {
    /// Whether the document of a probe has `drill.pageWithin`.
    pub has_page_within: fn(&Resource) -> bool,
    /// Returns the windows of a recurring maintenance that overlap a period.
    pub windows_in: WindowsIn,
}

/// The outlooks of one check on one side.
struct Judged {
    subject: Subject,
    request: CheckSpec,
    outlooks: Outlooks,
    muting: Vec<Schedule>,
    goals: Goals,
}

impl Judged {
    /// What a renamed check keeps: its namespace and its whole request.
    fn identity(&self) -> (String, Vec<u8>) {
        (self.subject.namespace.clone(), self.request.encode_to_vec())
    }
}

/// A review that is under way.
pub struct Comparison {
    before: Side,
    after: Side,
    /// The new version of each changed resource. A probe leaves when it has been compared.
    change: BTreeMap<Key, (ResourceKey, Option<Resource>)>,
    namespaces: BTreeSet<String>,
    /// The namespaces in which all probes are concerned, and the single probes in others.
    rerouted: BTreeSet<String>,
    probes: Names,
    /// The secrets of changed probes that no stored probe uses.
    new_secrets: Names,
    forbidden_secrets: BTreeSet<SecretUse>,
    tokens: Tokens,
    answers: Answers,
    foresight: Foresight,
    parsers: Parsers,
    calendar: Calendar,
    /// The checks that only one side has. One request on both sides means a new name.
    gone: Vec<Judged>,
    added: BTreeMap<(String, Vec<u8>), Vec<Judged>>,
    findings: Findings,
}

impl std::fmt::Debug for Comparison {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Comparison").field("namespaces", &self.namespaces).finish_non_exhaustive()
    }
}

impl Comparison {
    /// Copies the fleet.
    pub fn new(real: &State, parsers: Parsers) -> Comparison {
        Comparison {
            before: Side::new(real),
            after: Side::new(real),
            change: BTreeMap::new(),
            namespaces: BTreeSet::new(),
            rerouted: BTreeSet::new(),
            probes: Names::new(),
            new_secrets: Names::new(),
            forbidden_secrets: BTreeSet::new(),
            tokens: Tokens::default(),
            answers: Answers::of(real),
            foresight: Foresight::default(),
            parsers,
            calendar: Calendar::new(parsers.windows_in, real.now()),
            gone: Vec::new(),
            added: BTreeMap::new(),
            findings: Findings::default(),
        }
    }

    /// Takes the resources that would be created or changed, and those that would be deleted.
    pub fn set_change(&mut self, puts: Vec<Resource>, deletes: Vec<ResourceKey>) {
        puts.iter().for_each(|new| self.tokens.see_after(new));
        let puts = puts.into_iter().map(|new| (resource_key_of(&new), Some(new)));
        for (key, new) in deletes.into_iter().map(|key| (key, None)).chain(puts) {
            if let Some(subject) = subject_of(&key) {
                let document = new.as_ref().map(|new| new.document_json.clone());
                self.findings
                    .documents
                    .insert(subject, [String::new(), document.unwrap_or_default()]);
            }
            let namespace = || key.namespace.clone();
            if key.kind == Kind::Probe {
                self.probes.insert((namespace(), key.name.clone()));
                let secrets = new.iter().flat_map(|new| secrets_of(&self.after.state, new));
                self.new_secrets.extend(secrets.map(|name| (namespace(), name)));
            } else if !is_shared(&key.kind) && key.kind != Kind::Maintenance {
                continue;
            } else if key.kind != Kind::Slo {
                self.rerouted.insert(namespace());
            }
            self.namespaces.insert(namespace());
            self.change.insert(resource_key(&key.kind, &key.namespace, &key.name), (key, new));
        }
    }

    /// Takes the renames among these deletions and new resources.
    pub fn set_renames(&mut self, renames: &[Rename]) {
        let subjects = |rename: &Rename| {
            Some((subject_of(rename.from.as_ref()?)?, subject_of(rename.to.as_ref()?)?))
        };
        self.findings.renames = renames.iter().filter_map(subjects).collect();
    }

    /// Copies a stored resource, if both sides need it.
    pub fn see_resource(&mut self, real: &State, resource: &Resource) {
        let Resource { kind, namespace, name, .. } = resource;
        if let Some(subject) = subject_of(&resource_key_of(resource))
            && let Some([old, _]) = self.findings.documents.get_mut(&subject)
        {
            old.clone_from(&resource.document_json);
        }
        self.tokens.see_before(resource);
        if !self.change.contains_key(&resource.key()) {
            self.tokens.see_after(resource);
        }
        if !self.namespaces.contains(namespace) {
            return;
        }
        if !self.new_secrets.is_empty() {
            secrets_of(real, resource).iter().for_each(|name| self.know_secret(namespace, name));
        }
        if *kind == Kind::Receiver
            && let Some(error) = ReceiverReach::of(real, resource, &self.answers).failure()
        {
            self.before.failing.insert(path_key([namespace, name]), error.to_owned());
        }
        if *kind == Kind::Maintenance {
            self.before.maintenances.insert(resource.key(), resource.clone());
        }
        if is_shared(kind) {
            self.before.state.put_resource(resource.clone());
        }
    }

    /// Copies a stored objective.
    pub fn see_objective(&mut self, objective: &ObjectiveRecord) {
        if objective.slo.as_ref().is_some_and(|slo| self.namespaces.contains(&slo.namespace)) {
            self.before.state.index.add_objective(objective);
            self.before.state.objectives.put(objective.clone());
        }
    }

    /// The namespaces and names of the secrets that no prober is known to have.
    pub fn new_secrets(&self) -> Vec<(String, String)> {
        self.new_secrets.iter().cloned().collect()
    }

    /// Notes that the probers have a secret.
    pub fn know_secret(&mut self, namespace: &str, name: &str) {
        self.new_secrets.remove(&(namespace.to_owned(), name.to_owned()));
    }

    /// Notes that the `.allow` file of a secret rejects a check.
    pub fn forbid_secret(&mut self, forbidden: SecretUse) {
        self.forbidden_secrets.insert(forbidden);
    }

    /// Notes that the new version of a receiver cannot be notified.
    pub fn break_receiver(&mut self, namespace: &str, name: &str, error: String) {
        self.after.broken.insert(path_key([namespace, name]), error);
    }

    /// Makes the side after the change, and compares the SLOs on events.
    pub fn apply_change(&mut self) {
        let mut state = self.before.state.clone();
        self.after.failing.clone_from(&self.before.failing);
        let mut changed = Vec::new();
        self.after.maintenances.clone_from(&self.before.maintenances);
        for (at, (key, new)) in self.change.iter().filter(|(_, (key, _))| key.kind != Kind::Probe) {
            if key.kind == Kind::Maintenance {
                self.after.maintenances.remove(at);
                self.after.maintenances.extend(new.iter().map(|new| (new.key(), new.clone())));
                continue;
            }
            let old = state.remove_resource(at);
            for version in old.iter().chain(new) {
                objective_sync::note_probe_of(version, &mut self.probes);
            }
            changed.push(key);
            let Some(new) = new else {
                let subject = Subject::new(Kind::Slo, &key.namespace, &key.name);
                if key.kind == Kind::Slo && !self.findings.renames.contains_key(&subject) {
                    self.findings.lost_histories.insert(subject, None);
                }
                continue;
            };
            if key.kind == Kind::Receiver {
                let receiver = path_key([&key.namespace, &key.name]);
                if old.is_some_and(|old| old.spec == new.spec) {
                    self.after.broken.remove(&receiver);
                } else {
                    self.after.failing.remove(&receiver);
                }
            }
            state.put_resource(new.clone());
        }
        objective_sync::sync(&mut state, &changed, &mut self.probes);
        self.after.state = state;
        self.change.retain(|_, (key, _)| key.kind == Kind::Probe);
        self.compare_objectives();
    }

    fn compare_objectives(&mut self) {
        let sides = [&self.before, &self.after];
        let all = sides.iter().flat_map(|side| slos::resolved(&side.state));
        let on_events = all.filter(|(_, spec)| spec.probe.is_empty());
        let groups: BTreeMap<Key, _> = on_events.map(|(slo, _)| (slo.key(), slo)).collect();
        let renamed = groups.values().filter_map(|old| self.rename_objective(old));
        let renamed: BTreeMap<Key, Resource> = renamed.collect();
        let new_names = BTreeSet::from_iter(renamed.values().map(Record::key));
        for (key, group) in groups.into_iter().filter(|(key, _)| !new_names.contains(key)) {
            let versions = [group, renamed.get(&key).unwrap_or(group)];
            let names = versions
                .map(|one| slos::split_group(&one.name).map_or(&*one.name, |(whole, _)| whole));
            let found =
                [0, 1].map(|i| slos::find(&sides[i].state, &versions[i].namespace, names[i]));
            let subject = Subject::new(Kind::Slo, &versions[1].namespace, names[1]);
            let mut both = [0, 1].map(|side| {
                let group = versions[side];
                let burn = |(slo, spec)| (Way::Burn, sides[side].of_objective(slo, spec, group));
                Outlooks::from_iter(found[side].map(burn))
            });
            if let [Some((old, _)), Some((new, _))] = found {
                let lost = self.calendar.lost(&sides[0].muting_slo(old), &sides[1].muting_slo(new));
                add_lost(&mut both, &Way::Burn, lost);
            }
            let deadline = Deadline::Default(PAGE_WITHIN_US);
            let goals = Goals { deadline, accepted: BTreeMap::new() };
            self.findings.compare(&subject, both.each_ref(), &goals);
        }
    }

    /// If the SLO of an objective is renamed: its old key, and a copy with the new name.
    fn rename_objective(&self, old: &Resource) -> Option<(Key, Resource)> {
        let slo = slos::slo_name(&old.name);
        let new = self.findings.renames.get(&Subject::new(Kind::Slo, &old.namespace, slo))?;
        let name = old.name.replacen(slo, &new.name, 1);
        Some((old.key(), Resource { namespace: new.namespace.clone(), name, ..old.clone() }))
    }

    /// Copies a stored resource if it is a probe that the change concerns.
    pub fn copy_probe(&self, real: &State, resource: &Resource) -> Option<StoredProbe> {
        let Resource { kind, namespace, name, .. } = resource;
        let is_concerned = *kind == Kind::Probe
            && (self.rerouted.contains(namespace)
                || self.probes.contains(&(namespace.clone(), name.clone())));
        is_concerned.then(|| StoredProbe {
            resource: resource.clone(),
            checks: checks::records_of_probe(real, namespace, name).cloned().collect(),
            discovery: real.discoveries.get(&path_key([namespace, name])).cloned(),
        })
    }

    /// Compares the checks of a stored probe.
    pub fn compare_probe(&mut self, stored: &StoredProbe) {
        let old = &stored.resource;
        let mut changed = self.change.remove(&old.key());
        let subject = Subject::new(Kind::Probe, &old.namespace, &old.name);
        if let Some(new) = self.findings.renames.get(&subject) {
            changed = self.change.remove(&resource_key(new.kind, &new.namespace, &new.name));
        }
        let new = changed.as_ref().map_or(Some(old), |(_, new)| new.as_ref());
        let mut before =
            judge(&mut self.before, &mut self.foresight, self.parsers, old, Some(stored), |_| None);
        if let Some(new) = new {
            self.note_discovery(old, new);
            for (target, after) in self.judge_new(new, Some(stored)) {
                if alert_labels(old) != alert_labels(new) && self.reaches_alertmanager(&after) {
                    self.findings.relabelled.insert(after.subject.resource());
                }
                match before.remove(&target) {
                    Some(before) => self.compare(&before, &after),
                    None => self.note_added(after),
                }
            }
        }
        self.gone.extend(before.into_values());
    }

    /// Judges one probe that the change creates. Returns false if none is left.
    pub fn compare_next_new_probe(&mut self) -> bool {
        let Some((_, (_, new))) = self.change.pop_first() else { return false };
        for (_, after) in new.map(|new| self.judge_new(&new, None)).unwrap_or_default() {
            self.note_added(after);
        }
        true
    }

    /// Ends the review.
    pub fn finish(mut self) -> Findings {
        let none = Outlooks::new();
        for old in std::mem::take(&mut self.gone) {
            let successor = self.added.get_mut(&old.identity()).and_then(Vec::pop);
            match &successor {
                Some(new) => self.compare(&old, new),
                None => self.findings.compare(&old.subject, [&old.outlooks, &none], &old.goals),
            }
            self.findings.lost_histories.insert(old.subject, successor.map(|new| new.subject));
        }
        for new in self.added.values().flatten() {
            self.findings.compare(&new.subject, [&none, &new.outlooks], &new.goals);
        }
        self.findings.shared_tokens = self.tokens.newly_shared();
        self.findings
    }

    fn judge_new(
        &mut self,
        new: &Resource,
        stored: Option<&StoredProbe>,
    ) -> BTreeMap<String, Judged> {
        let secrets = secrets_of(&self.after.state, new);
        let mut named = secrets.iter().map(|name| (new.namespace.clone(), name.clone()));
        let unknown = named.find(|secret| self.new_secrets.contains(secret));
        let doubt = unknown.map(|(_, name)| Doubt::Secret(name));
        let earlier = stored.map(|old| uses_of_probe(&self.before.state, &old.resource));
        let earlier = BTreeSet::from_iter(earlier.unwrap_or_default());
        let forbidden = &self.forbidden_secrets;
        let doubt_of = |check: &CheckSpec| {
            let mut uses = uses_of_check(&new.namespace, check).into_iter();
            let found = uses.find(|one| forbidden.contains(one) && !earlier.contains(one));
            found.map(|one| Doubt::ForbiddenSecret(one.secret)).or_else(|| doubt.clone())
        };
        judge(&mut self.after, &mut self.foresight, self.parsers, new, stored, doubt_of)
    }

    fn note_discovery(&mut self, old: &Resource, new: &Resource) {
        let (Some(Spec::Probe(before)), Some(Spec::Probe(after))) = (&old.spec, &new.spec) else {
            return;
        };
        if before.discovery != after.discovery {
            let subject = Subject::new(Kind::Probe, &new.namespace, &new.name);
            self.findings.changed_requests.insert(subject);
        }
    }

    fn note_added(&mut self, new: Judged) {
        self.added.entry(new.identity()).or_default().push(new);
    }

    fn compare(&mut self, old: &Judged, new: &Judged) {
        let mut lost = Vec::from_iter(self.calendar.lost(&old.muting, &new.muting));
        if old.request != new.request {
            self.findings.changed_requests.insert(new.subject.resource());
            let ways = assertions::lost(&old.request, &new.request);
            lost.extend(ways.into_iter().map(|way| (way, Gap::Unseen)));
        }
        if old.request.invert != new.request.invert {
            lost.push((Way::Down, Gap::Unseen));
        }
        let mut both = [old.outlooks.clone(), new.outlooks.clone()];
        add_lost(&mut both, &Way::Down, lost);
        self.findings.compare(&new.subject, both.each_ref(), &new.goals);
    }

    fn reaches_alertmanager(&self, new: &Judged) -> bool {
        new.outlooks.values().flat_map(|outlook| &outlook.notified).any(|notified| {
            routes::audience(&self.after.state, &new.subject.namespace, &notified.receiver)
                == Some(Audience::Alertmanager)
        })
    }
}

/// Finds the outlooks of a probe's checks, by the keys of their targets.
fn judge(
    side: &mut Side,
    foresight: &mut Foresight,
    parsers: Parsers,
    probe: &Resource,
    stored: Option<&StoredProbe>,
    doubt_of: impl Fn(&CheckSpec) -> Option<Doubt>,
) -> BTreeMap<String, Judged> {
    let Resource { namespace, name, spec: Some(Spec::Probe(spec)), .. } = probe else {
        return BTreeMap::new();
    };
    side.state.resources.put(probe.clone());
    let discovered = spec.discovery.as_ref().and(stored).and_then(|old| old.discovery.as_ref());
    let targets = discovered.map_or(&spec.targets, |found| &found.targets);
    let known = stored.map_or(&[][..], |stored| &stored.checks);
    let deadline = if spec.drill.is_some() && (parsers.has_page_within)(probe) {
        Deadline::Written(page_within_us(spec))
    } else {
        Deadline::Default(page_within_us(spec))
    };
    let mut all = BTreeMap::new();
    for mut check in checks::of_targets(&side.state, namespace, name, targets) {
        if let Ok(place) = known.binary_search_by(|old| old.target_key.cmp(&check.target_key)) {
            record::inherit(&side.state, &mut check, &known[place]);
        }
        let target = check.target_key.clone();
        let doubt = check.spec.as_ref().and_then(&doubt_of);
        let judged = Judged {
            subject: Subject { target, ..Subject::new(Kind::Probe, namespace, name) },
            request: renames::request_of(check.spec.clone().unwrap_or_default()),
            muting: side.muting_target(probe, spec, &check.target_key),
            goals: Goals { deadline, accepted: spec.drill.clone().unwrap_or_default().accepted },
            outlooks: side.of_check(foresight, spec, check, doubt),
        };
        all.insert(judged.subject.target.clone(), judged);
    }
    side.state.resources.remove(&probe.key());
    all
}

/// Adds failure modes that page like `outage` before the change, and not at all after it.
fn add_lost(both: &mut [Outlooks; 2], outage: &Way, lost: impl IntoIterator<Item = (Way, Gap)>) {
    let [old, new] = both;
    for (way, gap) in lost {
        let today = old.get(outage).cloned().unwrap_or_default();
        old.insert(way.clone(), today);
        new.insert(way, gap.into());
    }
}

fn subject_of(key: &ResourceKey) -> Option<Subject> {
    Some(Subject::new(Kind::from_name(&key.kind)?, &key.namespace, &key.name))
}

/// Whether resources of this kind decide about the pages of probes or SLOs.
fn is_shared(kind: &str) -> bool {
    [Kind::Route, Kind::Receiver, Kind::Slo, Kind::BurnRatePolicy].iter().any(|k| k.name() == kind)
        || slo::references::is_resolved_into_slos(kind)
}

/// What an Alertmanager can route the alerts of a probe by.
fn alert_labels(probe: &Resource) -> impl PartialEq {
    let Some(Spec::Probe(spec)) = &probe.spec else { return None };
    Some((&probe.labels, Vec::from_iter(spec.alerts.iter().map(|a| (&a.name, &a.severity)))))
}
