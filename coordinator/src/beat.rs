//! A common beat for the periodic tasks of a coordinator.
//!
//! Waking a sleeping thread costs more than most of these tasks do. Tasks that wake at multiples of
//! their periods share their wake-ups.

use std::sync::LazyLock;
use std::time::{Duration, Instant};

static ORIGIN: LazyLock<Instant> = LazyLock::new(Instant::now);

/// Sleeps until the next multiple of `period`, so for at most that long.
pub(crate) async fn wait(period: Duration) {
    let elapsed = ORIGIN.elapsed();
    let past_beat = Duration::from_nanos((elapsed.as_nanos() % period.as_nanos()) as u64);
    tokio::time::sleep_until((*ORIGIN + elapsed - past_beat + period).into()).await;
}
