//! Finds the records of a renamed probe or SLO under its former names.
//!
//! The files of the archive never change, so an alert keeps the name with which it was archived. A
//! game day keeps the names of its start. So each rename stores the archive's next serial number
//! and the time, and a reader selects the former name before that moment.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use probity_proto::v1::*;
use probity_proto::{ResourceKind, key};

use super::reader::Filter;
use crate::history::tier::Tier;
use crate::maintenance;
use crate::state::renaming::Renaming;
use crate::state::slos::slo_name;
use crate::state::{State, resource_key, shares};
use crate::table::{Key, Record, path_key};

/// A resource keeps this many former names.
const FORMER_NAMES_MAX: usize = 100;
/// The table can have this many records more than the cluster has resources. Beyond that, the
/// namespace with the most names that no resource has loses the oldest of them.
const UNUSED_NAMES_MAX: usize = 50_000;
/// With more subjects, a filter selects files only by their time and namespace.
const FILTERED_SUBJECTS_MAX: usize = 256;

const BEGINNING: NameChange = NameChange { serial: 0, at_us: i64::MIN };
const NEVER: NameChange = NameChange { serial: u64::MAX, at_us: i64::MAX };

/// Subjects such as `Probe/web`, each with all names that it has had.
#[derive(Debug, Clone, Default)]
pub struct Names {
    /// By namespace, and by subject in lower case: when a wanted resource had that name.
    periods: BTreeMap<String, BTreeMap<String, Vec<Range<NameChange>>>>,
    /// A subject that is also wanted in all other namespaces.
    everywhere: Option<String>,
}

impl Names {
    /// One subject in one namespace, or with `None` in all.
    pub fn of(state: &State, namespace: Option<&str>, subject: &str) -> Names {
        let mut names = Names::default();
        if let Some(namespace) = namespace {
            names.add(state, namespace, subject);
            return names;
        }
        let subject = subject.to_ascii_lowercase();
        if let Some((kind, name, _)) = split_subject(&subject) {
            for record in state.past_names.prefix(&key::prefix(&[kind.name(), name])) {
                names.add(state, &record.namespace, &subject);
            }
        }
        names.everywhere = Some(subject);
        names
    }

    /// Adds a subject, with its former names.
    pub fn add(&mut self, state: &State, namespace: &str, subject: &str) {
        let subject = subject.to_ascii_lowercase();
        let mut since = BEGINNING;
        if let Some((kind, name, objective)) = split_subject(&subject)
            && let Some(record) = state.past_names.get(&path_key([kind.name(), name, namespace]))
        {
            for former in &record.former {
                let old = format!("{}/{}{objective}", kind.name(), former.name);
                let period = former.since.unwrap_or(BEGINNING)..former.until.unwrap_or(NEVER);
                self.insert(&former.namespace, old.to_ascii_lowercase(), period);
            }
            since = record.since.unwrap_or(BEGINNING);
        }
        self.insert(namespace, subject, since..NEVER);
    }

    fn insert(&mut self, namespace: &str, subject: String, period: Range<NameChange>) {
        let subjects = self.periods.entry(namespace.to_owned()).or_default();
        subjects.entry(subject).or_default().push(period);
    }

    /// The filter for the records that can have one of the names.
    pub fn filter(&self, kind: ArchiveKind, time_us: Range<i64>) -> Filter {
        let all = self.periods.values().flat_map(BTreeMap::keys).chain(&self.everywhere);
        let subjects = BTreeSet::from_iter(all);
        let mut filter = Filter { time_us, ..Filter::all(kind) };
        if subjects.len() <= FILTERED_SUBJECTS_MAX {
            filter.subjects.extend(subjects.into_iter().cloned());
        }
        filter
    }

    /// Whether one of the names is in this namespace.
    pub fn has_namespace(&self, namespace: &str) -> bool {
        self.everywhere.is_some() || self.periods.contains_key(namespace)
    }

    /// Whether an alert has one of the names. `serial` is that of its archived record, or
    /// `u64::MAX` while it is in the state.
    pub fn has_alert(&self, namespace: &str, subject: &str, serial: u64) -> bool {
        let serial = serial.min(NEVER.serial - 1);
        self.has(namespace, subject, |own| (own.start.serial..own.end.serial).contains(&serial))
    }

    /// Whether a game day has watched one of the probes.
    pub fn were_in(&self, day: &GameDayRecord) -> bool {
        let namespace = day.plan.as_ref().map_or("", |plan| plan.namespace.as_str());
        let mut subjects = day.accounts.iter().map(|account| format!("Probe/{}", account.probe));
        self.has_namespace(namespace)
            && subjects.any(|subject| self.had_at(namespace, &subject, day.started_at_us))
    }

    /// Whether one of the resources had this name at a time.
    pub fn had_at(&self, namespace: &str, subject: &str, at_us: i64) -> bool {
        self.has(namespace, subject, |own| (own.start.at_us..own.end.at_us).contains(&at_us))
    }

    fn has(
        &self,
        namespace: &str,
        subject: &str,
        is_within: impl Fn(&Range<NameChange>) -> bool,
    ) -> bool {
        let subject = subject.to_ascii_lowercase();
        match self.periods.get(namespace).and_then(|subjects| subjects.get(&subject)) {
            Some(periods) => periods.iter().any(is_within),
            None => self.everywhere.as_ref() == Some(&subject),
        }
    }
}

