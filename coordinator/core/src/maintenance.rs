//! Maintenance: planned work on some probes and SLOs of a namespace.
//!
//! While a window of a maintenance runs, it can hold back notifications, exclude runs from the
//! budget report, and pause probing. The alerting, the ledgers and the placement only ask this
//! module whether at least one window applies. So overlapping maintenances need no special rules.
//!
//! The start and end of a window are times since the Unix epoch. Apply knows neither time zones nor
//! cron: the coordinators convert the times of a single window before they propose it, and the
//! leader plans the next windows of a recurring maintenance ([`crate::unplanned`]).

use std::ops::Range;

use probity_proto::ResourceKind;
use probity_proto::check::CheckName;
use probity_proto::key;
use probity_proto::times::MINUTE_US;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use crate::bounds::NAMESPACE_MAINTENANCES_MAX;
use crate::checks::assign::{self, SlotSpan};
use crate::checks::{dependencies, records_of_probe};
use crate::state::alert_source::{AlertSource, HasSource};
use crate::state::resource_change::{After, Change};
use crate::state::{State, resource_key, slos};
use crate::table::path_key;

/// The resource kind.
pub(crate) const KIND: &str = ResourceKind::Maintenance.name();
/// Maximum number of `Maintenance` resources in the cluster.
pub const CLUSTER_MAINTENANCES_MAX: usize = 2_000;
/// The name that selects every probe and SLO of the namespace.
pub(crate) const EVERYTHING: &str = "*";

/// Returns the specification of a maintenance.
pub(crate) fn spec_of(resource: &Resource) -> Option<&MaintenanceSpec> {
    match &resource.spec {
        Some(Spec::Maintenance(spec)) => Some(spec),
        _ => None,
    }
}

/// Returns `spec` with the present names of the probes and SLOs that it names by a former name.
/// A former name leads there only until another resource takes it.
pub fn with_present_names(
    state: &State,
    namespace: &str,
    spec: &MaintenanceSpec,
) -> MaintenanceSpec {
    let mut present = spec.clone();
    for name in &spec.names {
        for kind in [ResourceKind::Probe.name(), ResourceKind::Slo.name()] {
            if let Some(left) = state.past_names.get(&path_key([kind, name.as_str(), namespace]))
                && !left.present_name.is_empty()
                && !present.names.contains(&left.present_name)
                && find(state, kind, namespace, name).is_none()
            {
                present.names.push(left.present_name.clone());
            }
        }
    }
    present
}

/// Whether a probe or an SLO has the name and labels that a maintenance asks for.
///
/// The caller must make sure that `object` is in the maintenance's namespace. An SLO is matched
/// only by its own name and labels, not by those of its probe.
pub fn selects(spec: &MaintenanceSpec, object: &Resource) -> bool {
    spec.targets.is_empty() && concerns(spec, object)
}

/// Whether a maintenance selects one target of a probe, alone or with the whole probe.
pub fn selects_target(spec: &MaintenanceSpec, probe: &Resource, target: &str) -> bool {
    (spec.targets.is_empty() || spec.targets.iter().any(|key| key == target))
        && concerns(spec, probe)
}

/// Whether a maintenance selects a probe or an SLO, or any target that exists.
pub fn selects_any_of(state: &State, spec: &MaintenanceSpec, object: &Resource) -> bool {
    let Some(Spec::Probe(probe)) = &object.spec else { return selects(spec, object) };
    let mut targets = crate::checks::targets(state, object, probe).iter();
    concerns(spec, object)
        && (spec.targets.is_empty() || targets.any(|t| spec.targets.contains(&t.key)))
}

fn concerns(spec: &MaintenanceSpec, object: &Resource) -> bool {
    let mut labels = spec.selector.iter().flat_map(|selector| &selector.match_labels);
    let has_name = |name: &String| name == EVERYTHING || *name == slos::slo_name(&object.name);
    (spec.names.is_empty() || spec.names.iter().any(has_name))
        && labels.all(|(label, value)| object.labels.get(label) == Some(value))
}

/// Whether a maintenance selects an SLO, either directly or through the SLO's probe.
pub(crate) fn selects_slo(
    spec: &MaintenanceSpec,
    slo: &Resource,
    probe: Option<&Resource>,
) -> bool {
    selects(spec, slo) || probe.is_some_and(|probe| selects(spec, probe))
}

