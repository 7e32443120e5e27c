//! Checks that a new leader's wall clock agrees with the clocks of a quorum.
//!
//! Every proposal contains a time, so the leader proposes nothing before this check has passed. The
//! leader asks all voters for their wall clocks and ignores slow answers. If a quorum agrees on a
//! different time, the leader transfers leadership to a member of that quorum.
//!
//! The check is made once per term. Afterwards, log time follows only the leader's monotonic clock.

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::bugs::{self, Bug};
use probity_proto::v1::peer_message::Message as Peer;
use probity_proto::v1::*;
use raft::StateRole;

use crate::interface::{HandoverReason, Outputs};
use crate::node::Replica;

/// Wall clocks agree if they differ by at most this much.
const AGREE_US: u64 = 1_000_000;
/// The maximum round trip of a request for a voter's wall clock. A slower answer is too inaccurate
/// and is ignored.
const ROUND_TRIP_MAX_US: u64 = 1_000_000;
/// The number of ticks after which the leader asks the voters for their clocks again.
const ASK_TICKS: u64 = 2;

/// The clocks of this host at one moment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HostTime {
    /// The monotonic clock. It never goes back.
    pub mono_us: u64,
    /// The wall clock. An operator or NTP may set it at any time.
    pub wall_us: i64,
}

impl HostTime {
    /// Converts the monotonic time `mono_us` to wall-clock time. This assumes that the wall clock
    /// is not changed in between.
    fn wall_at(self, mono_us: u64) -> i64 {
        self.wall_us.saturating_add_unsigned(mono_us).saturating_sub_unsigned(self.mono_us)
    }
}

/// What a leader knows about the clocks of the other voters.
#[derive(Debug, Default)]
pub(crate) struct ClockQuorum {
    term: u64,
    /// This host's clocks at the moment when a quorum agreed. They are saved because the wall clock
    /// may be changed before the leader starts to propose.
    agreed: Option<HostTime>,
    asked_at: u64,
    /// Each voter's wall clock, calculated back to the moment when this host's monotonic clock was
    /// 0. This host's wall clock cannot be the reference, because it may be changed between two
    /// answers.
    wall_at_0_us: BTreeMap<u64, i64>,
}

impl Replica {
    /// Whether this leader may propose, because the wall clocks of a quorum agree with its own. The
    /// check is skipped if the host has never passed its clocks to this member.
    pub fn clocks_agree(&self) -> bool {
        let Some(raft) = &self.raft else { return true };
        let settled = self.council.agreed.is_some() && self.council.term == raft.raft.term;
        self.host.is_none() || settled || bugs::is_active(Bug::WallClockUnchecked)
    }

    /// Converts the monotonic time `mono_us` to the wall-clock time that the quorum agreed on. If
    /// no quorum has agreed, it uses the host's own wall clock.
    pub fn agreed_wall_us(&self, mono_us: u64) -> Option<i64> {
        self.council.agreed.or(self.host).map(|then| then.wall_at(mono_us))
    }

    /// Runs at the end of each step. A leader asks the other voters and compares their clocks. It
    /// transfers leadership if a quorum agrees on a time that differs from its own.
    pub(crate) fn check_clock_quorum(&mut self, out: &mut Outputs) {
        let (Some(raft), Some(host)) = (&self.raft, self.host) else { return };
        let (term, own_id) = (raft.raft.term, raft.raft.id);
        if raft.raft.state != StateRole::Leader {
            return;
        }
        let new_term = self.council.term != term;
        if new_term {
            self.council = ClockQuorum { term, ..ClockQuorum::default() };
        }
        if self.council.agreed.is_some() {
            return;
        }
        if self.quorum_agrees_with_clock_of(own_id) {
            self.council.agreed = Some(host);
            return;
        }
        self.hand_over(HandoverReason::Clock, out);
        if new_term || self.ticks.saturating_sub(self.council.asked_at) >= ASK_TICKS {
            self.council.asked_at = self.ticks;
            self.ask_for_clocks(term, host, out);
        }
    }

    /// Whether the wall clocks of a quorum agree with the wall clock of voter `id`.
    pub(crate) fn quorum_agrees_with_clock_of(&self, id: u64) -> bool {
        let (Some(raft), Some(host)) = (&self.raft, self.host) else { return false };
        // How far the wall clock of a voter is ahead of ours.
        let offset_of = |id: u64| {
            if id == raft.raft.id {
                Some(0)
            } else {
                self.council.wall_at_0_us.get(&id).map(|at_0| at_0.saturating_sub(host.wall_at(0)))
            }
        };
        let Some(wanted) = offset_of(id) else { return false };
        let agrees = |id: u64| offset_of(id).is_some_and(|us| us.abs_diff(wanted) <= AGREE_US);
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
            let request = ClockRequest { term, sent_us: host.mono_us };
            PeerMessage {
                cluster_id: identity.cluster_id.clone(),
                from: identity.id,
                to,
                message: Some(Peer::ClockRequest(request)),
            }
        }));
    }

    /// Answers a leader that asks for this host's wall clock.
    pub(crate) fn on_clock_request(&self, to: u64, ask: &ClockRequest, out: &mut Outputs) {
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

    /// Stores the wall clock that a voter has reported. Replies that took too long or belong to an
    /// earlier term are ignored.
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
            self.council.wall_at_0_us.insert(from, then.wall_at(0));
        }
    }
}