/// Splits `slo/shop.latency` into the kind, `shop` and `.latency`.
fn split_subject(subject: &str) -> Option<(ResourceKind, &str, &str)> {
    match subject.split_once('/')? {
        ("probe", name) => Some((ResourceKind::Probe, name, "")),
        ("slo", objective) => {
            let (name, rest) = objective.split_at(slo_name(objective).len());
            Some((ResourceKind::Slo, name, rest))
        }
        (_, _) => None,
    }
}

fn is_used(state: &State, record: &PastNamesRecord) -> bool {
    state.resources.holds(&resource_key(&record.kind, &record.namespace, &record.name))
}

fn changed_at_us(record: &PastNamesRecord) -> i64 {
    record.since.unwrap_or_default().at_us
}

/// Gives the archived records of a probe or an SLO to its new name.
pub(crate) fn rename(state: &mut State, Renaming { from, to }: Renaming<'_>) {
    let serial = state.meta().archive.unwrap_or_default().next_serial;
    let now = Some(NameChange { serial, at_us: state.now() });
    let record = |key: &ResourceKey, former: Vec<PastName>| PastNamesRecord {
        kind: key.kind.clone(),
        namespace: key.namespace.clone(),
        name: key.name.clone(),
        since: now,
        former,
        present_name: String::new(),
    };
    let present_name = if from.namespace == to.namespace { to.name.as_str() } else { "" };
    let left =
        PastNamesRecord { present_name: present_name.to_owned(), ..record(from, Vec::new()) };
    let old = state.past_names.put(left).unwrap_or_default();
    let mut former = old.former;
    for name in former.iter().filter(|name| name.namespace == from.namespace) {
        let key = path_key([&from.kind, &name.name, &name.namespace]);
        if let Some(earlier) = state.past_names.get_mut(&key)
            && earlier.present_name == from.name
        {
            present_name.clone_into(&mut earlier.present_name);
        }
    }
    former.push(PastName {
        namespace: from.namespace.clone(),
        name: from.name.clone(),
        since: old.since,
        until: now,
    });
    former.drain(..former.len().saturating_sub(FORMER_NAMES_MAX));
    state.past_names.put(record(to, former));
}

/// Whether a maintenance still selects a renamed resource by this name.
fn is_in_maintenance(state: &State, record: &PastNamesRecord) -> bool {
    let all = state.resources.prefix(&key::prefix(&[maintenance::KIND, &record.namespace]));
    !record.present_name.is_empty()
        && all.filter_map(maintenance::spec_of).any(|spec| spec.names.contains(&record.name))
}

/// Removes the renames that are older than all archived records.
pub(in crate::history) fn expire(state: &mut State, is_expired: fn(&State, Tier, i64) -> bool) {
    let is_old = |one: &&PastNamesRecord| {
        is_expired(state, Tier::HOURS, changed_at_us(one)) && !is_in_maintenance(state, one)
    };
    for key in Vec::from_iter(state.past_names.iter().filter(is_old).map(Record::key)) {
        state.past_names.remove(&key);
    }
}

/// Keeps the table within its limit.
pub(crate) fn trim(state: &mut State) {
    if state.past_names.len() <= state.resources.len() + UNUSED_NAMES_MAX {
        return;
    }
    let mut unused = Vec::from_iter(state.past_names.iter().filter(|one| !is_used(state, one)));
    unused.sort_by_key(|record| changed_at_us(record));
    let keys = unused.into_iter().map(|record| (record.namespace.as_str(), record.key()));
    // Removing many at once spares the next changes this scan.
    let surplus: Vec<Key> = shares::surplus(keys, UNUSED_NAMES_MAX / 10 * 9);
    for key in surplus {
        state.past_names.remove(&key);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `shop/a` becomes `shop/b` at serial 10, and `pay/c` at 20. Then a new SLO takes `shop/a`.
    fn renamed_twice() -> State {
        let key = |namespace: &str, name: &str| ResourceKey {
            kind: ResourceKind::Slo.name().to_owned(),
            namespace: namespace.to_owned(),
            name: name.to_owned(),
        };
        let keys = [key("shop", "a"), key("shop", "b"), key("pay", "c")];
        let mut state = State::new();
        for (step, next_serial) in [10, 20].into_iter().enumerate() {
            state.meta_mut().archive = Some(ArchiveProgress { next_serial, ..Default::default() });
            rename(&mut state, Renaming { from: &keys[step], to: &keys[step + 1] });
        }
        let [ResourceKey { kind, namespace, name }, ..] = keys;
        state.resources.put(Resource { kind, namespace, name, ..Resource::default() });
        state
    }

    #[test]
    fn each_former_name_counts_only_for_its_time() {
        let names = Names::of(&renamed_twice(), None, "slo/c.fast");

        for (namespace, subject, serial, expected) in [
            ("shop", "SLO/a.fast", 9, true),
            ("shop", "SLO/a.fast", 10, false),
            ("shop", "SLO/a", 9, false),
            ("shop", "SLO/b.fast", 10, true),
            ("pay", "SLO/c.fast", 19, false),
            ("pay", "SLO/c.fast", u64::MAX, true),
            ("other", "SLO/c.fast", 1, true),
        ] {
            let found = names.has_alert(namespace, subject, serial);

            assert_eq!(found, expected, "{namespace} {subject} {serial}");
        }
    }

    #[test]
    fn new_resource_does_not_inherit_the_records_of_its_name() {
        let names = Names::of(&renamed_twice(), Some("shop"), "SLO/a");

        assert_eq!([9, 10].map(|serial| names.has_alert("shop", "SLO/a", serial)), [false, true]);
    }
}