pub(crate) fn find<'a>(
    state: &'a State,
    kind: &str,
    namespace: &str,
    name: &str,
) -> Option<&'a Resource> {
    state.resources.get(&resource_key(kind, namespace, name))
}

fn probe_of_slo<'a>(state: &'a State, slo: &Resource) -> Option<&'a Resource> {
    slos::spec_of(slo)?;
    let (_, spec) = slos::find(state, &slo.namespace, &slo.name)?;
    find(state, ResourceKind::Probe.name(), &slo.namespace, &spec.probe)
}

/// How many probes and SLOs a maintenance selects.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Selected {
    /// The number of selected probes.
    pub probes: usize,
    /// The number of selected SLOs, including the SLOs of selected probes.
    pub slos: usize,
}

/// Counts the probes and SLOs that a maintenance will select once `change` is applied.
pub fn selected(state: &State, change: &Change<'_>, maintenance: &Resource) -> Selected {
    let Some(spec) = spec_of(maintenance) else { return Selected::default() };
    let (after, namespace) = (After { state, change }, &maintenance.namespace);
    let of_kind = |kind: &str| after.with_prefix(&key::prefix(&[kind, namespace]));
    let selects_slo = |slo: &&Resource| match &slo.spec {
        Some(Spec::Slo(of)) => {
            selects_slo(spec, slo, after.get(ResourceKind::Probe.name(), namespace, &of.probe))
        }
        _ => false,
    };
    Selected {
        probes: of_kind(ResourceKind::Probe.name())
            .filter(|p| selects_any_of(state, spec, p))
            .count(),
        slos: of_kind(ResourceKind::Slo.name()).filter(selects_slo).count(),
    }
}

/// Returns an error message and a hint if a new maintenance would exceed the limit of its namespace
/// or of the cluster.
pub(crate) fn limit_problem(after: &After<'_>, new: &Resource) -> Option<(String, String)> {
    if find(after.state, KIND, &new.namespace, &new.name).is_some() {
        return None;
    }
    let of_namespace = after.with_prefix(&key::prefix(&[KIND, &new.namespace])).count();
    let of_cluster = after.with_prefix(&key::prefix(&[KIND])).count();
    let message = if of_namespace > NAMESPACE_MAINTENANCES_MAX {
        format!("namespace {:?} already has {NAMESPACE_MAINTENANCES_MAX}", new.namespace)
    } else if of_cluster > CLUSTER_MAINTENANCES_MAX {
        format!("the cluster already has {CLUSTER_MAINTENANCES_MAX}")
    } else {
        return None;
    };
    let hint = "delete maintenances that are over, or select several probes with one";
    Some((format!("{message} maintenances, which is the limit"), hint.to_owned()))
}

/// Returns the running windows of a namespace.
pub(crate) fn running<'a>(
    state: &'a State,
    namespace: &str,
) -> impl Iterator<Item = (&'a MaintenanceWindowRecord, &'a MaintenanceSpec)> {
    let keys = state.index.windows.running(namespace);
    let windows = keys.filter_map(|key| state.maintenance_windows.get(key));
    windows.filter_map(|window| Some((window, window.spec.as_ref()?)))
}

/// Returns the running windows of all namespaces.
pub fn all_running(state: &State) -> impl Iterator<Item = &MaintenanceWindowRecord> {
    state.index.windows.all_running().filter_map(|key| state.maintenance_windows.get(key))
}

/// Returns the maintenance windows that apply to `object` right now, sorted by maintenance name.
/// `object` is a probe or an SLO.
pub fn running_for<'a>(
    state: &'a State,
    object: &Resource,
) -> impl Iterator<Item = &'a MaintenanceWindowRecord> {
    let probe = probe_of_slo(state, object);
    running(state, &object.namespace)
        .filter(move |(_, spec)| selects_slo(spec, object, probe))
        .map(|(window, _)| window)
}

/// Returns the maintenance window that pauses `probe` right now. If several windows do, returns the
/// one that ends last.
pub fn pause_of<'a>(
    state: &'a State,
    namespace: &str,
    probe: &str,
) -> Option<&'a MaintenanceWindowRecord> {
    pause_of_target(state, namespace, probe, "")
}

