//! Indexes over the tables, so that the cost of a command does not grow with the state. They are
//! derived from the tables: never stored, and not part of the state hash.
//!
//! An indexed record is changed only by the function that also updates the index:
//! [`crate::checks::assign::update`], [`crate::State::put_prober`],
//! [`crate::state::requests::remember`], [`crate::slo::ledger::update`],
//! [`crate::State::put_resource`], [`crate::alerting::alerts`],
//! [`crate::state::audit`], [`crate::alerting::probe_alerts`], [`crate::fleet::closing`],
//! [`crate::gameday`], [`crate::resources::windows`].

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use super::episode_index::EpisodeIndex;
use super::grant_index::GrantIndex;
use super::label_index::LabelIndex;
use super::route_index::RouteIndex;
use super::shares::Shares;
use super::sizes::Sizes;
use super::window_index::WindowIndex;
use super::{presence, slots};
use crate::table::{Key, Record};

/// In-memory lookup structures that find records in the state without scanning a whole table.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Index {
    pub(crate) by_check: BTreeMap<String, BTreeSet<u64>>,
    pub(crate) by_prober: BTreeMap<String, BTreeSet<u64>>,
    /// The next deadline and the id of each assignment, earliest first (`slots::next_action_at`).
    /// The assignment needs attention at that time, for example because a report is overdue. Each
    /// new report postpones the deadline.
    pub(crate) attention: BTreeSet<(i64, u64)>,
    /// The timers of all probers, as (time, prober name), earliest first. For example, one timer
    /// raises an alert when a prober has been absent for too long.
    pub(crate) turns: BTreeSet<(i64, String)>,
    /// The time and the key of each client request whose result is stored for retries, oldest
    /// first.
    pub(crate) requests: BTreeSet<(i64, Key)>,
    /// The due time and the key of each ledger, earliest first. When a ledger is due, its SLO is
    /// evaluated. If the SLO has been deleted, the ledger is removed instead.
    pub(crate) evaluations_due: BTreeSet<(i64, Key)>,
    /// Names of the SLOs of a probe. The key is the namespace and name of the probe.
    pub(crate) slos_of_probe: NamesByProbe,
    /// The same for resolved objectives.
    pub(crate) objectives_of_probe: NamesByProbe,
    /// The schedule for evaluating the alerts of checks, as (due time, check) pairs, earliest
    /// first. Most checks have no entry.
    pub(crate) check_alerts_due: BTreeSet<(i64, Key)>,
    /// Number and size of the resources.
    pub(crate) sizes: Sizes,
    /// The audit records, in groups. When the audit log is full, the largest group loses its oldest
    /// record. Each namespace has one group. Three more groups hold the cluster-wide records: one
    /// for emergency stops of all faults, one for certificate renewals, and one for the rest.
    pub(crate) audit: Shares,
    /// The events of each namespace.
    pub(crate) events: Shares,
    /// The most recent time at which a game day started or ended. A late outcome can change the
    /// results of a game day only if its slot was due before this time.
    pub(crate) game_days_until_us: i64,
    /// Finds maintenance windows by namespace, and by the time of their next change.
    pub(crate) windows: WindowIndex,
    /// The grants, and the checks that lack one.
    pub(crate) grants: GrantIndex,
    pub(crate) episodes: EpisodeIndex,
    pub(crate) routes: RouteIndex,
    /// The probes and SLOs as they are written.
    pub(crate) labels: LabelIndex,
    /// The same for resolved objectives.
    pub(crate) objective_labels: LabelIndex,
    /// The namespace and the name of each probe that others list in `dependsOn`, with how often.
    pub(crate) dependencies: BTreeMap<(String, String), usize>,
}

impl Index {
    /// Adds an assignment.
    pub(crate) fn add(&mut self, a: &AssignmentRecord) {
        self.by_check.entry(a.check.clone()).or_default().insert(a.id);
        self.by_prober.entry(a.prober.clone()).or_default().insert(a.id);
        self.attention.insert((slots::next_action_at(a), a.id));
    }

