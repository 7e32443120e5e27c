//! The queue of the extra runs that the coordinators have ordered.
//!
//! Each host has a limit, and so has the prober. Within these, the most urgent need goes first. An
//! order that cannot be served lapses before the next planned run, and is counted.
//!
//! The standing orders of game days have a second queue with wider limits, so that they change no
//! run that an alert waits for.

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::slots::Schedule;
use probity_proto::times::{MINUTE_US, SECOND_US};
use probity_proto::v1::{ExtraNeed, ExtraOrder};

use crate::rate_limit::Limit;

/// A host gets 10 extra runs at once, and then 2 a second.
const OF_HOST: Limit = Limit { burst: 10, request_us: SECOND_US / 2 };
/// A prober makes 20 extra runs at once, and then 20 a second.
const OF_PROBER: Limit = Limit { burst: 20, request_us: SECOND_US / 20 };
/// Game days get 100 runs a second, for a host and for the prober.
const OF_GAME_DAYS: Limit = Limit { burst: 100, request_us: SECOND_US / 100 };
/// How often runs that wait for a limit are examined.
const RETRY_US: i64 = SECOND_US / 10;
/// A target that asks for a pause postpones an extra run by at most this time.
const PAUSE_MAX_US: u64 = 5 * MINUTE_US as u64;

#[derive(Debug)]
struct Entry {
    order: ExtraOrder,
    /// When the run may start. `None`: it has started, or has lapsed.
    start_us: Option<i64>,
}

/// The orders of one prober, by their assignments.
#[derive(Debug, Default)]
pub struct ExtraRuns {
    entries: BTreeMap<u64, Entry>,
    /// The runs that are not due yet, by their start.
    waiting: BTreeSet<(i64, u64)>,
    /// The runs that wait for a limit, by need and host, and then by their start.
    due: BTreeMap<(i32, String), BTreeSet<(i64, u64)>>,
    /// Until when the target of an assignment has asked for a pause.
    pauses: BTreeMap<u64, i64>,
    /// The hosts whose buckets are not full.
    hosts: BTreeMap<String, i64>,
    prober: i64,
    retry_at_us: i64,
    started: u64,
    lapsed: u64,
}

impl ExtraRuns {
    /// Replaces the order of an assignment. An order is served once, even if its need changes.
    pub fn set(&mut self, id: u64, order: Option<ExtraOrder>, now_us: i64) {
        let old = self.take(id);
        let has_lapsed = |old: &Entry| old.start_us.is_some() && old.order.until_us <= now_us;
        self.lapsed += u64::from(old.as_ref().is_some_and(has_lapsed));
        let Some(order) = order else { return };
        if order.every_us != 0 {
            let next_us = old.and_then(|old| old.start_us).unwrap_or(now_us);
            return self.repeat(id, order, next_us);
        }
        if old.is_some_and(|old| old.start_us.is_none() && old.order.due_us == order.due_us) {
            self.entries.insert(id, Entry { order, start_us: None });
            return;
        }
        let start_us = order.due_us.max(self.pauses.get(&id).copied().unwrap_or(0));
        self.waiting.insert((start_us, id));
        self.entries.insert(id, Entry { order, start_us: Some(start_us) });
    }

    /// Queues the first run of a standing order at or after `from_us`.
    fn repeat(&mut self, id: u64, order: ExtraOrder, from_us: i64) {
        let beat = Schedule { interval_us: order.every_us, phase_us: order.due_us.max(0) as u64 };
        let start_us = beat.due(beat.first_at_or_after(from_us));
        if start_us < order.until_us {
            self.waiting.insert((start_us, id));
            self.entries.insert(id, Entry { order, start_us: Some(start_us) });
        }
    }

