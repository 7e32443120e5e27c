//! Marks the alerts that are caused on purpose, so that a reader sees this first.

use probity_proto::v1::{EpisodeRecord, Origin};

const GAME_DAY: &str = "[game day]";
const DRILL: &str = "[drill]";

/// Returns a title with the mark of its episode in front. A real alert has no mark.
pub fn marked(episode: &EpisodeRecord, title: &str) -> String {
    let is_drill = episode.source.as_ref().is_some_and(|source| source.origin() == Origin::Drill);
    let mark = if is_drill { DRILL } else { GAME_DAY };
    if !is_drill && episode.rehearsal.is_none() || title.contains(mark) {
        return title.to_owned();
    }
    format!("{mark} {title}")
}

/// The title of a rehearsal that has ended although its problem has not.
pub(super) fn outlasted(episode: &EpisodeRecord, subject: &str) -> Option<String> {
    let name = &episode.rehearsal.as_ref().filter(|rehearsal| rehearsal.outlasted)?.game_day;
    Some(format!("{name} no longer explains the state of {subject}: a new alert replaces this one"))
}
