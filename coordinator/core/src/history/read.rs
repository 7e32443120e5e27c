//! Reads the history of some checks in two steps. `Selection::of` copies a small amount of data
//! from the state, at one index of the log. `Selection::read` then reads the files without the
//! state, so it can run on another thread.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Bound, Range};

use probity_proto::v1::*;

use super::cell::{self, Cell};
use super::coding::pairs;
use super::open::read_zones;
use super::packets::{self, PacketCell};
use super::shift::Shift;
use super::tally::Tally;
use super::tier::Tier;
use super::uptime::{self, DownSpan, Times};
use crate::state::State;
use crate::table::Record;

/// Everything that a history query needs from the state. It holds a copy of the newest buckets of
/// the requested checks, and the hashes of the segments to read.
#[derive(Debug)]
pub struct Selection {
    tier: Tier,
    time_us: Range<i64>,
    checks: BTreeSet<String>,
    /// The probes, as `namespace/probe`, whose removed targets are read too.
    probes: BTreeSet<String>,
    open: Vec<OpenHistoryRecord>,
    /// The numbers and the hashes of the segments.
    segments: BTreeSet<(u64, u64)>,
    shift: Shift,
    /// For the probes with an `IdentityRecord`: the first segment in which they have their name.
    since: BTreeMap<String, u64>,
    /// For each former name: the numbers of its segments, and the present name of its probe.
    former_names: BTreeMap<String, Vec<(Range<u64>, String)>>,
}

/// Splits the name of a check after `namespace/probe`.
fn split_check(check: &str) -> (&str, &str) {
    check.split_at(check.match_indices('/').nth(1).map_or(check.len(), |(at, _)| at))
}

/// A piece of the history of one check.
#[derive(Debug, Clone, Copy)]
pub enum Piece<'a> {
    /// The label `zone` of some probers, and their runs.
    Runs(&'a str, &'a [Cell]),
    /// The label `zone` of some probers, and the packets of their pings.
    Packets(&'a str, &'a [PacketCell]),
    /// The uptime.
    Times(&'a Times),
}

impl Selection {
    /// Finds the buckets of `checks` that begin within `time_us`.
    pub fn of(state: &State, tier: Tier, checks: BTreeSet<String>, time_us: Range<i64>) -> Self {
        Selection::shifted(
            state,
            Shift { tier, eras: Vec::new(), now: state.now() },
            checks,
            time_us,
        )
    }

    /// Like [`Selection::of`], without the gaps of corrected steps of the clocks. All times,
    /// including `time_us`, are dates plus the present difference to calendar time.
    pub fn by_date(
        state: &State,
        tier: Tier,
        checks: BTreeSet<String>,
        time_us: Range<i64>,
    ) -> Self {
        let eras = state.meta().clock_eras.clone();
        Selection::shifted(state, Shift { tier, eras, now: state.now() }, checks, time_us)
    }

    fn shifted(state: &State, shift: Shift, checks: BTreeSet<String>, time_us: Range<i64>) -> Self {
        let tier = shift.tier;
        let is_needed = |segment: &&HistorySegmentRecord| {
            let from_first = (Bound::Included(segment.first_check.as_str()), Bound::Unbounded);
            let segment_us = shift.segment_us(segment);
            segment_us.start < time_us.end
                && segment_us.end > time_us.start
                && checks
                    .range::<str, _>(from_first)
                    .next()
                    .is_some_and(|c| *c <= segment.last_check)
        };
        let segments = state.history_segments.prefix(tier.key()).filter(is_needed);
        let segments = segments.map(|segment| (segment.number, segment.hash)).collect();
        let open = checks.iter().filter_map(|c| state.open_history.get(c)).cloned().collect();
        let probes = checks.iter().map(|check| split_check(check).0);
        let identities = Vec::from_iter(probes.filter_map(|probe| state.identities.get(probe)));
        let mut selection = Selection {
            tier,
            time_us,
            checks,
            probes: BTreeSet::new(),
            open,
            segments,
            shift,
            since: BTreeMap::new(),
            former_names: BTreeMap::new(),
        };
        for identity in identities {
            selection.add_former_names(state, identity);
        }
        selection
    }

