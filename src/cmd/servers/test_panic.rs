//! Panics on demand, for the tests of processes. Only debug builds have this module: a release
//! cannot be made to panic.
//!
//! `PROBITY_TEST_PANIC` names a file. A test writes `thread`, `task` or `blocking` into this file,
//! to cause a panic in a thread, an async task or a blocking task. Other words are for
//! `panics::panic_if_tested`.

use std::time::Duration;

use tokio::runtime::Handle;

/// Starts a thread that lets a test trigger a panic. The environment variable `PROBITY_TEST_PANIC`
/// holds a file path. The thread polls that file until the test writes a request for a panic into
/// it. Does nothing if the variable is unset.
pub(super) fn wait() {
    let Some(file) = std::env::var_os("PROBITY_TEST_PANIC") else { return };
    let tokio = Handle::current();
    std::thread::spawn(move || {
        loop {
            match std::fs::read_to_string(&file).unwrap_or_default().as_str() {
                "thread" => panic!("wanted by a test"),
                "task" => drop(tokio.spawn(async { panic!("wanted by a test") })),
                "blocking" => drop(tokio.spawn_blocking(|| panic!("wanted by a test"))),
                _ => {}
            }
            std::thread::sleep(Duration::from_millis(50));
        }
    });
}
