//! Limits the bytes per second that processes read from and write to disks.
//!
//! The kernel counts these bytes for each thread. A thread that exceeds the rate is paused until
//! the average is back at the limit, and the other threads continue. Cgroups are not used: their
//! limit would outlive a killed worker, and cgroup v1 does not limit writes through the page cache.

use std::collections::BTreeMap;
use std::io::{self, Error};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use probity_scenario::host::Target;

use super::pause::{Paused, threads_of};
use crate::lookup::host::is_alive;
use crate::netfilter::queue::run_first;
use crate::observation::Observation;

/// How often to measure the disk traffic of the limited processes. A process can exceed the rate
/// limit unnoticed between two measurements. The interval must be short, because a process can
/// write a few megabytes to the page cache in just 1 ms.
const LOOK: Duration = Duration::from_millis(1);
/// After an idle time, processes may exceed their disk rate limit in a short burst. The burst is at
/// most this many seconds' worth of bytes. At a limit of 1 MB/s, that is 50 kB.
const BURST_S: f64 = 0.05;

#[derive(Debug, Default)]
struct Counts {
    is_over: AtomicBool,
    bytes: AtomicU64,
    pauses: AtomicU64,
}

/// A limit on the disk throughput of processes. Dropping this value ends the limit.
#[derive(Debug)]
pub(crate) struct SlowDisk {
    counts: Arc<Counts>,
    bytes_per_s: u64,
    begin: Instant,
}

/// The bytes that a process or a thread has moved to and from disks. `path` is below `/proc`.
fn disk_bytes(path: &str) -> Option<u64> {
    let text = std::fs::read_to_string(format!("/proc/{path}/io")).ok()?;
    let read = |name| text.lines().find_map(|line| line.strip_prefix(name)?.parse::<u64>().ok());
    Some(read("read_bytes: ")? + read("write_bytes: ")?)
}

/// The bytes that each thread of the processes has moved to and from disks, by thread id.
fn bytes_by_thread(targets: &[Target]) -> BTreeMap<i32, u64> {
    let mut bytes = BTreeMap::new();
    for pid in targets.iter().filter(|t| is_alive(t.process)).map(|t| t.process.pid) {
        let threads = threads_of(pid).into_iter().flatten();
        bytes.extend(threads.filter_map(|id| Some((id, disk_bytes(&format!("{pid}/task/{id}"))?))));
    }
    bytes
}

fn limit_rate(targets: &[Target], bytes_per_s: f64, counts: &Counts) {
    run_first();
    // A process can have thousands of threads, so their counters are read only if the sum changes.
    let sum = || targets.iter().filter_map(|t| disk_bytes(&t.process.pid.to_string())).sum::<u64>();
    let (mut last_sum, mut threads) = (sum(), bytes_by_thread(targets));
    // `free_at_s` is when the bytes so far would have passed at the rate, in seconds since `begin`.
    let (begin, mut free_at_s) = (Instant::now(), 0.0_f64);
    let mut paused = Paused::default();
    while !counts.is_over.load(Ordering::Relaxed) {
        let now_s = begin.elapsed().as_secs_f64();
        if now_s >= free_at_s {
            paused = Paused::default();
        }
        std::thread::sleep(LOOK);
        if std::mem::replace(&mut last_sum, sum()) == last_sum {
            continue;
        }
        let before = std::mem::replace(&mut threads, bytes_by_thread(targets));
        for (id, bytes) in &threads {
            let new = bytes.saturating_sub(before.get(id).copied().unwrap_or(0));
            counts.bytes.fetch_add(new, Ordering::Relaxed);
            free_at_s = free_at_s.max(now_s - BURST_S) + new as f64 / bytes_per_s;
            if new > 0 && free_at_s > now_s && paused.add_thread(*id).is_ok() {
                counts.pauses.fetch_add(1, Ordering::Relaxed);
            }
        }
    }
}

impl SlowDisk {
    /// Begins to limit the processes, all together, to this rate.
    pub(crate) fn begin(targets: &[Target], bytes_per_s: u64) -> io::Result<SlowDisk> {
        // A trial pause checks that this process is allowed to pause the targets.
        drop(Paused::pause(targets)?);
        if bytes_by_thread(targets).is_empty() {
            return Err(Error::other("cannot read the disk counters of the process"));
        }
        let counts = Arc::new(Counts::default());
        let (shared, targets) = (Arc::clone(&counts), targets.to_vec());
        std::thread::Builder::new()
            .spawn(move || limit_rate(&targets, bytes_per_s as f64, &shared))?;
        Ok(SlowDisk { counts, bytes_per_s, begin: Instant::now() })
    }

    /// The requested and the measured rate.
    pub(crate) fn observe(&self) -> Observation {
        let bytes = self.counts.bytes.load(Ordering::Relaxed) as f64;
        Observation::Disk {
            asked: self.bytes_per_s,
            measured: (bytes / self.begin.elapsed().as_secs_f64()).ceil() as u64,
            pauses: self.counts.pauses.load(Ordering::Relaxed),
        }
    }
}

impl Drop for SlowDisk {
    fn drop(&mut self) {
        self.counts.is_over.store(true, Ordering::Relaxed);
    }
}