/// Like [`pause_of`], also for a maintenance of this one target.
pub fn pause_of_check<'a>(
    state: &'a State,
    check: &CheckRecord,
) -> Option<&'a MaintenanceWindowRecord> {
    pause_of_target(state, &check.namespace, &check.probe, &check.target_key)
}

fn pause_of_target<'a>(
    state: &'a State,
    namespace: &str,
    probe: &str,
    target: &str,
) -> Option<&'a MaintenanceWindowRecord> {
    let mut pauses = running(state, namespace).filter(|(_, spec)| spec.pause_probing).peekable();
    pauses.peek()?;
    let probe = find(state, ResourceKind::Probe.name(), namespace, probe)?;
    let pauses =
        pauses.filter(|(_, spec)| selects_target(spec, probe, target)).map(|(window, _)| window);
    pauses.max_by_key(|window| window.end_us)
}

/// Returns the running window that holds back the notifications of an episode. Of several, returns
/// the one that ends last.
pub fn hold<'a>(state: &'a State, episode: &EpisodeRecord) -> Option<&'a MaintenanceWindowRecord> {
    let namespace = &episode.namespace;
    let mut holds =
        running(state, namespace).filter(|(_, spec)| spec.suppress_notifications).peekable();
    holds.peek()?;
    let object = match episode.source() {
        AlertSource::Slo(name) => slos::find(state, namespace, name)?.0,
        AlertSource::Targets(probe)
        | AlertSource::Drills(probe)
        | AlertSource::Probe { probe, .. } => {
            find(state, ResourceKind::Probe.name(), namespace, probe)?
        }
        AlertSource::Scenario(_) | AlertSource::Receiver(_) => return None,
        // Probers and members belong to no namespace, so no maintenance selects them.
        AlertSource::Prober(_) | AlertSource::Fleet | AlertSource::Member(_) => return None,
    };
    let probe = probe_of_slo(state, object);
    let holds = holds.filter(|(_, spec)| {
        selects_slo(spec, object, probe)
            || matches!(episode.source(), AlertSource::Probe { target, .. }
                if selects_target(spec, object, target))
    });
    holds.map(|(window, _)| window).max_by_key(|window| window.end_us)
}

/// The probes that `probe` depends on, and that a maintenance of `namespace` selects.
pub(crate) fn selected_by<'a>(
    state: &'a State,
    spec: &MaintenanceSpec,
    namespace: &str,
    probe: (&str, &str),
) -> Vec<&'a Resource> {
    let needed = dependencies::of_probe(state, probe.0, probe.1).into_iter();
    let needed = needed.filter(|(of, _)| *of == namespace);
    let kind = ResourceKind::Probe.name();
    let needed = needed.filter_map(|(of, name)| find(state, kind, of, name));
    needed.filter(|needed| selects(spec, needed)).collect()
}

/// Whether a selected dependency of a probe explains its bad `runs` at the time `now`.
pub(crate) fn explains(
    state: &State,
    spec: &MaintenanceSpec,
    (namespace, probe): (&str, &str),
    runs: &BadRuns,
    now: i64,
) -> bool {
    /// A new failure waits at most this long for the verdict of its dependency.
    const WAIT_MAX_US: i64 = 5 * MINUTE_US;
    let needed = selected_by(state, spec, namespace, (namespace, probe));
    let mut checks = needed.iter().flat_map(|p| records_of_probe(state, namespace, &p.name));
    checks.any(|check| {
        let rounds = u64::from(check.rule.map_or(1, |rule| rule.down_after)) + 1;
        let timeout_us = check.spec.as_ref().map_or(0, |spec| spec.timeout_us);
        let wait_us = WAIT_MAX_US.min((rounds * check.interval_us + timeout_us) as i64);
        // After the repair, the dependent gets the same time to reconnect.
        check.verdict() == Verdict::Down
            || now - runs.first_us < wait_us
            || runs.last_us <= check.verdict_since_us + wait_us
    })
}

/// Which windows a caller asks about.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Windows {
    /// Also those of a dependency that cover its dependents.
    All,
    /// Those that exclude their runs from error budgets.
    Excluding,
}

