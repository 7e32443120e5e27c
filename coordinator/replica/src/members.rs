//! Changes the members of the Raft group: joining, promotion and removal.
//!
//! A single log entry updates both raft's configuration and Probity's record of the member. So the
//! two cannot disagree.
//!
//! A change of voters always uses joint consensus, which has two steps. First the group enters a
//! joint configuration, with the old and new voters together. On a later tick, the current leader
//! proposes to leave that configuration. raft can take the second step automatically, but it loses
//! that step if the leader changes. So Probity does not use that feature.

use probity_core::{number_key, requests};
use probity_proto::bugs::{self, Bug};
use probity_proto::v1::command::Op;
use probity_proto::v1::peer_message::Message as Peer;
use probity_proto::v1::*;
use prost::Message as _;
use raft::{Changer, StateRole, eraftpb};

use crate::Fatal;
use crate::convert;
use crate::interface::{HandoverReason, Outputs, Reply};
use crate::node::Replica;
use crate::store::FormError;
use crate::validate_message::{Claim, NUMBER_MAX};

/// How long a member keeps running after it has applied its own removal.
///
/// The other members may not know of the removal yet. Until they do, they still count this member
/// as a voter, and may need its vote to elect a leader. Without a leader, they would never learn of
/// the removal.
const LINGER_TICKS: u64 = 200;
/// A member believes that it was removed only after its peers have kept replying "not a member" for
/// this many election time-outs.
///
/// A member without a leader asks for votes every one to two time-outs. So a removed member gets
/// the reply several times in this period.
const REMOVED_ELECTIONS: u64 = 5;
/// Another member may claim that this member was removed or has lost log entries. This member
/// forgets such a claim if it is not repeated for this many election time-outs.
const FORGOTTEN_ELECTIONS: u64 = 4;

impl Replica {
    /// Prepares this member to join an existing group. It knows nothing until the leader sends a
    /// snapshot, and until then it neither votes nor counts towards a quorum. A repeated call for
    /// the same group does nothing.
    pub fn join(&mut self, cluster_id: &str) -> Result<(), FormError> {
        let identity = self.identity();
        if identity.cluster_id == cluster_id {
            return Ok(());
        }
        let Some(store) = &mut self.unformed else {
            return Err(FormError::Belongs(identity.cluster_id));
        };
        store.join(cluster_id).map_err(Fatal::Store)?;
        self.start()?;
        Ok(())
    }

    /// Whether this member waits for its first snapshot.
    pub fn joining(&self) -> bool {
        self.raft.as_ref().is_some_and(|r| r.store().joining())
    }

    /// Whether a message may be passed to raft.
    ///
    /// An unknown sender may be a new member that this member has not learnt of yet. So its
    /// requests, such as heartbeats, are accepted. Its votes do not count, because raft counts only
    /// the votes of known voters.
    pub(crate) fn accepts(
        &mut self,
        from: u64,
        m: &RaftMessage,
        out: &mut Outputs,
    ) -> Result<bool, Fatal> {
        use eraftpb::MessageType::*;
        let Some(raft) = &self.raft else { return Ok(false) };
        let is = |wanted: eraftpb::MessageType| m.msg_type == wanted as u32;
        let store = raft.store();
        let identity = store.identity.clone();
        if store.joining() {
            // A new member learns the voters only from a snapshot. So it must not accept a log that
            // starts at the first entry.
            return Ok(is(MsgHeartbeat) || is(MsgSnapshot) || is(MsgAppend) && m.index != 0);
        }
        if store.is_member(from) {
            if is(MsgHeartbeat) && (raft.raft.term..=NUMBER_MAX).contains(&m.term) {
                let last = raft.raft.raft_log.last_index();
                return self.check_claimed_commit(from, m, last);
            }
            // The leader says that this member has lost acknowledged entries. If that is true, this
            // member's vote could elect a leader that lacks those entries.
            let asks = is(MsgRequestVote) || is(MsgRequestPreVote) || is(MsgTimeoutNow);
            if asks && self.said_lost.1.is_recent(self.ticks, self.claim_ticks()) {
                return Ok(false);
            }
            return Ok(true);
        }
        if is(MsgRequestVote) || is(MsgRequestPreVote) {
            let notice = NotMember { applied: self.applied };
            out.messages.push(PeerMessage {
                cluster_id: identity.cluster_id,
                from: identity.id,
                to: from,
                message: Some(Peer::NotMember(notice)),
            });
        }
        Ok([MsgAppend, MsgHeartbeat, MsgSnapshot, MsgRequestVote, MsgRequestPreVote]
            .into_iter()
            .any(is))
    }

