//! Sorts the messages between members into two lanes, so that heartbeats never wait behind data.
//!
//! A transport gives each lane its own connection, and keeps the order within it.

use probity_proto::v1::PeerMessage;
use probity_proto::v1::peer_message::Message as Peer;
use raft::eraftpb::MessageType;

/// One of the two connections to a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Lane {
    /// Heartbeats, votes, requests and acknowledgements.
    Control,
    /// Entries, snapshots and history files.
    Data,
}

impl Lane {
    /// The lane of a message. Its size does not count: an empty append that overtook a full one
    /// would be rejected.
    pub fn of(message: &PeerMessage) -> Lane {
        match &message.message {
            Some(Peer::Raft(m)) if m.msg_type == MessageType::MsgAppend as u32 => Lane::Data,
            Some(Peer::Chunk(_) | Peer::SegmentData(_) | Peer::Packed(_)) => Lane::Data,
            Some(
                Peer::Raft(_)
                | Peer::Pull(_)
                | Peer::NotMember(_)
                | Peer::Persistence(_)
                | Peer::ClockRequest(_)
                | Peer::ClockReply(_)
                | Peer::SegmentPull(_)
                | Peer::StateHashes(_)
                | Peer::StateRequest(_)
                | Peer::StateOffer(_),
            )
            | None => Lane::Control,
        }
    }
}
