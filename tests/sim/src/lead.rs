//! Simulates how a coordinator reacts when the leader changes, and how it passes on raft's replies
//! to requests. A requester either gets an answer, or learns that the result is unknown.
//!
//! The production code for this is in `coordinator/node/src/lib.rs`.

use probity_proto::v1::*;
use probity_replica::{Leadership, Reply};

use crate::client::Answer;
use crate::inventory::QueryState;
use crate::member::{Member, ProberInput, Waiter};
use crate::world::{Event, World};

/// The simulation counts two wall clocks as agreeing if they differ by at most 1.6 s. That is the
/// sum of:
///
/// - 1 s, the difference that the cluster's members tolerate
/// - 0.5 s, the largest error when members compare clocks over the network (half of the longest
///   round trip)
/// - 0.1 s as a margin
const CLOCKS_DIFFER_US: u64 = 1_600_000;
/// For this long after its wall clock jumps, a cluster member is assumed to agree with a new leader
/// about the time.
///
/// The simulation requires that a majority agrees with each new leader. But the leader may have
/// compared the clocks just before the jump, and so could not know about it.
const CLOCK_SET_LATELY_US: u64 = 10_000_000;
/// How long to wait before a proposal that raft did not accept is repeated.
const BUSY_RETRY_US: u64 = 200_000;

impl World {
    /// Updates member `m`'s view of which member leads. If `m` is not the leader, it also tells its
    /// probers to reconnect.
    pub(crate) fn follow_leadership(&mut self, m: usize, leadership: Leadership) {
        let member = &mut self.members[m];
        let Some(node) = &mut member.node else { return };
        let elected = !leadership.leading && leadership.leader == Some(member.id);
        node.leadership = leadership;
        if node.leadership.leading {
            return;
        }
        self.counts.add_n("leader elected", u64::from(elected));
        node.asked = QueryState::default();
        // Replies to earlier proposals for probers are not needed any more.
        node.waiting.retain(|_, w| !matches!(w, Waiter::Prober { .. }));
        let sessions: Vec<u64> = node.sessions.keys().copied().collect();
        for stream in sessions {
            self.not_leader(m, stream);
        }
    }

    /// Starts the grace period of a new leader. This period gives the probers time to find the
    /// leader.
    pub(crate) fn start_grace(&mut self, m: usize, agreed_us: Option<i64>) {
        self.counts.add("leader started to lead");
        let member = &mut self.members[m];
        let Some(node) = &mut member.node else { return };
        node.grace_from = member.clock.mono_us(self.now);
        node.heard.clear();
        let voters = node.replica().status().voters;
        if let Some(wall_us) = agreed_us
            && let Some(detail) = self.wrong_leader_time(m, wall_us, &voters)
        {
            self.violate("time", detail);
        }
    }

    /// Checks that a majority of the voters agree with `wall`, the wall-clock time of the new
    /// leader `m`. Returns an error message if too few agree.
    ///
    /// A voter also counts as agreeing if its clock jumped recently. The leader may have compared
    /// the clocks before that jump.
    fn wrong_leader_time(&self, m: usize, wall: i64, voters: &[u64]) -> Option<String> {
        let agrees = |member: &Member| {
            let set_lately = self.now.saturating_sub(member.clock_set_at) < CLOCK_SET_LATELY_US
                && member.clock_set_at != 0;
            set_lately || member.clock.wall_us(self.now).abs_diff(wall) <= CLOCKS_DIFFER_US
        };
        let agreeing = self
            .members
            .iter()
            .filter(|member| voters.contains(&member.id) && agrees(member))
            .count();
        (2 * agreeing <= voters.len()).then(|| {
            format!(
                "member {m} leads, but only {agreeing} of {} voters agree with its wall clock",
                voters.len()
            )
        })
    }

    /// Handles a reply of the replica; `None` means that no reply arrived in time.
    pub(crate) fn reply(&mut self, m: usize, waiter: Waiter, reply: Option<Reply>) {
        let refused = |result: &CommandResult| {
            matches!(result.result, Some(command_result::Result::Refused(_)))
        };
        let applied = matches!(&reply, Some(Reply::Applied { result, .. }) if !refused(result));
        let is_read = matches!(reply, Some(Reply::ReadReady));
        match waiter {
            Waiter::Call { caller, ask, tries } => self.call_reply(m, caller, *ask, tries, reply),
            Waiter::Read { caller, key } => {
                if is_read {
                    let value = self.members[m]
                        .node
                        .as_ref()
                        .and_then(|n| crate::client::value_of(n.replica().state(), &key));
                    self.answer(m, caller, Answer::Read(value));
                }
            }
            Waiter::Left => {
                if let Some(node) = &mut self.members[m].node {
                    node.left_under_way = false;
                }
            }
            Waiter::Found => {
                if let Some(node) = &mut self.members[m].node {
                    node.asked.under_way = false;
                }
            }
            Waiter::Effect { key } => {
                if let Some(node) = &mut self.members[m].node {
                    node.deliveries.remove(&key);
                }
            }
            Waiter::Confirm(attempt) => self.on_confirmed(m, attempt, is_read),
            Waiter::Commit(attempt) => self.on_committed(m, &attempt, applied),
            Waiter::LateSends => self.on_late_sends_read(m, is_read),
            Waiter::Operator => {}
            Waiter::Prober { stream, command, said } if matches!(reply, Some(Reply::Busy)) => {
                self.counts.add("report proposed again");
                let life = self.members[m].life;
                self.after(BUSY_RETRY_US, Event::ProposeAgain { m, life, stream, command, said });
            }
            Waiter::Prober { stream, said: ProberInput::Hello, .. } => {
                self.joined(m, stream, applied)
            }
            Waiter::Prober { stream, said: ProberInput::Rows, .. } => {
                self.reported(m, stream, applied, None)
            }
            Waiter::Prober { stream, said: ProberInput::Fault(ack), .. } => {
                self.reported(m, stream, applied, Some(ack))
            }
        }
    }

    /// Handles the time-out of a request that member `m` passed to raft. If the request is still
    /// unanswered, the member stops waiting. Requests on behalf of probers never time out.
    ///
    /// `ticket` identifies the request, and `life` identifies the process that made it.
    pub(crate) fn member_expire(&mut self, m: usize, life: u64, ticket: u64) {
        if self.members[m].life != life {
            return;
        }
        let Some(node) = &mut self.members[m].node else { return };
        // A prober's stream waits without a limit while this member leads. Only a loss of
        // leadership can lose such a proposal.
        if matches!(node.waiting.get(&ticket), Some(Waiter::Prober { .. })) {
            self.counts.add("report waited longer than the time limit of callers");
        } else if let Some(waiter) = node.waiting.remove(&ticket) {
            self.reply(m, waiter, None);
        }
    }
}
