//! The leader's duties outside the log: it detects silent probers and sends notifications. This
//! mirrors `coordinator/src/leader/mod.rs` and `notifier.rs`.

use probity_core::alerting::outbox;
use probity_proto::severity;
use probity_proto::v1::command::Op;
use probity_proto::v1::*;

use crate::bad_day::pager::Posted;
use crate::bad_day::script::Task;
use crate::member::{Request, Waiter, command};
use crate::world::{Event, World};

/// How often a leader does its periodic work, such as looking for unresponsive probers and sending
/// notifications.
const LOOK_EVERY_US: u64 = 200_000;
/// How long a prober must be silent before its checks move.
const SILENT_US: u64 = 3_000_000;
/// How long Alertmanager keeps a firing alert.
pub(crate) const ENDS_US: i64 = 300_000_000;

/// A notification that was sent.
#[derive(Debug, Clone)]
pub(crate) struct Delivery {
    pub(crate) row: OutboxRecord,
    arrives: bool,
}

impl World {
    pub(crate) fn member_duties(&mut self, m: usize, life: u64) {
        if self.members[m].life != life {
            return;
        }
        self.after(LOOK_EVERY_US, Event::Duties { m, life });
        if self.bad_day.is_some() {
            return self.bad_day_duties(m, life);
        }
        if self.members[m].node.as_ref().is_some_and(|n| n.leadership.leading) {
            self.report_silent_probers(m);
            self.announce(m);
            self.deliver_due(m, life);
            self.ask_inventory(m, life);
        }
    }

    /// The same work on a bad day, when one task can stall.
    fn bad_day_duties(&mut self, m: usize, life: u64) {
        let stalled = self.members[m].stalled;
        if stalled != Some(Task::QuorumWatch) {
            self.watch_quorum(m);
        }
        self.check_late_sends(m);
        if !self.members[m].node.as_ref().is_some_and(|n| n.leadership.leading) {
            return;
        }
        if stalled != Some(Task::FitnessWatch) {
            self.watch_fitness(m);
        }
        if stalled != Some(Task::LeaderLoop) {
            self.report_silent_probers(m);
            self.begin_attempts(m);
        }
        self.announce(m);
        self.ask_inventory(m, life);
    }

    /// Reports all silent probers in one command, so that their checks move at the same time.
    fn report_silent_probers(&mut self, m: usize) {
        let mono = self.members[m].clock.mono_us(self.now);
        let unheard = self.unheard(m);
        let Some(node) = &mut self.members[m].node else { return };
        // The member does not read from these probers now, so their heartbeats wait in the stream.
        for name in unheard {
            node.heard.entry(name).and_modify(|at| *at = mono);
        }
        if node.left_under_way {
            return;
        }
        let last = |name: &str| node.heard.get(name).copied().unwrap_or(0).max(node.grace_from);
        let silent_us = node.replica().stretch().count(SILENT_US);
        let alive = node.replica().state().probers.iter().filter(|p| p.alive);
        let left: Vec<String> = alive
            .filter(|p| mono.saturating_sub(last(&p.name)) > silent_us)
            .map(|p| p.name.clone())
            .collect();
        if left.is_empty() {
            return;
        }
        node.left_under_way = true;
        self.counts.add("prober declared silent");
        let op = Op::FleetChange(FleetChange { left, ..FleetChange::default() });
        self.request(m, Request::Propose(command(op), Waiter::Left));
    }

    /// Puts a row of the outbox into the form that goes over the wire.
    pub(crate) fn posted(&self, m: usize, row: &OutboxRecord) -> Option<Posted> {
        let state = self.members[m].node.as_ref()?.replica().state();
        let episode = state.episodes.get(&row.episode)?;
        let ends_at_us =
            if row.resolved { episode.resolved_at_us } else { self.cluster_us(m) + ENDS_US };
        Some(Posted {
            key: episode.id.clone(),
            alert_name: episode.labels.get("alertname")?.clone(),
            is_urgent: severity::is_urgent(episode.severity_text()),
            is_resolved: row.resolved,
            ends_at_us: state.calendar().date_us(ends_at_us),
        })
    }

    /// Sends a notification from member `m`. Returns whether it has arrived.
    pub(crate) fn post(&mut self, m: usize, posted: Posted) -> bool {
        if !self.members[m].reaches_pager {
            return false;
        }
        if let Some(day) = &mut self.bad_day {
            day.pager.take(posted, self.now);
        }
        true
    }

    fn deliver_due(&mut self, m: usize, life: u64) {
        let now_us = self.cluster_us(m);
        let Some(node) = &mut self.members[m].node else { return };
        let due: Vec<OutboxRecord> = node
            .replica()
            .state()
            .outbox
            .iter()
            .filter(|row| outbox::due(row, now_us))
            .cloned()
            .collect();
        for row in due {
            let key = (row.episode.clone(), row.receiver.clone(), row.revision);
            let fresh = self.members[m].node.as_mut().is_some_and(|n| n.deliveries.insert(key));
            if fresh {
                let arrives = self.receivers_up
                    && (self.phase != crate::world::Phase::Chaos || self.rng.hosts.percent(75))
                    && self.posted(m, &row).is_some_and(|posted| {
                        self.sender(m, &row).is_some_and(|sender| self.post(sender, posted))
                    });
                let took = self.rng.hosts.skewed(1_000, 2_000_000);
                if arrives {
                    self.checks.delivered(&row, self.now);
                    self.counts.add("notification delivered");
                    self.counts.add_n("notification of a group", u64::from(row.group != 0));
                    self.counts.add_n("reminder", u64::from(row.notice() == Notice::Reminder));
                    self.counts.add_n("escalation", u64::from(row.escalated_after_us != 0));
                } else {
                    self.counts.add("notification lost");
                }
                self.after(
                    took,
                    Event::Delivered { m, life, delivery: Box::new(Delivery { row, arrives }) },
                );
            }
        }
    }

    /// Commits the result of an attempt to send a notification. If the commit fails, the
    /// notification is sent again.
    pub(crate) fn member_delivered(&mut self, m: usize, life: u64, delivery: Delivery) {
        if self.members[m].life != life {
            return;
        }
        let at_us = self.cluster_us(m);
        let Delivery { row, arrives } = delivery;
        let done = EffectDone {
            episode: row.episode.clone(),
            receiver: row.receiver.clone(),
            revision: row.revision,
            delivered: arrives,
            status: if arrives { 200 } else { 503 },
            at_us,
            next_at_us: if arrives { 0 } else { at_us + (1_000_000 << row.attempts.min(3)) },
            ..EffectDone::default()
        };
        let key = (row.episode, row.receiver, row.revision);
        self.request(
            m,
            Request::Propose(
                command(Op::EffectsDone(EffectsDone { done: vec![done] })),
                Waiter::Effect { key },
            ),
        );
    }
}
