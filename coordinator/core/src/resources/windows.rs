//! The life cycle of maintenance windows: planned, running, over.
//!
//! When a window begins, it stores a copy of its maintenance's specification. An operator may then
//! edit the maintenance, so that different runs are excluded from the error budget. In that case
//! the window is split in two: the old settings apply before the edit, and the new settings after
//! it.
//!
//! So earlier counts never change. A run that is reported late still gets the settings that applied
//! when it was due.

use probity_proto::ResourceKind;
use probity_proto::calendar_time::CalendarTime;
use probity_proto::key;
use probity_proto::times::{DAY_US, HOUR_US, duration};
use probity_proto::v1::*;

use crate::bounds::PLANNED_MAX;
use crate::checks;
use crate::checks::assign::SPOOL_AGE_US;
use crate::fleet::{placement, rebalance};
use crate::maintenance::{KIND, find, selects_any_of, spec_of, with_present_names};
use crate::refusal::refused;
use crate::state::renaming::Renaming;
use crate::state::{Rule, State, audit, events, log_gap};
use crate::table::{Record, path_key};

/// How far ahead the leader aims to compute the windows of a recurring maintenance. The next
/// windows are then known even if the cluster has no leader for hours.
///
/// The leader also stops planning once a maintenance has more than `PLANNED_MAX / 2` future
/// windows. So a frequent maintenance may be planned less far ahead.
const PLANNED_AHEAD_US: i64 = 24 * HOUR_US;
/// How long to keep an ended window of a recurring maintenance. A disconnected prober reports
/// its runs late, and the window is needed for those runs too.
const LATE_US: i64 = SPOOL_AGE_US + 2 * HOUR_US;
/// How long a maintenance with a single window is kept after its end.
const SINGLE_KEPT_US: i64 = 7 * 24 * HOUR_US;
/// Maximum number of stored maintenance windows, including ended ones. Future windows can reach
/// only about a third of this number: the number of maintenances is limited, and each has at most
/// `PLANNED_MAX` future windows.
pub(crate) const WINDOWS_MAX: usize = 100_000;
/// Maximum number of windows that begin, end or are forgotten in one command.
const WINDOWS_PER_COMMAND: usize = 100;

pub(super) fn is_recurring(spec: &MaintenanceSpec) -> bool {
    !spec.cron.is_empty()
}

/// The part of a specification that decides when the windows are.
fn schedule(spec: &MaintenanceSpec) -> (&str, &str, u64, i64, i64) {
    (&spec.cron, &spec.time_zone, spec.duration_us, spec.start_us, spec.end_us)
}

/// The part of a specification that decides which runs are excluded from the budget.
fn exclusion(spec: &MaintenanceSpec) -> Option<(&Option<Selector>, &[String])> {
    spec.exclude_budget.then_some((&spec.selector, &spec.names))
}

/// The window of a maintenance that does not recur.
fn single_window(time: CalendarTime<'_>, spec: &MaintenanceSpec, created_at_us: i64) -> TimeWindow {
    let start_us = if spec.start_us == 0 { created_at_us } else { time.log_us(spec.start_us) };
    let end_us = match spec.end_us {
        0 => start_us.saturating_add_unsigned(spec.duration_us),
        end_us => time.log_us(end_us),
    };
    TimeWindow { start_us, end_us }
}

pub(super) fn put(state: &mut State, window: MaintenanceWindowRecord) {
    if let Some(old) = state.maintenance_windows.get(&window.key()) {
        state.index.windows.remove(old);
    }
    state.index.windows.add(&window);
    state.maintenance_windows.put(window);
    // Only ended windows can push the table over its limit. Once such a record is removed, bad runs
    // that are reported late for that window are no longer excluded from the budget.
    if state.maintenance_windows.len() > WINDOWS_MAX
        && let Some(oldest) = next_forgotten(state)
    {
        remove(state, &oldest);
    }
}

fn next_forgotten(state: &State) -> Option<MaintenanceWindowRecord> {
    let windows = state.index.windows.in_turn();
    let mut windows = windows.filter_map(|key| state.maintenance_windows.get(key));
    windows.find(|window| window.phase() == MaintenancePhase::Over).cloned()
}

