//! Checks what the cluster says about its notifications, and the timers of routes. A change of
//! leader must neither repeat nor forget a reminder or an escalation.

use std::collections::BTreeMap;

use probity_core::alerting::{AlertSource, HasSource, incidents};
use probity_core::{State, pair_key};
use probity_proto::v1::*;

use super::Checks;
use super::truth::Truth;
use crate::setup::{ESCALATE_AFTER_US, FIRST_LINE, REPEAT_EVERY_US, SECOND_LINE, TIMED_ROUTE};

/// The time of the first delivery that the cluster has shown, by episode and receiver.
pub(super) type FirstDeliveries = BTreeMap<((String, String), Carrier), i64>;

/// The message that has told a receiver of an alert. An alert that nobody sees there is sent anew.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Carrier {
    page: u64,
    is_of_other_alert: bool,
    /// The first alert of each target's recurrence. Each one that lasts is sent anew too.
    recurrences: Vec<u64>,
}

impl Checks {
    /// Returns the first false statement that `state` makes about a delivery, or a lost one.
    pub(super) fn false_delivery(&mut self, state: &State) -> Option<String> {
        for row in state.outbox.iter().filter(|row| row.first_delivered_at_us != 0) {
            let (OutboxRecord { episode, receiver, .. }, at_us) = (row, row.first_delivered_at_us);
            let key = (episode.clone(), receiver.clone());
            if !row.covered && !self.delivered.contains_key(&key) {
                return Some(format!(
                    "{receiver} counts as notified of {episode}, but got nothing"
                ));
            }
            let outages = state.outages.iter().filter(|outage| outage.episodes.contains(episode));
            let recurrences = outages.map(|o| o.first_episode).filter(|n| *n != 0).collect();
            let carrier = Carrier { page: row.group, is_of_other_alert: row.covered, recurrences };
            let shown = *self.first_deliveries.entry((key, carrier)).or_insert(at_us);
            if shown != at_us {
                return Some(format!(
                    "the first delivery of {episode} to {receiver} moved from {shown} to {at_us}"
                ));
            }
        }
        state.episodes.iter().find_map(|episode| wrong_loss_report(state, episode))
    }
}

/// Whether the namespace of `ticket` has an open page without any notification.
fn has_page_without_receiver(state: &State, ticket: &EpisodeRecord) -> bool {
    state.episodes.iter().any(|page| {
        page.namespace == ticket.namespace
            && page.resolved_at_us == 0
            && page.severity_text() == "page"
            && state.outbox.iter().all(|row| row.episode != page.id)
    })
}

/// Verifies an alert about lost or unrouted pages. It names only pages of other sources, goes to
/// each other receiver but never to its own, and is neither escalated nor repeated.
fn wrong_loss_report(state: &State, episode: &EpisodeRecord) -> Option<String> {
    let AlertSource::Receiver(failing) = episode.source() else { return None };
    let id = &episode.id;
    let problem = episode.evidence.as_ref().and_then(|evidence| evidence.problem.as_ref());
    let pages = match problem {
        Some(alert_evidence::Problem::LostPages(lost)) => &lost.episodes,
        Some(alert_evidence::Problem::UnroutedPages(unrouted)) => {
            if episode.severity_text() != "ticket" {
                return Some(format!("{id} is not a ticket"));
            }
            if episode.resolved_at_us == 0 && !has_page_without_receiver(state, episode) {
                return Some(format!("{id} is open, but each page has a receiver"));
            }
            &unrouted.episodes
        }
        _ => return Some(format!("{id} names no page")),
    };
    for page in pages.iter().filter_map(|page| state.episodes.get(page)) {
        if page.severity_text() != "page" || matches!(page.source(), AlertSource::Receiver(_)) {
            return Some(format!("{id} reports on {}", page.id));
        }
    }
    let has_timed_route =
        state.resources.get(&probity_core::resource_key("Route", "default", TIMED_ROUTE)).is_some();
    for receiver in ["pager", FIRST_LINE, SECOND_LINE] {
        let is_owed = has_timed_route && episode.resolved_at_us == 0 && receiver != failing;
        match state.outbox.get(&pair_key(id, receiver)) {
            Some(_) if receiver == failing => {
                return Some(format!("{id} goes to its own receiver"));
            }
            Some(row) if row.escalated_after_us != 0 || row.reminders != 0 => {
                return Some(format!("{id} follows the timers of a route to {receiver}"));
            }
            None if is_owed => return Some(format!("{id} does not go to {receiver}")),
            Some(_) | None => {}
        }
    }
    None
}

/// Whether an open page is about runs that all fail, while no person has asked for quiet.
fn needs_person(state: &State, truth: &Truth, episode: &EpisodeRecord) -> bool {
    let fails = match episode.source() {
        // Each SLO of the simulation has the name of its probe.
        AlertSource::Slo(probe) => truth.all_fail(state, probe, None),
        AlertSource::Probe { probe, target } => truth.all_fail(state, probe, Some(target)),
        _ => true,
    };
    let is_quiet_asked = !state.silences.is_empty() || !state.maintenance_windows.is_empty();
    fails && episode.resolved_at_us == 0 && episode.severity_text() == "page" && !is_quiet_asked
}

/// Returns the first reminder or escalation that came too early, or is overdue.
pub(super) fn wrong_timer(state: &State, truth: &Truth) -> Option<String> {
    let route = probity_core::resource_key("Route", "default", TIMED_ROUTE);
    let created_at_us = state.resources.get(&route)?.created_at_us;
    let has_passed = |since_us: i64, delay_us: u64| state.now() - since_us >= delay_us as i64;
    for episode in state.episodes.iter() {
        let id = &episode.id;
        // Such an alert goes to the second line at once, and `wrong_loss_report` verifies it.
        if matches!(episode.source(), AlertSource::Receiver(_)) {
            continue;
        }
        let is_escalated = state.outbox.get(&pair_key(id, SECOND_LINE)).is_some();
        let opened_at_us = incidents::of_episode(state, episode).opened_at_us();
        if is_escalated && !has_passed(opened_at_us, ESCALATE_AFTER_US) {
            return Some(format!("{id} was escalated too early"));
        }
        // The time at which the first line got it. `false_delivery` judges that statement.
        let first_line = state.outbox.get(&pair_key(id, FIRST_LINE));
        let got_us = first_line.map_or(0, |row| row.first_delivered_at_us);
        // An earlier message can stand for it.
        let since_us = got_us.max(created_at_us).max(episode.fired_at_us);
        let is_due = got_us != 0 && has_passed(since_us, ESCALATE_AFTER_US);
        if is_due && !is_escalated && needs_person(state, truth, episode) {
            return Some(format!("{id} was not escalated"));
        }
    }
    let too_many = state.outbox.iter().find(|row| {
        let fired_at_us = state.episodes.get(&row.episode).map_or(0, |e| e.fired_at_us);
        row.reminders > 1
            && !has_passed(fired_at_us, u64::from(row.reminders - 1) * REPEAT_EVERY_US)
    });
    too_many
        .map(|row| format!("{} got {} reminders of {}", row.receiver, row.reminders, row.episode))
}
