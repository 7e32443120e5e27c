//! Points between the steps of a fault, at which a test can kill or stop the process. Only debug
//! builds have them.

use nix::sys::signal::raise;

/// If `PROBITY_TEST_CRASH` is `NAME:SIGNAL` and NAME equals `name`, sends SIGNAL to this process.
pub(crate) fn crash_point(name: &str) {
    if cfg!(debug_assertions)
        && let Ok(wanted) = std::env::var("PROBITY_TEST_CRASH")
        && let Some((point, signal)) = wanted.split_once(':')
        && point == name
        // `worker-` points apply only in the worker. The injector passes them too, in a trial.
        && name.starts_with("worker-") == std::env::args().any(|argument| argument == "worker")
        && let Ok(signal) = signal.parse()
    {
        eprintln!("reached the crash point {name}");
        let _ = raise(signal);
    }
}