fn remove(state: &mut State, window: &MaintenanceWindowRecord) {
    if let Some(old) = state.maintenance_windows.remove(&window.key()) {
        state.index.windows.remove(&old);
    }
}

/// All windows of a maintenance, in the order of their starts.
pub(super) fn of_maintenance(
    state: &State,
    namespace: &str,
    name: &str,
) -> Vec<MaintenanceWindowRecord> {
    state.maintenance_windows.prefix(&key::prefix(&[namespace, name])).cloned().collect()
}

pub(super) fn running_of(
    state: &State,
    namespace: &str,
    name: &str,
) -> Option<MaintenanceWindowRecord> {
    let mut windows = state.maintenance_windows.prefix(&key::prefix(&[namespace, name]));
    windows.find(|window| window.phase() == MaintenancePhase::Running).cloned()
}

fn note_event(state: &mut State, window: &MaintenanceWindowRecord, message: String) {
    let subject = format!("{KIND}/{}", window.maintenance);
    events::record(state, "maintenance", &window.namespace, &subject, message);
}

/// Applies the effects of a maintenance window that has just begun, changed or ended. If the
/// maintenance pauses probing, the affected checks stop or restart. If the maintenance suppresses
/// notifications, the holds in its namespace are marked to be checked again.
fn take_effect(state: &mut State, namespace: &str, specs: &[&MaintenanceSpec]) {
    if specs.iter().any(|spec| spec.suppress_notifications) {
        state.current.recheck_namespace(namespace);
    }
    let pauses = |probe: &&Resource| {
        specs.iter().any(|s| s.pause_probing && selects_any_of(state, s, probe))
    };
    if !specs.iter().any(|spec| spec.pause_probing) {
        return;
    }
    let probes = state.resources.prefix(&key::prefix(&[ResourceKind::Probe.name(), namespace]));
    let names: Vec<String> = probes.filter(pauses).map(|probe| probe.name.clone()).collect();
    let fleet = placement::Fleet::of(state);
    for name in names {
        for check in checks::of_probe(state, namespace, &name) {
            rebalance::place_or_defer(state, &fleet, &check);
        }
    }
}

/// Begins a window. It gets its own copy of the maintenance's specification, with present names.
fn begin(state: &mut State, window: MaintenanceWindowRecord) {
    let maintenance = find(state, KIND, &window.namespace, &window.maintenance);
    let Some(spec) = maintenance.and_then(spec_of) else {
        remove(state, &window);
        return;
    };
    let spec = with_present_names(state, &window.namespace, spec);
    let length = duration(window.end_us.saturating_sub(window.start_us).max(0) as u64);
    let reason = if spec.reason.is_empty() { "" } else { ": " };
    note_event(state, &window, format!("begins, for {length}{reason}{}", spec.reason));
    let namespace = window.namespace.clone();
    put(
        state,
        MaintenanceWindowRecord {
            phase: MaintenancePhase::Running as i32,
            spec: Some(spec.clone()),
            ..window
        },
    );
    take_effect(state, &namespace, &[&spec]);
}

/// Ends a running maintenance window. How long the window's record stays depends on the
/// maintenance:
///
/// - A one-off maintenance keeps the record for a week.
/// - A recurring maintenance keeps the record for `LATE_US`, for the runs that are reported late.
fn end(state: &mut State, window: MaintenanceWindowRecord, end_us: i64) {
    let spec = window.spec.clone().unwrap_or_default();
    let namespace = window.namespace.clone();
    note_event(state, &window, "ends".to_owned());
    super::past_windows::remember(state, &window, end_us);
    let doubted_us =
        log_gap::doubted(state).map_or(0, |gap| (gap.until_us - end_us).saturating_add(DAY_US));
    let awaits_runs = spec.exclude_budget || state.follows(Rule::PlannedFailures);
    let kept_us = match (is_recurring(&spec), awaits_runs) {
        (false, _) => Some(SINGLE_KEPT_US.max(doubted_us)),
        (true, true) => Some(LATE_US),
        (true, false) => None,
    };
    match kept_us {
        Some(kept_us) => put(state, over(window, end_us, kept_us)),
        None => remove(state, &window),
    }
    take_effect(state, &namespace, &[&spec]);
}

