//! Converts between the stored records and the evaluator's types, which know no protobuf.

use probity_evaluator as evaluator;
use probity_proto::reason::Class;
use probity_proto::v1::{Verdict, VoterRecord, ZoneVote};

pub(super) fn load_verdict(verdict: Verdict) -> evaluator::Verdict {
    match verdict {
        Verdict::Unknown => evaluator::Verdict::Unknown,
        Verdict::Up => evaluator::Verdict::Up,
        Verdict::Down => evaluator::Verdict::Down,
    }
}

pub(super) fn store_verdict(verdict: evaluator::Verdict) -> Verdict {
    match verdict {
        evaluator::Verdict::Unknown => Verdict::Unknown,
        evaluator::Verdict::Up => Verdict::Up,
        evaluator::Verdict::Down => Verdict::Down,
    }
}

pub(super) fn load_zone_state(vote: ZoneVote) -> evaluator::Verdict {
    match vote {
        ZoneVote::None => evaluator::Verdict::Unknown,
        ZoneVote::Works => evaluator::Verdict::Up,
        ZoneVote::Fails => evaluator::Verdict::Down,
    }
}

pub(super) fn store_zone_state(state: evaluator::Verdict) -> ZoneVote {
    match state {
        evaluator::Verdict::Unknown => ZoneVote::None,
        evaluator::Verdict::Up => ZoneVote::Works,
        evaluator::Verdict::Down => ZoneVote::Fails,
    }
}

pub(super) fn load_outcome(class: Class) -> evaluator::Outcome {
    match class {
        Class::Good => evaluator::Outcome::Good,
        Class::Bad => evaluator::Outcome::Bad,
        Class::Missed => evaluator::Outcome::Missed,
    }
}

pub(super) fn load_streaks(voter: &VoterRecord) -> evaluator::Streaks {
    evaluator::Streaks {
        good: voter.good_streak,
        bad: voter.bad_streak,
        missed: voter.missed_streak,
    }
}
