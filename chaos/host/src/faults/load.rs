//! Keeps processors busy. There is one thread per processor, and each thread alternates between
//! computing and sleeping. The threads end with their process.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use nix::time::{ClockId, clock_gettime};

/// The length of one cycle of computing and sleeping.
const PERIOD: Duration = Duration::from_millis(10);
/// Limits how far a load thread can fall behind its planned processor time, in multiples of
/// `PERIOD`. A thread falls behind when other programs occupy its processor. It later computes for
/// longer to make up the lost time, but only up to this limit.
const DEBT_PERIODS: u32 = 5;

/// A load on the processors. It ends when this is dropped.
#[derive(Debug)]
pub(crate) struct Load {
    is_over: Arc<AtomicBool>,
    used_us: Arc<AtomicU64>,
    begin: Instant,
    processors: usize,
    part: f64,
}

/// The processor time that this thread has used.
fn thread_time() -> Duration {
    clock_gettime(ClockId::CLOCK_THREAD_CPUTIME_ID).map(Duration::from).unwrap_or_default()
}

fn compute(part: f64, is_over: &AtomicBool, used_us: &AtomicU64) {
    let (mut counted, mut last) = (thread_time(), Instant::now());
    let mut due = counted;
    while !is_over.load(Ordering::Relaxed) {
        let passed = last.elapsed();
        last += passed;
        due = (due + passed.mul_f64(part)).min(thread_time() + PERIOD * DEBT_PERIODS);
        while thread_time() < due && !is_over.load(Ordering::Relaxed) {
            std::hint::black_box((0..1_000u64).fold(0, |sum, n| sum ^ n.wrapping_mul(sum | 7)));
        }
        std::thread::sleep(PERIOD.mul_f64(1.0 - part));
        let now = thread_time();
        used_us.fetch_add((now - counted).as_micros() as u64, Ordering::Relaxed);
        counted = now;
    }
}

impl Load {
    /// Starts the load. `part` is the fraction of each processor to use, between 0 and 1.
    pub(crate) fn begin(part: f64) -> io::Result<Load> {
        let processors = std::thread::available_parallelism()?.get();
        let (is_over, used_us) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicU64::new(0)));
        for _ in 0..processors {
            let (is_over, used_us) = (Arc::clone(&is_over), Arc::clone(&used_us));
            std::thread::Builder::new().spawn(move || compute(part, &is_over, &used_us))?;
        }
        Ok(Load { is_over, used_us, begin: Instant::now(), processors, part })
    }

    /// The requested and the measured load, in percent of all processors.
    pub(crate) fn measure(&self) -> (f64, f64) {
        let used_s = self.used_us.load(Ordering::Relaxed) as f64 / 1e6;
        let available_s = self.begin.elapsed().as_secs_f64() * self.processors as f64;
        (self.part * 100.0, 100.0 * used_s / available_s.max(f64::MIN_POSITIVE))
    }
}

impl Drop for Load {
    fn drop(&mut self) {
        self.is_over.store(true, Ordering::Relaxed);
    }
}
