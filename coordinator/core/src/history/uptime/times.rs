//! The settled uptime of a check in one tier, and its encoding.
//!
//! It is stored as *lanes*, each a name and rows of three numbers. In a segment, the lanes stand
//! beside the zones of their check. Their names are not UTF-8, so no zone can have such a name.

use std::collections::BTreeMap;

use crate::history::coding::{BitReader, BitWriter, pairs, put_field};

/// The first byte of the name of a lane. `../packets/` has the lanes whose second byte is `k`.
pub(crate) const LANE: u8 = 0xff;
const TOTAL: u8 = b't';
const ZONE: u8 = b'z';
const OUTAGES: u8 = b'o';
const GAPS: u8 = b'g';
const PARTIAL: u8 = b'p';
const UNSEEN_ENDS: u8 = b'u';
const MAINTENANCE: u8 = b'm';
const ERRORS: u8 = b'e';

/// The times of one bucket. A bucket can have several cells, which readers add up.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TimeCell {
    /// The number of the bucket.
    pub index: i64,
    /// The time for which a result stood.
    pub watched_ms: i64,
    /// The part of it in which the check was down.
    pub down_ms: i64,
}

/// A period in which a check failed in at least one zone.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct DownSpan {
    /// Its start, in log time.
    pub from_ms: i64,
    /// Its end.
    pub until_ms: i64,
    /// The downtime in it. That is less than its length if some zones worked.
    pub down_ms: i64,
}

impl DownSpan {
    /// Adds this span to a sorted list, and joins those that touch. In a list of `spans_max`, it
    /// joins a neighbour in any case, so no downtime is dropped.
    pub fn add_to(self, all: &mut Vec<DownSpan>, spans_max: usize) {
        let mut first = all.partition_point(|span| span.until_ms < self.from_ms);
        let mut end = all.partition_point(|span| span.from_ms <= self.until_ms).max(first);
        if first == end && all.len() >= spans_max {
            first = first.saturating_sub(1);
            end = first + 1;
        }
        let joined = all.drain(first..end).fold(self, |a, b| DownSpan {
            from_ms: a.from_ms.min(b.from_ms),
            until_ms: a.until_ms.max(b.until_ms),
            down_ms: a.down_ms.saturating_add(b.down_ms),
        });
        all.insert(first, joined);
    }

    /// Adds the part of this span that comes after a sorted list, with its share of the downtime.
    pub fn append_to(self, all: &mut Vec<DownSpan>, spans_max: usize) {
        let from_ms = all.last().map_or(self.from_ms, |last| last.until_ms.max(self.from_ms));
        if from_ms < self.until_ms {
            let kept = i128::from(self.down_ms) * i128::from(self.until_ms - from_ms);
            let down_ms = (kept / i128::from(self.until_ms - self.from_ms)) as i64;
            DownSpan { from_ms, down_ms, ..self }.add_to(all, spans_max);
        }
    }
}

/// A part of the uptime of one check. Each list is sorted by time.
#[derive(Debug, Default)]
pub struct Times {
    /// All zones together.
    pub total: Vec<TimeCell>,
    /// The time, as `watched_ms`, of failures that began in a maintenance window. `total` has
    /// only the results of other probers in it.
    pub maintenance: Vec<TimeCell>,
    /// By the label `zone` of the probers.
    pub zones: BTreeMap<String, Vec<TimeCell>>,
    /// An outage can go on in the next part.
    pub outages: Vec<DownSpan>,
    /// The parts of `outages` in which some runs worked. Releases up to 0.6.0 stored none.
    pub partial: Vec<DownSpan>,
    /// The parts of `outages` with recurring errors. The share of `down_ms` is their error rate.
    /// They can overlap with those of the next part. Releases up to 0.7.0 stored none.
    pub errors: Vec<DownSpan>,
    /// The periods without results within an outage. They have no downtime.
    pub gaps: Vec<DownSpan>,
    /// The last millisecond of each outage that may have lasted longer, because no good run
    /// followed in time. Releases up to 0.6.0 stored none.
    pub unseen_ends: Vec<DownSpan>,
    /// Whether the last of `outages` still lasts. This is not stored.
    pub is_ongoing: bool,
}

