//! Compares the wall clocks of the voters.
//!
//! The leader asks for them every second, ignores slow answers, and tells each voter how far its
//! clock is off. Every proposal contains a time, so a new leader first waits for a quorum that
//! agrees with its clock, or hands over to a member of another such quorum. After a few seconds it
//! leads anyway, because pages matter more than exact dates.

use std::collections::BTreeSet;

use probity_proto::bugs::{self, Bug};
use probity_proto::v1::peer_message::Message as Peer;
use probity_proto::v1::*;
use raft::StateRole;

use super::Replica;
use crate::clock::MostClocks;
use crate::clock_quorum::{ClockQuorum, HostTime};
use crate::interface::{HandoverReason, Outputs};

/// Wall clocks agree if they differ by at most this much.
const AGREE_US: u64 = 1_000_000;
/// How long another member may take to answer when the leader asks it for the time. A later answer
/// is ignored, because its time is too inaccurate.
const ROUND_TRIP_MAX_US: u64 = 1_000_000;
/// The number of ticks after which the leader asks the voters for their clocks again.
const ASK_TICKS: u64 = 2;
/// The same, once the leader has started.
const WATCH_TICKS: u64 = 20;
/// How long an answer counts.
const ANSWER_AGE_US_MAX: u64 = 3_000_000;
/// How long a new leader waits for a quorum of clocks that agree.
const PATIENCE_US: u64 = 3_000_000;

impl Replica {
    /// Whether a quorum has confirmed this leader's wall clock. The leader must not propose
    /// commands before that. Always true if this member has never received an `Input::Clock`,
    /// because there is then nothing to compare.
    pub fn clocks_agree(&self) -> bool {
        let Some(raft) = &self.raft else { return true };
        let settled = self.council.agreed.is_some() && self.council.term == raft.raft.term;
        self.host.is_none() || settled || bugs::is_active(Bug::WallClockUnchecked)
    }

    /// Whether this leader may propose commands: the clocks agree, or it has waited long enough.
    pub(crate) fn clocks_are_checked(&self) -> bool {
        self.clocks_agree() || self.council.has_waited && self.council.term == self.term()
    }

    /// What the wall clocks of the voters show at `now`. `None` unless a majority has answered.
    pub(crate) fn most_clocks(&self, now: HostTime) -> Option<MostClocks> {
        let voters = &self.raft.as_ref()?.store().conf_state.voters;
        let mut walls: Vec<i64> = voters.iter().filter_map(|id| self.wall_of(*id, now)).collect();
        walls.sort_unstable();
        let quorum = voters.len() / 2 + 1;
        let wall_us = walls[walls.len().checked_sub(quorum)?];
        let near = walls.iter().filter(|us| us.abs_diff(wall_us) <= AGREE_US);
        Some(MostClocks { wall_us, agree: near.count() >= quorum })
    }

    fn wall_of(&self, id: u64, now: HostTime) -> Option<i64> {
        if id == self.raft.as_ref()?.raft.id {
            return Some(now.wall_us);
        }
        let then = self.council.answers.get(&id)?;
        let is_recent = now.mono_us.saturating_sub(then.mono_us) <= ANSWER_AGE_US_MAX;
        is_recent.then(|| then.wall_at(now.mono_us))
    }

    /// How far the wall clock of a voter is ahead of most others. 0 if it agrees, or is not known.
    fn off_us(&self, id: u64, now: HostTime) -> i64 {
        let both = self.wall_of(id, now).zip(self.most_clocks(now));
        let off_us = both.map_or(0, |(wall_us, most)| wall_us.saturating_sub(most.wall_us));
        if off_us.unsigned_abs() > AGREE_US { off_us } else { 0 }
    }

    /// Converts the monotonic time `mono_us` to wall-clock time. Returns `None` if this member has
    /// never received an `Input::Clock`.
    ///
    /// The conversion needs a reading of both clocks. It uses the reading that was saved when a
    /// quorum confirmed this member's wall clock. Without a confirmation, it uses the latest
    /// reading.
    pub fn agreed_wall_us(&self, mono_us: u64) -> Option<i64> {
        self.council.agreed.or(self.host).map(|then| then.wall_at(mono_us))
    }