    /// Removes an assignment.
    pub(crate) fn remove(&mut self, a: &AssignmentRecord) {
        for (map, key) in [(&mut self.by_check, &a.check), (&mut self.by_prober, &a.prober)] {
            if let Some(ids) = map.get_mut(key) {
                ids.remove(&a.id);
                if ids.is_empty() {
                    map.remove(key);
                }
            }
        }
        self.attention.remove(&(slots::next_action_at(a), a.id));
    }

    /// Whether all three assignment indexes list this assignment, under its current check, prober
    /// and deadline.
    pub(crate) fn holds(&self, a: &AssignmentRecord) -> bool {
        let contains = |map: &BTreeMap<String, BTreeSet<u64>>, key: &str| {
            map.get(key).is_some_and(|ids| ids.contains(&a.id))
        };
        contains(&self.by_check, &a.check)
            && contains(&self.by_prober, &a.prober)
            && self.attention.contains(&(slots::next_action_at(a), a.id))
    }

    /// Returns the number of assignments in `by_check`, `by_prober` and `attention`, in that order.
    pub(crate) fn assignments(&self) -> [usize; 3] {
        let count = |map: &BTreeMap<String, BTreeSet<u64>>| map.values().map(BTreeSet::len).sum();
        [count(&self.by_check), count(&self.by_prober), self.attention.len()]
    }

    /// Whether all indexes are equal to those of `other`, except for assignments and grants.
    pub(crate) fn same_but_assignments(&self, other: &Index) -> bool {
        // Naming every field makes the compiler ask for a decision when a field is added.
        let Index {
            by_check: _,
            by_prober: _,
            attention: _,
            grants: _,
            turns,
            requests,
            evaluations_due: judge,
            slos_of_probe,
            objectives_of_probe,
            check_alerts_due,
            sizes,
            audit,
            events,
            game_days_until_us,
            windows,
            episodes,
            routes,
            labels,
            objective_labels,
            dependencies,
        } = self;
        (turns, requests, judge, slos_of_probe)
            == (&other.turns, &other.requests, &other.evaluations_due, &other.slos_of_probe)
            && *events == other.events
            && (episodes, routes, dependencies)
                == (&other.episodes, &other.routes, &other.dependencies)
            && (labels, objective_labels) == (&other.labels, &other.objective_labels)
            && *objectives_of_probe == other.objectives_of_probe
            && (check_alerts_due, sizes, audit, game_days_until_us, windows)
                == (
                    &other.check_alerts_due,
                    &other.sizes,
                    &other.audit,
                    &other.game_days_until_us,
                    &other.windows,
                )
    }

    /// Updates `game_days_until_us`, the latest time at which any game day started or ended.
    /// Removing a game day needs no update, because only the oldest game days are removed.
    pub(crate) fn add_game_day(&mut self, day: &GameDayRecord) {
        self.game_days_until_us =
            self.game_days_until_us.max(day.started_at_us).max(day.ended_at_us);
    }

    /// Adds a prober.
    pub(crate) fn add_prober(&mut self, prober: &ProberRecord) {
        self.turns.extend(prober_changes(prober));
    }

    /// Removes a prober.
    pub(crate) fn remove_prober(&mut self, prober: &ProberRecord) {
        for turn in prober_changes(prober) {
            self.turns.remove(&turn);
        }
    }

    /// Adds a ledger.
    pub(crate) fn add_ledger(&mut self, ledger: &LedgerRecord) {
        self.evaluations_due.insert((due_at(ledger), ledger.key()));
    }

    /// Removes a ledger.
    pub(crate) fn remove_ledger(&mut self, ledger: &LedgerRecord) {
        self.evaluations_due.remove(&(due_at(ledger), ledger.key()));
    }

    /// Schedules the next evaluation of a check's alerts, by adding an entry to `check_alerts_due`.
    pub(crate) fn add_check_alerts(&mut self, record: &CheckAlertsRecord) {
        self.move_check_alerts(&record.check, NEVER, record.evaluate_at_us);
    }

    /// Cancels the next evaluation of a check's alerts, by removing its entry from
    /// `check_alerts_due`.
    pub(crate) fn remove_check_alerts(&mut self, record: &CheckAlertsRecord) {
        self.move_check_alerts(&record.check, record.evaluate_at_us, NEVER);
    }

