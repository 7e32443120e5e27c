//! Encodes and decodes the history's numbers and length-prefixed fields.
//!
//! Neighbouring buckets differ little, so their differences are written as exponential Golomb
//! codes: an unchanged count takes one bit. Readers never panic, whatever the bytes are.

use prost::encoding::{decode_varint, encode_varint};

/// Maps 0, -1, 1, -2 to 0, 1, 2, 3.
fn zigzag(value: i64) -> u64 {
    ((value << 1) ^ (value >> 63)) as u64
}

fn unzigzag(value: u64) -> i64 {
    (value >> 1) as i64 ^ -((value & 1) as i64)
}

pub(super) fn put_number(out: &mut Vec<u8>, value: i64) {
    encode_varint(zigzag(value), out);
}

pub(super) fn take_number(bytes: &mut &[u8]) -> Option<i64> {
    decode_varint(bytes).ok().map(unzigzag)
}

/// Writes a field: its length, then its bytes.
pub(super) fn put_field(out: &mut Vec<u8>, field: &[u8]) {
    encode_varint(field.len() as u64, out);
    out.extend_from_slice(field);
}

pub(super) fn take_field<'a>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
    if bytes.is_empty() {
        return None;
    }
    let length = usize::try_from(decode_varint(bytes).ok()?).ok()?;
    bytes.split_off(..length)
}

/// Reads fields in pairs: a name, and its content.
pub(super) fn pairs(mut bytes: &[u8]) -> impl Iterator<Item = (&[u8], &[u8])> {
    std::iter::from_fn(move || Some((take_field(&mut bytes)?, take_field(&mut bytes)?)))
}

#[derive(Default)]
pub(super) struct BitWriter {
    pub(super) bytes: Vec<u8>,
    bits: usize,
}

impl BitWriter {
    /// Writes `value` as an exponential Golomb code. `order` tunes the code: a low order saves bits
    /// on values near 0, and a high order saves bits on large values.
    pub(super) fn put(&mut self, value: i64, order: u32) {
        let code = zigzag(value).saturating_add(1 << order);
        let top = code.ilog2();
        self.bits += (top - order) as usize;
        self.bytes.resize((self.bits + top as usize + 1).div_ceil(8), 0);
        for place in (0..=top).rev() {
            self.bytes[self.bits / 8] |= ((code >> place) as u8 & 1) << (self.bits % 8);
            self.bits += 1;
        }
    }
}

pub(super) struct BitReader<'a> {
    bytes: &'a [u8],
    bits: usize,
}

impl BitReader<'_> {
    pub(super) fn new(bytes: &[u8]) -> BitReader<'_> {
        BitReader { bytes, bits: 0 }
    }

    fn take_bit(&mut self) -> Option<u64> {
        let bit = (self.bytes.get(self.bits / 8)? >> (self.bits % 8)) & 1;
        self.bits += 1;
        Some(u64::from(bit))
    }

    /// Reads the next number. Returns `None` at the end of the data: the zero bits that pad the
    /// last byte are not a number.
    pub(super) fn take(&mut self, order: u32) -> Option<i64> {
        let mut top = order;
        while self.take_bit()? == 0 {
            top += 1;
            if top >= u64::BITS {
                return None;
            }
        }
        let mut code = 1;
        for _ in 0..top {
            code = (code << 1) | self.take_bit()?;
        }
        Some(unzigzag(code - (1 << order)))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn numbers_are_read_as_written(
            numbers in prop::collection::vec(prop_oneof![-9i64..9, -1i64 << 61..1 << 61], 0..40),
            order in 0u32..4,
        ) {
            let mut writer = BitWriter::default();
            numbers.iter().for_each(|number| writer.put(*number, order));
            let mut reader = BitReader::new(&writer.bytes);
            let read: Vec<i64> = std::iter::from_fn(|| reader.take(order)).collect();
            prop_assert_eq!(read, numbers);
        }
    }
}
