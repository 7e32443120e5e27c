//! Remembers the receivers that answer late. The core's `patience` has the rules.
//!
//! Only the sender's memory has this. A new leader begins with the usual time limit.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use probity_core::alerting::outbox::patience::Patience;
use probity_proto::v1::receiver_spec::Receiver;

use super::failure::{Failure, Fate};
use super::reachability::ReceiverName;
use super::receivers::{Accepted, kind};

/// Beyond this number of slow receivers, all are learnt again.
const RECEIVERS_MAX: usize = 4_096;

#[derive(Debug, Clone, Default)]
pub(super) struct SlowReceivers(Arc<Mutex<HashMap<ReceiverName, Patience>>>);

impl SlowReceivers {
    fn lock(&self) -> MutexGuard<'_, HashMap<ReceiverName, Patience>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn doublings(&self, name: &ReceiverName) -> u32 {
        self.lock().get(name).map_or(0, |patience| patience.doublings())
    }

    /// Takes the outcome of an attempt, which followed `failures` others at the same message.
    /// Returns the shortest pause before the next attempt, in microseconds.
    pub(super) fn record(
        &self,
        (name, receiver): (&ReceiverName, &Receiver),
        failures: u32,
        sent: &Result<Accepted, Failure>,
        took: Duration,
    ) -> u64 {
        let mut all = self.lock();
        let mut patience = all.remove(name).unwrap_or_default();
        let mut pause_us = 0;
        match sent {
            Err(failure) if failure.fate == Fate::Unanswered => {
                pause_us = patience.on_timeout(receiver.audience(), failures.saturating_add(1));
            }
            Err(failure) if failure.status == 0 => {}
            Ok(_) | Err(_) => {
                let usual = kind(receiver).habits().timeout;
                patience.on_answer(took.as_micros() as u64, usual.as_micros() as u64);
            }
        }
        if all.len() >= RECEIVERS_MAX {
            all.clear();
        }
        if patience != Patience::default() {
            all.insert(name.clone(), patience);
        }
        pause_us
    }
}
