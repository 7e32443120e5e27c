//! Packs the old buckets of a fed ledger, which hardly ever change, into a quarter of their memory.
//!
//! A packed bucket is five varints: the distance from the index before it, its time without data,
//! and `good`, `bad` and `missed`. The first one is a summary with the last index and all sums, so
//! that a budget needs to read only the buckets before its window. A writer of old buckets calls
//! `unpack` first.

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

fn decode(bytes: &mut &[u8], index_before: u64, width_us: u64) -> Option<Bucket> {
    if bytes.is_empty() {
        return None;
    }
    let mut next = || decode_varint(bytes).ok();
    let index = next()?.wrapping_add(index_before);
    let planned = width_us.wrapping_sub(next()?);
    Some(Bucket { index, planned, good: next()?, bad: next()?, missed: next()? })
}

fn encode(bytes: &mut Vec<u8>, bucket: Bucket, index_before: u64, width_us: u64) {
    let Bucket { index, planned, good, bad, missed } = bucket;
    for number in
        [index.wrapping_sub(index_before), width_us.wrapping_sub(planned), good, bad, missed]
    {
        encode_varint(number, bytes);
    }
}

/// The sums of the packed buckets, with the index of the last one.
pub(super) fn summary(series: &BucketSeries) -> Option<Bucket> {
    decode(&mut &series.packed[..], 0, series.width_us)
}

/// The buckets of a series from the index `first` on.
pub(super) fn since(series: &BucketSeries, first: u64) -> impl Iterator<Item = Bucket> {
    let mut bytes = &series.packed[..];
    if decode(&mut bytes, 0, series.width_us).is_some_and(|summary| summary.index < first) {
        bytes = &[];
    }
    let mut index = 0;
    let packed = std::iter::from_fn(move || {
        let bucket = decode(&mut bytes, index, series.width_us)?;
        index = bucket.index;
        Some(bucket)
    });
    let start = series.buckets.partition_point(|bucket| bucket.index < first);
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
        let old = &series.buckets[..count];
        let summary = old.iter().copied().reduce(|sum, bucket| Bucket {
            index: bucket.index,
            planned: sum.planned.saturating_add(bucket.planned),
            good: sum.good.saturating_add(bucket.good),
            bad: sum.bad.saturating_add(bucket.bad),
            missed: sum.missed.saturating_add(bucket.missed),
        });
        summary.into_iter().for_each(|summary| encode(&mut bytes, summary, 0, series.width_us));
        let mut before = 0;
        for bucket in old {
            encode(&mut bytes, *bucket, before, series.width_us);
            before = bucket.index;
        }
        // An allocator may keep the whole block of a vector that shrinks, so both are copied.
        series.packed = bytes.as_slice().to_vec();
        series.buckets = series.buckets[count..].to_vec();
    }
}