fn over(window: MaintenanceWindowRecord, end_us: i64, kept_us: i64) -> MaintenanceWindowRecord {
    let forget_at_us = end_us.saturating_add(kept_us);
    let phase = MaintenancePhase::Over as i32;
    MaintenanceWindowRecord { phase, end_us, forget_at_us, ..window }
}

/// Deletes the record of an ended window. If this was the last window of a one-off maintenance,
/// also deletes the maintenance, so that old maintenances do not pile up.
fn forget(state: &mut State, window: &MaintenanceWindowRecord) {
    remove(state, window);
    let (namespace, name) = (&window.namespace, &window.maintenance);
    let Some(spec) = find(state, KIND, namespace, name).and_then(spec_of) else { return };
    if is_recurring(spec) || !of_maintenance(state, namespace, name).is_empty() {
        return;
    }
    if state.remove_resource(&path_key([KIND, namespace, name])).is_some() {
        state.meta_mut().resource_revision += 1;
        note_event(state, window, "is removed, a week after its end".to_owned());
    }
}

/// Moves each maintenance window to its next phase once the time has come. A future window begins,
/// a running window ends, and the record of an old window is deleted.
pub(crate) fn advance(state: &mut State) {
    for _ in 0..WINDOWS_PER_COMMAND {
        let next = state.index.windows.next_turn().filter(|(at, _)| *at <= state.now());
        let Some(window) = next.and_then(|(_, key)| state.maintenance_windows.get(key)).cloned()
        else {
            return;
        };
        match window.phase() {
            MaintenancePhase::Planned => begin(state, window),
            MaintenancePhase::Running => {
                let end_us = window.end_us;
                end(state, window, end_us);
            }
            MaintenancePhase::Over => forget(state, &window),
        }
    }
}

/// Whether any maintenance window is due for a change by `time_us`. A window changes three times:
/// it begins, it ends, and its record is deleted.
pub(crate) fn is_due(state: &State, time_us: i64) -> bool {
    next_deadline(state).is_some_and(|at| at <= time_us)
}

/// The next time at which a window begins, ends or is forgotten.
pub(crate) fn next_deadline(state: &State) -> Option<i64> {
    state.index.windows.next_turn().map(|(at, _)| *at)
}

/// Updates the windows of a maintenance that was created or changed.
pub(crate) fn on_put(state: &mut State, old: Option<&Resource>, new: &Resource) {
    let Some(spec) = spec_of(new) else { return };
    let (namespace, name) = (&new.namespace, &new.name);
    if let Some(window) = running_of(state, namespace, name) {
        let present = with_present_names(state, namespace, spec);
        change_running(state, window, &present);
    }
    if old.and_then(spec_of).is_some_and(|old| schedule(old) == schedule(spec)) {
        return;
    }
    if is_recurring(spec) {
        // The leader plans the new windows in a moment. Until then, a running one goes on.
        remove_planned(state, namespace, name);
        return;
    }
    let created_at_us =
        find(state, KIND, namespace, name).map_or(state.now(), |stored| stored.created_at_us);
    let window = single_window(state.calendar(), spec, created_at_us);
    plan(state, namespace, name, vec![window], true);
}

/// Moves the windows to their dates, after the clocks have stepped. `before` was valid until now.
pub(crate) fn on_dates_moved(state: &mut State, before: CalendarTime<'_>) {
    for resource in state.resources.prefix(&key::prefix(&[KIND])).cloned().collect::<Vec<_>>() {
        let Some(spec) = spec_of(&resource) else { continue };
        let Resource { namespace, name, created_at_us, .. } = &resource;
        if is_recurring(spec) {
            remove_planned(state, namespace, name);
            continue;
        }
        let old = single_window(before, spec, *created_at_us);
        let mut new = single_window(state.calendar(), spec, *created_at_us);
        if spec.end_us == 0 {
            // A corrected step forward does not count towards the duration.
            let time = state.calendar();
            let start_us = time.date_us(new.start_us);
            new.end_us = time.log_us(start_us.saturating_add_unsigned(spec.duration_us));
        }
        let last = of_maintenance(state, namespace, name).pop();
        let was_ended_early = last.is_some_and(|window| {
            window.phase() == MaintenancePhase::Over && window.end_us < old.end_us
        });
        if new != old && !was_ended_early {
            plan(state, namespace, name, vec![new], true);
        }
    }
}

