//! Tracks halts (requests to end all faults) until they are committed. A halt takes effect as soon
//! as this member accepts it, even before the commit.
//!
//! Several halts can be pending at once. If the leader refuses one of them, the others stay in
//! effect. An operator can ask to lift (cancel) the halts. If that request fails, every pending
//! halt stays in effect.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Maximum number of pending halts. A halt is a request to end all faults, and is pending until it
/// is committed.
///
/// Above this limit, the caller with the most pending halts loses its oldest one. So one caller
/// cannot push out another caller's halt by sending a flood of halts.
const WAITING_MAX: usize = 64;

/// The halts (requests to end all faults) that this member has accepted but that are not committed
/// yet. While any halt is pending, this member tells its connected probers to end their faults.
#[derive(Debug, Default)]
pub struct HaltLatch {
    halts: Mutex<Halts>,
}

#[derive(Debug, Default)]
struct Halts {
    /// The sequence number of the newest halt (a request to end all faults). Each new halt gets the
    /// next number.
    newest: u64,
    /// The halts (requests to end all faults) that are not committed yet. The key is the halt's
    /// sequence number.
    waiting: BTreeMap<u64, Halt>,
}

#[derive(Debug, PartialEq)]
struct Halt {
    caller: String,
    request_id: String,
}

impl Halts {
    /// Drops one pending halt to make room. A halt is a request to end all faults, and is pending
    /// until it is committed. The caller that has the largest number of pending halts loses its
    /// oldest one.
    fn evict_one(&mut self) {
        let count = |caller: &str| self.waiting.values().filter(|h| h.caller == caller).count();
        let victim = self.waiting.iter().min_by_key(|(_, halt)| Reverse(count(&halt.caller)));
        if let Some((&id, _)) = victim {
            self.waiting.remove(&id);
        }
    }
}

impl HaltLatch {
    fn lock(&self) -> MutexGuard<'_, Halts> {
        self.halts.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Accepts a halt. Returns the halt's number, and whether the halt is new. A halt is not new if
    /// a waiting halt has the same caller and request id. Such repeats are normal: a coordinator
    /// forwards a halt again and again until it is committed.
    pub fn take(&self, caller: &str, request_id: &str) -> (u64, bool) {
        let halt = Halt { caller: caller.to_owned(), request_id: request_id.to_owned() };
        let mut halts = self.lock();
        let known =
            halts.waiting.iter().find(|(_, known)| !request_id.is_empty() && **known == halt);
        if let Some((id, _)) = known {
            return (*id, false);
        }
        halts.newest += 1;
        let id = halts.newest;
        halts.waiting.insert(id, halt);
        if halts.waiting.len() > WAITING_MAX {
            halts.evict_one();
        }
        (id, true)
    }

    /// Removes a halt (a request to end all faults) from the pending list, after the leader has
    /// committed or refused it. A committed halt stays in effect.
    pub(crate) fn settle(&self, id: u64) {
        self.lock().waiting.remove(&id);
    }

    /// Returns the sequence number of the most recent halt (a request to end all faults).
    pub fn newest(&self) -> u64 {
        self.lock().newest
    }

    /// Cancels the pending halts (requests to end all faults), up to and including halt number
    /// `up_to`.
    ///
    /// Newer halts stay in effect. They arrived after the operator asked to cancel, so the
    /// cancellation does not cover them.
    pub(crate) fn lift(&self, up_to: u64) {
        self.lock().waiting.retain(|id, _| *id > up_to);
    }

    /// Whether a halt (a request to end all faults) still waits to be committed. `id` is the halt's
    /// sequence number.
    pub fn waits(&self, id: u64) -> bool {
        self.lock().waiting.contains_key(&id)
    }

    /// Whether at least one halt (a request to end all faults) waits to be committed.
    pub(crate) fn is_on(&self) -> bool {
        !self.lock().waiting.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refused_halt_does_not_end_another() {
        let latch = HaltLatch::default();
        assert!(!latch.is_on());
        let ((first, _), (second, _)) = (latch.take("anna", "a"), latch.take("anna", "b"));
        latch.settle(second);
        assert!(
            latch.is_on() && latch.waits(first) && !latch.waits(second),
            "the first halt is still in force"
        );
        latch.settle(second);
        assert!(latch.is_on(), "settling another halt twice does not end it");
        latch.settle(first);
        assert!(!latch.is_on());
        latch.take("anna", "c");
        latch.take("anna", "d");
        let asked_for = latch.newest();
        let (later, _) = latch.take("anna", "e");
        latch.lift(asked_for);
        assert!(latch.waits(later), "a halt after the request for the lift stays in force");
        latch.lift(latch.newest());
        assert!(!latch.is_on(), "a lift ends all earlier halts");
    }

    #[test]
    fn number_of_waiting_halts_is_limited() {
        let latch = HaltLatch::default();
        let ids: Vec<u64> =
            (0..WAITING_MAX + 3).map(|n| latch.take("anna", &n.to_string()).0).collect();
        assert_eq!(ids.iter().filter(|id| latch.waits(**id)).count(), WAITING_MAX);
        assert!(latch.waits(ids[ids.len() - 1]) && !latch.waits(ids[0]));
    }

    #[test]
    fn flood_of_halts_does_not_push_out_the_halt_of_another_caller() {
        let latch = HaltLatch::default();
        let (first, _) = latch.take("bob", "0");

        let flood: Vec<u64> =
            (0..2 * WAITING_MAX).map(|n| latch.take("anna", &n.to_string()).0).collect();
        flood.into_iter().for_each(|id| latch.settle(id));

        assert!(latch.waits(first), "Bob's halt is still in force");
    }

    #[test]
    fn retried_halt_keeps_its_number() {
        let latch = HaltLatch::default();
        let (first, fresh) = latch.take("anna", "a");
        assert!(fresh);
        assert_eq!(latch.take("anna", "a"), (first, false));
        latch.settle(first);
        assert!(!latch.is_on(), "one result settles a retried halt");
        assert_ne!(
            latch.take("anna", ""),
            latch.take("anna", ""),
            "halts without a request id are always new"
        );
    }
}
