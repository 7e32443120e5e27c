//! Entry points for tests/fuzz. Each one treats arbitrary bytes as a message from another member,
//! and must return without a panic.

use probity_proto::v1::*;
use prost::Message;

use crate::convert;

/// Parses `bytes` as a message from another member and converts it for raft, but does not run raft.
pub fn peer_message(bytes: &[u8]) {
    let _ = convert::to_conf_change(bytes);
    let Ok(peer) = PeerMessage::decode(bytes) else { return };
    let Some(peer_message::Message::Raft(raft)) = peer.message else { return };
    if let Ok(message) = convert::from_peer(peer.from, peer.to, raft) {
        // The generated getters panic on unknown numbers, so the conversion must reject these.
        let _ = (
            message.get_msg_type(),
            message.get_entries().iter().map(|e| e.get_entry_type()).collect::<Vec<_>>(),
        );
        assert!(
            convert::to_peer(&peer.cluster_id, message).is_some(),
            "an accepted message can be sent again"
        );
    }
}
