//! A prober on a host that is cut off fails its self-check, as it must. With `notifications:
//! suppress`, it gets its ticket only if it is still sick when the game day ends.

use probity_proto::v1::alert_evidence::{ProberSick, Problem};
use probity_proto::v1::*;

use crate::alerting::built_in::{self, BuiltInAlert};
use crate::checks::zones::excuses;
use crate::gameday::clocks;
use crate::state::State;

fn explains(state: &State, day: &GameDayRecord, prober: &str) -> bool {
    let Some(plan) = &day.plan else { return false };
    plan.notifications.iter().any(|n| n.mode() == NotificationMode::Suppress)
        && clocks::faults_of(state, &plan.steps).any(|f| excuses::is_inside(state, f, prober))
}

/// Whether the ticket of a prober waits for the end of a game day.
pub(crate) fn is_ticket_deferred(state: &State, prober: &str) -> bool {
    state.game_days.iter().any(|day| day.ended_at_us == 0 && explains(state, day, prober))
}

pub(in crate::gameday) fn open_deferred_tickets(state: &mut State, day: &GameDayRecord) {
    let sick =
        state.probers.iter().filter(|p| (p.sick || p.lonely) && explains(state, day, &p.name));
    for ProberRecord { name, sick_reason: reason, .. } in Vec::from_iter(sick.cloned()) {
        let ticket = BuiltInAlert::ProberSick { prober: &name };
        built_in::open(state, ticket, Problem::ProberSick(ProberSick { reason }));
    }
}
