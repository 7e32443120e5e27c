//! The status of a probe, which is that of its worst check. A check that only lacks a role, such as
//! primary, is left out, and so is a link that has never worked.

use probity_api::{Health, HealthReason, HealthState};
use probity_core::{State, alerting, checks, maintenance};
use probity_proto::v1::{CheckRecord, Resource};

use super::state::{Assessor, find_cover};
use crate::read::convert::time;

/// How many targets a status names.
const TARGETS_MAX: usize = 10;

/// The status of a probe, without its details.
#[derive(Debug, Default)]
pub struct Ranked {
    pub(crate) state: HealthState,
    /// The namespace and the name.
    pub(crate) key: (String, String),
    pub(crate) worst_check: String,
    pub(crate) targets: usize,
    /// How many targets are down, even in a maintenance window.
    pub(crate) targets_down: usize,
    /// When the first of these got its verdict.
    pub(crate) down_since_us: Option<i64>,
}

/// Finds the status of a probe for the overview, which does so for every probe.
pub(crate) fn rank(assessor: &mut Assessor, state: &State, probe: &Resource) -> Ranked {
    let mut ranked = Ranked {
        state: without_checks(state, probe).state,
        key: (probe.namespace.clone(), probe.name.clone()),
        ..Ranked::default()
    };
    for check in checks::records_of_probe(state, &probe.namespace, &probe.name) {
        ranked.targets += 1;
        if checks::links::has_never_worked(check) {
            continue;
        }
        let mut own = assessor.observe(state, check);
        if own == HealthState::Down {
            if alerting::is_standby(state, check) {
                continue;
            }
            let first_us = ranked.down_since_us.unwrap_or(i64::MAX);
            ranked.down_since_us = Some(first_us.min(check.verdict_since_us));
            ranked.targets_down += 1;
        }
        if find_cover(state, check, &own).is_some() {
            own = HealthState::Maintenance;
        }
        if ranked.worst_check.is_empty() || own < ranked.state {
            ranked.state = own;
            ranked.worst_check.clone_from(&check.check);
        }
    }
    ranked
}

fn without_checks(state: &State, probe: &Resource) -> Health {
    match maintenance::pause_of(state, &probe.namespace, &probe.name) {
        Some(pause) => Health { until: time(pause.end_us), ..Health::of(HealthState::Paused) },
        None => Health { reason: Some(HealthReason::NoTargets), ..Health::of(HealthState::NoData) },
    }
}

/// Combines the status of a probe's checks, one by one.
pub(crate) struct ProbeHealth {
    worst: Health,
    has_checks: bool,
}

impl ProbeHealth {
    pub(crate) fn begin(state: &State, probe: &Resource) -> ProbeHealth {
        ProbeHealth { worst: without_checks(state, probe), has_checks: false }
    }

    pub(crate) fn add(&mut self, check: &CheckRecord, own: &Health) {
        if own.reason == Some(HealthReason::Standby) {
            return;
        }
        if own.reason == Some(HealthReason::NeverWorked) {
            if !self.has_checks {
                self.worst.reason = Some(HealthReason::NeverWorked);
            }
            return;
        }
        let worst = &mut self.worst;
        let mut uncounted = std::mem::take(&mut worst.uncounted_zones);
        extend(&mut uncounted, &own.uncounted_zones);
        if !self.has_checks || own.state < worst.state {
            *worst = own.clone();
        } else if own.state == worst.state {
            merge(worst, own);
        }
        worst.uncounted_zones = uncounted;
        self.has_checks = true;
        if own.state == worst.state && own.state != HealthState::Up && !check.target_key.is_empty()
        {
            *worst.target_count.get_or_insert(0) += 1;
            if worst.targets.len() < TARGETS_MAX {
                worst.targets.push(check.target_key.clone());
            }
        }
    }

    pub(crate) fn finish(self) -> Health {
        self.worst
    }
}

/// Adds a check with the same state. A problem dates from its first check, and a good state from
/// its last.
fn merge(all: &mut Health, own: &Health) {
    let takes_over = if matches!(own.state, HealthState::Up | HealthState::Recovering) {
        own.since > all.since
    } else {
        own.since.is_some_and(|since| all.since.is_none_or(|first| since < first))
    };
    if takes_over {
        all.since = own.since;
        all.underlying.clone_from(&own.underlying);
        all.reason.clone_from(&own.reason);
        all.outage.clone_from(&own.outage);
    }
    all.last_failure_at = all.last_failure_at.max(own.last_failure_at);
    all.until = all.until.max(own.until);
    extend(&mut all.failing_zones, &own.failing_zones);
    extend(&mut all.working_zones, &own.working_zones);
    extend(&mut all.unknown_zones, &own.unknown_zones);
    extend(&mut all.failing_probers, &own.failing_probers);
    all.failing_probers.truncate(TARGETS_MAX);
    all.unknown_zones.retain(|zone| !all.failing_zones.contains(zone));
    all.working_zones
        .retain(|zone| !all.failing_zones.contains(zone) && !all.unknown_zones.contains(zone));
}

/// Adds names to a sorted list.
pub(super) fn extend(all: &mut Vec<String>, more: &[String]) {
    all.extend_from_slice(more);
    all.sort_unstable();
    all.dedup();
}
