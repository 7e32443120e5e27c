//! Doubts a step whose faults have met only the probers' own traffic. Such a step can show that a
//! probe notices a failure. It cannot show that a service survives one.

use probity_proto::v1::*;

use super::judge;
use crate::gameday::clocks;
use crate::gameday::faults::{self, senders};
use crate::gameday::measure::step_runs;
use crate::state::State;

/// Describes the first such step in which no expected failure began.
pub(in crate::gameday) fn doubt(state: &State, day: &GameDayRecord) -> Option<String> {
    let plan = day.plan.as_ref()?;
    let failing = plan.expect.iter().filter(|expectation| judge::expects_outage(expectation));
    let probes: Vec<&str> =
        failing.clone().filter_map(|e| judge::probe_of(state, plan, e)).collect();
    let judged = Vec::from_iter(plan.expect.iter().filter_map(|e| judge::probe_of(state, plan, e)));
    clocks::rounds(plan).find_map(|round| {
        let mut runs =
            probes.iter().flat_map(|probe| step_runs::of_probe(day, probe, round.clone()));
        // An expected alert without a probe has a line of its own, which says whether it fired.
        let expects_other = failing.clone().any(|e| {
            judge::probe_of(state, plan, e).is_none()
                && clocks::select(plan, &round, &e.step).is_some()
        });
        if expects_other || runs.any(|runs| runs.bad + runs.slow > 0) {
            return None;
        }
        plan.steps[round].iter().find_map(|step| {
            let all = clocks::faults_of(state, std::slice::from_ref(step));
            senders::doubt(state, plan, &judged, all.filter(|f| !faults::is_idle(state, step, f)))
        })
    })
}
