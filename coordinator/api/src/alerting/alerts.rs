//! Converts alerts, episodes, silences and notifications to the objects of the read API.

use probity_api::{self as wire, Object};
use probity_core::admission::Change;
use probity_core::alerting::failure::HasFailure;
use probity_core::alerting::holds::{self, Hold};
use probity_core::alerting::outage::{self, Status};
use probity_core::alerting::reach::{self, Answers, ReceiverReach, RuleReach};
use probity_core::alerting::routes::BY_OUTAGE;
use probity_core::alerting::stage::Stage;
use probity_core::alerting::{AlertSource, hours, incidents, open, shown_state, words};
use probity_core::slo;
use probity_core::{State, pair_prefix};
use probity_proto::ResourceKind;
use probity_proto::v1::*;

use super::waiting;
use crate::health::{evidence, triggers};
use crate::read::convert::{alert_state, milli, text, time, timestamp};
use crate::read::item::named;

pub(crate) fn alert(state: &State, a: &AlertRecord) -> Object<wire::Alert> {
    let episode = state.episodes.get(&a.episode);
    let words = episode.map(|e| words::of(state, e));
    let outage = words.as_ref().and_then(|words| words.outage);
    named("Alert", &a.namespace, &format!("{}/{}", a.slo, a.rule)).with(wire::Alert {
        state: alert_state(shown_state(a)),
        severity: a.severity_text().to_owned(),
        since: time(a.since_us),
        episode: text(&a.episode),
        incident: episode.map(incidents::current_number),
        consequence: episode.is_some_and(|e| e.is_consequence),
        long_burn: milli(a.long_burn_milli),
        short_burn: milli(a.short_burn_milli),
        labels: episode.map(|e| e.labels.clone()),
        trigger: episode.and_then(triggers::of),
        outage: outage.map(evidence::outage),
        explanation: words.as_ref().map(evidence::explanation),
        annotations: words.map(|words| words.annotations),
        acknowledged: episode.and_then(acknowledged),
        held_by: episode.map(|e| held_or_silenced_by(state, e)).unwrap_or_default(),
        receivers: deliveries(state, &a.episode),
    })
}

pub(crate) fn episode(state: &State, e: &EpisodeRecord) -> Object<wire::Episode> {
    let words = words::of(state, e);
    named("Episode", &e.namespace, &e.id).with(wire::Episode {
        state: match (e.resolved_at_us, e.cooling_since_us) {
            (0, 0) => wire::AlertState::Firing,
            (0, _) => wire::AlertState::CoolingDown,
            _ => wire::AlertState::Resolved,
        },
        number: e.number,
        incident: incidents::current_number(e),
        trace_id: text(&e.trace_id),
        source: evidence::source(e),
        slo: e.slo.clone(),
        rule: e.rule.clone(),
        severity: e.severity_text().to_owned(),
        began_at: words.outage.map(|o| o.start_us).or(words::since_us(e)).map(timestamp),
        fired_at: timestamp(e.fired_at_us),
        cooling_since: time(e.cooling_since_us),
        budget_recovering: e.is_budget_recovering(),
        resolved_at: time(e.resolved_at_us),
        labels: e.labels.clone(),
        trigger: triggers::of(e),
        outage: words.outage.map(evidence::outage),
        explanation: Some(evidence::explanation(&words)),
        annotations: words.annotations,
        timeline: e.timeline.iter().map(evidence::event).collect(),
        acknowledged: acknowledged(e),
        receivers: deliveries(state, &e.id),
    })
}

fn acknowledged(episode: &EpisodeRecord) -> Option<wire::Acknowledged> {
    episode.acknowledgement.as_ref().map(acknowledgement)
}

pub(crate) fn acknowledgement(a: &Acknowledgement) -> wire::Acknowledged {
    wire::Acknowledged {
        by: a.actor.clone(),
        at: timestamp(a.at_us),
        reason: text(&a.reason),
        receiver: text(&a.receiver),
    }
}

/// The earliest time at which the page of an episode closes, unless its runs still fail.
pub(crate) fn closes_at(state: &State, episode: &EpisodeRecord) -> Option<jiff::Timestamp> {
    let at_us = open::closes_at_us(state, episode)?;
    let is_good = outage::of(state, episode)
        .is_some_and(|outage| matches!(outage.status, Status::Recovered { .. } | Status::Ended));
    if is_good { time(at_us) } else { None }
}

