//! Simulates an operator who maintains the cluster. The operator adds, replaces and removes
//! members, and moves the leadership. The operator also upgrades the members' software, and raises
//! the command version.
//!
//! Only one membership change is in progress at a time. The operator retries that change until it
//! is complete, as a person would.

use probity_core::{COMMAND_VERSION, LAST_RELEASE_VERSION};
use probity_proto::v1::command::Op;
use probity_proto::v1::*;
use probity_replica::Status;

use crate::member::{Request, Waiter, command};
use crate::world::{Event, World};

/// How often the operator checks the change.
const CHECK_EVERY_US: u64 = 500_000;

/// A change of members that is not complete yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Change {
    /// Host `m` joins the group. `replaces` is the id of the member that it replaces, or 0 for
    /// none.
    Join { m: usize, replaces: u64 },
    /// A member is removed.
    Remove { m: usize },
}

impl Change {
    pub(crate) fn host(self) -> usize {
        match self {
            Change::Join { m, .. } | Change::Remove { m } => m,
        }
    }
}

impl World {
    /// The leader, and its view of the group.
    pub(crate) fn group(&self) -> Option<(usize, Status)> {
        let leader = self.leader()?;
        Some((leader, self.members[leader].node.as_ref()?.replica().status()))
    }

    /// Returns the cluster member that has a damaged disk, even if the damage has not been noticed
    /// yet. Until that member is replaced, the simulation must keep all other members' disks
    /// intact.
    pub(crate) fn fragile(&self) -> Option<usize> {
        self.members
            .iter()
            .position(|member| !member.gone && (member.damaged || member.disk.is_rotten()))
    }

    /// Starts at most one change to the cluster: a leadership transfer, or the addition, removal or
    /// replacement of a member. `turn` is a random number that picks the change. If that change is
    /// not possible now, tries to replace a member instead. While a membership change is in
    /// progress, only a leadership transfer can start.
    pub(crate) fn change_members(&mut self, turn: u64) {
        let Some((leader, status)) = self.group() else { return };
        let in_group = |m: &usize| status.voters.contains(&self.members[*m].id);
        let voters: Vec<usize> = (0..self.members.len()).filter(in_group).collect();
        let others: Vec<usize> = voters.iter().copied().filter(|m| *m != leader).collect();
        let spare_host = self.members.iter().position(|member| member.gone);
        if others.is_empty() && spare_host.is_none() {
            return;
        }
        let other = others.get(turn as usize % others.len().max(1)).copied();
        match (turn / 8 % 4, other, spare_host) {
            (0, Some(to), _) => {
                let to = self.members[to].id;
                self.request(leader, Request::Transfer(to));
            }
            _ if self.change.is_some() => {}
            (1, _, Some(m)) if voters.len() < 5 && self.fragile().is_none() => {
                self.members[m].renew(m);
                self.checks.renewed(m);
                self.start_change(Change::Join { m, replaces: 0 });
            }
            (2, Some(m), _) if voters.len() > 3 => self.start_change(Change::Remove { m }),
            // A replacement needs a quorum without the replaced member.
            (_, Some(m), _) if voters.len() >= 3 => {
                let m = self.fragile().unwrap_or(m);
                if in_group_ids(&status, self.members[m].id) {
                    self.replace(m);
                }
            }
            _ => {}
        }
    }

    /// Discards the disk of a member. A new member on the same host replaces that member.
    pub(crate) fn replace(&mut self, m: usize) {
        if self.change.is_some_and(|c| c != Change::Remove { m })
            && !matches!(self.change, Some(Change::Join { m: joining, .. }) if joining == m)
        {
            // Another change is running. `operator_turn` starts the replacement afterwards.
            return;
        }
        let replaces = match self.change {
            // The previous replacement has not joined yet, so the new one replaces the same member.
            Some(Change::Join { replaces, .. }) if !self.is_known(self.members[m].id) => replaces,
            Some(Change::Join { .. } | Change::Remove { .. }) | None => self.members[m].id,
        };
        if self.members[m].node.is_some() {
            self.end_member(m, false);
        }
        self.members[m].renew(m);
        self.checks.renewed(m);
        self.start_change(Change::Join { m, replaces });
    }

    /// Whether the leader knows a member with this id.
    fn is_known(&self, id: u64) -> bool {
        self.group().is_some_and(|(_, status)| in_group_ids(&status, id))
    }

    fn start_change(&mut self, change: Change) {
        (self.change, self.settled_at) = (Some(change), None);
        self.counts.add(match change {
            Change::Join { replaces: 0, .. } => "join started",
            Change::Join { .. } => "replacement started",
            Change::Remove { .. } => "removal started",
        });
        if let Change::Join { m, .. } = change {
            self.at(self.now, Event::StartMember { m });
        }
        self.at(self.now, Event::Operator);
    }

    pub(crate) fn operator_turn(&mut self) {
        let Some(change) = self.change else {
            // Replaces a member whose damage was found during another change.
            if let Some(m) = self.members.iter().position(|member| member.damaged && !member.gone) {
                self.replace(m);
            }
            return;
        };
        if let Some((leader, status)) = self.group() {
            self.continue_change(change, leader, &status);
        }
        // One more turn follows the end of the change, for damaged members that wait for a
        // replacement.
        self.after(CHECK_EVERY_US, Event::Operator);
    }

