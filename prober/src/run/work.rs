//! Measures the processor time that a run uses.
//!
//! [`super::stalls`] needs this time to explain why a run was slow. A run that used little
//! processor time may have been held up by this host. A run that used a lot was kept busy by its
//! target.
//!
//! The time includes the background tasks of the run's connections, because a target can flood
//! these tasks with data. hyper and quinn start their tasks through a [`WorkClock`], so that the
//! tasks are measured too.

use std::cell::Cell;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use nix::time::{ClockId, clock_gettime};
use probity_server::panics;
use tokio::task::JoinHandle;

use super::TARGET;

/// If one poll of a future lasts at least this long, the prober asks the kernel how much processor
/// time the thread has used.
///
/// The prober measures the processor time of every poll. The poll's duration is usually a good
/// estimate, and saves a system call. But a long poll may include a time in which the thread was
/// paused. So a long poll counts with the kernel's number, if that number is smaller than the
/// duration.
const LONG_POLL: Duration = Duration::from_millis(1);

thread_local! {
    /// The processor time of this thread when it was last read.
    static LAST_READ: Cell<Duration> = const { Cell::new(Duration::ZERO) };
}

/// The processor time of this thread.
fn thread_time() -> Duration {
    clock_gettime(ClockId::CLOCK_THREAD_CPUTIME_ID).map_or(Duration::ZERO, Duration::from)
}

/// Returns the processor time that this thread has used since the previous call.
pub(crate) fn read_thread_time() -> Duration {
    let now = thread_time();
    now.saturating_sub(LAST_READ.replace(now))
}

/// Adds up the processor time of some tasks.
#[derive(Debug, Clone, Default)]
pub(crate) struct WorkClock(Arc<Tasks>);

#[derive(Debug, Default)]
struct Tasks {
    time_ns: AtomicU64,
    has_panicked: AtomicBool,
}

impl WorkClock {
    fn total(&self) -> Duration {
        Duration::from_nanos(self.0.time_ns.load(Ordering::Relaxed))
    }

    /// Wraps a future, so that the processor time of its polls is added to this clock.
    pub(crate) fn measure<F: Future + Unpin>(&self, future: F) -> Measured<F> {
        Measured { future, clock: self.clone() }
    }

    /// Starts a task whose processor time is added to this clock. After a panic, the task returns
    /// the default value.
    pub(crate) fn spawn<F>(&self, future: F) -> JoinHandle<F::Output>
    where
        F: Future<Output: Default + Send + 'static> + Send + 'static,
    {
        let tasks = self.0.clone();
        let measured = self.measure(Box::pin(future));
        tokio::spawn(async move {
            let done = panics::contain(TARGET, measured).await;
            tasks.has_panicked.fetch_or(done.is_err(), Ordering::Relaxed);
            done.unwrap_or_default()
        })
    }

    fn time<T>(&self, work: impl FnOnce() -> T) -> T {
        let start = Instant::now();
        let done = work();
        let mut took = start.elapsed();
        if took >= LONG_POLL {
            took = took.min(read_thread_time());
        }
        self.0.time_ns.fetch_add(took.as_nanos() as u64, Ordering::Relaxed);
        done
    }
}

/// Wraps a future, and measures the processor time of each poll. The `clock` field adds up these
/// times.
#[derive(Debug)]
pub(crate) struct Measured<F> {
    future: F,
    clock: WorkClock,
}

impl<F: Future + Unpin> Future for Measured<F> {
    type Output = F::Output;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<F::Output> {
        let Measured { future, clock } = self.get_mut();
        clock.time(|| Pin::new(future).poll(cx))
    }
}

impl<F> hyper::rt::Executor<F> for WorkClock
where
    F: Future<Output: Send + 'static> + Send + 'static,
{
    fn execute(&self, future: F) {
        self.spawn(async { drop(future.await) });
    }
}

