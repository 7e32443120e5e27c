//! The queue of the extra runs that the coordinators have ordered.
//!
//! Within the limits of `limiter.rs`, namespaces take turns, each with its most urgent need first.
//! An order that cannot be served lapses before the next planned run, and is counted.
//!
//! An assignment can also have a standing order of a game day, so those have a second queue.

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::check::CheckName;
use probity_proto::slots::Schedule;
use probity_proto::times::SECOND_US;
use probity_proto::v1::{ExtraNeed, ExtraOrder};

use crate::limiter::{Limiter, Traffic};

/// How often runs that wait for a limit are examined.
const RETRY_US: i64 = SECOND_US / 10;

#[derive(Debug)]
struct Entry {
    namespace: String,
    order: ExtraOrder,
    /// When the run may start. `None`: it has started, or has lapsed.
    start_us: Option<i64>,
}

/// The runs of one namespace that wait for a limit.
#[derive(Debug)]
struct Backlog {
    namespace: String,
    /// By need and host, and then by their start.
    lines: BTreeMap<(i32, String), BTreeSet<(i64, u64)>>,
}

/// The orders of one prober, by their assignments.
#[derive(Debug, Default)]
pub struct ExtraRuns {
    entries: BTreeMap<u64, Entry>,
    /// The runs that are not due yet, by their start.
    waiting: BTreeSet<(i64, u64)>,
    /// The namespaces with due runs, in the order of their turns.
    due: Vec<Backlog>,
    retry_at_us: i64,
    started: u64,
    lapsed: u64,
}

impl ExtraRuns {
    /// Replaces the order of an assignment. An order is served once, even if its need changes.
    pub fn set(&mut self, id: u64, check: &str, order: Option<ExtraOrder>, now_us: i64) {
        let old = self.take(id);
        let has_lapsed = |old: &Entry| old.start_us.is_some() && old.order.until_us <= now_us;
        self.lapsed += u64::from(old.as_ref().is_some_and(has_lapsed));
        let Some(order) = order else { return };
        let namespace = CheckName::parse(check).map_or("", |name| name.namespace).to_owned();
        if order.every_us != 0 {
            let next_us = old.and_then(|old| old.start_us).unwrap_or(now_us);
            return self.repeat(id, namespace, order, next_us);
        }
        if old.is_some_and(|old| old.start_us.is_none() && old.order.due_us == order.due_us) {
            self.entries.insert(id, Entry { namespace, order, start_us: None });
            return;
        }
        let start_us = order.due_us;
        self.waiting.insert((start_us, id));
        self.entries.insert(id, Entry { namespace, order, start_us: Some(start_us) });
    }

    /// Queues the first run of a standing order at or after `from_us`.
    fn repeat(&mut self, id: u64, namespace: String, order: ExtraOrder, from_us: i64) {
        let beat = Schedule { interval_us: order.every_us, phase_us: order.due_us.max(0) as u64 };
        let start_us = beat.due(beat.first_at_or_after(from_us));
        if start_us < order.until_us {
            self.waiting.insert((start_us, id));
            self.entries.insert(id, Entry { namespace, order, start_us: Some(start_us) });
        }
    }

    /// Like [`ExtraRuns::start`], for standing orders. Returns each run with the time of its beat.
    pub fn start_standing(&mut self, limiter: &mut Limiter, now_us: i64) -> Vec<(u64, i64)> {
        let mut started = Vec::new();
        for id in self.start(limiter, now_us) {
            let Some(Entry { namespace, order, .. }) =
                self.take(id).filter(|e| e.order.every_us != 0)
            else {
                continue;
            };
            if limiter.is_paused(Traffic::GameDay, &order.host, id) {
                self.started -= 1;
            } else {
                let late_us = now_us.abs_diff(order.due_us) % order.every_us;
                started.push((id, now_us.saturating_sub_unsigned(late_us)));
            }
            self.repeat(id, namespace, order, now_us + 1);
        }
        started
    }

    /// Forgets an assignment.
    pub fn remove(&mut self, id: u64) {
        self.take(id);
    }

    fn take(&mut self, id: u64) -> Option<Entry> {
        let entry = self.entries.remove(&id)?;
        if let Some(start_us) = entry.start_us {
            self.waiting.remove(&(start_us, id));
            let key = (entry.order.need, entry.order.host.clone());
            let backlog = self.due.iter_mut().find(|due| due.namespace == entry.namespace);
            if let Some(line) = backlog.and_then(|due| due.lines.get_mut(&key)) {
                line.remove(&(start_us, id));
            }
        }
        Some(entry)
    }

    /// Converts the time of the next retry to a clock that has stepped.
    pub fn shift_times(&mut self, step_us: i64) {
        self.retry_at_us = self.retry_at_us.saturating_add(step_us);
    }

    /// Sets the limiter's time, and returns the assignments that make an extra run now.
    pub fn start(&mut self, limiter: &mut Limiter, now_us: i64) -> Vec<u64> {
        limiter.set_time(now_us);
        let mut started = Vec::new();
        if self.next_wakeup().is_none_or(|at_us| at_us > now_us) {
            return started;
        }
        while let Some(&(start_us, id)) = self.waiting.first().filter(|(at, _)| *at <= now_us) {
            self.waiting.pop_first();
            if let Some(Entry { namespace, order, .. }) = self.entries.get(&id) {
                let known = self.due.iter().position(|due| due.namespace == *namespace);
                let at = known.unwrap_or(self.due.len());
                if known.is_none() {
                    self.due.push(Backlog { namespace: namespace.clone(), lines: BTreeMap::new() });
                }
                let line = self.due[at].lines.entry((order.need, order.host.clone())).or_default();
                line.insert((start_us, id));
            }
        }
        self.retry_at_us = now_us + RETRY_US;
        let mut turn = 0;
        while turn < self.due.len() {
            match self.start_next(turn, limiter, now_us) {
                Some(id) => {
                    started.push(id);
                    self.due[turn..].rotate_left(1);
                }
                None => turn += 1,
            }
        }
        self.due.retain(|due| !due.lines.is_empty());
        started
    }

    /// Starts one run of the namespace at `turn`, if the limits allow one.
    fn start_next(&mut self, turn: usize, limiter: &mut Limiter, now_us: i64) -> Option<u64> {
        let mut started = None;
        let mut emptied = Vec::new();
        for (key, line) in &mut self.due[turn].lines {
            let is_game_day = key.0 == ExtraNeed::GameDay as i32;
            let traffic = if is_game_day { Traffic::GameDay } else { Traffic::ExtraRun };
            let host = key.1.as_str();
            if started.is_some() || limiter.is_exhausted(traffic) {
                break;
            }
            // A standing order skips its beat instead of waiting.
            if !is_game_day
                && line.first().is_some_and(|(_, id)| limiter.is_paused(traffic, host, *id))
            {
                continue;
            }
            while limiter.has_requests(traffic, host)
                && let Some((_, id)) = line.pop_first()
                && let Some(entry) = self.entries.get_mut(&id)
            {
                entry.start_us = None;
                if entry.order.until_us <= now_us {
                    self.lapsed += 1;
                    continue;
                }
                limiter.pay(traffic, host, 1);
                self.started += 1;
                started = Some(id);
                break;
            }
            if line.is_empty() {
                emptied.push(key.clone());
            }
        }
        for key in emptied {
            self.due[turn].lines.remove(&key);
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
