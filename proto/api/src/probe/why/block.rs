//! Collects the steps of the explanation from a probe and its alerts.

use probity_proto::reason::Class;

use super::alert::{AlertStep, find_condition};
use crate::alerting::AlertState;
use crate::health::runs::Run;
use crate::health::status::{Health, HealthState};
use crate::probe::probes::{Check, Evaluation, Probe, Verdict};
use crate::read::objects::Object;

/// Why a user was paged, or why not.
#[derive(Debug, Clone, Default)]
pub struct Why {
    /// The current state of the check. Absent for a past outage, and for an alert without a probe.
    pub check: Option<CheckStep>,
    /// The alerts, the most relevant one first.
    pub alerts: Vec<AlertStep>,
}

/// The steps from the runs of one check to its status.
#[derive(Debug, Clone, Default)]
pub struct CheckStep {
    /// The name of the probe, followed by `/KEY` if it has `targets`.
    pub name: String,
    /// The key of the target, if the probe has `targets`.
    pub target: Option<String>,
    /// The status.
    pub health: Health,
    /// Why the check has no prober.
    pub unplaced: Option<String>,
    /// The latest failed or missed run of the probers that have not recovered.
    pub failure: Option<Run>,
    /// The evaluator's numbers and series.
    pub evaluation: Option<Evaluation>,
    /// How many other targets of the probe are down.
    pub others_down: usize,
}

impl Why {
    /// Explains alerts without the current state of a probe.
    pub fn of_alerts(alerts: Vec<AlertStep>) -> Why {
        Why { check: None, alerts }
    }

    /// Explains a probe with its `alerts`, and with those of its rules that have none.
    pub fn of_probe(probe: &Object<Probe>, target: Option<&str>, alerts: Vec<AlertStep>) -> Why {
        let mut why = Why::of_alerts(alerts);
        let name = &probe.metadata.name;
        for rule in probe.status.alerts.iter().flatten() {
            let mut active = why.alerts.iter().filter(|alert| is_open(alert, probe));
            if !active.any(|alert| alert.is_of(name, &rule.rule)) {
                why.alerts.push(AlertStep {
                    name: format!("probe:{name}/{}", rule.rule),
                    state: AlertState::Inactive,
                    ..AlertStep::default()
                });
            }
        }
        why.alerts.sort_by_key(|alert| match alert.state {
            AlertState::Firing => 0,
            AlertState::Pending | AlertState::CoolingDown | AlertState::Other(_) => 1,
            AlertState::Resolved => 2,
            AlertState::Inactive => 3,
        });
        // The user is already reading the output of this command.
        for words in why.alerts.iter_mut().filter_map(|alert| alert.explanation.as_mut()) {
            if words.next_step_probe.as_deref() == Some(name.as_str()) {
                words.next_step = None;
            }
        }
        why.with_probe(probe, target)
    }

    /// Adds the current state of the check with the key `target`, or else of the probe's worst
    /// check. The series need a probe that was read with `runs=true`.
    pub fn with_probe(mut self, probe: &Object<Probe>, target: Option<&str>) -> Why {
        for alert in self.alerts.iter_mut().filter(|alert| is_open(alert, probe)) {
            let mut rules = probe.status.alerts.iter().flatten();
            let Some(rule) = rules.find(|r| alert.is_of(&probe.metadata.name, &r.rule)) else {
                continue;
            };
            alert.condition = probe.spec.as_ref().and_then(|spec| find_condition(spec, &rule.rule));
            if alert.holds.is_empty() {
                alert.holds.clone_from(&rule.held_by);
            }
            alert.reach = Some(rule.clone());
        }
        let check = explain_check(probe, target, &self.alerts);
        self.alerts.sort_by_key(|alert| !check.concerns(alert));
        self.check = Some(check);
        self
    }
}

/// While a probe is recovering, the page of its resolved alert is still open.
fn is_open(alert: &AlertStep, probe: &Object<Probe>) -> bool {
    alert.state != AlertState::Resolved || probe.status.health.state == HealthState::Recovering
}

impl CheckStep {
    /// Whether an alert is about this check, and not about another target.
    pub(super) fn concerns(&self, alert: &AlertStep) -> bool {
        alert.target().is_none_or(|key| Some(key) == self.target.as_deref())
    }
}

fn explain_check(probe: &Object<Probe>, target: Option<&str>, alerts: &[AlertStep]) -> CheckStep {
    let status = &probe.status;
    let whole = status.health.clone();
    let is_meant = |check: &&Check| target.is_none() || check.target_key() == target;
    let meant = status.checks().iter().filter(is_meant);
    let Some(check) = meant.min_by_key(|check| rank(check, &whole, alerts)) else {
        let name = probe.metadata.name.clone();
        let unplaced = Some("the target does not exist".to_owned());
        let is_paused = whole.state == HealthState::Paused;
        let health = if is_paused { whole } else { Health::of(HealthState::NoData) };
        return CheckStep { name, health, unplaced, ..CheckStep::default() };
    };
    let others = status.checks().iter().filter(|other| other.check != check.check);
    CheckStep {
        name: check.check.split_once('/').map_or("", |(_, name)| name).to_owned(),
        target: check.target_key().map(str::to_owned),
        health: if whole.state == HealthState::Paused { whole } else { check.health.clone() },
        unplaced: check.nobody.clone(),
        failure: find_failure(check).cloned(),
        evaluation: check.evaluation.clone(),
        others_down: others.filter(|other| other.health.state == HealthState::Down).count(),
    }
}

/// The check that explains a probe has the lowest rank. It has the probe's status, and if possible
/// a firing alert, so that one bad run of another target does not hide that alert. A probe
/// recovers with the target that failed last.
fn rank(check: &Check, whole: &Health, alerts: &[AlertStep]) -> impl Ord + use<> {
    let state = check.health.state.clone();
    let mut firing = alerts.iter().filter(|alert| alert.state == AlertState::Firing);
    let fires =
        firing.any(|alert| alert.target().is_some() && alert.target() == check.target_key());
    let is_fine = matches!(state, HealthState::Up | HealthState::Paused);
    let is_down = state == HealthState::Down && whole.state == HealthState::Down;
    (
        !is_down,
        !fires || is_fine,
        state != whole.state,
        state,
        !fires,
        std::cmp::Reverse(check.health.last_failure_at),
        find_failure(check).is_none(),
    )
}

fn find_failure(check: &Check) -> Option<&Run> {
    let failing = check.probers.iter().filter(|voter| {
        voter.voice == Verdict::Down
            || voter.last_reason.as_ref().is_some_and(|reason| reason.class() != Class::Good)
    });
    let runs = failing.flat_map(|voter| &voter.details);
    runs.filter(|run| run.reason.class() != Class::Good)
        .max_by_key(|run| (run.reason.class() == Class::Bad, run.at))
}
