//! Tells the reader of a plan how often its probes will run, and which limits these runs are
//! unlikely to prove.

use probity_proto::units::{SECOND_US, format_duration};
use probity_proto::v1::expectation::Expect;
use probity_proto::v1::*;
use probity_proto::{footprint, percent};

use crate::checks::{self, assign};
use crate::gameday::measure::step_runs::SHARE_RUNS_MIN;
use crate::gameday::measure::{extra_runs, tracks};
use crate::state::State;

/// A length is uncertain by two runs, so a limit needs twice as many to leave room for a success.
const LIMIT_RUNS_MIN: u64 = 4;
/// The rule of three: N runs miss an error rate of 3/N with a probability of 5%.
const MISSED_PPM: u64 = 3_000_000;

/// The load of the extra runs.
pub(in crate::gameday) fn notes(state: &State, plan: &GameDayPlan) -> Vec<String> {
    let note = |(probe, pace_us): (String, u64)| {
        let runs = extra_runs::assignments(state, &plan.namespace, &probe).len() as u64;
        let (pace, rate) = (format_duration(pace_us), (runs * 60 * SECOND_US).div_ceil(pace_us));
        format!("extra runs: {probe} runs every {pace} until the end, {rate} runs a minute in all")
    };
    extra_runs::paces(state, plan).into_iter().map(note).collect()
}

/// The time between the runs of a probe's slowest prober during the game day.
pub(in crate::gameday) fn step_us(state: &State, plan: &GameDayPlan, probe: &str) -> Option<u64> {
    let check = checks::records_of_probe(state, &plan.namespace, probe).next()?;
    let mut open = assign::of_check(state, &check.check).filter(|a| a.until_us == 0);
    match extra_runs::paces(state, plan).get(probe) {
        Some(pace_us) if open.all(|a| extra_runs::is_able(state, a)) => Some(*pace_us),
        Some(_) | None => Some(check.interval_us),
    }
}

/// The number of runs that a probe makes in each [`step_us`].
fn runs_per_step(state: &State, plan: &GameDayPlan, probe: &str) -> u64 {
    assign::of_probe(state, &plan.namespace, probe).filter(|a| a.until_us == 0).count() as u64
}

/// How long a fault must last for `maxErrors` to have enough runs of a probe. Each prober gets one
/// spare run, because a run at either end of the fault may not count.
pub fn hold_for_max_errors_us(state: &State, plan: &GameDayPlan, probe: &str) -> Option<u64> {
    let steps = SHARE_RUNS_MIN.div_ceil(runs_per_step(state, plan, probe).max(1)) + 1;
    Some(steps * step_us(state, plan, probe)?)
}

/// Says why an expectation about these entries will probably be unknown. Their faults are undone
/// after `lasts_us`, or never if that is 0.
pub(in crate::gameday) fn warning(
    state: &State,
    plan: &GameDayPlan,
    expectation: &Expectation,
    steps: &[PlannedStep],
    lasts_us: u64,
) -> Option<String> {
    let e = match expectation.expect.as_ref()? {
        Expect::Verdict(e) if !e.explores => e,
        Expect::Move(e) => {
            let role =
                steps.iter().flat_map(|step| &step.role).find(|role| role.group == e.target)?;
            return of_limit(&role.probe, step_us(state, plan, &role.probe)?, e.within_us);
        }
        Expect::Verdict(_)
        | Expect::Alert(_)
        | Expect::Budget(_)
        | Expect::Ready(_)
        | Expect::Promql(_) => return None,
    };
    let probe = &e.probe;
    let step_us = step_us(state, plan, probe)?.max(1);
    footprint::failover(expectation)?;
    let limit_us = e.outage_max_us.max(e.within_us);
    let recovery_us = tracks::recovery_us(step_us);
    let coarse = of_limit(probe, step_us, limit_us);
    if coarse.is_none() && (limit_us..limit_us / 2 + recovery_us).contains(&lasts_us) {
        let [recovery, needed] = [recovery_us, limit_us + recovery_us].map(format_duration);
        return Some(format!(
            "{probe} must be good for {recovery} before the undo: write for: {needed}"
        ));
    }
    coarse
}

/// Warns if these entries get too few runs for `maxErrors`, or if the runs can miss a higher rate.
pub(in crate::gameday) fn max_errors_warning(
    state: &State,
    plan: &GameDayPlan,
    expectation: &Expectation,
    steps: &[PlannedStep],
) -> Option<String> {
    let Some(Expect::Verdict(e)) = &expectation.expect else { return None };
    let max_ppm = u64::from(e.errors_max_ppm?);
    let probe = &e.probe;
    let step_us = step_us(state, plan, probe)?.max(1);
    let per_step = runs_per_step(state, plan, probe);
    let runs = steps.iter().map(|step| step.hold_us).min()? * per_step / step_us;
    if runs < SHARE_RUNS_MIN {
        return Some(format!(
            "maxErrors needs {SHARE_RUNS_MIN} runs, and {probe} gets about {runs}"
        ));
    }
    let missed_ppm = MISSED_PPM.div_ceil(runs);
    if missed_ppm <= max_ppm {
        return None;
    }
    let [missed, limit] = [missed_ppm.next_multiple_of(1_000), max_ppm].map(percent::exact);
    let warning = format!(
        "maxErrors is {limit}, but about {runs} runs of {probe} can miss an error rate of {missed}"
    );
    if max_ppm == 0 {
        return Some(warning);
    }
    let needed_us = MISSED_PPM.div_ceil(max_ppm * per_step).saturating_mul(step_us);
    Some(format!("{warning}: the limit needs a fault of {}", format_duration(needed_us)))
}

fn of_limit(probe: &str, step_us: u64, limit_us: u64) -> Option<String> {
    if limit_us >= LIMIT_RUNS_MIN * step_us {
        return None;
    }
    let [step, limit] = [step_us, limit_us].map(format_duration);
    Some(format!(
        "{probe} runs only every {step}, so a limit of {limit} will probably be unknown: shorten \
         its interval, or allow it extra runs"
    ))
}
