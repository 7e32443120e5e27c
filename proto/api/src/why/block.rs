//! Collects the steps of the explanation from a probe and its alerts.

use jiff::Timestamp;
use probity_proto::reason::Class;

use super::alert::{AlertStep, find_condition};
use crate::alerts::AlertState;
use crate::objects::Object;
use crate::probes::{Check, Evaluation, Probe, Verdict};
use crate::runs::Run;
use crate::slos::MaintenanceProbing;

/// Why a user was paged, or why not.
#[derive(Debug, Clone, Default)]
pub struct Why {
    /// The current state of the check. Absent for a past outage, and for an alert without a probe.
    pub check: Option<CheckStep>,
    /// The alerts, the most relevant one first.
    pub alerts: Vec<AlertStep>,
}

/// The steps from the runs of one check to its verdict.
#[derive(Debug, Clone, Default)]
pub struct CheckStep {
    /// The name of the probe, followed by `/KEY` if it has `targets`.
    pub name: String,
    /// The verdict.
    pub verdict: Verdict,
    /// When the outage began, or else the verdict.
    pub since: Option<Timestamp>,
    /// The end of the probe's pause.
    pub paused_until: Option<Timestamp>,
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
            let mut active = why.alerts.iter().filter(|a| a.state != AlertState::Resolved);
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
        let own_command = format!("`probity describe probe {name} ");
        for words in why.alerts.iter_mut().filter_map(|alert| alert.explanation.as_mut()) {
            words.next_step.take_if(|step| step.starts_with(&own_command));
        }
        why.with_probe(probe, target)
    }

    /// Adds the current state of the check with the key `target`, or else of the probe's worst
    /// check. The series need a probe that was read with `runs=true`.
    pub fn with_probe(mut self, probe: &Object<Probe>, target: Option<&str>) -> Why {
        for alert in self.alerts.iter_mut().filter(|alert| alert.state != AlertState::Resolved) {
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
        self.check = Some(explain_check(probe, target));
        self
    }
}

fn explain_check(probe: &Object<Probe>, target: Option<&str>) -> CheckStep {
    let status = &probe.status;
    let pauses = status.maintenance.iter().filter(|m| m.probing == MaintenanceProbing::Pause);
    let paused_until = pauses.map(|pause| pause.end).max();
    let is_meant = |check: &&Check| target.is_none() || check.target_key() == target;
    let Some(check) = status.checks().iter().filter(is_meant).min_by_key(|c| rank(c)) else {
        let name = probe.metadata.name.clone();
        let unplaced = Some("the target does not exist".to_owned());
        return CheckStep { name, paused_until, unplaced, ..CheckStep::default() };
    };
    let others = status.checks().iter().filter(|other| other.check != check.check);
    CheckStep {
        name: check.check.split_once('/').map_or("", |(_, name)| name).to_owned(),
        verdict: check.verdict.clone(),
        since: check.outage.as_ref().map(|outage| outage.started_at).or(check.since),
        paused_until,
        unplaced: check.nobody.clone(),
        failure: find_failure(check).cloned(),
        evaluation: check.evaluation.clone(),
        others_down: others.filter(|other| other.verdict == Verdict::Down).count(),
    }
}

/// The worst check has the lowest rank.
fn rank(check: &Check) -> u8 {
    match check.verdict {
        Verdict::Down => 0,
        Verdict::Up if find_failure(check).is_some() => 1,
        Verdict::Unknown | Verdict::Other(_) => 2,
        Verdict::Up => 3,
    }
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
