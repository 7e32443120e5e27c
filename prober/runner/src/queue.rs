//! Limits how many runs go on at a time. Runs start in the order of their arrival, but a planned
//! run passes all drills and trials.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::Notify;

const WAITING_MAX: usize = 1000;

/// Whether the run is an extra one, and the number of its arrival.
type Rank = (bool, u64);

pub(crate) struct Queue(Mutex<State>);

struct State {
    free: u32,
    arrivals: u64,
    waiting: BTreeMap<Rank, Arc<Notify>>,
}

/// A place in the queue, and later the right to run. Dropping it gives up either.
pub(crate) struct Ticket<'q> {
    queue: &'q Queue,
    rank: Rank,
    turn: Arc<Notify>,
}

impl Queue {
    pub(crate) fn new(runs_max: u32) -> Queue {
        Queue(Mutex::new(State { free: runs_max, arrivals: 0, waiting: BTreeMap::new() }))
    }

    /// Returns `None` if the queue is full. Extra runs can fill only half of it.
    pub(crate) fn join(&self, is_extra: bool) -> Option<Ticket<'_>> {
        let mut state = self.lock();
        let waiting_max = if is_extra { WAITING_MAX / 2 } else { WAITING_MAX };
        if state.waiting.len() >= waiting_max {
            return None;
        }
        state.arrivals += 1;
        let ticket = Ticket { queue: self, rank: (is_extra, state.arrivals), turn: Arc::default() };
        state.waiting.insert(ticket.rank, Arc::clone(&ticket.turn));
        state.start_next();
        Some(ticket)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn start_next(&mut self) {
        if self.free > 0
            && let Some((_, turn)) = self.waiting.pop_first()
        {
            self.free -= 1;
            turn.notify_one();
        }
    }
}

impl Ticket<'_> {
    pub(crate) async fn wait_for_turn(&self) {
        self.turn.notified().await;
    }
}

impl Drop for Ticket<'_> {
    fn drop(&mut self) {
        let mut state = self.queue.lock();
        if state.waiting.remove(&self.rank).is_none() {
            state.free += 1;
            state.start_next();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn planned_runs_go_first_in_their_order() {
        let queue = Queue::new(1);
        let waiting = || queue.lock().waiting.keys().map(|rank| rank.1).collect::<Vec<_>>();
        let [first, _extra, third, impatient, _fifth] =
            [false, true, false, false, false].map(|is_extra| queue.join(is_extra));

        drop(impatient);
        assert_eq!(waiting(), [3, 5, 2]);
        drop(first);
        assert_eq!(waiting(), [5, 2]);
        drop(third);
        assert_eq!(waiting(), [2]);
    }
}
