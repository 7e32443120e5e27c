//! Estimates the status from the response of a coordinator of 0.6.0 or earlier, which sends none.
//! The estimate knows no alerts, so it is never `recovering`.

use std::collections::BTreeMap;

use crate::health::{Health, HealthReason, HealthState};
use crate::probes::{Check, FindingKind, Overview, Probe, Verdict};
use crate::slos::MaintenanceProbing;

impl Check {
    /// The status of the check.
    pub fn health(&self) -> Health {
        if let Some(health) = &self.health {
            return health.clone();
        }
        let mut health = of_verdict(&self.verdict);
        health.outage = self.outage.clone().map(Box::new);
        health.since = self.outage.as_ref().map(|outage| outage.started_at).or(self.since);
        if let Some(broken) = self.findings.iter().find(|f| f.what == FindingKind::PathBroken) {
            health = Health::of(HealthState::Degraded);
            health.reason = Some(HealthReason::BrokenPath);
            health.failing_probers.clone_from(&broken.probers);
        }
        health
    }
}

impl Probe {
    /// The status of the probe.
    pub fn health(&self) -> Health {
        if let Some(health) = &self.health {
            return health.clone();
        }
        let pauses = self.maintenance.iter().filter(|m| m.probing == MaintenanceProbing::Pause);
        if let Some(end) = pauses.map(|pause| pause.end).max() {
            return Health { until: Some(end), ..Health::of(HealthState::Paused) };
        }
        let mut health = of_verdict(&self.verdict);
        health.outage = self.outage.clone().map(Box::new);
        health.since = self.outage.as_ref().map(|outage| outage.started_at).or(self.since);
        let checks = Vec::from_iter(self.checks().iter().map(Check::health));
        if let Some(worse) = checks.iter().find(|check| check.state < health.state) {
            health = worse.clone();
        }
        if checks.len() > 1 && health.state != HealthState::Up {
            health.target_count = Some(checks.iter().filter(|c| c.state == health.state).count());
        }
        health
    }
}

impl Overview {
    /// How many probes have each status. `troubled` are the probes that this overview names.
    pub fn count_states<'a>(
        &self,
        troubled: impl Iterator<Item = &'a Probe>,
    ) -> BTreeMap<HealthState, usize> {
        if let Some(states) = &self.states {
            return states.iter().map(|(word, count)| (word.as_str().into(), *count)).collect();
        }
        let up = self.total.saturating_sub(self.troubled.len() + self.troubled_more);
        let mut counts = BTreeMap::from([(HealthState::Down, self.down), (HealthState::Up, up)]);
        let mut unnamed = self.total.saturating_sub(up + self.down);
        for state in troubled.map(|probe| probe.health().state) {
            if state != HealthState::Down && state != HealthState::Up {
                *counts.entry(state).or_default() += 1;
                unnamed = unnamed.saturating_sub(1);
            }
        }
        *counts.entry(HealthState::NoData).or_default() += unnamed;
        counts
    }
}

fn of_verdict(verdict: &Verdict) -> Health {
    Health::of(match verdict {
        Verdict::Up => HealthState::Up,
        Verdict::Down => HealthState::Down,
        Verdict::Unknown | Verdict::Other(_) => HealthState::NoData,
    })
}