    /// Checks the commit index in a leader's heartbeat. Returns false if the index is beyond
    /// `last`, the end of this member's log. Such a heartbeat would make raft panic.
    ///
    /// A leader sends a commit index only if this member has acknowledged the entries up to that
    /// index. So if several heartbeats point beyond the end of the log, the disk has lost entries.
    /// The function then returns a fatal error.
    fn check_claimed_commit(
        &mut self,
        leader: u64,
        m: &RaftMessage,
        last: u64,
    ) -> Result<bool, Fatal> {
        let forgotten = self.claim_ticks();
        let (of, claim) = &mut self.said_lost;
        if *of != (leader, m.term) {
            (*of, *claim) = ((leader, m.term), Claim::default());
        }
        if m.commit <= last {
            claim.refute();
            return Ok(true);
        }
        if claim.record(self.ticks, 0, forgotten) {
            return Err(Fatal::Lost { acknowledged: m.commit, last });
        }
        Ok(false)
    }

    /// Returns the number of ticks after which this member forgets a `Claim` that is not repeated.
    /// A claim is another member's statement that this member was removed or has lost log entries.
    fn claim_ticks(&self) -> u64 {
        FORGOTTEN_ELECTIONS * self.election_ticks()
    }

    /// Handles a "not a member" reply, which suggests that this member was removed from the Raft
    /// group. This member stops if it has no leader and keeps getting these replies for several
    /// election time-outs.
    ///
    /// A reply is ignored if its sender has applied fewer entries than this member. The sender's
    /// list of members may then be outdated.
    pub(crate) fn on_not_member(&mut self, notice: &NotMember) -> Result<(), Fatal> {
        let led = self.raft.as_ref().is_some_and(|r| r.raft.leader_id != raft::INVALID_ID);
        if self.joining() || led || notice.applied < self.applied || notice.applied > NUMBER_MAX {
            return Ok(());
        }
        let elections = REMOVED_ELECTIONS * self.election_ticks();
        let forgotten = self.claim_ticks();
        if self.said_removed.record(self.ticks, elections, forgotten) {
            return Err(Fatal::Removed { index: notice.applied });
        }
        Ok(())
    }

    /// Proposes a change of members.
    pub(crate) fn configure(&mut self, tag: u64, command: Command, out: &mut Outputs) {
        if self.is_applying() {
            // The state is needed to answer a repeated request.
            out.replies.push((tag, Reply::Busy));
            return;
        }
        if let Some(result) = requests::find(&self.state, &command.actor, &command.request_id) {
            out.replies.push((tag, Reply::Applied { index: self.applied, result }));
            return;
        }
        let incarnation = self.incarnation;
        let Some(raft) = &mut self.raft else { return };
        if raft.raft.state != StateRole::Leader {
            let leader = (raft.raft.leader_id != 0).then_some(raft.raft.leader_id);
            out.replies.push((tag, Reply::NotLeader { leader }));
            return;
        }
        let under_way =
            raft.raft.has_pending_conf() || !raft.store().conf_state.voters_outgoing.is_empty();
        let change = if under_way {
            Err("another change of members is in progress: try again later".to_owned())
        } else {
            self.conf_change_for(&command)
        };
        let Some(raft) = &mut self.raft else { return };
        match change {
            Ok(change) => {
                let context = [incarnation.to_le_bytes(), tag.to_le_bytes()].concat();
                if raft.propose_conf_change(context, change).is_err() {
                    out.replies.push((tag, Reply::Busy));
                }
            }
            Err(message) => out.replies.push((tag, Reply::refused(self.applied, message))),
        }
    }

