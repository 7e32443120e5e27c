//! Reads a stored vote as the evaluator's [`ProberState`].
//!
//! Only `checks` may use the streaks and the vote in a `VoterRecord`, which a style test verifies.

pub use probity_evaluator::ProberState;
use probity_proto::v1::{Verdict, VoterRecord};

use super::conversions::{load_streaks, load_verdict};

/// What a prober currently observes, whether or not its runs count.
pub fn of(voter: &VoterRecord) -> ProberState {
    ProberState::new(load_verdict(voter.voice()), load_streaks(voter))
}

/// The status that the read API shows for a prober.
pub fn status(voter: &VoterRecord) -> Verdict {
    voter.voice()
}

/// The record of a prober that is up without any run. A drill starts from it.
pub(crate) fn assume_up(check: String, prober: String) -> VoterRecord {
    VoterRecord { check, prober, voice: Verdict::Up as i32, ..VoterRecord::default() }
}

/// Makes a prober neither up nor down, until its next runs decide.
pub(crate) fn withdraw_vote(voter: &mut VoterRecord) {
    voter.set_voice(Verdict::Unknown);
}
