//! Proposes commands to raft in batches, to save messages. The commands from one call of
//! `Replica::step` are split into batches of up to about 1 MiB. Each follower gets one append
//! message per batch, and sends one reply.
//!
//! By default, raft would send a message for each proposal. raft has its own batching, but that
//! does not limit the bytes in a batch.

use bytes::Bytes;
use probity_core::upgrade::waits_for_upgrade;
use probity_proto::bugs::{self, Bug};
use probity_proto::v1::*;
use prost::Message as _;
use raft::{StateRole, eraftpb};

use crate::interface::{Outputs, Reply};
use crate::node::{MESSAGE_BYTES, Replica};

/// An encoded command that still lacks its version and time. The caller encodes the command, to
/// save work for the thread that owns the replica. A clone is cheap.
#[derive(Debug, Clone)]
pub struct Draft {
    version: u32,
    body: Bytes,
    /// Encoded fields that `Draft::and` has added to the command. These bytes can simply be
    /// appended to `body`, because protobuf allows fields in any order.
    more: Vec<u8>,
}

impl Draft {
    /// Encodes a command without its version and time, which [`Draft::stamped`] adds.
    pub fn of(mut command: Command) -> Draft {
        Draft::of_borrowed(&mut command)
    }

    /// Encodes a command as [`Draft::of`] does, but lets the caller keep the command. Sets the
    /// version and time in `command` to 0, so that the encoding leaves them out.
    pub fn of_borrowed(command: &mut Command) -> Draft {
        let version = std::mem::take(&mut command.version);
        command.time_us = 0;
        Draft { version, body: command.encode_to_vec().into(), more: Vec::new() }
    }

    /// Adds the fields of `more` to this draft. This lets a caller encode the large part of a
    /// command early, and add the part that depends on the state later.
    ///
    /// Both commands must have the same kind of operation. Protobuf merges two operations of one
    /// kind, but otherwise keeps only the second.
    pub fn and(mut self, more: Command) -> Draft {
        let more = Command { version: 0, time_us: 0, ..more };
        // A `Vec` has no size limit, so the encoding cannot fail.
        let _ = more.encode(&mut self.more);
        self
    }

    /// Returns the size of the encoded command. The leader later adds a timestamp and a command
    /// version, which are not counted here.
    pub fn bytes(&self) -> usize {
        self.body.len() + self.more.len()
    }

    /// Returns the draft with the command version `version`, if the command has to wait until all
    /// members understand that version.
    pub(crate) fn during_upgrade_to(&self, version: u32) -> Option<Draft> {
        waits_for_upgrade(&self.body).then(|| Draft { version, ..self.clone() })
    }

    /// Returns the complete encoded command for [`Input::Propose`](crate::Input::Propose), with the
    /// leader's time and a command version.
    ///
    /// The version is this draft's own version, clamped to `1..=newest`. `newest` is the highest
    /// version that this build understands.
    pub fn stamped(&self, newest: u32, time_us: i64) -> Vec<u8> {
        let stamp =
            Command { version: self.version.clamp(1, newest), time_us, ..Command::default() };
        // Fields may be in any order, so concatenated messages are one merged message.
        let mut bytes = Vec::with_capacity(self.bytes() + stamp.encoded_len());
        bytes.extend_from_slice(&self.body);
        bytes.extend_from_slice(&self.more);
        stamp.encode_raw(&mut bytes);
        bytes
    }
}

/// A received proposal: the tag of its caller, and the encoded command.
pub(crate) type Proposal = (u64, Vec<u8>);

impl Replica {
    /// Proposes the commands to raft. If raft does not accept a command, its caller gets a reply at
    /// once.
    pub(crate) fn propose(&mut self, proposals: Vec<Proposal>, out: &mut Outputs) {
        // Every proposal of a leader contains a time, so the clocks are compared first.
        let clocks_are_checked = self.clocks_are_checked();
        let Some(raft) = self.raft.as_mut().filter(|raft| raft.raft.state == StateRole::Leader)
        else {
            let leader = self.raft.as_ref().map(|raft| raft.raft.leader_id).filter(|id| *id != 0);
            out.replies
                .extend(proposals.into_iter().map(|(tag, _)| (tag, Reply::NotLeader { leader })));
            return;
        };
        if !clocks_are_checked {
            out.replies.extend(proposals.into_iter().map(|(tag, _)| (tag, Reply::Busy)));
            return;
        }
        let mut waiting = proposals.into_iter().peekable();
        while waiting.peek().is_some() {
            let (mut message, mut taken, mut size) =
                (eraftpb::Message { from: raft.raft.id, ..Default::default() }, Vec::new(), 0);
            message.set_msg_type(eraftpb::MessageType::MsgPropose);
            while size < bugs::batch_size(MESSAGE_BYTES)
                && let Some((tag, command)) = waiting.next()
            {
                size += command.len();
                let (data, context) = (
                    Bytes::from(command),
                    [self.incarnation.to_le_bytes(), tag.to_le_bytes()].concat(),
                );
                message.mut_entries().push(eraftpb::Entry {
                    data: data.clone(),
                    context: context.into(),
                    ..Default::default()
                });
                taken.push((tag, data));
            }
            if raft.raft.step(message).is_err() {
                out.replies.extend(taken.into_iter().map(|(tag, _)| (tag, Reply::Busy)));
                continue;
            }
            let first = raft.raft.raft_log.last_index() + 1 - taken.len() as u64;
            #[cfg(feature = "sim-bugs")]
            if bugs::is_active(Bug::ApplyBeforeCommit) {
                for (index, (_, data)) in (first..).zip(&taken) {
                    self.rash = index;
                    if let Ok(command) = Command::decode(data.as_ref()) {
                        probity_core::apply(&mut self.state, index, &command);
                    }
                }
            }
            if bugs::is_active(Bug::AckBeforeCommit) {
                for (index, (tag, _)) in (first..).zip(taken) {
                    let result =
                        command_result::Result::Applied(Applied { index, ..Applied::default() });
                    out.replies.push((
                        tag,
                        Reply::Applied { index, result: CommandResult { result: Some(result) } },
                    ));
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_added_to_a_draft_is_merged() {
        let op = |op: ApplyResources| Some(command::Op::ApplyResources(op));
        let probe = Resource { name: "a".to_owned(), ..Resource::default() };
        let put = ApplyResources { put: vec![probe.clone()], purge: true, ..Default::default() };
        let first = Command { request_id: "r".to_owned(), op: op(put), ..Command::default() };
        let gone = ResourceKey { name: "b".to_owned(), ..ResourceKey::default() };
        let later =
            ApplyResources { base_revision: 7, delete: vec![gone.clone()], ..Default::default() };
        let draft = Draft::of(first).and(Command { op: op(later), ..Command::default() });
        let whole = Command::decode(&draft.stamped(1, 5)[..]).expect("a command");
        let all = ApplyResources {
            base_revision: 7,
            put: vec![probe],
            delete: vec![gone],
            purge: true,
            ..Default::default()
        };
        let request_id = "r".to_owned();
        assert_eq!(
            whole,
            Command { version: 1, time_us: 5, request_id, op: op(all), ..Command::default() }
        );
    }
}
