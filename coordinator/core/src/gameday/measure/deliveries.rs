//! Follows each expected page to each receiver of its routes. A chat that accepts an alert says
//! nothing about the pager beside it. The targets of a probe share one record in each step.

use probity_proto::v1::expectation::Expect;
use probity_proto::v1::*;

use crate::alerting::alerts::named::named;
use crate::alerting::forecast::forwarding;
use crate::gameday::clocks;
use crate::gameday::readings::external;
use crate::shortening::shortened;
use crate::state::State;
use crate::state::facts::Fact;
use crate::table::pair_prefix;

/// Limits the size of a game day. With more, it is inconclusive.
const DELIVERIES_MAX: usize = 2_000;
/// How much of a receiver's error the report quotes.
const ERROR_BYTES_MAX: usize = 200;

/// Adds what the outbox and the current command say about the expected pages.
pub(in crate::gameday) fn record(
    state: &State,
    day: &mut GameDayRecord,
    plan: &GameDayPlan,
    facts: &[Fact],
) {
    let Some(evidence) = &mut day.evidence else { return };
    let steps = plan.steps.chunks(1);
    let orders_us = steps.filter_map(|step| clocks::ordered_at_us(state, step)).collect();
    let mut log = Log { evidence, orders_us };
    for expectation in &plan.expect {
        if let Some(Expect::Alert(e)) = &expectation.expect
            && e.fires_within_us > 0
        {
            log.follow(state, plan, &e.alert);
        }
    }
    for fact in facts {
        if let Fact::Notified {
            namespace,
            alert,
            receiver,
            resolved: false,
            at_us,
            fired_at_us,
            ..
        } = fact
            && *namespace == plan.namespace
            && let Some(delivery) = log.find(alert, *fired_at_us, receiver)
            && delivery.accepted_at_us == 0
        {
            delivery.accepted_at_us = *at_us;
        }
    }
}

struct Log<'a> {
    evidence: &'a mut GameDayEvidence,
    /// When each step was ordered.
    orders_us: Vec<i64>,
}

impl Log<'_> {
    fn find(&mut self, alert: &str, fired_at_us: i64, receiver: &str) -> Option<&mut PageDelivery> {
        let step = |at_us: i64| self.orders_us.iter().filter(|order_us| **order_us < at_us).count();
        self.evidence.deliveries.iter_mut().rfind(|known| {
            known.alert == alert
                && known.receiver == receiver
                && step(known.fired_at_us) == step(fired_at_us)
        })
    }

    fn add(&mut self, delivery: PageDelivery) {
        if self.evidence.deliveries.len() < DELIVERIES_MAX {
            self.evidence.deliveries.push(delivery);
        } else {
            self.evidence.sightings_dropped += 1;
        }
    }

    fn follow(&mut self, state: &State, plan: &GameDayPlan, alert: &str) {
        if let Some(lost) = external::dead_end(state, plan, alert)
            && self.find(alert, lost.fired_at_us, &lost.receiver).is_none()
        {
            self.add(lost);
        }
        let records = named(state, &plan.namespace, alert);
        for episode in records.iter().filter_map(|record| state.episodes.get(&record.episode)) {
            for row in state.outbox.prefix(&pair_prefix(&episode.id)) {
                match self.find(alert, episode.fired_at_us, &row.receiver) {
                    Some(known) if known.accepted_at_us == 0 && row.attempts > 0 => {
                        known.error = shortened(&row.last_error, ERROR_BYTES_MAX);
                    }
                    Some(_) => {}
                    None => self.add(PageDelivery {
                        alert: alert.to_owned(),
                        fired_at_us: episode.fired_at_us,
                        receiver: row.receiver.clone(),
                        onward: forwarding::question(state, episode, &row.receiver),
                        escalated: row.escalated_after_us != 0,
                        ..PageDelivery::default()
                    }),
                }
            }
        }
    }
}
