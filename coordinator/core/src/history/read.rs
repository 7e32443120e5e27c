//! Reads the history of some checks in two steps. `Selection::of` copies a small amount of data
//! from the state, at one index of the log. `Selection::read` then reads the files without the
//! state, so it can run on another thread.

use std::collections::BTreeSet;
use std::ops::{Bound, Range};

use probity_proto::v1::*;

use super::cell::{self, Cell};
use super::coding::take_field;
use super::open::read_zones;
use super::tally::Tally;
use super::tier::Tier;
use crate::state::State;

/// Everything that a history query needs from the state. It holds a copy of the newest buckets of
/// the requested checks, and the hashes of the segments to read.
#[derive(Debug)]
pub struct Selection {
    tier: Tier,
    time_us: Range<i64>,
    checks: BTreeSet<String>,
    open: Vec<OpenHistoryRecord>,
    segments: Vec<u64>,
}

impl Selection {
    /// Finds the buckets of `checks` that begin within `time_us`.
    pub fn of(state: &State, tier: Tier, checks: BTreeSet<String>, time_us: Range<i64>) -> Self {
        let is_needed = |segment: &&HistorySegmentRecord| {
            let from_first = (Bound::Included(segment.first_check.as_str()), Bound::Unbounded);
            segment.from_us < time_us.end
                && segment.until_us > time_us.start
                && checks
                    .range::<str, _>(from_first)
                    .next()
                    .is_some_and(|c| *c <= segment.last_check)
        };
        let segments = state.history_segments.prefix(tier.key()).filter(is_needed);
        let segments = segments.map(|segment| segment.hash).collect();
        let open = checks.iter().filter_map(|c| state.open_history.get(c)).cloned().collect();
        Selection { tier, time_us, checks, open, segments }
    }

    /// Reads the selected history. Returns the number of segments that could not be loaded.
    ///
    /// `load` fetches a segment by its hash. `visit` receives the data: a check's key, the `zone`
    /// label of the probers, and a list of cells. A cell holds counts and latencies for one time
    /// bucket. A bucket can have several cells, which may arrive in separate calls.
    pub fn read(
        &self,
        mut load: impl FnMut(u64) -> Option<Vec<u8>>,
        mut visit: impl FnMut(&str, &str, &[Cell]),
    ) -> usize {
        let mut visit = |check: &str, zone: &[u8], mut cells: Vec<Cell>| {
            cells.retain(|c| self.time_us.contains(&c.index.saturating_mul(self.tier.width_us)));
            if !cells.is_empty() {
                visit(check, &String::from_utf8_lossy(zone), &cells);
            }
        };
        let mut missing = 0;
        for hash in &self.segments {
            let data = load(*hash);
            missing += usize::from(data.is_none());
            for (check, zones) in pairs(&data.unwrap_or_default()) {
                let check = str::from_utf8(check).unwrap_or_default();
                if self.checks.contains(check) {
                    for (zone, cells) in pairs(zones) {
                        visit(check, zone, cell::unpack(cells).collect());
                    }
                }
            }
        }
        for record in &self.open {
            for zone in read_zones(&record.zones) {
                let buckets = &zone.tiers[self.tier.id as usize];
                let mut cells: Vec<Cell> = cell::unpack(&buckets.cells).collect();
                cells.extend(buckets.tallies().iter().map(Tally::to_cell));
                visit(&record.check, zone.name, cells);
            }
        }
        missing
    }
}

fn pairs(mut bytes: &[u8]) -> impl Iterator<Item = (&[u8], &[u8])> {
    std::iter::from_fn(move || Some((take_field(&mut bytes)?, take_field(&mut bytes)?)))
}
