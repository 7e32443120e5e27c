//! Trials: single runs outside the schedule, for a person who waits for their results.
//!
//! A trial uses the probers that placement would choose, so it meets the same network, address
//! policy and secrets as the planned runs. Only its audit record enters the state (rule R1).

use probity_proto::check::{CheckName, TRIAL_CAPABILITY};
use probity_proto::lower;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use super::choice;
use super::placement::{Fleet, explain_unplaceable};
use crate::bounds::TRIAL_RUNS_MAX;
use crate::checks;

use crate::state::grants::Grants;
use crate::state::{State, audit};

/// The runs of one trial.
#[derive(Debug, Default)]
pub struct Plan {
    /// At least one for each target that is not left out.
    pub runs: Vec<PlannedRun>,
    /// The number of targets beyond [`TRIAL_RUNS_MAX`].
    pub targets_left_out: usize,
}

/// One run of a trial.
#[derive(Debug)]
pub struct PlannedRun {
    /// The name of the check.
    pub check: String,
    /// What to run.
    pub spec: CheckSpec,
    /// The prober, or why there is none.
    pub prober: Result<String, String>,
}

/// Plans a trial of a probe, which need not be stored. Targets that are not up come first.
pub fn plan(state: &State, probe: &Resource, grants: Grants<'_>) -> Result<Plan, String> {
    let Some(Spec::Probe(spec)) = &probe.spec else { return Ok(Plan::default()) };
    if lower::push(spec.kind.as_ref()).is_some() {
        return Err("no prober runs a push check: start its job instead".to_owned());
    }
    let name_of = |target: &Target| {
        CheckName { namespace: &probe.namespace, probe: &probe.name, target: &target.key }
            .to_string()
    };
    let mut targets: Vec<&Target> = checks::targets(state, probe, spec).iter().collect();
    if targets.is_empty() {
        return Err(
            "the probe has no targets yet: discovery finds them once it is saved".to_owned()
        );
    }
    targets.sort_by_cached_key(|target| {
        state.checks.get(&name_of(target)).is_some_and(|check| check.verdict() == Verdict::Up)
    });
    let targets_left_out = targets.len().saturating_sub(TRIAL_RUNS_MAX);
    targets.truncate(TRIAL_RUNS_MAX);
    let mut runs = Vec::new();
    for target in &targets {
        let check = name_of(target);
        let mut lowered = lower::check_spec(spec, target)?;
        lowered.secret_rights =
            checks::secret_rights::of_check(state, grants, (probe, spec), &lowered);
        let run = |prober| PlannedRun { check: check.clone(), spec: lowered.clone(), prober };
        match probers(
            state,
            &check,
            &checks::placement_of(&probe.namespace, spec, &lowered, target)?,
        ) {
            Ok(all) => {
                runs.extend(all.into_iter().take(TRIAL_RUNS_MAX / targets.len()).map(Ok).map(run))
            }
            Err(why) => runs.push(run(Err(why))),
        }
    }
    Ok(Plan { runs, targets_left_out })
}

/// Returns the probers for a trial of a check, best match first, or why there is none.
pub fn probers(state: &State, check: &str, placement: &Placement) -> Result<Vec<String>, String> {
    let takes_trials = |prober: &ProberRecord| {
        prober.alive && prober.capabilities.iter().any(|c| c.name == TRIAL_CAPABILITY)
    };
    let mut able = Fleet::of(state).0;
    able.retain(|prober| state.probers.get(&prober.name).is_some_and(takes_trials));
    let stored = state.checks.get(check).cloned().unwrap_or_default();
    let check =
        CheckRecord { check: check.to_owned(), placement: Some(placement.clone()), ..stored };
    let chosen = choice::choose(&able, &check, &[]).probers;
    if chosen.is_empty() {
        let otherwise = "its probers are not connected, or need an upgrade";
        return Err(explain_unplaceable(state, placement).unwrap_or_else(|| otherwise.to_owned()));
    }
    Ok(chosen.into_iter().map(|prober| prober.name.clone()).collect())
}

pub(crate) fn record(state: &mut State, command: &Command, op: &RecordTrial) {
    let (action, subject) = match (op.probe.as_str(), op.is_stored) {
        ("", _) => ("look", "Target".to_owned()),
        (probe, true) => ("run", format!("Probe/{probe}")),
        (probe, false) => ("try", format!("Probe/{probe}")),
    };
    audit::record_in(state, command, &op.namespace, action, &subject, "", &op.targets.join(", "));
}
