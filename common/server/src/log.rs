//! Writes the log of a server to standard error, and never makes its caller wait.
//!
//! The reader of a log can stall, as journald or a container's log driver do. A page must not wait
//! for that. So a thread writes the lines, and those that do not fit into its queue are dropped.

use std::sync::{Mutex, OnceLock, PoisonError, mpsc};
use std::time::Duration;

pub use tracing_appender::non_blocking::NonBlocking;
use tracing_appender::non_blocking::{NonBlockingBuilder, WorkerGuard};

const QUEUED_LINES_MAX: usize = 8_192;
/// How long an exit waits for the lines in the queue.
const FINISH_WITHIN: Duration = Duration::from_secs(2);

static WRITER: OnceLock<NonBlocking> = OnceLock::new();
static THREADS: Mutex<Vec<WorkerGuard>> = Mutex::new(Vec::new());

/// Starts a thread that writes whole lines to `output`, until [`finish`].
pub fn queue(output: impl std::io::Write + Send + 'static) -> NonBlocking {
    let builder = NonBlockingBuilder::default().buffered_lines_limit(QUEUED_LINES_MAX);
    let (writer, thread) = builder.thread_name("log").finish(output);
    THREADS.lock().unwrap_or_else(PoisonError::into_inner).push(thread);
    writer
}

/// Returns a writer for whole lines. The first call starts the thread.
pub fn writer() -> NonBlocking {
    WRITER.get_or_init(|| queue(std::io::stderr())).clone()
}

/// Whether this process has written a line of a log.
pub fn is_started() -> bool {
    WRITER.get().is_some()
}

/// The number of lines that were dropped.
pub fn count_dropped() -> u64 {
    WRITER.get().map_or(0, |writer| writer.error_counter().dropped_lines() as u64)
}

/// Writes the lines in the queue, and ends the log. Call this before the process exits.
pub fn finish() {
    let threads = std::mem::take(&mut *THREADS.lock().unwrap_or_else(PoisonError::into_inner));
    if threads.is_empty() {
        return;
    }
    let (done, wait) = mpsc::channel::<()>();
    // If the queue is full, the guard complains on standard output, which may have stalled too.
    let _ = std::thread::Builder::new().spawn(move || drop((threads, done)));
    let _ = wait.recv_timeout(FINISH_WITHIN);
}
