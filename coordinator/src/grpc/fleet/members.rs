//! Adds and removes members, hands leadership over, and writes backups.
//!
//! This module serves operators (`probity cluster ...`). The background work is elsewhere:
//! `members/upkeep.rs` invites learners and queries silent members, and `members/records.rs` keeps
//! each member's record up to date.

use std::time::Duration;

use probity_coordinator_node::Node;
use probity_core::{State, members};
use probity_proto::v1::command::Op;
use probity_proto::v1::*;
use probity_rpc::refusal::Refusal;
use probity_rpc::v1::*;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Status};

use crate::auth::Admitted;
use crate::grpc::service::OperatorService;
use crate::member_group::Group;
use crate::members::find::identify;

/// How long to wait for the new leader after a transfer.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(3);

/// How long to wait for Raft to finish changing the set of voting members. A change finishes within
/// this time if a quorum is reachable.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(10);

/// How many parts of a backup may wait for a slow reader.
const BACKUP_PARTS: usize = 2;

/// Returns a warning for the operator if `voters` is a poor number of voting members for a Raft
/// cluster. Poor numbers are 1, any even number, and anything above 5.
fn notes(voters: usize) -> Vec<String> {
    match voters {
        1 => vec!["1 voter: if it is lost, the cluster is lost".to_owned()],
        n if n.is_multiple_of(2) => vec![format!(
            "{n} voters survive the loss of {}, the same as {} would: add or remove one \
             (want 1, 3 or 5)",
            (n - 1) / 2,
            n - 1
        )],
        n if n > 5 => {
            vec![format!("{n} voters: every change waits for {} acks; want 1, 3 or 5", n / 2 + 1)]
        }
        _ => Vec::new(),
    }
}

fn failed_precondition(message: String) -> Status {
    Status::failed_precondition(message)
}

impl OperatorService {
    /// Handles `cluster join` and `cluster replace`. For a member that has moved with its data, it
    /// stores the new address.
    pub(crate) async fn add(
        &self,
        request: Request<JoinMemberRequest>,
    ) -> Result<MembershipReply, Status> {
        let admitted = Admitted::of(&request)?;
        self.must_lead_or_hint().await?;
        let asked = request.get_ref().clone();
        let found =
            identify(&asked.address, self.config.tls.as_ref(), None).await.map_err(|e| {
                failed_precondition(format!(
                    "{e} (start it first: `probity coordinator \
                --config FILE`, with an empty data directory unless it only moves)"
                ))
            })?;
        let group = Group::of(&self.node).await.map_err(Status::from)?;
        let replaced = if asked.replaces.is_empty() {
            None
        } else {
            Some(group.find(&asked.replaces)?.clone())
        };
        let added = found.id;
        let record = MemberRecord {
            id: found.id,
            name: found.name.clone(),
            address: found.address.clone(),
            http_address: found.http_address.clone(),
            software_version: found.software_version.clone(),
            max_command_version: found.max_command_version,
            replaces: replaced.as_ref().map_or(0, |m| m.id),
            ..MemberRecord::default()
        };
        let is_new = !group.voters.contains(&found.id) && !group.learners.contains(&found.id);
        if is_new {
            check_newcomer(&group, &found, replaced.as_ref())?;
            let command = admitted.command(
                &asked.request_id,
                Op::AddMember(AddMember { member: Some(record.clone()) }),
            );
            self.node.configure(command).await.map_err(Status::from)?;
        } else if let Some(known) = group.members.iter().find(|m| m.id == found.id)
            && known.address != found.address
        {
            let MemberRecord { address, http_address, .. } = record.clone();
            let member = Some(MemberRecord { address, http_address, ..known.clone() });
            let command = admitted.command(&asked.request_id, Op::PutMember(PutMember { member }));
            self.node.propose(command).await?;
        } else if replaced.as_ref().is_some_and(|m| m.id == found.id)
            && !self.was_applied(&admitted, &asked.request_id).await?
        {
            return Err(failed_precondition(format!(
                "{} itself responds at {}, and advertises {} as before: give the address of the \
                 new member, or change `advertise` and restart it",
                found.name, asked.address, found.address
            )));
        }
        // If the new member votes already, this is a retry. Answer when a quorum knows the new
        // voters: from then on, the cluster survives the loss of another member.
        let votes =
            move |live: &probity_coordinator_node::Live<'_>| live.status.voters.contains(&added);
        if group.voters.contains(&added) && !self.wait_until_known(votes).await {
            return Err(Status::unavailable(
                "a quorum does not know yet that the new member votes: try again",
            ));
        }
        let counted = replaced.is_some_and(|m| group.voters.contains(&m.id))
            || group.voters.contains(&found.id);
        let voters = group.voters.len() + usize::from(!counted);
        Ok(MembershipReply { member: Some(record), voters: voters as u32, notes: notes(voters) })
    }

