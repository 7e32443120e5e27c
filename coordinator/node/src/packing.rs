//! Compresses large messages to far members.
//!
//! With 250 ms and 1 % of loss, a TCP connection carries about 70 kB a second, however fast its
//! line is. Resources and reports repeat themselves, and shrink to a fraction. The work runs on
//! other threads, so that it delays no heartbeat.

use std::io::{self, Read};

use flate2::Compression;
use flate2::bufread::{DeflateDecoder, DeflateEncoder};
use probity_proto::v1::PeerMessage;
use probity_proto::v1::peer_message::Message as Peer;
use probity_rpc::MESSAGE_BYTES_MAX;
use prost::Message as _;
use tokio::task::spawn_blocking;

/// A smaller message fits into one packet anyway.
const PACKED_BYTES_MIN: usize = 1_200;

/// Compresses a message, if that makes it smaller.
pub(crate) async fn pack(message: PeerMessage) -> io::Result<PeerMessage> {
    if message.encoded_len() < PACKED_BYTES_MIN {
        return Ok(message);
    }
    let compress = move || {
        let plain = message.encode_to_vec();
        let mut bytes = Vec::new();
        DeflateEncoder::new(&plain[..], Compression::new(3)).read_to_end(&mut bytes)?;
        let packed = PeerMessage { message: Some(Peer::Packed(bytes)), ..PeerMessage::default() };
        Ok(if packed.encoded_len() < plain.len() { packed } else { message })
    };
    spawn_blocking(compress).await?
}

/// Returns the message inside a compressed one, and any other message as it is.
pub async fn unpack(message: PeerMessage) -> io::Result<PeerMessage> {
    let Some(Peer::Packed(bytes)) = message.message else { return Ok(message) };
    let expand = move || {
        let mut plain = Vec::new();
        let decoder = DeflateDecoder::new(&bytes[..]);
        if decoder.take(MESSAGE_BYTES_MAX as u64 + 1).read_to_end(&mut plain)? > MESSAGE_BYTES_MAX {
            return Err(io::Error::other("a compressed message exceeds the size limit"));
        }
        Ok(PeerMessage::decode(&plain[..])?)
    };
    spawn_blocking(expand).await?
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of_size(bytes: usize) -> PeerMessage {
        PeerMessage { cluster_id: "c".repeat(bytes), from: 7, ..PeerMessage::default() }
    }

    #[tokio::test]
    async fn large_message_shrinks_and_each_comes_back() {
        for bytes in [10, 100_000] {
            let packed = pack(of_size(bytes)).await.expect("packed");
            assert!(packed.encoded_len() < 1_000, "{bytes}");
            assert_eq!(unpack(packed).await.expect("unpacked"), of_size(bytes));
        }
    }

    #[tokio::test]
    async fn damaged_or_oversized_message_is_refused() {
        let damaged = PeerMessage { message: Some(Peer::Packed(vec![255; 9])), ..of_size(0) };
        assert!(unpack(damaged).await.is_err());
        assert!(unpack(pack(of_size(MESSAGE_BYTES_MAX)).await.expect("packed")).await.is_err());
    }
}
