//! What members do in the leader's place: they send for it, and page when it is lost. This mirrors
//! `relay.rs`, `no_quorum.rs` and `kept_firing.rs` in `coordinator/src/notify`.

use probity_core::alerting::no_quorum::{self, Look, Outcome};
use probity_core::alerting::senders;
use probity_core::alerting::urgent::UrgentReceivers;
use probity_proto::bugs::{self, Bug};
use probity_proto::severity;
use probity_proto::v1::OutboxRecord;

use crate::bad_day::pager::Posted;
use crate::duties::ENDS_US;
use crate::net::Host;
use crate::world::World;

const REPEAT_EVERY_US: u64 = 60_000_000;

impl World {
    pub(crate) fn can_call(&self, from: usize, to: usize) -> bool {
        let is_cut = |a, b| self.net.is_blocked(Host::Member(a), Host::Member(b));
        let answers = self.members[to].node.is_some() && self.paused(to).is_none();
        from == to || answers && !is_cut(from, to) && !is_cut(to, from)
    }

    /// Returns the member that sends a row for leader `m`, unless that member does not answer.
    pub(crate) fn sender(&self, m: usize, row: &OutboxRecord) -> Option<usize> {
        let state = self.members[m].node.as_ref()?.replica().state();
        let own = self.members[m].id;
        let chosen = senders::choose(state, own, (&row.namespace, &row.receiver), row.attempts);
        let id = chosen.map_or(own, |member| member.id);
        let to = self.members.iter().position(|member| member.id == id)?;
        // The request uses the connection that Raft has.
        let connects = self.members[m].dials || !bugs::is_active(Bug::NewConnectionsNeeded);
        Some(to).filter(|to| *to == m || connects && self.can_call(m, *to))
    }

    /// Whether a prober that has a working leader can call member `m`.
    fn is_vouched_for(&self, m: usize) -> bool {
        let Some(leader) = self.leader().filter(|l| *l != m && self.paused(*l).is_none()) else {
            return false;
        };
        let reaches = |p, m| !self.net.is_blocked(Host::Prober(p), Host::Member(m));
        let mut running = (0..self.probers.len()).filter(|p| self.probers[*p].process.is_some());
        running.any(|p| reaches(p, leader) && reaches(p, m))
    }

    /// Repeats the firing alerts that the pager still has.
    fn keep_firing(&mut self, m: usize) {
        let Some(node) = &mut self.members[m].node else { return };
        let is_due = node.repeated_at.is_none_or(|at| self.now - at >= REPEAT_EVERY_US);
        if !node.watch.is_unled() || !is_due {
            return;
        }
        node.repeated_at = Some(self.now);
        let rows = node.replica().state().outbox.iter();
        let known: Vec<_> =
            rows.filter(|row| !row.resolved && row.delivered_revision != 0).cloned().collect();
        for row in known {
            let is_open = self.bad_day.as_ref().is_some_and(|day| day.pager.is_open(&row.episode));
            if let Some(posted) = self.posted(m, &row)
                && (is_open || bugs::is_active(Bug::RepeatsRevive))
            {
                self.post(m, posted);
            }
        }
    }

    pub(crate) fn watch_quorum(&mut self, m: usize) {
        self.keep_firing(m);
        let own = self.members[m].id;
        let Some(node) = &mut self.members[m].node else { return };
        let state = node.driver.replica().state();
        if no_quorum::has_leader(state, own, node.leadership.leader, node.leadership.leading) {
            node.led_at = Some(self.now);
        }
        let is_in_doubt = node.watch.is_in_doubt();
        let mut prepared = Vec::new();
        if is_in_doubt {
            prepared = no_quorum::prepare(state, own, &UrgentReceivers::of(state));
        }
        let stop_until_us = state.meta().stop_until_us;
        let asks = is_in_doubt && self.members[m].dials;
        let asked = (0..self.members.len()).filter(|o| *o == m || asks && self.can_call(m, *o));
        let mut led_at = asked.filter_map(|o| self.members[o].node.as_ref()?.led_at).max();
        if is_in_doubt && self.is_vouched_for(m) {
            led_at = Some(self.now);
        }
        let look = Look {
            mono_us: self.members[m].clock.mono_us(self.now),
            wall_us: self.members[m].clock.wall_us(self.now),
            leader_age_us: led_at.map(|at| self.now - at),
            is_stop_announced: self.cluster_us(m) < stop_until_us,
        };
        let Some(node) = &mut self.members[m].node else { return };
        for page in node.watch.look(look, &prepared) {
            let episode = no_quorum::episode(&page);
            let is_resolved = episode.resolved_at_us != 0;
            let posted = Posted {
                alert_name: episode.labels["alertname"].clone(),
                is_urgent: severity::is_urgent(episode.severity_text()),
                is_resolved,
                ends_at_us: if is_resolved {
                    episode.resolved_at_us
                } else {
                    look.wall_us + ENDS_US
                },
                key: episode.id,
            };
            let outcome = if self.post(m, posted) {
                Outcome::Accepted
            } else {
                Outcome::NotTaken { pause_us: 0 }
            };
            let member = &mut self.members[m];
            if let Some(node) = &mut member.node {
                node.watch.on_sent(&page, outcome, look.mono_us);
                member.quorum_pages = node.watch.stored();
            }
        }
    }
}
