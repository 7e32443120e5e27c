//! The threads ("lanes") on which runs execute. Each run stays on one lane from start to end.
//!
//! A lane receives slots before they are due. It sleeps until the next one is due, starts its run,
//! and drives the sockets of all its runs. So no step of a run wakes another thread, and the
//! scheduling thread wakes up only about fifty times a second, however many slots there are.
//! Blocking work (files, decompression) belongs on tokio's blocking threads, because it would delay
//! all other runs of the lane.
//!
//! Runs start on whole milliseconds, so that one wake-up starts several runs. A run that starts
//! alone finds cold caches, and costs several times as much processor time. In larger groups, runs
//! would wait for each other, and that wait would be measured as latency.
//!
//! For an interval of 10 s or more, a lane gets its slots up to 170 ms in advance. So a run can
//! still start that long after its probe was changed. A lane waits through epoll, which must wake a
//! thread, so a phase can be a fraction of a millisecond longer than curl or dig report.

use std::collections::VecDeque;
use std::io;
use std::time::{Duration, Instant};

use probity_os::Alarm;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::mpsc;

/// How many batches of slots can wait for one lane (a thread that executes runs). The scheduler
/// sends at most one batch each time it wakes up, and it normally sleeps for 10 ms or more. So the
/// queue takes more than a second to fill.
const BATCHES_MAX: usize = 256;
/// The length of the time slices by which runs are spread over threads. All runs that are due in
/// one slice go to the same thread. The runs of the next slice go to the next thread.
///
/// The runs of a slice thus share one wakeup and warm processor caches, while idle threads can
/// sleep. A thread may keep working after its slice has ended, in parallel with the next thread.
const SLICE_US: i64 = 20_000;
/// The minimum gap between a thread's last wakeup and the next time that its timer fires to start
/// runs. All runs that become due in this gap start together, and share one wakeup. A message from
/// the scheduler can still wake the thread earlier.
const START_GAP: Duration = Duration::from_micros(200);
/// Interval of a dummy timer that saves system calls. Each thread that executes runs keeps such a
/// timer while it is busy.
///
/// tokio makes a system call whenever a newly added timer is the next to expire. Every run adds a
/// timer for its timeout. The dummy timer usually expires sooner, so tokio rarely needs that call.
const PULSE_INTERVAL: Duration = Duration::from_millis(50);
/// A thread is busy if this many runs wait. For fewer, the dummy timer's wake-up saves nothing.
const BUSY_RUNS_MIN: usize = 4;

/// Work that starts at a given time.
pub(crate) trait Scheduled: Send + 'static {
    /// When to start.
    fn at(&self) -> Instant;

    /// Starts the work. The caller is the thread that will execute the work, inside its tokio
    /// runtime.
    fn start(self);
}

/// The threads that execute the prober's runs. Each thread is called a lane, and has its own queue
/// of work.
#[derive(Debug)]
pub(crate) struct Lanes<T> {
    /// The last queue is that of the lane for copies.
    queues: Vec<mpsc::Sender<Vec<T>>>,
}

impl<T: Scheduled> Lanes<T> {
    /// Starts the lanes, which are the threads that execute runs. There is one lane per processor,
    /// and one for the copies of drills.
    pub(crate) fn spawn() -> io::Result<Lanes<T>> {
        let count = std::thread::available_parallelism().map_or(1, usize::from);
        Ok(Lanes { queues: (0..=count).map(spawn_lane).collect::<io::Result<_>>()? })
    }

    pub(crate) fn count(&self) -> usize {
        self.queues.len()
    }

    /// Returns the index of the thread that should execute a run that is due at `due_us`.
    ///
    /// The threads take turns of 20 ms each. With two threads, the pattern repeats every 40 ms,
    /// which fits exactly into a second. So a check that runs every second then always gets the
    /// same thread.
    pub(crate) fn thread_for(&self, due_us: i64) -> usize {
        (due_us.max(0) / SLICE_US) as usize % self.lane_of_copies()
    }

    /// The index of the thread that executes copies. No real run waits behind a copy.
    pub(crate) fn lane_of_copies(&self) -> usize {
        self.queues.len() - 1
    }

