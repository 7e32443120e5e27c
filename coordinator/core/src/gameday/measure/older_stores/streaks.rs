//! Records the planned runs by their slots.

use probity_proto::reason::Class;
use probity_proto::v1::*;

use crate::checks::assign::{self, SlotSpan};
use crate::gameday::measure::streaks::{STREAKS_MAX, expected, is_of};

/// The probes without a time limit get only this part of the streaks.
const UNJUDGED_MAX: usize = 400;

pub(in crate::gameday) fn add(day: &mut GameDayRecord, probe: &str, span: &SlotSpan<'_>) {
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
            ..RunStreak::default()
        });
    }
}