    /// Changes the time at which the alerts of a check must be evaluated.
    pub(crate) fn move_check_alerts(&mut self, check: &str, before: i64, after: i64) {
        self.check_alerts_due.remove(&(before, check.into()));
        if after != NEVER {
            self.check_alerts_due.insert((after, check.into()));
        }
    }

    /// Adds a resource.
    pub(crate) fn add_resource(&mut self, resource: &Resource) {
        self.sizes.add(resource);
        add_name(&mut self.slos_of_probe, resource);
        self.routes.add(resource);
        self.labels.add(resource);
        for (namespace, name) in dependencies_of(resource) {
            *self.dependencies.entry((namespace.to_owned(), name.to_owned())).or_default() += 1;
        }
    }

    /// Removes a resource.
    pub(crate) fn remove_resource(&mut self, resource: &Resource) {
        self.sizes.remove(resource);
        remove_name(&mut self.slos_of_probe, resource);
        self.routes.remove(resource);
        self.labels.remove(resource);
        for (namespace, name) in dependencies_of(resource) {
            let probe = (namespace.to_owned(), name.to_owned());
            if let Some(count) = self.dependencies.remove(&probe).filter(|count| *count > 1) {
                self.dependencies.insert(probe, count - 1);
            }
        }
    }

    /// Adds a resolved objective.
    pub(crate) fn add_objective(&mut self, objective: &ObjectiveRecord) {
        let Some(slo) = &objective.slo else { return };
        add_name(&mut self.objectives_of_probe, slo);
        self.objective_labels.add(slo);
    }

    /// Removes a resolved objective.
    pub(crate) fn remove_objective(&mut self, objective: &ObjectiveRecord) {
        let Some(slo) = &objective.slo else { return };
        remove_name(&mut self.objectives_of_probe, slo);
        self.objective_labels.remove(slo);
    }

    /// Indexes the stored result of a client request by its time, so that the oldest results can be
    /// removed first.
    pub(crate) fn add_request(&mut self, request: &RequestRecord) {
        self.requests.insert((request.at_us, request.key()));
    }
}

/// The namespace and the name of each probe that a resource lists in `dependsOn`.
pub(crate) fn dependencies_of(resource: &Resource) -> impl Iterator<Item = (&str, &str)> {
    let names = match &resource.spec {
        Some(Spec::Probe(spec)) => spec.depends_on.as_slice(),
        _ => &[],
    };
    names.iter().map(|name| name.split_once('/').unwrap_or((&resource.namespace, name)))
}

type NamesByProbe = BTreeMap<(String, String), BTreeSet<String>>;

fn probe_key(slo: &Resource) -> Option<(String, String)> {
    let Some(Spec::Slo(spec)) = &slo.spec else { return None };
    (!spec.probe.is_empty()).then(|| (slo.namespace.clone(), spec.probe.clone()))
}

fn add_name(all: &mut NamesByProbe, slo: &Resource) {
    if let Some(key) = probe_key(slo) {
        all.entry(key).or_default().insert(slo.name.clone());
    }
}

fn remove_name(all: &mut NamesByProbe, slo: &Resource) {
    let Some(key) = probe_key(slo) else { return };
    if let Some(names) = all.get_mut(&key) {
        names.remove(&slo.name);
        if names.is_empty() {
            all.remove(&key);
        }
    }
}

fn prober_changes(prober: &ProberRecord) -> impl Iterator<Item = (i64, String)> {
    let name = prober.name.clone();
    presence::change_times(prober).map(move |at| (at, name.clone()))
}

/// The value of `judge_at_us` if no evaluation is due.
pub(crate) const NEVER: i64 = i64::MAX;

/// Returns the time of the SLO's next evaluation. If the SLO was deleted, returns the time at which
/// to remove its buckets or its ledger.
pub(crate) fn due_at(ledger: &LedgerRecord) -> i64 {
    if ledger.deleted_at_us == 0 {
        ledger.judge_at_us
    } else if ledger.expires_at_us != 0 {
        ledger.expires_at_us
    } else {
        ledger.deleted_at_us.saturating_add(i64::try_from(ledger.window_us).unwrap_or(NEVER))
    }
}
