//! Limits how many runs go on at a time. Namespaces take turns, and so do the checks of each: the
//! one whose last run began first is next. In the order of arrival, a long queue could drop the
//! runs of the same check each time. A planned run passes all drills and trials.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::Notify;

const WAITING_MAX: usize = 1000;
/// A full queue still admits this many planned runs of each namespace, up to twice its size.
const RESERVED_PER_NAMESPACE: usize = 50;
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
    /// The last turn that a planned run of each check, and of each namespace, got.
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
        if state.waiting.len() >= waiting_max && (is_extra || !state.has_reserve(check)) {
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

/// The start of a check's name, up to and including the slash.
fn namespace_of(check: &str) -> &str {
    check.find('/').map_or("", |slash| &check[..=slash])
}

impl State {
    fn has_reserve(&self, check: &str) -> bool {
        let namespace = namespace_of(check);
        let own = self.waiting.values().filter(|(other, _)| namespace_of(other) == namespace);
        own.count() < RESERVED_PER_NAMESPACE && self.waiting.len() < 2 * WAITING_MAX
    }

    fn next_rank(&self) -> Option<Rank> {
        let turns = self.waiting.iter().map(|(rank, (check, _))| {
            let is_extra = rank.0;
            (is_extra, self.last_turns.get(namespace_of(check)), *rank)
        });
        turns.min().map(|(.., rank)| rank)
    }

    fn start_next(&mut self) {
        if self.free > 0
            && let Some(rank) = self.next_rank()
            && let Some(((is_extra, ..), (check, turn))) = self.waiting.remove_entry(&rank)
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
        self.last_turns.insert(namespace_of(&check).to_owned(), self.turns);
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

    #[test]
    fn namespace_that_fills_the_queue_delays_another_by_one_run() {
        let queue = Queue::new(1);
        let running = queue.join("shop/first", false);
        let shop =
            Vec::from_iter((0..2_000).filter_map(|n| queue.join(&format!("shop/{n}"), false)));
        let pay = queue.join("pay/ledger", false).expect("a reserve");

        drop(running);

        assert_eq!(shop.len(), WAITING_MAX);
        assert!(!queue.lock().waiting.contains_key(&pay.rank));
    }
}
