//! The record of what happened to a check: each prober's runs, as streaks with one outcome.
//!
//! The latest streaks are in the check's open history, and `past.rs` keeps the older ones that are
//! still needed. This file stores them. The evaluator's `periods` makes periods from them.

use std::collections::BTreeSet;
use std::ops::Range;

use probity_evaluator::periods;
use probity_proto::times::MINUTE_US;

use super::coding::{put_field, put_number, take_field, take_number};
use crate::checks::assign::JOB;

/// The result of runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcome {
    Good,
    /// Good, but longer than this limit, which is the highest one that they exceeded.
    Slow(u64),
    Bad,
    /// Bad in an excluding window, before command version 8. The uptime leaves such runs out.
    Excused,
    /// Bad in a failure that began in a maintenance window, which ends at this time. Alerts count
    /// such runs, but they are not downtime.
    Planned(i64),
}

/// The codes of outcomes. The first two are those of streaks without a count.
const UNCOUNTED_GOOD: i64 = 0;
const UNCOUNTED_BAD: i64 = 1;
const GOOD: i64 = 2;
const BAD: i64 = 3;
const EXCUSED: i64 = 4;
const SLOW: i64 = 5;
const PLANNED: i64 = 6;
/// Is added to the code of a dense streak.
const DENSE: i64 = 8;

/// Consecutive runs of one prober with one outcome.
#[derive(Debug, Clone, Copy)]
pub(super) struct Streak<'a> {
    pub(super) prober: &'a [u8],
    /// The prober's label `zone`, under which the history shows its runs.
    pub(super) label: &'a [u8],
    /// The zone in which the prober votes.
    pub(super) zone: &'a [u8],
    pub(super) outcome: Outcome,
    /// The number of runs. 0: releases up to 0.6.0 did not count them.
    pub(super) runs: u64,
    /// Whether extra runs lie between the scheduled ones. Good runs begin a new streak when this
    /// changes, so that a part of a long streak can be counted.
    pub(super) is_dense: bool,
    /// The times of the first and of the last result.
    pub(super) from_us: i64,
    pub(super) last_us: i64,
    /// Until when the last result stands: for one interval, or until the next result.
    pub(super) until_us: i64,
}

impl<'a> Streak<'a> {
    /// Whether these bad runs are an outage, and not one bad run of a frequent probe.
    pub(super) fn is_outage(&self) -> bool {
        let is_long = self.until_us - self.from_us > MINUTE_US;
        self.last_us > self.from_us || is_long || self.prober == JOB.as_bytes()
    }

    /// The time that is maintenance. The result of a job or of a rare probe can stand long after
    /// the window.
    pub(super) fn planned_us(&self) -> Option<Range<i64>> {
        let Outcome::Planned(end_us) = self.outcome else { return None };
        let until_us = if self.until_us - end_us > MINUTE_US { end_us } else { self.until_us };
        Some(self.from_us..until_us)
    }

    /// The number of runs, or else that of the slots.
    pub(super) fn runs_or_slots(&self, interval_us: u64) -> u64 {
        match self.runs {
            0 => 1 + self.last_us.abs_diff(self.from_us) / interval_us.max(1),
            runs => runs,
        }
    }

    pub(super) fn end_at(&mut self, at_us: i64) {
        if self.runs != 0 {
            self.runs = self.for_builder(0, 0).runs_in(&(i64::MIN..at_us)).max(1);
        }
        self.until_us = self.until_us.min(at_us);
        self.last_us = self.last_us.min(at_us - 1);
    }

    fn for_builder(&self, prober: usize, zone: usize) -> periods::Streak {
        periods::Streak {
            prober,
            zone,
            is_bad: false,
            is_confirmed: false,
            continues: false,
            first_us: self.from_us,
            last_us: self.last_us,
            until_us: self.until_us,
            runs: self.runs.max(1),
        }
    }

    fn read(bytes: &mut &'a [u8]) -> Option<Streak<'a>> {
        let prober = take_field(bytes)?;
        let label = take_field(bytes)?;
        let zone = take_field(bytes)?;
        let code = take_number(bytes)?;
        let runs = if code < GOOD { 0 } else { take_number(bytes)? as u64 };
        let outcome = match code % DENSE {
            UNCOUNTED_GOOD | GOOD => Outcome::Good,
            EXCUSED => Outcome::Excused,
            SLOW => Outcome::Slow(take_number(bytes)? as u64),
            PLANNED => Outcome::Planned(take_number(bytes)?),
            _ => Outcome::Bad,
        };
        let from_us = take_number(bytes)?;
        let last_us = from_us.checked_add(take_number(bytes)?)?;
        let until_us = last_us.checked_add(take_number(bytes)?)?;
        let is_dense = code >= DENSE;
        Some(Streak { prober, label, zone, outcome, runs, is_dense, from_us, last_us, until_us })
    }

    fn write(&self, out: &mut Vec<u8>) {
        for name in [self.prober, self.label, self.zone] {
            put_field(out, name);
        }
        if self.runs == 0 {
            let is_good = self.outcome == Outcome::Good;
            put_number(out, if is_good { UNCOUNTED_GOOD } else { UNCOUNTED_BAD });
        } else {
            let code = match self.outcome {
                Outcome::Good => GOOD,
                Outcome::Slow(_) => SLOW,
                Outcome::Bad => BAD,
                Outcome::Excused => EXCUSED,
                Outcome::Planned(_) => PLANNED,
            };
            put_number(out, code + DENSE * i64::from(self.is_dense));
            put_number(out, self.runs as i64);
        }
        match self.outcome {
            Outcome::Slow(limit_us) => put_number(out, limit_us as i64),
            Outcome::Planned(end_us) => put_number(out, end_us),
            Outcome::Good | Outcome::Bad | Outcome::Excused => {}
        }
        put_number(out, self.from_us);
        put_number(out, self.last_us - self.from_us);
        put_number(out, self.until_us - self.last_us);
    }
}

/// Reads a list of streaks.
pub(super) fn read(mut bytes: &[u8]) -> impl Iterator<Item = Streak<'_>> {
    std::iter::from_fn(move || Streak::read(&mut bytes))
}

