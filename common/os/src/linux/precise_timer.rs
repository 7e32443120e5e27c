//! A timer with microsecond precision. tokio's timers count whole milliseconds, which is too coarse
//! to start runs on time.
//!
//! The timer is a timerfd(2), which tokio awaits like any other file descriptor.

use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use nix::sys::time::TimeSpec;
use nix::sys::timerfd::{ClockId, Expiration, TimerFd, TimerFlags, TimerSetTimeFlags};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

/// One timer, for one sleep at a time.
#[derive(Debug)]
pub struct Alarm {
    timer: TimerFd,
    /// A duplicate of the timer's descriptor, registered with tokio.
    ready: AsyncFd<OwnedFd>,
    /// Whether a failure of the timer was logged. Only the first failure is logged, because the
    /// timer sleeps hundreds of times a second.
    failure_logged: AtomicBool,
}

impl Alarm {
    /// Creates the timer. Must be called on a tokio runtime.
    #[expect(
        deprecated,
        reason = "the safe constructor is unsound for types that change or close their descriptor, \
            which an OwnedFd cannot"
    )]
    pub fn new() -> io::Result<Alarm> {
        let timer = TimerFd::new(
            ClockId::CLOCK_MONOTONIC,
            TimerFlags::TFD_NONBLOCK | TimerFlags::TFD_CLOEXEC,
        )?;
        let ready =
            AsyncFd::with_interest(timer.as_fd().try_clone_to_owned()?, Interest::READABLE)?;
        Ok(Alarm { timer, ready, failure_logged: AtomicBool::new(false) })
    }

    /// Sleeps until `end`. This replaces the deadline of an earlier sleep that was cancelled. If
    /// the timerfd fails, tokio's less precise timer is used.
    pub async fn sleep_until(&self, end: Instant) {
        if let Err(error) = self.sleep(end).await {
            if !self.failure_logged.swap(true, Ordering::Relaxed) {
                tracing::error!(%error, "the precise timer failed; runs may start up to 1 ms late");
            }
            tokio::time::sleep_until(end.into()).await;
        }
    }

    async fn sleep(&self, end: Instant) -> io::Result<()> {
        let left = end.saturating_duration_since(Instant::now());
        if left.is_zero() {
            return Ok(());
        }
        // The descriptor is never read: each expiration wakes tokio again, even if earlier ones
        // were not read.
        self.timer
            .set(Expiration::OneShot(TimeSpec::from_duration(left)), TimerSetTimeFlags::empty())?;
        while Instant::now() < end {
            // An earlier sleep that was dropped can leave a wakeup behind, so only the clock
            // decides when this sleep ends.
            self.ready.readable().await?.clear_ready();
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[tokio::test]
    async fn sleep_lasts_until_its_end_even_after_a_dropped_one() {
        let alarm = Alarm::new().expect("a timer");
        for us in [0, 1, 300, 5_000] {
            let end = Instant::now() + Duration::from_micros(us);
            alarm.sleep_until(end).await;
            assert!(Instant::now() >= end);
        }
        // This sleep is dropped before its end. On a very slow machine it ends first, and the test
        // still holds.
        let dropped_end = Instant::now() + Duration::from_millis(5);
        let _ =
            tokio::time::timeout(Duration::from_millis(1), alarm.sleep_until(dropped_end)).await;
        std::thread::sleep(Duration::from_millis(10));
        let end = Instant::now() + Duration::from_millis(30);
        alarm.sleep_until(end).await;
        assert!(Instant::now() >= end, "the wakeup of the dropped sleep ended this one");
    }
}
