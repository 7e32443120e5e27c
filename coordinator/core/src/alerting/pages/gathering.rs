//! Decides how long a message waits for further alerts.
//!
//! It waits for its route's `groupWait`. The runs of twenty probes are spread over an interval, so
//! their alerts about one failure are too. A message therefore also waits for the alerts that are
//! about to join it, for at most one interval and 30 s. A failure of one target waits for nothing.
//!
//! A ticket about packet loss should name the hop, which takes a prober minutes to find. It waits
//! for that until the loss has lasted for four fifths of the rule's window, and for at most
//! 5 minutes. An urgent alert never waits for it (rule R20).

use std::collections::BTreeMap;

use probity_proto::key;
use probity_proto::times::SECOND_US;
use probity_proto::v1::alert_evidence::Problem;
use probity_proto::v1::*;

use super::lines::{Channel, Line};
use super::timers::Timers;
use crate::alerting::HasSource;
use crate::alerting::alerts::failure::HasFailure;
use crate::alerting::conditions::probe_alerts;
use crate::alerting::outages::subjects;
use crate::alerting::recipients::routes;
use crate::checks::{links, paths};
use crate::state::{Rule, State};
use crate::table::{Key, Record};

const WAIT_MAX_US: u64 = 30 * SECOND_US as u64;
/// A report can be this late.
const REPORT_US: u64 = SECOND_US as u64;
const SURVEY_WAIT_MAX_US: u64 = 300 * SECOND_US as u64;
/// How often a ticket looks for the result of a survey.
const SURVEY_POLL_US: u64 = 5 * SECOND_US as u64;

/// Whether a message is due. Each of its lines comes with the time since which it waits.
pub(super) fn is_complete(
    state: &State,
    channel: &Channel<'_>,
    waiting: &[(Line<'_>, i64)],
    timers: &mut Timers,
    pending: &mut Pending,
) -> bool {
    let Some((first, since_us)) = waiting.iter().copied().min_by_key(|(_, at_us)| *at_us) else {
        return false;
    };
    if waiting.iter().any(|(line, _)| line.row.escalated_after_us != 0) {
        return true;
    }
    if !timers.has_passed(since_us, channel.route.map_or(0, |route| route.group_wait_us)) {
        return false;
    }
    if !state.follows(Rule::OneKeyPerFailure) {
        return true;
    }
    if waiting.iter().all(|(line, _)| awaits_survey(state, line.episode)) {
        return timers.has_passed(state.now(), SURVEY_POLL_US);
    }
    let episode = first.episode;
    let checks = subjects::checks_of(state, &episode.namespace, episode.source());
    let wait_us = checks.first().map_or(0, |check| check.interval_us.min(WAIT_MAX_US) + REPORT_US);
    let until_us = since_us.saturating_add_unsigned(wait_us);
    if until_us <= state.now() || !expects_more(state, episode, until_us, pending) {
        return true;
    }
    // An alert that stays away causes no event.
    timers.has_passed(state.now(), until_us.abs_diff(state.now()).min(2 * REPORT_US))
}

/// Whether an episode is a ticket about packet loss that may still get its hop in time.
fn awaits_survey(state: &State, episode: &EpisodeRecord) -> bool {
    let Some(evidence) = episode.evidence.as_ref() else { return false };
    let Some(Problem::Packets(packets)) = &evidence.problem else { return false };
    let Some(rule) = packets.rule.filter(|rule| rule.measure() == PacketMeasure::Loss) else {
        return false;
    };
    let wait_us = (rule.window_us / 5 * 4).saturating_sub(packets.period_us);
    let until_us = episode.fired_at_us.saturating_add_unsigned(wait_us.min(SURVEY_WAIT_MAX_US));
    if episode.is_urgent() || state.now() >= until_us {
        return false;
    }
    let mut checks = subjects::checks_of(state, &episode.namespace, episode.source());
    if let Some((own, group)) = checks.first().copied().zip(evidence.links.as_deref()) {
        let members = links::proven(state, own).filter(|(link, _)| group.contains(link));
        checks = members.map(|(_, check)| check).collect();
    }
    !checks.iter().any(|check| {
        paths::all(check).any(|(zone, _)| paths::present_loss(state, check, zone).is_some())
    })
}

/// Whether another alert for the same people may fire by `until_us`, about the same trouble.
fn expects_more(
    state: &State,
    episode: &EpisodeRecord,
    until_us: i64,
    pending: &mut Pending,
) -> bool {
    match episode.evidence.as_ref().and_then(|evidence| evidence.problem.as_ref()) {
        // A certificate that many sites share is seen by one after the other. It can wait.
        Some(Problem::Certificate(_)) => !episode.is_urgent(),
        Some(Problem::Down(_) | Problem::Burn(_)) => pending.is_any_due(state, episode, until_us),
        Some(_) | None => false,
    }
}

/// The pending alerts of one namespace, as far as they were read. The messages of 500 teams then
/// read each alert once, and a single message stops at the first alert that it waits for.
#[derive(Default)]
pub(super) struct Pending {
    /// The key of the last alert that was read.
    after: Option<Key>,
    /// When the first alert is due, by the signature of its routes.
    due_us: BTreeMap<Vec<Vec<String>>, i64>,
}

impl Pending {
    /// Whether an alert with the routes of `episode` is due by `until_us`.
    fn is_any_due(&mut self, state: &State, episode: &EpisodeRecord, until_us: i64) -> bool {
        let namespace = &episode.namespace;
        let own = routes::signature(state, namespace, &episode.labels);
        let after = self.after.get_or_insert_with(|| key::prefix(&[namespace]).into());
        let unread = state.alerts.after(after).take_while(|alert| alert.namespace == *namespace);
        let mut last = None;
        let mut unread = unread.inspect(|alert| last = Some(*alert));
        let is_due = loop {
            if self.due_us.get(&own).is_some_and(|due_us| *due_us <= until_us) {
                break true;
            }
            let Some(alert) = unread.find(|a| a.state() == AlertState::Pending) else {
                break false;
            };
            if let Some((due_us, labels)) = probe_alerts::due_with_labels(state, alert) {
                let known = self.due_us.entry(routes::signature(state, namespace, &labels));
                known.and_modify(|first_us| *first_us = due_us.min(*first_us)).or_insert(due_us);
            }
        };
        drop(unread);
        if let Some(alert) = last {
            *after = alert.key();
        }
        is_due
    }
}
