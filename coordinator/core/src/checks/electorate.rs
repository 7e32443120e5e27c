//! Tells which probers of a check have a say, and what each one says.

use probity_evaluator::Vote;
use probity_proto::bugs::{self, Bug};
use probity_proto::v1::*;

use super::assign;
use super::conversions::{load_verdict, store_verdict};
use crate::pair_key;
use crate::state::State;

/// The verdict rule of a check, with defaults filled in.
pub fn rule(state: &State, check: &str) -> VerdictRule {
    let rule = state.checks.get(check).and_then(|c| c.rule).unwrap_or_default();
    VerdictRule {
        quorum: rule.quorum.max(1),
        down_after: rule.down_after.max(1),
        recover_after: rule.recover_after.max(1),
    }
}

/// Combines the votes of probers by a quorum.
pub fn from_votes(quorum: u32, votes: &[Verdict]) -> Verdict {
    let votes = votes.iter().copied().map(load_verdict);
    store_verdict(probity_evaluator::Verdict::by_quorum(quorum as usize, votes))
}

/// The assignments that count for the quorum of a check. Probers that are sick or have no recent
/// result are left out, so that the others decide without them.
pub(crate) fn deciding<'a>(
    state: &'a State,
    check: &str,
) -> impl Iterator<Item = &'a AssignmentRecord> {
    let all_count = bugs::is_active(Bug::SickProbersBlockQuorum);
    counting(state, check).filter(move |a| all_count || !a.stale && is_witness(state, &a.prober))
}

/// Whether a working prober has had a check too briefly for a vote. This ends with its first missed
/// run, or after enough runs for a streak.
fn is_newcomer(state: &State, a: &AssignmentRecord) -> bool {
    let rule = rule(state, &a.check);
    let runs_max = u64::from(rule.down_after) + u64::from(rule.recover_after) - 1;
    a.prober != assign::JOB
        && is_trusted(state, &a.prober)
        && a.missed.is_empty()
        && a.good + a.bad < runs_max
}

/// Whether the runs of a prober count now: it is neither absent nor sick. The job of a push check
/// always counts.
pub(crate) fn is_trusted(state: &State, prober: &str) -> bool {
    prober == assign::JOB || state.probers.get(prober).is_some_and(|p| p.alive && !p.sick)
}

/// Whether the past runs of a prober count: it may be absent, but is not sick.
pub(crate) fn is_witness(state: &State, prober: &str) -> bool {
    prober == assign::JOB || state.probers.get(prober).is_some_and(|p| !p.sick)
}

/// The probers that say that a check is down.
pub(crate) fn probers_down<'a>(
    state: &'a State,
    check: &'a str,
) -> impl Iterator<Item = (&'a AssignmentRecord, &'a VoterRecord)> {
    counting(state, check)
        .filter(|a| effective_vote(state, check, &a.prober) == Verdict::Down)
        .filter_map(|a| Some((a, state.voters.get(&pair_key(check, &a.prober))?)))
}

/// The vote of an assigned prober. An absent or sick prober abstains.
pub(crate) fn effective_vote(state: &State, check: &str, prober: &str) -> Verdict {
    let trusted = is_trusted(state, prober);
    let voter = state.voters.get(&pair_key(check, prober)).filter(|_| trusted);
    voter.map_or(Verdict::Unknown, |v| v.voice())
}

/// What a prober contributes to the verdict.
pub(super) fn vote_for_verdict(state: &State, a: &AssignmentRecord) -> Vote {
    let vote = effective_vote(state, &a.check, &a.prober);
    if vote == Verdict::Unknown && is_newcomer(state, a) {
        return Vote::New;
    }
    Vote::Cast(load_verdict(vote))
}

/// The open assignments of a check whose runs count.
pub(crate) fn counting<'a>(
    state: &'a State,
    check: &str,
) -> impl Iterator<Item = &'a AssignmentRecord> {
    assign::of_check(state, check).filter(|a| a.until_us == 0 && a.standing() == Standing::Counts)
}