/// Measures the processor time that a run spends on one attempt to test its target. "Own" means
/// that the work of other runs on the same thread is left out.
#[derive(Debug, Clone, Default)]
pub(crate) struct OwnWork {
    /// Counts the processor time of the attempt's future, and of the tasks of its new connections.
    pub(crate) clock: WorkClock,
    /// One entry for each existing connection that this attempt reuses. The `WorkClock` counts the
    /// connection's processor time. The `Duration` is the processor time that the connection had
    /// already used before this attempt.
    reused: Arc<Mutex<Vec<(WorkClock, Duration)>>>,
}

impl OwnWork {
    /// Registers a connection that this attempt reuses. From now on, the connection's processor
    /// time counts as work of this attempt.
    pub(crate) fn include(&self, connection: &WorkClock) {
        let mut reused = self.reused.lock().unwrap_or_else(PoisonError::into_inner);
        let known = reused.iter().map(|(clock, _)| clock).chain([&self.clock]);
        if known.into_iter().all(|clock| !Arc::ptr_eq(&clock.0, &connection.0)) {
            reused.push((connection.clone(), connection.total()));
        }
    }

    /// Fails if a task of the attempt's connections has panicked. Its end would otherwise look like
    /// a connection that the target has broken.
    pub(crate) fn check_tasks(&self) -> Result<(), panics::Panicked> {
        let reused = self.reused.lock().unwrap_or_else(PoisonError::into_inner);
        let mut clocks = reused.iter().map(|(clock, _)| clock).chain([&self.clock]);
        if clocks.any(|clock| clock.0.has_panicked.load(Ordering::Relaxed)) {
            return Err(panics::Panicked);
        }
        Ok(())
    }

    /// Returns the processor time that this attempt has used so far. If the attempt reuses a
    /// connection, the connection's processor time counts too, from the moment of the reuse.
    pub(crate) fn total(&self) -> Duration {
        let reused = self.reused.lock().unwrap_or_else(PoisonError::into_inner);
        let of_reused = reused.iter().map(|(clock, before)| clock.total().saturating_sub(*before));
        self.clock.total() + of_reused.sum::<Duration>()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BUSY: Duration = Duration::from_millis(30);

    /// Uses the processor for this long.
    fn compute(time: Duration) {
        let start = thread_time();
        while thread_time() - start < time {}
    }

    #[tokio::test]
    async fn tasks_of_a_connection_count_as_work_of_the_run() {
        let work = OwnWork::default();
        assert!(work.clock.spawn(async { compute(BUSY) }).await.is_ok());
        assert!(work.total() >= BUSY, "{work:?}");
    }

    #[tokio::test]
    async fn time_without_a_processor_is_not_work() {
        let work = OwnWork::default();
        read_thread_time();
        work.clock.measure(Box::pin(async { std::thread::sleep(10 * BUSY) })).await;
        assert!(work.total() < BUSY, "{work:?}");
    }

    #[tokio::test]
    async fn reused_connection_counts_from_its_reuse() {
        let connection = WorkClock::default();
        let work_of_connection = || connection.measure(Box::pin(async { compute(BUSY) }));
        work_of_connection().await;
        let work = OwnWork::default();
        work.include(&connection);
        work.include(&connection);
        assert_eq!(work.total(), Duration::ZERO);
        work_of_connection().await;
        assert!(work.total() >= BUSY, "{work:?}");
        assert_eq!(work.total(), connection.total() - work.reused.lock().expect("a lock")[0].1);
    }

    #[tokio::test]
    async fn panic_of_a_connection_is_known_to_the_attempts_that_use_it() {
        let [opener, reuser, other] = <[OwnWork; 3]>::default();
        reuser.include(&opener.clock);

        let ended = opener.clock.spawn(async { assert_eq!("a response", "") }).await;

        assert!(ended.is_ok(), "{ended:?}");
        assert_eq!([opener, reuser, other].map(|w| w.check_tasks().is_err()), [true, true, false]);
    }
}
