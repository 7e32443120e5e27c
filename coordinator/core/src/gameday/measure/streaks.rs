//! Records when the runs of each prober were good and bad. `down_time` measures outages with these
//! streaks, because a verdict changes some runs late, and not at all in a short outage.

use std::collections::BTreeSet;

use probity_proto::check::CheckName;
use probity_proto::reason::Class;
use probity_proto::units::SECOND_US;
use probity_proto::v1::expectation::Expect;
use probity_proto::v1::*;

use crate::checks;
use crate::checks::assign::{self, SlotSpan};
use crate::state::State;

/// Limits the size of a game day. One outage takes three streaks for each target and prober.
pub(in crate::gameday) const STREAKS_MAX: usize = 2_000;
/// A probe with many targets gets this many streaks for each of the first `TARGETS_MAX`.
const OF_TARGET_MAX: usize = 12;
const TARGETS_MAX: usize = 1_000;
/// A good run that takes this long counts as waiting.
const WAIT_US_MIN: u64 = 2 * SECOND_US;

/// The expectations whose probes get streaks.
pub(in crate::gameday) fn expected(
    plan: &GameDayPlan,
) -> impl Iterator<Item = &VerdictExpectation> {
    plan.expect.iter().filter_map(|expectation| match expectation.expect.as_ref()? {
        Expect::Verdict(e) if !e.explores => Some(e),
        Expect::Verdict(_)
        | Expect::Alert(_)
        | Expect::Budget(_)
        | Expect::Move(_)
        | Expect::Ready(_)
        | Expect::Promql(_) => None,
    })
}

pub(in crate::gameday) fn is_of(streak: &RunStreak, span: &SlotSpan<'_>) -> bool {
    streak.check == span.assignment.check && streak.prober == span.assignment.prober
}

/// The probes that get streaks: the expected ones, and those that tell roles.
pub(in crate::gameday) fn probes(plan: &GameDayPlan) -> BTreeSet<&str> {
    let roles =
        plan.steps.iter().filter(|step| !step.faults.is_empty()).flat_map(|step| &step.role);
    expected(plan).map(|e| e.probe.as_str()).chain(roles.map(|role| role.probe.as_str())).collect()
}

/// The runs of a span, if they are `step_us` apart. `None` if they were missed.
pub(in crate::gameday) fn of_span(span: &SlotSpan<'_>, step_us: u64) -> Option<RunStreak> {
    if span.reason.class() == Class::Missed {
        return None;
    }
    Some(RunStreak {
        check: span.assignment.check.clone(),
        prober: span.assignment.prober.clone(),
        from_us: span.first_us(),
        until_us: span.first_us().saturating_add_unsigned(span.count.saturating_mul(step_us)),
        is_bad: span.reason.class() == Class::Bad,
        is_rejected: span.reason == Reason::StatusMismatch,
        step_us,
        ..RunStreak::default()
    })
}

/// Moves a good run to the second of its answer. A request can hang through a whole failover and
/// then succeed, so only its answer shows that the target works.
pub(in crate::gameday) fn at_answer(run: RunStreak, took_us: u64) -> Vec<RunStreak> {
    if run.is_bad {
        return vec![run];
    }
    let late_us = took_us % SECOND_US;
    let wait_us = (took_us - late_us) as i64;
    let from_us = run.from_us + wait_us;
    let mut all =
        vec![RunStreak { from_us, until_us: run.until_us + wait_us, late_us, ..run.clone() }];
    if took_us >= WAIT_US_MIN {
        all.push(RunStreak { until_us: from_us, is_wait: true, ..run });
    }
    all
}

fn is_alike(one: &RunStreak, other: &RunStreak) -> bool {
    (one.is_bad, one.is_wait, one.step_us) == (other.is_bad, other.is_wait, other.step_us)
        && (&one.check, &one.prober) == (&other.check, &other.prober)
}

/// Whether an equal run of the prober stands for the time of this one.
pub(in crate::gameday) fn is_covered(day: &GameDayRecord, run: &RunStreak) -> bool {
    let mut all = day.evidence.iter().flat_map(|evidence| &evidence.streaks);
    all.any(|known| (known.from_us..known.until_us).contains(&run.from_us) && is_alike(known, run))
}

/// Adds runs to the game day `key`.
pub(in crate::gameday) fn add(state: &mut State, key: &str, probe: &str, new: RunStreak) {
    let Some(day) = state.game_days.get(key) else { return };
    let (Some(plan), Some(evidence)) = (&day.plan, &day.evidence) else { return };
    if new.until_us <= day.started_at_us || is_dropped(day, probe) {
        return;
    }
    let continues = |known: &RunStreak| {
        (known.from_us..=known.until_us).contains(&new.from_us)
            && is_alike(known, &new)
            && new.from_us.abs_diff(known.from_us).is_multiple_of(new.step_us)
    };
    let found = evidence.streaks.iter().rposition(continues);
    let is_full = found.is_none() && evidence.streaks.len() >= limit(state, plan, probe);
    let Some(evidence) = state.game_days.get_mut(key).and_then(|day| day.evidence.as_mut()) else {
        return;
    };
    match found.map(|index| &mut evidence.streaks[index]) {
        Some(known) => {
            known.until_us = known.until_us.max(new.until_us);
            known.late_us = known.late_us.max(new.late_us);
            known.is_rejected = new.is_rejected;
        }
        None if is_full => evidence.streaks_dropped.push(probe.to_owned()),
        None => evidence.streaks.push(new),
    }
}

fn limit(state: &State, plan: &GameDayPlan, probe: &str) -> usize {
    let targets = checks::records_of_probe(state, &plan.namespace, probe).take(TARGETS_MAX).count();
    STREAKS_MAX.max(targets * OF_TARGET_MAX)
}

/// Whether the game day had no room for the runs of a probe.
pub(in crate::gameday) fn is_dropped(day: &GameDayRecord, probe: &str) -> bool {
    day.evidence.iter().flat_map(|evidence| &evidence.streaks_dropped).any(|name| name == probe)
}

pub(in crate::gameday) fn forget_probe(evidence: &mut GameDayEvidence, probe: &str) {
    evidence.streaks.retain(|s| CheckName::parse(&s.check).is_none_or(|name| name.probe != probe));
}

/// Removes the runs of one prober, from the first slot of `span` on.
pub(in crate::gameday) fn forget_since(evidence: &mut GameDayEvidence, span: &SlotSpan<'_>) {
    let since_us = assign::schedule(span.assignment).due(span.first_n);
    for streak in evidence.streaks.iter_mut().filter(|streak| is_of(streak, span)) {
        streak.until_us = streak.until_us.min(since_us);
    }
    evidence.streaks.retain(|streak| streak.from_us < streak.until_us);
}