    /// Like [`ExtraRuns::start`], for standing orders. Returns each run with the time of its beat.
    pub fn start_standing(&mut self, now_us: i64) -> Vec<(u64, i64)> {
        let mut started = Vec::new();
        for id in self.start(now_us) {
            let Some(Entry { order, .. }) = self.take(id).filter(|e| e.order.every_us != 0) else {
                continue;
            };
            if self.pauses.get(&id).is_none_or(|until_us| *until_us <= now_us) {
                let late_us = now_us.abs_diff(order.due_us) % order.every_us;
                started.push((id, now_us.saturating_sub_unsigned(late_us)));
            } else {
                self.started -= 1;
            }
            self.repeat(id, order, now_us + 1);
        }
        started
    }

    /// Forgets an assignment.
    pub fn remove(&mut self, id: u64) {
        self.take(id);
        self.pauses.remove(&id);
    }

    fn take(&mut self, id: u64) -> Option<Entry> {
        let entry = self.entries.remove(&id)?;
        if let Some(start_us) = entry.start_us {
            self.waiting.remove(&(start_us, id));
            if let Some(line) = self.due.get_mut(&(entry.order.need, entry.order.host.clone())) {
                line.remove(&(start_us, id));
            }
        }
        Some(entry)
    }

    /// Notes the pause that the target has asked for in its newest answer, or 0.
    pub fn note_pause(&mut self, id: u64, pause_us: u64, now_us: i64) {
        if pause_us == 0 {
            self.pauses.remove(&id);
        } else {
            self.pauses.insert(id, now_us.saturating_add_unsigned(pause_us.min(PAUSE_MAX_US)));
        }
    }

    /// Converts the limits to a clock that has stepped.
    pub fn shift_times(&mut self, step_us: i64) {
        let own = [&mut self.prober, &mut self.retry_at_us];
        for at_us in self.hosts.values_mut().chain(self.pauses.values_mut()).chain(own) {
            *at_us = at_us.saturating_add(step_us);
        }
    }

    /// Returns the assignments that make an extra run now.
    pub fn start(&mut self, now_us: i64) -> Vec<u64> {
        let mut started = Vec::new();
        if self.next_wakeup().is_none_or(|at_us| at_us > now_us) {
            return started;
        }
        while let Some(&(start_us, id)) = self.waiting.first().filter(|(at, _)| *at <= now_us) {
            self.waiting.pop_first();
            if let Some(Entry { order, .. }) = self.entries.get(&id) {
                let line = self.due.entry((order.need, order.host.clone())).or_default();
                line.insert((start_us, id));
            }
        }
        self.retry_at_us = now_us + RETRY_US;
        self.hosts.retain(|_, full_at_us| *full_at_us > now_us);
        let mut emptied = Vec::new();
        for (key, line) in &mut self.due {
            let is_game_day = key.0 == ExtraNeed::GameDay as i32;
            let host_limit = if is_game_day { OF_GAME_DAYS } else { OF_HOST };
            let prober_limit = if is_game_day { OF_GAME_DAYS } else { OF_PROBER };
            if !prober_limit.has_requests(self.prober, now_us) {
                break;
            }
            let of_host = self.hosts.entry(key.1.clone()).or_default();
            while prober_limit.has_requests(self.prober, now_us)
                && host_limit.has_requests(*of_host, now_us)
                && let Some((_, id)) = line.pop_first()
                && let Some(entry) = self.entries.get_mut(&id)
            {
                entry.start_us = None;
                if entry.order.until_us <= now_us {
                    self.lapsed += 1;
                    continue;
                }
                prober_limit.pay(&mut self.prober, 1, now_us);
                host_limit.pay(of_host, 1, now_us);
                self.started += 1;
                started.push(id);
            }
            if line.is_empty() {
                emptied.push(key.clone());
            }
        }
        for key in emptied {
            self.due.remove(&key);
        }
        started
    }

    /// When [`ExtraRuns::start`] may have something to do.
    pub fn next_wakeup(&self) -> Option<i64> {
        let first_us = self.waiting.first().map(|(at_us, _)| *at_us);
        if self.due.is_empty() { first_us } else { Some(self.retry_at_us) }
    }

    /// How many runs have started, and how many orders have lapsed.
    pub fn totals(&self) -> (u64, u64) {
        (self.started, self.lapsed)
    }
}
