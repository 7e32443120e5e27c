//! Tracks halts (requests to end all faults) that this member has accepted but that are not
//! committed yet.
//!
//! These halts are independent of each other: if the leader refuses one, the others stay in force.
//! If a request to lift the halts fails, all halts stay in force.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Maximum number of halts that wait to be committed. At the limit, a new halt replaces the oldest.
/// This is safe, because any one of them halts the cluster.
const WAITING_MAX: usize = 64;

/// The halts that this member has accepted and that are not committed yet. While there is one, this
/// member's probers are halted.
#[derive(Debug, Default)]
pub(crate) struct HaltLatch {
    /// A pair: the number of the newest halt, and a map from each waiting halt's number to its
    /// request id.
    waiting: Mutex<(u64, BTreeMap<u64, String>)>,
}

impl HaltLatch {
    fn lock(&self) -> MutexGuard<'_, (u64, BTreeMap<u64, String>)> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Accepts a halt. Returns the halt's number, and whether the halt is new. A halt is not new if
    /// an uncommitted halt has the same request id. Such repeats occur because a coordinator that
    /// forwards a halt retries until the commit.
    pub(crate) fn take(&self, request_id: &str) -> (u64, bool) {
        let mut waiting = self.lock();
        let known =
            waiting.1.iter().find(|(_, known)| !request_id.is_empty() && *known == request_id);
        if let Some((id, _)) = known {
            return (*id, false);
        }
        waiting.0 += 1;
        let id = waiting.0;
        waiting.1.insert(id, request_id.to_owned());
        if waiting.1.len() > WAITING_MAX {
            waiting.1.pop_first();
        }
        (id, true)
    }

    /// Removes a halt that was committed or refused.
    pub(crate) fn settle(&self, id: u64) {
        self.lock().1.remove(&id);
    }

    /// Returns the number of the newest halt.
    pub(crate) fn newest(&self) -> u64 {
        self.lock().0
    }

    /// Removes the halts with numbers up to `up_to`, after a command to lift the halts was
    /// committed. `up_to` is the number of the halt that was newest when that command was
    /// requested.
    pub(crate) fn lift(&self, up_to: u64) {
        self.lock().1.retain(|id, _| *id > up_to);
    }

    /// Whether the halt with the number `id` still waits to be committed.
    pub(crate) fn waits(&self, id: u64) -> bool {
        self.lock().1.contains_key(&id)
    }

    /// Whether any halt waits to be committed.
    pub(crate) fn is_on(&self) -> bool {
        !self.lock().1.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refused_halt_does_not_end_another() {
        let latch = HaltLatch::default();
        assert!(!latch.is_on());
        let ((first, _), (second, _)) = (latch.take("a"), latch.take("b"));
        latch.settle(second);
        assert!(
            latch.is_on() && latch.waits(first) && !latch.waits(second),
            "the first halt is still in force"
        );
        latch.settle(second);
        assert!(latch.is_on(), "settling another halt twice does not end it");
        latch.settle(first);
        assert!(!latch.is_on());
        latch.take("c");
        latch.take("d");
        let asked_for = latch.newest();
        let (later, _) = latch.take("e");
        latch.lift(asked_for);
        assert!(latch.waits(later), "a halt after the request for the lift stays in force");
        latch.lift(latch.newest());
        assert!(!latch.is_on(), "a lift ends all earlier halts");
    }

    #[test]
    fn number_of_waiting_halts_is_limited() {
        let latch = HaltLatch::default();
        let ids: Vec<u64> = (0..WAITING_MAX + 3).map(|n| latch.take(&n.to_string()).0).collect();
        assert_eq!(ids.iter().filter(|id| latch.waits(**id)).count(), WAITING_MAX);
        assert!(latch.waits(ids[ids.len() - 1]) && !latch.waits(ids[0]));
    }
    #[test]
    fn retried_halt_keeps_its_number() {
        let latch = HaltLatch::default();
        let (first, fresh) = latch.take("a");
        assert!(fresh);
        assert_eq!(latch.take("a"), (first, false));
        latch.settle(first);
        assert!(!latch.is_on(), "one result settles a retried halt");
        assert_ne!(latch.take(""), latch.take(""), "halts without a request id are always new");
    }
}