/// Writes a list of streaks.
pub(super) fn write<'a>(streaks: impl IntoIterator<Item = &'a Streak<'a>>) -> Vec<u8> {
    let mut out = Vec::new();
    streaks.into_iter().for_each(|streak| streak.write(&mut out));
    out.shrink_to_fit();
    out
}

/// Converts streaks for the evaluator, in their order. Also returns the names of their zones.
pub(super) fn for_builder<'a>(
    streaks: &[Streak<'a>],
    is_bad: impl Fn(Outcome) -> bool,
    is_confirmed: impl Fn(&Streak<'a>) -> bool,
) -> (Vec<periods::Streak>, Vec<&'a [u8]>) {
    let mut zones: Vec<&[u8]> = Vec::new();
    // The position of the latest streak of each prober.
    let mut latest: Vec<usize> = Vec::new();
    let mut converted: Vec<periods::Streak> = Vec::with_capacity(streaks.len());
    for streak in streaks {
        let zone = zones.iter().position(|zone| *zone == streak.zone).unwrap_or(zones.len());
        if zone == zones.len() {
            zones.push(streak.zone);
        }
        let known = latest.iter().position(|at| streaks[*at].prober == streak.prober);
        let prober = known.unwrap_or(latest.len());
        let mut own = periods::Streak {
            is_bad: is_bad(streak.outcome),
            is_confirmed: is_confirmed(streak),
            ..streak.for_builder(prober, zone)
        };
        if known.is_none() {
            latest.push(converted.len());
            converted.push(own);
            continue;
        }
        let at = std::mem::replace(&mut latest[prober], converted.len());
        let (before, pause_us) = (&streaks[at], streak.from_us - streaks[at].until_us);
        let is_alike = (before.label, before.zone) == (streak.label, streak.zone)
            && converted[at].is_bad == own.is_bad;
        own.continues = is_alike && pause_us == 0;
        // An outage extends to the bad runs on the other side of a restart.
        if is_alike && (1..=periods::GAP_US_MAX).contains(&pause_us) {
            own.is_confirmed |= converted[at].is_confirmed;
            converted[at].is_confirmed = own.is_confirmed;
        }
        converted.push(own);
    }
    (converted, zones)
}

/// The latest streaks of a check.
#[derive(Debug, Default)]
pub(super) struct Latest<'a> {
    /// The uptime before this is counted. A report that comes later no longer changes it.
    pub(super) settled_us: i64,
    /// Those of one prober are in order, and do not overlap.
    pub(super) streaks: Vec<Streak<'a>>,
}

impl<'a> Latest<'a> {
    pub(super) fn read(mut bytes: &'a [u8]) -> Latest<'a> {
        let settled_us = take_number(&mut bytes).unwrap_or(0);
        Latest { settled_us, streaks: read(bytes).collect() }
    }

    /// Leaves out the streaks that are empty or settled.
    pub(super) fn write(&self) -> Vec<u8> {
        const NUMBERS_BYTES: usize = 24;
        let size = |s: &Streak<'_>| s.prober.len() + s.label.len() + s.zone.len() + NUMBERS_BYTES;
        let mut out = Vec::with_capacity(self.streaks.iter().map(size).sum::<usize>() + 8);
        put_number(&mut out, self.settled_us);
        for streak in &self.streaks {
            if streak.until_us > streak.from_us.max(self.settled_us) {
                streak.write(&mut out);
            }
        }
        out
    }

    /// The latest streak of each prober whose runs then counted as downtime.
    pub(super) fn failing(&self) -> impl Iterator<Item = &Streak<'a>> {
        let mut probers = BTreeSet::new();
        let newest = self.streaks.iter().rev().filter(move |streak| probers.insert(streak.prober));
        newest.filter(|streak| streak.outcome == Outcome::Bad)
    }

    /// Adds results. Returns whether they begin a streak.
    pub(super) fn add(&mut self, mut new: Streak<'a>) -> bool {
        // The extra runs of a new check are not worth a streak.
        new.is_dense = new.is_dense && self.streaks.iter().any(|s| s.outcome != Outcome::Good);
        if let Some(newest) = self.streaks.iter_mut().rfind(|old| old.prober == new.prober) {
            let interval_us = new.until_us - new.last_us;
            let is_alike = newest.outcome == new.outcome
                && newest.label == new.label
                && newest.zone == new.zone;
            let runs = match new.runs {
                0 => 0,
                runs => runs + newest.runs_or_slots(interval_us as u64),
            };
            if new.last_us <= newest.last_us {
                if is_alike && new.from_us > newest.from_us {
                    newest.runs = runs;
                }
                return false;
            }
            new.from_us = new.from_us.max(newest.last_us + 1);
            new.is_dense |= newest.is_dense && new.from_us - newest.last_us < interval_us;
            // A new schedule, or a job that is a little late, must not cut an outage in two.
            let is_near = new.from_us - newest.until_us <= interval_us;
            let has_same_pace = new.is_dense == newest.is_dense || new.outcome != Outcome::Good;
            if is_near && is_alike {
                if has_same_pace {
                    *newest = Streak { from_us: newest.from_us, runs, ..new };
                    return false;
                }
                newest.until_us = new.from_us;
            }
            newest.end_at(new.from_us);
        }
        self.streaks.push(new);
        true
    }
}
