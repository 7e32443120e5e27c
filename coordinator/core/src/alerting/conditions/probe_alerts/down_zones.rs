//! Evaluates `downFor` for a failure in too few zones, which is a ticket.
//!
//! An outage everywhere reaches the zones one after the other, and so does its end. So the ticket
//! fires only if another zone is seen to work meanwhile. With three zones and `downFor: 1m`:
//!
//! | Time | What happens | Alerts |
//! |---|---|---|
//! | 10:00 | `sin` fails | |
//! | 10:01 | its third bad run; `fra` and `nyc` work | the ticket fires |
//! | 10:20 | `fra` fails too | |
//! | 10:21 | its third bad run | the page replaces the ticket |
//! | 10:30 | `fra` has recovered | the page resolves, and a new ticket fires |

use probity_proto::v1::*;

use super::evidence::{CONFIRM_US, Evidence};
use super::pending;
use super::returning::{self, Awaited};
use crate::checks::prober_state;
use crate::checks::zones::evaluation::{CountedZone, Evaluation, Pattern};
use crate::slo::ledger::NEVER;
use crate::state::State;

const ABSENT: Evidence = Evidence::Absent { until_us: NEVER };

/// `known` is the ticket, if that is pending or firing.
pub(super) fn evaluate(
    state: &State,
    check: &str,
    for_us: u64,
    known: Option<&AlertRecord>,
) -> Evidence {
    let Some(record) = state.checks.get(check) else { return Evidence::Unknown };
    let evaluation = Evaluation::of(state, check);
    if known.is_some_and(|alert| alert.state() == AlertState::Firing) {
        let goes_on = record.verdict() != Verdict::Up
            || failing(&evaluation).next().is_some()
            || returning::in_some_zone(state, &evaluation, check, for_us, Awaited::Counts)
                .is_some();
        return if goes_on { Evidence::Unknown } else { ABSENT };
    }
    if record.verdict() != Verdict::Up || !evaluation.has_zones() {
        return ABSENT;
    }
    let now = state.now();
    let is_after_recovery = |a: &AssignmentRecord| {
        evaluation.voter(a).is_some_and(|v| {
            prober_state::of(v).is_failing() && v.last_bad_at_us > record.verdict_since_us
        })
    };
    let present = failing(&evaluation).filter(|counted| counted.agrees(is_after_recovery));
    let Some(counted) = present.min_by_key(|counted| counted.zone.failing_since_us) else {
        return match returning::in_some_zone(state, &evaluation, check, for_us, Awaited::Waits) {
            Some(runs) => Evidence::Holds { since_us: runs.first_us, fires_at_us: now },
            None => of_silent_zones(state, &evaluation, record),
        };
    };
    let since_us = counted.zone.failing_since_us;
    let due_us = since_us.saturating_add_unsigned(for_us);
    if evaluation.agrees(Pattern::Down, |a| evaluation.newest_failures(a, 0) > 0)
        || evaluation.working_after(since_us).next().is_none()
    {
        // The good runs of the other zones cause no evaluation.
        return Evidence::Absent { until_us: now + CONFIRM_US };
    }
    let pending_us = known.map_or(now, |alert| alert.since_us);
    let waits = due_us <= now
        && !counted.agrees(|a| pending::confirms(state, a, for_us, due_us, pending_us));
    Evidence::Holds { since_us, fires_at_us: if waits { now + CONFIRM_US } else { due_us } }
}

/// A zone that fell silent during a wider outage has not seen its end.
fn of_silent_zones(state: &State, evaluation: &Evaluation<'_>, check: &CheckRecord) -> Evidence {
    let mut silent = failing(evaluation).filter(|counted| counted.has_left_vote());
    match silent.find(|counted| counted.zone.failing_since_us < check.verdict_since_us) {
        Some(counted) if counted.is_heard => {
            Evidence::Absent { until_us: state.now() + CONFIRM_US }
        }
        Some(counted) => {
            Evidence::Holds { since_us: counted.zone.failing_since_us, fires_at_us: state.now() }
        }
        None => ABSENT,
    }
}

fn failing<'p, 'a>(evaluation: &'p Evaluation<'a>) -> impl Iterator<Item = &'p CountedZone<'a>> {
    evaluation
        .counted_zones
        .iter()
        .filter(|counted| counted.fails() && !evaluation.is_excused(counted))
}

/// The bad runs behind a ticket that fires now.
pub(crate) fn runs(state: &State, check: &str, for_us: u64) -> Option<BadRuns> {
    let evaluation = Evaluation::of(state, check);
    let voters = failing(&evaluation)
        .flat_map(|counted| &counted.voters)
        .filter_map(|a| evaluation.voter(a));
    let voters: Vec<&VoterRecord> = voters.filter(|voter| voter.failing_since_us != 0).collect();
    let interval_us = state.checks.get(check)?.interval_us;
    if voters.is_empty() {
        let scattered = returning::in_some_zone(state, &evaluation, check, for_us, Awaited::Counts);
        // Of a silent zone, only the start is known.
        let start_us = failing(&evaluation).map(|counted| counted.zone.failing_since_us).min();
        return scattered.or(start_us.map(|first_us| BadRuns {
            first_us,
            last_us: first_us,
            bad: 1,
            interval_us,
            ..BadRuns::default()
        }));
    }
    Some(BadRuns {
        first_us: voters.iter().map(|voter| voter.failing_since_us).min()?,
        last_us: voters.iter().map(|voter| voter.last_bad_at_us).max()?,
        bad: voters.iter().map(|voter| u64::from(prober_state::of(voter).runs_in_failure())).sum(),
        interval_us,
        ..BadRuns::default()
    })
}