/// Applies an edited specification to a window that is already running. If the edit changes which
/// runs are excluded from the error budget, the window is split in two. Earlier runs then keep the
/// old settings.
fn change_running(state: &mut State, window: MaintenanceWindowRecord, spec: &MaintenanceSpec) {
    let now = state.now();
    let old = window.spec.clone().unwrap_or_default();
    if old == *spec {
        return;
    }
    let mut next = MaintenanceWindowRecord { spec: Some(spec.clone()), ..window.clone() };
    if exclusion(&old) != exclusion(spec) && window.start_us < now {
        next.start_us = now;
        match old.exclude_budget {
            true => put(state, over(window, now, LATE_US)),
            false => remove(state, &window),
        }
    }
    let namespace = next.namespace.clone();
    put(state, next);
    take_effect(state, &namespace, &[&old, spec]);
}

/// Lets the windows that have begun cover a probe or an SLO under its new name too. The maintenance
/// stays as it was applied, so applying it again changes nothing.
pub(super) fn follow_rename(state: &mut State, renaming: Renaming<'_>) {
    if renaming.leaves_namespace() {
        return;
    }
    let Renaming { from, to } = renaming;
    let has_old_name = |spec: &MaintenanceSpec| spec.names.contains(&from.name);
    let all = state.maintenance_windows.prefix(&key::prefix(&[&from.namespace]));
    let own = all.filter(|window| window.spec.as_ref().is_some_and(has_old_name));
    for mut window in Vec::from_iter(own.cloned()) {
        let applied = find(state, KIND, &window.namespace, &window.maintenance).and_then(spec_of);
        let Some(spec) = &mut window.spec else { continue };
        if !applied.is_some_and(has_old_name) {
            spec.names.retain(|name| *name != from.name);
        }
        if !spec.names.contains(&to.name) {
            spec.names.push(to.name.clone());
        }
        put(state, window);
    }
}

fn remove_planned(state: &mut State, namespace: &str, name: &str) {
    for window in of_maintenance(state, namespace, name) {
        if window.phase() == MaintenancePhase::Planned {
            remove(state, &window);
        }
    }
}

/// Replaces the future windows of a maintenance with those in `windows`.
///
/// If `new_schedule` is true, the change also takes effect right now:
///
/// - If a new window covers the current time, the maintenance runs until that window ends. A window
///   that is already running keeps its start time.
/// - Otherwise, any running window ends now.
fn plan(
    state: &mut State,
    namespace: &str,
    name: &str,
    windows: Vec<TimeWindow>,
    new_schedule: bool,
) {
    let now = state.now();
    remove_planned(state, namespace, name);
    let window = |TimeWindow { start_us, end_us }| MaintenanceWindowRecord {
        namespace: namespace.to_owned(),
        maintenance: name.to_owned(),
        start_us,
        end_us,
        ..MaintenanceWindowRecord::default()
    };
    let mut present = None;
    for planned in windows {
        if planned.start_us > now {
            put(state, window(planned));
        } else if planned.end_us > now {
            present = Some(TimeWindow { start_us: now, ..planned });
        }
    }
    if !new_schedule {
        return;
    }
    match (running_of(state, namespace, name), present) {
        (Some(running), Some(present)) => {
            put(state, MaintenanceWindowRecord { end_us: present.end_us, ..running });
        }
        (Some(running), None) => end(state, running, now),
        (None, Some(present)) => begin(state, window(present)),
        (None, None) => {
            // The single window was over before the maintenance was created. Store an empty ended
            // window instead, so that the maintenance is removed when that window is forgotten.
            let spec = find(state, KIND, namespace, name).and_then(spec_of);
            let is_over = spec.is_some_and(|spec| !is_recurring(spec))
                && of_maintenance(state, namespace, name).is_empty();
            if is_over {
                let empty = window(TimeWindow { start_us: now, end_us: now });
                put(state, over(empty, now, SINGLE_KEPT_US));
            }
        }
    }
}

