//! Reads from the replicated state what is due, and everything that a message about it needs.

use probity_coordinator_api as api;
use probity_core::alerting::outbox::deleted_receivers;
use probity_core::alerting::{firings, outage, routes, words};
use probity_core::{Record, State, resource_key};
use probity_proto::receiver_kind::Audience;
use probity_proto::times::LocalTime;
use probity_proto::v1::receiver_spec::Receiver;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use probity_proto::{ResourceKind, severity};

use super::links::Links;
use super::queue::Due;
use super::receivers::{Delivery, Notification, Part, alertmanager_labels, kind};
use crate::calendar::receivers::offsets;
use crate::config::LinkConfig;

/// Returns the receiver of a row with all its settings, unless it was deleted.
pub(super) fn receiver<'a>(
    state: &'a State,
    row: &OutboxRecord,
) -> Option<(&'a Receiver, &'a ReceiverSpec)> {
    let key = resource_key(ResourceKind::Receiver.name(), &row.namespace, &row.receiver);
    let Some(Spec::Receiver(spec)) = &state.resources.get(&key)?.spec else { return None };
    Some((spec.receiver.as_ref()?, spec))
}

/// Like [`receiver`], but a resolve also finds a deleted receiver.
pub(super) fn destination<'a>(
    state: &'a State,
    row: &OutboxRecord,
) -> Option<(&'a Receiver, &'a ReceiverSpec)> {
    receiver(state, row).or_else(|| {
        let spec = deleted_receivers::for_row(state, row)?;
        Some((spec.receiver.as_ref()?, spec))
    })
}

/// The probe or SLO of an alert. The alerts of all targets of a probe have the same source.
pub(super) fn source(episode: &EpisodeRecord) -> String {
    let probe = episode.labels.get("probe").filter(|_| !episode.labels.contains_key("slo"));
    words::marked(episode, probe.unwrap_or(&episode.slo))
}

/// Describes a row for the queue of its receiver.
pub(super) fn due(state: &State, row: &OutboxRecord) -> Option<Due> {
    let episode = state.episodes.get(&row.episode)?;
    let outage = if row.resolved && row.group != 0 { outage::of(state, episode) } else { None };
    let leads_incident = !episode.is_consequence && episode.ending() != Ending::Replaced;
    let bonus_us = episode.outage.filter(|_| leads_incident).map_or(0, |runs| runs.interval_us);
    Some(Due {
        length_us: outage.map_or(0, |outage| outage.end_us.abs_diff(outage.start_us) + bonus_us),
        row: row.clone(),
        source: source(episode),
        number: episode.number,
        leads_incident,
        is_deleted: matches!(episode.ending(), Ending::Deleted | Ending::ZoneRemoved),
        is_urgent: severity::is_urgent(episode.severity_text()),
    })
}

/// Collects the alerts of one source in a message. Leaves out the rows that have changed since they
/// were read.
pub(super) fn part(state: &State, dues: Vec<Due>, links: &LinkConfig) -> Option<Part> {
    let name = dues.first()?.source.clone();
    let rows = dues.into_iter().map(|due| due.row);
    let mut alerts =
        rows.filter(|row| state.outbox.get(&row.key()) == Some(row)).filter_map(|row| {
            let episode = state.episodes.get(&row.episode)?.clone();
            Some((row, episode))
        });
    let (row, episode) = alerts.next()?;
    Some(Part { name, lead: delivery(state, row, episode, links)?, others: alerts.collect() })
}

/// The episodes that a message reports as firing.
pub(super) fn firing(message: &Notification) -> SentLate {
    let rows = message.alerts().map(|(row, _)| row).filter(|row| !row.resolved);
    let episodes = rows.map(|row| row.episode.clone()).collect();
    SentLate { receiver: message.lead().row.receiver.clone(), episodes }
}

pub(super) fn delivery(
    state: &State,
    row: OutboxRecord,
    episode: EpisodeRecord,
    links: &LinkConfig,
) -> Option<Delivery> {
    let (_, spec) = destination(state, &row)?;
    delivery_to(state, spec, row, episode, links)
}

