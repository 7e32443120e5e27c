//! Remembers which recipients have a mail that another recipient has deferred.
//!
//! Only the leader's memory has this. A new leader sends the mail to all recipients again, with the
//! same Message-ID.

use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use probity_proto::v1::OutboxRecord;

/// Maximum number of remembered notifications. Forgetting one only causes a repeat.
const ENTRIES_MAX: usize = 4_096;

/// What is known about one notification.
#[derive(Debug, Clone, Default)]
pub(super) struct Progress {
    /// The recipients that need no further attempt.
    pub(super) settled: BTreeSet<String>,
    /// When a recipient first deferred it. 0: never.
    pub(super) since_us: i64,
}

/// The episode, the receiver and the revision of a notification.
type Name = (String, String, u32);

#[derive(Debug, Clone, Default)]
pub(super) struct Reached(Arc<Mutex<HashMap<Name, Progress>>>);

fn name(row: &OutboxRecord) -> Name {
    (row.episode.clone(), row.receiver.clone(), row.revision)
}

impl Reached {
    fn lock(&self) -> MutexGuard<'_, HashMap<Name, Progress>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the progress that all of `rows` have made.
    pub(super) fn of<'a>(&self, rows: impl Iterator<Item = &'a OutboxRecord>) -> Progress {
        let all = self.lock();
        let each = rows.map(|row| all.get(&name(row)).cloned().unwrap_or_default());
        let shared = each.reduce(|a, b| Progress {
            settled: &a.settled & &b.settled,
            since_us: a.since_us.max(b.since_us),
        });
        shared.unwrap_or_default()
    }

    /// Stores the progress of a notification, or forgets a finished one.
    pub(super) fn set(&self, row: &OutboxRecord, progress: Option<Progress>) {
        let mut all = self.lock();
        match progress {
            None => drop(all.remove(&name(row))),
            Some(progress) => {
                if all.len() >= ENTRIES_MAX {
                    all.clear();
                }
                all.insert(name(row), progress);
            }
        }
    }
}
