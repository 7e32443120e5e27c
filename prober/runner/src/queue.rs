//! Limits how many runs go on at a time. Checks take turns: the one whose last run began first
//! is next. In the order of arrival, a long queue could drop the runs of the same check each time.
//! A planned run passes all drills and trials.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::Notify;

const WAITING_MAX: usize = 1000;
/// A check whose last turn is this many turns ago can be forgotten, and is then next.
const TURNS_KEPT: u64 = 10_000;

/// Whether the run is an extra one, its check's last turn, and the number of its arrival.
type Rank = (bool, u64, u64);

pub(crate) struct Queue(Mutex<State>);

#[derive(Default)]
struct State {
    free: u32,
    arrivals: u64,
    turns: u64,
    /// The last turn that a planned run of each check got.
    last_turns: BTreeMap<String, u64>,
    waiting: BTreeMap<Rank, (String, Arc<Notify>)>,
}

/// A place in the queue, and later the right to run. Dropping it gives up either.
pub(crate) struct Ticket<'q> {
    queue: &'q Queue,
    rank: Rank,
    turn: Arc<Notify>,
}

impl Queue {
    pub(crate) fn new(runs_max: u32) -> Queue {
        Queue(Mutex::new(State { free: runs_max, ..State::default() }))
    }

    /// Returns `None` if the queue is full. Extra runs can fill only half of it.
    pub(crate) fn join(&self, check: &str, is_extra: bool) -> Option<Ticket<'_>> {
        let mut state = self.lock();
        let waiting_max = if is_extra { WAITING_MAX / 2 } else { WAITING_MAX };
        if state.waiting.len() >= waiting_max {
            return None;
        }
        state.arrivals += 1;
        let last_turn = state.last_turns.get(check).copied().filter(|_| !is_extra);
        let rank = (is_extra, last_turn.unwrap_or(0), state.arrivals);
        let ticket = Ticket { queue: self, rank, turn: Arc::default() };
        state.waiting.insert(rank, (check.to_owned(), Arc::clone(&ticket.turn)));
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
            && let Some(((is_extra, ..), (check, turn))) = self.waiting.pop_first()
        {
            self.free -= 1;
            turn.notify_one();
            if !is_extra {
                self.note_turn(check);
            }
        }
    }

    fn note_turn(&mut self, check: String) {
        self.turns += 1;
        self.last_turns.insert(check, self.turns);
        if self.turns.is_multiple_of(TURNS_KEPT) {
            self.last_turns.retain(|_, turn| *turn + TURNS_KEPT > self.turns);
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
        let waiting = || queue.lock().waiting.keys().map(|rank| rank.2).collect::<Vec<_>>();
        let [first, _extra, third, impatient, _fifth] =
            [false, true, false, false, false].map(|is_extra| queue.join("a", is_extra));

        drop(impatient);
        assert_eq!(waiting(), [3, 5, 2]);
        drop(first);
        assert_eq!(waiting(), [5, 2]);
        drop(third);
        assert_eq!(waiting(), [2]);
    }

    #[test]
    fn each_check_gets_its_turn_in_a_queue_that_stays_too_long() {
        let queue = Queue::new(1);
        let mut running = queue.join("a", false);
        for expected in ["b", "c", "a", "b", "c", "a"] {
            let all = ["a", "b", "c"].map(|check| (check, queue.join(check, false).expect("room")));
            drop(running.take());

            let has_begun = |ticket: &Ticket<'_>| !queue.lock().waiting.contains_key(&ticket.rank);
            let (check, ticket) = all.into_iter().find(|(_, t)| has_begun(t)).expect("a run");

            assert_eq!(check, expected);
            running = Some(ticket);
        }
    }
}
