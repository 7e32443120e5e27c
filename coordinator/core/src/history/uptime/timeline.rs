//! The newest results of a check, as stretches of time in which one prober had one outcome.

use std::ops::Range;

use probity_proto::times::MINUTE_US;

use crate::checks::assign::JOB;
use crate::history::coding::{put_field, put_number, take_field, take_number};

/// Consecutive results of one prober that are all good, or all bad.
#[derive(Debug, Clone, Copy)]
pub(super) struct Stretch<'a> {
    pub(super) prober: &'a [u8],
    /// The prober's label `zone`, under which the history shows its runs.
    pub(super) label: &'a [u8],
    /// The zone in which the prober votes.
    pub(super) zone: &'a [u8],
    pub(super) is_bad: bool,
    /// The times of the first and of the last result.
    pub(super) from_us: i64,
    pub(super) last_us: i64,
    /// Until when the last result stands: for one interval, or until the next result.
    pub(super) until_us: i64,
}

impl<'a> Stretch<'a> {
    /// Whether this is a failure, and more than one bad run of a frequent probe.
    pub(super) fn is_outage(&self) -> bool {
        let is_long = self.until_us - self.from_us > MINUTE_US;
        self.is_bad && (self.last_us > self.from_us || is_long || self.prober == JOB.as_bytes())
    }

    pub(super) fn end_at(&mut self, at_us: i64) {
        self.until_us = self.until_us.min(at_us);
        self.last_us = self.last_us.min(at_us - 1);
    }

    fn read(bytes: &mut &'a [u8]) -> Option<Stretch<'a>> {
        let prober = take_field(bytes)?;
        let label = take_field(bytes)?;
        let zone = take_field(bytes)?;
        let is_bad = take_number(bytes)? != 0;
        let from_us = take_number(bytes)?;
        let last_us = from_us.checked_add(take_number(bytes)?)?;
        let until_us = last_us.checked_add(take_number(bytes)?)?;
        Some(Stretch { prober, label, zone, is_bad, from_us, last_us, until_us })
    }

    fn write(&self, out: &mut Vec<u8>) {
        for name in [self.prober, self.label, self.zone] {
            put_field(out, name);
        }
        put_number(out, self.is_bad.into());
        put_number(out, self.from_us);
        put_number(out, self.last_us - self.from_us);
        put_number(out, self.until_us - self.last_us);
    }
}

#[derive(Debug, Default)]
pub(super) struct Timeline<'a> {
    /// The time before this is counted. A report that comes later no longer changes it.
    pub(super) settled_us: i64,
    /// Those of one prober are in order, and do not overlap.
    pub(super) stretches: Vec<Stretch<'a>>,
}

impl<'a> Timeline<'a> {
    pub(super) fn read(mut bytes: &'a [u8]) -> Timeline<'a> {
        let settled_us = take_number(&mut bytes).unwrap_or(0);
        let stretches = std::iter::from_fn(|| Stretch::read(&mut bytes)).collect();
        Timeline { settled_us, stretches }
    }

    /// Leaves out the stretches that are empty or settled.
    pub(super) fn write(&self) -> Vec<u8> {
        const NUMBERS_BYTES: usize = 22;
        let size = |s: &Stretch<'_>| s.prober.len() + s.label.len() + s.zone.len() + NUMBERS_BYTES;
        let mut out = Vec::with_capacity(self.stretches.iter().map(size).sum::<usize>() + 8);
        put_number(&mut out, self.settled_us);
        for stretch in &self.stretches {
            if stretch.until_us > stretch.from_us.max(self.settled_us) {
                stretch.write(&mut out);
            }
        }
        out
    }

    /// Adds results. Returns whether they begin a stretch.
    pub(super) fn add(&mut self, mut new: Stretch<'a>) -> bool {
        if let Some(newest) = self.stretches.iter_mut().rfind(|old| old.prober == new.prober) {
            if new.last_us <= newest.last_us {
                return false;
            }
            new.from_us = new.from_us.max(newest.last_us + 1);
            // A new schedule, or a job that is a little late, must not cut an outage in two.
            let is_near = new.from_us - newest.until_us <= new.until_us - new.last_us;
            let is_same_place = newest.label == new.label && newest.zone == new.zone;
            if is_near && is_same_place && newest.is_bad == new.is_bad {
                *newest = Stretch { from_us: newest.from_us, ..new };
                return false;
            }
            newest.end_at(new.from_us);
        }
        self.stretches.push(new);
        true
    }

    /// The periods without any result that follow a bad run, and that a later result has ended.
    pub(super) fn gaps_us(&self) -> Vec<Range<i64>> {
        let gap_after = |bad: &Stretch<'_>| {
            let later = self.stretches.iter().filter(|s| s.until_us > bad.until_us);
            Some(bad.until_us..later.map(|s| s.from_us).min()?)
        };
        let all = self.stretches.iter().filter(|s| s.is_bad).filter_map(gap_after);
        let mut gaps: Vec<_> = all.filter(|gap| !gap.is_empty()).collect();
        gaps.sort_by_key(|gap| gap.start);
        gaps.dedup();
        gaps
    }

    /// The stretches, with each change dated by the first prober that saw it. The others had no run
    /// in between, so they know nothing else. An outage then has the length of its incident.
    pub(super) fn aligned(&self) -> Vec<Stretch<'a>> {
        let all = &self.stretches;
        let mut aligned = all.clone();
        for (place, next) in all.iter().enumerate() {
            let leads_to_it =
                |s: &Stretch<'_>| s.until_us == next.from_us && s.prober == next.prober;
            let Some(before) = all[..place].iter().rposition(leads_to_it) else { continue };
            let alike = all.iter().filter(|s| s.is_bad == next.is_bad && s.until_us > next.from_us);
            let starts = alike.map(|s| s.from_us).filter(|at_us| *at_us > all[before].last_us);
            let change_us = starts.fold(next.from_us, i64::min);
            aligned[before].until_us = change_us;
            aligned[place].from_us = change_us;
        }
        aligned
    }
}