fn deliveries(state: &State, episode: &str) -> Vec<wire::Delivery> {
    let record = state.episodes.get(episode);
    let closes_at = record.and_then(|record| closes_at(state, record));
    // A receiver without a route of its own, such as Alertmanager, follows the alert instead.
    let awaits_end = |row: &OutboxRecord| {
        let stage = Stage::of(row);
        !row.route.is_empty() && (stage.is_live() || stage == Stage::ResolveWaits)
    };
    let delivery = |row: &OutboxRecord| wire::Delivery {
        receiver: row.receiver.clone(),
        resolved: row.resolved,
        delivered: row.delivered_revision == row.revision,
        first_delivered_at: time(row.first_delivered_at_us),
        delivered_at: time(row.delivered_at_us),
        attempts: row.attempts,
        last_status: row.last_status,
        last_error: text(&row.last_error),
        suppressed: row.suppressed,
        unsent_because: record.and_then(|record| waiting::why_unsent(state, record, row)),
        resolves_at: if awaits_end(row) { closes_at } else { None },
        grouped_by: text(&row.route).filter(|route| route != BY_OUTAGE),
        covered: row.covered,
    };
    let waiting = record.into_iter().flat_map(|e| hours::waiting(state, e));
    let waiting = waiting.map(|(receiver, wait)| wire::Delivery {
        unsent_because: Some(format!("waits for the hours of route {}", wait.route)),
        receiver: receiver.clone(),
        suppressed: true,
        ..wire::Delivery::default()
    });
    state.outbox.prefix(&pair_prefix(episode)).map(delivery).chain(waiting).collect()
}

/// Returns the holds that currently delay an episode's notifications. For an open episode without a
/// receiver, returns those that would delay them.
pub(crate) fn held_by(state: &State, episode: &EpisodeRecord) -> Vec<wire::Hold> {
    if episode.resolved_at_us == 0
        && state.outbox.prefix(&pair_prefix(&episode.id)).next().is_none()
    {
        return holds_and_hours(state, episode);
    }
    holds::in_effect(state, episode).iter().map(hold).collect()
}

/// Like [`held_by`]. A silence also stops reminders, so it counts even after all deliveries.
fn held_or_silenced_by(state: &State, episode: &EpisodeRecord) -> Vec<wire::Hold> {
    let delaying = held_by(state, episode);
    if !delaying.is_empty() {
        return delaying;
    }
    let all = holds::of_episode(state, episode);
    all.iter().filter(|one| matches!(one, Hold::Silence { .. })).map(hold).collect()
}

/// Returns the holds of an incident, if they leave none of its most urgent alerts free.
pub(crate) fn incident_held_by(
    state: &State,
    incident: &incidents::Incident<'_>,
) -> Vec<wire::Hold> {
    let worst = incident.worst();
    let is_free = |e: &EpisodeRecord| {
        e.is_urgent() == worst.is_urgent() && holds::of_episode(state, e).is_empty()
    };
    if incident.resolved_at_us().is_some() || incident.open().any(is_free) {
        return Vec::new();
    }
    held_or_silenced_by(state, worst)
}

/// The holds that would delay the alert of this rule if it fired now.
fn would_be_held_by(state: &State, resource: &Resource, rule: &RuleReach) -> Vec<wire::Hold> {
    let source = match resource.kind == ResourceKind::Probe {
        true => AlertSource::Probe { probe: &resource.name, target: "" },
        false => AlertSource::Slo(&resource.name),
    };
    let episode = EpisodeRecord {
        namespace: resource.namespace.clone(),
        slo: source.to_string(),
        rule: rule.rule.clone(),
        severity_text: rule.labels.get("severity").cloned().unwrap_or_default(),
        labels: rule.labels.clone(),
        ..EpisodeRecord::default()
    };
    holds_and_hours(state, &episode)
}

/// The holds of an episode, and the closed route that opens first.
fn holds_and_hours(state: &State, episode: &EpisodeRecord) -> Vec<wire::Hold> {
    let closed = hours::waiting(state, episode).into_values().min().map(|wait| wire::Hold {
        what: format!("the hours of route {}", wait.route),
        until: time(wait.until_us),
    });
    holds::of_episode(state, episode).iter().map(hold).chain(closed).collect()
}

fn hold(hold: &Hold) -> wire::Hold {
    wire::Hold { what: hold.to_string(), until: hold.until_us().and_then(time) }
}

/// Returns the fields `alerts` and `silent` for the status of an SLO or a probe. Each alert is
/// listed with the routes and receivers that it would reach.
///
/// This function scans the whole outbox, so the API uses it only when a client asks for a single
/// resource.
pub(crate) fn reach(state: &State, resource: &Resource) -> (Vec<wire::AlertReach>, Vec<String>) {
    let answers = Answers::of(state);
    let rules = reach::of_resource(state, &Change::default(), resource, &answers);
    let silent = reach::silent_rules(resource, &rules).iter().map(ToString::to_string).collect();
    let alert = |rule: RuleReach| wire::AlertReach {
        held_by: would_be_held_by(state, resource, &rule),
        receivers: rule.receivers.iter().map(receiver).collect(),
        reason: rule.obstacle.as_ref().map(|o| o.reason.clone()),
        fix: rule.obstacle.map(|o| o.fix),
        rule: rule.rule,
        labels: rule.labels,
        routes: rule.routes,
    };
    let tickets = reach::of_zone_tickets(state, resource, &answers);
    (rules.into_iter().chain(tickets).map(alert).collect(), silent)
}

