//! Notices when the replica's thread hangs, for example in a sync that never returns. The servers
//! of such a member still accept requests, but answer none that needs the state.

use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

/// The thread turns at least once a second. Even a slow disk does not hold it up for this long.
const STUCK_AFTER: Duration = Duration::from_secs(30);

/// What a member says while its replica hangs.
pub const STUCK: &str =
    "this member has made no progress for 30 s: its disk probably hangs; use another member";

/// When the replica's thread last finished a turn.
#[derive(Debug, Default)]
pub struct Pulse(Mutex<Option<Instant>>);

impl Pulse {
    /// Records a sign of life.
    pub fn beat(&self) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(Instant::now());
    }

    /// Whether the last sign of life is so old that the thread must hang.
    pub fn is_stuck(&self) -> bool {
        let at = *self.0.lock().unwrap_or_else(PoisonError::into_inner);
        at.is_some_and(|at| at.elapsed() > STUCK_AFTER)
    }
}
