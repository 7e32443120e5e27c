//! Compresses the log's records and the state's pieces on disk. Snapshots and backups hold them
//! uncompressed, so members of different releases can exchange these.
//!
//! A packed value is a zero byte, the original length (4 bytes, little-endian), and an LZ4 block.
//! No encoded message begins with a zero byte, so any other value is the message itself.

use std::borrow::Cow;

const MARK: u8 = 0;
/// The disk writes whole pages, so a smaller value gains nothing.
const PACKED_BYTES_MIN: usize = 4_096;
/// LZ4 cannot compress by more than this factor.
const RATIO_MAX: usize = 255;

/// Packs an encoded message if that makes it smaller.
pub(super) fn pack(message: Vec<u8>) -> Vec<u8> {
    let Ok(length) = u32::try_from(message.len()) else { return message };
    if message.len() < PACKED_BYTES_MIN {
        return message;
    }
    let packed =
        [&[MARK][..], &length.to_le_bytes(), &lz4_flex::block::compress(&message)].concat();
    if packed.len() < message.len() { packed } else { message }
}

/// Returns the encoded message, or `None` if the value is damaged.
pub(super) fn unpack(value: &[u8]) -> Option<Cow<'_, [u8]>> {
    let [MARK, packed @ ..] = value else { return Some(value.into()) };
    let (length, block) = packed.split_first_chunk()?;
    let length = u32::from_le_bytes(*length) as usize;
    if length / RATIO_MAX > block.len() {
        return None;
    }
    let message = lz4_flex::block::decompress(block, length).ok()?;
    (message.len() == length).then_some(message.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_large_value_is_packed_and_each_comes_back() {
        for (length, is_packed) in [(0, false), (4_095, false), (4_096, true), (8 << 20, true)] {
            let message = vec![10; length];
            let value = pack(message.clone());
            assert_eq!(value.len() < length, is_packed, "{length}");
            assert!(unpack(&value).as_deref() == Some(&message[..]), "{length}");
        }
    }

    #[test]
    fn damaged_value_is_refused() {
        let value = pack(vec![10; 5_000]);
        for end in 1..value.len() {
            assert_eq!(unpack(&value[..end]), None, "{end}");
        }
        assert_eq!(unpack(&[MARK, 255, 255, 255, 255, 0]), None);
    }
}
