//! Measures how much of the coming year recurring maintenance windows mute.
//!
//! Overlapping windows count once. Checks with the same schedules share the result, and nothing is
//! computed for a check whose schedules stay the same.

use std::collections::BTreeMap;
use std::ops::Range;

use probity_proto::units::DAY_US;
use probity_proto::v1::{MaintenanceSpec, Resource, TimeWindow};

use super::outlook::{Gap, Way};
use crate::maintenance;

/// Whole weeks, so that the weekday of a window does not change its total.
const YEAR_US: u64 = 364 * DAY_US;
/// A total may grow by one part in this many, because daylight saving time shifts windows.
const TOLERANCE_PARTS: u64 = 100;

/// Returns the windows of a recurring maintenance that overlap a period.
pub(super) type WindowsIn = fn(&MaintenanceSpec, Range<i64>) -> Vec<TimeWindow>;

/// When a maintenance recurs.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Schedule {
    name: String,
    cron: String,
    time_zone: String,
    duration_us: u64,
}

/// The schedules of the recurring maintenance windows of a namespace that `mutes` accepts.
pub(super) fn schedules<'a>(
    all: impl Iterator<Item = &'a Resource>,
    namespace: &str,
    mutes: impl Fn(&MaintenanceSpec) -> bool,
) -> Vec<Schedule> {
    let schedule = |resource: &Resource| {
        let spec = maintenance::spec_of(resource)?;
        if resource.namespace != namespace || spec.cron.is_empty() || !mutes(spec) {
            return None;
        }
        Some(Schedule {
            name: resource.name.clone(),
            cron: spec.cron.clone(),
            time_zone: spec.time_zone.clone(),
            duration_us: spec.duration_us,
        })
    };
    all.filter_map(schedule).collect()
}

/// The windows of the coming year.
pub(super) struct Calendar {
    windows_in: WindowsIn,
    from_us: i64,
    windows: BTreeMap<Schedule, Vec<TimeWindow>>,
    totals_us: BTreeMap<Vec<Schedule>, u64>,
}

impl Calendar {
    pub(super) fn new(windows_in: WindowsIn, from_us: i64) -> Calendar {
        Calendar { windows_in, from_us, windows: BTreeMap::new(), totals_us: BTreeMap::new() }
    }

    /// The failure mode that is lost if `new` mutes more time than `old`.
    pub(super) fn lost(&mut self, old: &[Schedule], new: &[Schedule]) -> Option<(Way, Gap)> {
        let cause = new.iter().find(|schedule| !old.contains(schedule))?;
        let old_us = self.total_us(old);
        let new_us = self.total_us(new);
        if new_us <= old_us + old_us / TOLERANCE_PARTS {
            return None;
        }
        Some((Way::Muted((new_us * 100).div_ceil(YEAR_US)), Gap::Muted(cause.name.clone())))
    }

    fn total_us(&mut self, schedules: &[Schedule]) -> u64 {
        if let Some(known_us) = self.totals_us.get(schedules) {
            return *known_us;
        }
        let year = self.from_us..self.from_us + YEAR_US as i64;
        let offset_us = |at_us: i64| at_us.clamp(year.start, year.end).abs_diff(year.start);
        let mut ranges = Vec::new();
        for schedule in schedules {
            let windows = self.windows.entry(schedule.clone()).or_insert_with(|| {
                let Schedule { cron, time_zone, duration_us, .. } = schedule.clone();
                let spec = MaintenanceSpec { cron, time_zone, duration_us, ..Default::default() };
                (self.windows_in)(&spec, year.clone())
            });
            ranges.extend(windows.iter().map(|one| offset_us(one.start_us)..offset_us(one.end_us)));
        }
        let total_us = maintenance::merged(ranges).iter().map(|one| one.end - one.start).sum();
        self.totals_us.insert(schedules.to_vec(), total_us);
        total_us
    }
}
