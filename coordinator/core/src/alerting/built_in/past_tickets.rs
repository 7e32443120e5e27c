//! Resolves the tickets that `conditions/past_outages.rs` and `zone_notices.rs` open. Each
//! ends some time after its delivery, but a zone's ticket stays while its failures are ignored.

use probity_proto::key;
use probity_proto::times::DAY_US;
use probity_proto::v1::{CheckRecord, EpisodeRecord};

use crate::alerting::alerts::episodes;
use crate::alerting::alerts::regional;
use crate::alerting::conditions::past_outages::{is_failing, outage_of};
use crate::alerting::muting::hours;
use crate::checks::zones::record;
use crate::state::State;
use crate::table::{pair_prefix, path_key};

const OPEN_US: i64 = 15 * 60 * 1_000_000;
const OPEN_MAX_US: i64 = 3 * DAY_US;

/// When a ticket resolves: its time counts from its delivery, which a route can delay for a week.
pub(super) fn end_us(state: &State, ticket: &EpisodeRecord) -> i64 {
    if !hours::waiting(state, ticket).is_empty() {
        return i64::MAX;
    }
    let routes = state.route_hours.prefix(&key::prefix(&[&ticket.namespace]));
    let switched = routes.map(|route| route.since_us.min(ticket.fired_at_us + 7 * DAY_US));
    let from_us = switched.fold(ticket.fired_at_us, i64::max);
    let rows = state.outbox.prefix(&pair_prefix(&ticket.id));
    let delivered =
        rows.map(|row| if is_failing(row) { state.now() } else { row.first_delivered_at_us });
    (delivered.fold(from_us, i64::max) + OPEN_US).min(from_us + OPEN_MAX_US)
}

/// Whether the zone of a ticket still runs a check that has never succeeded there.
fn ignores_failures(state: &State, ticket: &EpisodeRecord) -> bool {
    let Some(notice) = regional::notice_of(ticket).filter(|notice| !notice.is_doubted) else {
        return false;
    };
    let is_ignored = |check: &CheckRecord| {
        record::find(check, &notice.zone).is_some_and(|zone| zone.is_placed && zone.is_told)
            && !record::counts(check, &notice.zone)
    };
    state.checks.prefix(&key::prefix(&[&ticket.namespace])).any(is_ignored)
}

/// The tickets that are open.
pub(crate) fn open(state: &State) -> impl Iterator<Item = &EpisodeRecord> {
    state.episodes.iter().filter(|e| {
        e.resolved_at_us == 0 && (outage_of(e).is_some() || regional::notice_of(e).is_some())
    })
}

/// Resolves the tickets that have been open for long enough.
pub(crate) fn resolve_due(state: &mut State) {
    let due = open(state).filter(|episode| {
        end_us(state, episode) <= state.now() && !ignores_failures(state, episode)
    });
    for ticket in due.cloned().collect::<Vec<_>>() {
        resolve(state, &ticket);
    }
}

/// Resolves a ticket, and removes it from the list of alerts.
pub(super) fn resolve(state: &mut State, ticket: &EpisodeRecord) {
    if regional::notice_of(ticket).is_some() {
        state.alerts.remove(&path_key([&ticket.namespace, &ticket.slo, &ticket.rule]));
    }
    episodes::resolve(state, &ticket.id);
}
