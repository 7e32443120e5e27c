//! Parses the stored sentences of releases up to 0.7.0 into the fields that hold their facts today.

use probity_proto::last_release::sentences;
use probity_proto::v1::alert_evidence::Problem;
use probity_proto::v1::*;

use crate::alerting::alerts::observations;
use crate::state::State;

pub(super) fn fill(state: &mut State) {
    state.game_days.rewrite(|day| day.measured.iter_mut().for_each(sentences::type_line));
    observations::migrate_all(state, type_trouble);
}

fn type_trouble(episode: &mut EpisodeRecord) {
    let problem = episode.evidence.as_mut().and_then(|evidence| evidence.problem.as_mut());
    if let Some(Problem::NoData(missing)) = problem {
        missing.set_trouble(sentences::source_trouble(missing));
    }
}
