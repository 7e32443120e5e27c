//! Points between the steps of a fault, at which a test can kill or stop the process. Only debug
//! builds have them.

use nix::sys::signal::raise;

/// Sends a signal to this process if `PROBITY_TEST_CRASH` is `NAME:SIGNAL`.
pub(crate) fn crash_point(name: &str) {
    if cfg!(debug_assertions)
        && let Ok(wanted) = std::env::var("PROBITY_TEST_CRASH")
        && let Some((point, signal)) = wanted.split_once(':')
        && point == name
        // The injector also reaches the worker's crash points when it tries a fault.
        && name.starts_with("worker-") == std::env::args().any(|argument| argument == "worker")
        && let Ok(signal) = signal.parse()
    {
        eprintln!("reached the crash point {name}");
        let _ = raise(signal);
    }
}
