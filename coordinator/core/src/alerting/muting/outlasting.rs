//! Turns a rehearsal into a real alert when its game day no longer explains the failures.
//!
//! The rehearsal ends, and the alert gets a new episode.

use probity_proto::v1::*;

use crate::alerting::alerts::decisions;
use crate::alerting::alerts::episodes::Found;
use crate::alerting::alerts::failure::HasFailure;
use crate::alerting::conditions::{context, firing, rehearsals};
use crate::state::{State, events};
use crate::table::path_key;

/// Examines the open rehearsals.
pub(crate) fn update(state: &mut State) {
    if !state.meta().has_rehearsals {
        return;
    }
    let (mut is_any_open, mut explained, mut outlasted) = (false, Vec::new(), Vec::new());
    for episode in state.episodes.iter().filter(|episode| episode.is_ongoing()) {
        let (Some(rehearsal), Some(runs)) = (&episode.rehearsal, &episode.outage) else { continue };
        is_any_open = true;
        let day = state.game_days.get(&path_key([&episode.namespace, &rehearsal.game_day]));
        let has_news = runs.last_us > rehearsal.explained_until_us
            || day.is_some_and(|day| rehearsals::lacks_recovery(state, day, episode));
        if !has_news || episode.cooling_since_us != 0 {
            continue;
        }
        if day.is_some_and(|day| rehearsals::explains(state, day, episode)) {
            explained.push((episode.id.clone(), runs.last_us));
        } else {
            outlasted.push(episode.clone());
        }
    }
    if !is_any_open {
        state.meta_mut().has_rehearsals = false;
    }
    for (id, until_us) in explained {
        decisions::extend_rehearsal(state, &id, until_us);
    }
    outlasted.into_iter().for_each(|episode| reopen(state, episode));
}

/// Replaces an episode by a new one. A later game day can claim the new episode in turn.
fn reopen(state: &mut State, old: EpisodeRecord) {
    let alert = state.alerts.get(&path_key([&old.namespace, &old.slo, &old.rule])).cloned();
    let (Some(alert), Some(rehearsal)) = (alert, &old.rehearsal) else { return };
    decisions::outlast_rehearsal(state, &old.id);
    let subject = format!("GameDay/{}", rehearsal.game_day);
    let message = format!("its faults no longer explain the alert {}/{}", old.slo, old.rule);
    events::record(state, "gameday", &old.namespace, &subject, message);

    let outage = old.outage;
    let context = outage.map(|runs| context::around(state, &alert, runs.first_us));
    let evidence = AlertEvidence { context, ..old.evidence.unwrap_or_default() };
    // Readers get this end too, because its words say that the exercise has become real.
    firing::replace(state, alert, Ending::Recovered, Found { evidence, outage });
}
