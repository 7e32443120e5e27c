//! Limits the processor time of processes. Like a cgroup limit, it allows them a share of each
//! period, and pauses them when they have used that share.
//!
//! A real cgroup limit is not used, because it would outlive a killed worker. A pause cannot
//! outlive the worker: it ends when the thread that paused the processes ends.

use std::io::{self, Error};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use nix::time::{ClockId, clock_gettime};
use nix::unistd::Pid;
use probity_scenario::host::Target;

use super::pause::Paused;
use crate::lookup::host::is_alive;

const PERIOD: Duration = Duration::from_millis(100);
/// How often to check how much processor time the throttled processes have used.
const LOOK: Duration = Duration::from_millis(1);

/// A limit on the processor time of processes. Dropping this value ends the limit.
#[derive(Debug)]
pub(crate) struct Throttle {
    counts: Arc<Counts>,
    thread: Option<JoinHandle<()>>,
    part: f64,
    begin: Instant,
}

#[derive(Debug, Default)]
struct Counts {
    is_over: AtomicBool,
    used_us: AtomicU64,
    pauses: AtomicU64,
}

/// The processor time that the processes have used so far.
fn used_time(targets: &[Target]) -> Duration {
    let used = |target: &Target| {
        let clock = ClockId::pid_cpu_clock_id(Pid::from_raw(target.process.pid)).ok()?;
        clock_gettime(clock).ok().map(Duration::from)
    };
    targets.iter().filter(|target| is_alive(target.process)).filter_map(used).sum()
}

impl Counts {
    fn is_over(&self) -> bool {
        self.is_over.load(Ordering::Relaxed)
    }

    /// Waits until the total processor time of the targets reaches `before` plus `left_s` seconds.
    /// `before` is an earlier reading of that total. The wait ends early at the deadline `ends_at`,
    /// or when the fault is over.
    fn wait(&self, targets: &[Target], before: Duration, left_s: f64, ends_at: Instant) {
        let used_s = || used_time(targets).saturating_sub(before).as_secs_f64();
        while used_s() < left_s && Instant::now() < ends_at && !self.is_over() {
            std::thread::sleep(LOOK);
        }
    }

    fn hold(&self, targets: &[Target], part: f64) {
        let share_s = PERIOD.as_secs_f64() * part;
        // The processor time that is left to use. It is negative if the processes used too much.
        let (mut left_s, mut counted) = (share_s, used_time(targets));
        while !self.is_over() {
            let ends_at = Instant::now() + PERIOD;
            self.wait(targets, counted, left_s, ends_at);
            // Pausing fails if another process traces a thread. The next period then allows less
            // time.
            let is_early = Instant::now() < ends_at;
            let paused = is_early.then(|| Paused::pause(targets)).and_then(Result::ok);
            let now = used_time(targets);
            let used = now.saturating_sub(counted);
            counted = now;
            self.used_us.fetch_add(used.as_micros() as u64, Ordering::Relaxed);
            left_s = (left_s - used.as_secs_f64() + share_s).min(share_s);
            if let Some(paused) = paused {
                self.pauses.fetch_add(1, Ordering::Relaxed);
                std::thread::sleep(ends_at.saturating_duration_since(Instant::now()));
                drop(paused);
            }
        }
    }
}

impl Throttle {
    /// Starts limiting the processes to the fraction `part` of one processor.
    pub(crate) fn begin(targets: &[Target], part: f64) -> io::Result<Throttle> {
        // A trial pause checks that this process is allowed to pause the targets.
        drop(Paused::pause(targets)?);
        if targets.iter().all(|target| !is_alive(target.process)) {
            return Err(Error::other("the process has ended"));
        }
        let counts = Arc::new(Counts::default());
        let (shared, targets) = (Arc::clone(&counts), targets.to_vec());
        let thread = std::thread::Builder::new().spawn(move || shared.hold(&targets, part))?;
        Ok(Throttle { counts, thread: Some(thread), part, begin: Instant::now() })
    }

    /// The requested and the measured percentage of one processor, and the number of pauses.
    pub(crate) fn measure(&self) -> (f64, f64, u64) {
        let used_s = self.counts.used_us.load(Ordering::Relaxed) as f64 / 1e6;
        let measured = used_s / self.begin.elapsed().as_secs_f64().max(f64::MIN_POSITIVE);
        (self.part * 100.0, measured * 100.0, self.counts.pauses.load(Ordering::Relaxed))
    }
}

impl Drop for Throttle {
    fn drop(&mut self) {
        self.counts.is_over.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}
