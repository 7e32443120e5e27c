//! Packs the old buckets of a fed ledger, which hardly ever change, into a quarter of their memory.
//!
//! A packed bucket is five varints: the distance from the index before it, its time without data,
//! and `good`, `bad` and `missed`. A writer of old buckets calls `unpack` first.

use probity_proto::units::HOUR_US;
use probity_proto::v1::*;
use prost::encoding::{decode_varint, encode_varint};

/// The widths that are packed, each with the number of its newest buckets that are not. The
/// workbook's rules sum 72 hours at each evaluation.
const LOOSE: [(u64, usize); 2] = [(HOUR_US / 4, 16), (HOUR_US, 76)];

/// All buckets of a series, oldest first.
pub fn all(series: &BucketSeries) -> impl Iterator<Item = Bucket> {
    since(series, 0)
}

/// The buckets of a series from the index `first` on.
pub(super) fn since(series: &BucketSeries, first: u64) -> impl Iterator<Item = Bucket> {
    let start = series.buckets.partition_point(|bucket| bucket.index < first);
    let mut bytes = if start == 0 { &series.packed[..] } else { &[] };
    let mut index = 0;
    let packed = std::iter::from_fn(move || {
        if bytes.is_empty() {
            return None;
        }
        let mut next = || decode_varint(&mut bytes).ok();
        index = next()?.wrapping_add(index);
        let planned = series.width_us.wrapping_sub(next()?);
        Some(Bucket { index, planned, good: next()?, bad: next()?, missed: next()? })
    });
    let loose = series.buckets[start..].iter().copied();
    packed.skip_while(move |bucket| bucket.index < first).chain(loose)
}

/// Whether a packed bucket can lie at or after `at_us`.
pub(super) fn reaches(ledger: &LedgerRecord, at_us: i64) -> bool {
    ledger.series.iter().filter(|series| !series.packed.is_empty()).any(|series| {
        series.buckets.first().is_none_or(|first| at_us < (first.index * series.width_us) as i64)
    })
}

pub(super) fn unpack(ledger: &mut LedgerRecord) {
    for series in ledger.series.iter_mut().filter(|series| !series.packed.is_empty()) {
        series.buckets = all(series).collect();
        series.packed = Vec::new();
    }
}

/// Packs the series that are unpacked, and frees the room of dropped buckets.
pub(super) fn pack(ledger: &mut LedgerRecord) {
    for series in ledger.series.iter_mut().filter(|series| series.packed.is_empty()) {
        let loose = LOOSE.iter().find(|(width_us, _)| *width_us == series.width_us);
        let count = loose.map_or(0, |(_, loose)| series.buckets.len().saturating_sub(*loose));
        let mut bytes = Vec::new();
        let mut before = 0;
        for &Bucket { index, planned, good, bad, missed } in &series.buckets[..count] {
            let lacking_us = series.width_us.wrapping_sub(planned);
            for number in [index.wrapping_sub(before), lacking_us, good, bad, missed] {
                encode_varint(number, &mut bytes);
            }
            before = index;
        }
        // An allocator may keep the whole block of a vector that shrinks, so both are copied.
        series.packed = bytes.as_slice().to_vec();
        series.buckets = series.buckets[count..].to_vec();
    }
}
