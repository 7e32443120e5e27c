//! The ticket `ProbityGameDaySkipped`. A skipped game day has no result, so a schedule could test
//! nothing for months unnoticed. The ticket resolves when the schedule starts a game day again, or
//! is removed.

use probity_proto::v1::alert_evidence::{GameDaySkipped, Problem};
use probity_proto::v1::*;

use crate::alerting::built_in::{self, BuiltInAlert};
use crate::gameday::run::failure_ticket::REASON_BYTES_MAX;
use crate::shortening::shortened;
use crate::state::State;

/// The ticket fires after this many skips in a row.
const SKIPS_MIN: u32 = 3;

/// Counts the outcome of one scheduled time, and fires or resolves the ticket.
pub(super) fn update(state: &mut State, key: &str, outcome: LaunchOutcome, description: &str) {
    let Some(mut record) = state.scenarios.get(key).cloned() else { return };
    let Some(progress) = &mut record.schedule else { return };
    let ticket =
        BuiltInAlert::GameDaySkipped { namespace: &record.namespace, scenario: &record.scenario };
    match outcome {
        LaunchOutcome::Started => {
            progress.skips = 0;
            built_in::resolve(state, ticket);
        }
        // A user has decided these.
        LaunchOutcome::Rejected | LaunchOutcome::ScenarioChanged => return,
        LaunchOutcome::IncidentOpen
        | LaunchOutcome::BudgetLow
        | LaunchOutcome::Late
        | LaunchOutcome::Revoked
        | LaunchOutcome::Refused
        | LaunchOutcome::Expired => {
            if is_running(state, &record.namespace, &record.scenario) {
                return;
            }
            progress.skips = progress.skips.saturating_add(1);
            if progress.skips >= SKIPS_MIN {
                let reason = description.trim_start_matches("skipped: ");
                let reason = shortened(reason, REASON_BYTES_MAX);
                let skipped = GameDaySkipped { times: progress.skips, reason };
                built_in::open(state, ticket, Problem::GameDaySkipped(skipped));
            }
        }
    }
    state.scenarios.put(record);
}

/// Whether the scenario is being tested now. A game day can outlast several scheduled times.
fn is_running(state: &State, namespace: &str, scenario: &str) -> bool {
    let running = state.game_days.iter().filter(|day| day.phase() != GameDayPhase::Ended);
    let mut plans = running.flat_map(|day| &day.plan);
    plans.any(|plan| plan.namespace == namespace && plan.scenario == scenario)
}