    /// Translates a command that adds, promotes or removes a member into a raft configuration
    /// change. If the change is not possible, the error explains why.
    fn conf_change_for(&self, command: &Command) -> Result<eraftpb::ConfChangeV2, String> {
        use eraftpb::ConfChangeType::*;
        let Some(raft) = &self.raft else {
            return Err("this member belongs to no group".to_owned());
        };
        let store = raft.store();
        let single = |change_type, node_id| eraftpb::ConfChangeSingle {
            change_type,
            node_id,
            ..Default::default()
        };
        let mut changes = Vec::new();
        match &command.op {
            Some(Op::AddMember(op)) => {
                let id = op.member.as_ref().map_or(0, |m| m.id);
                if id == 0 || store.is_member(id) {
                    return Err(format!("{id:x} is a member already"));
                }
                changes.push(single(AddLearnerNode, id));
            }
            Some(Op::PromoteMember(op)) => {
                if !store.conf_state.learners.contains(&op.id) {
                    return Err(format!("{:x} is not a learner", op.id));
                }
                changes.push(single(AddNode, op.id));
                let replaces = self.state.members.get(&number_key(op.id)).map_or(0, |m| m.replaces);
                if store.is_member(replaces) {
                    changes.push(single(RemoveNode, replaces));
                }
            }
            Some(Op::RemoveMember(op)) => {
                if !store.is_member(op.id) {
                    return Err(format!("{:x} is not a member", op.id));
                }
                if op.id == store.identity.id {
                    return Err("the leader does not remove itself: hand leadership over first \
                        (`probity cluster transfer`)"
                        .to_owned());
                }
                changes.push(single(RemoveNode, op.id));
            }
            _ => return Err("the command does not change members".to_owned()),
        }
        let voters_stay = changes.iter().all(|c| {
            c.change_type == AddLearnerNode
                || store.conf_state.learners.contains(&c.node_id) && c.change_type == RemoveNode
        });
        let transition = if voters_stay {
            eraftpb::ConfChangeTransition::Auto
        } else {
            eraftpb::ConfChangeTransition::Explicit
        };
        Ok(eraftpb::ConfChangeV2 {
            transition,
            changes: changes.into(),
            context: command.encode_to_vec().into(),
            ..Default::default()
        })
    }

    /// Advances membership changes on the leader, once per tick. The leader proposes to leave a
    /// joint configuration (old and new voters together), and promotes learners that have caught
    /// up.
    pub(crate) fn manage_members(&mut self, out: &mut Outputs) {
        let Some(raft) = &mut self.raft else { return };
        let own = raft.raft.id;
        if raft.raft.state != StateRole::Leader
            || raft.raft.has_pending_conf()
            || raft.raft.lead_transferee.is_some()
        {
            return;
        }
        let conf = raft.store().conf_state.clone();
        if !conf.voters.contains(&own) {
            // This leader is being removed. It keeps leading until another voter can take over.
            self.hand_over(HandoverReason::Removed, out);
            return;
        }
        if !conf.voters_outgoing.is_empty() {
            // Propose to leave the joint configuration. raft refuses only during a handover of
            // leadership, and then the next leader proposes it.
            let _ = raft.propose_conf_change(Vec::new(), eraftpb::ConfChangeV2::default());
            return;
        }
        let Some(learner) = conf.learners.iter().copied().find(|id| self.caught_up(*id)) else {
            return;
        };
        if self.state.members.get(&number_key(learner)).is_some_and(|m| m.replaces == own) {
            self.hand_over(HandoverReason::Removed, out);
            return;
        }
        let command = Command {
            version: 1,
            op: Some(Op::PromoteMember(PromoteMember { id: learner })),
            ..Command::default()
        };
        if let (Ok(change), Some(raft)) = (self.conf_change_for(&command), &mut self.raft) {
            let _ = raft.propose_conf_change(Vec::new(), change);
        }
    }

