//! Hands leadership over to another voter.
//!
//! A leader gives up its leadership for one of the reasons in [`HandoverReason`]. The modules that
//! watch members, disks and clocks decide when. This module chooses the successor, starts the
//! transfer, and reports it as a [`Handover`].
//!
//! raft gives up a transfer after one election time-out. Then this member still leads, and may try
//! again.

use std::cmp::Reverse;

use probity_proto::v1::peer_message::Message as Peer;
use probity_proto::v1::*;
use raft::eraftpb::MessageType;
use raft::{ProgressState, StateRole};

use crate::interface::{Handover, HandoverReason, Outputs, Reply};
use crate::node::Replica;

/// A member counts as caught up if its log is at most this many entries behind the leader's.
const CAUGHT_UP_ENTRIES: u64 = 64;

impl Replica {
    /// Starts to hand leadership over, if a voter can take over and no transfer is in progress.
    /// Returns whether a transfer has begun.
    pub(crate) fn hand_over(&mut self, reason: HandoverReason, out: &mut Outputs) -> bool {
        let in_progress = self.raft.as_ref().is_some_and(|r| r.raft.lead_transferee.is_some());
        if in_progress {
            return false;
        }
        let Some(to) = self.successor(reason) else { return false };
        self.transfer_to(to, reason, out);
        true
    }

    /// Hands leadership to the voter that an operator has chosen.
    pub(crate) fn transfer(&mut self, tag: u64, to: u64, out: &mut Outputs) {
        let Some(raft) = &self.raft else { return };
        if raft.raft.state != StateRole::Leader {
            let leader = (raft.raft.leader_id != 0).then_some(raft.raft.leader_id);
            out.replies.push((tag, Reply::NotLeader { leader }));
            return;
        }
        let index = self.applied;
        if !self.could_lead(to) {
            let message = format!(
                "{to:x} cannot take over: only another voter that responds and has caught up can \
                 lead"
            );
            out.replies.push((tag, Reply::refused(index, message)));
            return;
        }
        self.transfer_to(to, HandoverReason::Operator, out);
        let applied = Applied { index, ..Applied::default() };
        let result = CommandResult { result: Some(command_result::Result::Applied(applied)) };
        out.replies.push((tag, Reply::Applied { index, result }));
    }

    fn transfer_to(&mut self, to: u64, reason: HandoverReason, out: &mut Outputs) {
        if let Some(raft) = &mut self.raft {
            raft.transfer_leader(to);
            out.handovers.push(Handover { to, reason });
        }
    }

    /// Hands leadership over when the disk is full. Raft's normal transfer cannot run then. So this
    /// member picks a successor and sends it `MsgTimeoutNow` directly. This shortcut is always
    /// safe, because the message only makes the successor start an election at once.
    pub(crate) fn hand_over_without_raft(&self, out: &mut Outputs) {
        let reason = HandoverReason::FullDisk;
        let Some(to) = self.successor(reason) else { return };
        let identity = self.identity();
        let timeout_now = RaftMessage {
            msg_type: MessageType::MsgTimeoutNow as u32,
            term: self.term(),
            ..RaftMessage::default()
        };
        out.messages.push(PeerMessage {
            cluster_id: identity.cluster_id,
            from: identity.id,
            to,
            message: Some(Peer::Raft(timeout_now)),
        });
        out.handovers.push(Handover { to, reason });
    }

    /// The voter to which this leader would hand leadership over: the one with the longest log. If
    /// several logs are equally long, the fastest disk decides.
    pub(crate) fn successor(&self, reason: HandoverReason) -> Option<u64> {
        let raft = self.raft.as_ref().filter(|r| r.raft.state == StateRole::Leader)?;
        let voters = raft.store().conf_state.voters.iter().copied();
        voters.filter(|id| self.could_lead(*id) && self.solves(reason, *id)).max_by_key(|id| {
            let matched = raft.raft.prs().get(*id).map_or(0, |p| p.matched);
            let commit_us = self.disks.commit_us(*id, self.ticks).unwrap_or(u64::MAX);
            (matched, Reverse(commit_us), *id)
        })
    }

    /// Whether handing leadership to the voter `id` solves the problem that `reason` names.
    fn solves(&self, reason: HandoverReason, id: u64) -> bool {
        match reason {
            HandoverReason::Operator | HandoverReason::Removed | HandoverReason::FullDisk => true,
            HandoverReason::StateDiffers => self.has_right_state(id),
            HandoverReason::SlowDisk => self.has_much_faster_disk(id),
            HandoverReason::Clock => self.quorum_agrees_with_clock_of(id),
        }
    }

    /// Whether the voter `id` could take over leadership from this member at once.
    pub(crate) fn could_lead(&self, id: u64) -> bool {
        self.raft.as_ref().is_some_and(|r| {
            r.raft.id != id && r.store().conf_state.voters.contains(&id) && self.caught_up(id)
        })
    }

    /// Whether a member answers, does not wait for a snapshot, and has nearly all entries.
    pub(crate) fn caught_up(&self, id: u64) -> bool {
        let Some(raft) = &self.raft else { return false };
        let last = raft.raft.raft_log.last_index();
        // A member that was just added has not confirmed any entry.
        let near = |p: &raft::Progress| {
            p.matched != 0
                && p.state != ProgressState::Snapshot
                && p.matched + CAUGHT_UP_ENTRIES >= last
        };
        self.answers(id) && raft.raft.prs().get(id).is_some_and(near)
    }
}