/// Describes whether an alert can reach one receiver.
pub fn receiver(r: &ReceiverReach) -> wire::ReceiverReach {
    wire::ReceiverReach {
        name: r.name.clone(),
        exists: r.exists,
        usable: r.problem.is_none(),
        last_attempt_at: r.last.as_ref().and_then(|last| time(last.at_us)),
        last_status: r.last.as_ref().map(|last| last.status).filter(|status| *status != 0),
        last_error: r.failure().and_then(text),
    }
}

pub(crate) fn silence(s: &SilenceRecord) -> Object<wire::Silence> {
    named("Silence", &s.namespace, &s.id).with(wire::Silence {
        r#match: s.r#match.clone(),
        by: s.actor.clone(),
        reason: text(&s.reason),
        from: timestamp(s.from_us),
        until: timestamp(s.until_us),
    })
}

/// A notification that its receiver has not accepted yet.
pub(crate) fn undelivered(r: &OutboxRecord) -> Object<wire::Undelivered> {
    let (alert, _) = r.episode.rsplit_once('#').unwrap_or((&r.episode, ""));
    let alert = alert.split_once('/').map_or(alert, |(_, alert)| alert);
    let name = format!("{}/{}", r.episode, r.receiver);
    named("Undelivered", &r.namespace, &name).with(wire::Undelivered {
        receiver: r.receiver.clone(),
        alert: alert.to_owned(),
        episode: r.episode.clone(),
        event: match r.notice() {
            _ if r.resolved => wire::NotificationEvent::Resolved,
            Notice::State => wire::NotificationEvent::Firing,
            Notice::Reminder => wire::NotificationEvent::Reminder,
            Notice::Acknowledged => wire::NotificationEvent::Acknowledged,
            Notice::Unacknowledged => wire::NotificationEvent::Unacknowledged,
        },
        reason: text(&r.last_error),
        last_status: (r.last_status != 0).then_some(r.last_status),
        since: time(r.undelivered_since_us),
        attempts: r.attempts,
        last_attempt_at: time(r.attempted_at_us),
        next_attempt_at: if r.suppressed { None } else { time(r.next_attempt_at_us) },
        given_up: r.given_up,
    })
}

/// Maximum number of alerts in `heldAlerts`, a list in the cluster's status. An alert is held when
/// something, such as a silence, delays its notifications. Further held alerts are only counted.
const HELD_ALERTS_MAX: usize = 20;

/// The alerts in the cluster's status: their counts, and the first ones with held notifications.
#[derive(Debug, Default)]
pub(crate) struct AlertSum {
    pub(crate) counts: wire::AlertCounts,
    pub(crate) first_held: Vec<wire::HeldAlert>,
}

impl AlertSum {
    /// Counts an alert. If the alert fires, returns an entry for the list of problems.
    pub(crate) fn add(&mut self, state: &State, alert: &AlertRecord) -> Option<wire::Problem> {
        match shown_state(alert) {
            AlertState::Inactive => return None,
            AlertState::Pending => {
                self.counts.pending += 1;
                return None;
            }
            AlertState::CoolingDown => {
                self.counts.cooling_down += 1;
                return None;
            }
            AlertState::Firing => self.counts.firing += 1,
        }
        let name = format!("{}/{}", alert.slo, alert.rule);
        let episode = state.episodes.get(&alert.episode);
        let held_by = episode.map(|episode| held_by(state, episode)).unwrap_or_default();
        if !held_by.is_empty() {
            self.counts.held += 1;
            if self.first_held.len() < HELD_ALERTS_MAX {
                let (alert, namespace) = (name.clone(), alert.namespace.clone());
                self.first_held.push(wire::HeldAlert { alert, namespace, held_by });
            }
        }
        let mut message = match episode.and_then(|episode| episode.acknowledgement.as_ref()) {
            _ if episode.is_some_and(HasFailure::is_budget_recovering) => {
                format!("alert {name} fires for a past outage: budget recovering")
            }
            None => format!("alert {name} fires"),
            Some(acknowledgement) => {
                self.counts.acknowledged += 1;
                format!("alert {name} fires, and {} has acknowledged it", acknowledgement.actor)
            }
        };
        let ledger = state.ledgers.get(&probity_core::path_key([&alert.namespace, &alert.slo]));
        if let Some(seen) = ledger.and_then(slo::impossible::of)
            && alert.rule == slo::policy::NO_DATA
        {
            message = format!("{message}: {seen}");
        }
        Some(wire::Problem { alert: Some(format!("{}/{name}", alert.namespace)), ..message.into() })
    }
}
