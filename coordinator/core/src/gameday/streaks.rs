//! Records when the runs of each prober were good and bad. `down_time` measures outages with these
//! streaks, because a verdict changes some runs late, and not at all in a short outage.

use probity_proto::reason::Class;
use probity_proto::v1::expectation::Expect;
use probity_proto::v1::*;

use crate::checks::assign::{self, SlotSpan};

/// Limits the size of a game day. One outage takes three streaks for each target and prober.
pub(super) const STREAKS_MAX: usize = 2_000;
/// The probes without `outageAtMost` get only this part, because no result depends on them.
const UNJUDGED_MAX: usize = 400;

/// The expectations whose probes get streaks.
pub(super) fn expected(plan: &GameDayPlan) -> impl Iterator<Item = &VerdictExpectation> {
    plan.expect.iter().filter_map(|expectation| match expectation.expect.as_ref()? {
        Expect::Verdict(e) if !e.explores => Some(e),
        Expect::Verdict(_) | Expect::Alert(_) | Expect::Budget(_) => None,
    })
}

fn is_of(streak: &RunStreak, span: &SlotSpan<'_>) -> bool {
    streak.check == span.assignment.check && streak.prober == span.assignment.prober
}

pub(super) fn add(day: &mut GameDayRecord, probe: &str, span: &SlotSpan<'_>) {
    let (Some(plan), Some(evidence)) = (&day.plan, &mut day.evidence) else { return };
    let limit = match expected(plan).filter(|e| e.probe == probe).map(|e| e.outage_max_us).max() {
        None => return,
        Some(0) => UNJUDGED_MAX,
        Some(_) => STREAKS_MAX,
    };
    let schedule = assign::schedule(span.assignment);
    let from_us = schedule.due(span.first_n);
    let until_us = schedule.due(span.first_n + span.count);
    if span.reason.class() == Class::Missed
        || until_us <= day.started_at_us
        || evidence.streaks_dropped.iter().any(|name| name == probe)
    {
        return;
    }
    let is_bad = span.reason.class() == Class::Bad;
    if let Some(last) = evidence.streaks.iter_mut().rfind(|streak| is_of(streak, span))
        && last.is_bad == is_bad
        && last.until_us == from_us
    {
        last.until_us = until_us;
    } else if evidence.streaks.len() >= limit {
        evidence.streaks_dropped.push(probe.to_owned());
    } else {
        let AssignmentRecord { check, prober, .. } = span.assignment;
        evidence.streaks.push(RunStreak {
            check: check.clone(),
            prober: prober.clone(),
            from_us,
            until_us,
            is_bad,
        });
    }
}

/// Removes the runs of one prober, from the first slot of `span` on.
pub(super) fn forget_since(evidence: &mut GameDayEvidence, span: &SlotSpan<'_>) {
    let since_us = assign::schedule(span.assignment).due(span.first_n);
    for streak in evidence.streaks.iter_mut().filter(|streak| is_of(streak, span)) {
        streak.until_us = streak.until_us.min(since_us);
    }
    evidence.streaks.retain(|streak| streak.from_us < streak.until_us);
}
