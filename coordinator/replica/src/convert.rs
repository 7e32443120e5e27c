//! Converts peer messages from the wire to raft's types and back.
//!
//! Every enum value is checked here, because raft's own getters panic on unknown values. Entries
//! are checked too: an entry that cannot be applied must not enter a log.

use bytes::Bytes;
use probity_proto::v1::*;
use prost::Message as _;
use raft::eraftpb;

use crate::check_command::is_command;

/// Why a message from a peer is not passed to raft.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum BadMessage {
    /// The message type is unknown, or peers may not send it.
    #[error("message type {0} is not accepted from a peer")]
    Type(u32),
    /// The message contains a log entry of an unsupported type. Only commands and membership
    /// changes are supported. The field holds the entry's type code.
    #[error("entry type {0} is not supported")]
    Entry(u32),
    /// The change of members cannot be decoded, or is invalid.
    #[error("entry {0} is not a change of members")]
    ConfChange(u64),
    /// The entry's data is not a command.
    #[error("entry {0} is not a command")]
    Command(u64),
}

fn message_type(number: u32) -> Option<eraftpb::MessageType> {
    use eraftpb::MessageType::*;
    // These types are missing on purpose. MsgPropose: followers forward writes by Probity's own
    // RPC. MsgTransferLeader: only the leader may begin a transfer, but a follower would forward
    // this message to the leader. Local types: they never leave a member.
    let known = [
        MsgAppend,
        MsgAppendResponse,
        MsgRequestVote,
        MsgRequestVoteResponse,
        MsgSnapshot,
        MsgHeartbeat,
        MsgHeartbeatResponse,
        MsgTimeoutNow,
        MsgReadIndex,
        MsgReadIndexResp,
        MsgRequestPreVote,
        MsgRequestPreVoteResponse,
    ];
    known.into_iter().find(|t| *t as u32 == number)
}

/// Converts a peer's message to raft's message type. In a snapshot message, the data is only the
/// manifest that describes the snapshot.
pub(crate) fn from_peer(
    from: u64,
    to: u64,
    m: RaftMessage,
) -> Result<eraftpb::Message, BadMessage> {
    let msg_type = message_type(m.msg_type).ok_or(BadMessage::Type(m.msg_type))?;
    let entries = m.entries.into_iter().map(to_entry).collect::<Result<Vec<_>, _>>()?;
    if msg_type == eraftpb::MessageType::MsgAppend {
        entries.iter().try_for_each(check_command)?;
    }
    let mut out = eraftpb::Message {
        msg_type,
        from,
        to,
        term: m.term,
        log_term: m.log_term,
        index: m.index,
        entries: entries.into(),
        commit: m.commit,
        commit_term: m.commit_term,
        request_snapshot: m.request_snapshot,
        reject: m.reject,
        reject_hint: m.reject_hint,
        context: m.context.into(),
        priority: m.priority,
        ..Default::default()
    };
    if let Some(manifest) = m.snapshot {
        out.set_snapshot(to_snapshot(&manifest));
    }
    Ok(out)
}

/// Converts a raft message to the wire type that is sent to a peer. Returns `None` for messages
/// that stay inside the member.
pub(crate) fn to_peer(cluster_id: &str, mut m: eraftpb::Message) -> Option<PeerMessage> {
    message_type(m.msg_type as u32)?;
    let snapshot = m
        .snapshot
        .as_ref()
        .filter(|s| !s.data.is_empty())
        .and_then(|s| SnapshotManifest::decode(&s.data[..]).ok());
    let raft = RaftMessage {
        msg_type: m.msg_type as u32,
        term: m.term,
        log_term: m.log_term,
        index: m.index,
        entries: m.take_entries().into_iter().map(from_entry).collect(),
        commit: m.commit,
        commit_term: m.commit_term,
        snapshot,
        request_snapshot: m.request_snapshot,
        reject: m.reject,
        reject_hint: m.reject_hint,
        context: m.context.to_vec(),
        priority: m.priority,
    };
    Some(PeerMessage {
        cluster_id: cluster_id.to_owned(),
        from: m.from,
        to: m.to,
        message: Some(peer_message::Message::Raft(raft)),
    })
}

/// Checks that an entry can be applied. An entry that cannot be applied would stop every member
/// that applies it, now and after each restart. So it must not enter a log.
fn check_command(entry: &eraftpb::Entry) -> Result<(), BadMessage> {
    let command = match entry.entry_type {
        eraftpb::EntryType::EntryConfChangeV2 => {
            to_conf_change(&entry.data).map_err(|()| BadMessage::ConfChange(entry.index))?.context
        }
        eraftpb::EntryType::EntryNormal | eraftpb::EntryType::EntryConfChange => entry.data.clone(),
    };
    if is_command(&command) { Ok(()) } else { Err(BadMessage::Command(entry.index)) }
}

pub(crate) fn to_entry(e: RaftEntry) -> Result<eraftpb::Entry, BadMessage> {
    let known = [eraftpb::EntryType::EntryNormal, eraftpb::EntryType::EntryConfChangeV2];
    let entry_type = known
        .into_iter()
        .find(|t| *t as u32 == e.entry_type)
        .ok_or(BadMessage::Entry(e.entry_type))?;
    if entry_type == eraftpb::EntryType::EntryConfChangeV2 {
        // Check it on arrival. When the entry is applied, it is too late to refuse it.
        to_conf_change(&e.data).map_err(|()| BadMessage::ConfChange(e.index))?;
    }
    Ok(eraftpb::Entry {
        entry_type,
        term: e.term,
        index: e.index,
        // A slice would keep the whole buffer of its connection alive for as long as the entry.
        data: e.data.to_vec().into(),
        context: e.context.to_vec().into(),
        ..Default::default()
    })
}

