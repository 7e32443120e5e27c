//! Decides when an expected alert has paged: once each receiver of its routes has accepted it.

use probity_proto::footprint;
use probity_proto::v1::sighting::What;
use probity_proto::v1::*;

use super::case::Case;
use super::rehearsed;
use crate::alerting::forecast::forwarding;

/// The receivers that an expectation is about, in one step.
pub(super) struct Receivers<'a> {
    case: &'a Case<'a>,
    /// The receiver that the expectation names. Empty: all but those of an escalation.
    only: &'a str,
    /// The earliest delivery to each receiver.
    deliveries: Vec<&'a PageDelivery>,
}

fn is_dead_end(delivery: &PageDelivery) -> bool {
    delivery.onward.iter().flat_map(|question| &question.answer).any(|route| route.is_dead_end)
}

fn is_lost(delivery: &PageDelivery) -> bool {
    delivery.accepted_at_us == 0 || is_dead_end(delivery)
}

impl<'a> Receivers<'a> {
    pub(super) fn of(case: &'a Case<'a>, expected: &'a AlertExpectation) -> Receivers<'a> {
        let only = if rehearsed::diverted(case).is_some() { "" } else { &expected.receiver };
        let all = case.day.evidence.iter().flat_map(|evidence| &evidence.deliveries);
        let mut deliveries: Vec<&PageDelivery> = all
            .filter(|d| d.alert == case.subject && case.covers(d.fired_at_us))
            .filter(|d| if only.is_empty() { !d.escalated } else { d.receiver == only })
            .collect();
        deliveries.sort_by_key(|d| (&d.receiver, is_lost(d), d.accepted_at_us));
        deliveries.dedup_by_key(|d| d.receiver.clone());
        Receivers { case, only, deliveries }
    }

    /// The moment at which any receiver accepted the alert.
    fn first(&self) -> Option<&Sighting> {
        let is_page =
            |s: &&Sighting| matches!(s.what, Some(What::ToldOfUs(at)) if self.case.covers(at));
        self.case.sightings().find(is_page)
    }

    fn lacks_route(&self) -> bool {
        !self.only.is_empty() && self.deliveries.is_empty()
    }

    /// The moment at which the last receiver accepted the alert.
    pub(super) fn page(&self) -> Option<Sighting> {
        let first = self.first()?.clone();
        // Of the alerts that share a name in another system, one is enough.
        if footprint::external(&self.case.plan.alert_sources, self.case.subject).is_some() {
            return Some(first);
        }
        if self.lacks_route() || self.deliveries.iter().any(|d| is_lost(d)) {
            return None;
        }
        let at_us = self.deliveries.iter().map(|d| d.accepted_at_us).fold(first.at_us, i64::max);
        Some(Sighting { at_us, ..first })
    }

    /// Whether the leader has yet to say where an Alertmanager passes the alert on.
    pub(super) fn awaits_route(&self) -> bool {
        let mut questions = self.deliveries.iter().flat_map(|delivery| &delivery.onward);
        questions.any(|question| forwarding::is_open(self.case.state, question))
    }

    /// Says which receivers lack an alert that has left, and where Alertmanagers pass it on.
    pub(super) fn note(&self) -> Option<String> {
        if self.first().is_none() && !self.deliveries.iter().any(|d| is_dead_end(d)) {
            return None;
        }
        if self.lacks_route() {
            return Some(format!("no route gave {} to {}", self.case.subject, self.only));
        }
        let describe = |delivery: &&PageDelivery| {
            let PageDelivery { receiver, error, accepted_at_us, .. } = delivery;
            if *accepted_at_us != 0 || is_dead_end(delivery) {
                Some(forwarding::describe(receiver, &forwarding::route(delivery.onward.as_ref()?)))
            } else if error.is_empty() {
                Some(format!("{receiver} did not get it in time"))
            } else {
                Some(format!("{receiver} did not accept it: {error}"))
            }
        };
        let mut notes: Vec<String> = self.deliveries.iter().filter_map(describe).collect();
        if self.deliveries.len() > 1 && self.page().is_some() {
            let last = self.deliveries.iter().max_by_key(|delivery| delivery.accepted_at_us)?;
            notes.push(format!("{} was the last to accept it", last.receiver));
        }
        Some(notes.join("; ")).filter(|note| !note.is_empty())
    }
}