/// Stores the future windows that the leader has computed for recurring maintenances. If a
/// maintenance was edited in the meantime, its plan is outdated and is ignored. The leader then
/// computes a new plan.
pub(crate) fn plan_all(state: &mut State, plans: &[MaintenancePlan]) {
    for new in plans {
        let maintenance = find(state, KIND, &new.namespace, &new.name);
        let is_current = maintenance.is_some_and(|resource| {
            resource.generation == new.generation && spec_of(resource).is_some_and(is_recurring)
        });
        if is_current {
            let time = state.calendar();
            let in_log_time = |window: &TimeWindow| TimeWindow {
                start_us: time.log_us(window.start_us),
                end_us: time.log_us(window.end_us),
            };
            let windows = new.windows.iter().map(in_log_time).collect();
            plan(state, &new.namespace, &new.name, windows, new.new_schedule);
        }
    }
}

/// Ends the running window of a deleted maintenance, and removes its planned ones. Runs that were
/// excluded from the budget stay excluded.
pub(crate) fn on_deleted(state: &mut State, old: &Resource) {
    if spec_of(old).is_none() {
        return;
    }
    let now = state.now();
    for window in of_maintenance(state, &old.namespace, &old.name) {
        match window.phase() {
            MaintenancePhase::Planned => remove(state, &window),
            MaintenancePhase::Running => end(state, window, now),
            MaintenancePhase::Over => {}
        }
    }
}

/// Ends the single window of a maintenance, whether it is running or planned.
pub(super) fn cancel(state: &mut State, namespace: &str, name: &str) {
    plan(state, namespace, name, Vec::new(), true);
}

/// Ends the running window of a maintenance because a person asks for it.
pub(crate) fn end_now(
    state: &mut State,
    command: &Command,
    op: &EndMaintenance,
) -> Result<(), Refused> {
    let (namespace, name) = (&op.namespace, &op.name);
    if find(state, KIND, namespace, name).is_none() {
        let message = format!("maintenance {name:?} does not exist in namespace {namespace:?}");
        return Err(refused(RefusalCode::NotFound, message));
    }
    let Some(window) = running_of(state, namespace, name) else {
        let message = format!(
            "maintenance {name:?} is not running: `probity delete maintenance {name} -n \
             {namespace}` cancels its next windows"
        );
        return Err(refused(RefusalCode::Invalid, message));
    };
    audit::record_in(state, command, namespace, "end", &format!("{KIND}/{name}"), "", "");
    let now = state.now();
    end(state, window, now);
    Ok(())
}

/// A recurring maintenance that needs more future windows. The leader computes them from the cron
/// schedule, because the replicated core knows neither cron nor time zones.
#[derive(Debug, Clone)]
pub struct Unplanned {
    /// The maintenance.
    pub maintenance: ResourceKey,
    /// The generation of the maintenance, which grows each time its specification changes. The
    /// leader sends this number back with the windows that it has computed. If the number is
    /// outdated by then, the windows are ignored.
    pub generation: u64,
    /// The specification of the maintenance.
    pub spec: MaintenanceSpec,
    /// Whether the maintenance has no future windows stored, as happens when its schedule is new.
    /// If true, the leader also plans a window that should already be running.
    pub new_schedule: bool,
}

/// Returns up to `max` recurring maintenances that are running out of future windows. The leader
/// must compute more windows for them.
pub fn unplanned(state: &State, max: usize) -> Vec<Unplanned> {
    let ahead = state.now().saturating_add(PLANNED_AHEAD_US);
    let needs_plan = |resource: &Resource| {
        let spec = spec_of(resource).filter(|spec| is_recurring(spec))?;
        let of_maintenance = key::prefix(&[&resource.namespace, &resource.name]);
        let windows = state.maintenance_windows.prefix(&of_maintenance);
        let planned = windows.filter(|window| window.phase() == MaintenancePhase::Planned);
        let (count, last) = planned.fold((0, 0), |(count, _), window| (count + 1, window.start_us));
        let is_enough = count > PLANNED_MAX / 2 || count > 1 && last > ahead;
        (!is_enough).then(|| Unplanned {
            maintenance: crate::state::resource_change::resource_key_of(resource),
            generation: resource.generation,
            spec: spec.clone(),
            new_schedule: count == 0,
        })
    };
    state.resources.prefix(&key::prefix(&[KIND])).filter_map(needs_plan).take(max).collect()
}