    /// Handles `cluster remove`.
    pub(crate) async fn remove(
        &self,
        request: Request<RemoveMemberRequest>,
    ) -> Result<MembershipReply, Status> {
        let admitted = Admitted::of(&request)?;
        self.must_lead_or_hint().await?;
        let asked = request.get_ref().clone();
        let group = Group::of(&self.node).await.map_err(Status::from)?;
        let member = match group.find(&asked.member) {
            Ok(member) => member.clone(),
            // The member may be gone because the first try succeeded and its answer was lost.
            Err(unknown) => match self.was_applied(&admitted, &asked.request_id).await? {
                true => MemberRecord { name: asked.member.clone(), ..MemberRecord::default() },
                false => return Err(unknown),
            },
        };
        let left: Vec<u64> = group.voters.iter().copied().filter(|id| *id != member.id).collect();
        if left.is_empty() {
            return Err(failed_precondition(format!(
                "{} is the only voter: without it there is no cluster",
                member.name
            )));
        }
        let answering = left.iter().filter(|id| group.answers(**id)).count();
        if group.voters.contains(&member.id) && answering * 2 <= left.len() {
            return Err(failed_precondition(format!(
                "of the {} remaining voters only {answering} respond, which is not a quorum (start \
                 one again, or replace it first)",
                left.len()
            )));
        }
        if member.id == group.own {
            // Hand leadership over. The client then repeats the request at the new leader.
            let Some(to) = group.successor else {
                return Err(failed_precondition(format!(
                    "{} leads, and no other voter can take over",
                    member.name
                )));
            };
            self.node.transfer(to).await.map_err(Status::from)?;
            return Err(Refusal::NotLeader(None).status());
        }
        if member.id != 0 {
            let command = admitted
                .command(&asked.request_id, Op::RemoveMember(RemoveMember { id: member.id }));
            self.node.configure(command).await.map_err(Status::from)?;
        }
        let mut notes = notes(left.len());
        let id = member.id;
        if !self.wait_until_known(move |live| !live.status.voters.contains(&id)).await {
            notes.push(format!(
                "not all members know the change yet: leave {} running until \
                `probity cluster status` shows a quorum without it",
                member.name
            ));
        }
        Ok(MembershipReply { member: Some(member), voters: left.len() as u32, notes })
    }

