//! The two names of a renamed probe or SLO, and the names of its checks, objectives and alerts.
//!
//! If the new name belongs to a deleted resource, the records of that one are *set aside* first.
//! They get a name such as `shop~17`, which no resource can have, and reports show it as `shop`.

use probity_proto::check::CheckName;
use probity_proto::v1::{Rename, ResourceKey};
use probity_proto::{ResourceKind, key};

use super::State;
use super::alert_source::AlertSource;
use super::slos::{SEPARATOR, slo_name};
use crate::table::{Key, Record, Table, path_key};

const ASIDE_MARK: char = '~';

/// The name that the resource of a record has or had.
pub fn shown_name(stored: &str) -> &str {
    stored.split_once(ASIDE_MARK).map_or(stored, |(name, _)| name)
}

/// The name under which this command sets a record aside.
pub(crate) fn name_aside(state: &State, name: &str) -> String {
    format!("{name}{ASIDE_MARK}{}", state.meta().resource_revision)
}

/// The keys of the records of a probe's checks, in a table that has one for each check.
pub(crate) fn check_keys<R: Record>(table: &Table<R>, probe: &ResourceKey) -> Vec<Key> {
    let single = table.get(&path_key([&probe.namespace, &probe.name]));
    let listed = table.prefix(&key::prefix(&[&probe.namespace, &probe.name]));
    single.into_iter().chain(listed).map(Record::key).collect()
}

/// One rename.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Renaming<'a> {
    pub(crate) from: &'a ResourceKey,
    pub(crate) to: &'a ResourceKey,
}

impl<'a> Renaming<'a> {
    pub(crate) fn of(rename: &'a Rename) -> Option<Renaming<'a>> {
        Some(Renaming { from: rename.from.as_ref()?, to: rename.to.as_ref()? })
    }

    pub(crate) fn is_of_probe(self) -> bool {
        self.from.kind == ResourceKind::Probe
    }

    pub(crate) fn leaves_namespace(self) -> bool {
        self.from.namespace != self.to.namespace
    }

    /// The new name of one of the probe's checks.
    pub(crate) fn check(self, old: &str) -> String {
        let target = CheckName::parse(old).map_or("", |name| name.target);
        CheckName { namespace: &self.to.namespace, probe: &self.to.name, target }.to_string()
    }

    /// The new form of a text that begins with the old name, such as `shop.latency`. The kind of a
    /// source can stand before the name, as in `probe:shop/eu`.
    pub(crate) fn name(self, old: &str) -> String {
        let (kind, name) = old.split_at(old.find(':').map_or(0, |colon| colon + 1));
        let rest = name.strip_prefix(self.from.name.as_str()).unwrap_or_default();
        format!("{kind}{}{rest}", self.to.name)
    }

    /// Whether the alerts of a source in the old namespace belong to the renamed resource.
    pub(crate) fn has_source(self, source: AlertSource<'_>) -> bool {
        match source {
            AlertSource::Slo(name) => !self.is_of_probe() && slo_name(name) == self.from.name,
            AlertSource::Probe { probe, .. }
            | AlertSource::Targets(probe)
            | AlertSource::Drills(probe) => self.is_of_probe() && probe == self.from.name,
            AlertSource::Prober(_)
            | AlertSource::Fleet
            | AlertSource::Member(_)
            | AlertSource::Receiver(_)
            | AlertSource::Scenario(_) => false,
        }
    }

    /// The prefixes of the keys of its alerts, episodes and outages. A probe shares the first one
    /// with an SLO of the same name.
    pub(crate) fn prefixes(self) -> Vec<String> {
        let ResourceKey { namespace, name, .. } = self.from;
        let whole = |source: &str| key::prefix(&[namespace, source]);
        if !self.is_of_probe() {
            return vec![whole(name), key::joined(&[namespace, &format!("{name}{SEPARATOR}")])];
        }
        let probe = AlertSource::Probe { probe: name, target: "" }.to_string();
        vec![
            whole(name),
            whole(&probe),
            key::joined(&[namespace, &format!("{probe}/")]),
            whole(&AlertSource::Targets(name).to_string()),
            whole(&AlertSource::Drills(name).to_string()),
        ]
    }
}
