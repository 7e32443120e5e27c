//! A common beat for the periodic tasks of a process.
//!
//! Waking a sleeping thread costs more than most of these tasks do. Tasks that wake at multiples of
//! their periods share their wake-ups. Each process has its own origin, so the probers of a fleet
//! do not all send at the same moment.

use std::sync::LazyLock;
use std::time::Duration;

use tokio::time::Instant;

static ORIGIN: LazyLock<Instant> = LazyLock::new(Instant::now);

/// The next multiple of `period`, which is at most that far away.
pub fn next(period: Duration) -> Instant {
    let (origin, now) = (*ORIGIN, Instant::now());
    let past_beat_ns = (now - origin).as_nanos() % period.as_nanos().max(1);
    now + period - Duration::from_nanos(past_beat_ns as u64)
}

/// Sleeps until the next multiple of `period`.
pub async fn wait(period: Duration) {
    tokio::time::sleep_until(next(period)).await;
}