    /// Waits until a change of Raft's voting members is complete and known to a quorum. From then
    /// on, it is safe to switch off a removed member, and the cluster survives the loss of one more
    /// member. `as_intended` checks that the voting members are the expected ones. Returns `false`
    /// if the wait fails or times out.
    ///
    /// Members learn that the change is complete only with the next log entry. So this function
    /// proposes one more entry, and waits for its commit.
    async fn wait_until_known(
        &self,
        as_intended: impl Fn(&probity_coordinator_node::Live<'_>) -> bool + Copy + Send + 'static,
    ) -> bool {
        let over = move |_: &State, live: &probity_coordinator_node::Live<'_>| {
            live.status.voters_outgoing.is_empty() && as_intended(live)
        };
        let known = async {
            while !self.node.query(over).await.is_ok_and(|over| over) {
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
            self.node.propose(Node::command(Op::Tick(Tick {}))).await.is_ok()
        };
        tokio::time::timeout(self.node.stretched(CHANGE_TIMEOUT), known)
            .await
            .is_ok_and(|known| known)
    }

    /// Handles `cluster backup`. Normally only the leader answers, and the backup contains every
    /// change that was acknowledged before the request. If the client sets `stale`, any member
    /// answers, and recent changes may be missing.
    pub(crate) async fn back_up(
        &self,
        request: Request<BackupRequest>,
    ) -> Result<ReceiverStream<Result<BackupPart, Status>>, Status> {
        let admitted = Admitted::of(&request)?;
        if !request.get_ref().stale {
            self.must_lead_or_hint().await?;
            self.node.read_index().await.map_err(Status::from)?;
        }
        let history = request.get_ref().history.then(|| self.node.shared.history_files.clone());
        let backup = self
            .node
            .backup()
            .await
            .map_err(Status::from)?
            .map_err(|e| failed_precondition(e.to_string()))?;
        tracing::info!(actor = admitted.caller.name, origin = admitted.caller.origin, "backup");
        let (tx, rx) = tokio::sync::mpsc::channel(BACKUP_PARTS);
        tokio::task::spawn_blocking(move || {
            // Runs until the client has everything or closes the stream.
            for part in crate::backups::file::parts(backup, history) {
                let part = part.map_err(|e| Status::data_loss(e.to_string()));
                let broken = part.is_err();
                if tx.blocking_send(part).is_err() || broken {
                    return;
                }
            }
        });
        Ok(ReceiverStream::new(rx))
    }

    async fn was_applied(&self, admitted: &Admitted, request_id: &str) -> Result<bool, Status> {
        let (actor, id) = (admitted.caller.name.clone(), request_id.to_owned());
        self.node
            .query(move |state, _| probity_core::requests::find(state, &actor, &id).is_some())
            .await
            .map_err(Status::from)
    }

    /// Handles `cluster transfer`.
    pub(crate) async fn transfer(
        &self,
        request: Request<TransferLeaderRequest>,
    ) -> Result<TransferLeaderReply, Status> {
        self.must_lead_or_hint().await?;
        let group = Group::of(&self.node).await.map_err(Status::from)?;
        let wanted = &request.get_ref().member;
        let to = if wanted.is_empty() {
            group.successor.ok_or_else(|| {
                failed_precondition("no other voter has caught up and is reachable".to_owned())
            })?
        } else {
            group.find(wanted)?.id
        };
        let name = group
            .members
            .iter()
            .find(|m| m.id == to)
            .map_or_else(|| format!("{to:x}"), |m| m.name.clone());
        if to == group.own {
            return Ok(TransferLeaderReply { leader: name });
        }
        if !group.voters.contains(&to) {
            return Err(failed_precondition(format!(
                "{name} does not vote yet: only a voter that has caught up can lead"
            )));
        }
        if !group.answers(to) {
            return Err(failed_precondition(format!(
                "{name} cannot take over: it does not respond"
            )));
        }
        let mut leadership = self.node.leadership();
        self.node.transfer(to).await.map_err(Status::from)?;
        let limit = self.node.stretched(TRANSFER_TIMEOUT);
        match tokio::time::timeout(limit, leadership.wait_for(|l| l.leader == Some(to))).await {
            Ok(Ok(_)) => Ok(TransferLeaderReply { leader: name }),
            _ => Err(failed_precondition(format!(
                "{name} did not take over within {} s; the leader may be the same as before",
                limit.as_secs()
            ))),
        }
    }
}

/// Checks whether a coordinator may become a member.
fn check_newcomer(
    group: &Group,
    found: &IdentifyReply,
    replaced: Option<&MemberRecord>,
) -> Result<(), Status> {
    let same = found.cluster_id == group.cluster_id;
    if found.initialized && same && !found.joining {
        return Err(failed_precondition(format!(
            "{} ({:x}) was a member before, and its log may lack entries that it acknowledged: \
             stop it, delete its data directory, start it, and try again",
            found.name, found.id
        )));
    }
    if found.initialized && !same {
        return Err(failed_precondition(format!(
            "{} belongs to cluster {} already, but this cluster is {}",
            found.name, found.cluster_id, group.cluster_id
        )));
    }
    if found.cluster_name != group.cluster_name {
        return Err(failed_precondition(format!(
            "the configuration of {} names cluster {:?}, but this cluster is {:?}",
            found.name, found.cluster_name, group.cluster_name
        )));
    }
    match group.members.iter().find(|m| m.name == found.name) {
        Some(holder) if replaced.is_none_or(|m| m.id != holder.id) => {
            Err(Status::already_exists(members::name_taken(holder)))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn even_and_large_numbers_of_voters_get_a_warning() {
        for (voters, warned) in
            [(1, true), (2, true), (3, false), (4, true), (5, false), (6, true), (7, true)]
        {
            assert_eq!(!notes(voters).is_empty(), warned, "{voters}");
        }
        assert_eq!(
            notes(4)[0],
            "4 voters survive the loss of 1, the same as 3 would: add or remove one \
             (want 1, 3 or 5)"
        );
    }
}