fn delivery_to(
    state: &State,
    spec: &ReceiverSpec,
    row: OutboxRecord,
    mut episode: EpisodeRecord,
    links: &LinkConfig,
) -> Option<Delivery> {
    let receiver = spec.receiver.as_ref()?;
    let habits = kind(receiver).habits();
    // For people, a burn alert ends with its outage.
    if (row.resolved || row.resolve_follows) && episode.resolved_at_us == 0 {
        episode.resolved_at_us = episode.over_at_us;
    }
    let mut successor = successor(state, &row, &episode);
    // For this receiver, both episodes are one alert, and the old end would end the new firing. So
    // it gets the newest state instead.
    if habits.needs_refresh {
        successor =
            successor.filter(|newer| alertmanager_labels(newer) == alertmanager_labels(&episode));
        episode = successor.cloned().unwrap_or(episode);
    }
    let episode = probity_coordinator_api::owner_texts::add(state, episode);
    let mut words = words::in_time_zone(state, &episode, LocalTime(&offsets(&spec.time_zone)));
    // The event says "firing", so its title must not begin with "resolved". That event follows.
    if row.resolve_follows && receiver.audience() == Audience::Webhook && !words.label.is_empty() {
        words.summary.clone_from(&words.label);
        words.heading.clone_from(&words.label);
        words.annotations.insert(words::SUMMARY.to_owned(), words.label.clone());
    }
    if words.outage.is_some_and(|outage| outage.status != outage::Status::Failing)
        && let Some(hint) = words::past_uplink_hint(state, &episode)
        && let Some(description) = words.annotations.get_mut("description")
    {
        *description += &format!("\n{hint}");
    }
    let delivery = Delivery {
        receiver: receiver.clone(),
        template: spec.template.clone().unwrap_or_default(),
        time_zone: spec.time_zone.clone(),
        cluster: state.meta().cluster_name.clone(),
        links: Links::of_present(links, &episode, words.observed.as_ref()),
        words,
        slo: habits
            .shows_slo
            .then(|| api::slo_status(state, &row.namespace, &episode.slo))
            .flatten(),
        has_successor: successor.is_some_and(|newer| row.group == 0 || newer.resolved_at_us == 0),
        has_reminders: routes::repeat_every_us(state, &episode, &row.receiver).is_some(),
        row,
        episode,
    };
    Some(delivery.without_credentials())
}

/// Returns the newest later episode of the same alert that was sent to the receiver of `row`.
fn successor<'a>(
    state: &'a State,
    row: &OutboxRecord,
    episode: &EpisodeRecord,
) -> Option<&'a EpisodeRecord> {
    let same = firings::of_same_alert(state, row);
    let sent = same.filter(|(other, _)| other.attempted_at_us != 0).map(|(_, other)| other);
    sent.filter(|other| other.number > episode.number).max_by_key(|other| other.number)
}

/// Builds a notification that is marked as a test. It has the severity `page`. `draft` is a
/// receiver that is not stored yet.
pub(super) fn test(
    state: &State,
    draft: Option<&ReceiverSpec>,
    row: OutboxRecord,
    links: &LinkConfig,
    now_us: i64,
) -> Option<Notification> {
    let text = |pairs: &[(&str, &str)]| {
        pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    };
    let episode = EpisodeRecord {
        id: row.episode.clone(),
        namespace: row.namespace.clone(),
        slo: "test".to_owned(),
        rule: row.receiver.clone(),
        severity_text: severity::PAGE.to_owned(),
        labels: text(&[
            ("alertname", "ProbityTest"),
            ("severity", severity::PAGE),
            ("namespace", &row.namespace),
            ("receiver", &row.receiver),
            ("test", "true"),
        ]),
        annotations: text(&[(
            "summary",
            &format!(
                "TEST of receiver {} in {}: nothing is broken, and nothing has to be done",
                row.receiver, row.namespace
            ),
        )]),
        fired_at_us: now_us,
        cluster_id: state.meta().cluster_id.clone(),
        ..EpisodeRecord::default()
    };
    let spec = draft.or_else(|| destination(state, &row).map(|(_, spec)| spec))?;
    let lead = delivery_to(state, spec, row, episode, links)?;
    let first = Part { name: String::new(), lead, others: Vec::new() };
    Some(Notification { first, more: Vec::new() })
}
