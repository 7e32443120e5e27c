//! The latest runs of one check on one prober, packed into about one byte each.
//!
//! The bytes begin with the time of the latest run, and the runs follow from the latest to the
//! oldest. Each run is the code of its duration. Markers precede it only if its outcome, its origin
//! or its distance in time differs from that of the run before it in the bytes.
//! Times are exact, and durations above 128 µs are within 7 %. The format is stored and hashed.

use crate::prober::Outcome;

/// How many runs a series keeps: half an hour at the default interval.
pub const RUNS_MAX: usize = 60;

const UNIT_US: u64 = 16;
/// The code of the longest duration, which is more than a day.
const DURATION_MAX: u8 = 243;
const NO_DURATION: u8 = 244;
/// Marks a new distance between runs, which follows as a varint in microseconds.
const GAP: u8 = 245;
/// The first of the nine markers for an origin and an outcome.
const KIND: u8 = 246;
const OUTCOMES: [Outcome; 3] = [Outcome::Good, Outcome::Bad, Outcome::Missed];
const ORIGINS: [Origin; 3] = [Origin::Scheduled, Origin::Extra, Origin::Repeats];

/// Why a prober tested the target.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    /// A slot of the schedule was due.
    Scheduled,
    /// The check was new or failing, and got an extra run.
    Extra,
    /// A second look repeated the run with the same time. Repeats never vote.
    Repeats,
}

/// One test of the target.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Run {
    /// When the run was due.
    pub at_us: i64,
    /// Its result.
    pub outcome: Outcome,
    /// Its duration, or the typical one of its row, if the prober reported either.
    pub duration_us: Option<u64>,
    /// Why it took place.
    pub origin: Origin,
}

/// Reads a series, latest run first. Bytes that are cut off or unknown end it.
pub fn runs(series: &[u8]) -> impl Iterator<Item = Run> {
    Reader::new(series).take(RUNS_MAX).map_while(Entry::unpack)
}

/// Adds the latest run to a series, and drops the oldest one if the series is full.
pub fn push(series: &mut Vec<u8>, run: Run) {
    let new = Entry::pack(run);
    if !push_in_place(series, new) {
        let bytes = write(new, Reader::new(series));
        series.clear();
        series.reserve_exact(bytes.len());
        series.extend(bytes);
        series.shrink_to_fit();
    }
}

/// The usual case: a full series of evenly spaced, good, scheduled runs gets one more of them.
fn push_in_place(series: &mut [u8], new: Entry) -> bool {
    let Some((time, [latest, GAP, rest @ ..])) = series.split_first_chunk_mut::<8>() else {
        return false;
    };
    let Some((gap_us, length)) = read_varint(rest) else { return false };
    let older = &mut rest[length..];
    if new.kind != KIND
        || new.at_us.wrapping_sub(i64::from_le_bytes(*time)) != gap_us
        || older.len() != RUNS_MAX - 1
        || older.iter().copied().fold(*latest, u8::max) > NO_DURATION
    {
        return false;
    }
    older.rotate_right(1);
    older[0] = std::mem::replace(latest, new.duration);
    *time = new.at_us.to_le_bytes();
    true
}

fn write(latest: Entry, older: Reader<'_>) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(2 * RUNS_MAX);
    bytes.extend(latest.at_us.to_le_bytes());
    let mut previous = Entry { kind: KIND, ..latest };
    let mut previous_gap_us = 0;
    for entry in std::iter::once(latest).chain(older).take(RUNS_MAX) {
        if entry.kind != previous.kind {
            bytes.push(entry.kind);
        }
        let gap_us = previous.at_us.wrapping_sub(entry.at_us);
        if gap_us != previous_gap_us {
            bytes.push(GAP);
            write_varint(&mut bytes, gap_us);
        }
        bytes.push(entry.duration);
        previous = entry;
        previous_gap_us = gap_us;
    }
    bytes
}

/// A run with the codes of its fields.
#[derive(Clone, Copy)]
struct Entry {
    at_us: i64,
    kind: u8,
    duration: u8,
}

impl Entry {
    fn pack(run: Run) -> Entry {
        Entry {
            at_us: run.at_us,
            kind: KIND + 3 * run.origin as u8 + run.outcome as u8,
            duration: run.duration_us.map_or(NO_DURATION, encode_duration),
        }
    }

    fn unpack(self) -> Option<Run> {
        let kind = usize::from(self.kind - KIND);
        Some(Run {
            at_us: self.at_us,
            outcome: OUTCOMES[kind % 3],
            duration_us: decode_duration(self.duration),
            origin: *ORIGINS.get(kind / 3)?,
        })
    }
}

struct Reader<'a> {
    rest: &'a [u8],
    at_us: i64,
    gap_us: i64,
    kind: u8,
}

impl Reader<'_> {
    fn new(series: &[u8]) -> Reader<'_> {
        let (time, rest) = series.split_first_chunk().unwrap_or((&[0; 8], &[]));
        Reader { rest, at_us: i64::from_le_bytes(*time), gap_us: 0, kind: KIND }
    }
}

impl Iterator for Reader<'_> {
    type Item = Entry;

    fn next(&mut self) -> Option<Entry> {
        loop {
            match *self.rest.split_off_first()? {
                duration @ ..=NO_DURATION => {
                    self.at_us = self.at_us.wrapping_sub(self.gap_us);
                    return Some(Entry { at_us: self.at_us, kind: self.kind, duration });
                }
                GAP => {
                    let (gap_us, length) = read_varint(self.rest)?;
                    self.gap_us = gap_us;
                    self.rest = &self.rest[length..];
                }
                kind @ KIND.. => self.kind = kind,
            }
        }
    }
}

/// Each doubling of the duration has eight codes.
fn encode_duration(duration_us: u64) -> u8 {
    let units = duration_us / UNIT_US;
    let shift = units.max(8).ilog2() - 3;
    (8 * u64::from(shift) + (units >> shift)).min(DURATION_MAX.into()) as u8
}

/// The middle of the durations that have this code.
fn decode_duration(code: u8) -> Option<u64> {
    if code == NO_DURATION {
        return None;
    }
    let shift = (code / 8).saturating_sub(1);
    Some((u64::from(code - 8 * shift) * UNIT_US + UNIT_US / 2) << shift)
}

fn write_varint(bytes: &mut Vec<u8>, value: i64) {
    let mut rest = value as u64;
    while rest >= 0x80 {
        bytes.push(rest as u8 | 0x80);
        rest >>= 7;
    }
    bytes.push(rest as u8);
}

/// Returns the value, and its length in bytes.
fn read_varint(bytes: &[u8]) -> Option<(i64, usize)> {
    let length = bytes.iter().take(10).position(|byte| *byte < 0x80)? + 1;
    let digits = bytes[..length].iter().rev();
    Some((digits.fold(0, |value, byte| (value << 7) | i64::from(byte & 0x7f)), length))
}