pub(crate) fn from_entry(e: eraftpb::Entry) -> RaftEntry {
    RaftEntry {
        entry_type: e.entry_type as u32,
        term: e.term,
        index: e.index,
        data: e.data,
        context: e.context,
    }
}

/// Decodes a change of members from an entry's data. prost parses it, and the result is rebuilt
/// with raft's types. Both libraries use the same encoding on the wire.
pub(crate) fn to_conf_change(data: &[u8]) -> Result<eraftpb::ConfChangeV2, ()> {
    let record = ConfChangeRecord::decode(data).map_err(drop)?;
    let transition = match record.transition {
        0 => eraftpb::ConfChangeTransition::Auto,
        1 => eraftpb::ConfChangeTransition::Implicit,
        2 => eraftpb::ConfChangeTransition::Explicit,
        _ => return Err(()),
    };
    let single = |change: &ConfChangeSingle| {
        let change_type = match change.change_type {
            0 => eraftpb::ConfChangeType::AddNode,
            1 => eraftpb::ConfChangeType::RemoveNode,
            2 => eraftpb::ConfChangeType::AddLearnerNode,
            _ => return Err(()),
        };
        // To raft, id 0 means "none".
        if change.node == 0 {
            Err(())
        } else {
            Ok(eraftpb::ConfChangeSingle {
                change_type,
                node_id: change.node,
                ..Default::default()
            })
        }
    };
    let changes: Vec<_> = record.changes.iter().map(single).collect::<Result<_, ()>>()?;
    Ok(eraftpb::ConfChangeV2 {
        transition,
        changes: changes.into(),
        context: record.context.into(),
        ..Default::default()
    })
}

pub(crate) fn from_conf_state(c: &eraftpb::ConfState) -> ConfStateRecord {
    // Sort the ids, because raft returns them in the random order of a hash table.
    let sorted = |ids: &[u64]| {
        let mut ids = ids.to_vec();
        ids.sort_unstable();
        ids
    };
    ConfStateRecord {
        voters: sorted(&c.voters),
        learners: sorted(&c.learners),
        voters_outgoing: sorted(&c.voters_outgoing),
        learners_next: sorted(&c.learners_next),
        auto_leave: c.auto_leave,
    }
}

pub(crate) fn to_conf_state(c: &ConfStateRecord) -> eraftpb::ConfState {
    eraftpb::ConfState {
        voters: c.voters.clone(),
        learners: c.learners.clone(),
        voters_outgoing: c.voters_outgoing.clone(),
        learners_next: c.learners_next.clone(),
        auto_leave: c.auto_leave,
        ..Default::default()
    }
}

pub(crate) fn to_snapshot(manifest: &SnapshotManifest) -> eraftpb::Snapshot {
    let mut out =
        eraftpb::Snapshot { data: Bytes::from(manifest.encode_to_vec()), ..Default::default() };
    let metadata = out.mut_metadata();
    metadata.index = manifest.index;
    metadata.term = manifest.term;
    metadata.set_conf_state(to_conf_state(&manifest.conf_state.clone().unwrap_or_default()));
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn proposals_and_unknown_message_types_are_refused() {
        for number in [0, 1, 2, 99] {
            let message = RaftMessage { msg_type: number, ..RaftMessage::default() };
            assert_eq!(from_peer(1, 2, message), Err(BadMessage::Type(number)));
        }
        let entry = RaftEntry { entry_type: 7, ..RaftEntry::default() };
        let message = RaftMessage {
            msg_type: eraftpb::MessageType::MsgAppend as u32,
            entries: vec![entry],
            ..RaftMessage::default()
        };
        assert_eq!(from_peer(1, 2, message), Err(BadMessage::Entry(7)));
    }

    #[test]
    fn conf_change_from_raft_is_decoded_and_invalid_bytes_are_refused() {
        use protobuf::Message as _;
        let single = |change_type, node_id| eraftpb::ConfChangeSingle {
            change_type,
            node_id,
            ..Default::default()
        };
        let changes = vec![
            single(eraftpb::ConfChangeType::AddNode, u64::MAX),
            single(eraftpb::ConfChangeType::AddLearnerNode, 7),
        ];
        let change = eraftpb::ConfChangeV2 {
            transition: eraftpb::ConfChangeTransition::Explicit,
            changes: changes.into(),
            context: Bytes::from_static(b"x"),
            ..Default::default()
        };
        assert_eq!(to_conf_change(&change.write_to_bytes().expect("bytes")), Ok(change));
        assert!(
            to_conf_change(&[])
                .expect("the change that leaves a joint configuration")
                .leave_joint()
        );
        let nobody = ConfChangeSingle { change_type: 0, node: 0 };
        let unknown = ConfChangeSingle { change_type: 3, node: 1 };
        for wrong in [
            ConfChangeRecord { transition: 3, ..Default::default() },
            ConfChangeRecord { changes: vec![nobody], ..Default::default() },
            ConfChangeRecord { changes: vec![unknown], ..Default::default() },
        ] {
            let entry = RaftEntry {
                entry_type: 2,
                index: 5,
                data: wrong.encode_to_vec().into(),
                ..RaftEntry::default()
            };
            assert_eq!(to_entry(entry), Err(BadMessage::ConfChange(5)));
        }
    }
}
