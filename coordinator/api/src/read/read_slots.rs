//! Slots for long reads, shared fairly among callers.
//!
//! Each long read takes time on the replica's thread, so only a few run at once. Callers take turns
//! for a free slot, however many reads each has queued. So a caller that sends many reads delays
//! another caller by at most one read.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};

use tokio::sync::oneshot;

/// Maximum number of read requests that one caller may have waiting for their turn. The web pages
/// and the CLI send about ten requests at a time.
pub(crate) const WAITING_PER_CALLER_MAX: usize = 64;

/// Limits how many slow API reads run at once. Each read needs a permit, called a `Slot`, and the
/// number of permits is fixed.
pub(crate) struct ReadSlots(Mutex<Turns>);

struct Turns {
    free: usize,
    /// The callers with waiting reads, in the order of their turns.
    waiting: VecDeque<Waiting>,
}

struct Waiting {
    caller: String,
    reads: VecDeque<oneshot::Sender<Slot>>,
}

/// Permission for one long read. Dropping it gives the slot to the next caller.
pub struct Slot(Option<&'static ReadSlots>);

impl ReadSlots {
    pub(crate) const fn new(slots: usize) -> ReadSlots {
        ReadSlots(Mutex::new(Turns { free: slots, waiting: VecDeque::new() }))
    }

    /// Waits for a permit to run one slow read. Returns `None` at once if `caller` already has too
    /// many reads waiting.
    pub(crate) async fn take(&'static self, caller: &str) -> Option<Slot> {
        let turn = {
            let mut turns = self.turns();
            if turns.free > 0 {
                turns.free -= 1;
                return Some(Slot(Some(self)));
            }
            turns.enqueue(caller)?
        };
        // The sender is never dropped without sending a slot, so this cannot fail.
        turn.await.ok()
    }

    fn turns(&self) -> MutexGuard<'_, Turns> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn give_back(&'static self) {
        loop {
            let next = {
                let mut turns = self.turns();
                let next = turns.next();
                turns.free += usize::from(next.is_none());
                next
            };
            let Some(next) = next else { return };
            match next.send(Slot(Some(self))) {
                Ok(()) => return,
                // This read was cancelled. Empty the slot, or its drop would give it back again.
                Err(mut slot) => slot.0 = None,
            }
        }
    }
}

impl Turns {
    fn enqueue(&mut self, caller: &str) -> Option<oneshot::Receiver<Slot>> {
        let at = self.waiting.iter().position(|w| w.caller == caller).unwrap_or_else(|| {
            self.waiting.push_back(Waiting { caller: caller.to_owned(), reads: VecDeque::new() });
            self.waiting.len() - 1
        });
        let reads = &mut self.waiting[at].reads;
        if reads.len() >= WAITING_PER_CALLER_MAX {
            reads.retain(|read| !read.is_closed());
        }
        if reads.len() >= WAITING_PER_CALLER_MAX {
            return None;
        }
        let (slot, turn) = oneshot::channel();
        reads.push_back(slot);
        Some(turn)
    }

    /// Chooses which waiting read may run next, and returns the channel that wakes it. The first
    /// caller in the queue gets its oldest read served. If that caller has more reads waiting, it
    /// moves to the back of the queue.
    fn next(&mut self) -> Option<oneshot::Sender<Slot>> {
        let mut first = self.waiting.pop_front()?;
        let read = first.reads.pop_front();
        if !first.reads.is_empty() {
            self.waiting.push_back(first);
        }
        read
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        if let Some(slots) = self.0 {
            slots.give_back();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::Future;
    use std::pin::Pin;
    use std::task::{Context, Poll, Waker};

    use super::*;

    type Read = Pin<Box<dyn Future<Output = Option<Slot>>>>;

    /// Begins a read. The first poll puts it into the queue.
    fn read(slots: &'static ReadSlots, caller: &'static str) -> Read {
        let mut read: Read = Box::pin(slots.take(caller));
        assert!(slot(&mut read).is_none(), "no slot is free");
        read
    }

    fn slot(read: &mut Read) -> Option<Slot> {
        match read.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(slot) => Some(slot.expect("the read may wait")),
            Poll::Pending => None,
        }
    }

    fn full(slots: &'static ReadSlots) -> Slot {
        slot(&mut (Box::pin(slots.take("anna")) as Read)).expect("a free slot")
    }

    #[test]
    fn second_caller_waits_for_one_read_of_the_first() {
        static SLOTS: ReadSlots = ReadSlots::new(1);
        let running = full(&SLOTS);
        let mut anna: Vec<Read> = (0..50).map(|_| read(&SLOTS, "anna")).collect();
        let mut bob = read(&SLOTS, "bob");

        drop(running);
        let next = slot(&mut anna[0]).expect("anna came first");
        assert!(slot(&mut bob).is_none());
        drop(next);

        assert!(slot(&mut bob).is_some(), "bob's turn is before anna's other 49 reads");
        assert!(slot(&mut anna[1]).is_some(), "then it is anna's turn again");
    }

    #[test]
    fn number_of_waiting_reads_is_limited_per_caller() {
        static SLOTS: ReadSlots = ReadSlots::new(1);
        let running = full(&SLOTS);
        let mut anna: Vec<Read> =
            (0..WAITING_PER_CALLER_MAX).map(|_| read(&SLOTS, "anna")).collect();

        let mut refused = Box::pin(SLOTS.take("anna"));
        let refused = refused.as_mut().poll(&mut Context::from_waker(Waker::noop()));
        assert!(matches!(refused, Poll::Ready(None)), "one more is refused");
        let bob = read(&SLOTS, "bob");
        anna.pop();
        let again = read(&SLOTS, "anna");

        drop((running, anna, bob, again));
        let turns = SLOTS.turns();
        assert_eq!((turns.free, turns.waiting.len()), (1, 0), "cancelled reads keep no slot");
    }
}
