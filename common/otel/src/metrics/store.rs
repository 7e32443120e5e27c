//! The series of each check that a prober runs, and the groups that hold them.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use opentelemetry::KeyValue;
use opentelemetry::metrics::BoundHistogram;
use probity_proto::credentials::hide_in_label;

use super::gauges::{Measured, seconds};
use super::group::{Count, Group};
use super::packets::{PacketCounters, PacketSeries, Packets};
use super::provider::{Origin, Provider};

/// A finished run.
#[derive(Debug, Clone, Default)]
pub struct Run<'r> {
    /// The assignment of a scheduled run. Other runs, such as those of `/probe`, give no gauges,
    /// and their series never end.
    pub assignment: Option<u64>,
    /// The name of the check.
    pub check: &'r str,
    /// The name of the prober.
    pub prober: &'r str,
    /// The kind of the probe, such as `http`.
    pub kind: &'static str,
    /// `good`, `bad` or `missed`.
    pub outcome: &'static str,
    /// Why the run is not good.
    pub reason: Option<String>,
    /// How late the run started. `None` if it never did.
    pub lag_us: Option<u64>,
    /// What the run measured. `None` for a missed run.
    pub measured: Option<Measured>,
    /// The packets of a ping that was not missed. They count only for a scheduled run.
    pub packets: Option<Packets>,
}

#[derive(Debug)]
pub(super) struct Check {
    name: Arc<str>,
    prober: Arc<str>,
    assignment: Option<u64>,
    kind: &'static str,
    series: Vec<Series>,
    /// The last run, unless it was missed. An older value would look like a present one.
    last: Option<Measured>,
    packets: Option<Arc<PacketSeries>>,
}

/// The runs of a check that have the same labels.
#[derive(Debug)]
struct Series {
    kind: &'static str,
    reason: Option<String>,
    group: usize,
    count: Arc<Count>,
    /// A handle, because finding a series by its labels costs more than recording a run. It is made
    /// with the first duration, because the SDK would also export an empty histogram.
    duration: Option<BoundHistogram<f64>>,
}

/// All series of a prober.
#[derive(Debug)]
pub(super) struct Store {
    origin: Origin,
    assignments: HashSet<u64>,
    checks: HashMap<Arc<str>, Check>,
    groups: Vec<Group>,
    packets: PacketCounters,
}

impl Store {
    pub(super) fn new(origin: Origin) -> Store {
        Store {
            origin,
            assignments: HashSet::new(),
            checks: HashMap::new(),
            groups: Vec::new(),
            packets: PacketCounters::default(),
        }
    }

    pub(super) fn set_assignments(&mut self, assignments: HashSet<u64>) {
        self.assignments = assignments;
    }

    pub(super) fn record(&mut self, run: Run<'_>) {
        let check = match self.checks.get_mut(run.check) {
            Some(check) => check,
            None => {
                let check = Check::new(&run);
                self.checks.entry(check.name.clone()).or_insert(check)
            }
        };
        let series = check.count(&run, &mut self.groups, &self.origin);
        if let Some(measured) = &run.measured {
            let bind = || self.groups[series.group].duration.bind(&series.count.labels);
            series.duration.get_or_insert_with(bind).record(seconds(measured.duration_us));
        }
        if let (Some(packets), Some(_)) = (run.packets, run.assignment) {
            let known = check.packets.take();
            let series =
                known.unwrap_or_else(|| self.packets.add(&self.origin, check.labels(run.kind)));
            series.add(packets);
            check.packets = Some(series);
        }
        // A late run of an earlier assignment must not make the check look removed.
        if check.assignment == run.assignment || check.is_removed(&self.assignments) {
            (check.assignment, check.kind, check.last) = (run.assignment, run.kind, run.measured);
        }
    }

    /// The providers of all counters and histograms.
    pub(super) fn providers(&mut self) -> Vec<Arc<Provider>> {
        self.groups.iter_mut().for_each(Group::compact);
        let counts = self.groups.iter().map(|group| group.count_provider.clone());
        let counts = counts.chain(self.packets.providers());
        counts.chain(self.groups.iter().map(|group| group.duration_provider.clone())).collect()
    }

    /// Takes out the checks whose assignment has ended, and restarts their groups' histograms.
    /// Their counters end when the result is dropped.
    pub(super) fn take_removed(&mut self) -> Vec<Check> {
        let removed = self.checks.extract_if(|_, check| check.is_removed(&self.assignments));
        let removed: Vec<Check> = removed.map(|(_, check)| check).collect();
        let groups: HashSet<usize> =
            removed.iter().flat_map(|check| &check.series).map(|series| series.group).collect();
        for group in &groups {
            self.groups[*group].restart_durations(&self.origin);
        }
        for series in self.checks.values_mut().flat_map(|check| &mut check.series) {
            series.duration.take_if(|_| groups.contains(&series.group));
        }
        removed
    }

    pub(super) fn check_names(&self) -> Vec<Arc<str>> {
        self.checks.keys().cloned().collect()
    }

    /// The labels and the last run of a check that is still scheduled, unless that run was missed.
    pub(super) fn last_run(&self, name: &str) -> Option<(Vec<KeyValue>, Measured)> {
        let check = self.checks.get(name)?;
        self.assignments.get(&check.assignment?)?;
        Some((check.labels(check.kind), check.last.clone()?))
    }
}

impl Check {
    fn new(run: &Run<'_>) -> Check {
        Check {
            name: run.check.into(),
            prober: run.prober.into(),
            assignment: run.assignment,
            kind: run.kind,
            series: Vec::new(),
            last: None,
            packets: None,
        }
    }

    fn is_removed(&self, assignments: &HashSet<u64>) -> bool {
        self.assignment.is_some_and(|id| !assignments.contains(&id))
    }

    fn labels(&self, kind: &'static str) -> Vec<KeyValue> {
        vec![
            KeyValue::new("probity.check", hide_in_label(&self.name).into_owned()),
            KeyValue::new("probity.kind", kind),
            KeyValue::new("probity.prober", self.prober.clone()),
        ]
    }

    /// Counts a run, and returns its series. A new series joins the first group that has room.
    fn count(&mut self, run: &Run<'_>, groups: &mut Vec<Group>, origin: &Origin) -> &mut Series {
        let (kind, reason) = (run.kind, &run.reason);
        if let Some(i) = self.series.iter().position(|s| s.reason == *reason && s.kind == kind) {
            self.series[i].count.runs.fetch_add(1, Ordering::Relaxed);
            return &mut self.series[i];
        }
        let mut labels = self.labels(kind);
        labels.push(KeyValue::new("probity.outcome", run.outcome));
        labels.extend(reason.clone().map(|reason| KeyValue::new("error.type", reason)));
        // The SDK keeps a second copy of labels that are not sorted.
        labels.sort_by(|a, b| a.key.cmp(&b.key));
        let group = groups.iter().position(Group::has_room).unwrap_or_else(|| {
            groups.push(Group::new(origin));
            groups.len() - 1
        });
        let (index, count) = (self.series.len(), groups[group].add(labels));
        self.series.reserve_exact(1);
        self.series.push(Series { kind, reason: reason.clone(), group, count, duration: None });
        &mut self.series[index]
    }
}
