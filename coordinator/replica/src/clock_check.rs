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
/// How long another member may take to answer when the leader asks it for the time. A later answer
/// is ignored, because its time is too inaccurate.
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
    /// Converts the monotonic time `mono_us` to wall-clock time. The conversion assumes that the
    /// two clocks keep the offset that they have in `self`.
    fn wall_at(self, mono_us: u64) -> i64 {
        self.wall_us.saturating_add_unsigned(mono_us).saturating_sub_unsigned(self.mono_us)
    }
}

/// What a leader knows about the clocks of the other voters.
#[derive(Debug, Default)]
pub(crate) struct ClockQuorum {
    term: u64,
    /// The leader's own clock readings at the moment when a quorum confirmed its wall clock. `None`
    /// until then.
    ///
    /// The leader sets the cluster's clock from these saved readings. So a later jump of its wall
    /// clock has no effect.
    agreed: Option<HostTime>,
    asked_at: u64,
    /// What each voter's wall clock showed when this machine's monotonic clock was at zero. The key
    /// is the member id.
    ///
    /// The leader calculates these values from the voters' replies. The replies arrive at different
    /// moments, so comparing them needs a common reference point. The monotonic clock provides that
    /// point, because the wall clock may jump between two replies.
    wall_at_0_us: BTreeMap<u64, i64>,
}

impl Replica {
    /// Whether a quorum has confirmed this leader's wall clock. The leader must not propose
    /// commands before that. Always true if this member has never received an `Input::Clock`,
    /// because there is then nothing to compare.
    pub fn clocks_agree(&self) -> bool {
        let Some(raft) = &self.raft else { return true };
        let settled = self.council.agreed.is_some() && self.council.term == raft.raft.term;
        self.host.is_none() || settled || bugs::is_active(Bug::WallClockUnchecked)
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
            self.council.wall_at_0_us.insert(from, then.wall_at(0));
        }
    }
}
