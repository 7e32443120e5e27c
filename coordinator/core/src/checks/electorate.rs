//! Tells which probers of a check have a say, and what each one says.

use probity_proto::bugs::{self, Bug};
use probity_proto::v1::*;

use super::assign;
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

/// Combines the votes of the assigned probers into a verdict. If fewer probers are assigned than
/// `quorum`, the quorum is lowered to their number. A prober that abstains still counts as
/// assigned.
pub fn from_votes(quorum: u32, voices: &[Verdict]) -> Verdict {
    let quorum = (quorum as usize).clamp(1, voices.len().max(1));
    let count = |verdict: Verdict| voices.iter().filter(|v| **v == verdict).count();
    let (up, down) = (count(Verdict::Up), count(Verdict::Down));
    if down >= quorum {
        Verdict::Down
    } else if up + down >= quorum {
        Verdict::Up
    } else {
        Verdict::Unknown
    }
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
pub(super) fn is_newcomer(state: &State, a: &AssignmentRecord) -> bool {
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

/// The open assignments of a check whose runs count.
pub(crate) fn counting<'a>(
    state: &'a State,
    check: &str,
) -> impl Iterator<Item = &'a AssignmentRecord> {
    assign::of_check(state, check).filter(|a| a.until_us == 0 && a.standing() == Standing::Counts)
}

#[cfg(test)]
mod tests {
    use super::*;
    use Verdict::{Down, Unknown, Up};

    #[test]
    fn verdict_needs_a_quorum_of_votes() {
        let cases: &[(u32, &[Verdict], Verdict)] = &[
            (2, &[Up, Up, Up], Up),
            (2, &[Up, Up, Down], Up),
            (2, &[Up, Down, Down], Down),
            (2, &[Unknown, Unknown, Up], Unknown),
            (2, &[Unknown, Up, Down], Up),
            (2, &[Up], Up),
            (2, &[Down], Down),
            (1, &[Up, Down], Down),
            (2, &[], Unknown),
        ];
        for (quorum, voices, expected) in cases {
            assert_eq!(from_votes(*quorum, voices), *expected, "{quorum} of {voices:?}");
        }
    }
}
