//! Polls a condition until it is true or a time limit is reached.

use std::time::{Duration, Instant};

const POLL: Duration = Duration::from_millis(10);

/// Waits at most `limit` for `is_true` to return true. Returns false after a time-out.
pub(crate) fn wait_until(limit: Duration, is_true: impl Fn() -> bool) -> bool {
    let begin = Instant::now();
    while !is_true() {
        if begin.elapsed() >= limit {
            return false;
        }
        std::thread::sleep(POLL);
    }
    true
}