    fn continue_change(&mut self, change: Change, leader: usize, status: &Status) {
        let settled = status.voters_outgoing.is_empty();
        match change {
            Change::Join { m, replaces } => {
                let id = self.members[m].id;
                if status.voters.contains(&id) && settled && !status.voters.contains(&replaces) {
                    if self.is_over(leader, status) {
                        self.counts.add(if replaces == 0 {
                            "member joined"
                        } else {
                            "member replaced"
                        });
                        self.change = None;
                    }
                    return;
                }
                self.settled_at = None;
                if in_group_ids(status, id) {
                    self.join(m);
                } else if replaces != 0 && settled && !in_group_ids(status, replaces) {
                    // The old member was removed in the meantime. The new one therefore joins
                    // without replacing a member.
                    self.change = Some(Change::Join { m, replaces: 0 });
                } else {
                    let runs = self.members[leader]
                        .node
                        .as_ref()
                        .map_or(1, |n| n.replica().state().meta().version);
                    if self.members[m].build < runs {
                        // The cluster asks the operator to upgrade the new member first.
                        self.counts.add("join refused for an older build");
                        self.members[m].build = runs;
                        if self.members[m].node.is_some() {
                            self.crash_member(m, false);
                        }
                    }
                    let member = MemberRecord { replaces, ..self.members[m].record(m) };
                    self.configure(leader, Op::AddMember(AddMember { member: Some(member) }));
                }
            }
            Change::Remove { m } if m == leader => {
                if let Some(to) = status.voters.iter().find(|id| **id != self.members[m].id) {
                    self.request(leader, Request::Transfer(*to));
                }
            }
            Change::Remove { m } => {
                let id = self.members[m].id;
                if in_group_ids(status, id) || !settled {
                    self.settled_at = None;
                    self.configure(leader, Op::RemoveMember(RemoveMember { id }));
                } else if self.is_over(leader, status) {
                    self.counts.add("member removed");
                    self.change = None;
                    self.retire(m);
                }
            }
        }
    }

    /// Whether a quorum knows that the membership change is complete. Members learn this only with
    /// the next log entry. So this function proposes one more entry, and returns true once that
    /// entry is committed. `cluster join`, `replace` and `remove` wait in the same way.
    fn is_over(&mut self, leader: usize, status: &Status) -> bool {
        if self.settled_at.is_none() {
            self.settled_at = Some(status.last);
            self.request(leader, Request::Propose(command(Op::Tick(Tick {})), Waiter::Operator));
        }
        let over = self.settled_at.is_some_and(|at| status.commit > at);
        if over {
            self.settled_at = None;
        }
        over
    }

    fn configure(&mut self, leader: usize, op: Op) {
        self.changes_asked += 1;
        let command =
            Command { request_id: format!("operator-{}", self.changes_asked), ..*command(op) };
        self.request(leader, Request::Configure(Box::new(command)));
    }

    /// Simulates one step of an upgrade, picked by the random number `turn`. One kind of step
    /// raises the cluster's command version. The other kind restarts a member with newer or older
    /// software. The older software must fail to start once the cluster uses the new version.
    pub(crate) fn upgrade(&mut self, turn: u64) {
        let m = turn as usize % self.members.len();
        let raised = self
            .members
            .iter()
            .filter_map(|m| m.node.as_ref())
            .any(|n| n.replica().state().meta().version >= COMMAND_VERSION);
        match turn / 8 % 5 {
            0 | 1 if !raised => {
                if let Some((leader, _)) = self.group() {
                    self.counts.add("new cluster version requested");
                    self.request(
                        leader,
                        Request::Propose(
                            command(Op::SetClusterVersion(SetClusterVersion {
                                version: COMMAND_VERSION,
                            })),
                            Waiter::Operator,
                        ),
                    );
                }
            }
            step => {
                let build = if step == 4 || raised && step < 3 {
                    LAST_RELEASE_VERSION
                } else {
                    COMMAND_VERSION
                };
                let member = &mut self.members[m];
                if member.node.is_some() && member.build != build {
                    member.build = build;
                    self.counts.add(if build == COMMAND_VERSION {
                        "member started with a newer build"
                    } else {
                        "member started with an older build"
                    });
                    self.crash_member(m, false);
                }
            }
        }
    }

    /// Updates the member records in the cluster's state. Each record says which command version
    /// its member supports. If a running member's record is out of date, the leader proposes a new
    /// record. A real coordinator does this in `keep_own_record`.
    pub(crate) fn announce(&mut self, leader: usize) {
        let Some(node) = &self.members[leader].node else { return };
        let records = node.replica().state().members.iter();
        let stale = records.filter_map(|record| {
            let m = self.member_of(record.id)?;
            let member = &self.members[m];
            (member.node.is_some() && record.max_command_version != member.build)
                .then(|| member.record(m))
        });
        let stale: Vec<MemberRecord> = stale.collect();
        for member in stale {
            self.request(
                leader,
                Request::Propose(
                    command(Op::PutMember(PutMember { member: Some(member) })),
                    Waiter::Operator,
                ),
            );
        }
    }
}

fn in_group_ids(status: &Status, id: u64) -> bool {
    [&status.voters, &status.voters_outgoing, &status.learners].iter().any(|ids| ids.contains(&id))
}
