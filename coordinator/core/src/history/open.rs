//! Encodes the newest time buckets of a check, which stay in the state until they move to a
//! segment. The bytes are stored in `OpenHistoryRecord.zones`.
//!
//! Buckets are grouped by the `zone` label of the probers. Each zone has five fields: its name,
//! then two fields for each of the two tiers. A tier's first field holds the buckets that still
//! collect runs (`Tally`). Its second field holds the finished buckets, in compressed form
//! (`Cell`).
//!
//! When a report arrives, only the unfinished buckets of its zone are decoded. The rest is copied.

use std::borrow::Cow;

use super::cell::{self, Cell};
use super::coding::{put_field, take_field};
use super::tally::Tally;
use super::tier::Tier;

/// Maximum number of zones of a check. Runs from further zones count under the empty zone name.
pub(super) const ZONES_MAX: usize = 16;
/// How long a time bucket stays open after its end, so that the probers have time to report.
pub(super) const GRACE_US: i64 = 30_000_000;

/// The recent history of one check, as seen by the probers that share one `zone` label.
#[derive(Debug, Default)]
pub(super) struct Zone<'a> {
    pub(super) name: &'a [u8],
    /// The buckets of each tier, in the order of [`Tier::ALL`].
    pub(super) tiers: [Buckets<'a>; 2],
}

/// The buckets of one zone and tier.
#[derive(Debug, Default)]
pub(super) struct Buckets<'a> {
    tallies: Cow<'a, [u8]>,
    pub(super) cells: Cow<'a, [u8]>,
}

impl<'a> Buckets<'a> {
    fn read(bytes: &mut &'a [u8]) -> Option<Buckets<'a>> {
        Some(Buckets { tallies: take_field(bytes)?.into(), cells: take_field(bytes)?.into() })
    }

    pub(super) fn tallies(&self) -> Vec<Tally> {
        let mut bytes = &self.tallies[..];
        std::iter::from_fn(|| Tally::read(&mut bytes)).collect()
    }

    /// Stores `tallies` as the new list of open buckets, which still collect runs. Any bucket that
    /// has closed by `time_us` is compressed and moves to the list of closed buckets, `cells`.
    pub(super) fn store(&mut self, tier: Tier, mut tallies: Vec<Tally>, time_us: i64) {
        let first_open = (time_us - GRACE_US) / tier.width_us;
        let over: Vec<Tally> = tallies.extract_if(.., |tally| tally.index < first_open).collect();
        if !over.is_empty() {
            let mut cells: Vec<Cell> = cell::unpack(&self.cells).collect();
            for new in over.iter().map(Tally::to_cell) {
                match cells.binary_search_by_key(&new.index, |cell| cell.index) {
                    Ok(place) => cells[place].merge(new),
                    Err(place) => cells.insert(place, new),
                }
            }
            self.cells = cell::pack(&cells).into();
        }
        let mut bytes = Vec::with_capacity(self.tallies.len() + 64);
        tallies.into_iter().for_each(|tally| tally.write(&mut bytes));
        self.tallies = bytes.into();
    }

    fn bytes(&self) -> usize {
        self.tallies.len() + self.cells.len()
    }
}

pub(super) fn read_zones(mut bytes: &[u8]) -> Vec<Zone<'_>> {
    let next = || {
        let name = take_field(&mut bytes)?;
        Some(Zone { name, tiers: [Buckets::read(&mut bytes)?, Buckets::read(&mut bytes)?] })
    };
    std::iter::from_fn(next).collect()
}

/// Encodes the recent history of a check as bytes, one zone of probers after another. Leaves out
/// zones that have no data.
pub(super) fn write_zones(zones: &[Zone<'_>]) -> Vec<u8> {
    let bytes = |zone: &Zone<'_>| zone.tiers.iter().map(Buckets::bytes).sum::<usize>();
    let mut out = Vec::with_capacity(zones.iter().map(|z| bytes(z) + z.name.len() + 9).sum());
    for zone in zones.iter().filter(|zone| bytes(zone) > 0) {
        put_field(&mut out, zone.name);
        for buckets in &zone.tiers {
            put_field(&mut out, &buckets.tallies);
            put_field(&mut out, &buckets.cells);
        }
    }
    out
}
