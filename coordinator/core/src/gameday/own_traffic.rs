//! Doubts a step whose faults have met only the probers' own traffic. Such a step can show that a
//! probe notices a failure. It cannot show that a service survives one.

use probity_proto::v1::*;

use super::{clocks, faults, judge, step_runs};
use crate::state::State;

/// Describes the first such step in which no expected failure began.
pub(super) fn doubt(state: &State, day: &GameDayRecord) -> Option<String> {
    let plan = day.plan.as_ref()?;
    let failing = plan.expect.iter().filter(|expectation| judge::expects_outage(expectation));
    let probes: Vec<&str> = failing.filter_map(|e| judge::probe_of(state, plan, e)).collect();
    clocks::rounds(plan).find_map(|round| {
        let mut runs =
            probes.iter().flat_map(|probe| step_runs::of_probe(day, probe, round.clone()));
        if runs.any(|runs| runs.bad + runs.slow > 0) {
            return None;
        }
        let step = plan.steps[round.clone()].chunks(1).find(|step| {
            let mut faults = clocks::faults_of(state, step).peekable();
            faults.peek().is_some() && faults.all(|fault| fault.met_only_prober)
        })?;
        let fault = clocks::faults_of(state, step).next()?;
        Some(format!(
            "{} on {} met only the prober's own traffic, so it did not test the service",
            faults::kind_of(fault),
            fault.prober
        ))
    })
}
