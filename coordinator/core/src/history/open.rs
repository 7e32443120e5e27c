//! The encoding of a check's newest buckets in `OpenHistoryRecord.zones`.
//!
//! Each zone has five fields: its name, then two fields for each of the two tiers. A tier's first
//! field holds the open buckets (tallies), and its second holds the packed closed buckets (cells).
//! Adding a report decodes only the tallies of the report's zone, and copies the rest.

use std::borrow::Cow;

use super::cell::{self, Cell};
use super::coding::{put_field, take_field};
use super::tally::Tally;
use super::tier::Tier;

/// A bucket is closed this long after its end, so that all probers of its zone have time to report.
pub(super) const GRACE_US: i64 = 30_000_000;

/// The buckets of one zone.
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

    /// Replaces the tallies (the open buckets). A tally whose bucket is closed at `time_us` is
    /// stored as a cell instead.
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

/// Writes the zones that have any bucket.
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