    fn add_former_names(&mut self, state: &State, identity: &IdentityRecord) {
        let is_hourly = self.tier == Tier::HOURS;
        let number = |numbers: Option<SegmentNumbers>| {
            let SegmentNumbers { minutes, hours } = numbers.unwrap_or_default();
            if is_hourly { hours } else { minutes }
        };
        let probe = identity.key().to_string();
        if self.since.insert(probe.clone(), number(identity.since)).is_some() {
            return;
        }
        for former in &identity.former_names {
            let numbers = number(former.since)..number(former.until);
            self.add_segments(state, &former.probe, &numbers);
            let owners = self.former_names.entry(former.probe.clone()).or_default();
            owners.push((numbers, probe.clone()));
        }
    }

    /// Also selects the removed targets of a probe. Of those whose latest buckets are still in the
    /// state, it takes at most `limit`.
    pub fn add_removed_targets(&mut self, state: &State, probe: &str, limit: usize) {
        let targets = format!("{probe}/");
        let open = state.open_history.get(probe).into_iter();
        let open = open.chain(state.open_history.prefix(&targets));
        let removed =
            open.filter(|r| !state.checks.holds(&r.check) && !self.checks.contains(&r.check));
        if !self.probes.insert(probe.to_owned()) {
            return;
        }
        self.open.extend(removed.take(limit).cloned());
        self.add_segments(state, probe, &(0..u64::MAX));
        if let Some(identity) = state.identities.get(probe) {
            self.add_former_names(state, identity);
        }
    }

    /// Selects the segments with these numbers that can have a check of `probe`.
    fn add_segments(&mut self, state: &State, probe: &str, numbers: &Range<u64>) {
        let targets = format!("{probe}/");
        for segment in state.history_segments.prefix(self.tier.key()) {
            let segment_us = self.shift.segment_us(segment);
            let HistorySegmentRecord { first_check, last_check, number, hash, .. } = segment;
            if numbers.contains(number)
                && segment_us.start < self.time_us.end
                && segment_us.end > self.time_us.start
                && (*first_check < targets || first_check.starts_with(&targets))
                && last_check.as_str() >= probe
            {
                self.segments.insert((*number, *hash));
            }
        }
    }

