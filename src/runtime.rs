//! Starts the async runtime of a command.

use std::time::Duration;

use tokio::runtime::{Builder, Runtime};

use crate::args::Command;

/// A coordinator's thread for blocking work ends after this time without work. Idle threads get
/// work in turn, so with tokio's 10 s, a few tasks a second keep all threads of the largest burst.
/// Each of them holds up to 1 MB of freed memory until it ends.
const IDLE_THREAD_LIFE: Duration = Duration::from_millis(200);

pub(crate) fn start(command: &Command) -> std::io::Result<Runtime> {
    let mut builder = Builder::new_multi_thread();
    if let Command::Proxy(_) = command {
        // The proxy uses half of the cores, because the programs under test need the rest.
        // Additional threads would mostly just wake each other.
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        builder.worker_threads(cores.div_ceil(2));
    }
    if let Command::Coordinator(_) | Command::Up(_) = command {
        builder.thread_keep_alive(IDLE_THREAD_LIFE);
    }
    builder.enable_all().build()
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;
    use std::sync::{Arc, Barrier};
    use std::thread::{self, ThreadId};

    use clap::Parser;

    use super::*;
    use crate::args::Cli;

    fn threads_of_burst(runtime: &Runtime, size: usize) -> HashSet<ThreadId> {
        let start = |barrier: Arc<Barrier>| {
            runtime.spawn_blocking(move || {
                barrier.wait();
                thread::current().id()
            })
        };
        let tasks: Vec<_> =
            std::iter::repeat_n(Arc::new(Barrier::new(size)), size).map(start).collect();
        tasks.into_iter().map(|task| runtime.block_on(task).expect("a thread")).collect()
    }

    #[test]
    fn light_work_does_not_keep_the_threads_of_a_burst() {
        let runtime = start(&Cli::parse_from(["probity", "up"]).command).expect("a runtime");
        let first = threads_of_burst(&runtime, 16);

        for _ in 0..20 {
            thread::sleep(Duration::from_millis(100));
            threads_of_burst(&runtime, 1);
        }

        let kept = threads_of_burst(&runtime, 16).intersection(&first).count();
        assert!(kept < 8, "{kept} of 16 threads were kept");
    }
}
