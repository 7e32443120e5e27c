//! The ticket `ProbityGameDayFailed`. No person watches a scheduled game day, so each result but
//! "passed" fires it. It resolves when a game day of the scenario passes, or with the schedule.

use probity_proto::v1::alert_evidence::{GameDayFailed, Problem};
use probity_proto::v1::*;

use crate::alerting::built_in::{self, BuiltInAlert};
use crate::shortening::shortened;
use crate::state::State;
use crate::table::path_key;

/// The reason must fit into the summary of a notification.
pub(in crate::gameday) const REASON_BYTES_MAX: usize = 200;

/// Fires or resolves the ticket, if the game day has ended.
pub(in crate::gameday) fn update(state: &mut State, day: &GameDayRecord) {
    let Some(GameDayPlan { namespace, scenario, name, .. }) = &day.plan else { return };
    if day.phase() != GameDayPhase::Ended {
        return;
    }
    let ticket = BuiltInAlert::GameDayFailed { namespace, scenario };
    let record = state.scenarios.get(&path_key([namespace, scenario]));
    if day.result() == GameDayResult::Passed {
        built_in::resolve(state, ticket);
    } else if day.scheduled && record.is_some_and(|record| record.schedule.is_some()) {
        let reason = shortened(&day.result_reason, REASON_BYTES_MAX);
        let failed = GameDayFailed { game_day: name.clone(), reason };
        built_in::open(state, ticket, Problem::GameDayFailed(failed));
    }
}