    /// Whether the member `id` has answered this member within the last two election time-outs, and
    /// stores the entries that it gets.
    ///
    /// The raft crate has its own "recently active" flag, which this function does not use. The
    /// crate clears that flag at regular intervals, and every member then looks silent for a
    /// moment.
    pub(crate) fn answers(&self, id: u64) -> bool {
        let lately = 2 * self.election_ticks();
        let is_heard =
            self.heard.get(&id).is_some_and(|at| self.ticks.saturating_sub(*at) <= lately);
        let is_stalled = self.acknowledgements.is_stalled(id, self.slow.ticks);
        is_heard && (!is_stalled || bugs::is_active(Bug::AnyMessageCounts))
    }

    /// Applies a committed membership change. The affected member's record and raft's configuration
    /// both change, or neither does. The change is on the disk before this member acts on it.
    pub(crate) fn apply_conf_change(
        &mut self,
        entry: &eraftpb::Entry,
        out: &mut Outputs,
    ) -> Result<(), Fatal> {
        let unreadable = || Fatal::Entry { index: entry.index };
        let change = convert::to_conf_change(&entry.data).map_err(|()| unreadable())?;
        let Some(raft) = &mut self.raft else { return Ok(()) };
        let mut accepted = is_possible(raft.raft.prs(), &change);
        if !change.context.is_empty() {
            let command = Command::decode(&change.context[..]).map_err(|_| unreadable())?;
            let reply = if accepted {
                let result = probity_core::apply(&mut self.state, entry.index, &command);
                self.check_version()?;
                // If the result has an older index, this request was answered before. Then its
                // change was made before, too.
                accepted = matches!(
                    &result.result,
                    Some(command_result::Result::Applied(applied)) if applied.index == entry.index
                );
                Reply::Applied { index: entry.index, result }
            } else {
                Reply::refused(
                    entry.index,
                    "the members have changed in the meantime: try again".to_owned(),
                )
            };
            out.replies.extend(self.own_tag(&entry.context).map(|tag| (tag, reply)));
        }
        self.applied = entry.index;
        let Some(raft) = &mut self.raft else { return Ok(()) };
        if accepted {
            let conf_state = raft.apply_conf_change(&change)?;
            let store = raft.mut_store();
            store.conf_state = convert::from_conf_state(&conf_state);
            self.heard.retain(|id, _| store.is_member(*id));
            self.outdate_snapshots();
        }
        self.flush()?;
        let Some(raft) = &mut self.raft else { return Ok(()) };
        let own = raft.raft.id;
        if !raft.store().joining() && !raft.store().is_member(own) {
            self.removed_at.get_or_insert((entry.index, self.ticks));
            if raft.raft.state != StateRole::Follower {
                // This member became the leader during its own removal. raft panics if the leader
                // is not in the group, so step down.
                let term = raft.raft.term;
                raft.raft.become_follower(term, raft::INVALID_ID);
            }
        }
        Ok(())
    }

    /// Stops this member when enough time has passed since its removal.
    pub(crate) fn end_after_removal(&self) -> Result<(), Fatal> {
        match self.removed_at {
            Some((index, at)) if self.ticks - at >= LINGER_TICKS => Err(Fatal::Removed { index }),
            _ => Ok(()),
        }
    }
}

/// Whether raft will accept a membership change. All members have the same configuration when they
/// apply the change, so they all get the same result.
fn is_possible(tracker: &raft::ProgressTracker, change: &eraftpb::ConfChangeV2) -> bool {
    let mut changer = Changer::new(tracker);
    if change.leave_joint() {
        changer.leave_joint().is_ok()
    } else if let Some(auto_leave) = change.enter_joint() {
        changer.enter_joint(auto_leave, &change.changes).is_ok()
    } else {
        changer.simple(&change.changes).is_ok()
    }
}