    /// Gives a batch of slots to a lane. Returns the batch if the lane's queue is full.
    pub(crate) fn enqueue(&self, lane: usize, batch: Vec<T>) -> Vec<T> {
        match self.queues[lane].try_send(batch) {
            Ok(()) => Vec::new(),
            Err(
                mpsc::error::TrySendError::Full(batch) | mpsc::error::TrySendError::Closed(batch),
            ) => batch,
        }
    }
}

/// Starts a lane, which is a thread that executes runs. Returns the sender for the lane's queue of
/// work. When all senders are dropped, the thread cancels its unfinished runs and ends.
fn spawn_lane<T: Scheduled>(number: usize) -> io::Result<mpsc::Sender<Vec<T>>> {
    let (queue, batches) = mpsc::channel(BATCHES_MAX);
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let alarm = {
        let _runtime_context = runtime.enter();
        Alarm::new()?
    };
    std::thread::Builder::new()
        .name(format!("runs-{number}"))
        .spawn(move || drive(runtime, batches, &alarm))?;
    Ok(queue)
}

fn drive<T: Scheduled>(runtime: Runtime, batches: mpsc::Receiver<Vec<T>>, alarm: &Alarm) {
    runtime.block_on(keep_time(batches, alarm));
    // Blocking work may still be running, and must not delay the end.
    runtime.shutdown_background();
}

async fn keep_time<T: Scheduled>(mut batches: mpsc::Receiver<Vec<T>>, alarm: &Alarm) {
    let mut waiting: VecDeque<T> = VecDeque::new();
    let mut last_start = Instant::now();
    let mut pulse = std::pin::pin!(tokio::time::sleep(Duration::ZERO));
    loop {
        let next = waiting.front().map(|first| first.at().max(last_start + START_GAP));
        tokio::select! {
            () = alarm.sleep_until(next.unwrap_or(last_start)), if next.is_some() => {}
            () = &mut pulse, if !pulse.is_elapsed() => {}
            batch = batches.recv() => match batch {
                Some(batch) => batch.into_iter().for_each(|slot| insert(&mut waiting, slot)),
                None => return,
            },
        }
        last_start = Instant::now();
        while waiting.front().is_some_and(|first| first.at() <= last_start) {
            if pulse.is_elapsed() && waiting.len() >= BUSY_RUNS_MIN {
                pulse.as_mut().reset((last_start + PULSE_INTERVAL).into());
            }
            if let Some(due) = waiting.pop_front() {
                due.start();
            }
        }
    }
}

/// Inserts a slot in order of its due time. Most slots arrive in this order, so the search begins
/// at the end.
fn insert<T: Scheduled>(waiting: &mut VecDeque<T>, slot: T) {
    let place =
        waiting.iter().rposition(|before| before.at() <= slot.at()).map_or(0, |last| last + 1);
    waiting.insert(place, slot);
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc as std_mpsc;

    struct Tick(Instant, u32, std_mpsc::Sender<(u32, Instant)>);

    impl Scheduled for Tick {
        fn at(&self) -> Instant {
            self.0
        }

        fn start(self) {
            tokio::spawn(async move { self.2.send((self.1, Instant::now())) });
        }
    }

    #[test]
    fn slots_start_in_order_and_never_early() {
        let lanes = Lanes::spawn().expect("threads");
        let (tx, rx) = std_mpsc::channel();
        let start = Instant::now();
        let at = |ms| start + Duration::from_millis(ms);
        assert!(
            lanes
                .enqueue(0, vec![Tick(at(60), 60, tx.clone()), Tick(at(20), 20, tx.clone())])
                .is_empty()
        );
        assert!(
            lanes
                .enqueue(0, vec![Tick(at(40), 40, tx.clone()), Tick(at(0), 0, tx.clone())])
                .is_empty()
        );
        for wanted in [0, 20, 40, 60] {
            let (number, began) = rx.recv_timeout(Duration::from_secs(10)).expect("it starts");
            assert!(began >= at(u64::from(number)), "{number} is early");
            assert_eq!(number, wanted);
        }
    }

    #[test]
    fn slots_of_a_lane_that_ends_are_dropped() {
        let lanes = Lanes::spawn().expect("threads");
        let (tx, rx) = std_mpsc::channel();
        lanes.enqueue(0, vec![Tick(Instant::now() + Duration::from_secs(3_600), 1, tx)]);
        drop(lanes);
        assert_eq!(
            rx.recv_timeout(Duration::from_secs(10)),
            Err(std_mpsc::RecvTimeoutError::Disconnected)
        );
    }
}