    /// Compares a new leader's wall clock with those of the other voting members, and asks them for
    /// their time if needed. If a quorum agrees on a different time, the leader hands leadership
    /// over. Called at the end of `Replica::step`.
    pub(crate) fn check_clock_quorum(&mut self, out: &mut Outputs) {
        let (Some(raft), Some(host)) = (&self.raft, self.host) else { return };
        let (term, own_id) = (raft.raft.term, raft.raft.id);
        if raft.raft.state != StateRole::Leader {
            return;
        }
        let new_term = self.council.term != term;
        if new_term {
            self.council = ClockQuorum { term, since_us: host.mono_us, ..ClockQuorum::default() };
        }
        let is_waiting = self.council.agreed.is_none() && !self.council.has_waited;
        if is_waiting && self.quorum_agrees_with_clock_of(own_id) {
            self.council.agreed = Some(host);
        } else if is_waiting {
            self.hand_over(HandoverReason::Clock, out);
            self.council.has_waited = host.mono_us.saturating_sub(self.council.since_us)
                > PATIENCE_US
                && !bugs::is_active(Bug::ClocksMustAgree);
        }
        let pause = if is_waiting { ASK_TICKS } else { WATCH_TICKS };
        if new_term || self.ticks.saturating_sub(self.council.asked_at) >= pause {
            self.council.own_off_us = self.off_us(own_id, host);
            self.council.asked_at = self.ticks;
            self.ask_for_clocks(term, host, out);
        }
    }

    /// Whether the wall clocks of a quorum agree with the wall clock of voter `id`.
    pub(crate) fn quorum_agrees_with_clock_of(&self, id: u64) -> bool {
        let (Some(raft), Some(host)) = (&self.raft, self.host) else { return false };
        let Some(wanted) = self.wall_of(id, host) else { return false };
        let agrees =
            |id: u64| self.wall_of(id, host).is_some_and(|us| us.abs_diff(wanted) <= AGREE_US);
        let majority_agrees = |ids: &[u64]| {
            ids.is_empty() || 2 * ids.iter().filter(|id| agrees(**id)).count() > ids.len()
        };
        let conf = &raft.store().conf_state;
        majority_agrees(&conf.voters) && majority_agrees(&conf.voters_outgoing)
    }

    /// Asks all other voters for their wall clocks.
    fn ask_for_clocks(&self, term: u64, host: HostTime, out: &mut Outputs) {
        let Some(raft) = &self.raft else { return };
        let (identity, conf) = (&raft.store().identity, &raft.store().conf_state);
        let voters: BTreeSet<u64> =
            conf.voters.iter().chain(&conf.voters_outgoing).copied().collect();
        out.messages.extend(voters.into_iter().filter(|id| *id != identity.id).map(|to| {
            let request =
                ClockRequest { term, sent_us: host.mono_us, off_us: self.off_us(to, host) };
            PeerMessage {
                cluster_id: identity.cluster_id.clone(),
                from: identity.id,
                to,
                message: Some(Peer::ClockRequest(request)),
            }
        }));
    }

    /// Answers a leader that asks for this host's wall clock.
    pub(crate) fn on_clock_request(&mut self, to: u64, ask: &ClockRequest, out: &mut Outputs) {
        self.council.own_off_us = ask.off_us;
        if let Some(host) = self.host {
            let reply = ClockReply { term: ask.term, sent_us: ask.sent_us, wall_us: host.wall_us };
            let identity = self.identity();
            out.messages.push(PeerMessage {
                cluster_id: identity.cluster_id,
                from: identity.id,
                to,
                message: Some(Peer::ClockReply(reply)),
            });
        }
    }

    /// Records the wall-clock time that the member `from` has reported. Ignores a reply that took
    /// too long or belongs to an earlier Raft term.
    pub(crate) fn on_clock_reply(&mut self, from: u64, tell: &ClockReply) {
        let (Some(raft), Some(host)) = (&self.raft, self.host) else { return };
        let member = raft.store().is_member(from);
        let Some(round_trip) =
            host.mono_us.checked_sub(tell.sent_us).filter(|us| *us <= ROUND_TRIP_MAX_US)
        else {
            return;
        };
        if member && tell.term == raft.raft.term && tell.term == self.council.term {
            let then = HostTime { mono_us: tell.sent_us + round_trip / 2, wall_us: tell.wall_us };
            self.council.answers.insert(from, then);
        }
    }
}