/// Whether a name in a segment is that of a lane, and not that of a zone.
pub(crate) fn is_lane(name: &[u8]) -> bool {
    name.first() == Some(&LANE)
}

impl Times {
    /// The number of the oldest bucket. `None` if there are no times.
    pub(crate) fn first_index(&self) -> Option<i64> {
        self.total.first().into_iter().chain(self.maintenance.first()).map(|cell| cell.index).min()
    }

    /// Reads the lanes, and skips the zones between them.
    pub(crate) fn read(bytes: &[u8]) -> Times {
        let cell = |[index, watched_ms, down_ms]: Row| TimeCell { index, watched_ms, down_ms };
        let span = |[from_ms, until_ms, down_ms]: Row| DownSpan { from_ms, until_ms, down_ms };
        let mut times = Times::default();
        for (name, rows) in pairs(bytes) {
            match name {
                [LANE, TOTAL] => times.total.extend(unpack(rows).map(cell)),
                [LANE, MAINTENANCE] => times.maintenance.extend(unpack(rows).map(cell)),
                [LANE, OUTAGES] => times.outages.extend(unpack(rows).map(span)),
                [LANE, PARTIAL] => times.partial.extend(unpack(rows).map(span)),
                [LANE, ERRORS] => times.errors.extend(unpack(rows).map(span)),
                [LANE, GAPS] => times.gaps.extend(unpack(rows).map(span)),
                [LANE, UNSEEN_ENDS] => times.unseen_ends.extend(unpack(rows).map(span)),
                [LANE, ZONE, label @ ..] => {
                    let label = String::from_utf8_lossy(label).into_owned();
                    times.zones.insert(label, unpack(rows).map(cell).collect());
                }
                _ => {}
            }
        }
        times
    }

    pub(crate) fn write(&self) -> Vec<u8> {
        let row = |cell: &TimeCell| [cell.index, cell.watched_ms, cell.down_ms];
        let mut out = Vec::new();
        put_lane(&mut out, &[LANE, TOTAL], self.total.iter().map(row));
        put_lane(&mut out, &[LANE, MAINTENANCE], self.maintenance.iter().map(row));
        for (label, cells) in &self.zones {
            put_lane(&mut out, &[&[LANE, ZONE], label.as_bytes()].concat(), cells.iter().map(row));
        }
        for (name, spans) in [
            (OUTAGES, &self.outages),
            (ERRORS, &self.errors),
            (GAPS, &self.gaps),
            (PARTIAL, &self.partial),
            (UNSEEN_ENDS, &self.unseen_ends),
        ] {
            let rows = spans.iter().map(|span| [span.from_ms, span.until_ms, span.down_ms]);
            put_lane(&mut out, &[LANE, name], rows);
        }
        out
    }
}

type Row = [i64; 3];

/// Writes rows as their differences, so a further bucket without trouble takes three bits.
fn put_lane(out: &mut Vec<u8>, name: &[u8], rows: impl Iterator<Item = Row>) {
    let mut writer = BitWriter::default();
    let mut expected = Row::default();
    for row in rows {
        for (number, before) in row.into_iter().zip(expected) {
            writer.put(number.wrapping_sub(before), 0);
        }
        expected = successor(row);
    }
    if !writer.bytes.is_empty() {
        put_field(out, name);
        put_field(out, &writer.bytes);
    }
}

fn unpack(bytes: &[u8]) -> impl Iterator<Item = Row> {
    let mut reader = BitReader::new(bytes);
    let mut expected = Row::default();
    std::iter::from_fn(move || {
        let mut row = expected;
        for number in &mut row {
            *number = number.wrapping_add(reader.take(0)?);
        }
        expected = successor(row);
        Some(row)
    })
}

fn successor([first, second, third]: Row) -> Row {
    [first.wrapping_add(1), second, third]
}