/// Returns the windows of a namespace that have begun, and end after `from_us`.
fn begun_after<'a>(
    state: &'a State,
    namespace: &str,
    from_us: i64,
    which: Windows,
) -> impl Iterator<Item = (&'a MaintenanceWindowRecord, &'a MaintenanceSpec)> {
    let keys = state.index.windows.begun_after(namespace, from_us);
    let windows = keys.filter_map(|key| state.maintenance_windows.get(key));
    let windows = windows.filter_map(|window| Some((window, window.spec.as_ref()?)));
    windows.filter(move |(_, spec)| which == Windows::All || spec.exclude_budget)
}

/// Returns the slots that maintenance excludes from the budget of an SLO.
pub(crate) fn excluded_slots(
    state: &State,
    slo: &Resource,
    span: &SlotSpan<'_>,
) -> Vec<Range<u64>> {
    slots_in(state, slo, span, Windows::Excluding)
}

/// Returns the slots in the windows of a probe or an SLO, in order and without overlaps. What
/// counts is when a slot was due, not when it was reported.
pub(crate) fn slots_in(
    state: &State,
    object: &Resource,
    span: &SlotSpan<'_>,
    which: Windows,
) -> Vec<Range<u64>> {
    let schedule = assign::schedule(span.assignment);
    let (first, end) = (span.first_n, span.first_n + span.count);
    let mut windows = begun_after(state, &object.namespace, schedule.due(first), which).peekable();
    if windows.peek().is_none() {
        return Vec::new();
    }
    let probe = probe_of_slo(state, object).unwrap_or(object);
    let of_window = |(window, spec): (&MaintenanceWindowRecord, &MaintenanceSpec)| {
        let from = schedule.first_at_or_after(window.start_us).max(first);
        let to = schedule.first_at_or_after(window.end_us).min(end);
        let target = CheckName::parse(&span.assignment.check)?.target;
        let namespace = probe.namespace.as_str();
        let is_selected = selects(spec, object)
            || selects_target(spec, probe, target)
            || which == Windows::All
                && spec.suppress_dependents
                && !selected_by(state, spec, namespace, (namespace, &probe.name)).is_empty();
        (from < to && is_selected).then_some(from..to)
    };
    merged(windows.filter_map(of_window).collect())
}

/// Returns the windows that end after `from_us`, and that exclude their time from an SLO's budget.
pub(crate) fn excluded_times(state: &State, slo: &Resource, from_us: i64) -> Vec<Range<i64>> {
    let windows = begun_after(state, &slo.namespace, from_us, Windows::Excluding);
    let windows = windows.filter(|(_, spec)| selects_slo(spec, slo, probe_of_slo(state, slo)));
    windows.map(|(window, _)| window.start_us..window.end_us).collect()
}

/// Returns the latest end of the windows that contain this time of a probe's check.
pub(crate) fn end_of_window(
    state: &State,
    probe: &Resource,
    check: &str,
    at_us: i64,
    which: Windows,
) -> Option<i64> {
    let target = CheckName::parse(check).map_or("", |name| name.target);
    let own = begun_after(state, &probe.namespace, at_us, which)
        .filter(|(window, spec)| window.start_us <= at_us && selects_target(spec, probe, target));
    own.map(|(window, _)| window.end_us).max()
}

/// Returns the latest end of the windows of a probe's dependencies that explain its failure.
/// `failure` is called only if such a window can exist.
pub(crate) fn end_of_dependency_window(
    state: &State,
    probe: &Resource,
    at_us: i64,
    failure: impl Fn() -> BadRuns,
) -> Option<i64> {
    let name = (probe.namespace.as_str(), probe.name.as_str());
    let own = begun_after(state, &probe.namespace, at_us, Windows::All).filter(|(window, spec)| {
        spec.suppress_dependents
            && window.start_us <= at_us
            && explains(state, spec, name, &failure(), at_us)
    });
    own.map(|(window, _)| window.end_us).max()
}

/// Joins ranges that overlap or touch.
pub(crate) fn merged(mut ranges: Vec<Range<u64>>) -> Vec<Range<u64>> {
    ranges.sort_unstable_by_key(|range| range.start);
    let mut merged: Vec<Range<u64>> = Vec::with_capacity(ranges.len());
    for range in ranges {
        match merged.last_mut() {
            Some(last) if range.start <= last.end => last.end = last.end.max(range.end),
            _ => merged.push(range),
        }
    }
    merged
}
