//! The status of a service on the public page, which is that of its worst probe.
//!
//! The public page has stricter rules than a probe. Down needs all targets in all zones, a single
//! bad run does not degrade a service, and any maintenance window explains a problem that began in
//! it.

use probity_api::{Health, HealthReason, HealthState};
use probity_core::alerting::dependents;
use probity_core::alerting::failure::HasFailure;
use probity_core::checks::zones::view::Condition;
use probity_core::{State, checks, history};
use probity_proto::v1::{CheckRecord, Verdict};

use super::details::describe;
use super::probe::extend;
use super::state::{Assessor, has_failing_zone, has_packet_alert, kept_verdict, windows};
use crate::read::convert::time;

/// The zones are read for this many failing targets of each probe, which keeps the read short.
const TARGETS_IN_DETAIL: usize = 100;

/// The status of a service with these probes, each with its namespace. A `target` that is not empty
/// selects one check of each. The result names failing zones only if other zones work. The
/// same holds for its unknown zones, which fell silent while they failed.
pub fn of_service<'a>(
    state: &State,
    probes: impl Iterator<Item = (&'a str, &'a str)>,
    target: &str,
) -> Health {
    let mut assessor = Assessor::default();
    let mut failing_zones = Vec::new();
    let mut unknown_zones = Vec::new();
    let mut states = Vec::new();
    for (namespace, probe) in probes {
        let mut parts = Parts::default();
        let selected = || {
            let all = checks::records_of_probe(state, namespace, probe);
            all.filter(move |check| target.is_empty() || check.target_key == target)
        };
        for check in selected() {
            parts.add(&mut assessor, state, check);
        }
        let own = parts.state();
        let began_earlier = || {
            own <= HealthState::Degraded
                && selected().any(|check| history::has_unplanned_failure(state, check))
        };
        let is_planned = !matches!(own, HealthState::Up | HealthState::Recovering)
            && (windows(state, namespace, probe, target).next().is_some()
                || dependents::is_covered(state, namespace, probe))
            && !began_earlier();
        states.push(if is_planned { HealthState::Maintenance } else { own });
        extend(&mut unknown_zones, &parts.lost_zones);
        extend(&mut failing_zones, &parts.zones);
    }
    let worst = states.into_iter().min().unwrap_or(HealthState::NoData);
    unknown_zones.retain(|zone| worst != HealthState::NoData && !failing_zones.contains(zone));
    Health { failing_zones, unknown_zones, ..Health::of(worst) }
}

/// The checks of one probe, as its users notice them.
#[derive(Default)]
struct Parts {
    up: usize,
    recovering: usize,
    degraded: usize,
    down: usize,
    described: usize,
    zones: Vec<String>,
    lost_zones: Vec<String>,
}

impl Parts {
    fn add(&mut self, assessor: &mut Assessor, state: &State, check: &CheckRecord) {
        match assessor.observe(state, check) {
            HealthState::Up => self.up += 1,
            HealthState::Recovering => self.recovering += 1,
            HealthState::Down => {
                let health = self.describe(assessor, state, check);
                if health.working_zones.is_empty() && !has_silent_good_zone(state, check, &health) {
                    self.down += 1;
                } else {
                    self.add_degraded(&health.failing_zones);
                }
            }
            HealthState::Degraded => {
                let health = self.describe(assessor, state, check);
                if health.reason == Some(HealthReason::BrokenPath) || has_failing_zone(state, check)
                {
                    self.add_degraded(&health.failing_zones);
                } else if is_paging(assessor, state, check) || has_packet_alert(state, check) {
                    self.add_degraded(&[]);
                } else if kept_verdict(state, check) == Verdict::Up {
                    self.up += 1;
                }
            }
            HealthState::NoData => self.add_without_data(state, check),
            HealthState::Maintenance
            | HealthState::Pending
            | HealthState::Paused
            | HealthState::Other(_) => {}
        }
    }

    fn describe(&mut self, assessor: &mut Assessor, state: &State, check: &CheckRecord) -> Health {
        self.described += 1;
        if self.described > TARGETS_IN_DETAIL {
            return Health::default();
        }
        describe(assessor, state, check)
    }

    /// A zone that fell silent while it failed must not hide that the other zones work.
    fn add_without_data(&mut self, state: &State, check: &CheckRecord) {
        let lost = history::zones_lost_while_failing(state, check);
        if !lost.is_empty() && has_working_zone(state, check) {
            self.up += 1;
            let names = Vec::from_iter(lost.iter().map(|zone| zone.zone.to_owned()));
            extend(&mut self.lost_zones, &names);
        }
    }

    fn add_degraded(&mut self, zones: &[String]) {
        self.degraded += 1;
        extend(&mut self.zones, zones);
    }

    fn state(&self) -> HealthState {
        let working = self.up + self.recovering;
        if self.down > 0 && working + self.degraded == 0 {
            HealthState::Down
        } else if self.down + self.degraded > 0 {
            HealthState::Degraded
        } else if self.recovering > 0 {
            HealthState::Recovering
        } else if self.up > 0 {
            HealthState::Up
        } else {
            HealthState::NoData
        }
    }
}

fn has_working_zone(state: &State, check: &CheckRecord) -> bool {
    history::current_zones(state, check).iter().any(|zone| {
        zone.counts
            && zone.condition == Condition::Up
            && zone.newest.is_some_and(|run| history::is_recent(state, check, run.last_at_us))
    })
}

/// Whether a zone without results still worked after the outage had begun. The list of outages then
/// says "degraded" too.
fn has_silent_good_zone(state: &State, check: &CheckRecord, health: &Health) -> bool {
    let good_us = |zone: &String| history::last_run_if_good_us(state, &check.check, zone);
    health.unknown_zones.iter().filter_map(good_us).any(|at_us| time(at_us) > health.since)
}

/// Whether an urgent alert fires for runs of the check that still fail, or are still slow.
fn is_paging(assessor: &mut Assessor, state: &State, check: &CheckRecord) -> bool {
    let alerts = assessor.alerts(state, check);
    alerts.iter().any(|alert| alert.state == HealthState::Degraded && alert.episode.is_urgent())
}