    /// The present name of a check in a segment, if that check is selected.
    fn find_check<'c>(&self, stored: &'c str, segment: u64) -> Option<Cow<'c, str>> {
        let (probe, target) = split_check(stored);
        let mut owners = self.former_names.get(probe).into_iter().flatten();
        let check = match owners.find(|(numbers, _)| numbers.contains(&segment)) {
            Some((_, owner)) => Cow::Owned(format!("{owner}{target}")),
            None if self.since.get(probe).is_some_and(|first| segment < *first) => return None,
            None => Cow::Borrowed(stored),
        };
        let is_selected =
            self.checks.contains(&*check) || self.probes.contains(split_check(&check).0);
        is_selected.then_some(check)
    }

    /// Reads the selected history. Returns the number of segments that could not be loaded.
    ///
    /// `load` fetches a segment by its hash. `visit` receives the data: a check's key, the `zone`
    /// label of the probers, and a list of cells. A cell holds counts and latencies for one time
    /// bucket. A bucket can have several cells, which may arrive in separate calls.
    pub fn read(
        &self,
        load: impl FnMut(u64) -> Option<Vec<u8>>,
        mut visit: impl FnMut(&str, &str, &[Cell]),
    ) -> usize {
        self.read_pieces(load, |check, piece| match piece {
            Piece::Runs(zone, cells) => visit(check, zone, cells),
            Piece::Packets(..) | Piece::Times(_) => {}
        })
    }

    /// Like [`Selection::read`], and with the packets and the uptime.
    pub fn read_pieces(
        &self,
        mut load: impl FnMut(u64) -> Option<Vec<u8>>,
        mut visit: impl FnMut(&str, Piece<'_>),
    ) -> usize {
        let mut missing = 0;
        for (number, hash) in &self.segments {
            let data = load(*hash);
            missing += usize::from(data.is_none());
            for (check, zones) in pairs(&data.unwrap_or_default()) {
                let stored = str::from_utf8(check).unwrap_or_default();
                let Some(check) = self.find_check(stored, *number) else { continue };
                let check = &*check;
                for (zone, cells) in pairs(zones).filter(|(name, _)| !uptime::is_lane(name)) {
                    self.visit_runs(zone, cell::unpack(cells).collect(), |runs| visit(check, runs));
                }
                for (zone, cells) in packets::read_sealed(zones) {
                    self.visit_packets(zone, cells, |piece| visit(check, piece));
                }
                let times = self.selected(Times::read(zones));
                if self.checks.contains(check) || times.first_index().is_some() {
                    visit(check, Piece::Times(&times));
                }
            }
        }
        for record in &self.open {
            for zone in read_zones(&record.zones) {
                let buckets = &zone.tiers[self.tier.id as usize];
                let mut cells: Vec<Cell> = cell::unpack(&buckets.cells).collect();
                cells.extend(buckets.tallies().iter().map(Tally::to_cell));
                self.visit_runs(zone.name, cells, |runs| visit(&record.check, runs));
            }
            for (zone, cells) in packets::read_open(record, self.tier) {
                self.visit_packets(zone, cells, |piece| visit(&record.check, piece));
            }
            let times = uptime::read_open(record, self.tier, self.shift.now);
            visit(&record.check, Piece::Times(&self.selected(times)));
        }
        missing
    }

    fn has_bucket(&self, index: i64) -> bool {
        self.time_us.contains(&index.saturating_mul(self.tier.width_us))
    }

    fn visit_runs(&self, zone: &[u8], mut cells: Vec<Cell>, visit: impl FnOnce(Piece<'_>)) {
        cells.retain_mut(|cell| {
            if self.shift.is_in_gap(cell.index) {
                cell.counts.missed = 0;
            }
            cell.index = self.shift.bucket(cell.index);
            self.has_bucket(cell.index)
        });
        if !cells.is_empty() {
            visit(Piece::Runs(&String::from_utf8_lossy(zone), &cells));
        }
    }

    fn visit_packets(&self, zone: &str, mut cells: Vec<PacketCell>, visit: impl FnOnce(Piece<'_>)) {
        cells.retain_mut(|cell| {
            cell.index = self.shift.bucket(cell.index);
            self.has_bucket(cell.index)
        });
        if !cells.is_empty() {
            visit(Piece::Packets(zone, &cells));
        }
    }

    /// Cuts off what lies outside the selected time.
    fn selected(&self, mut times: Times) -> Times {
        for cells in times.zones.values_mut().chain([&mut times.total, &mut times.maintenance]) {
            cells.retain_mut(|cell| {
                cell.index = self.shift.bucket(cell.index);
                self.has_bucket(cell.index)
            });
        }
        times.zones.retain(|_, cells| !cells.is_empty());
        times.is_ongoing &= times.outages.last().is_some_and(|last| {
            let until_ms = last.until_ms.saturating_add(self.shift_ms(last));
            until_ms <= self.time_us.end / 1_000
        });
        times.outages.retain_mut(|span| self.cut_span(span));
        times.partial.retain_mut(|span| self.cut_span(span));
        times.errors.retain_mut(|span| self.cut_span(span));
        times.gaps.retain_mut(|span| self.cut_span(span));
        times.unseen_ends.retain_mut(|span| self.cut_span(span));
        times
    }

    fn shift_ms(&self, span: &DownSpan) -> i64 {
        self.shift.distance_us(span.from_ms.saturating_mul(1_000)) / 1_000
    }

    /// Cuts a span to the selected time. Returns whether a part of it is left.
    fn cut_span(&self, span: &mut DownSpan) -> bool {
        let whole_ms = i128::from(span.until_ms) - i128::from(span.from_ms);
        let by_ms = self.shift_ms(span);
        span.from_ms = span.from_ms.saturating_add(by_ms).max(self.time_us.start / 1_000);
        span.until_ms = span.until_ms.saturating_add(by_ms).min(self.time_us.end / 1_000);
        let kept_ms = i128::from(span.until_ms.saturating_sub(span.from_ms));
        span.down_ms = (i128::from(span.down_ms) * kept_ms / whole_ms.max(1)) as i64;
        kept_ms > 0
    }
}
