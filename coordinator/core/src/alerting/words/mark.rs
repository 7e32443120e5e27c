//! Marks the alerts that are caused on purpose, so that a reader sees this first.

use probity_proto::v1::EpisodeRecord;

const GAME_DAY: &str = "[game day]";

/// Returns a title with the mark of its episode in front. A real alert has no mark.
pub fn marked(episode: &EpisodeRecord, title: &str) -> String {
    if episode.rehearsal.is_none() || title.contains(GAME_DAY) {
        return title.to_owned();
    }
    format!("{GAME_DAY} {title}")
}

/// The title of a rehearsal that has ended although its problem has not.
pub(super) fn outlasted(episode: &EpisodeRecord, subject: &str) -> Option<String> {
    let name = &episode.rehearsal.as_ref().filter(|rehearsal| rehearsal.outlasted)?.game_day;
    Some(format!("{name} no longer explains the state of {subject}: a new alert replaces this one"))
}
