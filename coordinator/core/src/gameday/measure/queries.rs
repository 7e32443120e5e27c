//! Records what the leader reads during each step for `readyWithin` and for `promql` in `expect`.
//!
//! The leader asks once a second. A step keeps only the results that decide it: the latest one, the
//! latest that missed the expectation, and the first gap. With `every`, pods need not return
//! between two repetitions, so all of them share the record of the first.

use std::ops::Range;

use probity_proto::times::{SECOND_US, measured};
use probity_proto::v1::expectation::Expect;
use probity_proto::v1::*;

use crate::gameday::clocks;
use crate::gameday::readings::external::{self, FRESH_US, QUERY_SHOWN_BYTES, QueryResult};
use crate::shortening::shortened;
use crate::state::State;

/// A query can cross its limit and return unseen, so two of its results may be only this far apart.
const PROMQL_GAP_US: i64 = 3 * SECOND_US;

/// The target group or the query of an expectation.
pub(in crate::gameday) fn subject(expectation: &Expectation) -> String {
    match &expectation.expect {
        Some(Expect::Ready(e)) => e.target.clone(),
        Some(Expect::Promql(e)) => shortened(&e.query, QUERY_SHOWN_BYTES),
        Some(Expect::Alert(_) | Expect::Verdict(_) | Expect::Budget(_) | Expect::Move(_))
        | None => String::new(),
    }
}

/// Says that the query of an expectation has no result.
pub(in crate::gameday) fn no_data(expectation: &Expectation, why: &str) -> String {
    let subject = subject(expectation);
    match expectation.expect {
        Some(Expect::Ready(_)) => format!("the ready pods of {subject} are unknown ({why})"),
        Some(_) | None => format!("{subject} has no data ({why})"),
    }
}

/// The first entry of the round that has the record for `entry`.
fn recorded_step(plan: &GameDayPlan, expectation: &Expectation, entry: usize) -> u32 {
    let is_shared = matches!(expectation.expect, Some(Expect::Ready(_)));
    let earlier = clocks::rounds(plan).map(|round| round.start).take_while(|first| *first <= entry);
    let own = earlier.filter(|first| !is_shared || plan.steps[*first].every_us == 0);
    own.last().unwrap_or(0) as u32
}

/// The results for an expectation in the step with this entry of the plan.
pub(in crate::gameday) fn of_step<'a>(
    day: &'a GameDayRecord,
    plan: &GameDayPlan,
    expectation: &Expectation,
    entry: usize,
) -> Option<&'a QueryResults> {
    let index = plan.expect.iter().position(|known| known == expectation)? as u32;
    let step = recorded_step(plan, expectation, entry);
    day.evidence.as_ref()?.queries.iter().find(|own| (own.expectation, own.step) == (index, step))
}

/// Says why a round could prove nothing about an expectation, or returns `None`.
pub(in crate::gameday) fn obstacle(
    state: &State,
    plan: &GameDayPlan,
    round: &Range<usize>,
    expectation: &Expectation,
) -> Option<String> {
    let is_paced = plan.steps.get(round.start)?.every_us > 0;
    match external::query_result(state, plan, expectation)? {
        QueryResult::Missing(why) => Some(no_data(expectation, why)),
        QueryResult::ReadyPods(_, 0) => Some(format!("{} has no ready pod", subject(expectation))),
        QueryResult::Promql(_, found) if !found.holds && !is_paced => {
            Some(format!("{} is {} already", subject(expectation), found.value))
        }
        QueryResult::ReadyPods(..) | QueryResult::Promql(..) => None,
    }
}

/// Adds the latest results to the latest round, and counts the ready pods before the next one.
pub(in crate::gameday) fn record(state: &State, day: &mut GameDayRecord, plan: &GameDayPlan) {
    let Some(evidence) = day.evidence.as_mut().filter(|_| !day.abort_asked) else { return };
    for (index, expectation) in (0..).zip(&plan.expect) {
        let Some(result) = external::query_result(state, plan, expectation) else { continue };
        let ordered_us =
            |round: &Range<usize>| clocks::ordered_at_us(state, &plan.steps[round.clone()]);
        let is_meant =
            |round: &Range<usize>| clocks::select(plan, round, &expectation.step).is_some();
        let latest = clocks::rounds(plan).filter_map(|r| Some((ordered_us(&r)?, r))).last();
        if let Some((since_us, round)) = latest.filter(|(_, round)| is_meant(round)) {
            let step = recorded_step(plan, expectation, round.start);
            add(entry(evidence, index, step), &result, since_us);
        }
        let next = clocks::round_at(plan, day.step as usize);
        if let QueryResult::ReadyPods(_, count) = result
            && is_meant(&next)
            && ordered_us(&next).is_none()
            && recorded_step(plan, expectation, next.start) == day.step
        {
            entry(evidence, index, day.step).ready_before = count;
        }
    }
}

fn entry(evidence: &mut GameDayEvidence, expectation: u32, step: u32) -> &mut QueryResults {
    let all = &mut evidence.queries;
    let found = all.iter().position(|own| (own.expectation, own.step) == (expectation, step));
    let index = found.unwrap_or(all.len());
    if found.is_none() {
        all.push(QueryResults { expectation, step, ..QueryResults::default() });
    }
    &mut all[index]
}

/// Adds a result to those of a round that was ordered at `since_us`.
fn add(known: &mut QueryResults, result: &QueryResult<'_>, since_us: i64) {
    let previous_us = known.read_at_us.max(since_us);
    let (at_us, is_met, value) = match *result {
        QueryResult::ReadyPods(at_us, count) => {
            (at_us, count >= known.ready_before, format!("{count} of {}", known.ready_before))
        }
        QueryResult::Promql(at_us, found) => (at_us, found.holds, found.value.clone()),
        QueryResult::Missing(why) => return note_gap(known, previous_us, why),
    };
    if at_us <= previous_us {
        return;
    }
    let gap_us = at_us - previous_us;
    if gap_us > if matches!(result, QueryResult::Promql(..)) { PROMQL_GAP_US } else { FRESH_US } {
        note_gap(known, previous_us, &format!("no result for {}", measured(gap_us as f64 / 1e6)));
        known.met_since_us = 0;
    }
    known.read_at_us = at_us;
    if !is_met {
        known.missed_at_us = at_us;
        known.missed_value = value;
        known.met_since_us = 0;
    } else if known.met_since_us == 0 {
        known.met_since_us = at_us;
    }
}

fn note_gap(known: &mut QueryResults, since_us: i64, why: &str) {
    if known.gap_at_us == 0 {
        known.gap_at_us = since_us;
        known.gap_reason = shortened(why, QUERY_SHOWN_BYTES);
    }
}
